"""Tests members with several listeners for Kafka's clients, and the member for trials."""

import pathlib
import socket

import pytest

from harness import becomes, check, equal, free_port, wait
from kafka_clusters import add_port, connect, consumed, kcat
from kafka_messages import call
from kafka_sessions import await_offer, preferred
from kafka_wire import DENIED, Connection, batch, numbered
from small_disks import healthy_disk
from test_kafka_access import Shop, is_closed
from test_kafka_tools import listeners

NAMES = "outside", "vpn", "x" * 15


def add_listeners(node, names=NAMES):
    """Their advertised addresses have the greatest length."""
    node.ports = {name: free_port() for name in names}
    node.hosts = {name: f"{name}.{node.id}.invalid".rjust(253, "a") for name in names}
    node.extra += [
        "--kafka-listen", f"127.0.0.1:{node.kafka_port}" + "".join(
            f", {name} = 127.0.0.1:{port}" for name, port in node.ports.items()),
        "--kafka-advertise", ",".join(f"{name}={node.hosts[name]}:1" for name in reversed(names))]
    return node


def brokers(port):
    return Connection(port).metadata()[0]


def test_a_client_learns_the_addresses_of_its_listener(t):
    healthy_disk(t)
    c = t.cluster(3, start=False, calm=True)
    for node, names in zip(c.nodes, (NAMES, NAMES[::-1], NAMES)):
        add_listeners(add_port(node), names).extra += ["--rack", f"zone-{node.id}"]
    c.start().ready()
    connect(c).create("a", 1)
    follower, other = c.others(leader := c.leader())
    for node in c.nodes:
        becomes(lambda n=node: brokers(n.kafka_port),
                {n.id: ("127.0.0.1", n.kafka_port) for n in c.nodes}, 10, "the main listener")
        for name, port in node.ports.items():
            equal(brokers(port), {n.id: (n.hosts[name], 1) for n in c.nodes}, name)
            equal(call(Connection(port), "FindCoordinator", 0, key="g").host, leader.hosts[name],
                  "the coordinator")

    follower.stop()
    add_listeners(follower, NAMES[1:]).start()
    wait(lambda: f"Member {follower.id} has no Kafka port named outside"
         in str(c.status()["health"]), 20, "the warning")
    for node in follower, other:
        await_offer(leader, node, f"zone-{node.id}")
    leader.kafka_port = leader.ports["outside"]
    equal(set(brokers(leader.kafka_port)), {leader.id, other.id}, "the members with that listener")
    equal([preferred(leader, f"zone-{n.id}") for n in (follower, other)], [-1, other.id],
          "the members to which its consumers are sent")

    leader.kill()
    follower.kill()
    for port in other.ports.values():
        wait(lambda p=port: is_closed(lambda: Connection(p)), 20, "the end without a majority")
    leader.start()
    for port in other.ports.values():
        wait(lambda p=port: not is_closed(lambda: brokers(p)), 20, "it opens again")


def test_a_member_whose_port_was_taken_is_not_healthy(t):
    healthy_disk(t)
    c = t.cluster(2, start=False, calm=True)
    for node in c.nodes:
        add_port(node)
    c.start().ready()
    c[1].kill()
    wait(lambda: is_closed(lambda: Connection(c[2].kafka_port)), 20, "the port closes")
    with socket.create_server(("127.0.0.1", c[2].kafka_port)):
        c[1].start()
        wait(lambda: "Member 2 has no Kafka port" in str(c.status()["health"]), 20, "the warning")
    wait(lambda: "Healthy" in str(c.status()["health"]), 20, "the end of the warning")


def test_a_list_continues_after_a_comma(t):
    path, port = pathlib.Path(t.dir, "replogd.conf"), free_port()
    path.write_text(f"[replogd]\nkafka_listen = 127.0.0.1:{free_port()},\n  rack=127.0.0.1:{port}\n"
                    "kafka_advertise = a.invalid:1,\n  rack = b.invalid:2\nrack = c\n")
    t.cluster(1, ["--config", str(path)])
    equal(brokers(port), {1: ("b.invalid", 2)}, "the address of the second listener")


def test_each_listener_has_tls_and_rights(t):
    shop = Shop(t, ann="read topic orders")
    shop.c.stop()
    add_listeners(node := shop.c[1])
    shop.c.start().ready()
    equal(shop.connect("ann").metadata()[0], {1: ("127.0.0.1", node.kafka_port)}, "the main one")
    every = [f"SSL://127.0.0.1:{node.kafka_port}", *(f"{x}://{node.hosts[x]}:1" for x in NAMES)]
    equal([sorted(listeners(shop.connect(name), 1)[0].split(",")) for name in ("ann", "client")],
          [every[:1], sorted(every)], "advertised.listeners")
    for listener, node.kafka_port in node.ports.items():
        equal(shop.connect("ann").metadata()[0], {1: (node.hosts[listener], 1)}, listener)
        check(is_closed(lambda: brokers(node.kafka_port)), "a client without TLS is refused")
        check(is_closed(lambda: shop.connect().metadata()), "so is one without credentials")
        equal([shop.connect(name).produce("orders", batch(numbered(1)))[0]
               for name in ("ann", "client")], [DENIED, 0], "the answers to writes")
    check("does not name aaa" in node.log(), "a warning about the certificate")


@pytest.mark.parametrize(("listen", "advertise", "words"), [
    ("localhost:1, a=0.0.0.0:2", "h:1", "can be reached from other machines"),
    ("localhost:1, localhost:2", "h:1", "a name of its own"),
    ("localhost:1, a=localhost:2, a=localhost:3", "h:1", "a name of its own"),
    ("localhost:1,a=h:2,b=h:3,c=h:4,d=h:5", "h:1", "at most 4"),
    ("localhost:1, a=", "h:1", "HOST:PORT"),
    ("localhost:1, A=localhost:2", "h:1", "1 to 15"),
    (f"localhost:1, {'a' * 16}=localhost:2", "h:1", "1 to 15"),
    ("a=localhost:1", "a=h:1", "without a name"), (",", "h:1", "without a name"),
    ("PLAINTEXT://localhost:1", "h:1", "no scheme"),
    ("localhost:1", "a=h:1", "add it to --kafka-listen"),
    ("localhost:1", "h" * 254 + ":1", "limit 255"),
    ("localhost:1, a=localhost:2", "a=0.0.0.0:2", "cannot connect")], ids=range(13))
def test_wrong_lists_are_refused(t, listen, advertise, words):
    result = t.run(*t.cluster(1, start=False)[1].argv(), "--kafka-listen", listen,
                   "--kafka-advertise", advertise)
    check(result.rc == 2 and words in result.text, f"the refusal: {result}")


def test_only_a_single_member_is_a_trial(t):
    result = t.run(*t.cluster(3, start=False)[1].argv(), "--trial")
    check(result.rc == 2 and "replog init" in result.text, f"the refusal: {result}")


def test_a_trial_creates_its_cluster_once(t):
    c = t.cluster(1, ["--trial"], start=False)
    node = add_port(c[1])
    for expected in "a\n", "a\na\n":
        node.start()
        kcat(c, "-E", "-P", "-t", "a", stdin="a\n").ok()
        equal(consumed(c, "a"), expected, "the records")
        node.kill()
    equal(node.log().count("only for trials"), 2, "the warnings")
