"""A consumer of a share group, on a Connection of kafka_wire.py."""

import itertools

from harness import equal, wait
from kafka_messages import call, send
from kafka_wire import records_of

GAP, ACCEPT, RELEASE, REJECT, RENEW = range(5)
INVALID_RECORD_STATE, SESSION_NOT_FOUND, INVALID_SESSION_EPOCH = 121, 122, 123
GROUP_RESOURCE = 32
_numbers = itertools.count()


def topic_id(k, topic):
    return call(k, "Metadata", 12, topics=[{"name": topic}]).topics[0].topic_id


def try_configure(k, group, settings):
    """The value None restores a default. Returns the error and its message."""
    edits = [{"name": name, "config_operation": int(value is None),
              "value": value if value is None else str(value)} for name, value in settings.items()]
    result = call(k, "IncrementalAlterConfigs", 1, resources=[
        {"resource_type": GROUP_RESOURCE, "resource_name": group, "configs": edits}]).responses[0]
    return result.error_code, result.error_message


def configure(k, group, settings=None):
    """Lets the group begin with the earliest record, unless the settings say otherwise."""
    settings = {"share.auto.offset.reset": "earliest", **(settings or {})}
    equal(try_configure(k, group, settings), (0, None), f"the settings of {group}")


def share_offsets(k, group):
    """Returns {(topic, partition): (start, lag)}."""
    found = call(k, "DescribeShareGroupOffsets", 1, groups=[{"group_id": group}]).groups[0]
    equal(found.error_code, 0, "the error of DescribeShareGroupOffsets")
    return {(t.topic_name, p.partition_index): (p.start_offset, p.lag)
            for t in found.topics for p in t.partitions}


class Sharer:
    """Has one topic. An acknowledgement is {offset or (partition, offset): type}."""

    def __init__(self, k, group, topic, partitions=1):
        self.k, self.group, self.topic, self.partitions = k, group, topic, partitions
        self.id, self.topic_id = f"member-{next(_numbers)}", topic_id(k, topic)
        self.member_epoch = self.epoch = 0
        self.records = {}  # all that it has acquired, by (partition, offset)

    def beat(self, epoch=None):
        epoch = self.member_epoch if epoch is None else epoch
        reply = call(self.k, "ShareGroupHeartbeat", 1, group_id=self.group, member_id=self.id,
                     member_epoch=epoch, subscribed_topic_names=None if epoch else [self.topic])
        self.member_epoch = self.member_epoch if reply.error_code else reply.member_epoch
        return reply

    def fields(self, acks, epoch, names_all):
        batches = {index: [] for index in range(self.partitions * names_all)}
        for (index, offset), kind in sorted(
                (place if isinstance(place, tuple) else (0, place), kind)
                for place, kind in acks.items()):
            batches.setdefault(index, []).append(
                {"first_offset": offset, "last_offset": offset, "acknowledge_types": [kind]})
        epoch = self.epoch if epoch is None else epoch
        self.epoch = epoch + 1
        return {"group_id": self.group, "member_id": self.id, "share_session_epoch": epoch,
                "is_renew_ack": int(RENEW in acks.values()),
                "topics": [{"topic_id": self.topic_id, "partitions": [
                    {"partition_index": index, "acknowledgement_batches": own}
                    for index, own in batches.items()]}]}

    def begin_fetch(self, acks=None, epoch=None, **fields):
        """Returns a function that receives the reply."""
        own = self.fields(acks or {}, epoch, (self.epoch if epoch is None else epoch) == 0)
        return send(self.k, "ShareFetch", 2, **{"max_records": 500, **own, **fields})

    def deliveries(self, reply):
        """Returns {offset: delivery count}; with several partitions, by (partition, offset)."""
        equal(reply.error_code, 0, "the error of a ShareFetch")
        counts = {}
        for p in (p for t in reply.responses for p in t.partitions):
            equal((p.error_code, p.acknowledge_error_code), (0, 0), "the errors of a partition")
            sent = {r.offset: r for r in records_of(p.records, p.partition_index)}
            for a in p.acquired_records:
                for offset in range(a.first_offset, a.last_offset + 1):
                    self.records[p.partition_index, offset] = sent[offset]
                    place = offset if self.partitions == 1 else (p.partition_index, offset)
                    counts[place] = a.delivery_count
        return counts

    def fetch(self, acks=None, **fields):
        return self.deliveries(self.begin_fetch(acks, **fields)())

    def take(self, **fields):
        """Waits for the next deliveries."""
        return wait(lambda: self.fetch(max_wait_ms=500, **fields), 10, "a delivery", 0)

    def acknowledge(self, acks, epoch=None):
        """Returns the first error."""
        reply = call(self.k, "ShareAcknowledge", 2, **self.fields(acks, epoch, False))
        return reply.error_code or next(
            (p.error_code for t in reply.responses for p in t.partitions if p.error_code), 0)

    def settle(self, places, kind=ACCEPT):
        equal(self.acknowledge(dict.fromkeys(places, kind)), 0, "the error of an acknowledgement")
