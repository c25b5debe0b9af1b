"""Tests compacted topics with replog.kv.view=false."""

import kafka_wire as wire
from harness import becomes, check, equal, wait
from kafka_clusters import connect, consumed, kafka_cluster, kcat
from kafka_wire import PAST, Record

NO_VIEW = {"cleanup_policy": "compact", "replog_kv_view": "false"}


def write(k, topic, pairs):
    """Writes words such as `key=value`; one without a value is a tombstone."""
    parts = [word.partition("=") for word in pairs.split()]
    k.write(topic, [Record(key.encode(), value.encode() or None, (), PAST, i)
                    for i, (key, _, value) in enumerate(parts, k.offset(topic)[1])])


def trim(c, log):
    c.cli("--log", log, "truncate", "--upto", c.status()["commit_seq"]).ok()
    becomes(lambda: c.cli("log", "list", log).ok().json[0]["records"], 0, 20, "the trim")


def offsets(k, topic):
    return [r.offset for r in k.read(topic)]


def copy(c, name):
    return c.cli("log", "copy", name, "--from", c.endpoints, "--from-log", "a")


def test_the_setting_is_reported_is_final_and_is_named_in_refusals(t):
    c = kafka_cluster(t)
    k = connect(c).create("a", **NO_VIEW).create("b", cleanup_policy="compact")
    k.create("repartition", replog_kv_view="false")
    equal([k.settings(topic)[1].get("replog.kv.view") for topic in ("a", "b", "repartition")],
          ["false", None, "false"], "the settings")
    equal([k.set("a", replog_kv_view="true"), k.set("b", replog_kv_view="false"),
           k.set("a", replog_kv_view="FALSE"), k.try_create("c", replog_kv_view="off")[0]],
          [wire.INVALID_CONFIG, wire.INVALID_CONFIG, 0, wire.INVALID_CONFIG], "the changes")
    c.cli("topic", "create", "a", "--config", "replog.kv.view=false").ok()
    c.cli("topic", "create", "b", "--config", "replog.kv.view=false").fails("ALREADY_EXISTS")
    equal(k.grow("a", 2), 0, "the growth")
    write(k, "a", "key=1 key=2")
    for log, command in ("a#0", ["get", "key"]), ("a#0", ["scan"]), ("a#1", ["scan"]):
        check("replog.kv.view=false" in c.cli("--log", log, *command).fails(
            "FAILED_PRECONDITION").text, f"{command} names the setting")
    equal(c.cli("topic", "get", "a", "key").ok().json[0]["value"], "2", "a search of the records")


def test_more_keys_than_the_table_takes_are_compacted_through_failovers(t):
    """A lap takes about 1,000 keys."""
    c, n = kafka_cluster(t, 3, ["--compaction-bytes", "64K", "--election-ms", "300"]), 10_000
    connect(c).create("a", max_compaction_lag_ms=1, delete_retention_ms=1, **NO_VIEW)
    for turn in range(3):
        kcat(c, "-P", "-t", "a", "-K", ":", "-Z", "-X", "enable.idempotence=true",
             stdin="".join(f"{i}:{turn if turn < 2 or i % 2 else ''}\n" for i in range(n)))
        wait(lambda: c.cli("log", "list").ok().json[0]["records"] == 0, 30, "the trim")
        (leader := c.leader()).kill()
        leader.start()
    becomes(lambda: consumed(c, "a", "-f", "%o:%k:%s ").split(),
            [f"{2 * n + i}:{i}:2" for i in range(1, n, 2)], 60, "the last values")
    check(any("compaction_needs_laps" in node.log() for node in c.nodes), "a leader has warned")
    c.cli("verify").ok()


def test_a_copy_continues_although_the_logs_have_compacted_differently(t):
    c = kafka_cluster(t)
    k = connect(c).create("a", **NO_VIEW)
    write(k, "a", "z=1 =1 =2 gone=1 a=1 gone a=2")
    trim(c, "a")
    write(k, "a", "z=2 new=1")
    done = copy(c, "b").ok().json[0]
    equal([done[x] for x in ("kept_records", "records", "same_offsets")], [4, 2, True], "the copy")
    equal((k.read("b"), k.settings("b")), (k.read("a"), k.settings("a")), "records and settings")
    trim(c, "b")
    becomes(lambda: offsets(k, "b"), [2, 5, 6, 7, 8], 20, "the target's compaction")
    trim(c, "a")
    write(k, "a", "a=3")
    copy(c, "b").ok()
    becomes(lambda: k.read("a"), k.read("b"), 20, "the records")


def test_a_copy_notices_a_tombstone_that_it_has_missed(t):
    c = kafka_cluster(t)
    k = connect(c).create("a", **NO_VIEW)
    write(k, "a", "secret=1 a=1")
    trim(c, "a")
    copy(c, "b").ok()
    equal(k.set("a", delete_retention_ms=1), 0, "the change")
    write(k, "a", "secret b=1")
    trim(c, "a")
    becomes(lambda: offsets(k, "a"), [1, 3], 20, "the end of the tombstone")
    copy(c, "b").fails("FAILED_PRECONDITION")
