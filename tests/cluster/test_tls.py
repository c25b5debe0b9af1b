"""Tests TLS with standard gRPC clients for Python, Node and C++."""

import os
import shlex
import shutil
import subprocess

from certificates import Certificates
from documents import ROOT
from harness import check, equal, needs, sound, wait
from npm import CLIENTS, node_modules
from stock_grpc import T, Stub, fails, grpc, tls_channel


def test_python_clients(t):
    needs(grpc, "no python3-grpcio")
    keys = Certificates(t).for_cluster()
    c = t.cluster(3, calm=True, tls=keys)
    leader = c.leader()
    for node in (leader, c.others(leader)[0]):  # the other one forwards appends
        s = Stub(t, channel=tls_channel(keys, node, "client"))
        reply, call = s.Append.with_call(s.batch([(b"k", b"v"), (b"l", b"w")], batch=True), timeout=T)
        if node is not leader:
            equal(dict(call.trailing_metadata()).get("replog-leader"),
                  f"{leader.id} {leader.address}", "the leader")
        equal(s.Get(s.pb.GetRequest(key=b"l"), timeout=T).value, b"w", "get")
        read = [r.key for m in s.Read(s.pb.ReadRequest(from_seq=reply.first_seq), timeout=T)
                for r in m.records]
        equal(read, [b"k", b"l"], "read")
        stream = s.AppendStream(iter([s.batch([(b"s", b"%d" % i)]) for i in range(300)]), timeout=T)
        equal(len({r.first_seq for r in stream}), 300, "streamed appends")
        error = fails(lambda: s.Append(s.pb.AppendRequest(), timeout=T), "INVALID_ARGUMENT", "empty")
        equal(dict(error.trailing_metadata()).get("replog-outcome"), "not-applied", "the outcome")
        value = b"x" * 1000000
        s.Append(s.batch([(b"large", value)]), timeout=T)
        sound(s.Get(s.pb.GetRequest(key=b"large"), timeout=T).value == value, "a large value")


def test_python_clients_with_wrong_certificates(t):
    needs(grpc and shutil.which("openssl"), "no python3-grpcio, or no openssl")
    keys, foreign = Certificates(t).for_cluster(), Certificates(t, "foreign").for_cluster()
    keys.add_expired()
    c = t.cluster(1, tls=keys)

    def calls(channel):
        s = Stub(t, channel=channel)
        return lambda: s.Check(s.health_pb.HealthCheckRequest(), timeout=T)

    # A health check needs no role.
    equal(calls(tls_channel(keys, c[1], None))().status, 1, "without a certificate")
    for name, directory, reason in (("expired", keys, "certificate has expired"),
                                    ("client", foreign, "tls_ca lacks the authority")):
        fails(calls(tls_channel(directory, c[1], name, authority=keys)), "UNAVAILABLE")
        wait(lambda: reason in c[1].log(), 5, f"the log has the reason: {reason}")
    fails(calls(tls_channel(keys, c[1], "client", authority=foreign)), "UNAVAILABLE")
    # must fail at once: if grpcio took this for a connection, it would connect again without end
    fails(calls(grpc.insecure_channel(c[1].address)), "UNAVAILABLE")
    equal(calls(tls_channel(keys, c[1], "client"))().status, 1, "with a valid certificate")


def check_client(t, *argv, env=None):
    """Runs a program of clients/ with a valid certificate, and with one that has expired."""
    needs(shutil.which("openssl"), "no openssl")
    keys = Certificates(t).for_cluster()
    keys.add_expired()
    c = t.cluster(1, tls=keys)
    result = t.run(*argv, c[1].address, keys.dir, "client", env=env).ok()
    equal(result.out.decode().splitlines(),
          ["append 2", "get 1", "read a=1 b=1", "error 3 not-applied"], "results of the client")
    result = t.run(*argv, c[1].address, keys.dir, "expired", env=env)
    check(result.rc == 1 and result.out.startswith(b"failed 14 "), f"an expired one: {result}")


def test_node_clients(t):
    check_client(t, "node", os.path.join(CLIENTS, "stock_client.js"),
                 env={**os.environ, "NODE_PATH": node_modules()})


def compile_client(t):
    """Returns the program of clients/stock_client.cc. It stays in the build directory."""
    proto, source = os.path.join(ROOT, "proto"), os.path.join(CLIENTS, "stock_client.cc")
    program = os.path.join(os.path.dirname(t.replog), "..", "tests", "stock_client")
    newest = max(map(os.path.getmtime, (source, os.path.join(proto, "replog.proto"))))
    if os.path.exists(program) and os.path.getmtime(program) > newest:
        return program
    plugin = shutil.which("grpc_cpp_plugin")
    found = subprocess.run(["pkg-config", "--libs", "grpc++", "protobuf"], capture_output=True,
                           check=False)
    needs(plugin and found.returncode == 0, "no libgrpc++-dev or protobuf-compiler-grpc")
    t.run("protoc", "-I", proto, f"--cpp_out={t.dir}", f"--grpc_out={t.dir}",
          f"--plugin=protoc-gen-grpc={plugin}", "replog.proto").ok()
    # One compilation instead of three reads the large headers once.
    t.run("g++", "-O0", "-std=c++17", "-w", "-I", t.dir, "-include", "replog.pb.cc",
          "-include", "replog.grpc.pb.cc", source, "-o", program + ".new",
          *shlex.split(found.stdout.decode()), timeout=60).ok()
    os.rename(program + ".new", program)
    return program


def test_cplusplus_clients(t):
    needs(shutil.which("g++") and shutil.which("protoc"), "no g++ or protoc")
    check_client(t, compile_client(t))
