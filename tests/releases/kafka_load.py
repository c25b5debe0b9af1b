"""Keeps real clients of Kafka running while a test replaces members.

A client is a function that returns two commands for a topic. The first is an idempotent producer of
the lines KEY:VALUE on its input. The second prints those values as the only member of a group that
has the name of the topic."""

import contextlib
import pathlib
import subprocess
import threading

import clients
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


def in_python(library, c, topic):
    return [[*clients.python(), PROGRAMS / "kafka_lines.py", f"{library}_{role}", bootstrap(c),
             topic] for role in ("producer", "consumer")]


def confluent(c, topic):
    return in_python("confluent", c, topic)


def kafka_python(c, topic):
    return in_python("kafka_python", c, topic)


def java(c, topic):
    def tool(name, *args):
        return [*clients.java(), f"org.apache.kafka.tools.{name}", "--bootstrap-server",
                bootstrap(c), "--topic", topic, *args]

    return (tool("ConsoleProducer", "--reader-property", "parse.key=true", "--reader-property",
                 "key.separator=:", "--command-property", "enable.idempotence=true",
                 "--command-property", "retries=100000", "--command-property", "linger.ms=5"),
            tool("consumer.ConsoleConsumer", "--group", topic, "--from-beginning"))


CURRENT_CLIENTS = [confluent, kafka_python, java]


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


@contextlib.contextmanager
def kafka_clients(c, kinds):
    """Yields a function that waits until each consumer has new records. Afterwards the topics and
    the consumers must have each record once, and those of a key in their order."""
    flows, is_stopping = [Flow(c, kind) for kind in kinds], threading.Event()
    feeders = [threading.Thread(target=f.feed, args=[is_stopping], daemon=True) for f in flows]

    def await_progress():
        for flow, count in [(flow, flow.n_sent + 1) for flow in flows]:
            flow.await_records(count)

    for feeder in feeders:
        feeder.start()
    try:
        yield await_progress
        await_progress()
    finally:
        is_stopping.set()
    for flow in flows:
        flow.finish()
