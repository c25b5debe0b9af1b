"""Sends every API as a user, under many sets of ACLs: the rows of the matrix.

Topics, groups and transactional ids have the same names. Before each row, an administrator restores
what the last one has changed. So the replies depend only on the ACLs.
"""

from comparison import admin, groups, logins
from comparison.pair import TIMEOUT_MS, Both, Exchange, Server, mapped
from comparison.rights import (ALL, ALLOW, ALTER, ALTER_CONFIGS, CLUSTER, CLUSTER_ACTION,
                               CLUSTER_NAME, CREATE, DELETE, DENY, DESCRIBE, DESCRIBE_CONFIGS,
                               EVERY_ACL, GROUP, IDEMPOTENT_WRITE, OPERATIONS, READ, TOPIC, TXN,
                               WRITE, acl, credential)
from comparison.sequence import USUAL, Sequence, configs, new_topic, one_of, topics_of
from comparison.transactions import LONG_MS, TRANSACTIONAL, codes, errors
from harness import check, equal, wait
from kafka_groups import subscription
from kafka_wire import DENIED, EARLIEST, Record, batch

NAMES = "pay", "payroll", "other"
MISSING, DOOMED, CLASSIC, CONSUMERS = "pay-missing", "pay-doomed", "pay-classic", "pay-consumers"
SHARED = "pay-shared"
ASKED = *NAMES, MISSING
PLACES = [(name, 0) for name in ASKED]
REFUSALS = {29, 30, 31, 53}
NEED_NO_RIGHT = {"ApiVersions", "SaslHandshake", "SaslAuthenticate", "CreateDelegationToken",
                 "RenewDelegationToken", "ExpireDelegationToken", "DescribeDelegationToken",
                 "DescribeCluster", "ListGroups", "ListTransactions"}  # the last three filter
# These values drift apart, so only their presence counts.
DRIFTING = {"base_offset", "high_watermark", "last_stable_offset", "offset", "end_offset", "lag",
            "producer_epoch", "member_epoch", "group_epoch", "assignment_epoch"}
MEANINGFUL = {
    TOPIC: (READ, WRITE, CREATE, DELETE, ALTER, DESCRIBE, DESCRIBE_CONFIGS, ALTER_CONFIGS),
    GROUP: (READ, DELETE, DESCRIBE, DESCRIBE_CONFIGS, ALTER_CONFIGS),
    CLUSTER: (CREATE, DELETE, ALTER, DESCRIBE, CLUSTER_ACTION, DESCRIBE_CONFIGS, ALTER_CONFIGS,
              IDEMPOTENT_WRITE),
    TXN: (WRITE, DESCRIBE)}
N_RANDOM_ROWS = 20
MEMBER_MS = 1_800_000


def on(resource, operation, name="*", **more):
    return acl(resource, CLUSTER_NAME if resource == CLUSTER else name, operation, **more)


def on_names(name, operation=ALL, **more):
    return [on(resource, operation, name, **more) for resource in (TOPIC, GROUP, TXN)]


def everything(**more):
    return [on(resource, ALL, **more) for resource in MEANINGFUL]


def random_acl():
    resource = one_of(TOPIC, GROUP, *MEANINGFUL)
    return on(resource, one_of(ALL, *MEANINGFUL[resource]),
              one_of("*", "p*", "pay*", "payr*", "pay-*", *NAMES),
              permission=one_of(ALLOW, ALLOW, ALLOW, DENY), principal=one_of("User:ann", "User:*"),
              host=one_of("*", "*", "127.0.0.1", "10.0.0.1"))


def rows():
    yield from ([], everything())
    for resource, operations in MEANINGFUL.items():
        others = [entry for entry in everything() if entry["resource_type"] != resource]
        yield others
        yield [on(resource, operation) for operation in OPERATIONS[1:]
               if operation not in operations]
        for operation in (ALL, *operations):
            yield [on(resource, operation)]
            yield [*everything(), on(resource, operation, permission=DENY)]
            if resource != CLUSTER and operation in (READ, WRITE, DESCRIBE):
                yield [on(resource, operation), *others]
    for name in ("pay", "pay*", "payr*", "pa", "Pay*", "**"):
        yield on_names(name)
        yield [*everything(), *on_names(name, permission=DENY)]
    for whom in [*({"principal": p} for p in ("User:*", "User:bob", "User:an", "Group:ann")),
                 *({"host": h} for h in ("127.0.0.1", "127.0.0.2", "127.0.0.0/8", "10.0.0.0/8",
                                         "localhost"))]:
        yield everything(**whom)
        yield everything() + everything(permission=DENY, **whom)
    # An idempotent producer needs WRITE on some topic that no DENY takes away.
    for allowed, denied in (("pay", "pay"), ("pay", "p*"), ("pay*", "pay"), ("pay*", "pay*"),
                            ("pay*", "payr*"), ("pay*", "*"), ("*", "p*")):
        yield [on(TOPIC, WRITE, allowed), on(TOPIC, WRITE, denied, permission=DENY)]
    yield [on(CLUSTER, CREATE), on(TOPIC, DESCRIBE), on(TOPIC, CREATE, permission=DENY)]
    yield [on(TOPIC, READ), on(TOPIC, READ, permission=DENY)]  # DESCRIBE remains
    for _ in range(N_RANDOM_ROWS):
        yield [random_acl() for _ in range(10)]


def blurred(name, value, _):
    if name == "records":
        return value and batch([Record()])
    if name == "topic_id" and isinstance(value, bytes) and any(value):
        return b"without an alias"
    return min(value, 0) if name in DRIFTING else value


def resources(kind, names, **more):
    return [{"resource_type": kind, "resource_name": name, **more} for name in names]


class User(Server):
    def __init__(self, server, port):
        super().__init__(server.name, port)
        self.ids = server.ids

    def connect(self):
        login = logins.Login(self.port, "SCRAM-SHA-256")
        check(login.log_in(), f"the login at {self.name} has failed: {login.steps}")
        return login.k


class Matrix(Sequence):
    def __init__(self, pair, ports):
        """`ports` take the logins of the users of logins.add_users."""
        super().__init__(pair)
        self.users = Both(*map(User, pair.servers, ports))
        self.refused = set()

    def run(self):
        """Returns the APIs that Kafka has refused at least once."""
        self.prepare()
        for row in rows():
            print("---- ACLs:", [tuple(entry.values()) for entry in row], file=self.pair.trace)
            self.restore(row)
            for probes in (self.records, self.groups, self.shares, self.transactions,
                           self.settings, self.cluster, self.topics, self.rights):
                probes()
        self.revoke_in_a_session()
        self.subscribe_to_a_pattern()
        return self.refused

    def manage(self, api, version, /, **request):
        """Repeats an administrator's request until each server has accepted it."""
        def accepted(server):
            reply = server.call(api, version, **mapped(server.own_value, request))
            return not errors(reply) and reply

        return Both(*(wait(lambda s=server: accepted(s), 30, f"{api} at {server.name}", 0.005)
                      for server in self.pair.servers))

    def probe(self, api, case=USUAL, /, version=None, **request):
        version = self.version(api) if version is None else version
        request = self.pair.with_ids(api, request)
        both = Both(*Exchange(self.users, api, version, case, request).receive())
        check(not any(isinstance(reply, str) for reply in both), f"{api} {version}: {both}")
        self.pair.compared.add((api, version))
        if codes(both.kafka) & REFUSALS:
            self.refused.add(api)
        self.pair.compare(f"{api} {version} ({case})", *(
            mapped(blurred, mapped(server.common_value, reply))
            for server, reply in zip(self.pair.servers, both)))
        return both

    # ---- The state

    def prepare(self):
        self.ask("CreateTopics", topics=[new_topic(name, 2) for name in NAMES],
                 timeout_ms=TIMEOUT_MS)
        self.manage("Produce", 7, **self.written(PLACES[:-1], batch([Record(b"k", b"v")])))
        for name in NAMES:
            self.manage("OffsetCommit", 7, group_id=name, topics=self.offsets(PLACES[:-1]))
            self.begin(name)
        joined = self.manage("JoinGroup", 1, group_id=CLASSIC, session_timeout_ms=MEMBER_MS,
                             rebalance_timeout_ms=LONG_MS, protocol_type="consumer",
                             protocols=[{"name": "range", "metadata": subscription(*NAMES)}])
        self.manage("SyncGroup", 1, group_id=CLASSIC, generation_id=1,
                    member_id=self.pair.alias(*(reply.member_id for reply in joined)))

    def restore(self, row):
        present = self.pair.replog.look_at_topics()
        if MISSING in present:  # Kafka creates a topic on first use after its reply
            wait(lambda: MISSING in self.pair.kafka.look_at_topics(), 30, "the topic in Kafka")
            self.manage("DeleteTopics", 1, topic_names=[MISSING], timeout_ms=TIMEOUT_MS)
        if DOOMED not in present:
            self.manage("CreateTopics", 4, topics=[new_topic(DOOMED)], timeout_ms=TIMEOUT_MS)
        self.manage("DeleteAcls", 3, filters=[EVERY_ACL])
        self.manage("CreateAcls", 3, creations=[*row, on(TOPIC, READ, principal="User:eve")])
        self.manage("ConsumerGroupHeartbeat", 1, **self.joining())
        self.manage("AlterShareGroupOffsets", 0, group_id=SHARED, topics=self.starts(PLACES[:-1]))
        self.pair.settle()
        check(self.pair.topics.keys() == {*NAMES, DOOMED}, "the servers have different topics")

    def begin(self, name):
        """Aborts the transaction of an id, and returns its new producer."""
        both = self.manage("InitProducerId", 1, transactional_id=name,
                           transaction_timeout_ms=LONG_MS)
        return {"transactional_id": name} | {field: Both(*(reply[field] for reply in both))
                                             for field in ("producer_id", "producer_epoch")}

    def written(self, places, data):
        return {"acks": -1, "timeout_ms": TIMEOUT_MS,
                "topic_data": topics_of(places, lambda _: {"records": data})}

    def written_by(self, producer, places, sequence):
        return {"transactional_id": producer["transactional_id"]} | self.written(places, Both(*(
            batch([Record(b"k", b"v")], attributes=TRANSACTIONAL, producer=(*own, sequence))
            for own in zip(producer["producer_id"], producer["producer_epoch"]))))

    def offsets(self, places):
        return topics_of(places, lambda _: {"committed_offset": 1, "committed_metadata": "m"})

    def starts(self, places):
        return topics_of(places, lambda _: {"start_offset": 0})

    def joining(self):
        return {"group_id": CONSUMERS, "member_id": "m", "rebalance_timeout_ms": LONG_MS,
                "subscribed_topic_names": ["pay", "payroll"], "topic_partitions": []}

    # ---- The columns

    def records(self):
        self.probe("Produce", **self.written(PLACES, batch([Record(b"k", b"v")])))
        self.probe("Fetch", replica_id=-1, max_bytes=1 << 20, session_epoch=-1, topics=topics_of(
            PLACES, lambda _: {"partition_max_bytes": 1000}))
        self.probe("ListOffsets", replica_id=-1,
                   topics=topics_of(PLACES, lambda _: {"timestamp": EARLIEST}))
        self.probe("OffsetForLeaderEpoch", replica_id=-1,
                   topics=topics_of(PLACES, lambda _: {"leader_epoch": -1}))
        self.probe("DeleteRecords", timeout_ms=TIMEOUT_MS, topics=topics_of(PLACES, lambda _: {}))
        self.probe("DescribeProducers", topics=topics_of(PLACES))
        self.probe("InitProducerId", transaction_timeout_ms=LONG_MS)

    def groups(self):
        for name in NAMES:
            self.probe("FindCoordinator", key=name)
            self.probe("OffsetCommit", group_id=name, topics=self.offsets(PLACES))
            self.probe("OffsetDelete", group_id=name,
                       topics=topics_of([(topic, 1) for topic in ASKED], lambda _: {}))
            for asked, lowest in ((topics_of(PLACES), 0), (None, 2)):
                wanted = {"group_id": name, "topics": asked}
                self.probe("OffsetFetch", version=self.version("OffsetFetch", lowest), **wanted,
                           groups=[wanted])
        stranger = {"group_id": one_of(*NAMES), "member_id": "stranger"}
        self.probe("JoinGroup", **stranger, session_timeout_ms=LONG_MS, protocol_type="consumer",
                   rebalance_timeout_ms=LONG_MS, protocols=[{"name": "range"}])
        self.probe("SyncGroup", **stranger, protocol_type="consumer", protocol_name="range")
        self.probe("Heartbeat", **stranger)
        self.probe("LeaveGroup", **stranger, members=[{"member_id": "stranger"}])
        self.probe("ListGroups")
        self.probe("DescribeGroups", groups=ASKED, include_authorized_operations=1)
        self.probe("DescribeGroups", "a user, with members", groups=[CLASSIC])
        self.probe("DeleteGroups", groups_names=[CLASSIC, MISSING, "other-missing"])
        self.probe("ConsumerGroupDescribe", group_ids=[CONSUMERS, *ASKED],
                   include_authorized_operations=1)
        self.probe("ConsumerGroupHeartbeat", **self.joining())

    def shares(self):
        member = {"group_id": SHARED, "member_id": "m"}
        places = [{"topic_id": self.pair.topics[name][0], "partitions": [{}]} for name in NAMES]
        self.probe("ShareGroupHeartbeat", **member, member_epoch=1, subscribed_topic_names=NAMES)
        self.probe("ShareGroupDescribe", group_ids=[SHARED, MISSING],
                   include_authorized_operations=1)
        for api, more in (("ShareFetch", {"share_session_epoch": 0, "max_bytes": 0}),
                          ("ShareAcknowledge", {"share_session_epoch": -1})):
            both = self.probe(api, "a user", **member, **more, topics=places)
            equal(errors(both.replog), errors(both.kafka), f"the errors of {api}")
        for asked in (topics_of(PLACES[:-1]), None):
            self.probe("DescribeShareGroupOffsets", groups=[{"group_id": SHARED, "topics": asked}])
        self.probe("AlterShareGroupOffsets", "a user", group_id=SHARED, topics=self.starts(PLACES))
        self.probe("DeleteShareGroupOffsets", group_id=SHARED,
                   topics=[{"name": name} for name in ASKED])

    def transactions(self):
        name, places = one_of(*NAMES), [("pay", 1), ("other", 1)]
        self.probe("FindCoordinator", version=self.version("FindCoordinator", 1), key=name,
                   key_type=1)
        self.probe("InitProducerId", transactional_id=name, transaction_timeout_ms=LONG_MS)
        producer = self.begin(name)
        self.manage("AddPartitionsToTxn", 3, **producer, topics=topics_of(places))
        self.manage("AddOffsetsToTxn", 3, **producer, group_id="pay")
        self.probe("AddPartitionsToTxn", **producer, topics=topics_of(places))
        self.probe("AddOffsetsToTxn", **producer, group_id="pay")
        self.probe("TxnOffsetCommit", **producer, group_id="pay", topics=self.offsets(PLACES))
        self.manage("Produce", 11, **self.written_by(producer, places, 0))
        self.probe("Produce", **self.written_by(producer, places, 1))
        self.probe("DescribeTransactions", transactional_ids=[name, MISSING])
        self.probe("ListTransactions", state_filters=["Ongoing"])
        self.probe("EndTxn", **producer)
        self.begin(name)

    def settings(self):
        edit = {"configs": configs({"retention.ms": "-1"})}
        self.probe("DescribeConfigs", resources=resources(
            TOPIC, ASKED, configuration_keys=["retention.ms"]))
        for api in ("AlterConfigs", "IncrementalAlterConfigs"):
            self.probe(api, validate_only=1, resources=resources(TOPIC, ASKED, **edit))
        for case, kind, name, key in (("broker", admin.BROKER, "1", "log.retention.bytes"),
                                      ("group", admin.GROUP, "pay", "consumer.session.timeout.ms")):
            self.probe("DescribeConfigs", case,
                       resources=resources(kind, [name], configuration_keys=[key]))
            for api in ("AlterConfigs", "IncrementalAlterConfigs"):
                self.probe(api, case, validate_only=1,
                           resources=resources(kind, [name], configs=configs({key: "50000"})))

    def cluster(self):
        for api, (request, _) in admin.QUESTIONS.items():
            if not api.startswith(("Sasl", "Metadata", "AlterReplica")):
                self.probe(api, **request)
        self.probe("AlterReplicaLogDirs", **admin.moves(*PLACES))
        self.probe("DescribeLogDirs", topics=one_of(None, topics_of(PLACES)))
        self.probe("ElectLeaders", topic_partitions=topics_of(PLACES), timeout_ms=TIMEOUT_MS)
        self.probe("ListPartitionReassignments", timeout_ms=TIMEOUT_MS)
        self.probe("AlterPartitionReassignments", timeout_ms=TIMEOUT_MS,
                   topics=topics_of(PLACES, lambda _: {"replicas": [1]}))

    def topics(self):
        named = [{"name": name} for name in ASKED]
        by_id = [{"name": None, "topic_id": self.pair.topics[DOOMED][0]}]
        operations = {"include_cluster_authorized_operations": 1,
                      "include_topic_authorized_operations": 1, "allow_auto_topic_creation": 0}
        self.probe("Metadata", **operations)
        self.probe("Metadata", version=self.version("Metadata", 8), topics=named, **operations)
        self.probe("Metadata", "a user, by id", version=12, topics=by_id, **operations)
        self.probe("DescribeTopicPartitions", topics=named)
        self.probe("DescribeTopicPartitions", cursor={"name": "a"}, response_partition_limit=1)
        self.probe("CreatePartitions", validate_only=1, timeout_ms=TIMEOUT_MS,
                   topics=[topic | {"count": 3} for topic in named])
        self.probe("DeleteTopics", version=self.version("DeleteTopics"), timeout_ms=TIMEOUT_MS,
                   topics=[{"name": MISSING}], topic_names=[MISSING])
        if one_of(0, 1):
            self.probe("DeleteTopics", "a user, by id", version=6, timeout_ms=TIMEOUT_MS,
                       topics=by_id)
        else:
            self.probe("DeleteTopics", timeout_ms=TIMEOUT_MS, topics=[{"name": DOOMED}],
                       topic_names=[DOOMED])
        creates = one_of(0, 1)
        self.probe("CreateTopics", validate_only=1 - creates, timeout_ms=TIMEOUT_MS,
                   topics=[new_topic(name) for name in ASKED])
        if not creates:
            self.probe("Metadata", "first use", topics=named[-1:], allow_auto_topic_creation=1)

    def rights(self):
        self.probe("DescribeAcls", **EVERY_ACL)
        # Kafka would never refuse null.
        self.probe("DescribeUserScramCredentials", users=one_of([], [{"name": "bob"}]))
        self.probe("AlterUserScramCredentials", upsertions=[credential("bob", 1)],
                   deletions=[{"name": "nobody", "mechanism": 1}])
        self.probe("DeleteAcls", filters=[EVERY_ACL | {"principal_filter": "User:eve"}])
        self.probe("CreateAcls", creations=[on(GROUP, READ, principal="User:eve")])

    # ---- Requests that name no topic

    def revoke_in_a_session(self):
        self.restore([on(TOPIC, READ)])
        first = Both(*(user.call("Fetch", 12, session_epoch=0, topics=topics_of(
            PLACES[:-1], lambda _: {"partition_max_bytes": 1000})) for user in self.users))
        session = Both(*(reply.session_id for reply in first))
        self.pair.alias(*session)
        self.restore([on(TOPIC, READ, "pay")])
        both = self.probe("Fetch", version=12, session_id=session, session_epoch=1)
        equal(errors(both.kafka), {DENIED}, "the errors in the session")

    def subscribe_to_a_pattern(self):
        self.restore([on(GROUP, READ), on(TOPIC, DESCRIBE, "pay*"),
                      on(TOPIC, DESCRIBE, "payroll", permission=DENY)])
        self.pair.compare("ConsumerGroupHeartbeat 1 (a user, with a pattern)", *(
            groups.Patterns(self.pair).assigned(user, ".*") for user in self.users))
