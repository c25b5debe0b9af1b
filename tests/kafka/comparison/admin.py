"""Sequences that change topics and their settings, and the questions of tools."""

from comparison.pair import TIMEOUT_MS
from comparison.sequence import (ODD_PLACES, Sequence, configs, deal, new_topic, one_of, some_of,
                                 topics_of)
from kafka_wire import TOPIC

BROKER, CLIENT_METRICS, GROUP = 4, 16, 32  # types of resources
SET, DELETE, APPEND, SUBTRACT = range(4)
FLOAT_1024 = 0x4090 << 48
UNKNOWN_ID = b"an unknown topic"
NAMES = "a", "b", "c", "d.e"
ODD_NAMES = {"invalid name": {"name": "a b"}, "empty name": {"name": ""}, "dots": {"name": ".."},
             "overlong name": {"name": "n" * 250}, "topic twice": {}}
VALUES = {"retention.ms": ("-1", "0", "86400000", "604800000", str(2**63 - 1)),
          "retention.bytes": ("-1", "1000000"), "cleanup.policy": ("delete",),
          "compression.type": ("producer", "gzip", "zstd", "uncompressed"),
          "max.message.bytes": ("1000", "10000000"), "min.insync.replicas": ("1",),
          "message.timestamp.type": ("CreateTime", "LogAppendTime"), "segment.ms": ("600000",),
          "segment.bytes": ("50000000",), "delete.retention.ms": ("0", "1000"),
          "min.compaction.lag.ms": ("0", "1000"), "min.cleanable.dirty.ratio": ("0.1",),
          "message.timestamp.after.max.ms": ("3600000",), "preallocate": ("false",)}
ODD_SETTINGS = {
    "unknown setting": configs({"colour": "red"}), "null value": configs({"retention.ms": None}),
    "no number": configs({"retention.ms": "soon"}), "low number": configs({"retention.ms": "-2"}),
    "spaces": configs({"retention.ms": " 5000 "}), "empty value": configs({"segment.ms": ""}),
    "small segment": configs({"segment.bytes": "1"}), "no flag": configs({"preallocate": "maybe"}),
    "high ratio": configs({"min.cleanable.dirty.ratio": "2"}),
    "unknown codec": configs({"compression.type": "zip"}),
    "unknown policy": configs({"cleanup.policy": "keep"}),
    "compaction": configs({"cleanup.policy": "compact"}),
    "both policies": configs({"cleanup.policy": "delete,compact"}),
    "many replicas": configs({"min.insync.replicas": "2"}),
    "setting twice": configs({"retention.ms": "5000"}) + configs({"retention.ms": "6000"})}
ODD_RESOURCES = {"missing topic": {"resource_name": "missing"},
                 "invalid name": {"resource_name": "a b"}, "unknown type": {"resource_type": 3}}


def some_settings():
    return {name: deal(name, VALUES[name]) for name in some_of(VALUES, 0)}


def listed(case, item):
    return [item] * (1 + (case == "topic twice"))


def replicas(*brokers, first=0):
    return {"num_partitions": -1, "replication_factor": -1, "assignments": [
        {"partition_index": i, "broker_ids": ids} for i, ids in enumerate(brokers, first)]}


class Topics(Sequence):
    n_steps, odd_share = 34, 0.5

    def steps(self):
        return [self.create, self.create, self.delete, self.grow, self.reassign, self.describe,
                self.describe, self.page]

    def create(self):
        case, odd = self.case("CreateTopics", ODD_NAMES | {
            "long name": {"name": "n" * 200}, "no partitions": {"num_partitions": 0},
            "defaults": {"num_partitions": -1, "replication_factor": -1},
            "no replicas": {"replication_factor": 0}, "three replicas": {"replication_factor": 3},
            "assigned": replicas([1], [1]), "unknown broker": replicas([7]),
            "assigned from 1": replicas([1], first=1),
            "assigned and counted": replicas([1]) | {"num_partitions": 1}})
        free = [name for name in (*NAMES, "f", "g", "h") if name not in self.pair.topics]
        name = free[0] if odd and free else one_of(*NAMES)
        self.ask("CreateTopics", case, timeout_ms=TIMEOUT_MS, validate_only=one_of(0, 0, 1),
                 topics=listed(case, new_topic(name, one_of(1, 2)) | odd))

    def by_name_or_id(self, api, has_ids):
        name = one_of(*NAMES)
        ids = {"by id": {"name": None, "topic_id": self.pair.topics.get(name, [UNKNOWN_ID])[0]},
               "unknown id": {"name": None, "topic_id": UNKNOWN_ID}}
        case, odd = self.case(api, ids if has_ids else ODD_NAMES)
        return case, listed(case, {"name": name} | odd)

    def delete(self):
        version = self.version("DeleteTopics")
        case, topics = self.by_name_or_id("DeleteTopics", version >= 6)
        self.ask("DeleteTopics", case, version=version, timeout_ms=TIMEOUT_MS, topics=topics,
                 topic_names=[topic["name"] for topic in topics])

    def grow(self):
        name = one_of(*NAMES)
        n = self.pair.topics.get(name, (None, 0))[1]
        case, odd = self.case("CreatePartitions", ODD_NAMES | {
            "same count": {"count": n}, "lower count": {"count": n - 1},
            "assigned": {"assignments": [{"broker_ids": [1]}]},
            "unknown broker": {"assignments": [{"broker_ids": [7]}]},
            "too many assigned": {"assignments": [{"broker_ids": [1]}] * 2}})
        self.ask("CreatePartitions", case, timeout_ms=TIMEOUT_MS, validate_only=one_of(0, 0, 1),
                 topics=listed(case, {"name": name, "count": n + 1} | odd))

    def reassign(self):
        lists = {"no replicas": [], "replica twice": [1, 1], "unknown broker": [7],
                 "two replicas": [1, 2], "cancel": None}
        name = one_of(*NAMES)
        case, odd = self.case("AlterPartitionReassignments", ODD_PLACES | lists)
        places = [(name, 0), odd] if case in ODD_PLACES else [(name, 0)]
        self.ask("AlterPartitionReassignments", case, timeout_ms=TIMEOUT_MS,
                 allow_replication_factor_change=one_of(0, 1),
                 topics=topics_of(places, lambda _: {"replicas": lists.get(case, [1])}))

    def describe(self):
        version, creates = self.version("Metadata"), one_of(0, 0, 1)
        case, topics = self.by_name_or_id("Metadata", version >= 12)
        if (creates or version < 4) and topics[0]["name"] in {*NAMES} - {*self.pair.topics}:
            case, topics = "first use", topics[:1]
        self.ask("Metadata", case, version=version, topics=topics,
                 allow_auto_topic_creation=creates,
                 include_topic_authorized_operations=one_of(0, 1))

    def page(self):
        names = some_of(NAMES)
        case, odd = self.case("DescribeTopicPartitions", {
            "invalid name": {"topics": [{"name": "a b"}]},
            "topic twice": {"topics": [{"name": "a"}] * 2},
            "no room": {"response_partition_limit": 0},
            "all": {"topics": [], "cursor": {"name": "a"}},  # after Kafka's own topics
            "other cursor": {"cursor": {"name": "x"}},
            "late cursor": {"cursor": {"name": names[0], "partition_index": 99}},
            "negative cursor": {"cursor": {"name": names[0], "partition_index": -1}}})
        request = {"topics": [{"name": name} for name in names],
                   "response_partition_limit": one_of(1, 2, 3, 2000)} | odd
        while cursor := self.ask("DescribeTopicPartitions", case, **request).next_cursor:
            request["cursor"] = cursor


class Settings(Sequence):
    n_steps, odd_share = 24, 0.5

    def steps(self):
        return [self.create, self.replace, self.edit, self.edit, self.describe]

    def show(self, case, name):
        self.ask("DescribeConfigs", case, include_synonyms=one_of(0, 1),
                 resources=[{"resource_type": TOPIC, "resource_name": name}])

    def create(self):
        name = f"t{len(self.pair.topics)}"
        full = self.pair.kafka.call("DescribeConfigs", 1, resources=[
            {"resource_type": TOPIC, "resource_name": "a"}]).results[0].configs
        case, given = self.case("new settings", ODD_SETTINGS | {
            "full description": configs(dict(sorted((c.name, c.value) for c in full)))},
            configs(some_settings()))
        self.ask("CreateTopics", case, timeout_ms=TIMEOUT_MS,
                 topics=[new_topic(name) | {"configs": given}])
        self.show(case, name)

    def change(self, api, usual, oddities):
        twice = {} if api == "AlterConfigs" else {"topic twice": {}}  # Kafka would never reply
        case, odd = self.case(api, ODD_RESOURCES | twice | {
            case: {"configs": given} for case, given in oddities.items()})
        name = f"t{len(self.pair.topics)}" if case == "compaction" else "a"  # that needs keys
        if name != "a":
            self.ask("CreateTopics", "usual", timeout_ms=TIMEOUT_MS, topics=[new_topic(name)])
        resource = {"resource_type": TOPIC, "resource_name": name, "configs": usual}
        self.ask(api, case, validate_only=one_of(0, 0, 0, 1),
                 resources=listed(case, resource | odd))
        self.show(case, name)

    def replace(self):
        self.change("AlterConfigs", configs(some_settings()), ODD_SETTINGS)

    def edit(self):
        edits = {"append": ("cleanup.policy", APPEND, "delete"),
                 "subtract": ("cleanup.policy", SUBTRACT, "compact"),
                 "append to a number": ("retention.ms", APPEND, "1"),
                 "unknown operation": ("retention.ms", 9, "1"),
                 "delete unknown": ("colour", DELETE, None)}
        self.change("IncrementalAlterConfigs",
                    [c | {"config_operation": one_of(SET, SET, DELETE)}
                     for c in configs(some_settings())],
                    ODD_SETTINGS | {case: [dict(zip(("name", "config_operation", "value"), edit))]
                                    for case, edit in edits.items()})

    def describe(self):
        case, odd = self.case("DescribeConfigs", ODD_RESOURCES | {
            "no keys": {"configuration_keys": []}, "unknown key": {"configuration_keys": ["x"]},
            "broker": {"resource_type": BROKER, "resource_name": "1", "configuration_keys": [
                "num.partitions", "default.replication.factor", "auto.create.topics.enable",
                "min.insync.replicas", "log.cleanup.policy", "log.retention.bytes"]},
            "all brokers": {"resource_type": BROKER, "resource_name": "",
                            "configuration_keys": None},
            "unknown broker": {"resource_type": BROKER, "resource_name": "7"},
            "group": {"resource_type": GROUP,
                      "configuration_keys": ["consumer.session.timeout.ms"]}})
        self.ask("DescribeConfigs", case, resources=[
            {"resource_type": TOPIC, "resource_name": "a", "configuration_keys": some_of(VALUES)}
            | odd])


class Tools(Sequence):
    n_steps, odd_share = 350, 0.6

    def steps(self):
        return [self.ask_about_partitions, *[self.ask_about_cluster] * 3]

    def ask_about_partitions(self):
        api, field, more = deal("tools for partitions", [
            ("DescribeLogDirs", "topics", {}), ("ListPartitionReassignments", "topics", {}),
            ("ElectLeaders", "topic_partitions", {"election_type": one_of(0, 1)})])
        case, places, odd = self.places(api, {"all": {field: None}, "none": {field: []}})
        self.ask(api, case, **{field: topics_of(places), **more, **odd})

    def ask_about_cluster(self):
        api, (usual, oddities) = deal("tools for the cluster", QUESTIONS.items())
        case, odd = self.case(api, oddities)
        self.ask(api, case, **usual | odd)


def quorum(*places):
    return {"topics": topics_of(places, lambda _: {})}


def moves(*places):
    return {"dirs": [{"path": "/other", "topics": topics_of(places)}]}


def features(name, level):
    return {"timeout_ms": TIMEOUT_MS,
            "feature_updates": [{"feature": name, "max_version_level": level}]}


# For each API, a usual request and its oddities.
QUESTIONS = {
    "ApiVersions": ({"client_software_name": "tests", "client_software_version": "1"},
                    {"invalid name": {"client_software_name": "a b"}}),
    "SaslHandshake": ({"mechanism": "PLAIN"}, {"unknown mechanism": {"mechanism": "X"}}),
    "SaslAuthenticate": ({"auth_bytes": b"\0a\0b"}, {"empty": {"auth_bytes": b""}}),
    "Metadata": ({"include_cluster_authorized_operations": 1}, {
        "none": {"topics": []}, "internal": {"topics": [{"name": "__consumer_offsets"}]}}),
    "FindCoordinator": ({"key": "g"}, {"empty name": {"key": ""}, "unknown type": {"key_type": 9}}),
    "DescribeCluster": ({"include_cluster_authorized_operations": 1}, {
        "no rights": {"include_cluster_authorized_operations": 0},
        "controllers": {"endpoint_type": 2}, "unknown type": {"endpoint_type": 9}}),
    "DescribeQuorum": (quorum(("__cluster_metadata", 0)), {
        "none": quorum(), "other topic": quorum(("a", 0)), "two": quorum(("a", 0), ("a", 1)),
        "missing partition": quorum(("__cluster_metadata", 1))}),
    "DescribeClientQuotas": ({}, {
        "user": {"components": [{"entity_type": "user", "match": "u"}]},
        "unknown type": {"components": [{"entity_type": "x", "match": "u"}]}}),
    "AlterClientQuotas": ({"validate_only": 1, "entries": [{
        "entity": [{"entity_type": "user", "entity_name": "u"}],
        "ops": [{"key": "producer_byte_rate", "value": FLOAT_1024}]}]}, {"none": {"entries": []}}),
    "CreateDelegationToken": ({"max_lifetime_ms": -1}, {
        "owner": {"owner_principal_type": "User", "owner_principal_name": "u"}}),
    "RenewDelegationToken": ({"hmac": b"x"}, {"empty": {"hmac": b""}}),
    "ExpireDelegationToken": ({"hmac": b"x"}, {"empty": {"hmac": b""}}),
    "DescribeDelegationToken": ({}, {"none": {"owners": []}}),
    "AlterReplicaLogDirs": (moves(("a", 0), ("a", 1)), {
        "none": {"dirs": []}, "missing topic": moves(("missing", 0))}),
    "UpdateFeatures": (features("colour", 1), {
        "none": {"feature_updates": []}, "present level": features("group.version", 1),
        "future level": features("group.version", 99)}),
    "UnregisterBroker": ({"broker_id": 7}, {"negative": {"broker_id": -1}}),
    "ListConfigResources": ({"resource_types": [TOPIC]}, {
        "all": {"resource_types": []}, "unknown type": {"resource_types": [3]},
        "others": {"resource_types": [BROKER, CLIENT_METRICS, GROUP]}})}
