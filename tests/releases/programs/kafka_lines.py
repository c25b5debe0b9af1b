"""The producers and consumers of kafka_load.py in Python. SIGTERM ends a consumer.
usage: kafka_lines.py FUNCTION BOOTSTRAP TOPIC"""

import signal
import sys
import threading

import confluent_kafka
import kafka

is_stopping = threading.Event()


def pairs():
    return (line.rstrip().split(b":") for line in sys.stdin.buffer)


def confluent_producer(servers, topic):
    producer = confluent_kafka.Producer({"bootstrap.servers": servers, "enable.idempotence": True})
    errors = []
    for key, value in pairs():
        producer.produce(topic, value, key, on_delivery=lambda error, _: errors.append(error))
    producer.flush()
    sys.exit(next(filter(None, errors), 0))


def confluent_consumer(servers, topic):
    consumer = confluent_kafka.Consumer({"bootstrap.servers": servers, "group.id": topic,
                                         "auto.offset.reset": "earliest"})
    consumer.subscribe([topic])
    while not is_stopping.is_set():
        for message in consumer.consume(100, 0.1):
            if message.error():
                sys.exit(message.error())
            print(message.value().decode(), flush=True)
    consumer.close()


def kafka_python_producer(servers, topic):
    producer = kafka.KafkaProducer(bootstrap_servers=servers, enable_idempotence=True)
    for result in [producer.send(topic, value, key) for key, value in pairs()]:
        result.get()
    producer.close()


def kafka_python_consumer(servers, topic):
    consumer = kafka.KafkaConsumer(topic, bootstrap_servers=servers, group_id=topic,
                                   auto_offset_reset="earliest")
    while not is_stopping.is_set():
        for messages in consumer.poll(1000).values():
            print(*(message.value.decode() for message in messages), sep="\n", flush=True)
    consumer.close()


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: is_stopping.set())
    globals()[sys.argv[1]](*sys.argv[2:])
