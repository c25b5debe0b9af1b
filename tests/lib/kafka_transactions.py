"""A transactional producer and a reader of committed records, on a Connection of kafka_wire.py."""

import collections

from harness import equal
from kafka_epochs import one
from kafka_messages import call
from kafka_wire import Record, batch, records_of

LOADING, NOT_OPEN, UNKNOWN_ID, BAD_TIMEOUT, CONCURRENT = 14, 48, 49, 50, 51
UNSTABLE, PRODUCER_FENCED = 88, 90
TRANSACTIONAL = 16  # an attribute of a batch
FILLER_KEY = b"\0\0\0\1"


class Producer:
    """Methods whose names begin with try_ return the error code, and the others must succeed.
    Without `modern`, it sends the requests from before KIP-890. Replace `k` after an election."""

    end_version = 3  # without `modern`

    def __init__(self, k, name="t", modern=True, timeout_ms=3_600_000):
        self.k, self.name, self.modern, self.timeout_ms = k, name, modern, timeout_ms
        self.pair, self.sequences = (-1, -1), collections.Counter()

    def call(self, api, version, **fields):
        return call(self.k, api, version, transactional_id=self.name, producer_id=self.pair[0],
                    producer_epoch=self.pair[1], **fields)

    def take_pair(self, reply):
        if not reply.error_code:
            self.pair = reply.producer_id, reply.producer_epoch
            self.sequences = collections.Counter()
        return reply.error_code

    def try_init(self):
        return self.take_pair(self.call("InitProducerId", 5,
                                        transaction_timeout_ms=self.timeout_ms))

    def try_add(self, topic, partition=0):
        reply = self.call("AddPartitionsToTxn", 3,
                          topics=[{"name": topic, "partitions": [partition]}])
        return reply.results_by_topic[0].partitions[0].error_code

    def try_produce(self, topic, records, partition=0, codec=0):
        """`records` may also be words such as key=value, or only a key for a tombstone."""
        if isinstance(records, str):
            records = [Record(key, value or None) for word in records.encode().split()
                       for key, _, value in [word.partition(b"=")]]
        data = batch(records, codec, TRANSACTIONAL,
                     producer=(*self.pair, self.sequences[topic, partition]))
        reply = call(self.k, "Produce", 12 if self.modern else 10, transactional_id=self.name,
                     acks=-1, topic_data=one(topic, partition_index=partition, records=data))
        error = reply.responses[0].partitions[0].error_code
        self.sequences[topic, partition] += 0 if error else len(records)
        return error

    def try_offset(self, group, topic, offset, **member):
        reply = self.call("TxnOffsetCommit", 5 if self.modern else 3, group_id=group, **member,
                          topics=one(topic, committed_offset=offset))
        return reply.topics[0].partitions[0].error_code

    def try_end(self, commits):
        reply = self.call("EndTxn", 5 if self.modern else self.end_version,
                          committed=int(commits))
        return self.take_pair(reply) if self.modern else reply.error_code

    def must(self, error):
        equal(error, 0, f"the error of the producer {self.name}")
        return self

    def init(self):
        return self.must(self.try_init())

    def write(self, topic, records, partition=0, codec=0):
        if not self.modern:
            self.must(self.try_add(topic, partition))
        return self.must(self.try_produce(topic, records, partition, codec))

    def offset(self, group, topic, offset):
        if not self.modern:
            self.must(self.call("AddOffsetsToTxn", 3, group_id=group).error_code)
        return self.must(self.try_offset(group, topic, offset))

    def commit(self):
        return self.must(self.try_end(True))

    def abort(self):
        return self.must(self.try_end(False))


def read_isolated(k, topic, partition=0, committed=True, offset=0):
    """Returns the records up to the stable offset, or else up to the end."""
    records = []
    while True:
        got = call(k, "Fetch", 12, replica_id=-1, isolation_level=int(committed), topics=one(
            topic, partition_index=partition, fetch_offset=offset,
            partition_max_bytes=1 << 20)).responses[0].partitions[0]
        equal(got.error_code, 0, f"the error at offset {offset} of {topic}")
        if offset >= (got.last_stable_offset if committed else got.high_watermark):
            equal(got.records, b"", "the records after the end")
            return records
        more = [r for r in records_of(got.records, partition) if r.offset >= offset]
        records += [r for r in more if r.key != FILLER_KEY]
        offset = more[-1].offset + 1 if more else offset


def stable_offset(k, group, topic):
    """Returns the error and the offset of a group, with RequireStable."""
    (found,) = call(k, "OffsetFetch", 7, group_id=group, require_stable=1,
                    topics=[{"name": topic, "partitions": [0]}]).topics[0].partitions
    return found.error_code, found.committed_offset
