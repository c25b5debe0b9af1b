"""Tests full disks: clients continue with members that have space. Without any, appends are refused,
reads and the commands that free space work, and appends work again when there is space."""

import contextlib
import os
import time

from harness import Appender, check, check_once, equal, sound, wait
from operations import health
from small_disks import fill, free_mib, small_cluster, small_disk

SETTLED_S = 1.5


def fill_to_the_last_byte(path):
    """Fills the disk twice, because a node deletes a spare segment that it could not finish."""
    ballast = fill(path, 0)
    full_since = time.monotonic()
    while time.monotonic() - full_since < SETTLED_S:
        with open(ballast, "ab", buffering=0) as f, contextlib.suppress(OSError):
            while True:
                f.write(b"\0" * 4096)
                full_since = time.monotonic()
        time.sleep(0.02)
    return ballast


def fill_until_refused(t, c, node, disk):
    """Fills the disk, and appends until RESOURCE_EXHAUSTED. Returns the acknowledged lines."""
    value = "x" * 50000
    ballast = fill(disk, 24)
    acked = 0
    refused_since = None
    for i in range(3000):
        result = c.cli("append", f"full{i}", value, at=node, call_ms=1500)
        if result.rc == 0:
            acked += 1
            refused_since = None
            continue
        result.fails("RESOURCE_EXHAUSTED")
        refused_since = refused_since or time.monotonic()
        if time.monotonic() - refused_since > SETTLED_S:
            return ballast, acked
    check(False, f"{acked} appends on a full disk: {free_mib(disk)} MiB free")


def resume(c):
    wait(lambda: c.cli("append", "again", "works", call_ms=3000).rc == 0, 20, "appends resume")


def test_a_store_on_a_full_disk_waits(t):
    """Another program uses the last space. A flush of the store then fails, which must not stop the
    node."""
    disk = os.path.join(t.dir, "disk")
    small_disk(disk, 600)
    c = t.cluster(1, start=False)
    c[1].dir = os.path.join(disk, "n1")
    c.start()
    c.ready()
    c.append_lines([f"key{i}\t{'v' * 2000}" for i in range(3000)], batch=100)
    ballast = fill_to_the_last_byte(disk)
    result = c.cli("checkpoint", call_ms=7000)  # works if the store got its reserve in time
    if result.rc != 0:
        result.fails("no disk space on member 1")
    check(c[1].alive(), "the node ended: " + c[1].log()[-300:])
    equal(c.cli("get", "key7").ok().json[0]["value"], "v" * 2000, "reads go on")
    os.unlink(ballast)
    wait(lambda: c.cli("checkpoint", call_ms=10000).rc == 0, 40, "a checkpoint after there is space")
    c.append("after", "x")


def test_a_full_disk_refuses_appends_and_recovers(t):
    disk = os.path.join(t.dir, "disk")
    small_disk(disk, 1024)
    c = t.cluster(1, start=False)
    c[1].dir = os.path.join(disk, "n1")
    c.start()
    c.ready()
    first = c.append_lines([f"k{i}\tv{i}" for i in range(100)])[0]["first_seq"]
    ballast, acked = fill_until_refused(t, c, c[1], disk)
    equal(c.cli("get", "k7").ok().json[0]["value"], "v7", "get goes on")
    equal(len(c.lines(first)), 100 + acked, "reads go on; nothing acknowledged is lost")
    check(c[1].alive(), "the node runs")
    c.cli("append", "k", "v", call_ms=1500).fails("RESOURCE_EXHAUSTED")
    os.unlink(ballast)
    resume(c)
    sound(c.lines(first)[-1].startswith("again\t"), "the log goes on")
    before = c.lines(first)
    c[1].kill()
    c[1].start()
    c.leader()
    equal(c.lines(first), before, "after a kill")


def test_a_full_node_can_still_free_itself(t):
    disk = os.path.join(t.dir, "disk")
    small_disk(disk, 1024)
    c = t.cluster(1, start=False)
    c[1].dir = os.path.join(disk, "n1")
    c.start()
    c.ready()
    value = "x" * 60000
    for _ in range(4):
        c.append_lines([f"k{i % 10}\t{value}" for i in range(1000)], batch=40)
    ballast, _ = fill_until_refused(t, c, c[1], disk)
    got = c.cli("checkpoint", call_ms=60000, timeout=70).ok().json[0]
    c.cli("truncate", "--upto", str(got["safe_seq"]), call_ms=60000, timeout=70).ok()
    wait(lambda: c.status()["first_seq"] > 4000, 20, "truncated on a full disk")
    os.unlink(ballast)
    resume(c)


def test_a_cluster_goes_on_when_a_follower_is_full(t):
    disk = os.path.join(t.dir, "disk")
    small_disk(disk, 768)
    c = t.cluster(3, start=False)
    c[3].dir = os.path.join(disk, "n3")
    c.start()
    leader = c.ready()
    if leader is c[3]:
        c[3].stop()
        c.leader()
        c[3].start()
        c.wait_equal()
    ballast = fill(disk, 8)
    value = "x" * 50000
    acks = c.append_lines([f"k{i % 10}\t{value}" for i in range(4000)], batch=40, timeout=80)
    equal(len(acks), 100, "two of three are enough")
    wait(lambda: "disk_full" in c[3].log(), 10, "the full one says so")
    os.unlink(ballast)
    time.sleep(0.1)
    check(c[3].alive(), f"the full one runs: {c[3].log()[-500:]}")
    c.wait_equal(40)


def fill_all(t, disks):
    return [fill_to_the_last_byte(os.path.join(t.dir, f"disk{i}")) for i in disks]


def test_a_leader_with_a_full_disk_transfers_leadership(t):
    c = small_cluster(t, [1])
    for _ in range(10):  # until member 1 leads
        leader = c.leader()
        if leader is c[1]:
            break
        third, = (n for n in c.others(leader) if n is not c[1])
        third.stop()
        c.append("", "the third member lacks this record, so it cannot be elected")
        leader.stop()
        third.start()
        c.leader()
        leader.start()
        c.wait_equal()
    check(c.leader() is c[1], "member 1 was never elected")
    appender = Appender(c, pause_s=0.01)
    appender.feed(1)
    fill_all(t, [1])
    wait(lambda: c.leader() is not c[1], 20, "another member leads")
    appender.feed(2)
    acks = appender.finish()
    check("RESOURCE_EXHAUSTED" not in appender.errors(), f"appends went on: {appender.errors()}")
    check_once(c, appender, acks)
    check("reason=disk_space_low" in c[1].log(), "the log has the reason")
    check("disk is full" in c.member(1)["problem"], "the status shows it")
    check(c[1].alive(), "the full member runs")


def test_a_full_cluster_can_free_itself(t):
    """Another program fills all disks, while a member is down that holds back the log."""
    c = small_cluster(t, [1, 2, 3], first=4000)
    c[3].stop()
    c.leader()
    ballast = fill_all(t, [1, 2])
    refused = c.cli("append", "k", "v", call_ms=3000).fails("RESOURCE_EXHAUSTED")
    check("no disk space on member 1, 2" in str(refused), f"names the members: {refused}")
    c.cli("member", "release", "3", call_ms=20000, timeout=30).ok()
    last = c.status()["commit_seq"]
    c.cli("truncate", "--upto", str(last), call_ms=20000, timeout=30).ok()
    resume(c)
    check(c.status()["first_seq"] > 3000, "the log was truncated")
    ballast += fill_all(t, [1, 2])
    c.cli("append", "k", "v", call_ms=3000).fails("RESOURCE_EXHAUSTED")
    c.cli("member", "remove", "3", call_ms=20000, timeout=30).ok()
    for path in ballast:
        if os.path.exists(path):
            os.unlink(path)
    resume(c)
    check(c[1].alive() and c[2].alive(), "no process ended")


def test_a_member_that_starts_on_a_full_disk_waits(t):
    c = small_cluster(t, [1], first=100)
    c[1].kill()
    disk = os.path.join(t.dir, "disk1")
    for name in ("wal/RESERVE", "store/RESERVE", "store/RESERVE.start"):  # used up earlier
        with contextlib.suppress(FileNotFoundError):
            os.unlink(os.path.join(c[1].dir, name))
    ballast = fill_to_the_last_byte(disk)
    c[1].start()
    wait(lambda: "start_waits_for_disk_space" in c[1].log(), 20, "it waits")
    time.sleep(1.5)
    check(c[1].alive(), f"it runs: {c[1].log()[-300:]}")
    pages = {"/live": 200, "/health": 503, "/ready": 503, "/metrics": 503, "/status.json": 503,
             "/": 200}  # the files of the page are static
    equal({path: health(c[1], path)[0] for path in pages}, pages, "pages while it waits")
    os.unlink(ballast)
    wait(lambda: c.member(1)["state"] in ("follower", "leader"), 30, "it is back")
    c.wait_equal()
