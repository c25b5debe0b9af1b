"""Tests the settings that replog-import gives to topics."""

import types

import pytest

from drivers import Confluent
from harness import check, equal
from importing import Broker, Import, findings
from kafka_clusters import connect, kafka_cluster
from kafka_wire import numbered

OF_LOGS = ("cleanup.policy retention.ms retention.bytes message.timestamp.type max.message.bytes "
           "delete.retention.ms min.compaction.lag.ms max.compaction.lag.ms "
           "compression.type message.timestamp.after.max.ms "
           "message.timestamp.before.max.ms").split()
DEFAULTS = ("retention.ms=1s, retention.bytes=1M, cleanup.policy=compact, compression.type=zstd, "
            "max.message.bytes=5000, message.timestamp.type=LogAppendTime, num.partitions=4")


def in_effect(client, topic, names=OF_LOGS):
    asked = client.module.admin.ConfigResource("topic", topic)
    found = client.admin.describe_configs([asked])[asked].result()
    return {name: found[name].value for name in names}


def fill(old, **topics):
    for topic, settings in topics.items():
        old.write(old.create(topic, **settings), numbered(5), enable_idempotence=True)
    return list(topics)


def check_settings(imp, topics, **replaced):
    for topic in topics:
        imp.check_equal(topic)
        equal(in_effect(imp.new, topic), in_effect(imp.old, topic) | replaced,
              f"the settings of {topic}")


def test_the_defaults_of_the_source_count_and_not_those_of_the_target(t):
    defaults = ["--topic-defaults", "retention.ms=-1, delete.retention.ms=5s, "
                "message.timestamp.after.max.ms=5s"]
    old = Confluent(source := kafka_cluster(t, 1, defaults, name="source"))
    topics = fill(old, plain={}, keys={"cleanup_policy": "compact", "min_compaction_lag_ms": 9000},
                  both={"cleanup_policy": "compact,delete", "retention_ms": 10**12},
                  packed={"compression_type": "lz4", "retention_bytes": 1 << 30})
    equal(connect(source).set("packed", message_timestamp_before_max_ms=1), 0, "a later limit")
    imp = Import(t, old, kafka_cluster(t, 1, ["--topic-defaults", DEFAULTS]))
    imp.call("finish").ok()
    check_settings(imp, topics)


def test_config_replaces_settings_in_all_topics(t):
    old = Confluent(kafka_cluster(t, name="source"))
    topics = fill(old, plain={"retention_ms": 10**9, "compression_type": "gzip"},
                  keys={"cleanup_policy": "compact"})
    imp = Import(t, old, kafka_cluster(t))
    imp.call("finish", "--config", "replog.kv.view=false", "--config", "compression.type=zstd",
             "--config", "retention.ms=30d").ok()
    check_settings(imp, topics, **{"compression.type": "zstd", "retention.ms": str(30 * 86400000)})
    equal(connect(imp.c).settings("keys")[1]["replog.kv.view"], "false", "the view")
    logs = [log for log in imp.c.cli("log", "list").ok().json if log["name"] in topics]
    equal({log["compression"] for log in logs}, {"zstd"}, "the compression of the logs")


@pytest.mark.timeout(900)  # the first test with Kafka installs it
def test_those_of_a_real_broker_are_kept_or_named(t):
    old = Confluent(types.SimpleNamespace(nodes=[Broker(
        t, "log.retention.ms=864000000000", "message.max.bytes=2000000", "compression.type=snappy",
        "log.cleaner.delete.retention.ms=5000", "log.cleaner.max.compaction.lag.ms=900000")]))
    topics = fill(old, plain={}, keys={"cleanup_policy": "compact"},
                  both={"cleanup_policy": "delete,compact"},
                  odd={"unclean_leader_election_enable": "true", "segment_bytes": 1 << 21})
    old.create("strict", min_insync_replicas=3)
    imp = Import(t, old, kafka_cluster(t, 3))
    differs = findings(imp.call("finish").ok(), "differs")
    check("min.insync.replicas=3 is left out" in differs["strict"], f"the findings: {differs}")
    check("always needs a majority" in differs["odd"], f"the findings: {differs}")
    check("plain" not in differs, f"the findings: {differs}")
    check_settings(imp, [*topics, "strict"])
    equal(in_effect(imp.new, "odd", ["segment.bytes"]), {"segment.bytes": str(1 << 21)}, "its own")
