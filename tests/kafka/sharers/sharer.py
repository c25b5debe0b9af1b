"""sharer.py BROKERS GROUP TOPIC MODE: consumes in a share group with librdkafka, until its input
ends. The other programs of this directory do the same.

With the MODE `implicit`, each poll accepts the records of the previous one. With `explicit`, the
consumer commits after each poll, and treats a record according to a word in its key:

    release     releases its first delivery, and accepts the next one
    reject      rejects it
    renew       renews its lock for 5 s, and accepts it. librdkafka has no renewals

It accepts all other records. The lines of the output are:

    record KEY DELIVERY_COUNT
    confirmed KEY TIME_MS       the cluster has confirmed an explicit acceptance or rejection
    error TEXT
"""

import select
import sys
import time

from confluent_kafka import AcknowledgeType, KafkaException, ShareConsumer

BROKERS, GROUP, TOPIC, MODE = sys.argv[1:]


def treatment(message):
    if b"release" in message.key() and message.delivery_count() == 1:
        return AcknowledgeType.RELEASE
    return AcknowledgeType.REJECT if b"reject" in message.key() else AcknowledgeType.ACCEPT


def work(consumer):
    messages = []
    for m in consumer.poll(0.2):
        if m.error():
            print("error", m.error())
        else:
            print("record", m.key().decode(), m.delivery_count())
            messages.append(m)
    if MODE == "implicit" or not messages:
        return
    for m in messages:
        consumer.acknowledge(m, treatment(m))
    errors = {place.partition: error for place, error in consumer.commit_sync().items()}
    for m in messages:
        if error := errors[m.partition()]:
            print("error", error)
        elif treatment(m) != AcknowledgeType.RELEASE:
            print("confirmed", m.key().decode(), time.time_ns() // 10**6)


def main():
    sys.stdout.reconfigure(line_buffering=True)
    with ShareConsumer({"bootstrap.servers": BROKERS, "group.id": GROUP, "client.id": "librdkafka",
                        "share.acknowledgement.mode": MODE}) as consumer:
        consumer.subscribe([TOPIC])
        while not select.select([sys.stdin], [], [], 0)[0]:
            try:
                work(consumer)
            except KafkaException as error:
                print("error", error)


main()
