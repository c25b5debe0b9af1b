"""Tests the commands for topics and groups while a transaction is open."""

import time
from concurrent.futures import ThreadPoolExecutor

from harness import becomes, check, equal, wait
from kafka_clusters import connect, kafka_cluster
from kafka_groups import Group
from kafka_messages import call
from kafka_transactions import UNSTABLE, Producer, stable_offset
from kafka_wire import DENIED, PAST
from test_kafka_access import Shop
from test_transaction_readers import offsets

NAMED = 'the open transaction "late"'


def held(t, **settings):
    """Only the undecided record follows k=old, so no command waits until k=new is produced."""
    c = kafka_cluster(t)
    k = connect(c).create("a", **settings)
    c.cli("topic", "produce", "a", "k", "old", "--time", PAST).ok()
    late = Producer(k, "late").init().write("a", "k=undecided")
    equal((c.cli("topic", "get", "a", "k").ok().json[0]["value"],
           offsets(c.cli("topic", "consume", "a").ok())), ("old", [0]), "the decided records")
    equal(offsets(c.cli("topic", "produce", "a", "k", "new").ok()), [2], "the new offset")
    return c, late


def test_get_returns_no_outdated_value(t):
    c, late = held(t)
    c.cli("topic", "get", "a", "k", call_ms=500).fails("DEADLINE_EXCEEDED")
    equal(offsets(c.cli("topic", "consume", "a", "--limit", 1).ok()), [0], "an earlier record")
    late.commit()
    equal(offsets(c.cli("topic", "consume", "a").ok()), [0, 1, 2], "the records")


def check_waiting(t, **settings):
    c, late = held(t, **settings)
    lines = [("get", "a", "k"), ("consume", "a"), ("consume", "a", "--since", "1h ago"),
             ("consume", "a", "--partition", 0, "--offset", 2, "--limit", 1),
             ("copy", "b", "--from", c.endpoints, "--from-topic", "a")]
    with ThreadPoolExecutor(len(lines)) as pool:
        for result in pool.map(lambda words: c.cli("topic", *words, call_ms=3000), lines):
            result.fails("DEADLINE_EXCEEDED", NAMED)
        results = pool.map(lambda words: c.cli("topic", *words, call_ms=20_000).ok(), lines)
        time.sleep(1)
        late.abort()
        got, *consumed, copied = results
    equal((got.json[0]["value"], [offsets(x) for x in consumed], copied.json[0]["records"]),
          ("new", [[0, 2], [2], [2]], 2), "the results after the abort")


def test_a_command_waits_for_acknowledged_records(t):
    check_waiting(t)


def test_a_command_waits_in_a_compacted_topic(t):
    check_waiting(t, cleanup_policy="compact")


def test_a_consume_reads_free_partitions_first_and_ignores_aborted_times(t):
    c = kafka_cluster(t)
    late = Producer(connect(c).create("a", 3), "late").init()
    late.write("a", "x y").write("a", "x", 1)
    for partition in (1, 2):
        c.cli("topic", "produce", "a", "v", "--partition", partition, "--time", "2000-01-01").ok()
    (result := c.cli("topic", "consume", "a", call_ms=3000)).fails("partition 1", NAMED)
    equal([r["partition"] for r in result.json], [2], "the records before the timeout")
    equal(c.cli("topic", "consume", "a", "--partition", 0, "--offset", 1).ok().out, b"",
          "the output from within the transaction")
    late.abort()
    equal(c.cli("topic", "consume", "a", "--since", PAST).ok().out, b"", "earlier records")


def test_pending_offsets_and_their_abort_are_shown(t):
    c = kafka_cluster(t)
    k = connect(c).create("a", 2)
    equal(Group(k, "g").commit("a", {1: 0}), [0], "a commit")
    Producer(k, "late").init().offset("g", "a", 1)
    equal(c.cli("group", "describe", "g").ok().json[0]["pending"],
          [{"topic": "a", "partition": 0}], "the pending offsets")
    out = t.run(t.replog, "-e", c.endpoints, "transaction", "abort", "late").ok().out
    check(out.startswith(b"aborted this transaction") and b"\nlate\t" in out, out)
    wait(lambda: 'request="abort transaction late"' in c[1].log(), 10, "the log line")
    check("pending" not in c.cli("group", "describe", "g").ok().json[0], "nothing is pending")


def check_deletions(t, restarts):
    c = kafka_cluster(t)
    k = connect(c).create("a").create("b")
    producers = [Producer(k, name).init() for name in "pq"]
    places = [(group, topic) for group in "gh" for topic in "ab"]

    def found():
        return [stable_offset(k, *place) for place in places]

    equal(Group(k, "g").commit("a", {0: 1}), [0], "a commit")
    for p in producers:
        for place in places:
            p.offset(*place, 7)
    c.cli("group", "delete", "g", "--topic", "a").ok()
    equal(Group(k, "h").delete(), 0, "deleting a group")
    producers[0].offset("h", "b", 8)
    if restarts:
        c[1].kill()
        c.start().ready()
        k = connect(c)
    becomes(found, [(0, -1), (UNSTABLE, -1)] * 2, 10, "the offsets after the deletions")
    for p in producers:
        p.k = k
        p.commit()
    equal(found(), [(0, -1), (0, 7), (0, -1), (0, 8)], "the offsets after the commits")


def test_deletions_include_pending_offsets(t):
    check_deletions(t, False)


def test_a_restart_keeps_pending_offsets_deleted(t):
    check_deletions(t, True)


def test_a_refusal_names_the_grant_for_producers(t):
    shop = Shop(t, ann="read other")
    k = shop.connect("ann")
    equal((call(k, "FindCoordinator", 2, key="pay", key_type=1).error_code,
           call(k, "Metadata", 4, topics=[{"name": "orders"}]).topics[0].error_code),
          (53, DENIED), "the errors")
    for text in ("transactional id", 'topic orders\\"'):
        wait(lambda: f"{text} (producers need append)" in shop.c[1].log(), 10, text)
