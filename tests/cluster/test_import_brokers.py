"""Tests replog-import on the ordinary days of real brokers."""

import pathlib
import types

import pytest

import clients
from drivers import Confluent
from harness import equal, free_port, wait
from importing import Broker, Import, commit, findings, source_of, transact
from kafka_clusters import kafka_cluster
from kafka_wire import Connection, numbered

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]  # the first test installs Kafka
PATIENCE_S = 240


def three_brokers(t):
    controllers = {i: f"127.0.0.1:{free_port()}" for i in (1, 2, 3)}
    settings = ("default.replication.factor=3", "min.insync.replicas=2",
                "offsets.topic.replication.factor=3", "transaction.state.log.replication.factor=3")
    brokers = [Broker(t, *settings, node_id=i, controllers=controllers) for i in controllers]
    for broker in brokers:
        broker.launch()
    wait(lambda: all(len(Connection(b.kafka_port).metadata()[0]) == 3 for b in brokers),
         PATIENCE_S, "the start of Kafka", 0.5)
    return brokers


def test_a_move_survives_the_rolling_restart_of_three_brokers(t):
    brokers = three_brokers(t)
    old = Confluent(types.SimpleNamespace(nodes=brokers))
    imp = Import(t, old, kafka_cluster(t), "--bootstrap-server",
                 f"127.0.0.1:{brokers[0].kafka_port}")
    producer, n_written = old.producer(enable_idempotence=True, compression_type="lz4"), 0

    def write():
        nonlocal n_written
        n_written += len(old.write("a", numbered(60, n_written, 100, 6), producer=producer))

    def partitions():
        topics = old.admin.list_topics(timeout=30).topics.values()
        return [p for topic in topics for p in topic.partitions.values()]

    def writes_until(condition, what):
        wait(lambda: write() or condition(), PATIENCE_S, what, 0.5)

    def is_replicated():
        return all(len(p.isrs) == 3 for p in partitions())

    old.create("a", 6)
    write()
    transact(old, old.create("txns"), (numbered(3), "abort"), (numbered(4), "commit"))
    commit(old, "g", "a", *range(6))
    imp.start().await_copied(n_written + 4, PATIENCE_S)
    for node_id, broker in enumerate(brokers, 1):
        broker.process.terminate()
        writes_until(lambda: broker.process.poll() is not None, "the end of a broker")
        writes_until(lambda: all(node_id not in p.isrs for p in partitions()), "other leaders")
        imp.await_copied(n_written + 4, 60)  # while the broker is away
        broker.launch()
        writes_until(is_replicated, "the replicas")
    write()
    imp.await_copied(n_written + 4, 60)
    equal((imp.stop(), imp.said("refused")), (0, []), "the status and the problems of `run`")
    imp.call("finish", timeout=PATIENCE_S).ok()
    for topic in ("a", "txns"):
        imp.check_equal(topic)
    equal(imp.new.committed("g"), [*range(6)], "the positions")


def test_a_topic_that_is_created_again_stops_only_itself(t):
    old = source_of(t, "kafka")
    imp = Import(t, old, kafka_cluster(t))
    for topic in ("a", "b"):
        old.write(old.create(topic), numbered(6), enable_idempotence=True)
    imp.start().await_copied(12)
    old.admin.delete_topics(["b"])["b"].result()
    wait(lambda: not old.partitions("b"), 20, "the deletion")
    old.write(old.create("b"), numbered(12, 100), enable_idempotence=True)
    wait(lambda: any("changed underneath" in row["text"] for row in imp.said("refused")), 90,
         "the refusal", 0.2)
    old.write("a", numbered(6, 6), enable_idempotence=True)
    wait(lambda: imp.c.cli("log", "list", "a").ok().json[0]["appended_records"] == 12, 60,
         "the other topic", 0.2)
    equal((imp.stop(), {row["subject"] for row in imp.said("refused")}), (1, {"b"}),
          "the status and the problems of `run`")


def test_the_remote_tier_of_kafka_3_7_is_copied(t):
    java = clients.java(clients.HERE / "SlowTier.java", "pom-3.7.xml")[:-1]
    of_metadata = "rlmm.config.remote.log.metadata.topic"
    old = Confluent(types.SimpleNamespace(nodes=[Broker(
        t, "remote.log.storage.system.enable=true",
        "remote.log.storage.manager.class.name=SlowTier",
        "remote.log.metadata.manager.listener.name=PLAINTEXT",
        f"{of_metadata}.replication.factor=1", f"{of_metadata}.num.partitions=1",
        "remote.log.manager.task.interval.ms=500", "log.retention.check.interval.ms=500",
        java=java)]))
    old.create("a", 2, remote_storage_enable="true", local_retention_ms=1, segment_bytes=1 << 20)
    written = old.write("a", numbered(6, size=600000, partitions=2), enable_idempotence=True)
    wait(lambda: not [*pathlib.Path(t.dir, "kafka").glob(f"a-*/{0:020}.log")], PATIENCE_S,
         "the move to the remote tier", 0.5)
    imp = Import(t, old, kafka_cluster(t))
    equal(list(findings(imp.call("finish").ok(), "proved")), ["a"], "the proved topics")
    k = Connection(imp.c[1].kafka_port)
    equal(sorted(k.read("a", 0, 0) + k.read("a", 0, 1)), sorted(written), "the records")
