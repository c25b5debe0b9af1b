"""Tests `replog recover` with damaged directories."""

import hashlib
import json
import os
import pathlib
import random
import re
import shutil
import time
from typing import Any

import pytest

from damage import flip, flip_bit, flip_runs, run_files
from harness import Cluster, Failure, Node, Result, Test, check, equal, sound, wait
from many_logs import carry, check_content, content, create
from named_logs import SMALL_WAL, Logs
from operations import change, join

OPTIONS = [*SMALL_WAL, "--scrub", "off"]


def write(c: Cluster, log: str, prefix: str, n: int) -> None:
    """Appends incompressible records with keys, ten in a block."""
    lines = "".join(f"{prefix}{i:04}\t{random.randbytes(200).hex()}\n" for i in range(n))
    c.cli(*["--log", log] * bool(log), "append", "--file", "-", "--batch", 10,
          stdin=lines.encode(), call_ms=30000, timeout=60).ok()


def filled(t: Test, size: int) -> Cluster:
    """Returns a cluster with keys and records that only its stores have, and some in its WALs."""
    c = t.cluster(size, OPTIONS, calm=True)
    logs = Logs(t, c.leader())
    create(logs)
    for log in ("", "keyed"):
        write(c, log, "old", 1000)
    seq = c.status()["last_seq"]
    for node in c.nodes:
        carry(logs, node, seq)
    c.cli("checkpoint").ok()
    write(c, "keyed", "new", 20)
    write(c, "", "new", 100)
    return c


def stop(t: Test, c: Cluster) -> dict[str, Any]:
    """Stops all members, and returns their content."""
    wanted = content(Logs(t, c.leader()))
    c.wait_equal()
    c.stop()
    return wanted


def recover(t: Test, *args: Node | str) -> Result:
    return t.run(t.replog, "recover", *[a.dir if isinstance(a, Node) else a for a in args],
                 timeout=90)


def start(t: Test, node: Node) -> Cluster:
    c = Cluster(t, [node.start()])
    c.leader()
    return c


def check_whole(t: Test, node: Node, wanted: dict[str, Any]) -> Cluster:
    c = start(t, node)
    check_content(t, node, wanted)
    c.cli("verify").ok()
    return c


def files(*nodes: Node) -> dict[pathlib.Path, bytes]:
    return {p: hashlib.sha1(p.read_bytes()).digest() for node in nodes
            for p in pathlib.Path(node.dir).rglob("*") if p.is_file()}


def damage(node: Node, pattern: str, data: bytes) -> None:
    """Flips bytes at each place that has `data`, in the files that match."""
    places = [(path, m.start()) for path in pathlib.Path(node.dir).glob(pattern)
              for m in re.finditer(re.escape(data), path.read_bytes())]
    check(places, f"{pattern} of member {node.id} has {data[:16]!r}")
    for place in places:
        flip(*place)


def value_of(wanted: dict[str, Any], log: str, key: bytes) -> bytes:
    return next(v for k, _, v in wanted[f"keys of {log!r}"] if k == key)[100:124]


def cut_manifest(node: Node, share: float = 0.5) -> None:
    (path,) = pathlib.Path(node.dir, "store").glob("MANIFEST-*")
    os.truncate(path, int(path.stat().st_size * share))


def lose_list(node: Node) -> None:
    pathlib.Path(node.dir, "store/CURRENT").write_bytes(b"damaged")


def missing(result: Result) -> list[str]:
    return re.findall("^replog: missing: (.*)", result.text, re.M)


def accept(t: Test, *nodes: Node) -> list[str]:
    """Recovers with gaps, which must first be refused without a change. Returns their list."""
    before = files(*nodes)
    refused = recover(t, *nodes)
    refused.fails("DATA_LOSS", "--accept-gaps")
    sound(files(*nodes) == before, "a refusal changes no file")
    equal(missing(recover(t, *nodes, "--accept-gaps").ok()), missing(refused), "the list")
    return missing(refused)


def test_three_damaged_directories_give_all_records_and_keys(t: Test) -> None:
    c = filled(t, 3)
    wanted = stop(t, c)
    for node in c.nodes:  # each key and record stays intact on one member
        for i in {1, 2, 3} - {node.id}:
            damage(node, "wal/*.seg", value_of(wanted, "", b"new%04d" % (20 * i)))
            damage(node, "store/*.sst", value_of(wanted, "", b"old%04d" % (250 * i)))
            damage(node, "store/runs/*", value_of(wanted, "keyed", b"old%04d" % (30 * i)))
    pathlib.Path(c[2].dir, "wal/MANIFEST").unlink()
    others, runs = files(c[2], c[3]), {p.stat().st_ino for p in run_files(c[1])}
    equal(missing(recover(t, *c.nodes).ok()), [], "missing parts")
    sound(files(c[2], c[3]) == others, "the other directories are unchanged")
    check(runs <= {p.stat().st_ino for p in run_files(c[1])}, "no run was copied")
    check(pathlib.Path(c[1].dir, "store.damaged").exists(), "the old store was set aside")
    check_whole(t, c[1], wanted)
    wait(lambda: not list(pathlib.Path(c[1].dir).glob("*.damaged")), 20, "the old files go")


def test_what_was_set_aside_is_a_source(t: Test) -> None:
    c = filled(t, 3)
    wanted = stop(t, c)
    shutil.rmtree(pathlib.Path(c[1].dir, "store"))
    cut_manifest(c[2])
    flip_runs(c[3], [0.1, 0.5])
    for node in (c[2], c[3]):
        for name in ("wal", "store"):
            os.rename(f"{node.dir}/{name}", f"{node.dir}/{name}.damaged" + ".2" * (node.id == 3))
    equal(missing(recover(t, *c.nodes).ok()), [], "missing parts")
    check_whole(t, c[1], wanted)


def test_an_older_store_and_the_log_supply_damaged_keys(t: Test) -> None:
    c = filled(t, 3)
    c.wait_equal()
    old = c.others(c.leader())[0]
    old.stop()
    for log in ("", "keyed"):
        c.cli(*["--log", log] * bool(log), "append", "--delete", "old0501").ok()
        write(c, log, "old05", 20)
    c.cli("log", "delete", "plain").ok()
    wanted, new = content(Logs(t, c.leader())), c.leader()
    for node in c.others(old):
        node.stop()
    damage(new, "store/*.sst", value_of(wanted, "", b"old0500"))
    damage(old, "store/*.sst", value_of(wanted, "", b"old0100"))
    equal(missing(recover(t, old, new).ok()), [], "missing parts")
    check_whole(t, old, wanted)


def test_killed_members_are_recovered(t: Test) -> None:
    c = filled(t, 3)
    wanted = content(Logs(t, c.leader()))
    c.wait_equal()
    for node in c.nodes:
        node.kill()
    flip_runs(c[1], [0.3])
    run_files(c[2])[0].unlink()
    equal(missing(recover(t, c[1], c[2], c[3]).ok()), [], "missing parts")
    check_whole(t, c[1], wanted)


def replace_tail(t: Test) -> tuple[Node, Node, dict[str, Any]]:
    """Returns an old leader with uncommitted records, a member of a later term, and its content."""
    c = t.cluster(3, calm=True)
    old = c.leader()
    rest = Cluster(t, c.others(old))
    c.append("kept", "1")
    c.wait_equal()
    logs = Logs(t, old)
    for node in rest.nodes:
        node.pause()
    for _ in range(50):
        logs.put("", b"uncommitted", ack=logs.pb.LEADER)
    for node in c.nodes:
        node.kill()
    check(any(b"uncommitted" in p.read_bytes() for p in pathlib.Path(old.dir).glob("wal/*.seg")),
          "the old leader has the longer log")
    for node in rest.nodes:
        node.start()
    rest.append("newer", "2", call_ms=20000)
    return old, rest.nodes[0], stop(t, rest)


def test_a_higher_term_replaces_uncommitted_records(t: Test) -> None:
    old, new, wanted = replace_tail(t)
    recover(t, old, new).ok()
    check_whole(t, old, wanted)
    wait(lambda: not list(pathlib.Path(old.dir).glob("*.damaged")), 20, "the old files go")


def test_uncommitted_records_do_not_hide_those_of_a_store(t: Test) -> None:
    old, new, _ = replace_tail(t)
    for path in pathlib.Path(new.dir).glob("wal/*.seg"):
        path.unlink()
    recover(t, old, new).fails("DATA_LOSS", "a later leader may have replaced them")


@pytest.mark.parametrize("name", ["wal/MANIFEST", "wal/VOTE", "wal/MANIFEST+wal/VOTE",
                                  "store/MANIFEST", "store/CURRENT"])
def test_a_lone_member_without_a_small_file_keeps_everything(t: Test, name: str) -> None:
    c = filled(t, 1)
    wanted = stop(t, c)
    if name == "store/MANIFEST":
        cut_manifest(c[1], 0.3)
    else:
        for path in name.split("+"):
            pathlib.Path(c[1].dir, path).unlink()
    t.run(*c[1].argv(), timeout=30).fails("replog recover")
    if name.startswith("store"):
        (doubt,) = accept(t, c[1])
        check("the proof" in doubt, doubt)
    else:
        recover(t, c[1]).ok()
    check_whole(t, c[1], wanted)


@pytest.mark.parametrize("size", [1, 2])
def test_stores_without_any_wal_keep_the_keys_and_the_named_logs(t: Test, size: int) -> None:
    c = filled(t, size)
    c.cli("checkpoint").ok()
    wanted = stop(t, c)
    for node in c.nodes:
        shutil.rmtree(pathlib.Path(node.dir, "wal"))
    records, end = accept(t, *c.nodes)
    check("of the default log" in records and "any records after" in end, (records, end))
    start(t, c[1]).cli("verify").ok()
    got = content(Logs(t, c[1]))
    equal([part for part in wanted if got[part] != wanted[part]], ["records of ''"], "lost parts")


def with_late_tables(t: Test) -> tuple[Cluster, dict[str, Any], list[pathlib.Path]]:
    """Returns a stopped lone member, whose WAL has the changes in its two newest tables. These
    have the entry of the log `keyed`."""
    c = filled(t, 1)
    c.cli("consumer", "create", "keeps-the-wal", "--hold", "--from", c.status()["last_seq"]).ok()
    for turn in range(20):  # a compaction may merge the tables of two stops
        for log in ("keyed", ""):
            write(c, log, f"late{turn}-", 20)
        wanted = stop(t, c)
        tables = sorted(pathlib.Path(c[1].dir).glob("store/*.sst"))
        late = [p.read_bytes() for p in tables[-2:]]
        if turn and len(tables) > 2 and max(map(len, late)) < 50000 and b"keyed" in b"".join(late):
            return c, wanted, tables
        start(t, c[1])
    raise Failure("no stop has left two small tables with the entry of the log")


def test_the_wal_replaces_a_table_that_keeps_the_store_from_opening(t: Test) -> None:
    c, wanted, tables = with_late_tables(t)
    os.truncate(tables[-2], 100)
    (doubt,) = accept(t, c[1])
    check("the proof" in doubt, doubt)
    check_whole(t, c[1], wanted)


def test_a_log_outlasts_the_largest_table(t: Test) -> None:
    c, wanted, tables = with_late_tables(t)
    max(tables, key=lambda p: p.stat().st_size).unlink()
    doubt, *gaps = accept(t, c[1])
    check("the proof" in doubt, doubt)
    start(t, c[1])
    seq = max([0, *(int(gap.split()[-1]) + 2 for gap in gaps if "log keyed, offsets" in gap)])
    records = [r for r in wanted["records of 'keyed'"] if r[0] >= seq]
    equal([(r.seq, r.key, r.value) for r in Logs(t, c[1]).read("keyed", from_seq=records[0][0])],
          records, "the records after the listed gaps")
    check(pathlib.Path(c[1].dir, "store.damaged/KEEP").exists(), "the old store stays")


def test_a_store_without_its_list_of_tables_supplies_damaged_keys(t: Test) -> None:
    c = filled(t, 2)
    wanted = stop(t, c)
    damage(c[1], "store/*.sst", value_of(wanted, "", b"old0500"))
    lose_list(c[2])
    (doubt,) = accept(t, *c.nodes)
    check("the proof" in doubt, doubt)
    check_whole(t, c[1], wanted)


def test_a_lone_member_loses_only_the_keys_of_a_damaged_block(t: Test) -> None:
    c = filled(t, 1)
    c.cli("truncate", "--upto", c.status()["last_seq"]).ok()
    wanted = stop(t, c)
    damage(c[1], "store/*.sst", value_of(wanted, "", b"old0500"))
    (gap,) = accept(t, c[1])
    first, last = re.findall(r'"(.*?)"', gap)
    keys = wanted["keys of ''"]
    start(t, c[1])
    got = content(Logs(t, c[1]))["keys of ''"]
    lost = [key.decode() for key, *_ in set(keys) - set(got)]
    sound(set(got) < set(keys) and len(lost) < 30 and all(first < key <= last for key in lost),
          f"{lost} are lost for: {gap}")
    check_content(t, c[1], {**wanted, "keys of ''": got})


def test_a_store_that_does_not_open_loses_only_the_keys_of_a_damaged_block(t: Test) -> None:
    c = filled(t, 1)
    c.cli("truncate", "--upto", c.status()["last_seq"]).ok()
    stop(t, c)
    c.start().ready()
    c.cli("append", "old0100", "newer").ok()
    c.cli("append", "--delete", "old0200").ok()
    c.cli("truncate", "--upto", c.status()["last_seq"]).ok()
    wanted = stop(t, c)
    damage(c[1], "store/*.sst", value_of(wanted, "", b"old0500"))
    lose_list(c[1])
    check(any("the proof" in gap for gap in accept(t, c[1])), "the doubt is listed")
    start(t, c[1])
    keys = {(key, value) for key, _, value in wanted["keys of ''"]}
    got = {(p.key, p.value) for reply in Logs(t, c[1]).open("Scan") for p in reply.pairs}
    sound(got < keys and len(keys - got) < 30, f"{len(got & keys)} of {len(keys)} keys are right")


@pytest.mark.parametrize("later_tables", [0, 1])
def test_a_damaged_table_supplies_the_keys_that_a_block_of_another_one_spans(
        t: Test, later_tables: int) -> None:
    """A later table is intact and has the last seq, but it alone is no store."""
    c = filled(t, 1)
    c.cli("truncate", "--upto", seq := c.status()["last_seq"]).ok()
    wait(lambda: f"log_trimmed first_seq={seq + 1}" in c[1].log(), 20, "all records are in runs")
    stop(t, c)  # each stop writes a table
    c.start().ready()
    c.cli("append", "--file", "-", stdin=b"old0100x\tspanning\nold0400x\tv\n", call_ms=30000).ok()
    c.cli("append", "--delete", "old0200").ok()
    c.cli("truncate", "--upto", c.status()["last_seq"]).ok()
    wanted = stop(t, c)
    for _ in range(later_tables):
        c.start().ready()
        wanted = stop(t, c)
    damage(c[1], "store/*.sst", b"spanning")
    damage(c[1], "store/*.sst", value_of(wanted, "", b"old0900"))
    accept(t, c[1])
    start(t, c[1])
    logs = Logs(t, c[1])
    got = {p.key: p.value for reply in logs.open("Scan") for p in reply.pairs}
    # A trim rewrites the first record of "keyed" at any time, also into the damaged block.
    for name, skipped in ("plain", 0), ("keyed", 1):
        records = wanted[f"records of {name!r}"][skipped:]
        equal([(r.seq, r.key, r.value) for r in logs.read(name, from_seq=records[0][0])], records,
              f"the records of {name}")
    lost = [key for key, _, value in wanted["keys of ''"] if got.get(key) != value]
    sound(len([key for key in lost if b"old0100" < key < b"old0400" and b"x" not in key]) < 15,
          f"intact keys are lost: {lost}")  # the filter of a table errs for one key in 100
    sound(b"old0200" not in got, "a deleted key is back")


def test_a_store_that_lacks_a_table_supplies_damaged_keys(t: Test) -> None:
    c = filled(t, 2)
    for _ in range(2):  # each stop writes a table
        c.cli("truncate", "--upto", c.status()["last_seq"]).ok()
        write(c, "", "late", 20)
        stop(t, c)
        c.start().ready()
    c.wait_equal()
    c[2].stop()
    shutil.copytree(c[2].dir, older := f"{t.dir}/older")
    c[2].start()
    c.cli("append", "--delete", "old0501", call_ms=30000).ok()
    c.cli("append", "old0499", "newer").ok()
    wanted = stop(t, c)
    damage(c[1], "store/*.sst", value_of(wanted, "", b"old0500"))
    min((p for p in pathlib.Path(older).glob("store/*.sst") if b"late0" not in p.read_bytes()),
        key=lambda p: p.stat().st_size).unlink()
    refused = recover(t, c[1], older)
    check("may be outdated" in "".join(missing(refused)), refused)
    recover(t, c[1], older, "--accept-gaps").ok()
    check_whole(t, c[1], wanted)


def truncate_and_stop(t: Test, c: Cluster) -> dict[str, Any]:
    """Leaves the keys only in the tables. Each stop writes a table."""
    for log in ("keyed", ""):
        seq = c.status()["last_seq"]
        c.cli(*["--log", log] * bool(log), "truncate", "--upto", seq).ok()
    wait(lambda: all(Logs(t, c.leader()).wal_first_seq(node) > seq for node in c.nodes), 20,
         "all members have trimmed their WALs")
    return stop(t, c)


def table_of(node: Node, value: bytes) -> pathlib.Path:
    return max(p for p in pathlib.Path(node.dir).glob("store/*.sst") if value in p.read_bytes())


def test_the_runs_and_the_wal_replace_the_lost_entries_of_logs(t: Test) -> None:
    """Only the second of three tables has the log UNIQUE, and the end of the log `plain`. The WAL
    has a gap there."""
    c = t.cluster(1, ["--scrub", "off"], calm=True)
    c.cli("log", "create", "plain").ok()
    for logs in (["plain", ""], ["UNIQUE", "erased", "plain"], [""]):
        if "UNIQUE" in logs:
            for log in ("UNIQUE", "erased", "small"):
                c.cli("log", "create", log).ok()
        for log in logs:
            write(c, log, f"key{len(logs)}-", 300)
        if "UNIQUE" in logs:
            c.cli("log", "delete", "erased").ok()
            write(c, "small", "key", 1)
        wanted = stop(t, c)
        start(t, c[1])
    c.stop()
    os.truncate(table_of(c[1], b"UNIQUE"), 100)
    damage(c[1], "wal/*.seg", value_of(wanted, "UNIQUE", b"key3-0100"))
    check(any("log UNIQUE, its settings" in line for line in accept(t, c[1])), "the log is named")
    c = start(t, c[1])
    got = content(Logs(t, c[1]))
    equal([log[0] for log in got["logs"]], [log[0] for log in wanted["logs"]], "the logs")
    for log in ("UNIQUE", "plain", "small"):
        for part in (f"records of {log!r}", f"keys of {log!r}"):
            equal(got[part], wanted[part], part)
    write(c, "UNIQUE", "after", 10)
    c.cli("verify").ok()


def test_the_runs_and_the_wal_outlast_all_tables(t: Test) -> None:
    c = filled(t, 1)
    wanted = stop(t, c)
    for table in pathlib.Path(c[1].dir).glob("store/*.sst"):
        table.unlink()
    lines = accept(t, c[1])
    check(any("log keyed, its settings" in line for line in lines), "the log is named")
    c = start(t, c[1])
    gaps = [range(int(first), int(last) + 1) for first, last in re.findall(
        r"(?m)^log keyed, .*among seqs (\d+) to (\d+)", "\n".join(lines))]  # small runs in tables
    keys = {key for key in wanted["keys of 'keyed'"] if not any(key[1] in gap for gap in gaps)}
    scan = Logs(t, c[1]).open("Scan", log="keyed")
    got = {(p.key, p.seq, p.value) for m in scan for p in m.pairs}
    sound(got <= keys and len(got) > 900, f"{len(got)} of {len(keys)} keys")
    equal({key for key, *_ in keys - got} - {b"dropped", b"k"}, set(), "lost keys of large runs")
    check("gone" not in c.cli("log", "list").ok().text, "a deleted log stays deleted")


def test_a_damaged_entry_loses_no_record_or_key_of_its_log(t: Test) -> None:
    """The first log has only keys left, so nothing has its name."""
    c = t.cluster(1, OPTIONS, calm=True)
    names = [random.randbytes(20).hex() for _ in range(2)]
    for name in names:
        c.cli("log", "create", name).ok()
        write(c, name, "key", 300)
    c.cli("--log", names[0], "truncate", "--upto", c.status()["last_seq"]).ok()
    write(c, "", "pad", 100)  # these lie in the first block, without which no store opens
    c.cli("log", "create", "busy").ok()
    carry(Logs(t, c[1]), c[1], c.status()["last_seq"])
    wanted = stop(t, c)
    damage(c[1], "store/*.sst", names[0][10:30].encode())
    accept(t, c[1])
    got = content(Logs(t, start(t, c[1])[1]))
    for part in (f"records of {names[1]!r}", f"keys of {names[1]!r}"):
        equal(got[part], wanted[part], part)
    (log_id,) = (log[1] for log in wanted["logs"] if log[0] == names[0])
    keys = got[f"keys of 'recovered.{log_id}'"]
    sound(set(keys) <= set(wanted[f"keys of {names[0]!r}"]) and len(keys) > 280,
          f"{len(keys)} keys of the log without a name")


def test_a_damaged_entry_spares_the_records_that_compaction_has_kept(t: Test) -> None:
    c, name = t.cluster(1, OPTIONS, calm=True), random.randbytes(20).hex()
    c.cli("topic", "create", name, "--config", "cleanup.policy=compact").ok()
    write(c, name, "kept", 300)
    c.cli("--log", name, "truncate", "--upto", c.status()["last_seq"]).ok()
    wait(lambda: not c.cli("log", "list", name).ok().json[0]["records"], 20, "the compaction")
    write(c, name, "later", 300)
    write(c, "", "pad", 100)
    c.cli("log", "create", "busy").ok()
    carry(Logs(t, c[1]), c[1], c.status()["last_seq"])
    wanted = c.cli("--log", name, "read", "--kept").ok().json
    c.stop()
    damage(c[1], "store/*.sst", name[10:30].encode())
    lines = accept(t, c[1])
    got = start(t, c[1]).cli("--log", name, "read", "--kept").ok().json
    check(any("records that compaction has kept" in line for line in lines), f"{lines}")
    sound(len(got) > 400, f"{len(got)} of 600 records: the block has only the first slab")
    check(any("still on the disk" in line for line in lines), f"{lines}")
    for record in got + wanted:  # only the originals have these, and they may be back
        del record["seq"], record["term"]
        record.pop("ends_batch", None)
    equal(got, wanted[-len(got):], "the records")


def with_changed_keys(t: Test, size: int = 3,
                      later_tables: int = 0) -> tuple[Cluster, dict[str, Any]]:
    """Returns stopped members, whose newer tables replace and delete keys of older ones."""
    c = filled(t, size)
    c.cli("--log", "keyed", "consumer", "delete", "mailer").ok()
    truncate_and_stop(t, c)
    for turn in range(20):  # a compaction may merge the tables of two stops
        for _ in range(turn % 3):
            c.start().ready()
            stop(t, c)
        c.start().ready()
        for log in ("keyed", ""):
            write(c, log, "old", 100)
            c.cli(*["--log", log] * bool(log), "append", "--delete", f"old03{turn:02}").ok()
        wanted = truncate_and_stop(t, c)
        for _ in range(later_tables):
            c.start().ready()
            wanted = stop(t, c)
        old, new = (value_of(wanted, "", key) for key in (b"old0700", b"old0010"))
        if all(table_of(node, old) != table_of(node, new) for node in c.nodes):
            return c, wanted
    raise AssertionError("the tables are always merged")


def check_keys(t: Test, node: Node, wanted: dict[str, Any]) -> None:
    """Permits deleted keys, which return if no member can read their place."""
    start(t, node)
    for log in ("", "keyed"):
        scan = Logs(t, node).open("Scan", log=log)
        got = {(p.key, p.seq, p.value) for m in scan for p in m.pairs}
        lost = sorted(key for key, *_ in set(wanted[f"keys of {log!r}"]) - got)
        equal(lost, [], f"the lost or outdated keys of {log!r}")


@pytest.mark.long
@pytest.mark.parametrize("n_open", [0, 1])
def test_stores_that_do_not_open_complete_each_other(t: Test, n_open: int) -> None:
    """Each key stays intact on one member."""
    c, wanted = with_changed_keys(t)
    harms = {1: (10, 50, 500, 700), 2: (10, 90, 500), 3: (50, 90)}
    for node in c.nodes:
        for log in ("", "keyed"):
            for i in harms[node.id]:
                damage(node, "store/*.sst", value_of(wanted, log, b"old%04d" % i))
    for node in c.nodes[n_open:]:
        lose_list(node)
    accept(t, *c.nodes)
    check_keys(t, c[1], wanted)


@pytest.mark.long
def test_an_undamaged_place_proves_that_a_key_is_deleted(t: Test) -> None:
    """A copy of a damaged table lacks its deletions."""
    c, wanted = with_changed_keys(t)
    for node, i in zip(c.nodes, (10, 50, 700)):
        damage(node, "store/*.sst", value_of(wanted, "", b"old%04d" % i))
        lose_list(node)
    accept(t, *c.nodes)
    check_whole(t, c[1], wanted)


@pytest.mark.long
def test_stores_that_lack_different_tables_complete_each_other(t: Test) -> None:
    c, wanted = with_changed_keys(t)
    for node, key in zip(c.nodes, (b"old0700", b"old0010", b"old0700")):
        table_of(node, value_of(wanted, "", key)).unlink()
    accept(t, *c.nodes)
    check_keys(t, c[1], wanted)


@pytest.mark.long
@pytest.mark.parametrize("is_earlier", [False, True])
def test_the_entry_of_a_log_comes_from_a_store_that_can_read_it(t: Test, is_earlier: bool) -> None:
    c = filled(t, 3)
    names = [f"{letter}-{random.randbytes(40).hex()}" for letter in "cmx"]
    for i in range(300):  # the entries of the three logs lie in different blocks
        Logs(t, c.leader()).create(f"{'fp'[i % 2]}-{random.randbytes(40).hex()}")
    for name in names:
        Logs(t, c.leader()).create(name)
        write(c, name, "key", 10)
    c.cli("--log", "keyed", "consumer", "delete", "mailer").ok()
    wanted = truncate_and_stop(t, c)
    if is_earlier:  # only the third member can read the first entry, which has changed since
        rest = Cluster(t, [node.start() for node in c.nodes[:2]])
        for name in names:
            write(rest, name, "later", 10)
        wanted = stop(t, rest)
        names[1] = names[0]
    for node, name in zip(c.nodes, names):
        tables = b"".join(p.read_bytes() for p in pathlib.Path(node.dir).glob("store/*.sst"))
        parts = (name[i:i + 10].encode() for i in range(10, 70))  # compression splits the name
        damage(node, "store/*.sst", next(part for part in parts if part in tables))
        lose_list(node)
    accept(t, *c.nodes)
    check_whole(t, c[1], wanted)


@pytest.mark.parametrize("later_tables", [0, pytest.param(1, marks=pytest.mark.long)])
def test_older_tables_hide_no_intact_key_of_a_damaged_one(t: Test, later_tables: int) -> None:
    c, wanted = with_changed_keys(t, 1, later_tables)
    damage(c[1], "store/*.sst", value_of(wanted, "", b"old0050"))
    lose_list(c[1])
    gaps = accept(t, c[1])
    start(t, c[1])
    got = content(Logs(t, c[1]))
    lost = sorted(key for key, *_ in set(wanted["keys of ''"]) - set(got["keys of ''"]))
    sound(b"old0050" in lost and len(lost) < 15, f"{lost} are lost or outdated")
    equal(set(wanted["keys of 'keyed'"]) - set(got["keys of 'keyed'"]), set(), "other lost keys")
    equal([gap for gap in gaps if "the proof" not in gap], [], "other gaps")


def test_the_wal_supplies_the_damaged_keys_of_a_store_that_does_not_open(t: Test) -> None:
    c = with_late_tables(t)[0]
    c.start().ready()
    write(c, "", "last", 1000)
    stop(t, c)
    start(t, c[1])
    wanted = stop(t, c)
    damage(c[1], "store/*.sst", value_of(wanted, "", b"last0500"))
    lose_list(c[1])
    accept(t, c[1])
    check_whole(t, c[1], wanted)


@pytest.mark.long
def test_a_member_needs_no_recovery_for_records_in_a_table_that_it_has_set_aside(t: Test) -> None:
    """A small run lies in a table, and the other members have lost it."""
    c = filled(t, 3)
    c.cli("--log", "keyed", "consumer", "delete", "mailer").ok()
    for turn in range(10):  # a flush may separate the values
        logs, values = Logs(t, c.leader()), [random.randbytes(3000) for _ in range(9)]
        for i, value in enumerate(values):  # the middle one's block has no other kind of entry
            logs.create(f"small{turn}.{i}", no_kv=True)
            logs.put(f"small{turn}.{i}", b"", value)
        write(c, "", "last", 100)
        wanted = truncate_and_stop(t, c)
        value, other = values[4], value_of(wanted, "", b"last0050")
        if table_of(c[1], value[40:60]) == table_of(c[1], other):
            break
        c.start().ready()
    equal(table_of(c[1], value[40:60]), table_of(c[1], other), "the table with both values")
    damage(c[1], "store/*.sst", other)
    lose_list(c[1])
    for node in c.nodes[1:]:
        damage(node, "store/*.sst", value[40:60])
    c.start()
    wait(lambda: "blocks_rescued" in c[1].log(), 15, "the member finds the record")
    wait(lambda: c.cli("verify").rc == 0, 15, "all members are whole", 0.3)
    for node in c.nodes:
        check_content(t, node, wanted)


def test_the_wal_repeats_the_deletions_of_a_damaged_newest_table(t: Test) -> None:
    c = filled(t, 1)
    c.cli("--log", "keyed", "consumer", "delete", "mailer").ok()
    for turn in range(20):  # a compaction may merge the tables of two stops
        c.cli("log", "create", "gone").ok()
        c.cli("--log", "gone", "append", "key", "value").ok()
        truncate_and_stop(t, c)
        c.start().ready()
        c.cli("log", "delete", "gone").ok()
        write(c, "", f"late{turn}-", 100)
        wanted = stop(t, c)
        late, old = (value_of(wanted, "", key) for key in (b"late%d-0050" % turn, b"old0500"))
        if table_of(c[1], old) != table_of(c[1], late):
            break
        check(turn < 19, "the tables are not always merged")
        c.start().ready()
    for value in (late, old):
        damage(c[1], "store/*.sst", value)
    lose_list(c[1])
    accept(t, c[1])
    start(t, c[1])
    equal(content(Logs(t, c[1]))["logs"], wanted["logs"], "the logs")


def table_after(t: Test, c: Cluster, *commands: str, prefix: str) -> bytes:
    """Runs a stopped member for one more table. Returns a part of a value in it."""
    c.start().ready()
    for command in commands:
        c.cli("append", *command.split()).ok()
    write(c, "", prefix, 100)
    return value_of(stop(t, c), "", f"{prefix}0050".encode())


@pytest.mark.long
def test_only_later_deletions_hide_the_keys_of_a_damaged_table(t: Test) -> None:
    """The tables before and after the damaged one delete one of its keys each."""
    c = filled(t, 1)
    c.cli("--log", "keyed", "consumer", "delete", "mailer").ok()
    truncate_and_stop(t, c)
    for turn in range(20):  # a compaction may merge the tables of two stops
        for _ in range(turn % 4):
            table_after(t, c, prefix="w")
        values = [table_after(t, c, "back first", "--delete back", prefix=f"x{turn}-"),
                  table_after(t, c, "back second", "gone v", prefix=f"y{turn}-")]
        c.start().ready()
        c.cli("append", "--delete", "gone").ok()
        write(c, "", f"z{turn}-", 100)
        values.append(value_of(truncate_and_stop(t, c), "", b"z%d-0050" % turn))
        if len({table_of(c[1], value) for value in values}) == 3:
            break
        check(turn < 19, "the tables are not always merged")
    damage(c[1], "store/*.sst", values[1])
    lose_list(c[1])
    accept(t, c[1])
    start(t, c[1]).cli("get", "gone").fails("NOT_FOUND")
    equal(Logs(t, c[1])("Get", key=b"back").value, b"second", "the key that was written again")


@pytest.mark.long
def test_an_earlier_state_brings_back_no_key_that_a_later_table_deletes(t: Test) -> None:
    """Three tables have the first value, the second one, and the deletion."""
    c = filled(t, 1)
    c.cli("--log", "keyed", "consumer", "delete", "mailer").ok()
    oldest = value_of(truncate_and_stop(t, c), "", b"old0500")
    for turn in range(20):  # a compaction may merge the tables of two stops
        for _ in range(turn % 4):
            table_after(t, c, prefix="w")
        values = [table_after(t, c, "key first", f"--delete old03{turn:02}", prefix=f"x{turn}-"),
                  table_after(t, c, "key second", prefix=f"y{turn}-"),
                  table_after(t, c, "--delete key", prefix=f"z{turn}-")]
        if len({table_of(c[1], value) for value in (oldest, *values)}) == 4:
            break
        check(turn < 19, "the tables are not always merged")
    damage(c[1], "store/*.sst", values[1])
    for value in values[1:]:  # the WAL does not lead from the first table to the last
        damage(c[1], "wal/*.seg", value)
    lose_list(c[1])
    accept(t, c[1])
    start(t, c[1]).cli("get", "key").fails("NOT_FOUND")


def test_a_gap_brings_no_deleted_key_back_into_intact_tables(t: Test) -> None:
    c = filled(t, 1)
    c.cli("--log", "keyed", "append", key := "THE-DELETED-KEY", "v").ok()
    write(c, "keyed", "before", 400)  # the deletion lies in another run
    lines = [{"op": "DELETE", "key": key}, {"key": "large", "value": random.randbytes(5000).hex()}]
    c.cli("--log", "keyed", "append", "--file", "-", "--format", "json", "--batch", 2,
          "--whole-batches", stdin="\n".join(map(json.dumps, lines)).encode()).ok()
    carry(Logs(t, c[1]), c[1], c.status()["last_seq"])
    c.stop()
    path = max(p for p in run_files(c[1]) if key.encode() in p.read_bytes())
    flip(path, path.read_bytes().rindex(key.encode()))
    lose_list(c[1])
    check(any("log keyed, offsets" in gap for gap in accept(t, c[1])), "the deletion is lost")
    start(t, c[1]).cli("--log", "keyed", "get", key).fails("NOT_FOUND")


@pytest.mark.long
def test_an_earlier_store_supplies_the_keys_after_its_own_damage(t: Test) -> None:
    c = filled(t, 1)
    c.cli("--log", "keyed", "consumer", "delete", "mailer").ok()
    truncate_and_stop(t, c)
    earlier = t.node(1, "earlier")
    shutil.copytree(c[1].dir, earlier.dir, dirs_exist_ok=True)
    c.start().ready()
    write(c, "", "late", 100)
    wanted = truncate_and_stop(t, c)
    for node, key in (earlier, b"old0100"), (c[1], b"old0050"), (c[1], b"old0800"):
        damage(node, "store/*.sst", value_of(wanted, "", key))
    lose_list(c[1])
    accept(t, c[1], earlier)
    check_keys(t, c[1], wanted)


@pytest.mark.long
def test_a_deletion_after_the_last_value_of_a_damaged_table_holds(t: Test) -> None:
    c = filled(t, 2)
    c.cli("--log", "keyed", "consumer", "delete", "mailer").ok()
    for turn in range(20):  # a compaction may merge the tables of two stops
        c.cli("user", "set", "gone", stdin=b"secret").ok()
        truncate_and_stop(t, c)
        c.start().ready()
        c.cli("user", "delete", "gone").ok()
        write(c, "", f"late{turn}-", 100)
        wanted = truncate_and_stop(t, c)
        late, old = (value_of(wanted, "", key) for key in (b"late%d-0050" % turn, b"old0500"))
        if table_of(c[1], old) != table_of(c[1], late):
            break
        check(turn < 19, "the tables are not always merged")
        c.start().ready()
    damage(c[1], "store/*.sst", late)
    for node in c.nodes:
        lose_list(node)
    accept(t, *c.nodes)
    equal(check_whole(t, c[1], wanted).cli("user", "list").ok().json, [], "the users")


def test_lost_keys_of_a_named_log_follow_from_its_records(t: Test) -> None:
    c = filled(t, 1)
    c.cli("--log", "keyed", "append", "--delete", "old0501").ok()
    wanted = stop(t, c)
    damage(c[1], "store/*.sst", value_of(wanted, "keyed", b"old0500"))
    (gap,) = accept(t, c[1])
    check("keys without a record" in gap, gap)
    check_whole(t, c[1], wanted)


def test_a_lone_member_keeps_the_records_around_a_damaged_segment(t: Test) -> None:
    c = t.cluster(1, OPTIONS)
    write(c, "", "key", 500)
    wanted = stop(t, c)
    damage(c[1], "wal/*.seg", value_of(wanted, "", b"key0205"))
    records = wanted["records of ''"]
    lost = [r for r in records if r[1].startswith(b"key020")]
    equal(accept(t, c[1]),
          [f"any records of the default log among seqs {lost[0][0]} to {lost[-1][0] + 1}"],
          "the list")
    wanted["records of ''"] = [r for r in records if r not in lost]
    c = check_whole(t, c[1], wanted)
    node = t.node(2, "second")  # a new member gets the keys, too
    join(c, node)
    change(c, "add", 2, "--wait")
    check_content(t, node, wanted)


def test_records_that_a_killed_member_had_only_in_a_damaged_wal_are_listed(t: Test) -> None:
    def has_listed_tables() -> bool:
        tables, (listing,) = ([p.stat() for p in pathlib.Path(c[1].dir).glob(pattern)]
                              for pattern in ("store/*.sst", "store/MANIFEST-*"))
        return any(s.st_size > 100_000 and s.st_mtime_ns < listing.st_mtime_ns for s in tables)

    c = t.cluster(1, ["--scrub", "off", "--store-write-buffer-bytes", "1048576"])
    create(Logs(t, c[1]))
    write(c, "keyed", "old", 100)
    wanted, seq = content(Logs(t, c[1])), Logs(t, c[1]).seqs("keyed")[-1]
    write(c, "", "key", 8000)  # the index flushes itself, but no run is sealed
    wait(has_listed_tables, 20, "a table that the store lists")
    c[1].kill()
    damage(c[1], "wal/*.seg", value_of(wanted, "keyed", b"old0050"))
    gaps = "\n".join(accept(t, c[1]))
    named = re.search(r"records of named logs among seqs (\d+) to (\d+)", gaps)
    sound(named and int(named[1]) <= seq - 99 and seq <= int(named[2]), gaps)
    start(t, c[1])
    check(pathlib.Path(c[1].dir, "wal.damaged/KEEP").exists(), "the old WAL stays")


def test_records_that_are_lost_everywhere_are_listed(t: Test) -> None:
    c = filled(t, 2)
    wanted = stop(t, c)
    for node in c.nodes:
        damage(node, "store/runs/*", value_of(wanted, "keyed", b"old0505"))
    (gap,) = accept(t, *c.nodes)
    check(gap.startswith("log keyed, offsets 502 to 511, among seqs"), gap)
    c = start(t, c[1])
    records = wanted["records of 'keyed'"]
    after = [r for r in records if r[0] > int(gap.split()[-1])]
    equal(len(records) - len(after), 511, "records up to the end of the gap")
    got = Logs(t, c[1]).read("keyed", from_seq=after[0][0])
    equal([(r.seq, r.key, r.value) for r in got], after, "the records after the gap")
    wait(lambda: "records_lost" in c[1].log(), 30, "the member names the gap")


def test_bytes_that_were_given_up_stay_as_long_as_the_old_store(t: Test) -> None:
    def has_rest() -> bool:
        rest = value_of(wanted, "keyed", b"old0507")
        return any(rest in path.read_bytes() for path in run_files(c[1]))

    c = filled(t, 1)
    wanted = stop(t, c)
    damage(c[1], "store/runs/*", value_of(wanted, "keyed", b"old0505"))
    ((first, last),) = re.findall(r"offsets (\d+) to (\d+)", "".join(accept(t, c[1])))
    c = start(t, c[1])
    wait(lambda: "records_lost" in c[1].log(), 30, "the member names the gap")
    c.cli("accept-gap", "--log", "keyed", "--from", first, "--to", last, "--yes", timeout=70).ok()
    time.sleep(3)  # a complete member cleans up at once
    sound(has_rest(), "the intact records of the damaged block stay")
    c.stop()
    shutil.rmtree(pathlib.Path(c[1].dir, "store.damaged"))
    start(t, c[1])
    wait(lambda: not has_rest(), 30, "they go after the old store")


@pytest.mark.parametrize("name", ["wal", "wal.damaged"])
def test_records_after_a_gap_that_no_store_has_passed_are_given_up(t: Test, name: str) -> None:
    c = t.cluster(1, OPTIONS)
    write(c, "", "key", 500)
    wanted = stop(t, c)
    shutil.rmtree(pathlib.Path(c[1].dir, "store"))
    damage(c[1], "wal/*.seg", value_of(wanted, "", b"key0205"))
    os.rename(f"{c[1].dir}/wal", f"{c[1].dir}/{name}")
    (gap,) = accept(t, c[1])
    check("also the intact ones" in gap, gap)
    start(t, c[1])
    equal([r.key for r in Logs(t, c[1]).read("") if r.key.startswith(b"key")],
          [b"key%04d" % i for i in range(200)], "the records before the gap")
    check(pathlib.Path(c[1].dir, "wal.damaged/KEEP").exists(), "the old WAL stays")


def test_dropped_records_do_not_return(t: Test) -> None:
    c = t.cluster(1, OPTIONS)
    write(c, "", "key", 100)
    c.stop()
    old = t.copy(c[1], "old")
    start(t, c[1])
    c.cli("append", "--delete", "key0001").ok()
    c.cli("truncate", "--upto", Logs(t, c[1]).seqs("")[50]).ok()
    wanted = stop(t, c)
    pathlib.Path(c[1].dir, "wal/MANIFEST").unlink()
    shutil.rmtree(pathlib.Path(c[1].dir, "store"))
    recover(t, c[1], str(old)).ok()
    check_whole(t, c[1], wanted)


def test_wrong_directories_are_refused_without_a_change(t: Test) -> None:
    c, other = filled(t, 2), t.cluster(1, name="other")
    other.stop()
    c[1].stop()
    pathlib.Path(c[1].dir, "wal/VOTE").unlink()
    before = files(c[1])
    recover(t, c[1], c[2]).fails("FAILED_PRECONDITION", "stop replogd first")
    recover(t, c[1], other[1]).fails("FAILED_PRECONDITION", "belongs to cluster")
    recover(t, c[1], c[1]).fails("FAILED_PRECONDITION", "each directory once")
    recover(t, c[1], f"{t.dir}/absent").fails("FAILED_PRECONDITION", "nothing to recover")
    shutil.rmtree(pathlib.Path(other[1].dir, "wal"))
    recover(t, c[1], other[1]).fails("FAILED_PRECONDITION", "no records of this cluster")
    sound(files(c[1]) == before, "no file has changed")
    shutil.rmtree(pathlib.Path(c[1].dir, "store"))
    recover(t, c[1], "--accept-gaps").fails("DATA_LOSS", "no store can be read")


@pytest.mark.parametrize("n_renames", range(4))
def test_an_interrupted_swap_is_completed(t: Test, n_renames: int) -> None:
    """Undoes the last renames of a rebuild that was not adopted yet."""
    c = filled(t, 1)
    wanted = stop(t, c)
    top = pathlib.Path(c[1].dir)
    (top / "wal/VOTE").unlink()
    t.run(t.replogd, "recover", "whole", top).ok()
    steps = [("wal", "wal.damaged/next"), ("wal.damaged", "wal"), ("store", "store.damaged/next")]
    for name, old_name in steps[:n_renames]:
        if old_name.endswith("next"):
            (top / name / "RECOVERED").touch()
        (top / name).rename(top / old_name)
    t.run(*c[1].argv()).fails("was interrupted")
    recover(t, c[1]).ok()
    check_whole(t, c[1], wanted)


def test_a_start_deletes_the_files_of_an_abandoned_recovery(t: Test) -> None:
    c = t.cluster(1, OPTIONS)
    c.stop()
    dirs = [pathlib.Path(c[1].dir, name) for name in ("wal/next", "store/next", "store/intact")]
    for path in dirs:
        path.mkdir()
        (path / "copy").write_text("of records that may be erased later")
    start(t, c[1])
    equal([path for path in dirs if path.exists()], [], "directories that stay")


@pytest.mark.long
@pytest.mark.parametrize("turn", range(10))
def test_random_damage_loses_nothing_silently(t: Test, turn: int) -> None:
    c = filled(t, 3)
    wanted = stop(t, c)
    for node in c.nodes:
        paths = [p for p in pathlib.Path(node.dir).rglob("*") if p.is_file() and p.stat().st_size]
        for path in random.sample(sorted(paths), 3):
            at = random.randrange(len(path.read_bytes().rstrip(b"\0")) or 1)
            random.choice([flip_bit, flip_bit, os.truncate, lambda p, _: p.unlink()])(path, at)
    result = recover(t, *c.nodes, "--accept-gaps").ok()
    if missing(result):
        start(t, c[1]).append("after", "the recovery")
    else:
        check_whole(t, c[1], wanted)
