"""Sends each request to Kafka and to replog, and notes the differences of their replies.

Each server chooses its own ids and leader epochs. Requests and replies have aliases instead of ids,
such as "@3", and epochs relative to the present one of their partition.
"""

import collections
import re
import select

import kafka_messages
from comparison import accepted, replies, schemas
from harness import check, wait
from kafka_messages import NO_ID, Message
from kafka_wire import TOPIC, Connection

IDS = {"topic_id", "member_id", "leader", "session_id"}
EPOCHS = {"leader_epoch", "current_leader_epoch", "committed_leader_epoch"}
INTERNAL = OFFSETS_TOPIC, *_ = "__consumer_offsets", "__transaction_state", "__share_group_state"
TIMEOUT_MS = 30_000
UNKNOWN_ID = bytes(range(16))
CHANGE_RIGHTS = {"CreateAcls", "DeleteAcls", "AlterUserScramCredentials"}
CHANGE_METADATA = {"CreateTopics", "DeleteTopics", "CreatePartitions", "AlterConfigs",
                   "IncrementalAlterConfigs", "Metadata", "AlterClientQuotas", *CHANGE_RIGHTS}
WRITES = {"AlterConfigs", "IncrementalAlterConfigs", "Produce", "DeleteRecords", "OffsetCommit",
          "OffsetDelete", "JoinGroup", "SyncGroup", "LeaveGroup", "DeleteGroups",
          "ConsumerGroupHeartbeat", *CHANGE_RIGHTS}
ONE_SUCCESS = r"error_code: (0 ->|.*-> 0$)"

Both = collections.namedtuple("Both", "kafka replog")  # in a request: a value for each server


class Diverged(Exception):
    """Only one server has accepted a change, so that further replies cannot be compared."""


def mapped(change, value, name="", place=(None, None)):
    """Applies change(name, value, (topic, partition)) to all fields of a message."""
    value = change(name, value, place)
    if isinstance(value, dict):
        place = value.get("name", place[0]), value.get("partition_index", place[1])
        return Message({k: mapped(change, v, k, place) for k, v in value.items()})
    return [mapped(change, v, name, place) for v in value] if isinstance(value, list) else value


class Server:
    def __init__(self, name, port):
        self.name, self.port = name, port
        self.idle, self.ids, self.epochs = [], {}, {}

    def connect(self):
        return Connection(self.port)

    def take_connection(self):
        if not self.idle:
            self.idle.append(self.connect())
            self.call("ApiVersions", 0)  # the server has accepted the connection
        return self.idle.pop()

    def call(self, api, version, /, **request):
        connection = self.take_connection()
        reply = kafka_messages.call(connection, schemas.api(api), version, **request)
        self.idle.append(connection)
        return reply

    def look_at_topics(self):
        topics = self.call("Metadata", 12).topics
        self.epochs = {(t.name, p.partition_index): p.leader_epoch
                       for t in topics for p in t.partitions}
        return {t.name: t for t in topics if t.name not in INTERNAL}

    def own_value(self, name, value, place):
        value = getattr(value, self.name) if isinstance(value, Both) else value
        if name in EPOCHS and value != -1:
            return value + self.epochs.get(place, 0)
        return self.ids.get(value, value) if name in IDS else value

    def common_value(self, name, value, place):
        if name in EPOCHS and value > 0:
            return value - self.epochs.get(place, 0)
        if name in IDS:
            return next((alias for alias, own in self.ids.items() if own == value), value)
        return value

    def delete_groups(self):
        """Returns true if none remains. A group with both kinds of members needs two calls."""
        for group in self.call("ListGroups", 0).groups:
            name = group.group_id
            if members := self.call("DescribeGroups", 0, groups=[name]).groups[0].members:
                self.call("LeaveGroup", 3, group_id=name,
                          members=[{"member_id": m.member_id} for m in members])
            if self.call("DeleteGroups", 0, groups_names=[name]).results[0].error_code:
                for m in self.call("ConsumerGroupDescribe", 0, group_ids=[name]).groups[0].members:
                    self.call("ConsumerGroupHeartbeat", 1, group_id=name, member_id=m.member_id,
                              member_epoch=-1)
                self.call("DeleteGroups", 0, groups_names=[name])
        return not self.call("ListGroups", 0).groups

    def clear(self):
        wait(self.delete_groups, 10, f"the deletion of the groups of {self.name}")
        self.call("DeleteTopics", 1, topic_names=[*self.look_at_topics()], timeout_ms=TIMEOUT_MS)
        self.ids.clear()


class Exchange:
    """A request that both servers have been sent, on connections of its own."""

    def __init__(self, servers, api, version, case, request):
        self.api, self.version, self.case, self.servers = api, version, case, servers
        self.connections = [server.take_connection() for server in servers]
        self.receivers = [
            kafka_messages.send(connection, schemas.api(api), version,
                                **mapped(server.own_value, request))
            for server, connection in zip(servers, self.connections)]

    def has_a_reply(self):
        return select.select([c.socket for c in self.connections], [], [], 0)[0]

    def receive(self):
        for server, connection, receive in zip(self.servers, self.connections, self.receivers):
            try:
                yield receive()
            except (ConnectionError, TimeoutError) as error:
                yield "silent" if isinstance(error, TimeoutError) else "closed"
                continue
            if not self.api.startswith("Sasl"):  # a failed login ends its connection
                server.idle.append(connection)


class Pair:
    def __init__(self, kafka_port, replog_port, trace):
        """`trace` is a file for all requests and differences."""
        self.servers = Both(Server("kafka", kafka_port), Server("replog", replog_port))
        self.kafka, self.replog = self.servers
        self.trace, self.n_marks, self.n_differences = trace, 0, 0
        self.topics = {}  # the alias of the id and the number of partitions, by name
        self.compared, self.unaccepted = set(), []
        names = {api.key: name for name, api in kafka_messages.served_apis().items()}
        self.replog.look_at_topics()
        self.offered = {names[a.api_key]: schemas.versions(names[a.api_key], a.max_version)
                        for a in self.replog.call("ApiVersions", 0).api_keys}
        self.replog.call("InitProducerId", 0, transactional_id="t", transaction_timeout_ms=1)
        wait(lambda: not self.kafka.call("FindCoordinator", 0, key="g").error_code
             and not self.kafka.call("OffsetFetch", 2, group_id="g").error_code
             and not self.kafka.call("FindCoordinator", 1, key="t", key_type=1).error_code
             and not self.kafka.call("InitProducerId", 0, transactional_id="t",
                                     transaction_timeout_ms=1).error_code, 60, "the coordinators")

    def alias(self, *ids):
        """Returns the common name of two ids. An id keeps its first alias."""
        if ids[0] != ids[1] and all(own and own != NO_ID and own not in server.ids.values()
                                    for server, own in zip(self.servers, ids)):
            for server, own in zip(self.servers, ids):
                server.ids[f"@{len(server.ids)}"] = own
        return self.kafka.common_value("topic_id", ids[0], None)

    def await_mark(self):
        """Changes a setting at Kafka's controller, and waits until the broker reports it."""
        self.n_marks += 1
        resource = {"resource_type": TOPIC, "resource_name": OFFSETS_TOPIC}
        name, value = "file.delete.delay.ms", str(self.n_marks)
        self.kafka.call("IncrementalAlterConfigs", 0, resources=[
            {**resource, "configs": [{"name": name, "value": value}]}])
        wait(lambda: self.kafka.call("DescribeConfigs", 1, resources=[
            {**resource, "configuration_keys": [name]}]).results[0].configs[0].value == value,
            30, "the metadata of Kafka", interval=0.002)

    def settle(self):
        """Kafka's broker reports a change before it applies it, but applies it before the next."""
        self.await_mark()
        self.await_mark()
        theirs, ours = (server.look_at_topics() for server in self.servers)
        self.topics = {name: (self.alias(t.topic_id, ours[name].topic_id), len(t.partitions))
                       for name, t in sorted(theirs.items()) if name in ours}

    def clear(self):
        for server in self.servers:
            server.clear()
        self.settle()

    def with_ids(self, api, request):
        """Newer versions of Fetch have only the ids of topics."""
        return request | {
            field: [topic | {"topic_id": self.topics.get(topic["name"], [UNKNOWN_ID])[0]}
                    for topic in request.get(field, ())]
            for field in ("topics", "forgotten_topics_data") if api == "Fetch"}

    def send(self, api, version, case, request):
        request = self.with_ids(api, request)
        print(f"{api} {version} ({case}) {ascii(request):.900}", file=self.trace)
        return Exchange(self.servers, api, version, case, request)

    def compare(self, title, kafka, replog):
        """Returns true if only one of the replies reports a success."""
        lines = [f"{title} {line}" for line in replies.differences(kafka, replog)]
        self.n_differences += len(lines)
        for line in lines:
            if not accepted.is_accepted(line):
                self.unaccepted.append(line)
                print("  DIFFERENT", line, file=self.trace)
        return any(re.search(ONE_SUCCESS, line) for line in lines)

    def finish(self, *exchanges):
        """Returns both replies to each exchange. One reply may name the ids of the others."""
        received = [Both(*exchange.receive()) for exchange in exchanges]
        for both in received:
            for name in ("member_id", "session_id"):
                if all(name in reply for reply in both):
                    self.alias(*(reply[name] for reply in both))
        if any(exchange.api in CHANGE_METADATA for exchange in exchanges):
            self.settle()
        received = [Both(*(mapped(s.common_value, reply) for s, reply in zip(self.servers, both)))
                    for both in received]
        has_differed = False
        for x, both in zip(exchanges, received):
            self.compared.add((x.api, x.version))
            has_differed = self.compare(f"{x.api} {x.version} ({x.case})", *both)
            is_unanswered = any(isinstance(reply, str) for reply in both)
            check(not is_unanswered, f"{x.api} {x.version} ({x.case}) lacks a reply: {both}")
            if has_differed and x.api in WRITES:
                raise Diverged
        if self.kafka.epochs.keys() - {(name, 0) for name in INTERNAL} != self.replog.epochs.keys():
            check(has_differed, "equal replies have left different partitions: see oracle.out")
            raise Diverged
        return received

    def never_compared(self):
        return sorted({(api, version) for api, versions in self.offered.items()
                       for version in versions} - self.compared)
