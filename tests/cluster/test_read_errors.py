"""Tests that read errors on all disks pass, and that a missing file counts like a damaged one."""

import glob
import os
import pathlib

import pytest
from damage import flip_table
from faulty_system import FaultySystem
from harness import check, equal, wait
from log_events import SET_ASIDE, check_unlogged, lines_of
from small_disks import healthy_disk, small_disk
from test_bad_sectors import LINES, SCRUB, check_whole, filled


def stopped(t, prepare=lambda node: None):
    """Returns a cluster whose WALs have dropped nothing, and the faults of its members."""
    healthy_disk(t)
    c, _ = filled(t, 3, prepare)
    c.stop()
    return c, [FaultySystem.of(node) for node in c.nodes]


def await_line(nodes, event):
    wait(lambda: all(event in node.log() for node in nodes), 30, f"the members log {event}", 0.01)


def heal(c, systems):
    for system in systems:
        system.heal("eio")
    for node in c.nodes:
        check_whole(c, node)
    wait(lambda: c.status()["health"]["state"] == "healthy", 40, "the cluster is healthy", 0.2)


@pytest.mark.parametrize("files", [".seg", ".sst"])
def test_a_start_waits_until_the_disk_answers(t, files):
    c, systems = stopped(t)
    for node, system in zip(c.nodes, systems):
        system.fail_reads(files)
        node.start()
    await_line(c.nodes, "start_waits_for_disk")
    c[1].stop()
    c[1].start()
    heal(c, systems)
    check_unlogged(c.nodes, *SET_ASIDE)


def test_running_members_go_on_with_their_own_tables(t):
    c, systems = stopped(t)
    c.start().ready()
    for system in systems:
        system.fail_reads(".sst")
    for node in c.nodes:
        c.cli("get", "k1200", "--stale", at=node, call_ms=1000)
    await_line(c.nodes, "store_damaged")
    heal(c, systems)
    await_line(c.nodes, "store_readable_again")
    check_unlogged(c.nodes, *SET_ASIDE)


def test_all_wals_return_also_to_links_and_mount_points(t):
    fast = pathlib.Path(t.dir, "fast")

    def prepare(node):
        fast.mkdir()
        small_disk(os.path.join(node.dir, "store"), 1200)
        os.symlink("../fast", os.path.join(node.dir, "wal"))

    c, systems = stopped(t, prepare)
    for node, system in zip(c.nodes, systems):
        system.fail_reads(".seg")
        node.start()
    await_line(c.nodes, "damaged_log_set_aside")
    c[3].kill()
    c[3].start()
    heal(c, systems)
    top = c[3].dir
    check(os.path.islink(f"{top}/wal") and os.path.ismount(f"{top}/store"), "both stay")
    wait(lambda: not glob.glob(f"{top}/*.damaged*") + glob.glob(f"{top}/*/set-aside*"), 20,
         "no old file is left")


@pytest.mark.parametrize("name", ["wal/MANIFEST", "wal/VOTE"])
def test_a_member_without_a_file_of_its_wal_repairs_itself(t, name):
    c, node = filled(t, 3)
    pathlib.Path(node.dir, name).unlink()
    node.start()
    await_line([node], "damaged_log_set_aside")
    check_whole(c, node)
    wait(lambda: c.member(node.id)["state"] == "follower", 20, "it follows again")
    wait(lambda: "changing" not in str(c.status()["health"]), 20, "no change of members is left")


@pytest.mark.parametrize("event", ["store_damaged", "state_copied"])
def test_a_stop_ends_a_member_that_is_about_to_start_again(t, event):
    c, node = filled(t, 3)
    node.start()
    seq = c.append_lines(LINES, batch=50)[0]["first_seq"]  # so that the WAL lacks its beginning
    c.cli("truncate", "--upto", seq - 1, call_ms=20000).ok()
    node.stop()
    flip_table(node, 0.3)
    node.extra += SCRUB
    node.start()
    await_line([node], event)
    node.stop()
    after_signal = node.log().rpartition(" stopping ")[2]
    equal(lines_of(after_signal, "log_opened"), [], "starts after the signal")
    node.start()
    check_whole(c, node)
