"""Tests named logs during and after an upgrade from version 0.3 or 0.4, with its programs."""

import glob
import json
import os
import re
import subprocess

import pytest

from harness import Test, check, equal, spawn, wait
from many_logs import carry, check_content, content
from named_logs import SMALL_WAL, Logs
from operations import restored, takes_part
from stock_grpc import fails
from test_rolling import old_clients
from versions import current, install, release

pytestmark = pytest.mark.long  # these tests build older releases


def check_named_calls_fail(logs: Logs, is_old: bool) -> None:
    for call in (lambda: logs.create("named"), lambda: logs.put("named", b"stray"),
                 lambda: logs.fill("named", 1), lambda: logs.read("named"),
                 lambda: logs("Get", log="named", key=b"load0"),
                 lambda: logs("Truncate", log="named", upto=2),
                 lambda: logs("CreateConsumer", log="named", consumer={"name": "stray"})):
        error = fails(call, "UNIMPLEMENTED|NOT_FOUND|FAILED_PRECONDITION")
        check(is_old or re.search("upgrade|install this version|there is no log", error.details()),
              error.details())


def test_named_calls_fail_until_all_members_are_upgraded(t: Test) -> None:
    old, new = release(t, "0_3"), current(t)
    c = old.cluster(3, SMALL_WAL, calm=True)
    path = os.path.join(t.dir, "backup")
    with old_clients(t, old, c) as await_progress:
        leader = c.leader()
        first, last = c.others(leader)
        for node in (first, leader, last):  # new members have an old leader, then a new one
            while node is last and c.leader() is last:
                install(last, old)
                takes_part(c, last)
            for asked in c.nodes:
                check_named_calls_fail(Logs(t, asked), asked.program == old.replogd)
                result = t.run(new.replog, "-e", asked.address, "log", "create", "named")
                named = [n for n in c.nodes if n.program == old.replogd
                         and re.search(rf"member {n.id}\b|{n.address} answered", result.text)]
                check(result.rc and named, f"the error names an old member: {result}")
            install(node, new)
            takes_part(c, node)
            await_progress()
        old.client_of(c).cli("backup", path).ok()
        equal([r for r in c.read() if not r["key"].startswith("load") and r["value"] != "ready"],
              [], "other records in the default log")
        equal((c.status()["first_seq"], c.cli("consumer", "list").ok().json), (1, []),
              "its beginning and its consumers")
        logs = Logs(t, c.leader())
        logs.create("named")
        logs.put("named", b"load0", b"named")
        for node in c.nodes:
            carry(logs, node, 100, "named")
    old.client_of(c).cli("backup", path).fails("0.4.0")
    c.cli("backup", "verify", path).ok()
    c[1].stop()
    c[1].program, files = old.replogd, t.files(c[1])
    t.run(*c[1].argv()).fails("feature level 5", "0.5.0")
    equal(t.files(c[1]), files, "the files after the refusal")


def test_a_followed_backup_of_an_old_command_line_is_continued_by_a_new_one(t: Test) -> None:
    c = t.cluster(1)
    logs, path = Logs(t, c[1]), os.path.join(t.dir, "backup")

    def follow(replog: str, seq: int) -> "subprocess.Popen[bytes]":
        backup = spawn([replog, "-e", c.endpoints, "backup", path, "--follow"],
                       stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        wait(lambda: any(s["store_seq"] and s["last_seq"] >= seq for s in
                         c.cli("backup", "verify", path).json), 10, f"the backup has seq {seq}")
        return backup

    backup = follow(release(t, "0_3").replog, logs.put("", b"k"))
    logs.create("named")
    seq = logs.put("named", b"k")
    equal(backup.wait(60), 1, "exit status of the old backup")
    follow(t.replog, seq).kill()
    check_content(t, restored(t, path, "restored")[0][1], content(logs))


def test_an_old_reader_passes_gaps_and_the_carried_part(t: Test) -> None:
    old = release(t, "0_3")
    c = t.cluster(1, SMALL_WAL)
    logs = Logs(t, c[1])

    def follow(name: str) -> str:
        with open(os.path.join(t.dir, name), "wb") as out:
            spawn([old.replog, "-e", c.endpoints, "--json", "read", "--markers", "--follow"],
                  stdout=out, stderr=subprocess.STDOUT)
        return out.name

    def followed(path: str) -> list[tuple[int, str]]:
        with open(path) as f:
            lines = [line for line in f if line.endswith("\n")]
        check(all(line.startswith("{") for line in lines), f"the reader has failed: {lines[-1:]}")
        return [(r["seq"], r["op"]) for r in map(json.loads, lines)]

    paths = [follow("early")]
    logs.create("busy")
    for _ in range(2):
        for _ in range(5):
            seqs = logs.fill("", 3) + logs.fill("busy", 3) + [logs.put("", b"k")]
        carry(logs, c[1], seqs[-1])
    paths.append(follow("late"))
    logs.put("busy", b"k")
    last_seq = logs.put("", b"k")
    logs.put("busy", b"k")
    wanted = [(r["seq"], r["op"]) for r in c.read("--markers", "--to", last_seq)]
    equal([op for _, op in wanted].count("PUT"), 42, "records of the default log")
    got = old.client_of(c).read("--markers")
    equal([(r["seq"], r["op"]) for r in got if r["seq"] <= last_seq], wanted, "the old reader")
    for path in paths:
        wait(lambda p=path: (last_seq, "PUT") in followed(p), 10, f"{path} has the last record")
        equal(followed(path)[:len(wanted)], wanted, path)


def test_runs_wait_for_all_members_and_continue_the_old_history(t: Test) -> None:
    old, new = release(t, "0_4"), current(t)
    c, path = old.cluster(3, SMALL_WAL, calm=True), os.path.join(t.dir, "backup")
    Logs(t, c[1]).create("log")
    seqs: list[int] = []

    def members_with_runs() -> list[int]:
        seqs.extend(Logs(t, c.leader()).fill("log", 20))
        c.cli("checkpoint").ok()
        return [n.id for n in c.nodes if glob.glob(os.path.join(n.dir, "store/runs/*.run"))]

    for node, version in (c[1], new), (c[1], old), (c[1], new), (c[2], new), (c[3], new):
        equal(members_with_runs(), [], "members with runs")
        install(node, version)
        takes_part(c, node)
    wait(lambda: members_with_runs() == [1, 2, 3], 20, "all members use runs")
    logs = Logs(t, c.leader())
    equal(logs.seqs("log"), seqs, "the records of both formats")
    carry(logs, c[1], seqs[-1], "log")
    c.cli("verify").ok()
    old.client_of(c).cli("backup", path).ok()
    check_content(t, restored(t, path, "restored")[0][1], content(logs))
    c[1].stop()
    c[1].program, files = old.replogd, t.files(c[1])
    t.run(*c[1].argv()).fails("feature level 5", "0.5.0")
    equal(t.files(c[1]), files, "the files after the refusal")
