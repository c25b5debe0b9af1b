"""Tests disks that the store fills, and retention that frees them."""

import base64
import os
import random

from harness import check, checkpoint_of, equal, wait
from log_events import check_unlogged
from named_logs import Logs
from small_disks import free_mib, small_disk
from stock_grpc import fails

OPTIONS = ["--retain-bytes", "4M", "--segment-bytes", "2M", "--store-write-buffer-bytes", "4M"]
BATCH = 1000


def put(c, first, *log):
    """Appends keys in a scattered order, with values that cannot be compressed."""
    lines = [b"k%06d\t%s\n" % (i * 7919 % 999983, base64.b64encode(random.randbytes(750)))
             for i in range(first, first + BATCH)]
    return c.cli(*log, "append", "--file", "-", "--batch", "100", stdin=b"".join(lines),
                 call_ms=1500)


def fill_with_keys(c, *log):
    """Returns the number of the keys that the cluster has accepted."""
    n = refusals = 0
    while refusals < 2:
        result = put(c, n, *log)
        n += BATCH * (result.rc == 0)
        refusals = refusals + 1 if result.rc else 0
        check(n < 200 * BATCH, "the disks hold more than their size")
    result.fails("no disk space")
    return n


def test_deletes_free_a_disk_that_the_store_has_filled(t):
    c = t.cluster(3, extra=OPTIONS, start=False)
    for node in c.nodes:
        node.dir = os.path.join(t.dir, f"disk{node.id}")
        small_disk(node.dir, 120)
    c.start().ready()
    n = fill_with_keys(c)
    check(n > 20 * BATCH, f"only {n} keys fit")
    for node in c.nodes:
        node.kill()
    c.start().leader()
    c.cli("get", "k000000").ok()
    safe_seq = checkpoint_of(c, c.status()["commit_seq"])["safe_seq"]
    c.cli("truncate", "--upto", str(safe_seq)).ok()
    fill_with_keys(c)
    put(c, n).fails("delete keys")
    before_mib = free_mib(c[1].dir)
    deletes = b"".join(b'{"op":"DELETE","key":"k%06d"}\n' % (i * 7919 % 999983) for i in range(n))
    c.cli("append", "--file", "-", "--format", "json", stdin=deletes).ok()
    wait(lambda: free_mib(c[1].dir) > before_mib + 10, 20, "the deletes free space")
    wait(lambda: put(c, 0).rc == 0, 20, "appends resume")
    # Appends go on until a second member lacks room, so the first one may run out of space.
    failed = [node for node in c.nodes if "store_disk_full" in node.log()]
    check(len(failed) <= 1, "the stores of a majority have not failed")
    seq = c.status()["commit_seq"]
    wait(lambda: all(m.applied_seq >= seq for m in Logs(t, c.leader()).status().members), 20,
         "all stores have all records")


def test_retention_and_deletion_free_a_disk_that_a_named_log_has_filled(t):
    c = t.cluster(1, extra=OPTIONS[2:], start=False)
    small_disk(c[1].dir, 120)
    c.start().ready()
    c.append("old", "record")
    logs = Logs(t, c[1])
    logs.create("a", no_kv=True)
    for free in (lambda: logs("SetLog", log="a", retain_bytes=1 << 20),
                 lambda: logs("DeleteLog", log="a")):
        logs("SetLog", log="a", retain_bytes=0)
        check(fill_with_keys(c, "--log", "a") > 10 * BATCH, "the log takes what fits")
        before_mib = free_mib(c[1].dir)
        free()
        wait(lambda b=before_mib: free_mib(c[1].dir) > b + 10, 30, "space is freed")
        wait(lambda: put(c, 0).rc == 0, 20, "appends resume")
    equal([r.value for r in logs.read("", key_prefix=b"old")], [b"record"], "the default log")
    check_unlogged([c[1]], "store_disk_full")


def check_that_a_full_wal_shrinks(t, n_dense):
    c = t.cluster(1, extra=["--segment-bytes", "8MiB", *OPTIONS[4:]], start=False)
    small_disk(c[1].dir, 200)
    c.start().ready()
    logs = Logs(t, c[1])
    logs.fill("", n_dense, size=100000)
    seqs = logs.seqs("")
    logs.create("a", no_kv=True)
    backup = logs.channel.unary_stream("/replog.v1.Admin/Backup")(
        logs.pb.BackupRequest(follow=True).SerializeToString())
    next(backup)  # it reads no more, and holds the WAL
    fill_with_keys(c, "--log", "a")
    backup.cancel()
    wait(lambda: logs.wal_first_seq(c[1]) > seqs[-1], 60, "the WAL shrinks")
    wait(lambda: put(c, 0).rc == 0, 20, "appends resume")
    equal(logs.seqs("", to_seq=seqs[-1]), seqs, "the records of the default log")


def test_dense_records_of_the_default_log_do_not_keep_a_full_wal(t):
    check_that_a_full_wal_shrinks(t, 15)  # more than one CARRY takes


def test_dense_records_that_fill_a_segment_do_not_keep_a_full_wal(t):
    check_that_a_full_wal_shrinks(t, 100)


def test_the_first_named_log_needs_space_to_carry_the_default_log(t):
    c = t.cluster(1, extra=OPTIONS[2:], start=False)
    small_disk(c[1].dir, 120)
    c.start().ready()
    logs = Logs(t, c[1])
    seqs = logs.fill("", 300, size=100000)
    wait(lambda: logs.status().members[0].figures.disk_free_bytes < 80 << 20, 10, "it has measured")
    fails(lambda: logs.create("a"), "FAILED_PRECONDITION", "3 times", "truncate")
    logs("Truncate", upto=seqs[-1] + 1)
    logs.create("a")


def test_an_existing_shared_consumer_needs_no_space_to_carry_the_default_log(t):
    c = t.cluster(3, extra=OPTIONS[2:], start=False, calm=True)
    for node in c.nodes:
        small_disk(node.dir, 120)
    c.start().ready()
    c.cli("consumer", "create", "w", "--shared").ok()
    (logs := Logs(t, c.leader())).fill("", 300, size=100000)
    wait(lambda: all(m.figures.disk_free_bytes < 80 << 20 for m in logs.status().members), 10,
         "they have measured")
    for node in c.nodes:
        c.cli("consumer", "create", "w", "--shared", at=node).ok()


def test_a_disk_that_is_too_small_for_the_settings_is_refused(t):
    c = t.cluster(1, start=False)
    small_disk(c[1].dir, 100)
    equal(c[1].start().wait_end(), 1, "exit status")
    check("lower segment_bytes" in c[1].last_word(), c[1].last_word())
    c[1].extra = OPTIONS
    c.start().ready()
    c.append("k", "v")
    c[1].stop()
    c[1].extra = []
    c[1].start()
    equal(c.cli("get", "k").ok().json[0]["value"], "v", "data stay readable")
    check("disk_too_small" in c[1].log(), "the log has a warning")


def test_a_quiet_log_drops_old_records_and_then_rests(t):
    c = t.cluster(3, extra=["--retain-ms", "1s"])
    seq = c.append("k", "v")["last_seq"]
    wait(lambda: c.status()["first_seq"] > seq, 10, "the record is dropped")
    equal(c.cli("get", "k").ok().json[0]["value"], "v", "the store keeps the key")
    lengths = []
    wait(lambda: lengths.append(c.status()["last_seq"]) or lengths[-8:] == lengths[-1:] * 8, 10,
         "no more records are written", 0.5)
