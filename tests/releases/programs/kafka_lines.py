"""The producer and consumer of kafka_load.py with kafka-python. SIGTERM ends the consumer.
usage: kafka_lines.py FUNCTION BOOTSTRAP TOPIC"""

import signal
import sys
import threading

import kafka

is_stopping = threading.Event()


def pairs():
    return (line.rstrip().split(b":") for line in sys.stdin.buffer)


def kafka_python_producer(servers, topic):
    producer = kafka.KafkaProducer(bootstrap_servers=servers, enable_idempotence=True)
    for result in [producer.send(topic, value, key) for key, value in pairs()]:
        result.get()
    producer.close()


def kafka_python_consumer(servers, topic):
    """KafkaPython.read in tests/kafka/drivers.py explains the age of the metadata."""
    consumer = kafka.KafkaConsumer(topic, bootstrap_servers=servers, group_id=topic,
                                   auto_offset_reset="earliest", metadata_max_age_ms=10_000)
    while not is_stopping.is_set():
        for messages in consumer.poll(1000).values():
            print(*(message.value.decode() for message in messages), sep="\n", flush=True)
    consumer.close()


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: is_stopping.set())
    globals()[sys.argv[1]](*sys.argv[2:])
