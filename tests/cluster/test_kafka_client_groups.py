"""Tests the current clients of Kafka against three members: groups, tools and compacted topics."""

import json
import pathlib
import re
import time

import pytest

import clients
from drivers import (LIMIT_S, Confluent, Franz, KafkaJS, KafkaPython, background, equal_records,
                     java_tool, start, text_of)
from harness import becomes, equal, sound, wait
from kafka_clusters import bootstrap, connect, kafka_cluster, kcat, kcat_command
from kafka_transactions import PRODUCER_FENCED, Producer
from kafka_wire import PAST, Record, numbered

pytestmark = pytest.mark.timeout(900)  # the first test of a client installs it
CLIENTS = [Confluent, KafkaPython, Franz, KafkaJS]


@pytest.mark.parametrize("kind", CLIENTS)
def test_a_group_resumes_at_its_commits(t, kind):
    c, reference = start(t)
    reference.create("a", 3)
    for first in (0, 30):
        written = reference.write("a", numbered(30, first, partitions=3))
        equal_records(kind(c).read("a", 30, group="g"), written, "the records of a member")
        equal(reference.committed("g"), [first // 3 + 10] * 3, "the offsets")


class Member:
    """A consumer of the topic "a" in the group "g"."""

    def __init__(self, reference, **settings):
        self.reference, self.owns, self.revoked, self.got = reference, set(), [], []
        self.consumer = reference.member("a", "g", {
            "on_assign": lambda _, places: self.owns.update(p.partition for p in places),
            "on_revoke": self.revoke}, **settings)

    def revoke(self, _, places):
        self.revoked += [p.partition for p in places]
        self.owns -= {p.partition for p in places}


def settle(members, condition, what):
    def step():
        for m in members:
            m.got += m.reference.poll(m.consumer, 100)
        owned = [p for m in members for p in m.owns]
        sound(len(owned) == len(set(owned)), f"a partition has two owners: {owned}")
        return condition()

    wait(step, 20, what, 0)


@pytest.mark.parametrize("strategy, n_revoked", [("range", 6), ("cooperative-sticky", 3)])
def test_members_share_the_partitions_and_read_each_record_once(t, strategy, n_revoked):
    c, reference = start(t)
    written = reference.write(reference.create("a", 6), numbered(60, partitions=6))
    a = Member(reference, partition_assignment_strategy=strategy)
    settle([a], lambda: len(a.got) >= 60, "one member reads all")
    a.consumer.commit(asynchronous=False)
    b = Member(reference, partition_assignment_strategy=strategy, session_timeout_ms=300_000)
    settle([a, b], lambda: len(a.owns) == len(b.owns) == 3, "both have partitions")
    c.leader().kill()
    written += reference.write("a", numbered(60, 60, partitions=6), enable_idempotence=True)
    settle([a, b], lambda: len(a.got + b.got) >= 120, "both read after a failover")
    settle([a, b], lambda: reference.committed("g") == [20] * 6, "both commit")
    equal((len(a.revoked), b.revoked), (n_revoked, []), "the revoked partitions")
    b.consumer.close()
    written += reference.write("a", numbered(60, 120, partitions=6))
    settle([a], lambda: len(a.got + b.got) >= 180, "the remaining member reads all")
    equal_records(sorted(a.got + b.got, key=lambda r: r.offset), written, "the records")


def test_a_static_member_restarts_without_a_rebalance(t):
    reference = start(t)[1]
    reference.create("a", 4)
    a, b = (Member(reference, group_instance_id=instance) for instance in "ab")
    settle([a, b], lambda: len(a.owns) == len(b.owns) == 2, "both have partitions")
    owned, revoked = set(b.owns), list(a.revoked)
    b.consumer.close()
    b = Member(reference, group_instance_id="b")
    settle([a, b], lambda: b.owns == owned, "the restarted member has its partitions")
    equal(a.revoked, revoked, "the revoked partitions of the other member")
    twin = Member(reference, group_instance_id="b")
    equal(reference.refusal(lambda: settle([b], lambda: twin.consumer.poll(0), "the fence")),
          "_FATAL", "the error of the older twin")


def test_the_partitions_of_a_killed_member_return(t):
    c, reference = start(t)
    reference.create("a", 4)
    a = Member(reference)
    other = background(t, "kcat", *kcat_command(c, "-X", "session.timeout.ms=6000", "-G", "g", "a"))
    settle([a], lambda: len(a.owns) == 2, "kcat has half of the partitions")
    other.kill()
    settle([a], lambda: len(a.owns) == 4, "they return")


def test_librdkafka_administers_groups_and_topics(t):
    reference = start(t)[1]
    admin, place = reference.admin, reference.module.TopicPartition
    reference.create("a", 2)
    outsider = reference.module.Consumer(reference.options(group_id="g"))

    def commit():
        outsider.commit(offsets=[place("a", 0, 0, "a note")], asynchronous=False)

    commit()
    equal([(p.offset, p.metadata or "")
           for p in outsider.committed([place("a", 0), place("a", 1)], LIMIT_S)],
          [(0, "a note"), (reference.module.OFFSET_INVALID, "")], "the offsets")
    member = Member(reference)
    settle([member], lambda: member.owns, "a member joins")
    equal(list(map(reference.refusal, (
        commit, lambda: admin.delete_consumer_groups(["g"])["g"].result(),
        lambda: reference.create("a"), lambda: reference.create("b", retention_ms="soon")))),
        ["UNKNOWN_MEMBER_ID", "NON_EMPTY_GROUP", "TOPIC_ALREADY_EXISTS", "INVALID_CONFIG"],
        "the refusals")
    g = admin.describe_consumer_groups(["g"])["g"].result()
    equal((g.state.name, [len(m.assignment.topic_partitions) for m in g.members]), ("STABLE", [2]),
          "the group")
    admin.create_topics([reference.module.admin.NewTopic("b")], validate_only=True)["b"].result()
    admin.delete_topics(["a"])["a"].result()
    equal((reference.partitions("a"), reference.partitions("b"), reference.committed("g")),
          ([], [], []), "a deleted topic, a validated one, and the offsets")


def test_kafkajs_and_kafka_python_administer(t):
    c, reference = start(t)
    equal(KafkaJS(c).run("js", admin=True).ok().json[0],
          [[True, False], "0", "7200000", "Empty", ["js"]], "the answers of KafkaJS")
    admin = clients.module("kafka").KafkaAdminClient(bootstrap_servers=bootstrap(c))
    admin.create_topics({"a": {"num_partitions": 2, "replication_factor": 1, "configs": {
        "message.timestamp.type": "LogAppendTime"}}}, wait_for_metadata=True)
    admin.create_partitions({"a": 3})
    before_ms = int(time.time() * 1000)
    reference.write("a", numbered(6, partitions=3), "gzip")
    sound(all(r.time >= before_ms for r in reference.read("a", 6, group="readers")), "the times")
    equal([o.offset for o in admin.list_group_offsets("readers")["readers"].values()], [2] * 3,
          "the offsets")
    check_text(str([admin.describe_cluster(), admin.list_groups(),
                    admin.describe_groups(["readers"])]), "cluster_id", "readers", "Empty")
    admin.delete_groups(["readers"])
    admin.delete_topics(["a"])
    equal((admin.list_topics(), admin.list_groups()), ([], []), "the topics and groups")


def check_text(text, *patterns):
    for pattern in patterns:
        sound(re.search(pattern, text), f"{pattern!r} is missing in {text!r}")


def test_javas_tool_finds_and_ends_a_transaction(t):
    c = kafka_cluster(t)
    p = Producer(connect(c).create("a"), "stuck").init().write("a", "x")

    def tool(line):
        return java_tool(c, "TransactionsCommand", *line.split())

    check_text(tool("list"), "stuck", "Ongoing")
    check_text(tool("describe --transactional-id stuck"), "Ongoing", "a-0")
    check_text(tool("describe-producers --topic a --partition 0"), str(p.pair[0]))
    equal(tool("find-hanging --broker-id 1 --max-transaction-timeout 0").count(str(p.pair[0])), 0,
          "hanging transactions")
    tool("forceTerminateTransaction --transactionalId stuck")
    equal(p.try_end(True), PRODUCER_FENCED, "the commit")


def test_javas_tools_administer_topics(t):
    c, reference = start(t)

    def tool(name, *args):
        return java_tool(c, name, "--topic", "a", *args)

    tool("TopicCommand", "--create", "--partitions", 2, "--config", "retention.bytes=1000000")
    tool("TopicCommand", "--alter", "--partitions", 3)
    tool("ConfigCommand", "--alter", "--add-config", "retention.ms=7200000,max.message.bytes=1000",
         "--delete-config", "retention.bytes")
    check_text(tool("TopicCommand", "--describe"), "PartitionCount: 3", "retention.ms=7200000",
               r"Partition: 2\s+Leader: \d")
    equal(sorted(re.findall(r"(?m)^ +(\S+) sensitive", tool("ConfigCommand", "--describe"))),
          ["max.message.bytes=1000", "retention.ms=7200000"], "the settings")
    written = reference.write("a", numbered(10))
    (cut := pathlib.Path(t.dir, "cut.json")).write_text(json.dumps(
        {"version": 1, "partitions": [{"topic": "a", "partition": 0, "offset": 4}]}))
    check_text(java_tool(c, "DeleteRecordsCommand", "--offset-json-file", cut), "low_watermark: 4")
    equal([tool("GetOffsetShell", "--partitions", 0, "--time", when)
           for when in ("earliest", "latest", PAST + 7)], [f"a:0:{n}\n" for n in (4, 10, 7)],
          "the offsets")
    equal(reference.read("a", 6, start=1, auto_offset_reset="earliest"), written[4:], "the rest")
    equal(java_tool(c, "TopicCommand", "--list"), "a\n", "the list")
    tool("TopicCommand", "--delete")
    equal(reference.partitions("a"), [], "the deleted topic")


def test_javas_tools_list_reset_and_delete_a_group(t):
    c, reference = start(t)

    def tool(*args):
        return java_tool(c, "consumer.group.ConsumerGroupCommand", *args)

    written = reference.write(reference.create("a"), numbered(10))
    equal(java_tool(c, "consumer.ConsoleConsumer", "--topic", "a", "--group", "g",
                    "--from-beginning", "--max-messages", 4), text_of(written[:4]), "the lines")
    check_text(tool("--describe", "--group", "g"), "a +0 +4 +10 +6 ")  # position, end and lag
    equal(tool("--list"), "g\n", "the list")
    tool("--reset-offsets", "--group", "g", "--topic", "a", "--shift-by", 3, "--execute")
    equal(kcat(c, "-c", 1, "-G", "g", "a").ok().out, b"v7\n", "the next value")
    check_text(tool("--delete", "--group", "g"), "successful")
    equal(reference.committed("g"), [], "the offsets of the deleted group")


def test_javas_consumers_read_and_commit_all(t):
    c, reference = start(t)
    reference.write(reference.create("a", 4), numbered(20000, size=1000, partitions=4))
    events = list(map(json.loads, java_tool(
        c, "VerifiableConsumer", "--topic", "a", "--group-id", "g", "--max-messages", 20000,
        "--group-instance-id", "static").splitlines()))
    equal((sum(e["count"] for e in events if e["name"] == "records_consumed"),
           {e["success"] for e in events if e["name"] == "offsets_committed"},
           reference.committed("g")), (20000, {True}, [5000] * 4), "the records and commits")
    check_text(java_tool(c, "ConsumerPerformance", "--topic", "a", "--group", "other",
                         "--num-records", 20000, "--timeout", 60000), ", 20000, ")


def test_each_client_reads_across_the_gaps_of_compaction(t):
    c, reference = start(t)
    reference.create("a", cleanup_policy="compact", segment_ms=100, min_cleanable_dirty_ratio=0.01,
                     max_compaction_lag_ms=1000)
    equal(reference.refusal(lambda: reference.write("a", [Record(None, b"v")])), "INVALID_RECORD",
          "a record without a key")
    written = [r for turn, codec in enumerate((None, "gzip", None)) for r in reference.write(
        "a", [Record(b"once%d" % turn, b"x"),
              *(Record(b"k%d" % (i % 5), b"%d" % i) for i in range(50))], codec)]
    written += reference.write("a", [Record(b"k0", None)])
    kept = sorted({r.key: r for r in written}.values(), key=lambda r: r.offset)
    becomes(lambda: connect(c).read("a"), kept, 20, "the last record of each key")
    for kind in CLIENTS:
        equal(kind(c).read("a", len(kept)), kept, f"the records of {kind.__name__}")
