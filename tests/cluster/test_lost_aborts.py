"""Tests a leader whose store lacks the entry of an abort, before its scrub has found that."""

import pathlib
import struct

import pytest
from harness import becomes, equal, wait
from kafka_clusters import add_port, connect, kafka_cluster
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
