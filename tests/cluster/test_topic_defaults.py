"""Tests the setting topic_defaults."""

import time

import pytest

import kafka_wire as wire
from harness import becomes, check, equal
from kafka_clusters import connect, kafka_cluster
from kafka_groups import Group
from test_kafka_settings import BROKER, RESET, alter, describe, resource

OWN, MEMBER, BUILT_IN = 1, 4, 5
DAY_MS = 86_400_000
DEFAULTS = ("num.partitions=3, log.retention.ms=30d,compression.type=gzip, segment.ms=1h, "
            "cleanup.policy=compact,delete")
INHERITED = {"retention.ms": str(30 * DAY_MS), "compression.type": "gzip", "segment.ms": "3600000",
             "cleanup.policy": "compact,delete"}


def with_source(k, name, source, **options):
    (result,) = describe(k, name, **options)
    return {c.name: c.value for c in result.configs if c.config_source == source
            and c.name != "advertised.listeners"}


def restart(c, node, defaults):
    equal(node.stop(), 0, "the exit status")
    node.extra = ["--topic-defaults", defaults, *node.extra[-2:]]  # these open the Kafka port
    node.start()
    c.ready()


def test_each_way_to_create_a_topic_applies_the_defaults(t):
    c = kafka_cluster(t, 1, ["--topic-defaults", DEFAULTS])
    k = connect(c).create("asked", -1).create("own", 2, retention_ms=DAY_MS)
    k.topics(["used"], True)
    equal(c.cli("topic", "create", "typed").ok().json[0]["partition_count"], 3, "the command")
    equal(k.topics(), {"asked": (0, 3), "own": (0, 2), "used": (0, 3), "typed": (0, 3)}, "topics")
    for topic in "asked", "used", "typed":
        equal((with_source(k, topic, MEMBER), with_source(k, topic, OWN)), (INHERITED, {}), topic)
        equal([x["retain_ms"] for x in c.cli("log", "list", topic).ok().json], [30 * DAY_MS] * 3,
              "the retention of the logs")
    k.write("used", wire.numbered(50, size=200))
    body = k.send(wire.FETCH, 5, wire.fetch_body("used", {0: 0})).receive_body().read()
    check(b"\x1f\x8b\x08" in body and len(body) < 5000, "the batch has gzip")
    equal(with_source(k, "own", OWN), {"retention.ms": str(DAY_MS)}, "a given value")
    equal(alter(k, resource("own", ("retention.ms", RESET, None))), [0], "the reset")
    equal(with_source(k, "own", MEMBER), INHERITED, "the settings after the reset")
    equal(with_source(k, "1", MEMBER, kind=BROKER),
          {"log.retention.ms": str(30 * DAY_MS), "compression.type": "gzip", "num.partitions": "3",
           "log.roll.ms": "3600000", "log.cleanup.policy": "compact,delete"}, "the broker")


def test_a_topic_keeps_its_values_when_the_defaults_change(t):
    c = kafka_cluster(t)
    connect(c).create("old").write("old", wire.numbered(3))
    restart(c, c[1], DEFAULTS)
    k = connect(c).create("new")
    equal(with_source(k, "old", OWN), {"retention.ms": str(7 * DAY_MS), "cleanup.policy": "delete",
                                       "compression.type": "producer"}, "the earlier topic")
    restart(c, c[1], "retention.bytes=1B")
    equal(with_source(connect(c), "new", OWN), {
        "retention.ms": str(30 * DAY_MS), "cleanup.policy": "compact,delete",
        "compression.type": "gzip", "retention.bytes": "-1"}, "the later topic")
    equal(c.cli("topic", "set", "old", "--reset", "retention.bytes", "--dry-run").ok()
          .json[0]["drops"]["records"],
          c.cli("topic", "set", "old", "--config", "retention.bytes=1B", "--dry-run").ok()
          .json[0]["drops"]["records"], "the preview of a reset")


def test_the_first_use_creates_no_topic_if_that_is_turned_off(t):
    c = kafka_cluster(t, 1, ["--topic-defaults", "auto.create.topics.enable=FALSE"])
    k = connect(c)
    equal(k.topics(["typo"], True), {"typo": (wire.UNKNOWN_TOPIC, 0)}, "the first use")
    equal(k.create("made").topics(), {"made": (0, 1)}, "the topics")
    equal(with_source(k, "1", MEMBER, kind=BROKER), {"auto.create.topics.enable": "false"},
          "the broker")


def test_the_retention_of_offsets_is_a_setting_of_the_broker(t):
    c = kafka_cluster(t, 1, ["--topic-defaults", "offsets.retention.minutes=30d"])
    equal(with_source(connect(c), "1", MEMBER, kind=BROKER), {"offsets.retention.minutes": "43200"},
          "the broker")


@pytest.mark.long
def test_an_idle_group_ends_with_the_retention_of_offsets(t):
    k = connect(kafka_cluster(t, 1, ["--topic-defaults", "offsets.retention.minutes=1m"]))
    began, groups = time.monotonic(), [Group(k.create("a"), "idle"), Group(k, "used").enter()]
    equal([g.commit("a", {0: 1}) for g in groups], [[0], [0]], "the commits")
    becomes(lambda: [g.offsets() for g in groups], [{}, {"a": 1}], 90, "the offsets")
    check(time.monotonic() - began >= 60, "the offsets have expired early")


def test_the_status_warns_while_members_disagree(t):
    def states():
        return [c.status(at=node)["health"]["state"] for node in c.nodes]

    c = kafka_cluster(t, 3, ["--topic-defaults", "num.partitions=2,retention.ms=1d"], calm=True)
    restart(c, c[2], "num.partitions=2")
    becomes(states, ["topic_defaults_differ"] * 3, 20, "the warning")
    restart(c, c[2], "num.partitions=2,retention.ms=1d,offsets.retention.minutes=60")
    becomes(states, ["topic_defaults_differ"] * 3, 20, "the warning for the offsets")
    restart(c, c[2], "log.retention.ms=86400000, num.partitions=2")
    becomes(states, ["healthy"] * 3, 20, "the health with another spelling")


def test_wrong_defaults_prevent_the_start(t):
    for text, words in {"partitions=3": "no setting", "num.partitions=0": "num.partitions",
                        "num.partitions=2,num.partitions=3": "twice", "retention.ms": "NAME=VALUE",
                        "retention.ms=soon": "a number", "cleanup.policy=": "empty",
                        "compression.type=rar": "gzip", "auto.create.topics.enable=1": "false",
                        "retention.ms=30": "add a unit", "log.retention.bytes=+10": "add a unit",
                        "retention.ms=0": "at once", "min.insync.replicas=3": "not enforced",
                        "offsets.retention.minutes=0": "whole minutes",
                        "offsets.retention.minutes=90s": "whole minutes",
                        "offsets.retention.minutes=30": "add a unit",
                        "offsets.retention.minutes=6000000000": "whole minutes",
                        "unclean.leader.election.enable=true": "not enforced",
                        "min.compaction.lag.ms=2,max.compaction.lag.ms=1": "below"}.items():
        result = t.run(t.replogd, "--id", 1, "--cluster", "1=127.0.0.1:1", "--dir", t.dir,
                       "--topic-defaults", text)
        check(result.rc == 2 and "topic_defaults" in result.text and words in result.text, result)
