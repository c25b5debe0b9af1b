"""Tests Kafka's transactions, and their feature level, with the programs of releases."""

import pathlib
import re

from harness import check, equal, wait
from kafka_clusters import connect, kafka_cluster
from kafka_transactions import Producer
from operations import change, takes_part
from test_extras import check_refusal
from test_programs import old_node_modules
from versions import current, for_releases, install, lines_of

LEVEL, UNSUPPORTED_VERSION = 15, 35
PYTHON = """import sys, replog
with replog.Client(sys.argv[1]) as client:
    for r in (*client.log("a").read(), *client.log("a").scan()):
        print(r.value.decode())"""
NODE = """import { Client } from "replog";
const client = new Client(process.argv[2]);
for await (const r of client.log("a").read()) console.log(`${r.value}`);
await client.close();"""


def with_gaps(t, **settings):
    """Returns a cluster whose topic a has the values 0 and 2, and its open producer."""
    c = kafka_cluster(t)
    p = Producer(connect(c).create("a", **settings)).init().write("a", "k=0").commit()
    return c, p.write("a", "k=1").abort().write("a", "l=2").commit().write("a", "l=3")


@for_releases(min_level=4, is_long=True)
def only_committed_records_reach_the_clients_of(t, old):
    c, p = with_gaps(t, cleanup_policy="compact")
    cli = old.client_of(c).cli
    cli("--log", "a", "consumer", "create", "x").ok()
    for command in ("read", "read --markers", "read --node", "read --consumer x", "scan"):
        got = cli("--log", "a", *command.split()).ok().json
        equal([r["value"] for r in got if r.get("key")], ["0", "2"], command)
    equal(old.python(PYTHON, c.endpoints), [*"0202"], "the values in Python")
    pathlib.Path(t.dir, "node_modules").symlink_to(old_node_modules(t, old))
    (program := pathlib.Path(t.dir, "main.mjs")).write_text(NODE)
    equal(lines_of(t.run("node", program, c.endpoints)), ["0", "2"], "the values in Node")
    cli("--log", "a", "append", "m", "4").ok()
    cli("--log", "a", "get", "m", call_ms=1000).fails('transaction "t"')
    reason = "DEADLINE_EXCEEDED" if old.name == "0_4" else 'transaction "t"'  # 0.4 omits failures
    cli("--log", "a", "read", call_ms=11000).fails(reason)
    p.abort()
    if old.has_transactions:
        cli("log", "copy", "b", "--from", c.endpoints, "--from-log", "a").ok()
        equal([r["offset"] for r in c.read("--log", "b")], [0, 2, 4], "the copy")
    elif old.name != "0_4":  # which cannot copy
        cli("log", "copy", "b", "--from", c.endpoints, "--from-log", "a").fails("differ")


@for_releases(min_level=LEVEL, is_long=True)
def transactions_in_a_plain_log_with_keys_go_on_with(t, old):
    c = old.cluster(1, kafka=True)
    c.cli("log", "create", "a").ok()
    install(c[1], current(t))
    p = Producer(connect(c)).init().write("a", "k=0").commit().write("a", "k=1").abort()
    p.write("a", "l=2")
    install(c[1], old)
    p.k = connect(c)
    p.write("a", "m=3").commit()
    equal([r["value"] for r in c.cli("--log", "a", "scan").ok().json if "key" in r],
          ["0", "2", "3"], "the values")


@for_releases(min_level=10, max_level=LEVEL - 1)
def the_first_transactional_id_ends_the_backups_of(t, old):
    c, path = kafka_cluster(t), f"{t.dir}/backup"
    p, cli = Producer(connect(c).create("a")), old.client_of(c).cli
    cli("backup", path).ok()
    check(c.status()["feature_level"] < LEVEL, "the level has risen without a transaction")
    p.init().write("a", "k=0").abort()
    equal((c.status()["feature_level"], cli("--log", "a", "read").ok().json), (LEVEL, []),
          "the level and the records")
    check_refusal(cli("backup", path))
    t.run(old.replog, "backup", "verify", path).ok()
    check_refusal(cli("backup", path, "--follow"))
    c.cli("backup", path).ok()
    check_refusal(t.run(old.replog, "backup", "verify", path))
    check_refusal(t.run(old.replog, "restore", path, "--dir", f"{t.dir}/old", "--id", 1))
    c[1].kill()
    check_refusal(t.run(old.replogd, *c[1].argv()[1:]))


@for_releases(min_level=10, max_level=LEVEL - 1, is_long=True)
def transactions_and_their_gaps_wait_for_the_last_member_of(t, old):
    (source, _), c = with_gaps(t), old.cluster(3, kafka=True)
    copy = ("log", "copy", "a", "--from", source.endpoints)
    c.cli(*copy).fails("FAILED_PRECONDITION", "aborted records need version 0.7")
    for node in c.nodes[:2]:
        install(node, current(t))
        takes_part(c, node)
    change(c, "lead", 1)
    c.cli(*copy, at=c[1]).fails("FAILED_PRECONDITION", "aborted records", "member 3")
    reply = Producer(connect(c)).call("InitProducerId", 1, transaction_timeout_ms=1000)
    equal(reply.error_code, UNSUPPORTED_VERSION, "the refusal of a producer")
    wait(lambda: re.search("InitProducerId.*member 3", c[1].log()), 10, "the reason in the log")
    equal(connect(c).offset("a"), (0, 1), "the end of the copy")
    install(c[3], current(t))
    takes_part(c, c[3])
    c.cli(*copy).ok()
    equal([r["offset"] for r in old.client_of(c).read("--log", "a")], [0, 2], "the copy")
    check_refusal(old.client_of(c).cli("backup", f"{t.dir}/backup"))
