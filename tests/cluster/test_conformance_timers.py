"""Describes records for later, keys that expire and delayed jobs in each client library. See
test_conformance.py."""

import time
from collections.abc import Callable

from bulk_calls import DEFAULT, keys
from client_driver import Driver, for_each_language
from faulty_proxy import FaultyProxy
from harness import Test, becomes, check, equal, paused, sound
from jobs import Jobs
from named_logs import Logs
from record_options import (HOUR_MS, WAIT_MS, Extras, appended, extras_of, item, numbered, offsets,
                            put, read, refused, two_logs)

Connect = Callable[..., Driver]
MAX_DELAY_MS = 3660 * 24 * HOUR_MS
YEAR_2200_MS = 7_258_118_400_000


def now_ms() -> int:
    return time.time_ns() // 1_000_000


@for_each_language
def a_record_for_later_arrives_once_and_never_early(t: Test, connect: Connect) -> None:
    client = two_logs(connect(t.cluster(1).endpoints))
    headers = ((b"id", b"7"),)
    client.call("open", follow=1)
    for i, option in enumerate(("delay", "at")):
        due_ms = now_ms() + 500
        later: dict = {option: due_ms if option == "at" else 500}
        seq = appended(client, put(b"a", b"1", headers, time=5, **later),
                       item("delete", b"b", **later))
        rows = client.rows("next", 2)
        sound(now_ms() >= due_ms and rows[0][0] > seq + 2, f"records are early with {option}")
        equal([(*row[1:5], extras_of(row[5:])) for row in rows],
              [("put", b"a", b"1", 0, Extras(2 * i, headers, 5)),
               ("delete", b"b", b"", 1, Extras(2 * i + 1))], f"the records with {option}")
        equal((client.value("get", b"a"), client.value("cancel-timer", seq)),
              ((b"1", rows[0][0]), (0,)), "the key, and a late cancellation")
    for offset, past_ms in enumerate((1, 0, -HOUR_MS), 4):
        appended(client, put(at=past_ms))
        equal(offsets(client.rows("next", 1)), [(b"k", offset)], f"a record for {past_ms}")
    equal(appended(client, put(delay=0)), client.rows("next", 1)[0][0], "the seq without a delay")


@for_each_language
def a_key_expires_unless_it_is_written_again(t: Test, connect: Connect) -> None:
    client = two_logs(connect(t.cluster(1).endpoints))
    due_ms = now_ms() + 500
    seq = appended(client, put(b"kept", ttl=1), put(b"kept"), put(b"renewed", ttl=1),
                   put(b"renewed", ttl=HOUR_MS), put(b"lock", ttl=500))
    client.call("open", offset=5, follow=1)
    equal([row[1:3] for row in client.rows("next", 1)], [("delete", b"lock")], "the next record")
    sound(now_ms() >= due_ms, "the key has expired early")
    equal(client.rows("get-many", b"kept", b"renewed", b"lock"),
          [(b"v", seq + 1), (b"v", seq + 3), ()], "the keys")
    equal(client.value("cancel-timer", seq + 3), (0,), "the cancellation of an expiry")
    for kind in ("expiry", "outdated"):
        equal([(row[0], row[2], row[5]) for row in client.rows("timers")],
              [(seq + 3, kind, b"renewed")], "the timers")
        appended(client, put(b"renewed"), ("if", b"lock", 0))


@for_each_language
def a_due_time_in_seconds_makes_no_record_early(t: Test, connect: Connect) -> None:
    client = two_logs(connect(t.cluster(1).endpoints))
    text = refused(client, "INVALID_ARGUMENT", "seconds", put(at=(now_ms() + HOUR_MS) // 1000))
    check("1000" in text, f"no remedy in: {text}")
    appended(client, put(b"past", at=(now_ms() - HOUR_MS) // 1000))
    client.call("open", follow=1)
    equal(offsets(client.rows("next", 1)), [(b"past", 0)], "a time that is past in both units")


@for_each_language
def a_time_beyond_a_limit_is_never_sent(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    client = two_logs(connect(c.endpoints))
    client.call("producer")
    bad_ttls = [put(ttl=MAX_DELAY_MS + 1), put(b"", ttl=1), item("delete", b"k", ttl=1),
                put(ttl=0), put(ttl=-1)]
    with paused(c.nodes):
        for bad in (*bad_ttls, put(delay=MAX_DELAY_MS + 1), put(delay=1, at=YEAR_2200_MS)):
            refused(client, "INVALID_ARGUMENT", bad, put(), bad)
        for bad in bad_ttls:
            equal(client.status("send", bad), "INVALID_ARGUMENT", f"{bad} in the producer")
    client.call("flush")
    began_ms = now_ms()
    appended(client, put(ttl=MAX_DELAY_MS), put(delay=MAX_DELAY_MS))
    equal([began_ms <= row[1] // 1000 - MAX_DELAY_MS <= now_ms() for row in client.rows("timers")],
          [True] * 2, "whether the longest TTL and delay count from the append")
    equal([extras_of(row[5:]) for row in read(client)], [Extras(0, ttl=MAX_DELAY_MS)], "the log")
    appended(client, put(at=253_402_300_799_000))
    equal(round(client.rows("timers")[-1][1], -3), 253_402_300_799_000_000, "the last second")


@for_each_language
def a_list_of_timers_has_all_pages_in_order(t: Test, connect: Connect) -> None:
    proxy = FaultyProxy(t.cluster(1)[1])
    client, wanted = two_logs(connect(proxy.address, fixed=1)), []
    for key in keys(b"\xff", 33):
        times = [YEAR_2200_MS - i for i in range(64)]
        seq = appended(client, *(put(k, at=at) for k in (key, b"second") for at in times))
        wanted += [(seq + 3 * i, 1000 * at, "records", 2, key) for i, at in enumerate(times)]
    equal(client.value("cancel-timer", wanted.pop(70)[0] + 1), (1,), "cancelling by an inner seq")
    proxy.plan({"method": "ListTimers", "after": 1, "grpc": 14})
    rows = client.rows("timers")
    equal([(*row[:4], row[5]) for row in rows], sorted(wanted, key=lambda w: w[1]), "the timers")
    equal(client.value("log-timers", "red"), (len(rows), sum(row[4] for row in rows), 0), "sums")
    equal((read(client), client.status("get", b"second")), ([], "NOT_FOUND"), "the log")
    client.call("use", "blue")
    equal((client.rows("timers"), client.value("cancel-timer", seq)), ([], (0,)), "another log")
    client.call("delete-log", "blue")
    for command in (("timers",), ("cancel-timer", seq)):
        check(client.status(*command) != "OK", f"{command[0]} needs its log")
        equal(client.value("cause"), ("no-log",), f"the cause for {command[0]}")


@for_each_language
def a_cancellation_with_a_lost_reply_has_an_unknown_outcome(t: Test, connect: Connect) -> None:
    proxy = FaultyProxy(t.cluster(1)[1])
    client = two_logs(connect(proxy.address, fixed=1))
    first, second = (appended(client, put(delay=HOUR_MS)) for _ in range(2))
    fault = {"method": "CancelTimer", "grpc": 14}
    proxy.plan(fault)
    equal(client.value("cancel-timer", first), (1,), "after a lost request")
    proxy.plan({**fault, "outcome": "not-applied"})
    equal(client.value("cancel-timer", first), (0,), "after a refusal")
    proxy.plan({**fault, "after": 1}, {**fault, "outcome": "not-applied"})
    sound(client.status("cancel-timer", second) != "OK", "a result after a lost reply")
    equal((client.value("outcome"), client.rows("timers")), (("unknown",), []), "its outcome")


@for_each_language
def a_new_leader_fires_and_cancels_timers(t: Test, connect: Connect) -> None:
    c = t.cluster(3)
    client, names = two_logs(connect(c.endpoints)), keys(b"n", 40)
    never, leader = appended(client, put(delay=HOUR_MS)), c.leader()
    client.call("open", offset=0, follow=1)
    appended(client, *(put(name, delay=1 + 40 * i) for i, name in enumerate(names)))
    got = client.rows("next", 3)
    leader.kill()
    equal(client.value("cancel-timer", never), (1,), "a cancellation during the election")
    got += client.rows("next", len(names) - 3)
    becomes(lambda: client.value("log-timers", "red"), (0, 0, 0), 10, "the figures of timers")
    equal([offsets(got), offsets(read(client))], [numbered(names)] * 2, "the records")


@for_each_language
def a_released_job_waits_for_its_delay(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    client = two_logs(connect(c.endpoints))

    def take(n: int, wait_ms: int = WAIT_MS) -> list[tuple[bytes, int]]:
        return [(row[1], row[3]) for row in client.rows("take", n, wait_ms)]

    Jobs(Logs(t, c[1]), "red").create(lease_ms=HOUR_MS)
    client.call("worker", "w")
    appended(client, put(b"a"), put(b"b"))
    equal(take(2), [(b"a", 1), (b"b", 1)], "the first jobs")
    equal(client.status("release", 12 * HOUR_MS + 1), "INVALID_ARGUMENT", "too long a delay")
    client.call("release", 12 * HOUR_MS)
    appended(client, put(b"c"))
    equal(take(1), [(b"c", 1)], "the next job")
    client.call("release", 0, one=1)
    equal(take(1), [(b"c", 2)], "the job without a delay")
    due_ms = now_ms() + 4000
    client.call("release", 4000, one=1)
    c[1].kill()
    c[1].start()
    equal(take(3), [(b"c", 3)], "the jobs after a restart")
    sound(now_ms() >= due_ms, "the job has returned early")
    client.call("finish")
    equal(take(3, 100), [], "further jobs")

    Jobs(Logs(t, c[1]), "").create()
    client.call("use", DEFAULT)
    client.call("worker", "w")
    equal([extras_of(row[4:]) for row in client.rows("take", 1, WAIT_MS)], [Extras()], "its job")
    equal(client.status("release", 1000), "INVALID_ARGUMENT", "a delay in the default log")
    client.call("finish")


@for_each_language
def a_key_shows_its_expiry_and_ends_then(t: Test, connect: Connect) -> None:
    client = two_logs(connect(t.cluster(1).endpoints))
    appended(client, put(b"code", ttl=HOUR_MS), put(b"plain"))
    ((_, due_us, *_),) = client.rows("timers")
    equal([client.value("expiry", key) for key in (b"code", b"plain")], [(due_us,) * 3, (0,) * 3],
          "the expiries")
    for _ in range(20):  # the DELETE waits for the leader's next tick
        appended(client, put(b"code", ttl=1))
        time.sleep(0.005)
        equal(client.rows("scan", b"code"), [], "the expired key")
