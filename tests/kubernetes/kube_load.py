"""Keeps clients of both protocols running, and accounts for their records."""

import contextlib
import sys

from confluent_kafka.admin import AdminClient, NewTopic
from documents import ROOT
from flows import Flow, Program, flowing
from harness import Appender, Loss, check_once, equal, wait

INSIDE = ",".join(f"replog-{n}.replog.default.svc:9092" for n in (1, 2, 3))
OUTSIDE = ",".join(f"kafka.example.com:3009{n}" for n in (1, 2, 3))


class KafkaFlow(Flow):
    """A producer and a member of a group, with the certificate `user`. `host` is a command that
    enters their network."""

    def __init__(self, t, topic, brokers, user, host=()):
        def start(name, role, *args):
            return Program(t, f"{topic}-{name}", [
                *host, sys.executable, f"{ROOT}/tests/kafka/load/kafka_load.py", role, brokers,
                topic, *args, *map("=".join, tls.items())])

        tls = {"security.protocol": "SSL", "ssl.ca.location": "certs/ca.crt",
               "ssl.certificate.location": f"certs/{user}.crt",
               "ssl.key.location": f"certs/{user}.key"}
        admin = AdminClient({"bootstrap.servers": INSIDE, **tls})
        admin.create_topics([NewTopic(topic, self.PARTITIONS)])[topic].result()
        equal({broker.port for broker in admin.list_topics(timeout=60).brokers.values()}, {9092},
              "the ports that a client within Kubernetes learns")
        self.start, self.keys, self.received = start, [], {}
        self.producer = start("producer", "produce", "linger.ms=200")
        self.member = start("member", "consume", "0", f"group.id={topic}",
                            "auto.offset.reset=earliest")

    def read(self, consumer, count):
        """Waits for the first `count` keys. Returns all records as (key, partition, offset)."""
        records = self.received.setdefault(consumer, [])

        def have_arrived():
            records.extend(tuple(line[1:4]) for line in consumer.new_lines() if line[0] == "record")
            return {int(r[0]) for r in records} >= {*range(count)}

        wait(have_arrived, 75, f"{consumer.name} reads {count} records", 0.5, Loss)
        return sorted(records, key=lambda r: int(r[0]))

    def await_progress(self):
        self.read(self.member, len(self.keys) + self.PARTITIONS)

    def finish(self):
        equal(self.producer.process.wait(300), 0, f"the status of {self.producer.name}")
        equal(sorted(line[:2] for line in self.producer.new_lines()),
              sorted(["acknowledged", key] for key in self.keys), "the answers to the producer")
        wanted = [(key, str(n % self.PARTITIONS), str(n // self.PARTITIONS))
                  for n, key in enumerate(self.keys)]
        audit = self.start("audit", "consume", str(self.PARTITIONS), "group.id=shop-audit")
        for consumer in (self.member, audit):
            equal(self.read(consumer, len(wanted)), wanted, f"the records of {consumer.name}")
            consumer.process.kill()


@contextlib.contextmanager
def load(c, *flows):
    """Yields a function that waits until each client has made progress."""
    def await_progress():
        count = len(appender.sent) // appender.batch
        wait(lambda: len(appender.acknowledged()) > count, 75, "appends go on", 0.5)
        await_kafka()

    appender = Appender(c, pause_s=0.2, call_ms=300000)
    with appender.feeding(), flowing(flows) as await_kafka:
        await_progress()
        yield await_progress
    check_once(c, appender, appender.finish())
    c.cli("verify").ok()
