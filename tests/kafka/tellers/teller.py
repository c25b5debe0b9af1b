"""teller.py CLIENT BROKERS GROUP ID: books transfers, with librdkafka or kafka-python. The other
programs of this directory do the same, without the first argument.

A teller reads the topic GROUP as a member of that group. A transaction writes a few transfers
to `debits` and to `credits`, with their keys and partitions, and commits their offsets. Its values
are a random ATTEMPT. Every fourth transaction aborts. The lines of the output are:

    committing ATTEMPT
    committed ATTEMPT
    error TEXT              the teller then starts new clients with the same transactional ID
"""

import contextlib
import itertools
import logging
import os
import signal
import sys
import time

CLIENT, BROKERS, GROUP, ID = sys.argv[1:]
COMMON = {"bootstrap_servers": BROKERS, "client_id": ID, "reconnect_backoff_max_ms": 1000}
PRODUCER = COMMON | {"transactional_id": ID, "transaction_timeout_ms": 10_000}
CONSUMER = COMMON | {"group_id": GROUP, "auto_offset_reset": "earliest",
                     "isolation_level": "read_committed", "enable_auto_commit": False,
                     "session_timeout_ms": 6000, "heartbeat_interval_ms": 400}


class Librdkafka:
    def __init__(self):
        import confluent_kafka as k
        self.k, self.error = k, k.KafkaException
        self.producer, self.consumer = (
            kind({name.replace("_", "."): value for name, value in settings.items()})
            for kind, settings in ((k.Producer, PRODUCER), (k.Consumer, CONSUMER)))
        self.send, self.polled = self.producer.produce, []

    def subscribe(self, topics):
        self.consumer.subscribe(topics, on_revoke=lambda *_: self.polled.clear())

    def poll(self):
        """consume() could return records from before a rebalance within the same call."""
        self.polled = []
        while len(self.polled) < 10 and (
                m := self.consumer.poll(0 if self.polled else 1)) is not None:
            if m.error():
                raise self.error(m.error())
            self.polled.append((m.key(), m.partition(), m.offset()))
        return self.polled

    def send_offsets(self, offsets):
        self.producer.send_offsets_to_transaction(
            [self.k.TopicPartition(GROUP, *pair) for pair in offsets.items()],
            self.consumer.consumer_group_metadata())

    def close(self):
        self.consumer.close()


class KafkaPython:
    """This client drops a transactional request if it cannot connect to its coordinator, and then
    waits for the reply forever. So an alarm ends a transaction that takes too long."""

    def __init__(self):
        import kafka as k
        self.k, self.error = k, k.errors.KafkaError
        self.producer = k.KafkaProducer(**PRODUCER)
        self.consumer = k.KafkaConsumer(**CONSUMER, metadata_max_age_ms=10_000)
        self.send, self.subscribe = self.producer.send, self.consumer.subscribe
        logging.basicConfig()
        signal.signal(signal.SIGALRM, self.give_up)

    def give_up(self, *_):
        raise self.error("no reply")

    def poll(self):
        signal.alarm(15)
        return [(m.key, m.partition, m.offset)
                for records in self.consumer.poll(1000, 5).values() for m in records]

    def send_offsets(self, offsets):
        self.producer.send_offsets_to_transaction(
            {self.k.TopicPartition(GROUP, p): self.k.OffsetAndMetadata(n, "", -1)
             for p, n in offsets.items()}, self.consumer.group_metadata())

    def close(self):
        signal.alarm(0)
        self.consumer.close()
        self.producer.close(1)


def book(client):
    producer, transfers = client.producer, []
    producer.init_transactions()
    client.subscribe([GROUP])
    for turn in itertools.count():
        while not transfers:
            transfers = client.poll()
        attempt = os.urandom(8).hex()
        producer.begin_transaction()
        for topic, (key, partition, _) in itertools.product(("debits", "credits"), transfers):
            client.send(topic, attempt.encode(), key, partition=partition)
        producer.flush()
        client.send_offsets({partition: offset + 1 for _, partition, offset in transfers})
        if turn % 4 == 1:
            producer.abort_transaction()
            continue
        print("committing", attempt, flush=True)
        producer.commit_transaction()
        print("committed", attempt, flush=True)
        transfers = []


def main():
    while True:
        client = {"librdkafka": Librdkafka, "kafka-python": KafkaPython}[CLIENT]()
        try:
            book(client)
        except client.error as error:
            print("error", repr(error), flush=True)
        with contextlib.suppress(client.error):
            client.close()
        time.sleep(0.5)


main()
