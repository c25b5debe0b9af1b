"""Tests `replog topic produce`, `consume` and `get`."""

import json
import pathlib
import re
import resource
import signal
import subprocess

import pytest

from harness import becomes, check, equal, needs, spawn, wait
from kafka_clusters import ODD, connect, kafka_cluster, kcat
from kafka_transactions import Producer
from kafka_wire import PAST, Record, batch, numbered
from test_large_records import has_sanitizer
from topic_commands import JAVA, compact, consume, fetch_all, produce_lines, start


def test_keys_are_placed_as_by_the_java_client(t):
    c = kafka_cluster(t)
    k = connect(c).create("a", 7).create("b", 7)
    produce_lines(c, "a", (f"{key}\tv" for key in JAVA)).ok()
    equal({r.key.decode(): r.partition for r in fetch_all(k, "a")}, JAVA, "the partitions")
    for offset in range(2):
        equal(c.cli("topic", "produce", "b", "abc", "v").ok().json,
              [{"partition": JAVA["abc"], "offset": offset}], "the place")


def test_produce_has_the_rules_of_the_port(t):
    c = kafka_cluster(t)
    k = connect(c).create("a", 2, cleanup_policy="compact", max_message_bytes=100)
    for size in (31, 32):
        equal((c.cli("topic", "produce", "a", "k", "v" * size).rc,
               k.produce("a", batch([Record(b"k", b"v" * size)]))[0] != 0),
              (size == 32, size == 32), f"the refusals of {size} bytes")
    c.cli("topic", "produce", "a", "v").fails("needs a key")
    produce_lines(c, "a", ["k\t" + "v" * 32]).fails("line 1", "max.message.bytes", "--skip 0")
    for field in ('"log":"b"', '"ttl_ms":5', '"delay_ms":5', '"if":{"key":"k","seq":0}'):
        line = '{"key":"k","value":"",%s}' % field
        produce_lines(c, "a", [line], "--format=json").fails("remove")
    c.cli("topic", "produce", "a", "k", "v", "--partition", 2).fails("no partition 2")
    c.cli("topic", "produce", "b", "v").fails("no topic b")
    equal(len(fetch_all(k, "a")), 2, "the accepted records")
    k.create("b", message_timestamp_type="LogAppendTime")
    c.cli("topic", "produce", "b", "v", "--time", PAST).ok()
    check(consume(c, "b")[0].time == k.read("b")[0].time > PAST, "the time of the append")


def test_consume_shows_the_records_of_the_port_and_produce_takes_them(t):
    c = kafka_cluster(t)
    k = connect(c).create("a", 5).create("b")
    for p in range(5):
        k.write("a", [r._replace(partition=p) for r in ODD], codec=p)
    equal(k.cut("a", 3, 1), (0, 3), "DeleteRecords")
    equal(consume(c, "a"), fetch_all(k, "a"), "the records")
    equal(consume(c, "a", "--since", PAST + 1), [r for r in fetch_all(k, "a") if r.offset >= 12],
          "the records since a time")
    equal(consume(c, "a", "--since", "now"), [], "the records since now")
    equal(t.run(t.replog, "-e", c.endpoints, "topic", "consume", "a", "--partition", 4, "--offset",
                9, "--limit", 1).ok().out, b"4\t9\tPUT\th\trepeated\n", "one record")
    for offset in (2, 15):
        c.cli("topic", "consume", "a", "--partition", 1, "--offset", offset).fails("start, 3")
    export = c.cli("topic", "consume", "a", "--partition", 0).ok().out
    c.cli("topic", "produce", "b", "--file", "-", "--format", "json", stdin=export).ok()
    equal(k.read("b"), ODD, "the imported records")


def test_get_finds_the_latest_value_in_any_partition(t):
    c = kafka_cluster(t)
    for name in ("compact", "delete"):
        def get(*args):
            found = c.cli("topic", "get", name, *args).ok().json[0]
            return found["value"], found["partition"], found["other_partitions"]

        k = connect(c).create(name, 3, cleanup_policy=name)
        for p, time in enumerate((2, 3, 1)):
            pairs = [(b"k", b"old"), (b"k", b"%d" % p), (b"gone", b"v"), (b"gone", None),
                     (b"once", b"" if p == 0 else None)]
            k.write(name, [Record(*pair, (), PAST + time, i, p) for i, pair in enumerate(pairs)])
        equal([get("k"), get("k", "--partition", 2), get("once", "--partition", 0)],
              [("1", 1, [0, 2]), ("2", 2, []), ("", 0, [])], f"the values with {name}")
        c.cli("topic", "get", name, "once").fails("value in partition 0", "later tombstone")
        c.cli("topic", "get", name, "gone").fails("NOT_FOUND")
        c.cli("log", "delete", f"{name}#1").ok()
        c.cli("topic", "get", name, "k").fails("no log|partition")


def test_kept_records_and_keys_of_librdkafka_are_found(t):
    c = kafka_cluster(t)
    k = connect(c).create("a", 3, cleanup_policy="compact")
    kcat(c, "-P", "-t", "a", "-K:", stdin="".join(f"{i % 9}:{i}\n" for i in range(27))).ok()
    compact(c, "a")
    becomes(lambda: len(fetch_all(k, "a")), 9, 20, "the kept records")
    c.cli("topic", "produce", "a", "new", "v").ok()
    equal(consume(c, "a"), fetch_all(k, "a"), "the records")
    equal([c.cli("topic", "get", "a", i).ok().json[0]["value"] for i in range(9)],
          [str(i) for i in range(18, 27)], "the values")


def test_only_committed_records_are_shown(t):
    c = kafka_cluster(t)
    for name in ("compact", "delete"):
        p = Producer(connect(c).create(name, cleanup_policy=name), name).init()
        p.write(name, "k=0").abort().write(name, "k=1").commit().write(name, "k=2").abort()
        p.write(name, "k=3")
        equal([(r.offset, r.value) for r in consume(c, name)], [(1, b"1")], "the stable records")
        equal(c.cli("topic", "get", name, "k").ok().json[0]["value"], "1", "the value")
        c.cli("topic", "produce", name, "other", "4").ok()
        p.abort()
        equal([r.offset for r in consume(c, name)], [1, 4], "the offsets")


def test_follow_survives_a_failover_and_finds_new_partitions(t):
    c = kafka_cluster(t, 3, ["--kafka-spread-reads", "on"])
    connect(c).create("a")
    out = pathlib.Path(t.dir, "out")
    process = spawn([t.replog, "-e", c.endpoints, "topic", "consume", "a", "--follow"],
                    stdout=out.open("w"), stderr=subprocess.PIPE)
    c.cli("topic", "produce", "a", "x").ok()
    becomes(out.read_text, "0\t0\tPUT\t\tx\n", 20, "the first record")
    c.leader().kill()
    c.cli("topic", "set", "a", "--partitions", 3).ok()
    c.cli("topic", "produce", "a", "y", "--partition", 2).ok()
    becomes(out.read_text, "0\t0\tPUT\t\tx\n2\t0\tPUT\t\ty\n", 20, "both records")
    process.send_signal(signal.SIGSTOP)
    equal((k := connect(c)).delete("a"), 0, "DeleteTopics")
    k.create("a", 3).write("a", numbered(9))
    process.send_signal(signal.SIGCONT)
    check(b"NOT_FOUND" in process.communicate(timeout=20)[1], "the deletion ends the command")
    equal(out.read_text().count("\n"), 2, "the printed records")


def test_consume_reports_that_it_was_overtaken(t):
    c = kafka_cluster(t)
    k = connect(c).create("a")
    produce_lines(c, "a", ["v" * 600_000] * 4).ok()
    process = start(c, "consume", "a")
    first = process.stdout.read(1)  # the full pipe now holds the command
    equal(k.cut("a", 3), (0, 3), "DeleteRecords")
    out, err = process.communicate(timeout=20)
    equal(([json.loads(line)["offset"] for line in (first + out).splitlines()], process.returncode),
          ([0, 3], 1), "the offsets and the exit status")
    check(b"offsets 1 to 2" in err and b"OUT_OF_RANGE" in err, f"the report: {err}")


def test_an_interrupted_file_continues_in_many_partitions(t):
    c = kafka_cluster(t, 3)
    connect(c).create("a", 1200)
    lines = [f"{i % 5000}\t{i}" for i in range(60_000)]
    (file := pathlib.Path(t.dir, "lines")).write_text("\n".join(lines))
    seq, leader = c.status()["commit_seq"], c.leader()
    process = start(c, "produce", "a", "--file", file)
    wait(lambda: c.status()["commit_seq"] > seq + 100, 20, "the first records")
    leader.kill()
    process.send_signal(signal.SIGINT)
    skip = re.search(rb"safe to continue with --skip (\d+)", process.communicate(timeout=30)[1])
    equal(produce_lines(c, "a", lines, "--skip", int(skip[1])).ok().json,
          [{"records": len(lines) - int(skip[1]), "lines": len(lines)}], "the rest")
    equal([int(r.value) for r in sorted(consume(c, "a"), key=lambda r: int(r.key))],
          sorted(range(len(lines)), key=lambda i: i % 5000), "the values of each key")
    equal(c.cli("topic", "get", "a", 7).ok().json[0]["value"], "55007", "the last value")


@pytest.mark.parametrize("topic", ["a", "a" * 120], ids=["short_name", "long_name"])
def test_a_wide_topic_needs_few_appends(t, topic):
    c = kafka_cluster(t)
    connect(c).create(topic, 1000)
    seq = c.status()["commit_seq"]
    produce_lines(c, topic, (f"{i}\t{i}" for i in range(20_000))).ok()
    n_parts = c.status()["commit_seq"] - seq - 20_000  # each part has a COMMIT
    check(n_parts < (3000 if topic == "a" else 16_000), f"the lines have become {n_parts} parts")
    c[1].kill()
    c[1].start()
    c.ready()
    equal(sorted(int(r.value) for r in fetch_all(connect(c), topic)), [*range(20_000)],
          "the records")


def test_large_values_are_read_into_the_same_memory(t):
    c = kafka_cluster(t)
    needs(not has_sanitizer(t), "a sanitizer replaces malloc")
    connect(c).create("a")
    values = [f"{i:02}" * 100_000 for i in range(60)]
    produce_lines(c, "a", (f"k\t{value}" for value in values)).ok()
    faults = []
    for n in (20, 60):
        before = resource.getrusage(resource.RUSAGE_CHILDREN).ru_minflt
        result = t.run(t.replog, "-e", c.endpoints, "topic", "consume", "a", "--limit", n).ok()
        faults.append(resource.getrusage(resource.RUSAGE_CHILDREN).ru_minflt - before)
        check(result.out.decode() == "".join(f"0\t{i}\tPUT\tk\t{values[i]}\n" for i in range(n)),
              "the output")
    check(faults[1] - faults[0] < 40 * 200_000 // 4096, f"page faults: {faults}")
