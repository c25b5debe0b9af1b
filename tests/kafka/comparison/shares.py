"""A sequence in which two consumers share a topic, and an administrator manages their group."""

import itertools
import random
import time

from comparison.pair import TIMEOUT_MS, Both, Diverged
from comparison.sequence import USUAL, Sequence, new_topic, one_of, some_of, topics_of
from harness import PATIENCE, wait
from kafka_shares import ACCEPT, GAP, GROUP_RESOURCE, REJECT, RELEASE, RENEW
from kafka_wire import PAST, Record, batch, records_of

_numbers = itertools.count()
ODD_BATCHES = {"reversed": (1, 0, [ACCEPT]), "no type": (0, 0, []), "unknown type": (0, 0, [9]),
               "too few types": (0, 2, [ACCEPT] * 2), "unannounced renewal": (0, 0, [RENEW])}


class Consumer:
    def __init__(self):
        self.id = f"member{next(_numbers)}"
        self.member_epochs, self.epochs, self.held = [0, 0], [0, 0], set()

    def next_epoch(self, side):
        self.epochs[side] += 1
        return self.epochs[side] - 1


class Shares(Sequence):
    n_steps = 40

    def first_topics(self):
        return [new_topic("a")]

    def run(self):
        self.group, self.end, self.consumers = f"shared{next(_numbers)}", 0, []
        self.batch_ends = [0]
        super().run()
        for consumer in self.consumers:
            self.ask("ShareAcknowledge", "last", **self.session(consumer) | {
                "share_session_epoch": -1})
            self.ask("ShareGroupHeartbeat", "leave", **self.ids(consumer), member_epoch=-1)
        for step in self.alter, self.describe, self.delete, self.describe:
            step()

    def steps(self):
        if not self.consumers:
            return [self.begin]
        return [self.produce, self.fetch, self.fetch, self.acknowledge, self.acknowledge,
                self.describe, one_of(self.misbehave, self.alter, self.delete, self.cut)]

    def ids(self, consumer):
        return {"group_id": self.group, "member_id": consumer.id}

    def session(self, consumer):
        return self.ids(consumer) | {"share_session_epoch": Both(*map(consumer.next_epoch, (0, 1)))}

    def partition(self, batches=(), server=None):
        alias = self.pair.topics["a"][0]
        return [{"topic_id": server.ids[alias] if server else alias, "partitions": [{
            "acknowledgement_batches": [
                {"first_offset": first, "last_offset": last, "acknowledge_types": types}
                for first, last, types in batches]}]}]

    def join(self, consumer, side):
        """Kafka prepares the partition in the background."""
        reply = self.pair.servers[side].call(
            "ShareGroupHeartbeat", 1, **self.ids(consumer), subscribed_topic_names=["a"],
            member_epoch=consumer.member_epochs[side])
        consumer.member_epochs[side] = reply.member_epoch
        return reply.assignment and reply.assignment.topic_partitions

    def begin(self):
        settings = {"share.auto.offset.reset": "earliest", "share.record.lock.duration.ms": "60000",
                    "share.delivery.count.limit": one_of("2", "3", "5")}
        self.ask("IncrementalAlterConfigs", resources=[{
            "resource_type": GROUP_RESOURCE, "resource_name": self.group,
            "configs": [{"name": name, "value": value} for name, value in settings.items()]}])
        self.produce()
        self.consumers = [Consumer(), Consumer()]
        for consumer, side in itertools.product(self.consumers, (0, 1)):
            wait(lambda c=consumer, s=side: self.join(c, s), 60, "an assignment")
        for consumer in self.consumers:
            self.fetch(consumer)
        self.acknowledge(self.consumers[0])  # Kafka stores the start only then

    def produce(self):
        records = [Record(b"k", b"v%d" % i, (), PAST) for i in range(random.randint(1, 4))]
        self.end += len(records)
        self.batch_ends.append(self.end)
        self.ask("Produce", version=9, acks=-1, timeout_ms=TIMEOUT_MS,
                 topic_data=topics_of([("a", 0)], lambda _: {"records": batch(records)}))

    def drain(self, consumer, side, least):
        """The servers may divide the records among their replies in any way."""
        server, found, version = self.pair.servers[side], [], self.version("ShareFetch")
        end = time.monotonic() + 5 * PATIENCE
        while True:
            reply = server.call("ShareFetch", version, **self.ids(consumer), max_records=500,
                                share_session_epoch=consumer.next_epoch(side), batch_size=500,
                                max_wait_ms=30, topics=self.partition(server=server))
            more = [{"name": r.offset, "value": r.value, "count": a.delivery_count}
                    for t in reply.responses for p in t.partitions for a in p.acquired_records
                    for r in records_of(p.records, 0)
                    if a.first_offset <= r.offset <= a.last_offset]
            found += more
            if not more and (len(found) >= least or time.monotonic() > end):
                return found

    def fetch(self, consumer=None):
        consumer = consumer or random.choice(self.consumers)
        ours = self.drain(consumer, 1, 0)
        if (theirs := self.drain(consumer, 0, len(ours))) != ours:
            before = self.pair.n_differences
            self.pair.compare("ShareFetch 2 (deliveries)", theirs, ours)
            if self.pair.n_differences > before:
                raise Diverged
        consumer.held |= {r["name"] for r in ours}

    def acknowledge(self, consumer=None):
        consumer = consumer or random.choice(self.consumers)
        if not consumer.held:
            return
        api = one_of("ShareAcknowledge", "ShareFetch")
        version = self.version(api)
        kinds = {offset: one_of(ACCEPT, RELEASE, RELEASE, REJECT, GAP, *[RENEW] * (version > 1))
                 for offset in sorted(some_of(consumer.held))}
        consumer.held -= {offset for offset, kind in kinds.items() if kind != RENEW}
        self.ask(api, version=version, **self.session(consumer),
                 **{"max_bytes": 0} if api == "ShareFetch" else {},
                 is_renew_ack=int(RENEW in kinds.values()),
                 topics=self.partition((at, at, [kind]) for at, kind in kinds.items()))

    def misbehave(self):
        consumer, other = random.sample(self.consumers, 2)
        odd = ODD_BATCHES | {"of another": (at, at, [ACCEPT]) for at in sorted(other.held)[:1]}
        for case, acknowledgement in odd.items():
            self.ask("ShareAcknowledge", case, **self.session(consumer),
                     topics=self.partition([acknowledgement]))
        for api in "ShareAcknowledge", "ShareFetch":
            self.ask(api, "wrong epoch", **self.ids(consumer), share_session_epoch=9999)
            self.ask(api, "no session", group_id=self.group, member_id="x", share_session_epoch=1)
        for case, fields in {"no topics": {"member_id": "x"},
                             "unknown member": {"member_id": "x", "member_epoch": 1},
                             "wrong epoch": {"member_epoch": 9999}}.items():
            self.ask("ShareGroupHeartbeat", case, **self.ids(consumer) | fields)

    def cut(self):
        """Kafka notices the new start with a fetch that needs an earlier record. Unlike replog, it
        delivers the deleted part of a batch, so the cut lies between two."""
        for consumer in self.consumers:
            while consumer.held:
                self.acknowledge(consumer)
        self.ask("DeleteRecords", timeout_ms=TIMEOUT_MS, topics=topics_of(
            [("a", 0)], lambda _: {"offset": random.choice(self.batch_ends)}))
        self.produce()
        self.fetch()
        self.acknowledge(max(self.consumers, key=lambda c: len(c.held)))

    def describe(self):
        case, group = one_of((USUAL, self.group), (USUAL, self.group), ("missing", "missing"))
        self.ask("ShareGroupDescribe", case, group_ids=[group])
        self.ask("DescribeShareGroupOffsets", case, groups=[
            {"group_id": group, "topics": one_of(None, topics_of([("a", 0), ("missing", 0)]))}])

    def alter(self):
        self.ask("AlterShareGroupOffsets", group_id=self.group, topics=topics_of(
            [("a", 0), ("a", 9), ("missing", 0)], lambda _: {"start_offset": self.end}))

    def delete(self):
        self.ask("DeleteShareGroupOffsets", group_id=self.group,
                 topics=[{"name": "a"}, {"name": "missing"}])
