"""Runs a Python client until it is killed. With a group, it prints the values of the topic.
Otherwise it writes each line of its input as an idempotent producer.

usage: running.py confluent|kafka-python BOOTSTRAP TOPIC [GROUP ASSIGNOR [INSTANCE]]"""

import sys


def confluent(servers, topic, group=None, assignor=None, instance=None):
    import confluent_kafka
    if not group:
        producer = confluent_kafka.Producer({"bootstrap.servers": servers,
                                             "enable.idempotence": True})
        for line in sys.stdin:
            producer.produce(topic, line.strip())
        return
    consumer = confluent_kafka.Consumer({
        "bootstrap.servers": servers, "group.id": group, "group.instance.id": instance,
        "partition.assignment.strategy": assignor})
    consumer.subscribe([topic])
    while True:
        if not (message := consumer.poll()).error():
            print(message.value().decode(), flush=True)


def kafka_python(servers, topic, group=None, assignor=None, instance=None):
    import kafka
    if not group:
        producer = kafka.KafkaProducer(bootstrap_servers=servers)
        for line in sys.stdin:
            producer.send(topic, line.strip().encode())
        return
    settings = {"group_instance_id": instance} if instance else {}
    if assignor != "range":
        from kafka.coordinator.assignors.cooperative_sticky import CooperativeStickyAssignor
        settings["partition_assignment_strategy"] = [CooperativeStickyAssignor]
    for record in kafka.KafkaConsumer(topic, bootstrap_servers=servers, group_id=group, **settings):
        print(record.value.decode(), flush=True)


if __name__ == "__main__":
    {"confluent": confluent, "kafka-python": kafka_python}[sys.argv[1]](*sys.argv[2:])
