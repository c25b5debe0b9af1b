"""A copy keeps TTLs and records for later, also if timers fire between or during its runs."""

import itertools
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from harness import becomes, check, equal, wait
from named_logs import Logs
from test_log_copy import HeldCopy, clusters, drop_all, fill
from topic_commands import compact

HOUR_MS, SOON_MS = 3_600_000, 4000


class Pair:
    """The log "a" in two clusters."""

    def __init__(self, t, *settings):
        self.clusters = clusters(t, *settings)
        self.source, self.target = (Logs(t, c[1]) for c in self.clusters)

    def put(self, key, value=b"v", **fields):
        return self.batch({"key": key, "value": value, **fields})

    def batch(self, *records):
        return self.source("Append", log="a", records=records).first_seq

    def run(self, kind="log", *options):
        return self.clusters[1].cli(kind, "copy", "a", "--from", self.clusters[0].endpoints,
                                    *options)

    def run_inexact(self, kind="log"):
        return self.run(kind, "--inexact").ok()

    def both(self, view):
        return view(self.source), view(self.target)

    def await_timers(self, n):
        becomes(lambda: self.both(lambda logs: len(timers(logs))), (n, n), 30, "the timers")

    def check_timers(self):
        original, copied = (sorted(x, key=lambda x: x.key) for x in self.both(timers))
        equal([(x.key, x.kind, x.records) for x in copied],
              [(x.key, x.kind, x.records) for x in original], "the timers")
        for a, b in zip(original, copied):
            limit_us = 2_000_000 if a.kind else 1000
            check(-100_000 < b.due_us - a.due_us < limit_us, f"the deadlines of {a} and {b}")

    def check_content(self, order=list):
        equal(*self.both(lambda logs: order(records(logs))), "the records")
        equal(*self.both(keys), "the keys")


def timers(logs):
    found, page = [], b""
    while True:
        reply = logs("ListTimers", log="a", from_page=page)
        found += [x for x in reply.timers if x.kind != logs.pb.TIMER_OUTDATED]
        if not (page := reply.next_page):
            return found


def records(logs):
    """Omits the event times that a copy adds. Those of the tests are negative."""
    return [(r.op, r.key, r.value, [(h.name, h.value, h.null_value) for h in r.headers],
             min(r.event_time_ms, 0)) for r in logs.read("a", kept=False)]


def keys(logs):
    return [(p.key, p.value) for m in logs.open("Scan", log="a") for p in m.pairs]


def test_deadlines_stay_and_a_repeated_copy_adds_nothing(t):
    p = Pair(t)
    p.put(b"renewed", ttl_ms=60_000)
    p.put(b"renewed", ttl_ms=HOUR_MS)
    p.put(b"stays", ttl_ms=HOUR_MS)
    p.put(b"stays")
    at_ms = int(time.time() * 1000) + HOUR_MS
    p.put(b"twin", at_ms=at_ms)
    p.put(b"twin", at_ms=at_ms)
    p.batch({"key": b"x", "delay_ms": HOUR_MS}, {"op": "DELETE", "key": b"y", "delay_ms": HOUR_MS})
    cancelled = p.put(b"cancelled", delay_ms=HOUR_MS)
    for _ in range(2):
        result = p.run().ok()
        equal((result.json[0]["timers"], result.text), (5, ""), "the result")
        p.check_timers()
        p.check_content()
    p.source("CancelTimer", log="a", seq=cancelled)
    p.put(b"new", delay_ms=HOUR_MS)
    check("1 timers of log a were cancelled" in p.run().ok().text, "the warning")
    p.check_timers()


def test_timers_fire_in_the_copy_and_are_not_copied_again(t):
    p = Pair(t)
    p.put(b"token", ttl_ms=SOON_MS)
    p.put(b"lock", ttl_ms=SOON_MS)
    headers = [{"name": "a", "value": b"1"}, {"name": "b", "null_value": True}, {"name": ""}]
    p.batch({"key": b"ring", "value": b"\xff", "delay_ms": SOON_MS, "ttl_ms": HOUR_MS,
             "headers": headers, "event_time_ms": -5}, {"value": b"keyless", "delay_ms": SOON_MS})
    equal(p.run().ok().json[0]["timers"], 3, "the copied timers")
    p.put(b"between")
    p.await_timers(1)
    before = records(p.target)
    p.run().fails("other offsets", "--inexact")
    equal(records(p.target), before, "the target after the refusal")
    for _ in range(2):
        result = p.run_inexact()
        check("offsets differ" in result.text and not result.json[0]["same_offsets"], result)
        p.check_content(sorted)
    p.put(b"after")
    p.run_inexact()
    p.check_content(sorted)


def test_a_fired_record_is_not_skipped_by_a_copied_group(t):
    p = Pair(t)
    source, target = p.clusters

    def seek(group):
        source.cli("group", "seek", group, "--topic", "a", "--to", "end").ok()

    p.put(b"first")
    seek("before")
    p.put(b"later", delay_ms=SOON_MS)
    p.run("topic").ok()
    p.put(b"between")
    seek("among")
    p.await_timers(0)
    seek("after")
    target.cli("topic", "copy", "a", "--from", source.endpoints, "--inexact").ok()
    equal([r[1] for r in records(p.target)], [b"first", b"later", b"between"], "the order")
    equal([target.cli("group", "seek", group, "--to", "end", "--dry-run").ok().json[0]["previous"]
           for group in ("before", "among", "after")], [1, 1, 3], "the offsets")


def test_a_key_that_only_the_source_has_renewed_returns(t):
    p = Pair(t)
    p.put(b"lock", ttl_ms=SOON_MS)
    p.run().ok()
    p.put(b"lock", b"2", ttl_ms=HOUR_MS)
    wait(lambda: len(records(p.target)) == 2, 30, "the expiry in the copy")
    for _ in range(2):
        p.run_inexact()
        equal((keys(p.target), len(records(p.target))), ([(b"lock", b"2")], 3), "the copy")
        p.check_timers()


def test_a_fired_record_is_not_overwritten_by_an_earlier_one(t):
    p = Pair(t)
    p.put(b"k", b"last", delay_ms=SOON_MS)
    p.run().ok()
    p.put(b"k", b"first")
    p.await_timers(0)
    p.run().fails("before a write of their key")
    equal(keys(p.target), [(b"k", b"last")], "the keys after the refusal")


def test_other_timers_of_the_target_are_refused(t):
    p = Pair(t)
    p.put(b"k", ttl_ms=HOUR_MS)
    p.target.create("a")
    seq = p.target("Append", log="a", records=[{"delay_ms": HOUR_MS}]).first_seq
    p.run().fails(f"seq {seq}", "timer cancel")
    equal((records(p.target), len(timers(p.target))), ([], 1), "the target after the refusal")
    p.target("CancelTimer", log="a", seq=seq)
    p.target.put("a", b"k")  # as version 0.7 has copied it
    p.run().fails("the TTLs of log a differ")


def test_keys_expire_during_a_copy_and_its_interruption(t):
    p = Pair(t)
    p.put(b"first", ttl_ms=2 * SOON_MS)
    p.put(b"later", delay_ms=2 * SOON_MS)
    p.put(b"long", ttl_ms=HOUR_MS)
    fill(p.clusters[0], b"k")
    HeldCopy(*p.clusters).kill()
    p.await_timers(1)
    p.put(b"second", ttl_ms=SOON_MS)
    p.put(b"fires", delay_ms=SOON_MS)
    fill(p.clusters[0], b"l")
    held = HeldCopy(*p.clusters, "--inexact")
    wait(lambda: len(timers(p.source)) == 1, 30, "the source's timers fire")
    held.release(0)
    p.await_timers(1)
    p.check_content(sorted)
    p.run_inexact()
    p.check_content(sorted)


def test_a_key_expires_after_its_record_was_dropped(t):
    p = Pair(t)
    p.put(b"long", ttl_ms=HOUR_MS)
    p.put(b"short", ttl_ms=2 * SOON_MS)
    p.put(b"stays")
    drop_all(p.clusters[0])
    p.put(b"new")
    p.run().ok()
    p.await_timers(1)
    check(p.run().ok().json[0]["same_offsets"], "the offsets")
    p.check_timers()
    p.check_content()


def test_keys_expire_while_their_records_are_dropped_in_the_copy(t):
    p = Pair(t)
    source = p.clusters[0]
    p.batch(*({"key": b"%d" % i, "ttl_ms": SOON_MS + 10 * i} for i in range(800)), {"key": b"k"})
    drop_all(source)
    wait(lambda: records(p.source), 30, "the first expiry")
    source.cli("log", "copy", "b", "--from", source.endpoints, "--from-log", "a", "--inexact").ok()
    becomes(lambda: [p.source.info(log).timers for log in "ab"], [0, 0], 30, "the timers")
    equal([x.key for m in p.source.open("Scan", log="b") for x in m.pairs], [b"k"], "the keys")
    deleted = [r.key for r in p.source.read("b")]
    equal(len(deleted), len(set(deleted)), "the records, of which none may be doubled")


def test_many_and_large_timers_of_a_topic(t):
    p = Pair(t, "--no-kv")
    for i in range(40):
        p.batch(*({"key": b"%d" % (60 * i + k), "delay_ms": HOUR_MS + k} for k in range(60)))
    for key in (b"x", b"y", b"z"):
        p.batch(*[{"key": key, "value": bytes(1_000_000), "delay_ms": HOUR_MS}] * 3)
    for _ in range(2):
        equal(p.run("topic").ok().text, "", "the warnings")
        p.check_timers()


def test_a_compacted_key_keeps_its_ttl(t):
    p = Pair(t)
    source = p.clusters[0]
    source.cli("log", "delete", "a").ok()
    source.cli("topic", "create", "a", "--config", "cleanup.policy=compact").ok()
    p.put(b"old", ttl_ms=HOUR_MS)
    p.put(b"stays")
    compact(source, "a")
    p.put(b"new", ttl_ms=HOUR_MS)
    p.run("topic").fails("appended again", "--inexact")
    equal(keys(p.target), [], "the keys after the refusal")
    for is_first in (True, False):
        equal("appended again" in p.run_inexact("topic").text, is_first, "the warning")
        p.check_timers()
        equal(*p.both(keys), "the keys")
        equal([r[1] for r in records(p.target)], [b"new", b"old"], "the records")
        becomes(lambda: [r["offset"] for r in p.clusters[1].cli("topic", "consume", "a").ok().json],
                [1, 2, 3], 20, "the offsets after the compaction of the first record")


def test_repeated_copies_follow_a_source_whose_timers_keep_firing(t):
    p = Pair(t)
    draw, stop = random.Random(random.random()), threading.Event()

    def write():
        far = []
        for n in itertools.count():
            if stop.wait(0.005):
                return
            key, value, ms = b"k%d" % draw.randrange(200), b"%d" % n, draw.randrange(1, 3000)
            draw.choice([
                lambda: p.put(key, value, ttl_ms=ms),
                lambda: p.put(key, value, ttl_ms=draw.choice([ms, HOUR_MS])),
                lambda: p.put(key, value),
                lambda: p.put(b"later%d" % n, value, delay_ms=ms, ttl_ms=draw.choice([0, ms])),
                lambda: p.put(b"", b"heartbeat", delay_ms=ms),
                lambda: far.append(p.put(b"far%d" % n, delay_ms=HOUR_MS)),
                lambda: n % 2 and far and p.source("CancelTimer", log="a", seq=far.pop(0)),
            ])()

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write)
        try:
            for _ in range(8):
                time.sleep(draw.random())
                p.run_inexact()
        finally:
            stop.set()
        writer.result()
    p.run_inexact()
    soon_us = time.time() * 1e6 + HOUR_MS * 500
    wait(lambda: all(x.due_us > soon_us for found in p.both(timers) for x in found), 30,
         "the near timers fire")
    p.run_inexact()
    equal(*p.both(lambda logs: sorted(r for r in records(logs) if r[2])), "the PUTs")
    equal(*p.both(keys), "the keys")
    equal(*p.both(lambda logs: sorted((x.key, x.kind) for x in timers(logs))), "the timers")
