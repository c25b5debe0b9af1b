"""Tests disks that fail to deliver data, and where their repair puts the new files."""

import glob
import os
import pathlib
import random
import shutil
import time

import pytest

from damage import flip, flip_a_record
from faulty_system import FaultySystem
from harness import Loss, check, checkpoint_of, equal, wait
from http_port import metric
from log_events import SET_ASIDE, check_unlogged
from small_disks import small_disk

OPTIONS = ["--segment-bytes", "1M"]
SCRUB = ["--scrub-start-ms", "500"]
LINES = [f"k{i:04}\t{random.randbytes(500).hex()}" for i in range(3000)]


def filled(t, size, prepare=lambda node: None, options=OPTIONS, cuts=()):
    """Returns a cluster with data, and its last member, which is stopped. No group of a WAL has
    keys from both sides of a cut."""
    c = t.cluster(size, extra=options, http=True, start=False)
    prepare(c[size])
    c.start().ready()
    for first, end in zip((0, *cuts), (*cuts, len(LINES))):
        last_seq = c.append_lines(LINES[first:end], batch=50)[-1]["last_seq"]
    checkpoint_of(c, last_seq)
    c.wait_equal()
    c[size].stop()
    return c, c[size]


def break_sector(node, pattern, key):
    for path in glob.glob(os.path.join(node.dir, pattern)):
        offset = pathlib.Path(path).read_bytes().find(LINES[key].split("\t")[1].encode())
        if offset >= 0:
            FaultySystem.of(node).break_sector(path, offset)
            return
    check(False, f"no file {pattern} has key {key}")


def check_whole(c, node):
    def has_all():
        read, scan = (c.cli(*command, "--prefix", "k", at=node, call_ms=2000)
                      for command in (("read", "--node"), ("scan", "--stale")))
        return read.rc == scan.rc == 0 and all(
            sum("key" in line for line in got.json) == len(LINES) for got in (read, scan))

    wait(has_all, 20, f"member {node.id} has all records and keys", 0.2, error=Loss)


def test_the_scrub_repairs_an_unreadable_sector_of_the_log(t):
    c, node = filled(t, 3)
    break_sector(node, "wal/*.seg", 1200)
    node.extra += SCRUB
    node.start()
    wait(lambda: "segment_repaired" in node.log(), 20, "the segment is repaired")
    check("Input/output error" in node.log(), "the log has the cause")
    equal(metric(node, "scrub_errors_total"), 1, "errors of the scrub")
    check_whole(c, node)


def test_two_members_repair_nearby_sectors_from_each_other(t):
    """A reader must not fail for a sector that it only reads ahead."""
    c, _ = filled(t, 2, cuts=(1200, 1250, 1300, 1350))
    c[1].stop()
    for node, key in zip(c.nodes, (1225, 1325)):
        break_sector(node, "wal/*.seg", key)
        node.extra += SCRUB
        node.start()
    for node in c.nodes:
        wait(lambda: "segment_repaired" in node.log(), 30, f"member {node.id} is repaired")
        check_whole(c, node)


@pytest.mark.long
def test_a_block_that_no_wal_has_stops_no_leader_and_names_the_recovery(t):
    c, new = filled(t, 3)
    c.stop()
    flip(os.path.join(new.dir, "wal", "MANIFEST"), 40)  # its successor needs the whole WAL
    for node in c.nodes[:2]:
        flip_a_record(node, sorted(f for f in t.files(node) if f.endswith(".seg")),
                      LINES[1200].split("\t")[1].encode())
        node.extra += SCRUB
    c.start()

    def advises_recovery():
        status = c.status()
        return status and status["leader"] and "replog recover" in status["health"]["advice"]

    wait(lambda: advises_recovery() and not time.sleep(3) and advises_recovery(),
         90, "the advice", 1)
    term = c.status()["term"]
    for _ in range(20):
        c.append("other", "value")
        time.sleep(0.2)
    check(c.status()["term"] <= term + 1, "the leader stays")
    c.stop()
    t.run(t.replog, "recover", *(node.dir for node in c.nodes), timeout=120).ok()
    c[1].members = f"1={c[1].address}"
    c.nodes = [c[1].start()]
    check_whole(c, c[1])


def test_an_unreadable_end_of_the_log_is_no_torn_write(t):
    # The lines fill three segments of 1M, so that a control record may begin the last one.
    c, node = filled(t, 3, options=["--segment-bytes", "2M"])
    break_sector(node, "wal/*.seg", len(LINES) - 1)
    node.start()
    wait(lambda: "damaged_log_set_aside" in node.log(), 20, "the log is set aside")
    check_whole(c, node)


def test_damage_among_records_that_the_store_lacks_does_not_prevent_the_start(t):
    c, node = filled(t, 3)
    break_sector(node, "wal/*.seg", 1200)
    shutil.rmtree(os.path.join(node.dir, "store"))
    node.start()
    wait(lambda: "damaged_log_set_aside" in node.log(), 20, "the log is set aside")
    check_whole(c, node)
    wait(lambda: not glob.glob(os.path.join(node.dir, "*.damaged*")), 20, "nothing is left")


def test_the_only_member_keeps_a_log_that_it_cannot_replay(t):
    _, node = filled(t, 1)
    break_sector(node, "wal/*.seg", 1200)
    shutil.rmtree(os.path.join(node.dir, "store"))
    node.start()
    wait(lambda: "start_waits_for_disk" in node.log(), 20, "the member waits")
    check("Input/output error" in node.log(), "it names the cause")
    equal(glob.glob(os.path.join(node.dir, "*.damaged*")), [], "what is set aside")


def test_the_scrub_replaces_a_store_with_an_unreadable_sector(t):
    c, node = filled(t, 3)
    break_sector(node, "store/*.sst", 1200)
    node.extra += SCRUB
    node.start()
    wait(lambda: "damaged_store_set_aside" in node.log(), 20, "the store is set aside")
    check("scrub_found_damage" in node.log(), "the scrub has found it")
    check_whole(c, node)


def test_a_single_member_reports_damage_that_its_caches_hide(t):
    c, node = filled(t, 1)
    system = FaultySystem.of(node)
    node.extra += ["--scrub-start-ms", "3000"]
    node.start()
    c.cli("truncate", "--upto", "100").ok()
    c.cli("get", "k1200").ok()
    system.break_sector(f"{node.dir}/wal/MANIFEST", 0)
    for path in pathlib.Path(node.dir, "store").glob("*.sst"):
        path.write_bytes(path.read_bytes().replace(LINES[1200][6:14].encode(), b"damaged!"))
    wait(lambda: c.status()["health"]["state"] == "damaged", 10, "the health shows the damage")
    equal((metric(node, "damaged"), metric(node, "scrub_errors_total")), (1, 2), "the metrics")


@pytest.mark.parametrize("name", ["MANIFEST", "VOTE", "END", "LINEAGE"])
@pytest.mark.parametrize("how", ["flip", "sector"])
def test_the_scrub_replaces_a_damaged_small_file(t, name, how):
    c, node = filled(t, 1)
    if name == "LINEAGE" or how == "sector":  # an adopted log knows its VOTE by the manifest
        t.run(t.replog, "recover", node.dir).ok()
    system = FaultySystem.of(node)
    node.extra += ["--scrub-start-ms", "4000"]
    node.start()
    c.leader()
    path = pathlib.Path(node.dir, "wal", name)
    wait(lambda: time.time() - path.stat().st_mtime > 1.5, 10, "the member has saved the file")
    inode = path.stat().st_ino
    for offset in {"END": (40, 4136), "LINEAGE": (3,)}.get(name, (40,)) if how == "flip" else ():
        flip(path, offset)
    if how == "sector":
        system.break_sector(path, 0)
    wait(lambda: "scrub_found_damage" in node.log(), 10, "the scrub finds the damage")
    wait(lambda: path.stat().st_ino != inode, 10, "the member replaces the file")
    check(name in node.log().split("scrub_found_damage")[1], "the log names the file")
    equal((metric(node, "damaged"), metric(node, "scrub_errors_total")), (0, 1), "the metrics")
    node.kill()
    node.start()
    c.cli("get", "k1200").ok()


def test_a_small_file_that_stays_unreadable_makes_a_member_damaged(t):
    c, node = filled(t, 1)
    system = FaultySystem.of(node)
    node.extra += ["--scrub-start-ms", "2000"]
    node.start()
    c.leader()
    system.fail_reads("/wal/VOTE")
    wait(lambda: c.status()["health"]["state"] == "damaged", 15, "the health shows the damage")
    system.heal("eio")
    wait(lambda: not metric(node, "damaged"), 20, "the member is whole again")


def test_the_scrub_reads_the_disk_and_not_the_page_cache(t):
    c, node = filled(t, 1)
    for path in glob.glob(os.path.join(node.dir, "*/*.s*")):
        pathlib.Path(path).read_bytes()
    node.extra += ["--scrub-start-ms", "2000", "--log-level", "debug"]
    node.start()
    wait(lambda: "scrub_finished" in node.log(), 20, "a round has ended")
    checked = [metric(node, f"scrubbed_{part}bytes_total") for part in ("", "store_")]
    check(min(checked) > 3e6, f"checked bytes of the log and the store: {checked}")
    with open(f"/proc/{node.pid}/io") as f:
        io = dict(line.strip().split(": ") for line in f)
    if int(io["write_bytes"]) > 0:  # a file system in memory counts nothing
        check(int(io["read_bytes"]) > 0.9 * sum(checked), f"{io['read_bytes']} of {checked}")


def test_a_repair_keeps_links_and_mount_points(t):
    fast = pathlib.Path(t.dir, "fast")

    def prepare(node):
        fast.mkdir()
        small_disk(os.path.join(node.dir, "store"), 200)
        os.symlink("../fast", os.path.join(node.dir, "wal"))

    c, node = filled(t, 3, prepare)
    (fast / "MANIFEST").write_text("damage")
    node.start()
    wait(lambda: "damaged_log_set_aside" in node.log(), 20, "the log is set aside")
    check_whole(c, node)
    check(os.path.islink(f"{node.dir}/wal") and os.path.ismount(f"{node.dir}/store"), "both stay")
    wait(lambda: not glob.glob(f"{node.dir}/*.damaged*") + glob.glob(f"{node.dir}/*/set-aside*"),
         20, "the damaged files are deleted")


def test_a_crash_while_files_are_set_aside_leaves_no_half_log(t):
    fast = pathlib.Path(t.dir, "fast")

    def prepare(node):
        fast.mkdir()
        os.mkdir(node.dir)
        os.symlink(fast, os.path.join(node.dir, "wal"))

    c, node = filled(t, 3, prepare)
    os.rename(f"{node.dir}/store", f"{node.dir}/store.damaged")
    (fast / "set-aside.tmp").mkdir()
    (fast / "VOTE").rename(fast / "set-aside.tmp" / "VOTE")
    node.start()
    check_whole(c, node)


def test_a_store_of_a_newer_rocksdb_is_not_taken_for_damage(t):
    c, node = filled(t, 3)
    tables = {path: path.read_bytes() for path in pathlib.Path(node.dir, "store").glob("*.sst")}
    for path, data in tables.items():  # a footer ends with the version and a magic number
        equal(data[-12:-8], b"\5\0\0\0", "the format of a table")
        path.write_bytes(data[:-12] + b"\x1f" + data[-11:])
    check(node.start().wait_end() > 0, "it ends")
    check("newer or differently built RocksDB" in node.last_word(), node.last_word())
    for path, data in tables.items():
        path.write_bytes(data)
    node.start()
    check_whole(c, node)
    check_unlogged([node], *SET_ASIDE)
