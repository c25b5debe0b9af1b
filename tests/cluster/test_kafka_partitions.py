"""Tests that commands for one log, the settings and the health tell the truth about a topic."""

import kafka_wire as wire
from harness import becomes, check, equal
from kafka_clusters import connect, kafka_cluster
from kafka_groups import Group
from kafka_wire import Record, numbered, pack
from small_disks import healthy_disk

INVALID_CONFIG, INVALID_REQUEST, ALTER_CONFIGS = 40, 42, 33
COMMANDS = ["--log @ append k v", "--log @ get k", "--log @ scan", "--log @ read",
            "--log @ consumer create c", "--log @ consumer list", "--log @ timer list",
            "--log @ truncate --upto 1", "log set @ --retain-ms 1d --dry-run",
            "log set @ --retain-ms 1d", "log delete @"]


def expect_health(c, state, advice=""):
    def seen():
        health = c.status()["health"]
        return health["state"], advice in health["advice"]

    becomes(seen, (state, True), 20, f"the health, with {advice!r}")


def test_each_command_for_one_log_needs_the_name_of_a_partition(t):
    c = kafka_cluster(t)
    k = connect(c).create("a", 3, cleanup_policy="compact")
    for log in ("plain", "plain#1"):
        c.cli("log", "create", log).ok()
    equal([(x["partitions"], x["compacted"]) for x in c.cli("log", "list").ok().json],
          [(3, True), (0, True), (0, True), (1, False), (0, False)], "the list")
    for line in COMMANDS:
        verb = line.split()[1] if line.startswith("log") else ""
        c.cli(*line.replace("@", "a").split()).fails("3 partitions", f"replog topic ?{verb}", "a#0")
        for log in ("a#2", "a#0", "plain#1", "plain"):
            text = c.cli(*line.replace("@", log).split()).ok().text
            check("partition" not in text or "compacted" in text, f"{line}: {text}")
    equal(Group(k.create("b"), "g").commit("b", {0: 0}), [0], "the commit")
    c.cli("log", "delete", "#kafka").fails("all groups", "--force")
    c.cli("log", "delete", "#kafka", "--force").ok()


def test_a_topic_reports_the_shortest_retention_of_its_partitions(t):
    c = kafka_cluster(t)
    k = connect(c).create("a", 3, retention_ms=60_000)
    for log, expected in (("a#0", "60000"), ("a#2", "60000"), ("a#1", "-1")):
        c.cli("log", "set", log, "--retain-ms", "0").ok()
        equal(k.settings("a"), (0, {"retention.ms": expected}), f"the settings after {log}")
    c.cli("log", "set", "a#1", "--retain-bytes", "1G").ok()
    equal(k.set("a", retention_ms=5000), 0, "the change")
    equal(k.settings("a")[1], {"retention.ms": "5000", "retention.bytes": str(1 << 30)}, "both")
    equal([(x["retain_ms"], x["retain_bytes"]) for x in c.cli("log", "list").ok().json],
          [(5000, 0), (5000, 1 << 30), (5000, 0)], "only the given setting has changed")


def test_a_plain_log_in_a_compacted_topic_gets_no_setting_of_the_compaction(t):
    c = kafka_cluster(t)
    k = connect(c).create("a", 2, cleanup_policy="compact")
    equal(k.set("a", max_compaction_lag_ms=1000), 0, "the lag")
    c.cli("log", "set", "a#1", "--retain-ms", "1m").ok()
    equal(k.settings("a")[1]["max.compaction.lag.ms"], "60000", "the lag in effect")
    c.cli("log", "delete", "a#1").ok()
    done = c.cli("log", "create", "a#1", "--no-kv", "--retain-ms", "1d").ok()
    check("this partition is not" in done.text, str(done))
    equal(k.settings("a")[1], {"cleanup.policy": "compact,delete", "retention.ms": "86400000"},
          "the settings")
    equal(k.set("a", max_compaction_lag_ms=1), INVALID_CONFIG, "the change")


def test_a_setting_without_a_value_is_refused(t):
    k, name = connect(kafka_cluster(t)).create("a", retention_ms=-1), "retention.ms"

    def edit(operation):
        body = pack("[bs[sbs]]b", [(wire.TOPIC, "a", [(name, operation, None)])], 0)
        return k.send(wire.EDIT_CONFIGS, 0, body).receive("i[hsbs]")[1][0][0]

    equal([edit(operation) for operation in (0, 2, 3)], [INVALID_REQUEST] * 3, "the edits")
    k.send(ALTER_CONFIGS, 0, pack("[bs[ss]]b", [(wire.TOPIC, "a", [(name, None)])], 0))
    equal(k.receive("i[hsbs]")[1][0][0], INVALID_REQUEST, "AlterConfigs")
    k.send(wire.CREATE_TOPICS, 4,
           pack("[sih[i[i]][ss]]ib", [("b", 1, -1, [], [(name, None)])], 0, 0))
    equal(k.receive("i[shs]")[1][0][1], INVALID_CONFIG, "CreateTopics")
    equal(k.settings("a")[1], {name: "-1"}, "the retention")
    equal((edit(1), k.settings("a")[1]), (0, {}), "a reset")


def test_a_topic_that_lacks_a_partition_is_not_healthy(t):
    healthy_disk(t)
    c = kafka_cluster(t)
    k = connect(c).create("a", 12)
    k.write("a", records := [r._replace(partition=11) for r in numbered(3)])
    c.cli("log", "create", "shard#1", "--no-kv").ok()
    c.cli("--log", "shard#1", "append", "k", "v").ok()
    c.cli("log", "delete", "a#2").ok()
    expect_health(c, "partition_missing", "a#2 is missing")
    c.cli("log", "create", "a#2", "--no-kv", "--retain-ms", "7d").ok()
    expect_health(c, "healthy")
    c.cli("log", "delete", "a#0").ok()
    expect_health(c, "partition_missing", "log a is missing")
    check(k.try_create("a", 12)[0], "a new topic has got old records")
    equal(connect(c).produce("a", wire.batch(records), 11)[0], wire.UNKNOWN_TOPIC, "without a")
    k.create("a")
    equal(connect(c).produce("a", wire.batch(records), 11)[0], wire.UNKNOWN_TOPIC, "beyond a")
    expect_health(c, "partition_missing", "a#11 lies beyond")
    c.cli("log", "set", "a#11", "--retain-ms", "1d").ok()
    check(k.grow("a", 12), "the topic has taken a log with a shorter retention")
    c.cli("log", "set", "a#11", "--retain-ms", "0").ok()
    equal((k.grow("a", 12), k.read("a", 0, 11)), (0, records), "the partition that was added")
    expect_health(c, "healthy")


def test_a_topic_is_copied_one_partition_at_a_time(t):
    healthy_disk(t)
    source, c = kafka_cluster(t), kafka_cluster(t, name="target")
    old, k = connect(source).create("a", 2), connect(c).create("a")
    old.write("a", records := [r._replace(partition=1) for r in numbered(5)])
    equal(old.cut("a", 2, 1), (0, 2), "the deletion")

    def copy(name, log):
        return c.cli("log", "copy", name, "--from", source.endpoints, "--from-log", log)

    copy("a", "a").fails("replog topic copy")
    copy("a", "a#0").ok()
    copy("a", "a#1").fails("replog topic copy")
    expect_health(c, "partition_missing", "a#1 is missing")
    k.create("existing", 2)
    copy("existing#1", "a#1").fails("other offsets")  # it cannot begin at offset 2
    equal(k.read("existing", 0, 1), [], "the records after the refusal")
    for name, log in (("a#1", "a#1"), ("b#1", "a#1"), ("b", "a#0")):
        copy(name, log).ok()
    equal(k.grow("b", 2), 0, "the partitions of the copy under another name")
    for topic in ("a", "b"):
        equal((k.offset(topic, wire.EARLIEST, 1), k.read(topic, 2, 1)),
              ((0, 2), records[2:]), topic)
    expect_health(c, "healthy")


def test_a_young_record_replaces_none_even_after_a_truncation(t):
    c = kafka_cluster(t)
    k = connect(c).create("a", cleanup_policy="compact", min_compaction_lag_ms=3_600_000)
    records = [Record(b"k", value, offset=i) for i, value in enumerate([b"1", None, b"2"])]
    k.write("a", records)
    c.cli("--log", "a", "truncate", "--upto", c.status()["last_seq"]).ok()
    becomes(lambda: c.cli("log", "list").ok().json[0]["records"], 0, 20, "the trim")
    equal(k.read("a"), records, "the young records")
    equal(k.set("a", min_compaction_lag_ms=1), 0, "the change")
    becomes(lambda: k.read("a"), records[2:], 20, "the last record")


def test_a_deleted_partition_is_repaired_from_a_copy(t):
    c = kafka_cluster(t)
    k = connect(c).create("a", 2)
    k.write("a", numbered(5))
    c.cli("topic", "copy", "old", "--from", c.endpoints, "--from-topic", "a").ok()
    equal(k.produce("a", wire.batch(numbered(5))), (0, 5), "records that the copy lacks")
    equal(Group(k, "g").commit("a", {0: 1, 1: 0}), [0, 0], "the commit")
    equal(c.cli("group", "describe", "g").ok().text, "", "the warnings")
    c.cli("log", "delete", "a#1").ok()
    c.cli("topic", "copy", "a", "--from", c.endpoints, "--from-topic", "old").fails(
        "save the records.*'replog log copy'")
    c.cli("log", "copy", "a#1", "--from", c.endpoints, "--from-log", "old#1").ok()
    equal(k.cut("a", 4), (0, 4), "DeleteRecords")
    check("3 records after" in c.cli("group", "describe", "g").ok().text, "the dropped records")
