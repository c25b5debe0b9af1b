"""Describes each client library under a quota. See test_conformance.py."""

import contextlib
import time
from collections.abc import Iterator

import pytest

from driven_queue import RENEWED_MS, Connect, Queue, for_each_client
from harness import SLOW, Cluster, Test, becomes, check, equal
from kafka_clusters import connect as connect_kafka
from kafka_clusters import kafka_cluster
from record_options import appended, put, read

TIMEOUT_MS, FAILOVER_MS = int(2000 * SLOW), int(4000 * SLOW)  # the timeouts of clients
RATE = int(100_000 / SLOW)  # bytes a second
BURST_S = 0.5  # a quota lets the bytes of this time pass at once


def beyond(timeout_ms: int) -> bytes:
    """Returns a value after which the quota holds the next request for longer than a timeout."""
    return bytes(int(RATE * (BURST_S + 1.25 * timeout_ms / 1000)))


def limit(c: Cluster, kind: str, rate: int = RATE) -> None:
    c.cli("quota", "set", "--client", "slow", f"--{kind}", rate).ok()
    c.wait_equal()
    time.sleep(0.2)  # members take over a quota with their next tick


def slow(connect: Connect, endpoints: str, timeout_ms: int = TIMEOUT_MS, **options) -> Queue:
    return connect(endpoints, client_id="slow", timeout_ms=timeout_ms, **options)


@contextlib.contextmanager
def lasts(least_ms: float) -> Iterator[None]:
    began = time.monotonic()
    yield
    took_ms = 1000 * (time.monotonic() - began)
    check(took_ms >= least_ms, f"it took {took_ms:.0f} ms, and the quota demands {least_ms} ms")


def names(n: int) -> list[bytes]:
    return [b"k%d" % i for i in range(n)]


def has_once(client: Queue, keys: list[bytes]) -> None:
    """Skips the record without a key with which a cluster of the tests begins."""
    equal([row[2] for row in read(client) if row[2]], keys, "the keys in the log")


def all_appended(client: Queue, n: int) -> None:
    rows = client.call("results")[0]
    equal([row if row[0] != "appended" else "ok" for row in rows], ["ok"] * n, "the results")


def all_sent(client: Queue) -> None:
    equal([row for row in client.call("flush")[0] if row[0] != "sent"], [], "the failed records")


@for_each_client
def a_client_id_is_printable_and_short(t: Test, connect: Connect) -> None:
    endpoints = t.cluster(1).endpoints
    for bad in "a" * 256, "a\tb", "é", " a", "a ":
        last = connect(endpoints, client_id=bad).receive()[1]
        equal(last[:2], ("error", "INVALID_ARGUMENT"), f"the id {bad!r}")
    for good in "", "~ " * 127 + "!":
        appended(connect(endpoints, client_id=good), put())


# ---- Producing


@for_each_client
def held_appends_and_producers_outlast_their_timeouts(t: Test, connect: Connect) -> None:
    limit(c := t.cluster(1), "produce")
    client, keys = slow(connect, c.endpoints, window=1), names(7)
    client.call("producer", max_bytes=200, batch_bytes=1000, timeout_ms=TIMEOUT_MS)
    other = slow(connect, c.endpoints, window=1)
    other.call("create-log", "a")
    other.call("use", "a")
    with lasts(TIMEOUT_MS):
        appended(client, put(b"first", beyond(TIMEOUT_MS)))
        for key in keys:  # the first one is held, and the others wait for the window
            other.send("submit", put(key))
        client.call("send", put(b"k"), count=len(keys))  # waits for the producer
        all_sent(client)
    for _ in keys:
        other.answer()
    all_appended(other, len(keys))
    has_once(other, keys)
    has_once(client, [b"first", *keys])


@for_each_client
def held_appends_for_all_members_outlast_their_timeouts(t: Test, connect: Connect) -> None:
    limit(c := t.cluster(1), "produce")
    client = slow(connect, c.endpoints)
    with lasts(TIMEOUT_MS):
        for key, value in zip(names(3), (beyond(TIMEOUT_MS), b"", b"")):
            client.call("submit", put(key, value), ack="all")
        all_appended(client, 3)
    has_once(client, names(3))


@for_each_client
def timeouts_return_when_the_member_that_held_appends_ends(t: Test, connect: Connect) -> None:
    limit(c := t.cluster(1), "produce", 2000)
    client = slow(connect, c.endpoints)
    appended(client, put(b"k", bytes(1 << 20)))
    client.call("submit", put())
    time.sleep(0.3)
    c[1].kill()
    equal(client.results()[0][0], "DEADLINE_EXCEEDED", "the held append")


def produces_through_a_failover(t: Test, connect: Connect, is_forwarded: bool) -> None:
    limit(c := t.cluster(3), "produce")
    leader = c.leader()
    client = slow(connect, c.others(leader)[0].address if is_forwarded else c.endpoints,
                  FAILOVER_MS, fixed=int(is_forwarded))
    with lasts(2 * FAILOVER_MS):  # the new leader lets its first append pass
        for key in names(3):
            client.call("submit", put(key, beyond(FAILOVER_MS)))
        time.sleep(1.1 * FAILOVER_MS / 1000)
        leader.kill()
        all_appended(client, 3)
    has_once(connect(c.endpoints), names(3))


@for_each_client
@pytest.mark.long
def a_produce_quota_holds_through_a_failover(t: Test, connect: Connect) -> None:
    produces_through_a_failover(t, connect, False)


@for_each_client
@pytest.mark.long
def a_produce_quota_holds_through_a_follower_and_a_failover(t: Test, connect: Connect) -> None:
    produces_through_a_failover(t, connect, True)


@for_each_client
@pytest.mark.long
def a_full_window_keeps_its_connection_and_delays_no_get(t: Test, connect: Connect) -> None:
    limit(c := t.cluster(3, calm=True), "produce", 200_000)
    client = slow(connect, c.others(c.leader())[0].address, fixed=1)
    client.call("producer", timeout_ms=TIMEOUT_MS)
    appended(client, put(b"first"))
    client.call("send", put(b"k", bytes(100_000)), count=160)
    for _ in range(6):
        time.sleep(TIMEOUT_MS / 2000)
        equal(client.value("get", b"first")[0], b"v", "a get")
    check(client.status("get", b"k159") == "NOT_FOUND", "the quota has not held the records")
    c.cli("quota", "set", "--client", "slow", "--produce", int(2e6 / SLOW)).ok()
    all_sent(client)
    has_once(client, [b"first", *names(160)])


# ---- Consuming


def fill(client: Queue, n: int, timeout_ms: int) -> list[bytes]:
    """Appends n records, each of which fills a reply."""
    for key in names(n):
        appended(client, put(key, beyond(timeout_ms)))
    return names(n)


@for_each_client
def a_held_read_outlasts_its_timeout(t: Test, connect: Connect) -> None:
    limit(c := t.cluster(1), "consume")
    client = slow(connect, c.endpoints)
    keys = fill(client, 2, TIMEOUT_MS)
    with lasts(TIMEOUT_MS):
        client.call("open", prefix=b"k")
        equal([row[2] for row in client.rows("next", 2)], keys, "the records")


@for_each_client
@pytest.mark.long
def a_held_scan_and_held_gets_outlast_their_timeout(t: Test, connect: Connect) -> None:
    limit(c := t.cluster(1), "consume")
    client = slow(connect, c.endpoints)
    keys = fill(client, 2, TIMEOUT_MS)
    with lasts(TIMEOUT_MS):
        equal([row[0] for row in client.rows("scan", b"")], keys, "the scan")
    for key in keys:
        equal(client.value("get", key)[0], beyond(TIMEOUT_MS), "a value")


@for_each_client
@pytest.mark.long
def a_held_read_of_kept_records_outlasts_its_timeout(t: Test, connect: Connect) -> None:
    c = kafka_cluster(t)
    connect_kafka(c).create("a", cleanup_policy="compact", max_compaction_lag_ms=1)
    client = slow(connect, c.endpoints)
    client.call("use", "a")
    keys = fill(client, 3, TIMEOUT_MS)
    becomes(lambda: c.cli("log", "list", "a").ok().json[0]["records"], 0, 20, "the compaction")
    limit(c, "consume")
    with lasts(2 * TIMEOUT_MS):
        has_once(client, keys)


@for_each_client
@pytest.mark.long
def a_consume_quota_holds_through_a_failover(t: Test, connect: Connect) -> None:
    limit(c := t.cluster(3), "consume")
    client = slow(connect, c.endpoints, FAILOVER_MS)
    keys = fill(client, 6, FAILOVER_MS)
    with lasts(2 * FAILOVER_MS):  # each member lets its first reply pass
        client.call("open", prefix=b"k")
        rows = client.rows("next", 1)
        client.send("next", len(keys) - 1)
        for node in c.nodes:  # one of them serves the read, and one leads
            node.kill()
            node.start()
            c.ready()
        rows += [row[1:] for row in client.answer()]
    equal([row[2] for row in rows], keys, "the records")


# ---- Workers


@for_each_client
def a_lease_outlasts_the_wait_of_its_result(t: Test, connect: Connect) -> None:
    limit(c := t.cluster(1), "produce")
    q = slow(connect, c.endpoints)
    q.takes(*q.create(1, lease_ms=RENEWED_MS, attempts=1))
    with lasts(TIMEOUT_MS):
        q.call("use", "out")
        appended(q, put(b"first", beyond(TIMEOUT_MS)))
        q.call("use", "q")
        q.call("done", put(b"result"), log="out")
    equal(q.counts(), (0, 0), "the jobs")


@for_each_client
def a_held_worker_keeps_its_lease_and_gets_the_next_job(t: Test, connect: Connect) -> None:
    limit(c := t.cluster(1), "consume")
    q = slow(connect, c.endpoints)
    q.create(0, lease_ms=RENEWED_MS, attempts=1)
    first, second = appended(q, put(b"a", beyond(2 * TIMEOUT_MS))), appended(q, put(b"b"))
    with lasts(2 * TIMEOUT_MS):
        q.takes(first)
        time.sleep(1.2 * RENEWED_MS / 1000)
        q.call("done")
        # Only C has a call that reports an empty queue without waiting.
        equal(q.take(wait_ms=0 if q.language == "c" else 10 * TIMEOUT_MS), [(second, 1)], "a job")
    q.call("done")
    equal(q.counts(), (0, 0), "the jobs")
