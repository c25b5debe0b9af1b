"""Tests the feature level of the port for Kafka's clients with the programs of releases."""

import pytest

import kafka_wire as wire
from harness import Test, check, equal, wait
from http_port import metric
from kafka_clusters import add_port, connect, retried
from kafka_wire import Connection, batch, numbered
from operations import change, takes_part
from test_bulk_calls import mixed
from test_extras import check_files_refused, check_refusal
from versions import Version, current, for_releases, install

LEVEL, WRITTEN_LEVEL = 10, 14
DATA = batch(numbered(1), producer=(7, 0, 0))


def values(k: Connection) -> list[bytes]:
    return [r.value for r in k.read("red")]


@for_releases(min_level=5, max_level=LEVEL - 1)
def only_a_write_ends_the_way_back_to(t: Test, old: Version) -> None:
    c, backup = old.cluster(1), f"{t.dir}/backup"
    old_c, node, options = old.client_of(c), c[1], c[1].extra
    old_c.cli("log", "create", "red").ok()
    old_c.cli("--log", "red", "append", "k", "old").ok()
    level, with_port = metric(node, "feature_level"), add_port(node).extra
    install(node, current(t))
    k = connect(c)
    equal((k.topics(), values(k), k.offset("red"), k.settings("red")[0], k.producer_id()[0],
           k.try_create("a", colour="red")[0]),
          ({"red": (0, 1)}, [b"old"], (0, 1), 0, 0, wire.INVALID_CONFIG), "requests without effect")
    equal(metric(node, "feature_level"), level, "the level")
    old_c.cli("backup", backup).ok()
    install(node, old, options)
    old_c.cli("verify").ok()

    install(node, current(t), with_port)
    equal(retried(c, lambda k: k.produce("red", DATA)), (0, 1), "the first batch")
    wait(lambda: metric(node, "feature_level") == WRITTEN_LEVEL, 10, "the level after it")
    equal([r["value"] for r in old_c.read("--log", "red")], ["old", "v0"], "the old reader")
    check_refusal(old_c.cli("backup", backup))
    c.cli("backup", backup).ok()
    check_refusal(t.run(old.replog, "backup", "verify", backup))
    check_refusal(t.run(old.replog, "restore", backup, "--dir", f"{t.dir}/old", "--id", 1))
    node.kill()
    node.extra = options
    check_files_refused(t, old, c)


@pytest.mark.long
def test_a_mixed_cluster_refuses_writes_until_its_last_upgrade(t: Test) -> None:
    c = mixed(t, 0)
    for node in c.nodes[:2]:
        install(add_port(node), current(t))
        takes_part(c, node)
    change(c, "lead", "1")
    c.cli("log", "create", "red").ok()
    c.cli("--log", "red", "append", "k", "old").ok()
    for node in c.nodes[:2]:
        error, text = Connection(node.kafka_port).try_create("a")
        check(error == wire.POLICY and "member 3" in text.lower(), f"the refusal: {error}, {text}")
    k = connect(c)
    equal((k.produce("red", DATA), values(k)), ((wire.POLICY, -1), [b"old"]), "the records")
    check(all(metric(node, "feature_level") < LEVEL for node in c.nodes), "the level stays")
    install(add_port(c[3]), current(t))
    takes_part(c, c[3])
    connect(c).create("a")
    wait(lambda: all(metric(node, "feature_level") == WRITTEN_LEVEL for node in c.nodes), 10,
         "the level")
    equal(retried(c, lambda k: k.produce("red", DATA)), (0, 1), "the first batch")
    c.cli("verify").ok()
