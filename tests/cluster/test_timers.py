"""Tests timers and batches over several logs with plain gRPC, mostly at their limits."""

import os
import time
from concurrent.futures import ThreadPoolExecutor

from harness import check, equal, sound, wait
from named_logs import Logs
from small_disks import fill, small_cluster
from stock_grpc import fails, grpc, trailers_of

DAY_MS = 86_400_000
MIB = 1 << 20


def start(t, *names, size=1, extra=()):
    c = t.cluster(size, extra=extra, calm=size > 1)
    logs = Logs(t, c.leader())
    for name in names:
        logs.create(name)
    return c, logs


def append(logs, log, *records, **fields):
    return logs("Append", log=log, records=records, **fields)


def drain(logs, log, left=0):
    wait(lambda: logs.info(log).timers == left, 60, f"the timers of {log} have fired")
    return logs.read(log)


def all_timers(logs, log, **fields):
    reply = logs("ListTimers", log=log, **fields)
    rest = reply.next_page and all_timers(logs, log, **{**fields, "from_page": reply.next_page})
    return [*reply.timers, *rest]


def test_an_expiry_spares_a_record_that_fires_just_before_it(t):
    _, logs = start(t, "a")
    append(logs, "a", {"key": b"k", "value": b"new", "delay_ms": 50},
           {"key": b"k", "value": b"old", "ttl_ms": 50}, {"key": b"other", "ttl_ms": 50})
    equal([(r.op, r.key, r.value) for r in drain(logs, "a")[2:]],
          [(logs.pb.PUT, b"k", b"new"), (logs.pb.DELETE, b"other", b"")], "the fired records")
    equal(logs.info("a").timer_bytes, 0, "the size of the timers")


def test_the_largest_timers_fire(t):
    name = "n" * 128
    _, logs = start(t, name, size=3)
    sizes = [MIB, MIB, MIB - 3 * 8 - 40 - len(name)]
    large = [{"value": b"x" * n, "delay_ms": 1} for n in sizes]
    fails(lambda: append(logs, name, *large[:2], {**large[2], "key": b"k"}), "INVALID_ARGUMENT",
          "limit 3145728")
    many = [{"key": b"%d" % i, "ttl_ms": 1, "delay_ms": 1} for i in range(65535)]
    fails(lambda: append(logs, name, {}, *many[1:]), "INVALID_ARGUMENT", "65535 records")
    for batch in (large, large, many):
        append(logs, name, *batch)
    records = drain(logs, name)
    equal([len(r.value) for r in records[:6]], 2 * sizes, "the large records")
    sound([r.key for r in records[6:]] == 2 * [r["key"] for r in many], "a PUT and a DELETE each")


def test_bad_records_change_nothing(t):
    _, logs = start(t, "a")
    logs.create("plain", no_kv=True)
    before = logs.read("")
    for records, words in (([{"ttl_ms": 1}], "needs a PUT with a key"),
                           ([{"key": b"k", "op": "DELETE", "ttl_ms": 1}], "needs a PUT"),
                           ([{"key": b"k", "ttl_ms": 3661 * DAY_MS}], "3,660 days"),
                           ([{"delay_ms": (1 << 64) - 1}], "3,660 days"),
                           ([{"at_ms": time.time_ns() // 1000}], "check its unit"),
                           ([{"at_ms": 1, "delay_ms": 1}], "both"),
                           ([{"log": "a b"}], "invalid name"),
                           ([{"delay_ms": i} for i in range(65)], "64 parts"),
                           ([{"headers": [{}] * 1025}], "1024 headers"),
                           ([{"headers": [{"name": "n" * 1025}]}], "limit 1024"),
                           ([{"headers": [{"value": b"v" * 65531}]}], "limit 65536"),
                           ([{"key": b"k", "null_value": True}], "without a key")):
        fails(lambda r=records: append(logs, "a", *r), "INVALID_ARGUMENT", words)
    fails(lambda: append(logs, "", {"log": "a"}), "INVALID_ARGUMENT", "default log")
    fails(lambda: append(logs, "", {}, conditions=[{"log": "a"}]), "INVALID_ARGUMENT", "default")
    fails(lambda: append(logs, "a", {}, {"log": "missing"}), "NOT_FOUND", "no log")
    fails(lambda: append(logs, "a", {}, conditions=[{"log": "missing"}]), "NOT_FOUND", "no log")
    fails(lambda: append(logs, "a", {}, {"log": "plain", "key": b"k", "ttl_ms": 1}),
          "FAILED_PRECONDITION", "no_kv")
    fails(lambda: logs("CancelTimer", log="a", seq=(1 << 64) - 1), "NOT_FOUND", "no records")
    fails(lambda: logs("ListTimers", log="a", from_page=b"x"), "INVALID_ARGUMENT", "from_page")
    equal((logs.read("a"), logs.read(""), logs.info("a").timers), ([], before, 0), "the logs")


def test_a_timer_is_either_cancelled_or_fired(t):
    _, logs = start(t, "a", size=3)

    def race(i):
        seq = append(logs, "a", {"value": b"%d" % i, "delay_ms": 1 + i % 2 * i}).first_seq
        time.sleep(i % 7 / 200)
        try:
            logs("CancelTimer", log="a", seq=seq)
        except grpc.RpcError as error:
            equal(trailers_of(error).get("replog-cause"), "no-timer", "the cause")
            return [i]
        return []

    with ThreadPoolExecutor(16) as pool:
        fired = [i for result in pool.map(race, range(1000)) for i in result]
    sound(sorted(int(r.value) for r in drain(logs, "a")) == fired, "the others have fired once")
    check(0 < len(fired) < 1000, f"both sides win some races: {len(fired)} have fired")


def test_timers_end_with_their_log(t):
    _, logs = start(t, "a", "b")
    for _ in range(20):
        append(logs, "a", *({"log": log, "key": b"k" * 9000, "delay_ms": DAY_MS - i}
                            for i in range(32) for log in "ab"))
    timers = all_timers(logs, "b")
    equal(len({x.seq for x in timers}), 640, "the timers on all pages")
    equal(timers, sorted(timers, key=lambda x: (x.due_us, x.seq)), "their order")
    equal(sum(x.bytes for x in timers), logs.info("b").timer_bytes, "their size")
    fails(lambda: logs("CancelTimer", log="a", seq=timers[0].seq), "NOT_FOUND")
    page = logs("ListTimers", log="a", limit=1)
    logs("DeleteLog", log="a")
    logs.create("a")
    fails(lambda: logs("ListTimers", log="a", from_page=page.next_page), "NOT_FOUND", "deleted")
    fails(lambda: logs("CancelTimer", log="a", seq=page.timers[0].seq), "NOT_FOUND")
    equal((all_timers(logs, "a"), all_timers(logs, "b", limit=7)), ([], timers), "the rest")


def test_timers_of_many_logs_fire_after_a_crash(t):
    names = [f"log{i}" for i in range(640)]
    c, logs = start(t, *names)
    for i in range(0, len(names), 32):
        append(logs, names[0], *({"log": log, "value": b"%d" % ms, "delay_ms": ms}
                                 for log in names[i:i + 32] for ms in (1500, 0)))
    c[1].kill()
    c.start().ready()
    logs = Logs(t, c[1])
    for log in names:
        equal([(r.offset, r.value) for r in drain(logs, log)], [(0, b"0"), (1, b"1500")], log)


def test_timers_wait_for_disk_space(t):
    c = small_cluster(t, disks=(1, 2, 3))
    logs = Logs(t, c.leader())
    logs.create("a")
    append(logs, "a", {"value": b"later", "delay_ms": 15000})
    ballasts = [fill(os.path.dirname(node.dir), 2) for node in c.nodes]
    wait(lambda: logs.info("a").timer_late_ms > 1500, 40, "the timer is late")
    for ballast in ballasts:
        os.unlink(ballast)
    equal([r.value for r in drain(logs, "a")], [b"later"], "the records")


def test_a_backup_with_timers_does_not_warn_of_an_archive(t):
    c, logs = start(t, "a")
    append(logs, "a", {"delay_ms": DAY_MS})
    path = os.path.join(t.dir, "backup")
    for result in (c.cli("backup", path), t.run(t.replog, "backup", "verify", path),
                   t.run(t.replog, "restore", path, "--dir", path + "-dir", "--id", 1)):
        check("warning" not in result.ok().text, f"no warning: {result}")


def test_timers_fire_without_syncs(t):
    _, logs = start(t, "a", extra=["--sync", "none"])
    follower = logs.open("Read", log="a", follow=True)
    append(logs, "a", {"value": b"later", "delay_ms": 300})
    equal(next(r.value for reply in follower for r in reply.records), b"later", "the record")
    follower.cancel()
