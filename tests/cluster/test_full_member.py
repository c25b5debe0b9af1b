"""Tests a follower whose disk is smaller than those of the others."""

import base64
import os
import pathlib
import random
import shutil

from damage import flip
from harness import check, equal, wait
from log_events import check_unlogged
from named_logs import Logs
from small_disks import SMALL, fill, free_mib, small_disk


def append_mib(c, log, mib):
    """Appends records that cannot be compressed."""
    for _ in range(mib // 2):
        lines = b"".join(base64.b64encode(random.randbytes(7800)) + b"\n" for _ in range(200))
        c.cli("--log", log, "append", "--file", "-", "--batch", "20", stdin=lines,
              call_ms=20000, timeout=30).ok()


def unequal(t, size_mib, *options):
    c = t.cluster(3, extra=[*SMALL, *options], start=False)
    for node in c.nodes:
        node.dir = os.path.join(t.dir, f"disk{node.id}")
        small_disk(node.dir, size_mib if node.id == 3 else 1200)
    c.start().ready()
    c.cli("member", "lead", "1").ok()
    logs = Logs(t, c[1])
    logs.create("big", no_kv=True)
    logs.create("small")
    for log in ("", "small"):
        logs.put(log, b"key", b"old")
    return c, logs


def overfilled(t, *options):
    c, logs = unequal(t, 140, *options)
    append_mib(c, "big", 200)
    wait(lambda: "data_do_not_fit" in c[3].log(), 30, "member 3 reports its state")
    return c, logs


def check_whole(t, c):
    wait(lambda: "store_filled" in c[3].log(), 60, "member 3 has a new store")
    c.wait_equal(30)
    for log in ([], ["--log", "small"]):
        equal([r["value"] for r in c.read(*log, "--node", "--prefix", "key", at=c[3])],
              ["old"], f"the records with {log}")
    wait(lambda: c.cli("verify").rc == 0, 30, "the stores are equal")
    wait(lambda: not Logs(t, c[1]).status().members[2].problem, 30, "member 3 has no problem")


def test_it_recovers_after_a_restart_when_the_large_log_is_deleted(t):
    c, logs = overfilled(t)
    for n in range(6):
        c[3].kill()
        starts = c[3].log().count(" serving listen")
        os.rename(fill(c[3].dir, 0), f"{c[3].dir}/ballast{n}")
        c[3].start()
        wait(lambda k=starts: c[3].log().count(" serving listen") > k, 20, "it starts while full")
    check_unlogged([c[1]], "member_released")
    run = pathlib.Path(c[3].dir, "store/runs/stray")
    run.parent.mkdir(exist_ok=True)
    run.touch()
    logs("DeleteLog", log="big")
    check_whole(t, c)
    check(not run.exists(), "the whole store was deleted")


def test_it_recovers_when_the_retention_is_lowered(t):
    c, logs = overfilled(t)
    logs("SetLog", log="big", retain_bytes=1 << 20)
    check_whole(t, c)


def test_it_counts_as_absent_until_its_disk_is_larger(t):
    c, logs = overfilled(t, "--absent-limit", "16M")
    logs.create("brief", retain_ms=1000)
    logs.put("brief", b"")
    wait(lambda: logs.info("brief").records == 0, 30, "the retention goes on")
    check_unlogged([c[3]], "store_filling")
    t.run("mount", "-o", "remount,size=1200m", c[3].dir).ok()
    check_whole(t, c)


def test_a_damaged_store_makes_room_for_its_successor(t):
    c, logs = unequal(t, 1200)
    append_mib(c, "big", 80)
    last_seq = c.status()["commit_seq"]
    wait(lambda: logs.wal_first_seq(c[3]) > last_seq * 0.7, 30, "the WAL is trimmed")
    c[3].stop()
    store = pathlib.Path(c[3].dir, "store")
    flip(store / "CURRENT", 0)
    shutil.rmtree(store / "runs")  # the successor would take these, and need no room
    (store / "KEEP").touch()  # as in a store with a gap
    with open(store / "large", "wb") as f:
        os.posix_fallocate(f.fileno(), 0, (free_mib(store) - 50) << 20)
    c[3].start()
    check_whole(t, c)
    check("store_has_no_gap" in c[1].log(), "the leader has read its store")
    check("damaged_store_deleted" in c[3].log(), "the deletion is logged")
