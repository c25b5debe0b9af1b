"""Tests the records and topics of the port for Kafka's clients."""

import json
import re
import socket
import subprocess
import time

import kafka_wire as wire
from harness import becomes, check, equal, free_hundred, free_port, hold_ports, sound, spawn, wait
from http_port import metric
from kafka_clusters import (ODD, add_port, bootstrap, connect, consumed, debian_python,
                            kafka_cluster, kcat, lines)
from kafka_wire import PAST, Connection, Record, batch, numbered
from small_disks import healthy_disk

HOUR_MS, WEEK_MS = 3_600_000, 7 * 86_400_000


def logs_of(c):
    return {log["name"]: log for log in c.cli("log", "list").ok().json}


def ports_of(node):
    out = node.test.run("ss", "-Htlnp").ok().out.decode()
    return sorted(int(port) for port in re.findall(rf":(\d+) .*pid={node.pid},", out))


def test_the_port_is_closed_unless_it_is_configured(t):
    c = t.cluster(1)
    equal(ports_of(node := c[1]), [node.port], "the ports by default")
    c.stop()
    result = t.run(*node.argv(), "--kafka-advertise", "127.0.0.1:1")
    check(result.rc and "needs --kafka-listen" in result.text, result)
    add_port(node).extra += ["--kafka-advertise", "kafka.invalid:19092"]
    c.start().ready()
    equal(ports_of(node), sorted([node.port, node.kafka_port]), "the ports with the option")
    equal(connect(c).metadata(), ({1: ("kafka.invalid", 19092)}, 1, {}), "the metadata")


def test_the_health_names_a_member_without_the_port(t):
    healthy_disk(t)
    c = t.cluster(3, start=False, http=True, calm=True)
    for node in c.nodes[:2]:
        add_port(node)
    c.start().ready()
    wait(lambda: "Member 3 has no Kafka port" in str(c.status()["health"]), 20, "the warning")
    k = Connection(c[1].kafka_port)
    becomes(lambda: sorted(k.metadata()[0]), [1, 2], 10, "the brokers")
    equal(metric(c[1], "kafka_connections"), 1, "the metric of connections")


def dev_command(t, base, port):
    return [t.replog, "dev", f"--dir={t.dir}/dev", f"--base-port={base}", f"--kafka-port={port}"]


def test_dev_reports_a_port_in_use(t):
    with socket.create_server(("127.0.0.1", port := free_port())):
        t.run(*dev_command(t, free_hundred(), port)).fails("change --kafka-port")


def test_dev_gives_each_member_a_port(t):
    base = free_hundred()
    ports = [base + 11, base + 12, base + 13]
    check(hold_ports(f"kafka-{base}", ports), "the ports are free")
    dev = spawn(dev_command(t, base, ports[0]), stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
    check(dev.stdout.readline().startswith(b"ready leader="), "dev is ready")
    brokers = {i + 1: ("127.0.0.1", port) for i, port in enumerate(ports)}
    for port in ports:
        wait(lambda p=port: Connection(p).metadata()[0] == brokers, 10, f"the brokers at {port}")
    dev.terminate()
    equal(dev.wait(wire.WAIT_S), 0, "the exit status of dev")


def test_both_protocols_have_the_same_records(t):
    c = kafka_cluster(t)
    k = connect(c).create("odd")
    k.write("odd", ODD)
    equal(k.read("odd"), ODD, "the fetched records")
    native = c.read("--log", "odd")
    equal([(r["offset"], r["event_time_ms"]) for r in native], [(r.offset, r.time) for r in ODD],
          "the offsets and times")
    equal([(r["op"], r["key"], r.get("value"), "empty_key" in r, "null_value" in r)
           for r in native[:7]],
          [("PUT", "", "no key", False, False), ("PUT", "", "empty key", True, False),
           ("DELETE", "no value", None, False, False), ("PUT", "empty value", "", False, False),
           ("PUT", "", "", False, True), ("PUT", "", "", True, False), ("PUT", "", "", True, True)],
          "the keys and values")
    equal([[(h["name"], h["value"]) for h in r["headers"]] for r in native[10:12]],
          [[("b", "1"), ("a", "2"), ("b", "3")], [("null", None)]], "the headers")

    c.cli("log", "create", "native").ok()
    c.cli("--log", "native", "append", "--file", "-", "--format", "json",
          stdin="\n".join(map(json.dumps, native)).encode()).ok()
    c.cli("--log", "native", "append", "plain", "v").ok()
    time_ms = c.read("--log", "native")[-1]["time_us"] // 1000
    equal(k.read("native"), [*ODD, Record(b"plain", b"v", (), time_ms, len(ODD))],
          "the appended records")


def test_kcat_creates_a_topic_and_uses_each_codec(t):
    c = kafka_cluster(t)
    kcat(c, "-P", "-t", "new", "-K:", "-Z", "-H", "a=1", "-H", "a=2",
         stdin="k:v\n:no key\nno value:\n").ok()
    equal(consumed(c, "new", "-f", r"%o %K %S %h\n"),
          "0 1 1 a=1,a=2\n1 -1 6 a=1,a=2\n2 8 -1 a=1,a=2\n", "offsets, sizes and headers")
    for codec in wire.CODECS:  # librdkafka does not compress unless certain versions are offered
        result = kcat(c, "-P", "-t", "new", "-z", codec, "-d", "msg", "-X", "linger.ms=60000",
                      "-X", "batch.num.messages=200", stdin=lines(200)).ok()
        check(re.search(rf"Produce MessageSet .*, {codec}\)", result.text), result)
    equal(consumed(c, "new", "-o", 3), lines(200) * 4, "the lines of kcat")
    equal([r["value"] for r in c.read("--log", "new", "--from-offset", "3")],
          lines(200).splitlines() * 4, "the values of replog")


def test_kafka_python_administers_writes_and_reads(t):
    kafka, c = debian_python(), kafka_cluster(t)
    options = {"bootstrap_servers": bootstrap(c), "api_version_auto_timeout_ms": wire.WAIT_S * 1000}
    admin = kafka.KafkaAdminClient(**options)
    admin.create_topics([kafka.admin.NewTopic("a", 1, 3)])
    admin.create_partitions({"a": kafka.admin.NewPartitions(2)})
    admin.alter_configs([kafka.admin.ConfigResource("topic", "a", {"retention.ms": "7200000"})])
    equal({name: log["retain_ms"] for name, log in logs_of(c).items()},
          {"a": 7_200_000, "a#1": 7_200_000}, "the logs")
    records = [r._replace(partition=1) for r in ODD[:4]] + numbered(3, 8, 500, 2)[1:2]
    producer = kafka.KafkaProducer(compression_type="gzip", **options)
    sent = [producer.send("a", r.value, r.key, [], r.partition, r.time) for r in records]
    equal([s.get(wire.WAIT_S).offset for s in sent], list(range(5)), "the acknowledged offsets")
    consumer = kafka.KafkaConsumer("a", auto_offset_reset="earliest", **options)
    equal([Record(m.key, m.value, (), m.timestamp, m.offset, m.partition)
           for _, m in zip(records, consumer)], records, "the records")
    admin.delete_topics(["a"])
    equal(logs_of(c), {}, "the logs after the deletion")


def test_a_topic_is_a_queue_and_a_compacted_one_has_keys(t):
    c = kafka_cluster(t)
    k = connect(c).create("jobs", 2).create("prices", cleanup_policy="compact")
    c.cli("--log", "jobs#1", "consumer", "create", "w", "--shared").ok()
    kcat(c, "-P", "-t", "jobs", "-p", 1, "-K:", "-H", "trace-id=7", stdin="a:one\nb:two\n").ok()
    shell = 'echo "$REPLOG_JOB_OFFSET $REPLOG_JOB_KEY $REPLOG_JOB_HEADER_TRACE_ID $(cat)"'
    equal(c.cli("--log", "jobs#1", "work", "w", "--until-empty", "--", "sh", "-c", shell).ok().out,
          b"0 a 7 one\n1 b 7 two\n", "the jobs")
    equal((k.delete("jobs"), k.topics(["jobs"])), (wire.POLICY, {"jobs": (0, 2)}),
          "deleting a topic that a consumer holds")

    kcat(c, "-P", "-t", "prices", "-K:", "-Z", stdin="tea:1\nmilk:2\ntea:3\nmilk:\n").ok()
    equal(c.cli("--log", "prices", "get", "tea").ok().json[0]["value"], "3", "the newest value")
    c.cli("--log", "prices", "get", "milk").fails("NOT_FOUND")
    equal([(log["no_kv"], log["retain_ms"]) for log in logs_of(c).values()],
          [(True, WEEK_MS), (True, WEEK_MS), (False, HOUR_MS)], "the logs")


def check_changes(c, admin):
    """Creates, changes and deletes topics through the connection `admin`."""
    k = connect(c)
    c.cli("log", "create", "not/visible").ok()
    admin.create("a", 2, retention_bytes=10**9, segment_ms=1)
    equal(admin.try_create("a")[0], wire.EXISTS, "a second creation")
    equal((admin.topics(["b"]), admin.topics(["b"], True)),
          ({"b": (wire.UNKNOWN_TOPIC, 0)}, {"b": (0, 1)}), "creation on first use")
    equal((admin.set("a", retention_ms=-1, max_message_bytes=999), admin.grow("a", 3)),
          (0, 0), "the changes")
    equal(k.settings("a"), (0, {"retention.ms": "-1", "retention.bytes": "1000000000",
                                "max.message.bytes": "999", "segment.ms": "1"}), "the settings")
    equal({name: (log["retain_ms"], log["retain_bytes"]) for name, log in logs_of(c).items()},
          {"a": (0, 10**9), "a#1": (0, 10**9), "a#2": (0, 10**9), "b": (WEEK_MS, 0),
           "not/visible": (0, 0)}, "the logs")
    equal(admin.metadata()[1:], (c.leader().id, {"a": (0, 3), "b": (0, 1)}), "the metadata")
    equal([k.produce("a", batch(numbered(1, size=size)), partition)
           for size, partition in ((1000, 2), (1, 3), (1, 2))],
          [(wire.TOO_LARGE, -1), (wire.UNKNOWN_TOPIC, -1), (0, 0)], "the new partition")
    equal((admin.delete("a"), admin.delete("a")), (0, wire.UNKNOWN_TOPIC), "the deletions")
    equal(k.create("a", 3).fetch("a", 0, 2), (0, 0, 0, []), "a new topic with that name")


def test_topics_have_partitions_and_settings(t):
    c = kafka_cluster(t)
    check_changes(c, connect(c))


def test_a_follower_changes_topics_and_serves_no_records(t):
    c = kafka_cluster(t, 3, calm=True)
    check_changes(c, follower := Connection(c.others(c.leader())[0].kafka_port))
    equal((follower.produce("a", batch(ODD)), follower.offset("a"), follower.fetch("a").error),
          ((wire.NOT_LEADER, -1), (wire.NOT_LEADER, -1), wire.NOT_LEADER), "the answers")


def test_offsets_are_found_by_time_and_hidden_by_a_deletion(t):
    c = kafka_cluster(t)
    k = connect(c).create("a").create("stamped", message_timestamp_type="LogAppendTime")
    records = [r._replace(time=PAST + ms) for r, ms in zip(numbered(6), (10, 20, 20, 50, 30, 60))]
    for part in (records[:2], records[2:]):
        k.write("a", part)
    equal([k.offset("a", PAST + ms) for ms in (0, 20, 25, 55, 61)],
          [(0, offset) for offset in (0, 1, 3, 5, -1)], "the first offsets at or after the times")
    equal([k.cut("a", offset) for offset in (7, 4, 1)], [(wire.OUT_OF_RANGE, -1), (0, 4), (0, 4)],
          "the deletions")
    equal([k.offset("a", ms) for ms in (wire.EARLIEST, PAST, wire.LATEST)],
          [(0, 4), (0, 4), (0, 6)], "the offsets afterwards")
    equal([k.fetch("a", offset).error for offset in (3, 4, 6, 7)],
          [wire.OUT_OF_RANGE, 0, 0, wire.OUT_OF_RANGE], "the errors of fetches")
    equal(consumed(c, "a"), "v4\nv5\n", "the values from the beginning")

    # The leader reads its clock once for each turn, in steps of 1 ms. The first write ends a turn.
    before_ms = int(time.time() * 1000) - 1
    equal(k.produce("a", batch(records)), (0, 6), "a write after the deletion")
    k.write("stamped", records)
    times = [r.time for r in k.read("stamped")]
    sound(len(times) == 6 and all(before_ms <= ms <= time.time() * 1000 + 1 for ms in times),
          f"the records have the time of their append, from {before_ms} on: {times}")


def test_replies_keep_their_order_and_a_fetch_waits_for_records(t):
    c = kafka_cluster(t)
    k, records = connect(c).create("a", 2), numbered(50)
    waiting = connect(c).send(wire.FETCH, 5, wire.fetch_body("a", {0: 0, 1: 0}, 600_000))
    c.cli("--log", "a#1", "append", "", "wakes").ok()
    equal([[r.value for r in p.records] for p in waiting.fetched()], [[], [b"wakes"]], "the fetch")
    for r in records:
        k.send(wire.PRODUCE, 3, wire.produce_body("a", {0: batch([r])}, acks=r.offset % 2))
    k.send(wire.FETCH, 5, wire.fetch_body("a", {0: 0}))
    for r in records[1::2]:
        k.n_received += 1  # acks=0 has no reply
        equal(k.produced(), [(0, r.offset)], "the acknowledgement")
    equal((k.fetched()[0].end, k.read("a")), (50, records), "the end and the records")
