"""Describes the producer of each client library. See test_conformance.py."""

from collections.abc import Callable

from bulk_calls import flushed, keys, logged, send, use_new_log
from client_driver import Driver, for_each_language
from faulty_proxy import FaultyProxy
from harness import SLOW, Test, check, equal, paused, sound, wait

Connect = Callable[..., Driver]
MIB = 1 << 20


def producing(client: Driver, **options: int) -> Driver:
    use_new_log(client, "red").call("producer", **options)
    return client


def outcomes(client: Driver) -> list[tuple]:
    """Flushes. Returns (seq,) or (status, outcome) for each callback."""
    return [row[:2] for row in client.rows("flush")]


@for_each_language
def records_arrive_in_order_and_bad_ones_fail_alone(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    client = producing(connect(c.endpoints))
    equal(client.rows("flush"), [], "callbacks without records")
    sent = send(client, b"n-lone", 1)
    wait(lambda: logged(c, "red", b"n"), 10, "a record arrives without a flush")
    with paused(c.nodes):
        sent += send(client, b"n-before", 300)
        for bad in (("delete", b""), ("put", b"n" * 65537, b""),
                    ("put", b"n", bytes(10 * MIB + 1))):
            equal((client.status("send", bad), *client.value("outcome")),
                  ("INVALID_ARGUMENT", "not-applied"), "a bad record")
        sent += send(client, b"n-after", 300)
    wait(lambda: len(logged(c, "red", b"n")) >= len(sent), 10, "all arrive without a flush")
    places = flushed(client, sent)
    equal(logged(c, "red", b"n"), places, "the log")

    items = [("put", b"k\0\xff", bytes(range(256))), ("put", b"", b"no key"), ("put", b"k", b""),
             ("delete", b"n-lone0")]
    client.call("send", *items)
    seqs = [row[0] for row in client.rows("flush", "close=1")]
    client.call("open")
    rows = client.rows("next", 1000)
    equal([row[:4] for row in rows[len(sent):]],
          [(seq, *item, b"")[:4] for seq, item in zip(seqs, items, strict=True)], "other records")
    n_batches = sum(row[4] for row in rows)
    check(n_batches < 100, f"{len(rows)} records took {n_batches} batches")
    client.close()


@for_each_language
def a_batch_stays_within_its_limits(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    client = producing(connect(c.endpoints))
    with paused(c.nodes):
        sent = send(client, b"n-small", 10) + send(client, b"n" * 65535, 4, b"v" * MIB)
        client.call("send", *[("put", b"", b"")] * 500, silent=1)
    sent += send(client, b"n", 70_000, b"")
    equal(flushed(client, sent), logged(c, "red", b"n"), "the reported places")
    equal(client.rows("logs")[0][7], len(sent) + 500, "records")


@for_each_language
def a_lower_batch_bytes_makes_smaller_batches(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    client = use_new_log(connect(c.endpoints), "red")
    equal(client.status("producer", f"batch_bytes={3 * MIB + 1}"), "INVALID_ARGUMENT", "too many")
    client.call("producer", batch_bytes=4000)
    with paused(c.nodes):
        sent = [key for n, size in ((200, 100), (1, 5000), (200, 100))
                for key in send(client, b"n", n, bytes(size))]
    equal(flushed(client, sent), logged(c, "red", b"n"), "the reported places")
    client.call("open")
    batches: list[list[int]] = [[]]
    for _, _, key, value, ends_batch in client.rows("next", len(sent)):
        batches[-1].append(len(key) + len(value) + 8)
        batches += [[]] * ends_batch
    equal([sizes for sizes in batches if sum(sizes) > 4000], [[5010]], "batches above the limit")
    check(max(map(len, batches)) > 20, "batches are filled")


@for_each_language
def a_killed_leader_loses_and_repeats_no_record(t: Test, connect: Connect) -> None:
    c = t.cluster(3)
    client, leader = producing(connect(c.endpoints)), c.leader()
    places = flushed(client, send(client, b"n-before", 1000))
    with paused(c.others(leader)):  # they receive batches which nobody acknowledges
        sent = send(client, b"n-during", 2000, b"v" * 500)
        leader.kill()
    places += flushed(client, sent + send(client, b"n-after", 1000))
    equal(logged(c, "red", b"n"), places, "the log")


@for_each_language
def a_lost_reply_repeats_no_record(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    proxy = FaultyProxy(c[1])
    proxy.plan(*({"method": "AppendStream", "after": 1, **fault} for fault in (
        {"http": 502}, {"grpc": 14}, {"passes": 1, "reset": 2}, {"passes": 2, "grpc": 14})))
    client = producing(connect(proxy.address, fixed=1))
    equal(flushed(client, send(client, b"n", 3000, b"v" * 1000)), logged(c, "red", b"n"), "places")
    equal(proxy.plan(), 0, "unused faults")


@for_each_language
def a_full_producer_waits_for_room(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    client = producing(connect(c.endpoints), max_bytes=20_000)
    sent = (send(client, b"n-before", 200, b"v" * 1000) + send(client, b"n-big", 3, b"v" * 50_000)
            + send(client, b"n-after", 2000))
    equal(flushed(client, sent), logged(c, "red", b"n"), "the reported places")


@for_each_language
def a_producer_without_answers_takes_only_its_bytes(t: Test, connect: Connect) -> None:
    """Records that time out make room, so each timeout can admit max_bytes again."""
    c = t.cluster(1)
    client = producing(connect(c.endpoints), max_bytes=100_000, timeout_ms=int(1500 * SLOW))
    wait(lambda: send(client, b"first", 1) and len(outcomes(client)[0]) == 1, 10, "a first record")
    with paused(c.nodes):
        status = client.status("send", ("put", b"n", b"v" * 1000), "count=150")
    results = outcomes(client)
    n_held = sum(len(result) == 1 for result in results)
    check(status in ("OK", "RESOURCE_EXHAUSTED") and len(results) >= 50 and n_held <= 100,
          f"{status} after {len(results)} records, of which {n_held} have outlasted the pause")
    equal(len(results) == 150, status == "OK", f"whether all records have a result after {status}")
    wait(lambda: send(client, b"last", 1) and len(outcomes(client)[0]) == 1, 10, "a later record")
    log, sent = logged(c, "red", b"n"), keys(b"n", len(results))
    seq_of = {key: seq for seq, key in log}
    equal([key for _, key in log], [key for key in sent if key in seq_of], "the keys in the log")
    for key, result in zip(sent, results):
        sound(result[-1] in (seq_of.get(key, "not-applied"), "unknown"), f"{key}: {result}")


@for_each_language
def a_failed_batch_is_reported_and_stops_no_later_one(t: Test, connect: Connect) -> None:
    c = t.cluster(1, extra=["--max-message-bytes", "64K"])
    client = producing(connect(c.endpoints))
    c.cli("log", "delete", "red").ok()  # this call would lift the limit of the client's connection
    send(client, b"n-lost", 500)
    equal(outcomes(client), [("NOT_FOUND", "not-applied")] * 500, "records without their log")
    client.call("create-log", "red")
    send(client, b"n-large", 1, bytes(70_000))
    equal(outcomes(client), [("RESOURCE_EXHAUSTED", "not-applied")], "a record beyond the limit")
    equal(flushed(client, send(client, b"n", 500)), logged(c, "red", b"n"), "later records")


@for_each_language
def a_failure_without_a_callback_is_raised_once(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    client = producing(connect(c.endpoints))
    client.call("delete-log", "red")

    def check_raises(*command: object) -> None:
        with paused(c.nodes):  # so that no `send` finds the failure
            send(client, b"n-lost", 137, silent=1)
        client.send(*command)
        last = client.receive()[1]
        check(last[:2] == ("error", "NOT_FOUND") and "137" in str(last), f"{command}: {last}")

    check_raises("flush")
    equal(outcomes(client), [], "the next flush")
    check_raises("flush", "close=1")
    client.call("producer")
    send(client, b"n-lost", 1, silent=1)
    statuses: list[str] = []
    wait(lambda: statuses.append(client.status("send", ("put", b"n", b""))) or statuses[-1] != "OK",
         10, "a send reports the failure")
    equal((statuses[-1], len(outcomes(client))), ("NOT_FOUND", len(statuses) - 1),
          "the error, and the accepted records")
    client.call("create-log", "red")
    equal(flushed(client, send(client, b"n", 9), close=1), logged(c, "red", b"n"), "later records")


@for_each_language
def a_close_delivers_the_gathered_records(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    client, sent = use_new_log(connect(c.endpoints), "red"), []
    for command in (("flush", "close=1"), ("close",)):
        client.call("producer")
        with paused(c.nodes):
            sent += send(client, b"n-" + command[0].encode(), 1000, silent=1)
            client.send(*command)
        equal(client.receive(), ([], ("ok",)), command)
        equal([key for _, key in logged(c, "red", b"n")], sent, f"the log after {command}")
    client.close()
