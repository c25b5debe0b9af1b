"""Tests that a member which is filled keeps the history that it has."""

import pathlib
import shutil
import socket

from damage import flip, flip_table, run_files
from harness import Node, Test, check, equal, wait
from log_events import check_unlogged
from long_history import MIB, History, copied_bytes, run_bytes
from named_logs import Logs
from operations import change, waits_at
from test_service import configure, reload


def replace(h: History, node: Node) -> None:
    node.kill()
    shutil.rmtree(node.dir)
    waits_at(h.c, node.start().id)
    change(h.c, "replace", node.id)


def test_a_copy_continues_after_kills_of_either_side(t: Test) -> None:
    h = History(t, "--copy-rate", "16M")
    h.write("a", 50)
    h.write("b", 40)
    h.settle()
    node = h.c.others(h.c.leader())[0]
    replace(h, node)
    fetched = 0.0
    for mib, victim in zip((15, 30, 45, 60), (node, *h.c.others(node), node)):
        wait(lambda: run_bytes(node) >= mib * MIB, 30, f"the copy has {mib} MiB", 0.01)
        check_unlogged([node], "store_filled")
        fetched += copied_bytes(node) if victim is node else 0
        victim.kill()
        victim.start()
    wait(lambda: "store_filled" in node.log(), 40, "the copy ends")
    fetched += copied_bytes(node)
    check(90 * MIB < fetched < 1.2 * 90 * MIB, f"{fetched / MIB:.0f} MiB were fetched for 90")
    h.await_whole()


def test_a_reload_corrects_a_rate_that_lacked_its_unit(t: Test) -> None:
    h = History(t)
    h.write("a", 2)
    h.settle()
    node, path = h.c.others(h.c.leader())[0], str(pathlib.Path(t.dir, "replogd.conf"))
    configure(node, path, "copy_rate = 50B")
    replace(h, node)
    wait(lambda: copied_bytes(node) > 64 << 10, 20, "a message has taken the bytes of 20 minutes")
    configure(node, path, "copy_rate = 50M")
    reload(node, "settings_reloaded")
    wait(lambda: "store_filled" in node.log(), 20, "the copy ends")
    h.await_whole()


def test_followers_send_a_large_history(t: Test) -> None:
    def read_bytes(node: Node) -> int:
        return int(pathlib.Path(f"/proc/{node.pid}/io").read_text().split()[1])

    h = History(t, "--election-ms", "2500")
    h.write("a", 80)
    h.settle()
    leader = h.c.leader()
    node, follower = h.c.others(leader)
    before = read_bytes(leader), read_bytes(follower)
    replace(h, node)
    wait(lambda: "store_filled" in node.log(), 40, "the copy ends")
    by_leader, by_follower = read_bytes(leader) - before[0], read_bytes(follower) - before[1]
    check(by_leader < 20 * MIB and by_follower > 60 * MIB,
          f"the leader has read {by_leader} bytes, and the follower {by_follower}")
    h.await_whole()


def test_a_released_member_fetches_what_it_lacks_and_erases_what_has_gone(t: Test) -> None:
    h = History(t)
    for log, mib in (("a", 18), ("deleted", 2), ("trimmed", 2), ("again", 2)):
        h.write(log, mib)
    h.settle()
    node = h.c.others(h.c.leader())[0]
    node.stop()
    change(h.c, "release", node.id)
    gone = [h.values[log][0][:40] for log in ("deleted", "trimmed", "again")]
    seq = Logs(t, h.c.leader()).seqs("trimmed")[64]
    h.c.cli("--log", "trimmed", "truncate", "--upto", seq - 1).ok()
    del h.values["trimmed"][:64]
    for log in ("deleted", "again"):
        h.c.cli("log", "delete", log).ok()
        del h.values[log]
    h.write("a", 1)
    h.write("again", 1)
    h.settle(*h.c.others(node))
    node.start()
    wait(lambda: "store_filled" in node.log(), 30, "the member is filled")
    h.await_whole()
    check(2 * MIB < copied_bytes(node) < 6 * MIB, f"it has fetched {copied_bytes(node)} bytes")

    def has_erased() -> bool:
        try:
            return not any(value in path.read_bytes() for path in run_files(node) for value in gone)
        except FileNotFoundError:
            return False

    wait(has_erased, 30, "the dropped records are erased", 0.3)


def test_a_member_that_loses_its_wal_keeps_its_history(t: Test) -> None:
    h = History(t)
    h.write("a", 12)
    h.settle()
    node = h.c.others(h.c.leader())[0]
    node.stop()
    flip(pathlib.Path(node.dir, "wal", "MANIFEST"), 40)
    node.start()
    wait(lambda: "store_filled" in node.log(), 30, "the member is filled")
    equal((h.count("damaged_log_set_aside"), h.count("history_kept")), (1, 1), "the events")
    check(copied_bytes(node) < 2 * MIB, f"it has fetched {copied_bytes(node)} bytes")
    h.await_whole()


def test_the_gaps_of_a_kept_history_outlast_a_start_that_fails(t: Test) -> None:
    h = History(t)
    h.write("a", 64)  # the entries of its runs fill most of the largest table
    h.settle()
    node = h.c.others(h.c.leader())[0]
    node.stop()
    flip_table(node, 0.5)
    flip(pathlib.Path(node.dir, "wal", "MANIFEST"), 40)
    host, port = node.address.split(":")
    with socket.create_server((host, int(port))):
        check(node.start().wait_end() != 0, "the start fails at the port")
    equal(h.count("history_kept"), 1, "the salvages of that start")
    node.start()
    wait(lambda: "gap_filled" in node.log(), 20, "the gap is filled without a scrub or a reader")
    h.await_whole()
