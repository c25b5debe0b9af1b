"""A member of a group of KIP-848, on a Connection of kafka_wire.py."""

from harness import equal, sound, wait
from kafka_groups import LONG_MS
from kafka_messages import call

FENCED_EPOCH, UNRELEASED_INSTANCE, UNSUPPORTED_ASSIGNOR, STALE_EPOCH = range(110, 114)
INVALID_PATTERN = 128


def described(k, group, **fields):
    return call(k, "ConsumerGroupDescribe", 1, group_ids=[group], **fields).groups[0]


class Consumer:
    """Takes each assignment at once, and confirms it with its next heartbeat. Its methods return
    the error code. `fields` belong to the heartbeat with which it joins."""

    def __init__(self, k, group, member, topics=(), instance=None, **fields):
        self.k, self.group, self.id, self.instance = k, group, member, instance
        self.fields = {"subscribed_topic_names": list(topics), "rebalance_timeout_ms": LONG_MS,
                       **fields}
        self.epoch, self.assigned, self.reply = 0, [], None

    def send(self, **fields):
        """Sends a heartbeat, and ignores its result."""
        self.reply = call(self.k, "ConsumerGroupHeartbeat", 1, **{
            "group_id": self.group, "member_id": self.id, "member_epoch": self.epoch,
            "instance_id": self.instance, "topic_partitions": self.assigned,
            **({"rebalance_timeout_ms": -1} if self.epoch else self.fields), **fields})
        return self.reply.error_code

    def beat(self, **fields):
        if not self.send(**fields):
            self.epoch = self.reply.member_epoch
        if self.reply.assignment is not None:
            self.assigned = self.reply.assignment.topic_partitions
        return self.reply.error_code

    def join(self):
        self.epoch, self.assigned = 0, []
        return self.beat()

    def owned(self):
        """Returns the pairs of a topic's id and a partition."""
        return {(t.topic_id, p) for t in self.assigned for p in t.partitions}

    def commit(self, topic, partition, offset, epoch=None):
        partitions = [{"partition_index": partition, "committed_offset": offset}]
        return call(self.k, "OffsetCommit", 9, group_id=self.group, member_id=self.id,
                    generation_id_or_member_epoch=epoch or self.epoch,
                    topics=[{"name": topic, "partitions": partitions}]
                    ).topics[0].partitions[0].error_code


def settle(*members):
    """Sends heartbeats until the group is stable. Returns each member's number of partitions."""
    def is_stable():
        for m in members:
            equal(m.beat(), 0, f"the heartbeat of {m.id}")
            sound(not any(m.owned() & other.owned() for other in members if other is not m),
                  f"a partition of {m.id} has two owners")
        return described(members[0].k, members[0].group).group_state == "Stable"

    wait(is_stable, 20, "a stable group", 0)
    return [len(m.owned()) for m in members]
