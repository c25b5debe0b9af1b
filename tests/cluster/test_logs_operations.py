"""Tests that seeding, backups, recovery and repairs cover the named logs, and the carried part of
the default log."""

import glob
import os
import pathlib
import random
import shutil
import struct
import signal
import subprocess

from damage import flip, flip_a_record, hash64
from harness import Cluster, Node, Test, check, checkpoint_of, equal, sound, spawn, wait
from http_port import metric
from log_events import SET_ASIDE, check_unlogged
from many_logs import carry, check_content, content, create, fill
from named_logs import SMALL_WAL, Logs
from operations import change, join, restored


def damage_store(node: Node, value: bytes, files: str = "runs/*.run") -> None:
    """Damages the places of a stopped member's store that have this value."""
    places = [(path, path.read_bytes().find(value))
              for path in pathlib.Path(node.dir, "store").glob(files)]
    check(any(at >= 0 for _, at in places), f"the store of member {node.id} has the value")
    for path, at in places:
        if at >= 0:
            flip(path, at)


def add_incompressible(c: Cluster, logs: Logs) -> bytes:
    """Appends a record that then is only in the stores, and returns a part from its middle."""
    logs.fill("busy", 50)
    value = random.randbytes(40000)
    seq = logs.put("busy", b"", value)
    for node in c.nodes:
        carry(logs, node, seq)
    checkpoint_of(c, seq)
    return value[20000:20016]


def test_a_new_member_gets_all_logs_and_can_lead(t: Test) -> None:
    c = t.cluster(1, SMALL_WAL)
    wanted = content(fill(t, c))
    equal([name for name, *_ in wanted["logs"]], ["busy", "keyed", "plain"], "the logs")
    equal(len(wanted["records of ''"]), 22, "records of the default log")
    equal([key for key, *_ in wanted["keys of 'keyed'"]], [b"dropped", b"k"], "the keys")
    new = t.node(2)
    join(c, new)
    change(c, "add", "2", "--wait")
    check_content(t, new, wanted)
    c.cli("verify").ok()
    change(c, "remove", "1")
    check_content(t, new, wanted)
    equal(c.status(at=new)["first_seq"], 1, "the first seq of the default log")


def test_restored_records_do_not_get_the_ages_of_an_earlier_cluster(t: Test) -> None:
    c, path = t.cluster(1), os.path.join(t.dir, "backup")
    logs, ages = Logs(t, c[1]), pathlib.Path(c[1].dir, "ages")
    logs.create("orders", retain_ms=10**7)
    seqs = logs.fill("orders", 20)
    c.cli("backup", path).ok()

    def stop_and_age(names_wal: bool) -> None:
        """Lets the file say that the first batch is old (src/state/tables/ages.c)."""
        c.stop()
        points = ages.read_bytes()[8:24] * names_wal + struct.pack("<QQ", seqs[9], 10**8)
        data = b"RLA1" + struct.pack("<I", len(points) // 16) + points
        ages.write_bytes(data + struct.pack("<Q", hash64(data)))

    def start_and_trim() -> list[int]:
        c.start().ready()
        logs = Logs(t, c[1])
        logs.create("brief", retain_ms=1)
        checkpoint_of(c, logs.put("brief", b""))
        wait(lambda: not logs.seqs("brief"), 20, "the retention has run")
        return logs.seqs("orders")

    stop_and_age(names_wal=True)
    equal(start_and_trim(), seqs[10:], "the records with their own ages")
    for target in (c[1].dir, f"{t.dir}/elsewhere"):
        stop_and_age(names_wal=target != c[1].dir)
        for part in ("wal", "store"):
            shutil.rmtree(f"{c[1].dir}/{part}")
        t.run(t.replog, "restore", path, "--dir", target, "--id", 1).ok()
        for part in ("wal", "store"):
            os.rename(f"{target}/{part}", f"{c[1].dir}/{part}")
        equal(start_and_trim(), seqs, f"the records after a restore to {target}")


def test_a_backup_restores_all_logs(t: Test) -> None:
    c = t.cluster(1, SMALL_WAL)
    wanted, path = content(fill(t, c)), os.path.join(t.dir, "backup")
    result = t.run(t.replog, "-e", c.endpoints, "backup", path).ok()
    check(b"its store has the keys, and any earlier records" in result.out, str(result))
    t.run(t.replog, "backup", "verify", path).ok()
    t.run(t.replog, "restore", path, "--dir", t.node(1, "early").dir, "--id", "1", "--to-seq",
          wanted["records of 'plain'"][0][0]).fails("OUT_OF_RANGE")
    r, _ = restored(t, path, "restored")
    check_content(t, r[1], wanted)
    logs = Logs(t, r[1])
    equal(logs.seqs("keyed", from_seq=(seq := logs.put("keyed", b"new"))), [seq], "a new record")


def test_a_backup_that_began_before_the_first_log_restores_each_state(t: Test) -> None:
    c = t.cluster(1, SMALL_WAL, http=True)
    c.cli("truncate", "--upto", c.append("old", "v")["last_seq"]).ok()
    path, logs = os.path.join(t.dir, "backup"), Logs(t, c[1])
    backup = spawn([t.replog, "-e", c.endpoints, "backup", path, "--follow"],
                   stdout=subprocess.DEVNULL)

    def state() -> tuple[int, dict]:
        seq = logs.put("", b"state")
        wait(lambda: any(s["store_seq"] and s["last_seq"] >= seq for s in
                         t.run(t.replog, "--json", "backup", "verify", path).json), 10, "a copy")
        return seq, content(logs)

    state()
    states = [state()]
    create(logs)
    logs.fill("busy", 300)
    wait(lambda: metric(c[1], "carried_bytes"), 30, "the default log is carried", 0.2)
    wait(lambda: logs.info("keyed").records == 1, 30, "the truncation", 0.2)
    states.append(state())
    logs("DeleteLog", log="keyed", force=True)
    logs.create("keyed")
    states.append(state())
    backup.send_signal(signal.SIGINT)
    equal(backup.wait(60), 0, "exit status of the backup")
    for seq, wanted in states:
        r, _ = restored(t, path, f"at{seq}", "--to-seq", seq)
        check_content(t, r[1], wanted)


def test_a_recovered_follower_has_all_logs(t: Test) -> None:
    c = t.cluster(2, SMALL_WAL, calm=True)
    wanted = content(fill(t, c))
    (node,) = c.others(c.leader())
    c.wait_equal()
    for member in c.nodes:
        member.kill()
    result = t.run(t.replog, "recover", node.dir).ok()
    check(b"Earlier records of all logs are in its store" in result.out, str(result))
    Cluster(t, [node.start()]).leader()
    check_content(t, node, wanted)


def test_a_damaged_segment_and_a_damaged_store_are_repaired(t: Test) -> None:
    c = t.cluster(3, SMALL_WAL, calm=True)
    logs = fill(t, c)
    node, place = c.others(c.leader())[0], add_incompressible(c, logs)
    logs.create("late")
    c.cli("consumer", "create", "keeps-the-wal", "--hold", "--from", logs.put("", b"late")).ok()
    for _ in range(2):  # the default log has more, so that these are not carried
        logs.put("late", b"", b"in the WAL" * 100)
        logs.fill("", 300)
    wanted = content(logs)
    checkpoint_of(c, c.wait_equal()["last_seq"])
    node.stop()
    flip_a_record(node, sorted(f for f in t.files(node) if f.endswith(".seg")), b"in the WAL")
    node.extra += ["--scrub-start-ms", "300"]
    node.start()
    wait(lambda: "segment_repaired" in node.log(), 20, "the segment is repaired")
    node.stop()
    t.verify(node).ok()
    damage_store(node, place)
    node.extra += ["--scrub", "off"]
    node.start()
    wait(lambda: c.cli("verify", call_ms=5000) and "run_repaired" in node.log(), 20,
         "verify finds the damage")
    check_content(t, node, wanted)
    c.cli("verify").ok()


def test_the_last_complete_store_is_kept_although_it_is_damaged(t: Test) -> None:
    c = t.cluster(3, [*SMALL_WAL, "--scrub", "off"], calm=True)
    logs = fill(t, c)
    place, wanted = add_incompressible(c, logs), content(logs)
    c.wait_equal()
    c.stop()
    damage_store(c[1], place)
    shutil.rmtree(os.path.join(c[2].dir, "store"))
    for node in c.nodes:
        del node.extra[-2:]  # the slow elections
    c[1].start()
    c[2].start()
    wait(lambda: "store_damaged" in c[1].log(), 20, "member 1 finds the damage while it fills 2")
    wait(lambda: c.member(1)["state"] == "damaged", 10, "the status shows the damage")
    equal(Logs(t, c[1])("Get", log="keyed", key=b"k", stale=True).value, b"keyed", "another log")
    equal(glob.glob(os.path.join(c[1].dir, "*.damaged")), [], "directories that were set aside")
    c[3].start()
    wait(lambda: "run_repaired" in c[1].log(), 20, "member 1 repairs its store")
    for node in c.nodes:
        check_content(t, node, wanted)


def test_damaged_stores_stay_in_use_until_a_whole_state_is_there(t: Test) -> None:
    c = t.cluster(3, [*SMALL_WAL, "--scrub", "off"], calm=True)
    logs = fill(t, c)
    pairs = [(b"a%d" % i, random.randbytes(40000)) for i in range(3)]  # a start reads the outer two
    (_,) = logs.stream("Append", logs.stub.batch(pairs, log="keyed"))
    add_incompressible(c, logs)
    wanted = content(logs)
    c.wait_equal()
    c.stop()
    for node in c.nodes:
        del node.extra[-2:]  # the slow elections
    damaged = [c[1], c[2]]
    for node in damaged:
        damage_store(node, pairs[1][1][20000:20016], "*.sst")
        node.start()

    def having(event: str) -> list[Node]:
        return [node for node in damaged if event in node.log()]

    wait(lambda: c.cli("verify", call_ms=2000) and all(
        node in having(" store_damaged") + having("damaged_store_set_aside") for node in damaged),
         20, "both members find their damage")
    wait(pathlib.Path(c[2].dir, "store/DAMAGED").exists, 10, "member 2 marks its store")
    c[2].stop()
    n_reports = c[2].log().count(" store_damaged")
    c[2].start()
    wait(lambda: c[2].log().count(" store_damaged") > n_reports, 10, "it reports the damage again")
    for node in damaged:
        equal(Logs(t, node)("Get", log="keyed", key=b"k", stale=True).value, b"keyed", "a key")
    c.ready()
    equal(having("damaged_store_set_aside"), [], "the members that have replaced their store")
    c[3].start()
    wait(lambda: having("store_filled") == damaged, 20, "both replace their stores")
    for node in c.nodes:
        check_content(t, node, wanted)


def test_each_log_stays_readable_while_all_members_have_another_damaged_run(t: Test) -> None:
    c = t.cluster(3, [*SMALL_WAL, "--scrub", "off"], calm=True)
    logs, values = Logs(t, c.leader()), {log: random.randbytes(9000) for log in "abc"}
    for log in ("busy", *values):
        logs.create(log)
    seq = max(logs.put(log, b"", value) for log, value in values.items())
    for node in c.nodes:
        carry(logs, node, seq)
    c.stop()
    for node, value in zip(c.nodes, values.values()):
        del node.extra[-2:]  # the slow elections
        damage_store(node, value[100:116])
        node.start()
    c.ready()
    for log in values:
        equal(len(c.cli("--log", log, "read").ok().json), 1, f"the records of {log}")
    wait(lambda: c.cli("verify", call_ms=2000).rc == 0, 20, "all members repair their runs")
    check_unlogged(c.nodes, *SET_ASIDE)
    for node in c.nodes:
        sound([r.value for log in values for r in Logs(t, node).read(log, local=True)]
              == [*values.values()], f"the records of member {node.id}")


def test_recover_refuses_a_store_that_is_being_deleted(t: Test) -> None:
    c = t.cluster(1)
    c.cli("truncate", "--upto", c.append("key", "value")["last_seq"]).ok()
    wait(lambda: Logs(t, c[1]).wal_first_seq(c[1]) > 1, 20, "the WAL cannot rebuild the store")
    c.stop()
    pathlib.Path(c[1].dir, "store/DISCARD").touch()
    t.run(t.replog, "recover", c[1].dir).fails("DATA_LOSS", "another member")


def test_offline_commands_show_logs_and_refer_to_the_store(t: Test) -> None:
    c = t.cluster(1, SMALL_WAL)
    logs = Logs(t, c[1])
    log_id = logs.create("busy", retain_bytes=10**9).id
    seq = logs.put("busy", b"k")
    logs("SetLog", log="busy", retain_ms=10**8)
    logs("Truncate", log="busy", upto=seq)
    equal(t.verify(c[1]).ok().json[0]["needs_store"], False, "needs_store of a whole WAL")
    lines = t.run(t.replog, "wal", "dump", c[1].dir).ok().out.decode().splitlines()
    equal([line.split("\t", 1)[1] for line in lines if "log=" in line],
          [f"LOG\t\tchange=create log_id={log_id} retain_ms=0 retain_bytes={10**9} no_kv=0"
           "\tlog=busy", "PUT\tk\tv\tlog=busy", f"LOG\t\tchange=set retain_ms={10**8}\tlog=busy",
           f"LOG\t\tchange=truncate upto_seq={seq}\tlog=busy",
           f"LOG\t\tchange=trim log_id={log_id} upto_seq={seq}\tlog=busy"], "the dump")
    last = [r for r in c.cli("wal", "dump", c[1].dir).ok().json if r["op"] == "LOG"][-1]
    equal([last[field] for field in ("log", "change", "log_id", "upto_seq")],
          ["busy", "trim", log_id, seq], "the last change as JSON")

    carry(logs, c[1], seq)
    c.stop()
    verdict = t.verify(c[1]).ok().json[0]
    check(verdict["needs_store"] and verdict["named_blocks"], f"the verdict: {verdict}")
    records = t.run(t.replog, "--json", "wal", "dump", c[1].dir).ok().json
    equal({r["log"] for r in records if r["op"] == "PUT"}, {"busy"}, "the logs in the WAL")
    carried = [r for r in records if r["op"] == "CARRY"]
    check(carried and all(r["after_seq"] < r["upto_seq"] < r["seq"] and "log" not in r
                          for r in carried), f"the CARRY records: {carried}")
    copy = os.path.join(t.dir, "copy")
    result = t.run(t.replog, "wal", "salvage", c[1].dir, copy).ok()
    check(f"before seq {verdict['first_seq']} are in the member's store" in result.out.decode(),
          str(result))
    copied = t.run(t.replog, "--json", "wal", "dump", copy).ok().json
    equal([{**r, "term": 1} for r in records], copied, "the records of the copy")


def test_a_damaged_log_of_the_only_member_can_be_listed_and_deleted(t: Test) -> None:
    c = t.cluster(1, SMALL_WAL)
    logs, value = Logs(t, c[1]), random.randbytes(9000)
    for log in ("busy", "damaged"):
        logs.create(log)
    c.cli("--log", "damaged", "consumer", "create", "reader").ok()
    c.cli("--log", "damaged", "consumer", "create", "worker", "--shared").ok()
    carry(logs, c[1], logs.put("damaged", b"", value))
    c.stop()
    damage_store(c[1], value[100:116])
    c[1].start()
    c.ready()
    equal([log["lag"] for log in c.cli("log", "list").ok().json], [0, 1], "the lags")
    c.cli("--log", "damaged", "read", call_ms=1000).fails()
    wait(lambda: "store_damaged" in c[1].log(), 10, "the damage is reported")
    equal([(one["lag"], one.get("waiting")) for one in c.cli(
        "--log", "damaged", "consumer", "list").ok().json], [(1, None), (1, 1)], "the consumers")
    c.cli("log", "delete", "damaged", "--force").ok()
    wait(lambda: c.member(1)["state"] == "leader", 60, "the damage has gone with its log")
    c.cli("verify").ok()
