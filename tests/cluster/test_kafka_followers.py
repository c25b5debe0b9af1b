"""Tests consumers that read at followers."""

import collections
import pathlib
import types

import pytest

import kafka_wire as wire
from drivers import background
from faulty_system import FaultySystem
from harness import Loss, becomes, check, equal, paused, wait
from http_port import metric
from kafka_clusters import add_port, connect, consumed
from kafka_groups import Group
from kafka_sessions import Answer, await_offer, failed, preferred, session_at
from kafka_wire import NOT_LEADER, OUT_OF_RANGE, numbered
from test_kafka_running import KINDS, command, write

SPREAD = ("--kafka-spread-reads", "on")


def zone(node):
    return f"zone-{node.id}"


def zoned_cluster(t, *extra, partitions=1):
    """Returns a cluster with the topic "a", its leader, and its followers."""
    c = t.cluster(3, extra, start=False, http=True, calm=True)
    for node in c.nodes:
        add_port(node).extra += ["--rack", zone(node)]
    c.start().ready()
    connect(c).create("a", partitions)
    for node in c.others(leader := c.leader()):
        await_offer(leader, node, zone(node))
    return c, leader, *c.others(leader)


def back_to(leader):
    return Answer(0, -1, -1, [], leader.id)


def metadata(c):
    """Returns the racks, and the replicas of the topic: all, those in sync, and the offline."""
    reply = connect(c).send(wire.METADATA, 5, wire.pack("[s]b", ["a"], False))
    _, brokers, _, _, topics = reply.receive("i[isis]si[hsb[hii[i][i][i]]]")
    return {b[0]: b[3] for b in brokers}, *map(set, topics[0][3][0][3:])


def test_a_consumer_reads_in_its_rack(t):
    c, leader, node, other = zoned_cluster(t)
    racks = {n.id: zone(n) for n in c.nodes}
    equal(metadata(c), (racks, set(racks), set(racks), set()), "the metadata")
    equal({m["id"]: m["rack"] for m in c.status()["members"]}, racks, "the status")
    equal([preferred(leader, rack) for rack in ("", "far", zone(leader))], [-1] * 3, "other racks")
    equal(session_at(node).ask(), failed(NOT_LEADER), "a consumer without a rack")
    k, s = connect(c), session_at(node, zone(node))
    for record in numbered(20):
        k.write("a", [record])
        equal(s.ask(record.offset + 1), Answer(0, 0, record.offset + 1), "the newest end")
    equal(len(consumed(c, "a", "-X", f"client.rack={zone(node)}").split()), 20, "kcat's records")
    equal([metric(n, "kafka_fetched_bytes_total") > 0 for n in (leader, node, other)],
          [False, True, False], "the members that have sent records")
    equal((s.ask(21), s.ask(21), session_at(leader, zone(node)).ask(21)),
          (back_to(leader), failed(NOT_LEADER), failed(OUT_OF_RANGE)), "an offset out of range")
    equal((k.delete("a"), s.ask()), (0, back_to(leader)), "a deleted topic")


def test_wrong_settings_are_refused(t):
    argv = t.cluster(1, start=False)[1].argv()
    for options, words in ((SPREAD, "needs --kafka-listen"), (("--rack", "a\x1b"), "printable"),
                           (("--rack", "a" * 128), "rack")):
        result = t.run(*argv, *options)
        check(result.rc == 2 and words in result.text, f"the refusal: {result}")


def test_an_unfit_follower_has_no_consumers(t):
    c, leader, node, other = zoned_cluster(t)
    s = session_at(node, zone(node))
    s.fetch({0: 0})
    s.send(wait_ms=60000)
    node.stop()
    equal((s.receive(), preferred(leader, zone(node))), ({0: back_to(leader)}, -1), "after a stop")
    becomes(lambda: metadata(c)[2:], ({leader.id, other.id}, {node.id}), 20, "the replicas")
    await_offer(leader, node.start(), zone(node))
    with paused([node]):
        becomes(lambda: preferred(leader, zone(node)), -1, 20, "while it is frozen")
    await_offer(leader, node, zone(node))
    waiting, later = session_at(node, zone(node)), session_at(node, zone(node))
    waiting.k.socket.settimeout(50)
    waiting.fetch({0: 0})
    waiting.send(wait_ms=60000)
    later.ask()
    with paused([leader, other]):
        equal([later.ask(), waiting.receive()[0]], [back_to(leader)] * 2, "while it is cut off")


def test_the_consumers_of_a_lagging_follower_return(t):
    c, leader, node, _ = zoned_cluster(t)
    node.stop()
    system = FaultySystem.of(node)
    await_offer(leader, node.start(), zone(node))
    s = session_at(node, zone(node))
    s.fetch({0: 0})
    with system.having("sync"):
        connect(c).write("a", numbered(1))
        equal(s.fetch(wait_ms=60000), {0: back_to(leader)}, "the answer of the follower")
        becomes(lambda: session_at(leader, zone(node)).ask().records, numbered(1), 10, "the record")
    await_offer(leader, node, zone(node))


def test_the_leader_serves_a_consumer_that_keeps_returning(t):
    c, leader, node, _ = zoned_cluster(t)
    connect(c).write("a", numbered(1))
    s = session_at(leader, zone(node))
    equal([s.ask()[3:] for _ in range(5)], [([], node.id)] * 3 + [(numbered(1), -1)] * 2, "answers")


def test_the_spread_is_even_and_stable(t):
    def places():
        k.write("a", [record := next(records)])
        return [s.ask(record.offset).replica for s in consumers]

    c, leader, node, other = zoned_cluster(t, *SPREAD)
    check(all(m["kafka_spread_reads"] for m in c.status()["members"]), "the status")
    check(b"member 1 is in rack zone-1, and takes a share"
          in t.run(t.replog, "-e", c.endpoints, "status").out, "its text")
    k, records = connect(c), iter(numbered(1000))
    consumers, even = [session_at(leader) for _ in range(6)], {-1: 2, node.id: 2, other.id: 2}
    becomes(lambda: collections.Counter(places()), even, 10, "the consumers of each member")
    equal([places() for _ in range(5)], [places()] * 5, "their places when they return")
    node.stop()
    becomes(lambda: collections.Counter(places()), {-1: 3, other.id: 3}, 10, "without a member")
    node.start()
    becomes(lambda: collections.Counter(places()), even, 20, "after its return")


@pytest.mark.parametrize("kind", KINDS)
def test_a_client_outlasts_its_follower(t, kind):
    def read_at(nodes):
        """Writes until one of these members has served records, and returns that member."""
        before = {node: metric(node, "kafka_fetched_bytes_total") for node in nodes}

        def serving():
            values.update(write(k, f"v{len(values)}-", 1, 1))
            wait(lambda: len(printed()) >= len(values), 60, "all records are read", error=Loss)
            return [n for n in nodes if metric(n, "kafka_fetched_bytes_total") > before[n]]

        return wait(serving, 60, "records from another member")[0]

    def printed():
        return [w for w in pathlib.Path(t.dir, "member.log").read_text().split() if w in values]

    c, leader, *followers = zoned_cluster(t, *SPREAD, partitions=2)
    k, values = connect(c).create("idle"), set()
    equal(Group(k, "g").commit("a", {0: 0, 1: 0}), [0, 0], "the first offsets")
    load = [connect(c).send(wire.FETCH, 5, wire.fetch_body("idle", {0: 0}, 600_000)) for _ in "abc"]
    becomes(lambda: metric(leader, "kafka_readers"), len(load), 10, "the leader's consumers")
    background(t, "member", *command(kind, types.SimpleNamespace(nodes=[leader]), "g", "range"))
    first = read_at(followers)
    first.stop()
    second = read_at([node for node in followers if node is not first])
    await_offer(leader, first.start(), zone(first))
    second.kill()
    if kind in ("franz", "kafkajs"):  # they leave a dead follower only after minutes
        await_offer(leader, second.start(), zone(second))
    read_at([node for node in c.nodes if node.alive()])
    equal(sorted(printed()), sorted(values), "the records")
