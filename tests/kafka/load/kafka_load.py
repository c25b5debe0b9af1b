"""usage: kafka_load.py produce|member BROKERS TOPIC [SETTING=VALUE...]
       kafka_load.py consume BROKERS TOPIC PARTITIONS [SETTING=VALUE...]

The load with librdkafka. Its twins for Java and franz-go have the same arguments and lines, but
franz-go knows only a few settings.

The producer is idempotent. It reads lines `PARTITION KEY VALUE`, and ends when its input has ended
and each record has an answer. The consumer reads its partitions from offset 0, until SIGTERM or an
error. It resets its position only with `auto.offset.reset`. With 0 partitions and a `group.id`, it
subscribes instead, and commits automatically; a TOPIC that begins with ^ is then a pattern.
`member` commits synchronously after each poll, and repeats a failed commit while it owns the
partition. All other settings are the defaults. They print:

    acknowledged KEY PARTITION OFFSET TIME_MS
    failed KEY REASON        the record is not in the log
    unknown KEY REASON       it has timed out
    record KEY PARTITION OFFSET CRC32_OF_THE_VALUE TIME_MS
    error REASON             of the consumer
    truncated REASON         franz-go has gone back to an earlier offset
    assigned PARTITION TIME_MS             before the member fetches the committed offset
    revoked PARTITION TIME_MS              also for a lost one
    committed PARTITION OFFSET TIME_MS     after the acknowledgement

The OFFSET is None if librdkafka concludes the success of a batch from that of the next one.
Only this program has `offsets BROKERS TOPIC GROUP PARTITIONS`, which prints the committed offsets.
"""

import signal
import sys
import threading
import time
import zlib

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition


def say(*words):
    sys.stdout.write(" ".join(map(str, words)) + "\n")
    sys.stdout.flush()


def now_ms():
    return time.time_ns() // 10**6


def say_record(m):
    say("record", m.key().decode(), m.partition(), m.offset(), zlib.crc32(m.value()), now_ms())


def parse(settings):
    return dict(setting.split("=", 1) for setting in settings)


def subscribe(consumer, topic, pending):
    def assigned(_, partitions):
        for p in partitions:
            say("assigned", p.partition, now_ms())

    def revoked(_, partitions):
        for p in partitions:
            say("revoked", p.partition, now_ms())
            pending.pop(p.partition, None)

    consumer.subscribe([topic], on_assign=assigned, on_revoke=revoked)


def answer(error, message):
    key = message.key().decode()
    if not error:
        say("acknowledged", key, message.partition(), message.offset(), now_ms())
    else:
        is_late = error.code() in (KafkaError._MSG_TIMED_OUT, KafkaError.REQUEST_TIMED_OUT)
        say("unknown" if is_late else "failed", key, error)


def produce(brokers, topic, *settings):
    def send():
        for partition, key, value in map(str.split, sys.stdin):
            producer.produce(topic, value, key, int(partition), on_delivery=answer)

    producer = Producer({"bootstrap.servers": brokers, "enable.idempotence": True,
                         **parse(settings)})
    sender = threading.Thread(target=send)
    sender.start()
    while sender.is_alive():
        producer.poll(0.1)
    producer.flush()


def consume(brokers, topic, n_partitions, *settings):
    """The binding demands a group id, also for an assignment by hand."""
    partitions = [TopicPartition(topic, i, 0) for i in range(int(n_partitions))]
    consumer = Consumer({"bootstrap.servers": brokers, "auto.offset.reset": "error",
                         "group.id": "unused", "enable.auto.commit": not partitions,
                         **parse(settings)})
    if partitions:
        consumer.assign(partitions)
    else:
        subscribe(consumer, topic, {})
    is_stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: is_stopping.set())
    while not is_stopping.is_set():
        if (m := consumer.poll(0.1)) is not None:
            if m.error():
                return say("error", m.error())
            say_record(m)
    consumer.close()


def member(brokers, topic, *settings):
    def commit():
        try:
            for p in consumer.commit(offsets=[*pending.values()], asynchronous=False):
                if not p.error:
                    say("committed", p.partition, pending.pop(p.partition).offset, now_ms())
        except KafkaException as error:
            print(error, file=sys.stderr)

    pending = {}
    consumer = Consumer({"bootstrap.servers": brokers, "auto.offset.reset": "earliest",
                         "enable.auto.commit": False, **parse(settings)})
    subscribe(consumer, topic, pending)
    while True:
        while (m := consumer.poll(0)) is not None:
            if m.error():
                return say("error", m.error())
            say_record(m)
            pending[m.partition()] = TopicPartition(topic, m.partition(), m.offset() + 1)
        if pending:
            commit()
        time.sleep(0.05)


def offsets(brokers, topic, group, n_partitions):
    consumer = Consumer({"bootstrap.servers": brokers, "group.id": group})
    partitions = [TopicPartition(topic, i) for i in range(int(n_partitions))]
    say(*(p.offset for p in consumer.committed(partitions)))


{f.__name__: f for f in (produce, consume, member, offsets)}[sys.argv[1]](*sys.argv[2:])
