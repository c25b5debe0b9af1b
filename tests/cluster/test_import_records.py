"""Tests that replog-import keeps offsets, records, settings and positions, and what it refuses."""

import time

import pytest

from harness import becomes, check, equal, wait
from importing import Import, commit, findings, snapshot, source_of, transact, truncate
from kafka_clusters import ODD, connect, kafka_cluster
from kafka_wire import PAST, Record, numbered

pytestmark = pytest.mark.timeout(900)  # the first test with Kafka installs it
sources = pytest.mark.parametrize("kind", ["replog", "kafka"])


def begin(t, kind="replog"):
    old = source_of(t, kind)
    return old, Import(t, old, kafka_cluster(t))


def write(old, topic, records, **settings):
    """Kafka may refuse the first batch of a new topic, which only idempotence keeps in order."""
    return old.write(topic, records, enable_idempotence=True, **settings)


def is_usable(imp, topic):
    return imp.c.cli("topic", "consume", topic).rc == 0


@sources
def test_finish_alone_moves_everything(t, kind):
    old, imp = begin(t, kind)
    write(old, old.create("plain", 3, retention_ms=10**13, segment_ms=600000),
          numbered(3000, partitions=2) + ODD, codec="lz4")
    truncate(old, "plain", 100)
    write(old, old.create("gone", retention_ms=-1), numbered(5))
    truncate(old, "gone", 5)
    transact(old, old.create("txns", retention_ms=-1), (numbered(3), "abort"),
             (numbered(4), "commit"), (numbered(1), "commit"), (numbered(20000), "abort"))
    write(old, old.create("large", max_message_bytes=9 << 20, retention_ms=-1),
          numbered(2, size=8 << 20) + numbered(2), message_max_bytes=9 << 20)
    write(old, old.create("small", max_message_bytes=2000, retention_ms=-1), numbered(500),
          batch_size=1000)
    write(old, old.create("stamped", message_timestamp_type="LogAppendTime"), numbered(5))
    commit(old, "lagging", "plain", 600, 990, metadata="mine")
    commit(old, "connect-sink", "txns", 6)
    becomes(lambda: snapshot(old, "txns")[0][0][1], 20012 if kind == "kafka" else 20008, 20,
            "the last marker")

    plan = imp.call("plan").ok()
    topics = ["gone", "large", "plain", "small", "stamped", "txns"]
    equal(sorted(findings(plan, "topic")), topics, "the planned topics")
    check("CreateTime" in findings(plan, "differs")["stamped"], "the type of times differs")
    equal(imp.c.cli("log", "list").ok().json, [], "the logs after the plan")
    equal(sorted(findings(imp.call("finish").ok(), "proved")), topics, "the proved topics")
    for topic in topics:
        imp.check_equal(topic)
    for topic, name, value in (("plain", "segment.ms", 600000), ("plain", "retention.ms", 10**13),
                               ("large", "max.message.bytes", 9 << 20),
                               ("gone", "retention.ms", -1),
                               ("stamped", "message.timestamp.type", "LogAppendTime")):
        equal(connect(imp.c).settings(topic)[1][name], str(value), f"{name} of {topic}")
    equal([imp.new.committed(group) for group in ("lagging", "connect-sink")], [[600, 990], [6]],
          "positions")
    for topic in ("plain", "gone", "txns", "large"):
        end = snapshot(old, topic)[0][0][1]
        equal(imp.new.write(topic, numbered(1))[0].offset, end, f"the next offset of {topic}")
    equal(imp.c.status()["health"]["state"], "healthy", "the health")

    write(old, "plain", numbered(1))
    check("still writes" in findings(imp.call("plan").ok(), "differs")["plain"],
          "a forgotten producer")
    again = imp.call("finish").fails("replog lacks records")
    equal(findings(again, "proved"), {}, "what a second finish does")


@sources
def test_compacted_topics_agree_in_the_last_record_of_each_key(t, kind):
    old, imp = begin(t, kind)
    now_ms = int(time.time() * 1000)
    for topic, time_ms in (("old", PAST), ("young", now_ms)):
        old.create(topic, 2, cleanup_policy="compact", segment_ms=100, max_compaction_lag_ms=100,
                   min_cleanable_dirty_ratio=0.01)
        write(old, topic, [Record(b"k%d" % (i % 50), b"%d" % i, (("h", b"1"),), time_ms, 0, i % 2)
                           for i in range(40000)]
              + [Record(b"k0", None, (), time_ms), Record(b"", b"empty", (), time_ms)])
        transact(old, topic, ([Record(b"k2", b"aborted", (), time_ms + 1000)], "abort"), name=topic)
        wait(lambda: write(old, topic, [Record(b"last", b"", (), time_ms + 2000)])
             and len(snapshot(old, topic)[1]) < 30000,
             60, "the compaction", 0.5)
    imp.start().await_copied()
    check(not is_usable(imp, "old"), "clients cannot use an unfinished topic")
    write(old, "old", [Record(b"k4", None), Record(b"k6", b"new", (), now_ms)])
    imp.call("finish").ok()
    equal(imp.process.wait(30), 1, "the status of the import that was taken over")
    for topic in ("old", "young"):
        imp.check_equal(topic, by_key=True)
        equal(connect(imp.c).settings(topic)[1]["cleanup.policy"], "compact", "the policy")
    equal(imp.c.cli("topic", "get", "old", "k6", "--partition", 0).ok().json[0]["value"], "new",
          "the view")
    becomes(lambda: len(snapshot(imp.new, "young")[1]) < 100, True, 60, "the compaction in replog")


@sources
def test_run_follows_new_records_partitions_and_first_offsets(t, kind):
    old, imp = begin(t, kind)
    write(old, old.create("a", retention_ms=-1), numbered(2000, size=1000), batch_size=20000)
    write(old, old.create("b", retention_ms=-1), numbered(10))
    producer = transact(old, "b", (numbered(2), None))
    imp.start().await_copied(2010)
    truncate(old, "a", 1500)
    wait(lambda: imp.c.cli("log", "list", "a").ok().json[0]["records"] < 1000, 60, "the free space",
         0.5)
    equal(imp.stop(), 0, "the status after a signal")
    check("open transaction" in findings(imp.call("finish").fails("refused"), "refused")["b"],
          "the reason")
    producer.commit_transaction(60)
    write(old, "b", numbered(10))
    truncate(old, "b", 20)
    old.admin.create_partitions([old.module.admin.NewPartitions("a", 3)])["a"].result()
    wait(lambda: len(old.partitions("a")) == 3, 20, "the new partitions")
    write(old, "a", numbered(30, partitions=3))
    check("dropped the offsets 10 to 19" in findings(imp.call("finish").ok(), "differs")["b"],
          "the warning")
    imp.check_equal("a")
    imp.check_equal("b")


@sources
@pytest.mark.parametrize("n_records", [5, 10, 15])
def test_a_topic_that_was_created_again_is_named(t, kind, n_records):
    old, imp = begin(t, kind)
    write(old, old.create("a", retention_ms=-1), numbered(10))
    imp.start().await_copied(10).stop()
    old.admin.delete_topics(["a"])["a"].result()
    wait(lambda: not old.partitions("a"), 20, "the deletion")
    write(old, old.create("a", retention_ms=-1), numbered(n_records, 100))
    for _ in range(2):
        check("changed underneath" in findings(imp.call("finish").fails("refused"), "refused")["a"],
              "the reason")
    check(not is_usable(imp, "a"), "the topic is not released")
    imp.c.cli("topic", "delete", "a").ok()
    imp.call("finish").ok()
    imp.check_equal("a")


@pytest.mark.long
@sources
def test_a_topic_that_was_created_again_is_named_by_its_id(t, kind):
    old, imp = begin(t, kind)

    def create_again(records):
        old.admin.delete_topics(["a"])["a"].result()
        wait(lambda: not old.partitions("a"), 20, "the deletion")
        write(old, old.create("a", retention_ms=-1), records)

    write(old, old.create("a", retention_ms=-1), numbered(10))
    imp.start().await_copied(10).stop()
    create_again([Record(b"first", b"corrected"), *numbered(10)[1:]])
    for _ in range(2):
        check("changed underneath" in findings(imp.call("finish").fails("refused"), "refused")["a"],
              "the reason, although the last records are equal")
    imp.c.cli("topic", "delete", "a").ok()
    for _ in range(2):
        imp.call("finish").ok()
    imp.check_equal("a")
    create_again(numbered(3))
    late = findings(imp.call("finish").fails("replog lacks records"), "differs")["a"]
    check("created again" in late and "offset 0 to 3" in late, f"a forgotten producer: {late}")


@pytest.mark.long
def test_a_setting_that_changes_during_finish_moves(t):
    old, imp = begin(t)
    write(old, old.create("a", retention_ms=10**13), numbered(10))
    imp.start("--still", "4s", verb="finish").await_copied()
    old.c.cli("topic", "set", "a", "--config", "retention.ms=-1").ok()
    equal(imp.process.wait(60), 0, "the status")
    equal(connect(imp.c).settings("a")[1]["retention.ms"], "-1", "the retention")


@pytest.mark.parametrize("kind,twist", [("replog", "none"), ("kafka", "none"), ("replog", "kill"),
                                        ("replog", "config")])
def test_a_tombstone_that_the_source_has_removed_is_missed_by_no_proof(t, kind, twist):
    old, imp = begin(t, kind)
    imp.options += ["--config", "delete.retention.ms=86400000"] * (twist == "config")
    old.create("a", cleanup_policy="compact", segment_ms=100, delete_retention_ms=100,
               max_compaction_lag_ms=100, min_cleanable_dirty_ratio=0.01)

    def put(key, value):
        return write(old, "a", [Record(key, value, (), int(time.time() * 1000))])

    put(b"deleted", b"1")
    put(b"stays", b"1")
    imp.start().await_copied(2).stop()
    put(b"deleted", None)
    wait(lambda: put(b"%d" % time.time_ns(), b"")
         and b"deleted" not in [r[2] for r in snapshot(old, "a")[1]],
         90, "the removal of the tombstone", 0.5)
    if twist == "kill":  # after the records were appended, and before the state was saved
        state = imp.c.cli("--log", "kafka:import", "scan").ok().out
        imp.call("finish").fails("refused")
        imp.c.cli("--log", "kafka:import", "append", "--file", "-", "--format", "json",
                  stdin=state).ok()
    check("1 keys differ" in findings(imp.call("finish").fails("refused"), "refused")["a"],
          "the reason")


def test_a_running_source_and_a_foreign_record_are_named(t):
    old, imp = begin(t)
    write(old, old.create("a"), numbered(10))
    member = old.member("a", "g")
    old.take(member, 10)
    member.commit(asynchronous=False)
    check("has members" in findings(imp.call("finish").fails("refused"), "refused")["g"],
          "a running group")
    member.close()
    for change, reason in ((lambda: write(old, "a", numbered(1)), "still changes"),
                           (lambda: commit(old, "g", "a", 3), "still commits")):
        imp.start("--still", "4s", verb="finish").await_copied()
        change()
        equal(imp.process.wait(30), 1, "the status")
        check(reason in imp.said("refused")[0]["text"], reason)
    imp.c.cli("--log", "a", "append", "foreign", "record").ok()
    write(old, "a", numbered(1))
    check("changed underneath" in findings(imp.call("finish").fails("refused"), "refused")["a"],
          "the reason")


def test_what_replog_cannot_take_stops_only_its_partition(t):
    old, imp = begin(t, "kafka")
    write(old, old.create("a", 2, max_message_bytes=20 << 20, min_insync_replicas=1),
          numbered(4, partitions=2) + numbered(1, size=11 << 20) + numbered(4, partitions=2),
          message_max_bytes=20 << 20)
    for topic in ("x" * 123, "taken", "fine"):
        write(old, old.create(topic), numbered(3))
    imp.c.cli("topic", "create", "taken").ok()
    equal(sorted(findings(imp.call("plan").fails("refused"), "refused")), ["a", "taken", "x" * 123],
          "the plan")
    imp.start().await_copied(9)
    equal(imp.stop(), 1, "the status with problems")
    check(any("offset 2" in row["text"] for row in imp.said("refused")), "the record is named")
    equal([log["appended_records"] for log in imp.c.cli("log", "list", "a").ok().json[:2]], [2, 4],
          "the ends")
    imp.call("finish", "--topics", "a|fine").fails("refused")
    check(not is_usable(imp, "fine"), "finish releases all topics or none")
    truncate(old, "a", 3)
    imp.call("finish", "--topics", "a|fine").ok()
    imp.check_equal("a")


def test_a_limit_of_the_size_drops_nothing_unless_it_is_given(t):
    old, imp = begin(t, "kafka")
    write(old, old.create("a", retention_bytes=1 << 20), numbered(3000, size=1000), codec="gzip")
    imp.options += ["--config", "a:compression.type=uncompressed"]
    check("retention.bytes" in findings(imp.call("finish").fails("refused"), "refused")["a"],
          "the reason")
    imp.call("finish", "--config", "retention.bytes=64M").ok()
    imp.check_equal("a")
    equal(connect(imp.c).settings("a")[1]["retention.bytes"], str(64 << 20), "the limit")
