"""Tests the requests with which Kafka's tools look at a cluster."""

import random
import time

import pytest

import clients
import kafka_wire as wire
from harness import check, equal, wait
from kafka_clusters import bootstrap, connect, kafka_cluster
from kafka_epochs import epoch_end, one
from kafka_messages import call
from kafka_wire import PAST, Connection, Record, numbered
from test_kafka_access import Shop

CLUSTER_DENIED, INVALID_REQUEST, NOT_NEEDED = 31, 42, 84
UNKNOWN_TOPIC_ID = 100
MAX_TIMESTAMP, EARLIEST_LOCAL = -3, -4
READ, DESCRIBE, DESCRIBE_CONFIGS = 1 << 3, 1 << 8, 1 << 10
ALL_ACLS = {"resource_type_filter": 1, "pattern_type_filter": 1, "operation": 1,
            "permission_type": 1}


def sizes(k, **request):
    (directory,) = call(k, "DescribeLogDirs", 4, **request).results
    check(0 < directory.usable_bytes <= directory.total_bytes, "the size of the disk")
    return {(topic.name, p.partition_index): p.partition_size
            for topic in directory.topics for p in topic.partitions}


def elections(k, topic):
    reply = call(k, "ElectLeaders", 2, topic_partitions=[{"name": topic, "partitions": [1, 2]}])
    return [p.error_code for p in reply.replica_election_results[0].partitions]


def listeners(k, member):
    (result,) = call(k, "DescribeConfigs", 4, resources=[
        {"resource_type": 4, "resource_name": str(member),
         "configuration_keys": ["advertised.listeners"]}]).results
    return [setting.value for setting in result.configs]


def pages(k, names="", limit=2000, cursor=None):
    """Yields each page of DescribeTopicPartitions, with the partitions or the error of a topic."""
    while True:
        reply = call(k, "DescribeTopicPartitions", 0, topics=[{"name": name} for name in names],
                     response_partition_limit=limit, cursor=cursor)
        yield {t.name: t.error_code or [p.partition_index for p in t.partitions]
               for t in reply.topics}
        if not (cursor := reply.next_cursor):
            return


def test_partitions_are_described_in_pages(t):
    k = connect(kafka_cluster(t)).create("a", 3).create("a.b").create("c", 2)
    equal([*pages(k, limit=2)], [{"a": [0, 1]}, {"a": [2], "a.b": [0]}, {"c": [0, 1]}], "all")
    equal([*pages(k, "cbac", 4)], [{"a": [0, 1, 2], "b": wire.UNKNOWN_TOPIC, "c": [0]}, {"c": [1]}],
          "named topics")
    equal([[*pages(k, "ac", 0, {"name": name, "partition_index": index})]
           for name, index in (("c", 1), ("c", 9), ("b", 0), ("a", -1))],
          [[{"c": [1]}], [{"c": []}], *[[dict.fromkeys("ac", INVALID_REQUEST)]] * 2], "odd cursors")
    (paged,), (whole,) = (call(k, api, version, topics=[{"name": "c"}]).topics
                          for api, version in (("DescribeTopicPartitions", 0), ("Metadata", 12)))
    more = {"eligible_leader_replicas": [], "last_known_elr": []}
    equal((paged.topic_id, paged.partitions),
          (whole.topic_id, [p | more for p in whole.partitions]), "the agreement with Metadata")


@pytest.mark.long
def test_kafka_python_describes_partitions_and_the_quorum(t):
    connect(c := kafka_cluster(t)).create("a", 3)
    admin = clients.module("kafka").KafkaAdminClient(bootstrap_servers=bootstrap(c))
    cursor = admin.describe_topic_partitions(["a"], 2)["next_cursor"]
    (rest,) = admin.describe_topic_partitions(["a"], cursor=cursor)["topics"]
    (node,) = admin.describe_metadata_quorum()["nodes"]
    admin.close()
    equal(([p["partition_index"] for p in rest["partitions"]], node["listeners"][0]["port"]),
          ([2], c[1].kafka_port), "the second page, and the port")


def test_a_lost_leader_stays_a_broker_for_one_heartbeat_of_a_consumer(t):
    c = kafka_cluster(t, 3)
    old, began = c.leader(), time.monotonic()
    connect(c).create("a", 1)  # so the others have heard the leader since `began`
    c.wait_equal()
    old.kill()
    k = connect(c)
    wait(lambda: old.id not in k.metadata()[0], 20, "the broker vanishes")
    check(time.monotonic() - began > 4, "the broker has outlasted a heartbeat")


def test_a_follower_describes_the_cluster(t):
    c = kafka_cluster(t, 3)
    leader, (follower, absent) = c.leader(), c.others(c.leader())
    connect(c).create("a", 2)
    c.wait_equal()
    absent.kill()
    connect(c).write("a", numbered(10, size=500))
    k = Connection(follower.kafka_port)
    found = sizes(k)
    check(5000 < found.pop(("a", 0)) < 6000, "the size of the partition")
    equal((found, sizes(k, topics=[{"name": name, "partitions": [1, 2]} for name in "ab"])),
          ({("a", 1): 0},) * 2, "the other partitions")
    reply = call(k, "DescribeQuorum", 2, topics=one("__cluster_metadata"))
    quorum, address = reply.topics[0].partitions[0], f"PLAINTEXT://127.0.0.1:{leader.kafka_port}"
    equal(len({v.replica_directory_id for v in quorum.current_voters}), 3, "the directories")
    nodes = {node.node_id: [f"{at.name}://{at.host}:{at.port & 0xffff}" for at in node.listeners]
             for node in reply.nodes}
    equal((len(nodes), nodes[leader.id], listeners(k, leader.id), listeners(k, 9)),
          (3, [address], [address], []), "the addresses")
    equal((quorum.leader_id, {v.replica_id: v.log_end_offset < quorum.high_watermark
                              for v in quorum.current_voters}),
          (leader.id, {leader.id: False, follower.id: False, absent.id: True}), "who lags")
    wait(lambda: [b.broker_id for b in call(k, "DescribeCluster", 1).brokers]
         == [leader.id, follower.id], 10, "the brokers")
    equal(elections(k, "a"), [NOT_NEEDED, wire.UNKNOWN_TOPIC], "the elections")
    acls = call(k, "DescribeAcls", 3, **ALL_ACLS)
    equal((acls.error_code, acls.resources), (0, []), "the ACLs")
    features = {f.name: f.max_version_level for f in call(k, "ApiVersions", 4).finalized_features}
    equal(features["replog.feature.level"], c.status()["feature_level"], "the level")
    equal(k.send(wire.API_VERSIONS, 99).receive("h[hhh]"),
          (wire.NO_VERSION, [(wire.API_VERSIONS, 0, 4)]), "the answer to a later client")


def test_tools_show_only_what_a_client_may_read(t):
    shop = Shop(t, ann="read orders")
    secret = call(shop.admin.create("secret"), "Metadata", 12, topics=[{"name": "secret"}])
    k = shop.connect("ann")
    equal(list(sizes(k)), [("orders", 0)], "the partitions")
    (by_id,) = call(k, "Metadata", 12, topics=[{"topic_id": secret.topics[0].topic_id}]).topics
    equal((by_id.error_code, by_id.name, by_id.partitions), (UNKNOWN_TOPIC_ID, None, []),
          "a hidden topic looks like a missing one")
    (own,) = call(k, "Metadata", 12, include_topic_authorized_operations=1).topics
    equal(own.topic_authorized_operations, READ | DESCRIBE | DESCRIBE_CONFIGS, "the rights")
    equal([*pages(k, limit=2), *pages(k, ["secret", "typo", "orders"], 2)],
          [{"orders": [0, 1]}, {"orders": [0, 1], "secret": wire.DENIED, "typo": wire.DENIED}],
          "no cursor names a hidden topic")
    equal(epoch_end(k, "secret", 0), (wire.DENIED, -1), "the end of an epoch")
    equal(elections(k, "secret"), [CLUSTER_DENIED] * 2, "the elections")
    equal([(call(caller, "DescribeAcls", 3, **ALL_ACLS).error_code,
            call(caller, "DescribeUserScramCredentials", 0).error_code)
           for caller in (k, shop.admin)], [(CLUSTER_DENIED,) * 2, (0, 0)], "the ACLs and users")


def test_the_latest_time_is_found(t):
    def listed(time, version=8):
        reply = call(k, "ListOffsets", version, topics=one("a", timestamp=time))
        (found,) = reply.topics[0].partitions
        return found.error_code, found.timestamp, found.offset

    k, rng, records = connect(kafka_cluster(t)).create("a"), random.Random(1), []
    equal(listed(MAX_TIMESTAMP), (0, -1, -1), "an empty partition")
    for first in range(0, 300, 20):
        records += [Record(None, bytes(1000), (), PAST + rng.randrange(100), first + i)
                    for i in range(20)]
        k.write("a", records[first:], codec=first % 3 // 2)
    while records:
        latest = max(records, key=lambda r: r.time)
        equal(listed(MAX_TIMESTAMP), (0, latest.time, latest.offset), "the first latest record")
        equal(k.cut("a", latest.offset + 1)[0], 0, "DeleteRecords")
        records = [r for r in records if r.offset > latest.offset]
    equal(listed(EARLIEST_LOCAL), (0, -1, 300), "the first local offset")
    equal(listed(MAX_TIMESTAMP, 6)[0], wire.NO_VERSION, "an older version")
