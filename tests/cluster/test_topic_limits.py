"""Tests that both ports refuse the same records, by the settings of their topic."""

import time

import kafka_wire as wire
from harness import equal
from kafka_clusters import connect, kafka_cluster
from kafka_codecs import ZSTD
from kafka_transactions import Producer
from kafka_wire import INVALID_RECORD, PAST, TOO_LARGE, Record
from python_client import PYTHON
from test_kafka_settings import NEVER, RESET, alter, describe, resource, values

INVALID_TIMESTAMP = 32
AFTER = "message.timestamp.after.max.ms"
MINUTE_MS = 60_000


def now_ms():
    return time.time_ns() // 1_000_000


def takes(c, topic, time_ms, partition=0):
    """Returns true if both ports store a record with that time, and false if neither does."""
    error = connect(c).produce(topic, wire.batch([Record(b"k", b"v", (), time_ms)]), partition)[0]
    line = f'{{"key": "k", "value": "v", "event_time_ms": {time_ms}}}\n'
    result = c.cli("--log", f"{topic}#{partition:d}", "append", "--format",
                   "json", "--file", "-", stdin=line.encode())
    if error:
        equal(error, INVALID_TIMESTAMP, "the error")
        result.fails("INVALID_ARGUMENT", "message.timestamp.")
    else:
        result.ok()
    return not error


def test_the_limits_for_times_hold(t):
    c = kafka_cluster(t)
    k = connect(c).create("usual", 2).create("old", message_timestamp_difference_max_ms=MINUTE_MS)
    k.create("strict", message_timestamp_after_max_ms=MINUTE_MS,
             message_timestamp_before_max_ms=MINUTE_MS)
    c.cli("log", "create", "plain").ok()
    times = (PAST, now_ms() - 10 * MINUTE_MS, now_ms(), now_ms() + 10 * MINUTE_MS, now_ms() * 2)
    equal({topic: "".join("-+"[takes(c, topic, ms, topic == "usual" and 1)] for ms in times)
           for topic in ("usual", "strict", "old", "plain")},
          {"usual": "++++-", "strict": "--+--", "old": "--+--", "plain": "+++++"}, "the results")
    equal([values(x)[AFTER] for x in describe(k, "usual", "plain")], ["3600000", NEVER], "reports")
    equal(k.produce("strict", wire.batch([Record(b"k", b"v", (), -1)]))[0], 0, "no time")
    equal((k.set("usual", **{AFTER: NEVER}), takes(c, "usual", times[-1])), (0, True), "no limit")
    equal((alter(k, resource("usual", (AFTER, RESET, None))), takes(c, "usual", times[-1])),
          ([0], False), "the default")


def test_the_limits_of_the_defaults_hold_and_stay(t):
    c = kafka_cluster(t, 1, ["--topic-defaults", "message.timestamp.before.max.ms=1h"])
    connect(c).create("a")
    c.stop()
    c[1].extra = [x for x in c[1].extra if "timestamp" not in x and x != "--topic-defaults"]
    c.start().ready()
    equal((takes(c, "a", PAST), connect(c).settings("a")[1]),
          (False, {"message.timestamp.before.max.ms": "3600000"}), "the limit")


def test_a_copy_takes_all_records_and_then_the_limits(t):
    c = kafka_cluster(t)
    k = connect(c).create("a", 2)
    for partition in 0, 1:
        k.write("a", [Record(None, b"v", (), PAST, 0, partition)])
    equal(k.set("a", cleanup_policy="compact", message_timestamp_before_max_ms=MINUTE_MS), 0,
          "the new rules")
    c.cli("topic", "copy", "b", "--from", c.endpoints, "--from-topic", "a").ok()
    equal([k.read("b", 0, p) for p in (0, 1)], [k.read("a", 0, p) for p in (0, 1)], "the records")
    equal([takes(c, "b", ms, 1) for ms in (PAST, now_ms(), now_ms() * 2)], [False, True, False],
          "the limits of the copy")


def test_native_appends_obey_the_settings_of_a_topic(t):
    c = kafka_cluster(t)
    k = connect(c).create("small", max_message_bytes=500)
    k.create("stamped", message_timestamp_type="LogAppendTime")
    for topic, policy in ("keys", "compact"), ("windows", "compact,delete"):
        k.create(topic, cleanup_policy=policy)
        equal(k.produce(topic, wire.batch([Record(None, b"v")]))[0], INVALID_RECORD, "no key")
        for options in (), ("--delay", "1h"):
            c.cli("--log", topic, "append", "--file", "-", *options, stdin=b"k\tv\n\tv\n").fails(
                "INVALID_ARGUMENT", "without a key")
    c.cli("--log", "small", "append", "k", "v" * 500).fails("INVALID_ARGUMENT", "max.message.bytes")
    c.cli("--log", "small", "append", "--file", "-", stdin=b"k\t%b\n" % (b"v" * 400) * 9).ok()
    c.cli("--log", "stamped", "append", "k", "v", "--time", "now").fails("LogAppendTime")
    c.cli("--log", "stamped", "append", "k", "v").ok()


def test_the_limit_of_a_batch_counts_its_compressed_bytes(t):
    c = kafka_cluster(t)
    k = connect(c).create("usual", 2).create("kafka", max_message_bytes=1048588)
    k.create("bounded", max_decompressed_message_bytes=1000)

    def errors(topic, size, partition=0):
        return [k.produce(topic, wire.batch([Record(b"k", bytes(size))], codec), partition)[0]
                for codec in (ZSTD, 0)[:1 if size > 2000 else 2]]

    equal([errors("usual", 2 << 20, 1), errors("kafka", 10 << 20), errors("kafka", (10 << 20) + 1),
           errors("bounded", 900), errors("bounded", 1001)],
          [[0], [0], [TOO_LARGE], [0, 0], [INVALID_RECORD, 0]], "the errors")
    equal(len(c.cli("--log", "usual#1", "read").ok().json), 1, "the records of a native reader")


def test_no_stray_transaction_ends_the_conditions_of_a_log(t):
    c = kafka_cluster(t)
    k = connect(c).create("chosen", cleanup_policy="compact", replog_transactions="false")
    for log in "locks", "changed":
        c.cli("log", "create", log).ok()
    c.cli("log", "create", "events", "--no-kv").ok()
    equal(k.set("changed", cleanup_policy="compact"), 0, "the policy")
    p = Producer(k).init()
    for log in "locks", "changed", "chosen":
        equal(p.try_produce(log, "k=v"), INVALID_RECORD, f"a transaction in {log}")
        c.cli("--log", log, "append", "lock", "me", "--if-absent", "--ttl", "1h").ok()
    p.abort().write("events", "k=v").abort()
    seq = c.cli("log", "list", "events").ok().json[0]["last_seq"]
    c.cli("--log", "events", "append", "", "v", "--if-seq", seq).ok()
    c.cli("--log", "events", "append", "", "v", "--if-seq", seq).fails("ABORTED")


PIPELINE = """
import sys, replog
with replog.Client(sys.argv[1]) as client:
    log = client.log("keys")
    keys = [b"" if i % 3 == 1 else b"%d" % i for i in range(9)]
    for future in [log.submit(replog.put(key, b"v")) for key in keys]:
        print(error.status if (error := future.exception()) else "OK")
"""


def test_a_refused_record_fails_no_other_append(t):
    c = kafka_cluster(t)
    k = connect(c).create("keys", cleanup_policy="compact")
    equal(t.run(*PYTHON, "-c", PIPELINE, c.endpoints).ok().out.split(),
          [b"OK", b"INVALID_ARGUMENT", b"OK"] * 3, "the results")
    equal([int(r.key) for r in k.read("keys")], [0, 2, 3, 5, 6, 8], "the records")
