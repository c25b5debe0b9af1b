"""Tests hostile clients of TLS, while a normal client appends. They may exhaust neither memory nor
file descriptors."""

import contextlib
import os
import random
import shutil
import socket
import ssl
import threading

from certificates import Certificates
from harness import check, wait
from raw_http2 import HELLO, Traffic, closed_within, connect


def hello_of(keys):
    """Returns the first bytes of a valid handshake."""
    out = ssl.MemoryBIO()
    client = keys.client_context("client").wrap_bio(ssl.MemoryBIO(), out, server_hostname="127.0.0.1")
    with contextlib.suppress(ssl.SSLWantReadError):
        client.do_handshake()
    return out.read()


def descriptors(node):
    return len(os.listdir(f"/proc/{node.pid}/fd"))


@contextlib.contextmanager
def attacked(t):
    """Yields certificates and a member of a cluster. Checks the cluster afterwards."""
    keys = Certificates(t).for_cluster()
    c = t.cluster(3, tls=keys, extra=["--handshake-ms", "3000"])
    traffic = Traffic(c)
    leader = c.leader()
    before = descriptors(leader)
    yield keys, leader
    wait(lambda: descriptors(leader) <= before + 2, 15, "descriptors are closed")
    traffic.finish(leader)


def refuses(keys, node, version=ssl.TLSVersion.TLSv1_3, protocol="h2", name="client"):
    """Returns true if a member closes a connection with these properties."""
    context = keys.client_context(name)
    context.maximum_version = version
    context.set_alpn_protocols([protocol])
    try:
        with context.wrap_socket(connect(node), server_hostname="127.0.0.1") as s:
            s.sendall(HELLO)
            return not s.recv(100)
    except OSError:
        return True


def test_handshakes_that_fail(t):
    with attacked(t) as (keys, node):
        check(not refuses(keys, node), "a valid client is served")
        check(refuses(keys, node, version=ssl.TLSVersion.TLSv1_2), "TLS 1.2 is refused")
        check(refuses(keys, node, protocol="http/1.1"), "other protocols are refused")
        shutil.copy(keys.path("client.key"), keys.path("huge.key"))
        with open(keys.path("huge.crt"), "wb") as f:
            f.write(keys.read("client.crt") + 500 * keys.read("ca.crt"))
        check(refuses(keys, node, name="huge"), "a chain of 500 certificates is refused")
        hello = hello_of(keys)
        held = []
        for size in (1, 4, 5, 6, 60, len(hello) - 1, len(hello)):
            for _ in range(10):
                held.append(connect(node))
                held[-1].sendall(hello[:size])
        slow = connect(node)
        with contextlib.suppress(OSError):  # the member may close it before the end
            for at in range(len(hello)):
                slow.sendall(hello[at:at + 1])
        for s in [*held, slow]:
            check(closed_within(s, 10), "a handshake that does not go on ends")
            s.close()


def test_garbage(t):
    with attacked(t) as (keys, node):
        hello, junk, held = hello_of(keys), random.randbytes(4000), []

        def send(s, data):
            held.append((s, data[:12]))
            with contextlib.suppress(OSError):  # the member may close the connection early
                s.sendall(data)

        def encrypted():
            return keys.client_context("client").wrap_socket(connect(node),
                                                             server_hostname="127.0.0.1")

        huge = b"\x16\x03\x01\x40\x00\x01\xff\xff\xff" + junk  # a ClientHello of 16 MiB
        for data in (b"\x16" + junk, hello + junk, hello[:60] + junk, huge,
                     b"\x15\x03\x03\0\2\2\0", b"\x17\x03\x03\x10\0" + junk, HELLO):
            send(connect(node), data)
        for data in (b"\0" * 100, junk, b"GET / HTTP/1.1\r\n\r\n", HELLO + junk):
            send(encrypted(), data)
        send(socket.socket(fileno=encrypted().detach()), junk)  # instead of a record
        for s, data in held:
            check(closed_within(s, 10), f"closed after {data!r}")
            s.close()


def test_a_thousand_handshakes(t):
    with attacked(t) as (keys, node):
        context, completed = keys.client_context("client"), []

        def shake_hands():
            for _ in range(250):
                with contextlib.suppress(OSError):  # the limit of connections may be reached
                    context.wrap_socket(connect(node), server_hostname="127.0.0.1").close()
                    completed.append(True)

        threads = [threading.Thread(target=shake_hands) for _ in range(4)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        check(len(completed) >= 900, f"only {len(completed)} of 1000 handshakes have succeeded")
