"""Tests `replog read` of a compacted partition. test_conformance_kept.py has the libraries."""

import json
import random
import subprocess

from harness import becomes, check, equal, sound, spawn
from kafka_clusters import connect, consumed, kafka_cluster
from kafka_codecs import ZSTD
from kafka_kept import Table
from kafka_transactions import Producer


def wait_for_trim(c):
    becomes(lambda: c.cli("log", "list", "a").ok().json[0]["records"], 0, 60, "the trim")


def test_a_read_with_the_option_equals_that_of_kcat(t):
    c = kafka_cluster(t)
    p = Producer(connect(c).create("a", cleanup_policy="compact", max_compaction_lag_ms=1)).init()
    p.write("a", "k=old gone=1 k=good").commit()
    p.write("a", "k=aborted new=aborted").abort()
    p.write("a", "gone z=last").commit()
    wait_for_trim(c)
    p.write("a", "k=open")

    def records():
        got = c.cli("--log", "a", "read").ok()
        equal(got.err, b"", "the warnings")
        return [(r["offset"], r["key"], r.get("value")) for r in got.json]

    becomes(records, [(2, "k", "good"), (5, "gone", None), (6, "z", "last")], 20, "the records")
    equal(consumed(c, "a", "-f", "%o ").split(), ["2", "5", "6"], "the offsets of kcat")
    for options in [], ["--node"]:
        equal(c.cli("--log", "a", "read", "--no-kept", *options).ok().json, [], "no kept records")
    c.cli("--log", "a", "read", "--markers").fails("OUT_OF_RANGE", "kept records")
    for options in [], ["--hold"], ["--shared"]:
        c.cli("--log", "a", "consumer", "create", "c", *options).fails("is compacted", "--from")
    c.cli("--log", "a", "read", "--kept", "--from-offset", 9).fails("does not exist yet")
    equal(c.cli("--log", "a", "read", "--kept", "--to", 5).rc, 2, "the status with --to")
    equal(c.cli("read", "--kept").rc, 2, "the status in the default log")


def test_a_read_outlasts_compactions_and_leaders(t, n_keys=30_000):
    """The reader stalls at its full pipe, while the records that it has not read change."""
    c = kafka_cluster(t, 3)
    table = Table(c, "a")

    def write(keys):
        for i in range(0, len(keys), 1000):
            table.write(keys[i:i + 1000], ZSTD, lambda: b"%1000d" % random.getrandbits(60))

    write(range(n_keys))
    wait_for_trim(c)
    reader = spawn([t.replog, "-e", c.endpoints, "--json", "--log", "a", "read"],
                   stdout=subprocess.PIPE)
    got = [json.loads(reader.stdout.readline()) for _ in range(100)]
    write(random.sample(range(n_keys), n_keys // 3))
    for node in c.nodes:  # one serves the read, and one leads
        node.kill()
        node.start()
        c.ready()
        got += [json.loads(reader.stdout.readline()) for _ in range(n_keys // 10)]
    wait_for_trim(c)
    got += map(json.loads, reader.stdout)
    check(reader.wait(30) == 0, "the read has failed")
    sound(all(a["offset"] < b["offset"] for a, b in zip(got, got[1:])), "offsets do not ascend")
    last = {r["key"].encode(): (r["offset"], r["value"].encode()) for r in got}
    sound(last == {r.key: (r.offset, r.value) for r in table.kept()}, "the last values differ")


def test_a_compaction_passes_a_stalled_reader(t, n_keys=30_000):
    c = kafka_cluster(t)
    table = Table(c, "a")
    equal(connect(c).set("a", max_compaction_lag_ms=3_600_000), 0, "ending the compaction")
    for first in range(0, n_keys, 1000):
        table.write(range(first, first + 1000), ZSTD, lambda: b"." * 1000)
    reader = spawn([t.replog, "-e", c.endpoints, "--json", "--log", "a", "read"],
                   stdout=subprocess.PIPE)
    got = [json.loads(reader.stdout.readline())]
    equal(connect(c).set("a", max_compaction_lag_ms=1), 0, "starting the compaction")
    wait_for_trim(c)
    got += map(json.loads, reader.stdout)
    check(reader.wait(30) == 0, "the read has failed")
    equal([r["offset"] for r in got], [*range(n_keys)], "the offsets")
    check(got[0]["seq"] and not got[-1]["seq"], "the compaction has not passed the reader")
