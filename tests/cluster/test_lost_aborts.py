"""Tests stores that lack the entry of an abort."""

import pathlib
import random
import struct

import pytest
from harness import becomes, check, equal, wait
from kafka_clusters import add_port, bootstrap, connect, kafka_cluster
from kafka_transactions import Producer
from many_logs import carry
from named_logs import SMALL_WAL, Logs
from operations import restored
from test_gaps import without


@pytest.mark.parametrize("loses_abort", [False, True])
def test_an_aborted_record_replaces_no_committed_one(t, loses_abort):
    c, path = kafka_cluster(t, 1, SMALL_WAL), pathlib.Path(t.dir, "backup")
    p = Producer(connect(c).create("a", cleanup_policy="compact")).init()
    p.write("a", "k=good").commit()
    p.write("a", "k=aborted").abort()
    p.write("a", "z=last").commit()
    c.cli("--log", "a", "get", "z").ok()
    (logs := Logs(t, c[1])).create("busy")
    carry(logs, c[1], logs.put("", b"k"))
    c.cli("backup", path).ok()
    if loses_abort:
        path = without(path, b"q" + struct.pack(">Q", logs.info("a").id))
    new, _ = restored(t, path, "restored", "--accept-gaps")
    new[1].stop()
    new[1].extra = ["--scrub-start-ms", "3600000"]
    add_port(new[1]).start()
    new.ready()

    def untrimmed():
        return new.cli("log", "list", "a").ok().json[0]["records"]

    equal(connect(new).set("a", max_compaction_lag_ms=1), 0, "starting the compaction")
    if loses_abort:
        wait(lambda: "wrong number of transactions" in new[1].log(), 20, "the refusal to compact")
        equal(untrimmed(), 3, "the records in blocks")
        new.cli("--log", "a", "read", "--kept").fails()
    else:
        becomes(untrimmed, 0, 20, "the records in blocks")
        equal([r["value"] for r in new.cli("--log", "a", "read", "--kept").ok().json],
              ["good", "last"], "the committed records")
    equal(new.cli("--log", "a", "get", "k").ok().json[0]["value"], "good", "the key")


def test_a_log_that_is_derived_from_its_runs_commits_no_aborted_record(t):
    c = kafka_cluster(t, 1, SMALL_WAL)
    p = Producer(connect(c).create("a")).init()
    good, aborted = (random.randbytes(5000).hex() for _ in range(2))  # too large for a table
    p.write("a", f"k={aborted}").abort()
    p.write("a", f"k={good}").commit()
    (logs := Logs(t, c[1])).create("busy")
    carry(logs, c[1], logs.put("", b"k"))
    c.stop()
    for table in pathlib.Path(c[1].dir).glob("store/*.sst"):
        table.unlink()
    text = t.run(t.replog, "recover", c[1].dir, "--accept-gaps", timeout=90).ok().text
    check("log a, the outcomes of its transactions" in text, text)
    c.start().leader()
    equal(c.cli("--log", "a", "read").fails("wrong number of transactions").json, [], "the records")
    c.cli("--log", "a", "get", "k").fails()
    result = t.run("kcat", "-b", bootstrap(c), "-C", "-e", "-q", "-t", "a",
                   "-X", "isolation.level=read_uncommitted").ok()
    equal(result.out.decode().split(), [aborted, good], "the records that the advice copies")
