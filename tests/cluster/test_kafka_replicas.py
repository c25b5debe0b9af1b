"""Tests the replication factors of topics, with the requests of Terraform's Kafka provider."""

import kafka_wire as wire
from harness import becomes, check, equal
from kafka_clusters import add_port, connect, kafka_cluster
from kafka_messages import call
from kafka_sessions import await_offer, session_at
from kafka_wire import Connection, numbered
from operations import change, join
from test_kafka_access import Shop
from test_kafka_followers import zone, zoned_cluster

WRONG_FACTOR, WRONG_REPLICAS, INVALID_REQUEST, NOT_IN_PROGRESS = 38, 39, 42, 85
ALTER, LIST = 45, 46


def create(k, name, factor, partitions=2, **more):
    """Returns the factor in the reply."""
    (topic,) = call(k, "CreateTopics", 7, topics=[
        {"name": name, "num_partitions": partitions, "replication_factor": factor, **more}]).topics
    equal(topic.error_code, 0, f"creating {name}")
    return topic.replication_factor


def partitions_of(k, name):
    return call(k, "Metadata", 12, topics=[{"name": name}]).topics[0].partitions


def factors(k):
    """Returns the factor of each topic. The provider fails if its partitions differ."""
    found = {}
    for topic in call(k, "Metadata", 12).topics:
        (found[topic.name],) = {len(p.replica_nodes) for p in topic.partitions}
        for p in topic.partitions:
            equal((p.replica_nodes[0], p.isr_nodes + p.offline_replicas),
                  (p.leader_id, p.replica_nodes), f"the replicas of {topic.name}")
    return found


def assignment(name, *lists):
    return {"name": name, "partitions": [{"partition_index": i, "replicas": replicas}
                                         for i, replicas in enumerate(lists)]}


def reassign(k, *topics, **more):
    reply = call(k, "AlterPartitionReassignments", 1, topics=topics, **more)
    return [p.error_code for topic in reply.responses for p in topic.partitions]


def apply(k, name, factor):
    """Changes a factor as the provider does, which may take any broker as a further replica."""
    reply = call(k, "AlterConfigs", 1, resources=[{"resource_type": wire.TOPIC,
                                                   "resource_name": name}])
    equal(reply.responses[0].error_code, 0, "replacing the settings")
    brokers = sorted(k.metadata()[0], reverse=True)
    lists = [[*dict.fromkeys(p.replica_nodes + brokers)][:factor] for p in partitions_of(k, name)]
    (error,) = set(reassign(k, assignment(name, *lists)))
    equal(call(k, "ListPartitionReassignments", 0).topics, [], "reassignments in progress")
    return error


def min_copies(k, name):
    (config,) = call(k, "DescribeConfigs", 4, resources=[
        {"resource_type": wire.TOPIC, "resource_name": name,
         "configuration_keys": ["min.insync.replicas"]}]).results[0].configs
    return int(config.value)


def test_a_topic_reports_its_declared_factor(t):
    c = kafka_cluster(t, 3, calm=True)
    k = Connection(c.others(c.leader())[0].kafka_port)
    wanted = {"f1": 1, "f2": 2, "f3": 3, "f5": 3, "f-1": 3}
    equal({name: create(k, name, int(name[1:])) for name in wanted}, wanted, "the replies")
    wanted["placed"] = create(k, "placed", -1, -1,
                              assignments=[{"partition_index": 0, "broker_ids": [3, 2]}])
    equal((factors(k), wanted["placed"]), (wanted, 2), "the factors")
    equal([(min_copies(k, name), k.settings(name)[1]) for name in ("f1", "f2")],
          [(1, {}), (2, {})], "the default of min.insync.replicas")
    connect(c).write("f3", numbered(1))
    equal([k.grow("f1", 3), apply(k, "f2", 2), apply(k, "f3", 1), apply(k, "f-1", 2),
           apply(k, "placed", 3)], [0] * 5, "the changes")
    wanted |= {"f3": 1, "f-1": 2, "placed": 3}
    equal([factors(Connection(node.kafka_port)) for node in c.nodes], [wanted] * 3, "afterwards")
    c.leader().stop()
    becomes(lambda: len(partitions_of(connect(c), "f5")[0].isr_nodes), 2, 20, "a lost replica")
    k = connect(c)
    equal((factors(k), partitions_of(k, "f2")[0].offline_replicas, k.read("f3")),
          (wanted, [], numbered(1)), "with another leader")
    equal((k.delete("f1"), factors(k.create("f1"))["f1"]), (0, 3), "a new topic")


def test_a_learner_is_no_replica_and_a_new_voter_changes_no_declared_factor(t):
    c = kafka_cluster(t)
    k = connect(c)
    equal([create(k, f"f{n}", n) for n in (1, 2, -1)], [1] * 3, "the factors with one member")
    join(c, node := t.node(2))
    node.stop()
    add_port(node).start()
    change(c, "add", "2", "--learner", "--wait")
    becomes(lambda: sorted(k.metadata()[0]), [1, 2], 20, "the brokers")
    equal((factors(k), apply(k, "f1", 2)), ({"f1": 1, "f2": 1, "f-1": 1}, WRONG_REPLICAS),
          "with a learner")
    change(c, "promote", "2")
    becomes(lambda: factors(k), {"f1": 1, "f2": 2, "f-1": 2}, 20, "with two voters")
    equal((apply(k, "f-1", 1), factors(k)["f-1"]), (0, 1), "a topic that had no factor")


def test_a_copy_takes_the_factor_unless_it_has_its_own(t):
    c = kafka_cluster(t, 3)
    create(k := connect(c), "a", 2, 1, configs=[{"name": "segment.ms", "value": "5"}])
    create(k, "existing", 1, 1)
    for name in ("new", "existing"):
        c.cli("log", "copy", name, "--from", c.endpoints, "--from-log", "a#0").ok()
        equal(connect(c).settings(name)[1], {"segment.ms": "5"}, f"the settings of {name}")
    equal(factors(connect(c)), {"a": 2, "new": 2, "existing": 1}, "the factors")


def test_an_impossible_reassignment_changes_nothing(t):
    c = kafka_cluster(t, 3, calm=True)
    k, wrong = connect(c), WRONG_REPLICAS
    create(k, "a", 2)
    for errors, *lists in (([wrong] * 2, [], []), ([wrong] * 2, [1, 1], [7, 1]), ([wrong], [1]),
                           ([wrong] * 2, [1], [1, 2, 3]), ([wrong] * 2, [1], [7]),
                           ([NOT_IN_PROGRESS], None), ([0, 0, wire.UNKNOWN_TOPIC], *[[3, 2]] * 3)):
        equal(reassign(k, assignment("a", *lists)), errors, f"the errors for {lists}")
    ones = assignment("a", [1], [1])
    equal([reassign(k, ones, ones), reassign(k, ones, allow_replication_factor_change=0),
           reassign(k, {"name": "a", "partitions": ones["partitions"][:1] * 2}),
           reassign(k, assignment("b", [1]), assignment("a b", [1]), assignment("a"))],
          [[INVALID_REQUEST] * 4, [WRONG_FACTOR] * 2, [wrong] * 2, [wire.UNKNOWN_TOPIC] * 2],
          "other requests")
    equal(factors(k), {"a": 2}, "the factor")
    equal(reassign(k, assignment("a", [n.id for n in c.others(c.leader())])), [0], "a placement")
    becomes(lambda: "kafka_setting_not_enforced log=a setting=replicas" in c.leader().log(), True,
            10, "its warning")


def test_a_reassignment_needs_the_grant_admin(t):
    shop = Shop(t, ann="append orders, admin own")
    shop.admin.create("own")
    equal(reassign(shop.connect("ann"), *(assignment(n, [1]) for n in ("orders", "none", "own"))),
          [wire.DENIED, wire.DENIED, 0], "the errors")


def test_java_is_sent_only_to_replicas(t):
    def sent_to(node, topic, software):
        s = session_at(leader, zone(node))
        s.topic = topic
        call(s.k, "ApiVersions", 3, client_software_name=software, client_software_version="4")
        return s.ask().replica

    c, leader, *followers = zoned_cluster(t)
    create(k := connect(c), "two", 2)
    replicas = partitions_of(k, "two")[0].replica_nodes
    for node in followers:
        await_offer(leader, node, zone(node))
        equal([sent_to(node, "a", "apache-kafka-java"), sent_to(node, "two", "librdkafka"),
               sent_to(node, "two", "apache-kafka-java")],
              [node.id, node.id, node.id if node.id in replicas else -1], f"in {zone(node)}")
    check(len(replicas) == 2, f"the replicas: {replicas}")
