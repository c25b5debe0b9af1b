"""Tests offsets, headers, timers and batches over several logs with the programs of releases."""

import pathlib
import re
import subprocess

import pytest

from archives import archiving, await_backup, place
from client_driver import LANGUAGES, Driver
from harness import Cluster, Result, Test, check, equal, sound, spawn, wait
from http_port import metric
from jobs import Jobs
from named_logs import SMALL_WAL, Logs
from operations import change, restored, takes_part
from record_options import (FIRST_USES, HOUR_MS, WAIT_MS, appended, numbered, offsets, put, read,
                            refused, two_logs)
from test_bulk_calls import OLD, mixed
from test_programs import old_node_modules
from versions import Version, current, for_releases, install, lines_of, release

LEVEL = 9
# Both print the first records of the log "red": as a reader, or as a worker of their own consumer.
PYTHON = """import itertools, sys
from replog import Client
with Client(sys.argv[1]) as client:
    log, works = client.log("red"), sys.argv[2] == "work"
    with log.work("python") if works else log.read() as records:
        for r in itertools.islice(records, int(sys.argv[3])):
            print(r.seq, r.op, r.key.decode(), r.value.decode())
            if works:
                r.done()
"""
NODE = """import { Client } from "replog";
const client = new Client(process.argv[2]), log = client.log("red");
let left = Number(process.argv[4]);
for await (const r of process.argv[3] === "work" ? log.work("node") : log.read()) {
  console.log(`${r.seq} ${r.op.toUpperCase()} ${r.key} ${r.value}`);
  await r.done?.();
  if (--left === 0) break;
}
await client.close();
"""
SHELL = 'echo "$REPLOG_JOB_SEQ $REPLOG_JOB_OP $REPLOG_JOB_KEY $(cat)"'


def use_all(client: Driver) -> list[str]:
    """Appends every new kind of record to "red". Returns the log as the programs print it."""
    headers, n = [(b"id", b"\0\xff"), (b"null", None)], len(read(client))
    appended(client, put(b"a", b"1", headers, time=-1, ttl=HOUR_MS))
    appended(client, put(log="blue"), put(b"b", b"2", headers), put(b"c", b"3"),
             put(b"d", b"4", delay=1, ttl=1), put(delay=HOUR_MS))
    client.call("open", follow=1)
    rows = client.rows("next", n + 5)
    equal([row[2] + row[3] for row in rows[n:]], [b"a1", b"b2", b"c3", b"d4", b"d"], "the records")
    return [f"{row[0]} {row[1].upper()} {row[2].decode()} {row[3].decode()}" for row in rows]


def check_refusal(result: Result) -> None:
    sound(not re.search("DATA_LOSS|damage|corrupt", result.text + result.out.decode(), re.I),
          f"the level is taken for damage: {result}")
    result.fails(r"use replog 0\.[678]\.0|(use|with) a later version")


def check_files_refused(t: Test, old: Version, c: Cluster) -> None:
    node, before = c[1], t.files(c[1])
    check_refusal(t.run(old.replogd, *node.argv()[1:]))
    for command in (("wal", "verify", node.dir), ("wal", "dump", node.dir),
                    ("wal", "salvage", node.dir, f"{t.dir}/salvaged"),
                    ("recover", node.dir)):
        check_refusal(t.run(old.replog, *command))
    equal(t.files(node), before, "the files after the refusals")


@for_releases(min_level=4, max_level=LEVEL - 1)
def the_level_is_refused_by(t: Test, old: Version) -> None:
    c = t.cluster(1, ["--feature-level", str(LEVEL)])  # without a pledge
    c[1].extra = []
    client, followed = two_logs(Driver(t, "c", c.endpoints)), f"{t.dir}/followed"
    seq = appended(client, put())
    # A version without runs refuses the directory from the first named log on.
    commands = [("backup", followed), *([("wal", "dump", c[1].dir)] if old.level >= 5 else [])]
    followers = [spawn([old.replog, "-e", c.endpoints, *command, "--follow"],
                       stdout=subprocess.PIPE, stderr=subprocess.PIPE)
                 for command in commands]

    def await_file(seq: int) -> None:
        wait(lambda: any(s["store_seq"] and s["last_seq"] >= seq for s in
                         c.cli("backup", "verify", followed).json), 10, f"the backup has seq {seq}")

    await_file(seq)
    use_all(client)
    for process in followers:
        out, err = process.communicate(timeout=WAIT_MS / 1000)
        check_refusal(Result(process.args, process.returncode, out, err, 0))
    check_refusal(old.client_of(c).cli("backup", whole := f"{t.dir}/whole"))
    c.cli("backup", whole).ok()
    wanted = read(client), client.rows("timers")
    process = spawn([t.replog, "-e", c.endpoints, "backup", followed, "--follow"],
                    stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    await_file(wanted[0][-1][0])
    process.terminate()
    process.wait(WAIT_MS / 1000)
    for path in (whole, followed):
        check_refusal(t.run(old.replog, "backup", "verify", path))
        check_refusal(t.run(old.replog, "restore", path, "--dir", f"{path}-old", "--id", 1))
    c[1].kill()
    check_files_refused(t, old, c)

    c = restored(t, followed, "restored")[0]
    client = two_logs(Driver(t, "c", c.endpoints))
    equal((read(client), client.rows("timers")), wanted, "the continued backup")
    c.stop()
    check_files_refused(t, old, c)


@for_releases(min_level=4, max_level=LEVEL - 1, is_long=True)
def keys_and_values_reach_readers_and_workers_of(t: Test, old: Version) -> None:
    c = t.cluster(1)
    wanted, old_c = use_all(two_logs(Driver(t, "c", c.endpoints))), old.client_of(c)
    c.append("", "last")
    for markers in ((), ("--markers",)):
        equal([f"{r['seq']} {r['op']} {r['key']} {r.get('value', '')}"
               for r in old_c.read("--log", "red", *markers) if r["op"] in ("PUT", "DELETE")],
              wanted, "the command line")
        equal([r["value"] for r in old_c.read(*markers) if r["op"] == "PUT"], ["ready", "last"],
              "the default log")
    equal(old_c.cli("--log", "red", "get", "a").ok().json[0]["value"], "1", "a key")
    main = pathlib.Path(t.dir, "main.mjs")
    main.write_text(NODE)
    main.with_name("node_modules").symlink_to(old_node_modules(t, old))
    if has_jobs := old.level >= 6:
        for name in ("shell", "python", "node"):
            Jobs(Logs(t, c[1]), "red", name).create()
        equal(lines_of(old_c.cli("--log", "red", "work", "shell", "--until-empty", "--", "sh", "-c",
                                 SHELL)), wanted, "the jobs of the command line")
    for use in ("read", *["work"] * has_jobs):
        args = c.endpoints, use, len(wanted)
        equal(old.python(PYTHON, *args), wanted, f"{use} in Python")
        equal(lines_of(t.run("node", main, *args)), wanted, f"{use} in Node")


@for_releases(min_level=7, max_level=LEVEL - 1, is_long=True)
def an_archive_with_an_earlier_base_is_refused_by(t: Test, old: Version) -> None:
    c = archiving(t, where := place(t), keep_ms=HOUR_MS)
    await_backup(c)
    use_all(two_logs(Driver(t, "c", c.endpoints)))
    await_backup(c)
    c[1].kill()
    check_refusal(t.run(old.replog, "restore", *where, "--dir", f"{t.dir}/old", "--id", 1))
    t.run(t.replog, "restore", *where, "--dir", f"{t.dir}/new", "--id", 1).ok()


@for_releases(min_level=5, max_level=LEVEL - 1, is_long=True)
def offsets_and_failed_uses_leave_the_way_back_to(t: Test, old: Version) -> None:
    c = old.cluster(1, SMALL_WAL)
    client = two_logs(Driver(t, "c", c.endpoints))
    appended(client, put(b"a"))
    level = metric(c[1], "feature_level")
    install(c[1], current(t))
    appended(client, put(b"b", delay=0))
    refused(client, "NOT_FOUND", "a missing log", put(time=1), put(log="absent"))
    equal((offsets(read(client, offset=1)), client.rows("timers"), client.value("cancel-timer", 1)),
          ([(b"b", 1)], [], (0,)), "offsets and timers")
    equal(metric(c[1], "feature_level"), level, "the level")
    old.client_of(c).cli("backup", f"{t.dir}/backup").ok()
    c.cli("checkpoint").ok()
    install(c[1], old)
    appended(client, put(b"c"))
    old.client_of(c).cli("verify").ok()
    install(c[1], current(t))
    equal(offsets(read(client)), numbered([b"a", b"b", b"c"]), "the records of both versions")


@for_releases(min_level=4, max_level=LEVEL - 1, is_long=True)
def a_copy_warns_of_other_offsets_in(t: Test, old: Version) -> None:
    source, target = t.cluster(1), old.cluster(1)
    client = two_logs(Driver(t, "c", source.endpoints))
    seqs = [appended(client, put(b"", value)) for value in (b"dropped", b"kept")]
    client.call("truncate", seqs[1] - 1)
    wait(lambda: client.rows("logs", "red")[0][7] == 1, 20, "the truncation")
    result = target.cli("log", "copy", "red", "--from", source.endpoints).ok()
    check("the offsets differ" in result.text, f"no warning: {result}")
    equal([r["value"] for r in target.read("--log", "red")], ["kept"], "the copy")


def check_uses_refused(client: Driver, status: str) -> list[int]:
    """Returns the seqs of the plain appends between them."""
    seqs = []
    for what, items in FIRST_USES.items():
        text = refused(client, status, what, *items)
        check(re.search("upgrade|install this version", text), f"{what} has no advice: {text}")
        seqs.append(appended(client, put()))
    return seqs


@pytest.mark.long
def test_an_old_member_ignores_no_new_field(t: Test) -> None:
    c, seqs = release(t, OLD).cluster(1), []
    for language in LANGUAGES:
        for session in (None, language):
            client = two_logs(Driver(t, language, c.endpoints, session=session))
            seqs += check_uses_refused(client, "INVALID_ARGUMENT")
        refused(client, "INVALID_ARGUMENT", "a condition", put(), "if:x6e:0,log=blue")
        equal([(row[0], row[5]) for row in read(client)], [(seq, "-") for seq in seqs], "the log")
        Jobs(Logs(t, c[1]), "red", language).create()
        client.call("worker", language)
        client.call("take", 1, WAIT_MS)
        client.call("open", offset=0)
        for command in (("next", 1), ("release", 1000)):
            check(client.status(*command) != "OK", f"{command[0]} fails in {language}")
            equal(client.value("cause"), ("unknown-field",), f"{command[0]} in {language}")
        for command in (("timers",), ("cancel-timer", 1)):
            equal(client.status(*command), "UNIMPLEMENTED", f"{command[0]} in {language}")
        equal(client.value("log-timers", "red"), (0, 0, 0), "the figures of timers")


@pytest.mark.long
def test_a_mixed_cluster_refuses_until_its_last_upgrade(t: Test) -> None:
    c, seqs = mixed(t, 2), []
    clients = [two_logs(Driver(t, language, c[2].address, fixed=1)) for language in LANGUAGES]
    for leader, status in (("3", "INVALID_ARGUMENT"), ("1", "FAILED_PRECONDITION")):
        change(c, "lead", leader)
        for client in clients:
            seqs.append(appended(client, put()))  # moves its stream to this leader
            seqs += check_uses_refused(client, status)
    for language in LANGUAGES:
        client = Driver(t, language, ",".join(node.address for node in reversed(c.nodes)))
        client.call("use", "red")
        equal(([row[0] for row in read(client, offset=1)], client.rows("timers")), (seqs[1:], []),
              f"reads in {language} that begin at the old member")
    install(c[3], current(t))
    takes_part(c, c[3])
    for client in clients:
        use_all(client)
    c.cli("verify").ok()
