"""Tests that members repair their runs and tables from each other, and that the scrub finishes."""

import pathlib
import random
import re
import shutil
import subprocess
import time

import pytest
from damage import flip_bit, flip_runs, flip_table, run_files
from harness import Node, Test, becomes, check, equal, sound, spawn, wait
from http_port import metric
from log_events import check_unlogged
from long_history import MIB, History
from named_logs import Logs
from operations import change, join, restored

SCRUB = ("--scrub", "on", "--scrub-start-ms", "100", "--log-level", "debug")


def contents(node: Node) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in run_files(node)}


def has_kept(node: Node, before: dict[str, bytes]) -> bool:
    now = contents(node)
    return all(now.get(name) == data for name, data in before.items())


def stopped(t: Test, mib: float, has_keys: bool = False) -> History:
    h = History(t)
    h.write("a", mib, has_keys)
    h.write("b", 1)
    h.settle()
    h.c.stop()
    return h


def test_members_with_different_damaged_runs_repair_each_other_in_place(t: Test) -> None:
    h = stopped(t, 12)
    before = [contents(node) for node in h.c.nodes]
    for node in h.c.nodes:
        flip_runs(node, [(3 * k + node.id) / 20 for k in range(5)])
    h.start(*SCRUB)
    wait(lambda: h.count("run_repaired") >= 15, 30, "the scrubs find and repair all runs")
    h.await_whole()
    check(all(map(has_kept, h.c.nodes, before)), "the files are as before")
    equal((h.count("run_repaired"), h.count("damaged_store_set_aside")), (15, 0), "the repairs")
    sizes = [int(n) for node in h.c.nodes
             for n in re.findall(r"run_repaired.* bytes=(\d+)", node.log())]
    check(max(sizes) <= 128 << 10, f"each repair has fetched one run: {sizes}")


def test_a_backup_and_verify_wait_for_the_repair(t: Test) -> None:
    h = stopped(t, 6)
    for node in h.c.nodes:
        flip_runs(node, [node.id / 10])
    h.start()
    h.c.cli("backup", path := pathlib.Path(t.dir, "backup")).ok()
    h.c.cli("verify").ok()
    equal(h.count("run_repaired"), 3, "the repairs")
    copy, _ = restored(t, path, "restored")
    sound([r.value for r in Logs(t, copy[1]).read("a")] == h.values["a"], "the restored records")


def test_one_read_brings_back_all_runs_of_lost_files_despite_kills(t: Test) -> None:
    h = stopped(t, 12)
    node, before = h.c[1], contents(h.c[1])
    shutil.rmtree(pathlib.Path(node.dir, "store", "runs"))
    h.start("--copy-rate", "8M")
    for n_repaired in (5, 30, 10**9):
        wait(lambda: h.c.cli("--log", "a", "read", "--node", at=node) and
             h.c.member(1)["state"] == "damaged", 20, "a read finds damage")
        if n_repaired < 10**9:
            wait(lambda: h.count("run_repaired") >= n_repaired, 20, "the repair goes on")
            node.kill()
            node.start()
    wait(lambda: h.c.cli("verify") and has_kept(node, before), 30, "all files are as before", 0.3)
    h.await_whole()


def test_a_run_in_which_the_log_begins_is_repaired_without_its_dropped_records(t: Test) -> None:
    h = History(t)
    h.write("a", 2)
    h.settle()
    records = Logs(t, h.c.leader()).read("a")
    h.c.cli("--log", "a", "truncate", "--upto", records[2].seq - 1).ok()
    dropped, h.values["a"] = h.values["a"][0], h.values["a"][2:]
    wait(lambda: all(Logs(t, node).read("a", local=True)[0].seq == records[2].seq
                     for node in h.c.nodes), 20, "all members have dropped two records")
    path = next(path for path in run_files(h.c[1]) if dropped[:40] in path.read_bytes())
    flip_bit(path, path.read_bytes().index(dropped[:40]))
    h.await_whole()
    check("place=index" in h.c[1].log(), "the rest of the run has moved into the index")
    check(all(dropped[100:140] not in data for data in contents(h.c[1]).values()),
          "the dropped record has not returned")


def test_records_that_no_member_has_are_named_and_cost_no_store(t: Test) -> None:
    h = stopped(t, 4)
    lost = h.values["a"][100]
    for node in h.c.nodes:
        path = next(path for path in run_files(node) if lost[:40] in path.read_bytes())
        flip_bit(path, path.read_bytes().index(lost[:40]))
    h.start(*SCRUB)
    for node in h.c.nodes:
        first, end = map(int, wait(lambda: re.search(
            r"records_lost.* log=a first_offset=(\d+) end_offset=(\d+)", node.log()), 20,
            f"member {node.id} names the records").groups())
        check(first <= 100 < end <= first + 8, f"the offsets {first} to {end} are those of a run")
        wait(lambda: "scrub_finished" in node.log(), 20, "the scrub passes the damage")
    h.c.stop()
    h.start("--scrub", "off")
    equal([m["state"] for m in h.c.status()["members"]], ["damaged"] * 3, "after a restart")
    seqs = Logs(t, h.c.leader()).seqs("b")
    equal((len(seqs), h.count("damaged_store_set_aside")), (64, 0), "another log, and lost stores")
    (record,) = h.c.read("--log", "a", "--from-offset", 120, "--count", 1)
    h.c.cli("--log", "a", "truncate", "--upto", record["seq"] - 1).ok()
    h.values["a"] = h.values["a"][120:]
    h.await_whole()


@pytest.mark.parametrize("view", ["true", "false"])
def test_only_a_truncation_lets_compaction_pass_records_that_no_member_has(t: Test, view) -> None:
    h = History(t)
    h.c.cli("topic", "create", "a", "--config=cleanup.policy=compact",
            "--config=min.compaction.lag.ms=1d", f"--config=replog.kv.view={view}").ok()
    h.values["a"] = values = []
    h.write("a", 4)
    h.settle()
    h.c.stop()
    for node in h.c.nodes:
        path = next(path for path in run_files(node) if values[100][:40] in path.read_bytes())
        flip_bit(path, path.read_bytes().index(values[100][:40]))
    h.start(*SCRUB)
    first, end, last_seq = map(int, wait(lambda: re.search(
        r"records_lost.* first_offset=(\d+) end_offset=(\d+).* last_seq=(\d+)",
        h.c.leader().log()), 20, "the leader names the records").groups())

    def untrimmed():
        return h.c.cli("log", "list", "a").ok().json[0]["records"]

    h.c.cli("topic", "set", "a", "--config=min.compaction.lag.ms=0",
            "--config=max.compaction.lag.ms=1").ok()
    becomes(untrimmed, len(values) - first, 20, "the records from the gap on")
    time.sleep(2)
    equal(untrimmed(), len(values) - first, "the records from the gap on, later")
    h.c.cli("--log", "a", "truncate", "--upto", last_seq, "--yes").ok()
    becomes(untrimmed, 0, 20, "the records that are not compacted")
    sound([r["value"].encode() for r in h.c.cli("topic", "consume", "a").ok().json]
          == values[:first] + values[end:], "the topic has all other records")
    del h.values["a"]
    h.await_whole()


def test_verify_accuses_no_member_that_is_the_only_one_compared(t: Test) -> None:
    c = t.cluster(1)
    for node in (t.node(2), t.node(3)):
        join(c, node)
        change(c, "add", node.id, "--learner", "--wait")
    for node in c.nodes[1:]:
        node.stop()
    members = c.cli("verify", at=c[1]).fails().json[0]["members"]
    equal([(m["differs"], bool(m["error"])) for m in members],
          [(False, False), (False, True), (False, True)], "who differs, and who was not compared")
    text = t.run(t.replog, "-e", c[1].address, "verify").fails().out
    check(b"member 1 is the only one that could be read" in text, f"the text: {text!r}")


def test_damaged_tables_on_all_members_are_repaired_without_copying_runs(t: Test) -> None:
    h = stopped(t, 8, has_keys=True)
    before = [contents(node) for node in h.c.nodes]
    for node in h.c.nodes:
        flip_table(node, node.id / 5)
    h.start(*SCRUB)
    wait(lambda: h.count("store_filled") == 3, 60, "each member replaces its state")
    h.await_whole()
    equal(h.count("history_kept"), 3, "the members that have kept their history")
    check(all(map(has_kept, h.c.nodes, before)), "the files are as before")
    for node in h.c.nodes:
        pairs = [p for m in Logs(t, node).open("Scan", log="a", stale=True) for p in m.pairs]
        sound([p.value for p in pairs] == h.values["a"], f"the keys of member {node.id}")


def fill_a_table(t: Test, h: History) -> None:
    """RocksDB 9 merges tables of a few KiB only with each other, and not with a large one."""
    (path := pathlib.Path(t.dir, "value")).write_bytes(random.Random(1).randbytes(512 << 10))
    wait(lambda: h.c.cli("append", "k", "--value-file", str(path)).rc == 0, 20, "an append")


def test_members_keep_tables_that_all_have_lost_the_same_key_of(t: Test) -> None:
    h = stopped(t, 4, has_keys=True)
    lost = h.values["a"][100][:40]
    for node in h.c.nodes:
        path = next(p for p in pathlib.Path(node.dir, "store").glob("*.sst")
                    if lost in p.read_bytes())
        flip_bit(path, path.read_bytes().index(lost))
    h.start(*SCRUB)
    wait(lambda: all(re.search("state_not_repaired.*Corruption", node.log()) for node in h.c.nodes),
         60, "no member can read a whole state from the others")
    for _ in range(5):  # each start writes a table, until a compaction meets the damage
        h.c.stop()
        h.start()
        fill_a_table(t, h)
    wait(lambda: h.c.cli("--log", "a", "get", "000007").rc == 0, 20, "another key")
    equal((len(h.c.read("--log", "b")), h.count("damaged_store_set_aside")), (64, 0),
          "the records of another log, and lost stores")


def test_the_only_member_serves_after_a_compaction_has_met_a_damaged_table(t: Test) -> None:
    h = History(t, size=1)
    h.write("a", 4, has_keys=True)
    h.write("b", 1)
    h.settle()
    h.c.stop()
    lost, store = h.values["a"][100][:40], pathlib.Path(h.c[1].dir, "store")
    path = next(p for p in store.glob("*.sst") if lost in p.read_bytes())
    flip_bit(path, path.read_bytes().index(lost))
    for _ in range(6):  # each start writes a table, until a compaction meets the damage
        h.start()
        fill_a_table(t, h)
        h.c.stop()
    check((store / "DAMAGED").exists(), "the mark, which ends compactions")
    h.start()
    equal(h.c.status()["health"]["state"], "damaged", "the state")
    h.c.cli("--log", "a", "get", "000007").ok()
    h.c.cli("--log", "a", "get", "000100").fails("DATA_LOSS")
    sound([r.value for r in Logs(t, h.c[1]).read("b")] == h.values["b"], "the other log")


def test_the_scrub_finishes_beside_appends_that_outrun_it(t: Test) -> None:
    h = History(t, "--segment-bytes", "16M", "--store-write-buffer-bytes", "16M", size=1)
    h.c.cli("log", "create", "load", "--no-kv", "--retain-bytes", "16M").ok()
    h.write("old", 1)
    h.c.stop()
    flip_runs(h.c[1], [0.5])
    h.start(*SCRUB, "--scrub-start-ms", "2s")
    load = spawn([t.replog, "-e", h.c.endpoints, "--log", "load", "bench", "--size", "262144",
                  "--rate", "128", "--seconds", "120", "--warmup", "0", "--dir", t.dir],
                 stdout=subprocess.DEVNULL)
    try:
        wait(lambda: "scrub_found_damage" in h.c[1].log(), 60, "the scrub finds the damage")
        check(load.poll() is None, "the load has lasted")
    finally:
        load.kill()
        load.wait()


def test_the_scrub_continues_after_a_restart(t: Test) -> None:
    h = History(t, size=1)
    h.write("a", 64)
    h.settle()
    node = h.c[1]
    h.c.stop()
    h.start(*SCRUB)
    wait(lambda: metric(node, "scrubbed_store_bytes_total") > 24 * MIB, 20, "the scrub has begun")
    node.stop()
    check_unlogged([node], "scrub_finished")
    flip_runs(node, [0.05, 0.9])
    node.start()
    wait(lambda: "scrub_finished" in node.log(), 20, "the round ends")
    first_round = node.log().partition("scrub_finished")[0]
    equal(first_round.count("scrub_found_damage"), 1, "the damage after the saved place")
    wait(lambda: h.count("scrub_finished") >= 2, 30, "a whole round follows")
    check("scrub_found_damage" in node.log().split("scrub_finished")[1], "the earlier damage")
