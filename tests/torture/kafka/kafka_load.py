"""usage: kafka_load.py produce BROKERS TOPIC | consume BROKERS TOPIC PARTITIONS

The load with librdkafka. Its twins for Java and franz-go have the same arguments and lines.

The producer is idempotent. It reads lines `PARTITION KEY VALUE`, and ends when its input has ended
and each record has an answer. The consumer reads all partitions from offset 0, until it is killed
or has an error. It never resets its position. All other settings are the defaults. They print:

    acknowledged KEY PARTITION OFFSET TIME_MS
    failed KEY REASON        the record is not in the log
    unknown KEY REASON       it has timed out
    record KEY PARTITION OFFSET CRC32_OF_THE_VALUE
    error REASON             of the consumer

The OFFSET is None if librdkafka concludes the success of a batch from that of the next one.
"""

import sys
import threading
import time
import zlib

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition


def say(*words):
    sys.stdout.write(" ".join(map(str, words)) + "\n")
    sys.stdout.flush()


def answer(error, message):
    key = message.key().decode()
    if not error:
        say("acknowledged", key, message.partition(), message.offset(), time.time_ns() // 10**6)
    else:
        is_late = error.code() in (KafkaError._MSG_TIMED_OUT, KafkaError.REQUEST_TIMED_OUT)
        say("unknown" if is_late else "failed", key, error)


def produce(brokers, topic):
    def send():
        for partition, key, value in map(str.split, sys.stdin):
            producer.produce(topic, value, key, int(partition), on_delivery=answer)

    producer = Producer({"bootstrap.servers": brokers, "enable.idempotence": True})
    sender = threading.Thread(target=send)
    sender.start()
    while sender.is_alive():
        producer.poll(0.1)
    producer.flush()


def consume(brokers, topic, n_partitions):
    """The binding demands a group id, also for an assignment by hand."""
    consumer = Consumer({"bootstrap.servers": brokers, "auto.offset.reset": "error",
                         "group.id": "unused", "enable.auto.commit": False})
    consumer.assign([TopicPartition(topic, i, 0) for i in range(int(n_partitions))])
    while not (m := consumer.poll()).error():
        say("record", m.key().decode(), m.partition(), m.offset(), zlib.crc32(m.value()))
    say("error", m.error())


{"produce": produce, "consume": consume}[sys.argv[1]](*sys.argv[2:])
