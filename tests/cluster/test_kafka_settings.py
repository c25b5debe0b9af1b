"""Tests that the settings of topics return as they were given, and the requests about them."""

import re

import kafka_wire as wire
from harness import equal
from kafka_clusters import connect, kafka_cluster
from kafka_messages import NO_ID, call, send
from kafka_wire import DENIED, INVALID_CONFIG, TOPIC, Connection
from test_kafka_access import Shop

BROKER, METRICS, GROUP = 4, 16, 32
SET, RESET, ADD, REMOVE = range(4)
OWN, DEFAULT = 1, 5
GROUP_DENIED, INVALID_REQUEST, UNKNOWN_ID = 30, 42, 100
NEVER = str(2**63 - 1)
KAFKA_DEFAULTS = dict(word.split("=") for word in f"""
    cleanup.policy=delete compression.gzip.level=-1 compression.lz4.level=9
    compression.type=producer compression.zstd.level=3 delete.retention.ms=86400000
    errors.deadletterqueue.group.enable=false file.delete.delay.ms=60000 flush.messages={NEVER}
    flush.ms={NEVER} follower.replication.throttled.replicas= index.interval.bytes=4096
    leader.replication.throttled.replicas= local.retention.bytes=-2 local.retention.ms=-2
    max.compaction.lag.ms={NEVER} max.decompressed.message.bytes=2147483639
    max.message.bytes=1048588 message.timestamp.after.max.ms=3600000
    message.timestamp.before.max.ms={NEVER} message.timestamp.type=CreateTime
    min.cleanable.dirty.ratio=0.5 min.compaction.lag.ms=0 min.insync.replicas=1 preallocate=false
    remote.copy.lag.bytes=-1 remote.copy.lag.ms=0 remote.log.copy.disable=false
    remote.log.delete.on.disable=false remote.storage.enable=false retention.bytes=-1
    retention.ms=604800000 segment.bytes=1073741824 segment.index.bytes=10485760
    segment.jitter.ms=0 segment.ms=604800000 unclean.leader.election.enable=false""".split())


def resource(name, *edits, kind=TOPIC):
    return {"resource_type": kind, "resource_name": name, "configs": [
        {"name": key, "value": value} | ({"config_operation": operation} if operation else {})
        for key, operation, value in edits]}


def alter(k, *resources, api="IncrementalAlterConfigs", **more):
    return [r.error_code for r in call(k, api, 1, resources=resources, **more).responses]


def describe(k, *names, kind=TOPIC):
    return call(k, "DescribeConfigs", 4, include_synonyms=1, resources=[
        {"resource_type": kind, "resource_name": name} for name in names]).results


def values(result):
    return {config.name: config.value for config in result.configs}


def create(k, *names, copies=-1, setting=("segment.ms", "5"), **more):
    return call(k, "CreateTopics", 7, **more, topics=[
        {"name": name, "num_partitions": 1, "replication_factor": copies,
         "configs": [{"name": setting[0], "value": setting[1]}]} for name in names]).topics


def delete(k, *topics):
    reply = call(k, "DeleteTopics", 6, topics=[{"name": n, "topic_id": i} for n, i in topics])
    return [(r.name, r.topic_id, r.error_code) for r in reply.responses]


def listed(k, *kinds, version=1):
    reply = call(k, "ListConfigResources", version, resource_types=kinds)
    return reply.error_code or [r.resource_name for r in reply.config_resources]


def warned(c, topic):
    """Returns the settings of which a stopped member has warned."""
    return sorted(re.findall(rf"kafka_setting_not_enforced log={topic} setting=(\S+)", c[1].log()))


def test_every_member_returns_the_given_settings_after_a_restart(t):
    c = kafka_cluster(t, 3, calm=True)
    topics = {"full": KAFKA_DEFAULTS, "none": {}, "zero": {"retention.ms": "0"},
              "both": {"cleanup.policy": "delete,compact", "retention.bytes": NEVER},
              "keyed": {"cleanup.policy": "compact", "retention.ms": "86400000"},
              "endless": {"cleanup.policy": "", "retention.ms": "1"}}
    k = Connection(c.others(c.leader())[0].kafka_port)
    for topic, settings in topics.items():
        k.create(topic, 2, **settings)
    edits = {"max.compaction.lag.ms": "9000", "min.compaction.lag.ms": "5", "segment.ms": "7"}
    replies = [send(Connection(node.kafka_port), "IncrementalAlterConfigs", 1,
                    resources=[resource("keyed", (name, SET, value))])
               for node, (name, value) in zip(c.nodes, edits.items())]
    equal([reply().responses[0].error_code for reply in replies], [0] * 3, "concurrent changes")
    topics["keyed"] |= edits
    equal({x["retain_ms"] for x in c.cli("log", "list", "endless").ok().json}, {0}, "no policy")
    c.stop()
    c.start().ready()
    for node in c.nodes:
        k = Connection(node.kafka_port)
        equal({topic: k.settings(topic)[1] for topic in topics}, topics, "the settings")
    usual, broker = values(describe(k, "none")[0]), values(describe(k, "1", kind=BROKER)[0])
    equal(usual.keys(), KAFKA_DEFAULTS.keys(), "the names")
    equal((usual["min.insync.replicas"], broker["min.insync.replicas"],
           broker["default.replication.factor"], create(k, "one", copies=1)[0].replication_factor,
           k.set("none", min_insync_replicas=3)), ("2", "2", "3", 1, INVALID_CONFIG), "the copies")


def test_a_change_is_made_as_a_whole_or_refused(t):
    c = kafka_cluster(t)
    k = connect(c).create("a", 2, segment_ms=" +5", preallocate="TRUE", retention_ms=9000)
    edit, policy = ("segment.ms", SET, "6"), "cleanup.policy"
    for api in ("AlterConfigs", "IncrementalAlterConfigs"):
        for errors, *resources in (
                ([INVALID_REQUEST], resource("a", edit, ("flush.ms", SET, "1"), edit)),
                ([INVALID_REQUEST] * 2, resource("a", edit), resource("a")),
                ([INVALID_CONFIG], resource("a", edit, kind=GROUP)),
                ([INVALID_CONFIG], resource("a", edit, (policy, SET, ""))),
                ([INVALID_CONFIG], resource("a", edit, ("remote.storage.enable", SET, "true")))):
            equal(alter(k, *resources, api=api), errors, f"{api} of {resources}")
        equal(alter(k, resource("a", edit), api=api, validate_only=1), [0], "a validation")
    wanted = {"segment.ms": "5", "preallocate": "true", "retention.ms": "9000"}
    equal(k.settings("a")[1], wanted, "the unchanged settings")
    for operation, text in ((ADD, "delete,compact"), (REMOVE, "delete"), (RESET, None)):
        equal((alter(k, resource("a", (policy, operation, "compact"))),
               k.settings("a")[1].get(policy)), ([0], text), "the list")
    c.cli("log", "set", "a#1", "--retain-ms", "8s").ok()
    equal(k.settings("a")[1], wanted | {"retention.ms": "8000"}, "the retention in effect")
    equal((alter(k, resource("a", edit), api="AlterConfigs"), k.settings("a")[1]),
          ([0], {"segment.ms": "6"}), "replaced settings")
    config = next(x for x in describe(k, "a")[0].configs if x.name == "segment.ms")
    equal((config.config_source, config.config_type, [tuple(s.values()) for s in config.synonyms]),
          (OWN, 5, [("segment.ms", "6", OWN), ("log.roll.ms", "604800000", DEFAULT)]), "synonyms")
    equal((k.delete("a"), k.create("a").settings("a")), (0, (0, {})), "a new topic")


def test_a_promise_that_is_not_kept_is_logged(t):
    c = kafka_cluster(t)
    promises = {"max.message.bytes": "104857600",
                "unclean.leader.election.enable": "true", "min.insync.replicas": "2"}
    invalid = {"segment.ms": "so\non", "compression.type": "zsdt"}
    k = connect(c).create("bold", **promises).create("modest")
    for setting in invalid.items():
        equal(create(k, "wrong", setting=setting)[0].error_code, INVALID_CONFIG, setting)
    equal(k.set("bold", compression_type="zsdt"), INVALID_CONFIG, "an invalid change")
    equal(k.settings("bold")[1], promises, "the settings")
    equal(k.set("modest", **values(describe(k, "modest")[0])), 0, "giving all defaults")
    create(k, "modest2", copies=3, validate_only=1)
    create(k, "wide", copies=3)
    c.stop()
    equal([warned(c, topic) for topic in ("bold", "modest2?", "wide")],
          [sorted(promises), [], ["replication.factor"]], "the warnings")


def test_topics_are_created_with_their_description_and_deleted_by_id(t):
    k = connect(kafka_cluster(t))
    planned, (a, b) = create(k, "a", validate_only=1)[0], create(k, "a", "b")
    equal((values(a), values(planned)), (values(describe(k, "a")[0]),) * 2, "the descriptions")
    equal([x.name for x in a.configs if x.config_source == OWN], ["segment.ms"], "the sources")
    equal([listed(k), listed(k, TOPIC), listed(k, METRICS, GROUP), listed(k, version=0),
           listed(k, 3)], [["1", "a", "b"], ["a", "b"], [], [], wire.NO_VERSION], "the resources")
    equal(describe(k, "", kind=BROKER)[0].configs, [], "changed defaults of the brokers")
    by_id, both = (None, a.topic_id), ("a", a.topic_id)
    for answer, *topics in (((None, NO_ID),) * 2, (both, both), (by_id, by_id, by_id),
                            (both, by_id, ("a", NO_ID))):
        equal(delete(k, *topics), [(*answer, INVALID_REQUEST)], f"deleting {topics}")
    equal(delete(k, by_id, ("b", NO_ID)), [(*both, 0), ("b", b.topic_id, 0)], "the deletion")
    equal((delete(k.create("a"), by_id), k.topics()), ([(*by_id, UNKNOWN_ID)], {"a": (0, 1)}),
          "the id of an earlier topic")


def test_ids_and_lists_reveal_no_foreign_topic(t):
    shop = Shop(t, ann="read seen, admin own")
    ids = [topic.topic_id for topic in create(shop.admin, "secret", "seen", "own")]
    ann = shop.connect("ann")
    equal(listed(ann, TOPIC), ["own", "seen"], "the topics")
    equal(delete(ann, *((None, i) for i in ids)),
          list(zip((None, "seen", "own"), ids, (UNKNOWN_ID, DENIED, 0))), "the deletions")
    equal([(r.error_code, values(r).get("consumer.session.timeout.ms"))
           for r in describe(ann, "seen", "secret", kind=GROUP)],
          [(0, "45000"), (GROUP_DENIED, None)], "the groups")


def test_one_request_describes_a_full_cluster(t):
    k, names = connect(kafka_cluster(t)), [f"topic{i}" for i in range(16384)]
    for results in (create(k, *names), describe(k, *names)):
        equal([(x["segment.ms"], x["min.insync.replicas"]) for x in map(values, results)],
              [("5", "1")] * len(names), "the settings")
