"""A key ends at its expiry, however late its DELETE is."""

import os
import time

from harness import check, equal
from jobs import HOUR_MS
from named_logs import Logs
from small_disks import SMALL, fill, small_disk
from stock_grpc import fails


def keys_of(c, *words):
    return {x["key"]: x.get("expires_us") for x in c.cli("--log", "a", *words).json if "key" in x}


def check_reads(c, logs, valid):
    for stale in ([], ["--stale"]):
        fails(lambda s=stale: logs("Get", log="a", key=b"code", stale=bool(s)), "NOT_FOUND", "key")
        equal(keys_of(c, "get", "long", *stale), {"long": valid["long"]}, "a get")
        equal(keys_of(c, "get", "code", "long", "plain", *stale), valid, "a get of many keys")
        equal(keys_of(c, "scan", "--limit", 2, *stale), valid, "a scan")


def write_keys(logs, *before, ttl_ms):
    """Returns the seq of the short key, and the end of the long one."""
    logs.create("a")
    logs("Append", log="a", records=[{"key": b"long", "ttl_ms": HOUR_MS}, {"key": b"plain"}])
    due_us = logs("ListTimers", log="a").timers[0].due_us
    for records in before:
        logs("Append", log="a", records=records)
    code = {"key": b"code", "value": b"493817", "ttl_ms": ttl_ms}
    return logs("Append", log="a", records=[code]).first_seq, due_us


def on_full_disks(t, old=None, *options):
    """A record for later holds back the DELETE. Deletes are still permitted. The program `old`
    writes the keys, with these options, and without their expiries."""
    c = t.cluster(1, start=False, extra=[*SMALL, "--reserve-bytes", "100M", *options])
    small_disk(disk := os.path.join(t.dir, "disk"), 240)
    c[1].dir, c[1].program = os.path.join(disk, "data"), old
    c.start().ready()
    backlog = [{"key": b"z%d" % i, "ttl_ms": 2000} for i in range(300)]
    seq, due_us = write_keys(Logs(t, c[1]), [{"delay_ms": 2000}], backlog, ttl_ms=2000)
    c[1].kill()
    c[1].program, c[1].extra = None, [word for word in c[1].extra if word not in options]
    ballast = fill(disk, 65)
    time.sleep(2)
    c[1].start()
    logs = Logs(t, c.leader())
    check_reads(c, logs, {"long": None if old else due_us, "plain": None})
    deletion = {"log": "a", "records": [{"op": "DELETE", "key": b"other"}]}
    fails(lambda: logs("Append", conditions=[{"key": b"code", "seq": seq}], **deletion),
          "ABORTED", "")
    logs("Append", conditions=[{"key": b"code"}], **deletion)
    equal(logs.info("a").timers, 303, "the timers that wait")
    fails(lambda: logs("Get", log="a", key=b"z0"), "NOT_FOUND", "key")
    return c, logs, ballast


def test_on_full_disks(t):
    on_full_disks(t)


def test_behind_a_backlog_after_an_outage(t):
    c = t.cluster(1)
    batches = [[{"key": b"z%d/%d" % (i, k), "ttl_ms": 20_000} for k in range(10_000)]
               for i in range(50)]
    _, due_us = write_keys(Logs(t, c[1]), *batches, ttl_ms=20_000)
    c[1].kill()
    time.sleep(20)
    c[1].start()
    logs = Logs(t, c.leader())
    fails(lambda: logs("Get", log="a", key=b"code"), "NOT_FOUND", "key")
    check(logs.info("a").timers > 1, "the DELETE is still due")
    check_reads(c, logs, {"long": due_us, "plain": None})
    equal(list(keys_of(c, "scan")), ["long", "plain"], "a whole scan")
