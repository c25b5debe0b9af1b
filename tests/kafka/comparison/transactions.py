"""Sequences of transactional producers, with and without KIP-890.

Replies are compared as a client uses them: without the offsets of Kafka's markers, after the filter
of a consumer, and with the rise of a producer's epoch instead of its value.
"""

import bisect
import collections
import contextlib
import io
import itertools
import random

from comparison import groups
from comparison.pair import TIMEOUT_MS, Both, Diverged, mapped
from comparison.records import new_records
from comparison.sequence import (ODD_PLACES, USUAL, Sequence, deal, new_topic, one_of, some_of,
                                 topics_of)
from harness import wait
from kafka_wire import BATCH, LATEST, PAST, UNKNOWN_TOPIC, batch, records_of, unpack

TRANSACTIONAL, CONTROL = 16, 32
LOADING, CONCURRENT_TRANSACTIONS = 14, 51
KIP_890 = {"Produce": 12, "TxnOffsetCommit": 5, "EndTxn": 5}  # the first versions
OFFSETS = {"base_offset", "high_watermark", "last_stable_offset", "offset"}
LONG_MS, SHORT_MS = 900_000, 3000
_numbers = itertools.count()


def codes(reply):
    found = set()
    mapped(lambda name, value, _: found.add(value) if name == "error_code" else value, reply)
    return found


def errors(reply):
    return codes(reply) - {0}


def batches(data):
    """Yields the offset, the attributes, the producer and the bytes of each batch."""
    while data:
        offset, size, _, _, _, attributes, _, _, _, producer, *_ = unpack(BATCH, io.BytesIO(data))
        yield offset, attributes, producer, data[:size + 12]
        data = data[size + 12:]


def consumed(partition):
    """Returns the records that a consumer takes from this part of the reply to a Fetch."""
    waiting = sorted((x.first_offset, x.producer_id) for x in partition.aborted_transactions or ())
    aborting, records = set(), []
    for offset, attributes, producer, data in batches(partition.records):
        while waiting and waiting[0][0] <= offset:
            aborting.add(waiting.pop(0)[1])
        if attributes & CONTROL:
            aborting.discard(producer)
        elif producer not in aborting:
            records += records_of(data, 0)
    return records


class Producer:
    """Has a new name, because no request deletes one."""

    def __init__(self, has_kip_890):
        self.name, self.has_kip_890 = f"t{next(_numbers)}", has_kip_890
        self.topic = "ab"[has_kip_890]  # whose offsets it commits
        self.id = self.epoch = Both(-1, -1)
        self.fenced = None  # an epoch that a later instance has ended
        self.added, self.sequences = set(), collections.Counter()

    def identity(self):
        return {"transactional_id": self.name, "producer_id": self.id, "producer_epoch": self.epoch}

    def oddities(self):
        return {"unknown id": {"transactional_id": "nobody"}, "empty id": {"transactional_id": ""},
                "other producer": {"producer_id": Both(1 << 40, 1 << 40)},
                "future producer": {"producer_epoch": Both(999, 999)},
                } | ({"fenced": {"producer_epoch": self.fenced}} if self.fenced else {})

    def adopt(self, both):
        """Follows the replies to a request that ends a transaction."""
        if both.kafka.error_code:
            return
        self.added.clear()
        if "producer_id" in both.kafka:
            self.id, self.epoch = (Both(*(reply[name] for reply in both))
                                   for name in ("producer_id", "producer_epoch"))
            self.sequences.clear()


class Transactions(Sequence):
    n_steps = 100

    def __init__(self, pair):
        super().__init__(pair)
        self.producers = [Producer(False), Producer(True)]
        self.starts = collections.defaultdict(lambda: [Both(0, 0)])  # of each place's batches
        self.markers = {}  # their offsets in Kafka, by place

    def first_topics(self):
        """A Fetch of Kafka ends with its segment, and the time of a marker would begin one."""
        settings = {"segment.ms": str(10 * PAST)}
        return [new_topic("a", 2, settings),
                new_topic("b", 2, settings | {"cleanup.policy": one_of("delete", "compact")})]

    def steps(self):
        return [*[self.produce] * 4, *[self.end, self.read, self.commit_in_transaction] * 2,
                self.init, self.add_partitions, self.produce_plain, self.list_offsets,
                self.fetch_stable, self.fetch_stable, self.commit_plain]

    def run(self):
        super().run()
        for p in self.producers:  # pending offsets would keep their group
            for server in self.pair.servers:
                server.call("InitProducerId", 0, transactional_id=p.name,
                            transaction_timeout_ms=LONG_MS)
        self.await_markers()

    # -- comparing

    def states(self):
        return [x.transaction_state for x in self.pair.kafka.call(
            "DescribeTransactions", 0,
            transactional_ids=[p.name for p in self.producers]).transaction_states]

    def await_markers(self):
        """Kafka writes them after its reply."""
        wait(lambda: not any(state.startswith("Prepare") for state in self.states()), 30,
             "the markers", 0.002)
        reply = self.pair.kafka.call("Fetch", 4, topics=topics_of(
            self.all_places(), lambda _: {"partition_max_bytes": 1 << 20}))
        self.markers = {(t.name, p.partition_index): [
            offset for offset, attributes, *_ in batches(p.records) if attributes & CONTROL]
            for t in reply.responses for p in t.partitions}

    def common(self, server, reply, p):
        def change(name, value, place):
            if isinstance(value, dict) and "name" not in value and "topic_id" in value:
                return value | {"name": names[server.common_value("topic_id", value.topic_id, ())]}
            if name in OFFSETS and server is self.pair.kafka:
                return value - bisect.bisect_left(self.markers.get(place, ()), value)
            if name == "producer_epoch" and value > 0:
                return "raised" if value > getattr(p.epoch, server.name) else "kept"
            if isinstance(value, dict) and "records" in value:
                return value | {"records": b"", "aborted_transactions": [], "consumed": [
                    {"batch_index": r.key.hex(), **r._asdict()} for r in consumed(value)]}
            return server.common_value(name, value, place)

        names = {alias: name for name, (alias, _) in self.pair.topics.items()}
        return mapped(change, reply)

    def exchange(self, api, case, p=None, /, version=None, **request):
        """Compares the replies, and returns both. Repeats a request where a client would."""
        version = self.version_of(api, p) if version is None else version
        replies = list(self.send(api, case, version=version, **request).receive())
        if api in ("InitProducerId", "EndTxn"):
            self.await_markers()
        again = (CONCURRENT_TRANSACTIONS if api != "TxnOffsetCommit"
                 else LOADING if version >= 3 else UNKNOWN_TOPIC)
        repeated = [codes(reply) == {again} for reply in replies]
        for i, server in enumerate(self.pair.servers):
            if repeated[i]:
                self.pair.compare(f"{api} {version} (asks for a repetition)", *repeated)
                replies[i] = server.call(api, version, **mapped(server.own_value, request))
        self.pair.compared.add((api, version))
        if self.pair.compare(f"{api} {version} ({case})", *(
                self.common(*each, p) for each in zip(self.pair.servers, replies))) and p:
            raise Diverged
        return Both(*replies)

    def version_of(self, api, p):
        if not p or api not in KIP_890:
            return self.version(api)
        return deal((api, p.has_kip_890), [
            v for v in self.pair.offered[api] if (v >= KIP_890[api]) == p.has_kip_890])

    # -- producers

    def started(self, p=None, timeout_ms=LONG_MS):
        p = p or random.choice(self.producers)
        if p.id.kafka < 0:
            self.ask("FindCoordinator", version=self.version("FindCoordinator", 1), key_type=1,
                     key=p.name, coordinator_keys=[p.name])
            p.adopt(self.exchange("InitProducerId", "new id", p, transactional_id=p.name,
                                  transaction_timeout_ms=timeout_ms))
        return p

    def init(self):
        p = self.started()
        case, odd = deal(("inits", bool(p.fenced)), (p.oddities() | {
            USUAL: {}, "unknown id": {"transactional_id": Producer(False).name},
            "no timeout": {"transaction_timeout_ms": 0}, "half a pair": {"producer_epoch": -1},
            "endless timeout": {"transaction_timeout_ms": 2**31 - 1}}).items())
        if one_of(0, 1):
            case, odd = one_of((USUAL, {}), ("restart", {"producer_id": -1, "producer_epoch": -1}))
        request = p.identity() | {"transaction_timeout_ms": LONG_MS} | odd
        version = self.version("InitProducerId", 0 if case == "restart" else 3)
        both = self.exchange("InitProducerId", case, p, version=version, **request)
        p.fenced = p.epoch if case == "restart" else p.fenced
        if case != "unknown id":
            p.adopt(both)
        if p.added and case in ("fenced", "future producer"):
            self.exchange("EndTxn", "after a fenced start", p, **p.identity(), committed=1)
            raise Diverged
        if case == USUAL:
            self.exchange("InitProducerId", "repeated", p, version=version, **request)

    def add(self, p, places, case=USUAL, odd=None):
        if not errors(self.exchange("AddPartitionsToTxn", case, p, topics=topics_of(places),
                                    **p.identity() | (odd or {})).kafka):
            p.added.update(places)

    def add_partitions(self):
        p = self.started(self.producers[0])
        case, places, odd = self.places("AddPartitionsToTxn", p.oddities())
        self.add(p, places, case, odd)

    def write(self, case, p, place, data, **fields):
        """Returns true if the batch was accepted."""
        both = self.exchange("Produce", case, p, acks=-1, timeout_ms=TIMEOUT_MS, **fields,
                             topic_data=topics_of([place], lambda _: {"records": data}))
        if not errors(both.kafka):
            self.starts[place].append(
                Both(*(reply.responses[0].partitions[0].base_offset for reply in both)))
        return not errors(both.kafka)

    def produce_plain(self):
        self.write(USUAL, None, random.choice(self.all_places()), batch(new_records(2)))

    def produce(self, p=None, case=None):
        p, place = self.started(p), random.choice(self.all_places())
        case, odd = (case, {}) if case else self.case("transactional batches", p.oddities() | {
            "repeated batch": {}, "no id": {"transactional_id": None}} | (
            {} if p.added else {"not begun": {}}) | ({"gap": {}} if p.sequences[place] else {}))
        if not p.has_kip_890 and case != "not begun" and place not in p.added:
            self.add(p, [place])
        if place in p.added and case in ("unknown id", "empty id"):
            return  # Kafka looks at the id only for the first batch of a partition
        name, ids, epochs = (p.identity() | odd).values()
        records, codec = new_records(random.randint(1, 3)), random.randrange(4)
        data = Both(*(batch(records, codec, TRANSACTIONAL,
                            producer=(*pair, p.sequences[place] + (case == "gap")))
                      for pair in zip(ids, epochs)))
        if self.write(case, p, place, data, transactional_id=name):
            p.added.add(place)
            p.sequences[place] += len(records)
        if case == "repeated batch":
            self.write(case, p, place, data, transactional_id=name)

    def end(self):
        p = self.started()
        case, odd = self.case("EndTxn", p.oddities())
        request = p.identity() | {"committed": one_of(0, 1)} | odd
        both = self.exchange("EndTxn", case if odd or p.added else "not begun", p, **request)
        p.adopt(both)
        if not both.kafka.error_code and one_of(0, 1):
            case = one_of("repeated", "other outcome")
            request["committed"] ^= case == "other outcome"
            self.exchange("EndTxn", case, p, **request)

    # -- offsets

    def committer(self):
        """Returns the fields that name a member of the group, and oddities of these."""
        return {}, {"future epoch": {"generation_id_or_member_epoch": 99}}

    def commit_in_transaction(self):
        p = self.started()
        if not p.has_kip_890:
            case, odd = self.case("AddOffsetsToTxn", p.oddities())
            if not errors(self.exchange("AddOffsetsToTxn", case, p, group_id=groups.NAME,
                                        **p.identity() | odd).kafka):
                p.added.add(groups.NAME)
            elif p.added:
                return  # only Kafka demands that each group is added
        member, oddities = self.committer()
        case, places, odd = self.places("TxnOffsetCommit", p.oddities() | oddities)
        places = [*{(p.topic, i) if (name, i) in self.all_places() else (name, i): 0
                    for name, i in places}]
        if groups.NAME in p.added and case in ("unknown id", "empty id"):
            return  # as for batches
        both = self.exchange(
            "TxnOffsetCommit", case, p, group_id=groups.NAME, **p.identity() | member | odd,
            topics=topics_of(places, lambda _: {"committed_offset": random.randrange(99),
                                                "committed_metadata": one_of(None, "", "m")}))
        if p.has_kip_890 and (not errors(both.kafka) or case not in p.oddities()):
            p.added.add(groups.NAME)

    def commit_plain(self):
        p = random.choice(self.producers)
        if groups.NAME not in p.added:
            self.overwrite(p)

    def overwrite(self, p):
        self.ask("OffsetCommit", group_id=groups.NAME, topics=topics_of(
            [(p.topic, 0), (p.topic, 1)], lambda _: {"committed_offset": 100}))

    def fetch_stable(self, case=USUAL):
        group = {"group_id": groups.NAME, "topics": one_of(None, topics_of(self.all_places()))}
        self.ask("OffsetFetch", case, version=self.version("OffsetFetch", 6), **group,
                 groups=[group], require_stable=one_of(0, 1, 1))

    # -- readers

    def read(self):
        self.pair.replog.call("ListOffsets", 1, topics=topics_of(self.all_places(), lambda _: {}))
        level = one_of(0, 1, 1)
        self.exchange("Fetch", f"isolation {level}", isolation_level=level, topics=topics_of(
            self.all_places(), lambda place: {"fetch_offset": random.choice(self.starts[place]),
                                              "partition_max_bytes": 1 << 20}))

    def list_offsets(self):
        """Kafka's markers have the present time. So each search ends at the first record."""
        level = one_of(0, 1, 1)
        places = [place for place in self.all_places() if 0 not in self.markers.get(place, ())]
        for case, time in ("end", LATEST), ("search", 0):
            self.exchange("ListOffsets", f"{case}, isolation {level}", isolation_level=level,
                          replica_id=-1, topics=topics_of(places, lambda _: {"timestamp": time}))


class Inspected(Transactions):
    """Adds only partitions that also get a batch."""

    odd_share = 0

    def steps(self):
        return [*[self.produce] * 3, self.end, self.restart, self.list_ids, self.describe_id,
                self.describe_producers]

    def restart(self):
        p = self.started()
        p.adopt(self.exchange("InitProducerId", "restart", p, transactional_id=p.name,
                              transaction_timeout_ms=LONG_MS))

    def list_ids(self):
        states = ["Empty", "Ongoing", "CompleteCommit", "CompleteAbort", "Dead", "ongoing"]
        self.ask("ListTransactions", state_filters=some_of(states, 0),
                 producer_id_filters=[self.started().id, 1 << 40],
                 duration_filter=one_of(-1, -1, LONG_MS))

    def describe_id(self):
        p = self.started()
        self.exchange("DescribeTransactions", USUAL, p, transactional_ids=[p.name, "nobody", ""])

    def describe_producers(self):
        case, place = deal("DescribeProducers", ODD_PLACES.items())
        self.exchange("DescribeProducers", case, topics=topics_of([*self.all_places(), place]))

    def common(self, server, reply, p):
        names = {getattr(each.id, server.name): each.name for each in self.producers}
        for topic in reply.get("topics", ()):
            for x in (x for part in topic.partitions for x in part.get("active_producers", ())):
                x["user"] = names[x.producer_id]
                x["offset"] = x.pop("current_txn_start_offset")
                del x["producer_epoch"]  # Kafka's markers raise it
        return super().common(server, reply, p)


class Timeouts(Transactions):
    """Producers return after their transactions have timed out."""

    n_steps, odd_share = 1, 0

    def steps(self):
        return [self.time_out]

    def time_out(self):
        def end(p, committed):
            self.exchange("EndTxn", case, p, **p.identity(), committed=committed)

        case, actions = "timed out", [
            lambda p: self.produce(p, case), lambda p: end(p, 1), lambda p: end(p, 0),
            lambda p: self.exchange("InitProducerId", case, p, version=4, **p.identity(),
                                    transaction_timeout_ms=LONG_MS)]
        self.producers = [Producer(has_kip_890) for has_kip_890 in (False, True) for _ in actions]
        for p in self.producers:
            self.produce(self.started(p, SHORT_MS))
        ends = topics_of(self.all_places(), lambda _: {"timestamp": LATEST})
        wait(lambda: "Ongoing" not in self.states() and len({str(self.pair.replog.call(
            "ListOffsets", 2, isolation_level=level, topics=ends)) for level in (0, 1)}) == 1,
            30, "the timeouts")
        self.await_markers()
        for p, action in zip(self.producers, itertools.cycle(actions)):
            with contextlib.suppress(Diverged):  # each producer has only this request
                action(p)
        self.read()


class Overtaken(Transactions):
    """A plain commit changes an offset that is pending in a transaction."""

    n_steps, odd_share = 1, 0

    def steps(self):
        return [self.overtake]

    def overtake(self):
        (p,) = self.producers = [Producer(True)]
        self.commit_in_transaction()
        self.overwrite(p)
        self.fetch_stable()
        self.exchange("EndTxn", USUAL, p, **p.identity(), committed=1)
        self.fetch_stable("overtaken")


class OfMembers(Transactions):
    """A base for transactions with the offsets of the members of a group."""

    def steps(self):
        return [*[self.commit_in_transaction, self.beat] * 4, self.end, self.fetch_stable,
                self.leave]

    def committer(self):
        m = random.choice(self.members)
        return {"member_id": m.id, "generation_id_or_member_epoch": m.epoch,
                "group_instance_id": m.instance if m.id else None}, super().committer()[1] | {
            "unknown member": {"member_id": "nobody"},
            "unknown instance": {"group_instance_id": "nobody"}}


class OfClassic(OfMembers, groups.Classic):
    def steps(self):
        return [*super().steps(), *[self.join, self.sync] * 2]


class OfConsumers(OfMembers, groups.Consumers):
    pass
