"""Requests about the leader epoch of one partition, on a Connection of kafka_wire.py."""

from kafka_messages import call

FENCED_EPOCH, UNKNOWN_EPOCH = 74, 75


def one(topic, **partition):
    return [{"name": topic, "partitions": [partition]}]


def leader_epoch(k, topic, partition=0):
    reply = call(k, "Metadata", 8, topics=[{"name": topic}], allow_auto_topic_creation=0)
    return reply.topics[0].partitions[partition].leader_epoch


def epoch_end(k, topic, epoch, **more):
    """Returns the error, and the offset up to which the records of that epoch are unchanged."""
    reply = call(k, "OffsetForLeaderEpoch", 4, topics=one(topic, leader_epoch=epoch, **more))
    return reply.topics[0].partitions[0].error_code, reply.topics[0].partitions[0].end_offset
