"""Tests members on a kernel without IPv6, and with the operator's settings for glibc."""

import shlex
from pathlib import Path

from harness import equal, free_port
from http_port import fetch
from kafka_clusters import connect
from kafka_wire import numbered
from npm import CLIENTS


def preload(t, node, library, variables=""):
    """Lets the node run with a library of tests/cluster/clients."""
    script = Path(t.dir, library)
    t.run("cc", "-shared", "-fPIC", CLIENTS / f"{library}.c", "-o", f"{script}.so").ok()
    script.write_text(f"#!/bin/sh\ncd {shlex.quote(t.dir)}\nunset MALLOC_ARENA_MAX GLIBC_TUNABLES\n"
                      'export ASAN_OPTIONS="$ASAN_OPTIONS:verify_asan_link_order=0"\n'
                      f'{variables} LD_PRELOAD=./{library}.so exec {shlex.quote(t.replogd)} "$@"\n')
    script.chmod(0o755)
    node.program = str(script)


def test_all_ports_fall_back_to_ipv4(t):
    c = t.cluster(1, http=True, start=False)
    node = c[1]
    node.listen, node.http_host, node.kafka_port = f"[::]:{node.port}", "[::]", free_port()
    node.extra = ["--insecure", "--kafka-listen", f"[::]:{node.kafka_port}"]
    preload(t, node, "without_ipv6")
    c.start().ready()
    connect(c).create("a").write("a", numbered(1))
    equal(len(c.read("--log", "a")), 1, "the records")
    node.http_host = "127.0.0.1"
    equal(fetch(node, "/ready"), b"ready\n", "the probe")


def test_the_operators_limit_of_heaps_stays(t):
    c = t.cluster(1, ["--threads", "4"], start=False)
    for variables, calls in (("", 1), ("GLIBC_TUNABLES=glibc.malloc.arena_test=2", 1),
                             ("MALLOC_ARENA_MAX=1", 0),
                             ("GLIBC_TUNABLES=glibc.malloc.arena_max=1", 0),
                             ("GLIBC_TUNABLES=glibc.malloc.perturb=0:glibc.malloc.arena_max=1", 0)):
        preload(t, c[1], "logged_mallopt", variables)
        c.start().ready()
        equal(c[1].log()[c[1].began_at:].count("M_ARENA_MAX=4"), calls, f"limits with {variables}")
        c.stop()
