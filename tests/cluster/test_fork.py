"""Tests the C library in programs that call fork(). clients/forking.c has the scenarios."""

import os

from certificates import Certificates
from harness import check, equal, free_port, needs

HERE = os.path.dirname(os.path.abspath(__file__))
LIBRARIES = "-lnng -lnghttp2 -lprotobuf-c -lxxhash -lssl -lcrypto -lpthread".split()


def run(t, scenario, tls=False, by_name=False):
    """Runs a scenario, and checks that the log has exactly the acknowledged appends."""
    library = os.path.join(os.path.dirname(t.replog), "..", "lib", "libreplog.a")
    needs(os.path.exists(library), "this build has no libreplog.a")
    program = os.path.join(t.dir, "forking")
    t.run("cc", "-Wall", "-Werror", "-I", os.path.join(HERE, "..", "..", "include"),
          os.path.join(HERE, "clients", "forking.c"), library, *LIBRARIES, "-o", program,
          timeout=120).ok()
    certificates = Certificates(t).for_cluster() if tls else None
    c = t.cluster(1, tls=certificates)
    endpoints = c.endpoints
    if by_name:  # one of them refuses connections
        endpoints = f"localhost:{free_port()},{endpoints.replace('127.0.0.1', 'localhost')}"
    files = certificates.options("client")[1::2] if tls else []
    keys = t.run(program, scenario, endpoints, *files, timeout=100).ok().out.split()
    check(keys, "there are appends")
    logged = [line.split(b"\t")[2] for line in
              t.run(t.replog, "-e", c.endpoints, *c.cli_options, "read").ok().out.splitlines()]
    equal(sorted(key for key in logged if key), sorted(keys), "the keys in the log")


def test_inherited_handles_fail_and_do_not_disturb_the_parent(t):
    run(t, "inherited")


def test_inherited_handles_with_tls_do_not_disturb_the_parent(t):
    run(t, "inherited", tls=True)


def test_children_and_their_children_open_new_clients(t):
    run(t, "generations", by_name=True)


def test_children_open_new_clients_with_tls(t):
    run(t, "generations", tls=True)


def test_other_threads_may_be_inside_the_library(t):
    run(t, "threads")


def test_other_threads_may_be_inside_openssl(t):
    run(t, "threads", tls=True)


def test_a_child_that_returns_from_a_callback_ends(t):
    run(t, "callback")


def test_no_socket_survives_exec(t):
    run(t, "exec")
