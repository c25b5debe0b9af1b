"""Keeps real clients of Kafka running while a test replaces members.

A client is a function that returns two commands for a topic. The first is an idempotent producer of
the lines KEY:VALUE on its input. The second prints those values as the only member of a group that
has the name of the topic."""

import contextlib
import pathlib
import subprocess

import clients
from flows import flowing
from harness import Loss, becomes, check, equal, spawn, wait
from kafka_clusters import bootstrap, connect, kcat_command
from kafka_groups import Group
from kafka_wire import WAIT_S
from topics import LOAD
from versions import PROGRAMS

PARTITIONS, KEYS = 3, 16


def kcat(c, topic):
    def command(settings, *args):
        settings += " reconnect.backoff.max.ms=200"
        return kcat_command(c, "-E", *(f"-X{s}" for s in settings.split()), *args)

    return (command("enable.idempotence=true", "-P", "-K:", "-t", topic),
            command("auto.offset.reset=earliest auto.commit.interval.ms=100 "
                    "fetch.error.backoff.ms=50", "-u", "-G", topic, topic))


def kafka_python(c, topic):
    return [[*clients.python(), PROGRAMS / "kafka_lines.py", f"kafka_python_{role}", bootstrap(c),
             topic] for role in ("producer", "consumer")]


class Flow:
    """The numbers from 0 on, on their way from a producer through a topic to a consumer."""

    def __init__(self, c, client):
        self.c, self.topic, self.n_sent = c, f"{LOAD}-{client.__name__}", 0
        producer, consumer = client(c, self.topic)
        connect(c).create(self.topic, PARTITIONS)
        self.path = pathlib.Path(c.test.dir, f"{self.topic}.out")
        with open(self.path, "wb") as out, open(self.path.with_suffix(".log"), "ab") as log:
            self.producer = spawn(producer, stdin=subprocess.PIPE, stdout=log, stderr=log,
                                  bufsize=0)
            self.consumer = spawn(consumer, stdin=subprocess.DEVNULL, stdout=out, stderr=log)

    def feed(self, is_stopping):
        """The lines are long, because kcat waits until its input fills a buffer."""
        with contextlib.suppress(BrokenPipeError), self.producer.stdin as pipe:
            while not is_stopping.wait(0.01):
                pipe.write(b"%d:%100d\n" % (self.n_sent % KEYS, self.n_sent))
                self.n_sent += 1

    def received(self):
        return [int(line) for line in self.path.read_bytes().split(b"\n")[:-1]]

    def await_records(self, count):
        def have_arrived():
            check(not self.producer.poll() and self.consumer.poll() is None,
                  f"a client has ended: see {self.topic}.log")
            return len(self.received()) >= count

        wait(have_arrived, 60, f"the consumer of {self.topic} has {count} records", error=Loss)

    def await_progress(self):
        self.await_records(self.n_sent + 1)

    def finish(self):
        def by_key(numbers):
            return sorted(numbers, key=lambda n: n % KEYS)

        def committed():
            return sum(p[0] for p in Group(connect(self.c), self.topic).fetch()[1].values())

        equal(self.producer.wait(6 * WAIT_S), 0, f"the exit status of the producer of {self.topic}")
        self.await_records(self.n_sent)
        k, wanted = connect(self.c), by_key(range(self.n_sent))
        stored = [int(r.value) for p in range(PARTITIONS) for r in k.read(self.topic, 0, p)]
        equal(by_key(stored), wanted, f"the records of {self.topic}")
        self.consumer.terminate()
        self.consumer.wait(6 * WAIT_S)
        equal(by_key(self.received()), wanted, f"the records of the consumer of {self.topic}")
        becomes(committed, self.n_sent, 20, f"the offsets of the group {self.topic}")


def kafka_clients(c, kinds, others=()):
    """Runs these clients, and other flows. Afterwards the topics and the consumers must have each
    record once, and those of a key in their order."""
    return flowing([*(Flow(c, kind) for kind in kinds), *others])
