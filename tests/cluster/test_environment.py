"""Tests replog with networks and libraries as machines really have them."""

import random

from client_driver import Driver
from faulty_system import FaultySystem, own_network
from harness import check, equal, needs, sound, wait


def check_slow_link(t, language):
    """The link needs four seconds for one record, which is longer than any keepalive."""
    Driver(t, language, "127.0.0.1:1").close()  # installs the client while there is a network
    run = own_network(t)
    c = t.cluster(1)
    needs(run("tc qdisc add dev lo root tbf rate 2mbit burst 16k latency 50ms").rc == 0,
          "this kernel has no tbf")
    client, value = Driver(t, language, c.endpoints), random.randbytes(1000000)
    seq, _ = client.append(("put", b"large", value))
    sound(client.value("get", b"large") == (value, seq), "the value and its seq")


def test_a_slow_link_carries_a_large_record_in_c(t):
    check_slow_link(t, "c")


def test_a_slow_link_carries_a_large_record_in_python(t):
    check_slow_link(t, "python")


def test_a_slow_link_carries_a_large_record_in_node(t):
    check_slow_link(t, "node")


def test_a_member_waits_for_its_address(t):
    run = own_network(t)
    c = t.cluster(1, extra=["--insecure"], start=False)
    c[1].host = "192.0.2.1"
    c.set_members()
    c[1].start()
    wait(lambda: "start_waits_for_address" in c[1].log(), 5, "it waits")
    run("ip addr add 192.0.2.1/32 dev lo").ok()
    c.ready()


def test_a_name_that_leads_to_loopback_gets_a_warning(t):
    c = t.cluster(1, extra=["--insecure"], start=False)
    FaultySystem.of(c[1]).point("db1", "127.0.0.1")
    c[1].listen = f"db1:{c[1].port}"
    c.start().ready()
    check("name_is_loopback name=db1" in c[1].log(), "the warning")


def test_an_abort_may_replace_the_result_of_nng(t):
    system = FaultySystem(t, "nng")
    c = t.cluster(3, start=False)
    c.replog = system.wrap(t.replog)
    for node in c.nodes:
        node.program = system.wrap(t.replogd)
    with system.having("nng"):
        c.start().ready()
        lines = [f"k{i}\t{'v' * 5000}" for i in range(2000)]
        first = c.append_lines(lines, batch=100)[0]["first_seq"]
        equal(c.lines(first), lines, "the records")
        c.wait_equal()
