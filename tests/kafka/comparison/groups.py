"""Sequences of committed offsets, of classic groups, and of the groups of KIP-848."""

import dataclasses
import itertools
import random

from comparison.pair import TIMEOUT_MS, Both, Exchange
from comparison.sequence import USUAL, Sequence, deal, new_topic, one_of, some_of, topics_of
from harness import wait
from kafka_groups import LONG_MS, assignment, subscription

NAME = "g"
MEMBER_ID_REQUIRED = 79
PREPARING = "PreparingRebalance"
WAITING_APIS = {PREPARING: "JoinGroup", "CompletingRebalance": "SyncGroup"}
ODD_GROUPS = {"missing group": {"group_id": "missing"}, "empty name": {"group_id": ""}}


@dataclasses.dataclass
class Member:
    instance: str | None = None
    id: str = ""
    epoch: int = -1  # or generation
    waiting: Exchange | None = None
    owned: Both = Both([], [])


class Offsets(Sequence):
    """A group without members. Its subclasses have two."""

    def __init__(self, pair):
        super().__init__(pair)
        self.members = [Member()]

    def steps(self):
        return [self.commit, self.commit, self.fetch, self.forget, self.describe, self.list,
                self.delete]

    def commit(self):
        m = random.choice(self.members)
        of_partitions = {"longest metadata": {"committed_metadata": "\xe4" * 4096},
                         "overlong metadata": {"committed_metadata": "m" * 4097},
                         "negative offset": {"committed_offset": -5, "committed_leader_epoch": -1}}
        case, places, odd = self.places("OffsetCommit", of_partitions | {
            "unknown member": {"member_id": "nobody"},
            "outsider": {"member_id": "", "generation_id_or_member_epoch": -1,
                         "group_instance_id": None},
            "future epoch": {"generation_id_or_member_epoch": 99},
        } | ({"empty name": {"group_id": ""}} if type(self) is Offsets else {}))
        if case == "overlong metadata":  # otherwise Kafka may create a group that it cannot list
            self.ask("OffsetCommit", group_id=NAME, topics=topics_of(places, lambda _: {}))
        self.ask("OffsetCommit", case, **{
            "group_id": NAME, "member_id": m.id, "generation_id_or_member_epoch": m.epoch,
            "group_instance_id": m.instance if m.id else None,
            **({} if case in of_partitions else odd)}, topics=topics_of(places, lambda _: {
                "committed_offset": random.randrange(9), "committed_leader_epoch": one_of(-1, 0),
                "committed_metadata": one_of(None, "", "m"), **of_partitions.get(case, {})}))

    def fetch(self):
        m = random.choice(self.members)
        case, places, odd = self.places("OffsetFetch", ODD_GROUPS | {"all": {"topics": None}})
        group = {"group_id": NAME, "topics": topics_of(places)} | odd
        member = one_of({}, {"member_id": m.id or None, "member_epoch": one_of(m.epoch, 99)})
        self.ask("OffsetFetch", case, version=self.version("OffsetFetch", 2 * (case == "all")),
                 **group, groups=[group | member], require_stable=one_of(0, 1))

    def forget(self):
        case, places, odd = self.places("OffsetDelete", ODD_GROUPS)
        if self.is_rebalancing():
            case, places, odd = "rebalancing", places[:1], {}
        self.ask("OffsetDelete", case, **{"group_id": NAME} | odd,
                 topics=topics_of(places, lambda _: {}))

    def is_rebalancing(self):
        return False

    def names(self, api):
        if self.is_rebalancing():
            return "rebalancing", [NAME]
        case, odd = self.case(api, ODD_GROUPS)
        return case, [NAME, *odd.values()]

    def describe(self):
        for api, field in ("DescribeGroups", "groups"), ("ConsumerGroupDescribe", "group_ids"):
            case, names = self.names(api)
            self.ask(api, case, **{field: names}, include_authorized_operations=one_of(0, 1))

    def list(self):
        self.ask("ListGroups", types_filter=some_of(("classic", "Consumer", "share"), 0),
                 states_filter=some_of(("Empty", "stable", "Reconciling", "x"), 0))

    def delete(self):
        case, names = self.names("DeleteGroups")
        self.ask("DeleteGroups", case, groups_names=names)


class Classic(Offsets):
    """With a third member, Kafka would choose the next leader by the hashes of random ids."""

    n_steps = 100

    def __init__(self, pair):
        super().__init__(pair)
        self.members = [Member(one_of(None, None, f"i{i}")) for i in range(2)]

    def steps(self):
        return [*super().steps(), *[self.join, self.sync, self.beat] * 3, self.leave]

    def state(self, server):
        (group,) = server.call("DescribeGroups", 0, groups=[NAME]).groups
        return group.group_state, len(group.members)

    def collect(self):
        """Compares the replies to those JoinGroups and SyncGroups that no longer wait."""
        self.state(self.pair.kafka)  # may have overtaken the last request
        waiting = [m for m in self.members if m.waiting]
        if not any(m.id for m in self.members):  # a timer ends the first rebalance
            wait(lambda: self.state(self.pair.kafka)[0] != PREPARING, 10, "a generation", 0.002)
        state = self.state(self.pair.kafka)
        waits = WAITING_APIS.get(state[0])
        if waits and waiting:
            wait(lambda: self.state(self.pair.replog) == state
                 or any(m.waiting.has_a_reply() for m in waiting), 10, f"the state {state}", 0.002)
        due = [m for m in waiting if m.waiting.api != waits or m.waiting.has_a_reply()]
        for m, (reply, _) in zip(due, self.pair.finish(*(m.waiting for m in due))):
            if m.waiting.api == "JoinGroup" and not reply.error_code:
                m.id, m.epoch = reply.member_id, reply.generation_id
            m.waiting = None

    def free_member(self):
        return random.choice([m for m in self.members if not m.waiting])

    def join(self):
        m = self.free_member()
        case, odd = self.case("JoinGroup", {
            "empty name": {"group_id": ""}, "unknown member": {"member_id": "nobody"},
            "short session": {"session_timeout_ms": 1}, "no protocols": {"protocols": []},
            "long session": {"session_timeout_ms": LONG_MS + 1}, "no type": {"protocol_type": ""},
            "other topics": {"protocols": [{"name": "range", "metadata": subscription("b")}]},
        } | ({"restart": {"member_id": ""}} if m.instance else {}) | ({
            "other type": {"protocol_type": "connect"},
            "other protocol": {"protocols": [{"name": "x"}]},
        } if all(other.id for other in self.members) else {}))
        self.send_join(m, case, self.version("JoinGroup", 5 if m.instance else 0), odd)
        if case in ("no protocols", "no type"):
            self.ask("DeleteGroups", "after a refused join", groups_names=[NAME])

    def send_join(self, m, case, version, odd):
        request = {"group_id": NAME, "session_timeout_ms": LONG_MS, "rebalance_timeout_ms": LONG_MS,
                   "member_id": m.id, "group_instance_id": m.instance, "protocol_type": "consumer",
                   "protocols": [{"name": "range", "metadata": subscription("a")}]} | odd
        if version >= 4 and not request["member_id"] and not m.instance:
            first = self.pair.kafka.call("JoinGroup", version, **request)
            if first.error_code == MEMBER_ID_REQUIRED:
                self.pair.compare(f"JoinGroup {version} (new member)", first, {"error_code": 0})
                request["member_id"] = Both(first.member_id, "")
        m.waiting = self.send("JoinGroup", case, version=version, **request)
        self.collect()

    def enter(self, case):
        self.send_join(self.members[0], case, 3, {})
        self.sync()

    def identity(self, api, m, oddities=None):
        case, odd = self.case(api, ODD_GROUPS | (oddities or {}) | {
            "unknown member": {"member_id": "nobody"}, "future epoch": {"generation_id": 99},
            "unknown instance": {"group_instance_id": "nobody"}})
        return case, {"group_id": NAME, "generation_id": m.epoch, "member_id": m.id,
                      "group_instance_id": m.instance} | odd

    def sync(self, m=None):
        m = m or self.free_member()
        case, request = self.identity("SyncGroup", m, {"other type": {"protocol_type": "connect"},
                                                       "other protocol": {"protocol_name": "x"}})
        ids = [other.id for other in self.members if other.id]
        shares = [{"member_id": member, "assignment": assignment(
            a=range(i, 2, len(ids)), b=range(i, 4, len(ids)))} for i, member in enumerate(ids)]
        m.waiting = self.send("SyncGroup", case, assignments=shares,
                              **{"protocol_type": "consumer", "protocol_name": "range"} | request)
        self.collect()

    def beat(self):
        case, request = self.identity("Heartbeat", self.free_member())
        self.ask("Heartbeat", case, **request)

    def leave(self):
        m = self.free_member()
        case, request = self.identity("LeaveGroup", m, {"by instance": {"member_id": ""}})
        reply = self.ask("LeaveGroup", case, group_id=request["group_id"],
                         member_id=request["member_id"],
                         members=[{k: request[k] for k in ("member_id", "group_instance_id")}])
        if not any(part.error_code for part in (reply, *reply.get("members", ()))):
            m.id, m.epoch = "", -1
        self.collect()

    def is_rebalancing(self):
        return self.state(self.pair.kafka)[0] in WAITING_APIS

    def describe(self):
        if not any(m.waiting and m.waiting.api == "JoinGroup" for m in self.members):
            super().describe()  # only the reply to a JoinGroup gives its member an alias


class Silent(Classic):
    """A follower sends no SyncGroup, and the rebalance times out."""

    n_steps, odd_share = 1, 0

    def steps(self):
        return [self.time_out]

    def time_out(self):
        leader, follower = self.members = [Member(), Member()]
        short = {"rebalance_timeout_ms": 4000}
        for m, fields in (leader, {}), (follower, short), (leader, short):
            self.send_join(m, USUAL, self.version("JoinGroup", 1), fields)
        self.sync(leader)
        wait(lambda: all(self.state(server)[1] < 2 for server in self.pair.servers), 20,
             "the removal of the follower")
        for m in self.members:
            self.ask("Heartbeat", **self.identity("Heartbeat", m)[1])


class Consumers(Offsets):
    """The members of a group of KIP-848. The sequences avoid the free choices of an assignor: the
    order of static and other members, and who gets which added partition in `uniform`."""

    n_steps = 100

    def __init__(self, pair):
        super().__init__(pair)
        is_static = deal("static groups", (False, True))
        self.members = [Member(f"i{i}" if is_static else None) for i in range(2)]
        self.assignor = deal("assignors", (None, "uniform", "range", "range"))
        self.rack, self.n_joins = one_of(None, "r"), 0

    def first_topics(self):
        return [new_topic("a", 2), new_topic("b", 2)]

    def steps(self):
        return [*super().steps(), *[self.beat] * 9, self.leave, self.grow]

    def names(self, api):
        return ("KIP-848", [NAME]) if api == "DescribeGroups" else super().names(api)

    def heartbeat(self, m, case, request):
        (both,) = self.pair.finish(self.send("ConsumerGroupHeartbeat", case, **{
            "group_id": NAME, "member_id": m.id, "member_epoch": m.epoch} | request))
        if not both.kafka.error_code:
            m.id, m.epoch = both.kafka.member_id, both.kafka.member_epoch
            m.owned = Both(*(reply.assignment.topic_partitions if reply.assignment else owned
                             for reply, owned in zip(both, m.owned)))

    def joining(self, m):
        self.n_joins += 1
        return {"member_id": f"m{self.n_joins:03}", "member_epoch": 0, "instance_id": m.instance,
                "rebalance_timeout_ms": LONG_MS, "subscribed_topic_names": ["a"],
                "server_assignor": self.assignor, "rack_id": self.rack, "topic_partitions": []}

    def enter(self, case):
        self.heartbeat(self.members[0], case, self.joining(self.members[0]))

    def join(self, m):
        case, odd = self.case("joins", {
            "empty name": {"group_id": ""}, "no member id": {"member_id": "", "version": 1},
            "no timeout": {"rebalance_timeout_ms": -1}, "empty instance": {"instance_id": ""},
            "no subscription": {"subscribed_topic_names": None},
            "empty rack": {"rack_id": ""}, "null partitions": {"topic_partitions": None},
            "unknown assignor": {"server_assignor": "x"},
            "invalid pattern": {"subscribed_topic_regex": "(", "version": 1}})
        self.heartbeat(m, case, self.joining(m) | odd)

    def beat(self):
        m = random.choice(self.members)
        if m.epoch < 0:
            self.join(m)
            return
        case, odd = self.case("heartbeats", ODD_GROUPS | {
            "unknown member": {"member_id": "nobody"}, "future epoch": {"member_epoch": 99},
            "invalid epoch": {"member_epoch": -3}, "unknown instance": {"instance_id": "nobody"},
            "pause without instance": {"member_epoch": -2},
            "unconfirmed": {"topic_partitions": None},
            "full request": {"rebalance_timeout_ms": LONG_MS, "subscribed_topic_names": ["a"]},
            "other topics": {"subscribed_topic_names": ["b", "missing"]},
            "no topics": {"subscribed_topic_names": []},
            "joins again": self.joining(m) | {"member_id": m.id},
        } | ({"instance in use": self.joining(m)} if m.instance else {}))
        self.heartbeat(m, case, {"topic_partitions": m.owned} | odd)

    def leave(self):
        m = random.choice(self.members)
        if m.epoch > 0:
            epoch = one_of(-1, -2) if m.instance else -1
            self.heartbeat(m, "leaves", {"member_epoch": epoch, "instance_id": m.instance})

    def grow(self):
        m = random.choice(self.members)
        if self.assignor == "range" and m.epoch > 0:
            self.heartbeat(m, USUAL, {})  # replog would give a leave and this change one epoch
            self.ask("CreatePartitions", timeout_ms=TIMEOUT_MS,
                     topics=[{"name": "a", "count": self.pair.topics["a"][1] + 2}])


class Moves(Sequence):
    """A group changes its protocol, with or without a remaining member."""

    n_steps = 1

    def steps(self):
        return [self.move]

    def move(self):
        classic, modern = Classic(self.pair), Consumers(self.pair)
        modern.assignor = "uniform"  # ranges would follow the random id of the classic member
        for group in classic, modern:
            group.odd_share, group.members = 0, [Member()]
        (old, new), case = deal("moves", list(itertools.product(
            itertools.permutations((classic, modern)), (USUAL, "other kind of group"))))
        old.commit()
        old.enter(USUAL)
        if case == USUAL:
            old.leave()
        new.enter(case)
        for step in new.fetch, (new if case == USUAL else modern).describe, new.list:
            step()


class Mixed(Consumers):
    """A classic member stays while one of KIP-848 comes and goes. The ranges of their topic
    follow the order of their instances."""

    n_steps = 60

    def __init__(self, pair):
        super().__init__(pair)
        self.classic, self.assignor, self.odd_share = Classic(pair), "range", 0
        self.classic.members, self.members = [Member("i0")], [Member("i1")]
        self.classic.odd_share = 0.2

    def steps(self):
        return [self.beat, self.beat, self.commit, self.describe, self.list, self.come_and_go,
                self.classic.beat, self.classic.commit, self.rejoin]

    def rejoin(self):
        (m,) = self.classic.members
        self.classic.send_join(m, "mixed", self.version("JoinGroup", 5), {})
        self.ask("SyncGroup", "mixed", version=self.version("SyncGroup", 3), group_id=NAME,
                 generation_id=m.epoch, member_id=m.id, group_instance_id=m.instance,
                 protocol_type="consumer", protocol_name="range",
                 assignments=[{"member_id": m.id, "assignment": assignment(a=[0, 1])}])

    def come_and_go(self):
        (m,) = self.members
        if m.epoch > 0:
            self.rejoin()
            self.heartbeat(m, "leaves", {"member_epoch": -1, "instance_id": m.instance})
            self.rejoin()


class Patterns(Sequence):
    """Kafka resolves a pattern in the background, so only the final assignment is compared."""

    n_steps = 1
    PATTERNS = "a", "a.*", r"a\d+", "a|b", r"(?i)A[0-9]{2}", r"^[^b]\.\w$", "[[:alpha:]]+"

    def first_topics(self):
        return [new_topic(name) for name in ("a", "a1", "a12", "a.b", "ab", "b", "ba")]

    def steps(self):
        return [self.subscribe]

    def assigned(self, server, pattern):
        request = {"group_id": pattern, "member_id": "m"}
        reply = server.call("ConsumerGroupHeartbeat", 1, **request, rebalance_timeout_ms=LONG_MS,
                            subscribed_topic_regex=pattern, topic_partitions=[])

        def topics():
            reply.update(server.call("ConsumerGroupHeartbeat", 1, **request,
                                     member_epoch=reply.member_epoch))
            (group,) = server.call("ConsumerGroupDescribe", 0, group_ids=[pattern]).groups
            return [topic.name for m in group.members for topic in m.assignment.topic_partitions]

        return {"topics": wait(topics, 20, f"the topics of {pattern} in {server.name}")}

    def subscribe(self):
        for pattern in self.PATTERNS:
            self.pair.compare(f"ConsumerGroupHeartbeat 1 ({pattern})",
                              *(self.assigned(server, pattern) for server in self.pair.servers))
