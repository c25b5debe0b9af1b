"""Gives Kafka's clients one interface. `write` returns its records with their acknowledged offsets,
and `read` returns the first `count` records of a topic. With a `group`, it commits their offsets.
Further keywords are settings of a client. All others keep their defaults, except that readers begin
at the first record. A client with a `Login` uses TLS and a password."""

import base64
import itertools
import json
import logging.handlers
import pathlib
import queue
import subprocess
import uuid
from typing import NamedTuple

import clients
from harness import Failure, Loss, check, equal, spawn, wait
from kafka_clusters import bootstrap, kafka_cluster, kcat
from kafka_wire import CODECS, WAIT_S, Record, dotted

LIMIT_S = 3 * WAIT_S


class Login(NamedTuple):
    mechanism: str
    user: str
    password: str
    ca: str | None  # the file of the authority; None: without TLS

    @property
    def protocol(self):
        return "SASL_SSL" if self.ca else "SASL_PLAINTEXT"

    def for_java(self):
        module = "plain.Plain" if self.mechanism == "PLAIN" else "scram.Scram"
        return {"security_protocol": self.protocol, "sasl_mechanism": self.mechanism,
                "sasl_jaas_config": f"org.apache.kafka.common.security.{module}LoginModule "
                f'required username="{self.user}" password="{self.password}";',
                **({"ssl_truststore_type": "PEM", "ssl_truststore_location": self.ca}
                   if self.ca else {})}

    def for_librdkafka(self):
        return {"security_protocol": self.protocol, "sasl_mechanism": self.mechanism,
                "sasl_username": self.user, "sasl_password": self.password,
                **({"ssl_ca_location": self.ca} if self.ca else {})}

    def for_kafka_python(self):
        return {"security_protocol": self.protocol, "sasl_mechanism": self.mechanism,
                "sasl_plain_username": self.user, "sasl_plain_password": self.password,
                "ssl_cafile": self.ca}


class Client:
    codecs = CODECS

    def __init__(self, c, login=None):
        self.c, self.login = c, login

    def can_write(self, record):
        return True

    def try_login(self, topic):
        """Raises the error with which the client reports a refused login."""
        self.write(topic, [Record(None, b"value")])


class Confluent(Client):
    """The reference: it reads what other clients write, and writes what they read."""

    def __init__(self, c, login=None):
        super().__init__(c, login)
        self.module = clients.module("confluent_kafka")
        self.admin = clients.module("confluent_kafka.admin").AdminClient(self.options())

    def options(self, **settings):
        settings |= self.login.for_librdkafka() if self.login else {}
        return {"bootstrap.servers": bootstrap(self.c),
                **{name if callable(value) else name.replace("_", "."): value
                   for name, value in settings.items() if value is not None}}

    def try_login(self, topic):
        """This client repeats a refused login for ever, and only calls `error_cb`."""
        errors = []
        producer = self.producer(error_cb=errors.append)
        wait(lambda: producer.poll(0.1) and errors, LIMIT_S, "an error")
        raise self.module.KafkaException(errors[0])

    def refusal(self, action):
        """Returns the name of the error that action() raises."""
        try:
            action()
        except self.module.KafkaException as e:
            return e.args[0].name()
        raise Loss("the request was not refused")

    def create(self, topic, partitions=1, **settings):
        new = self.module.admin.NewTopic(topic, partitions, config=dict(dotted(settings)))
        self.admin.create_topics([new])[topic].result()
        return topic

    def committed(self, group):
        """Returns the offsets of a group, in the order of their topics and partitions."""
        asked = self.admin.list_consumer_group_offsets(
            [self.module.ConsumerGroupTopicPartitions(group)])[group].result().topic_partitions
        return [p.offset for p in sorted(asked, key=lambda p: (p.topic, p.partition))]

    def partitions(self, topic):
        found = self.admin.list_topics(timeout=LIMIT_S).topics
        return [self.module.TopicPartition(topic, p)
                for p in sorted(found[topic].partitions if topic in found else ())]

    def ends(self, topic):
        places, latest = self.partitions(topic), self.module.admin.OffsetSpec.latest()
        asked = self.admin.list_offsets(dict.fromkeys(places, latest))
        return [asked[place].result().offset for place in places]

    def producer(self, **settings):
        return self.module.Producer(self.options(**settings))

    def write(self, topic, records, codec=None, producer=None, **settings):
        if producer is None:
            producer = self.producer(compression_type=codec, **settings)
        producer.list_topics(topic, LIMIT_S)  # or the first batch may be smaller
        reports = {}
        for i, r in enumerate(records):
            producer.produce(
                topic, r.value, r.key, r.partition, timestamp=r.time, headers=list(r.headers),
                on_delivery=lambda error, m, i=i: reports.update({i: error or m.offset()}))
        if producer.flush(LIMIT_S):
            raise Failure("records were not acknowledged in time")
        for report in reports.values():
            if isinstance(report, self.module.KafkaError):
                raise self.module.KafkaException(report)
        return [r._replace(offset=reports[i]) for i, r in enumerate(records)]

    def consumer(self, topic, start=None, **settings):
        consumer = self.module.Consumer(self.options(
            group_id="unused", enable_auto_commit=False, check_crcs=True, **settings))
        start = self.module.OFFSET_BEGINNING if start is None else start
        consumer.assign([self.module.TopicPartition(topic, place.partition, start)
                         for place in self.partitions(topic)])
        return consumer

    def member(self, topic, group, callbacks=(), **settings):
        consumer = self.module.Consumer(self.options(
            group_id=group, auto_offset_reset="earliest", **settings))
        consumer.subscribe([topic], **dict(callbacks))
        return consumer

    def poll(self, consumer, count=1):
        messages = consumer.consume(count, 0.1)
        for error in filter(None, (m.error() for m in messages)):
            raise self.module.KafkaException(error)
        return [Record(m.key(), m.value(), tuple(m.headers() or ()), m.timestamp()[1], m.offset(),
                       m.partition()) for m in messages]

    def take(self, consumer, count):
        records = []
        wait(lambda: records.extend(self.poll(consumer, count - len(records)))
             or len(records) == count, 30, f"{count} records", 0, Loss)
        return records

    def read(self, topic, count, group=None, **settings):
        consumer = self.member(topic, group) if group else self.consumer(topic, **settings)
        try:
            return self.take(consumer, count)
        finally:
            consumer.close()


class KafkaPython(Client):
    def can_write(self, record):
        return record[:2] != (None, None) and all(v is not None for _, v in record.headers)

    def options(self):
        return {"bootstrap_servers": bootstrap(self.c),
                **(self.login.for_kafka_python() if self.login else {})}

    def try_login(self, topic):
        """This client repeats a refused first login until a timeout. Only its log has the cause."""
        lines = queue.SimpleQueue()
        logging.getLogger("kafka").addHandler(logging.handlers.QueueHandler(lines))
        try:
            self.write(topic, [Record(None, b"value")], bootstrap_timeout_ms=3000)
        except clients.module("kafka.errors").KafkaTimeoutError:
            raise Failure(" ".join(lines.get().message for _ in range(lines.qsize()))) from None

    def write(self, topic, records, codec=None, **settings):
        producer = clients.module("kafka").KafkaProducer(
            compression_type=codec, **self.options(), **settings)
        sent = [producer.send(topic, r.value, r.key, list(r.headers), r.partition, r.time)
                for r in records]
        written = [r._replace(offset=s.get(LIMIT_S).offset) for r, s in zip(records, sent)]
        producer.close()
        return written

    def read(self, topic, count, group=None, **settings):
        # If this client subscribes while its first Metadata is in flight, it asks for the topic
        # only at the next refresh.
        settings.setdefault("metadata_max_age_ms", 10_000)
        consumer = clients.module("kafka").KafkaConsumer(
            topic, auto_offset_reset="earliest", consumer_timeout_ms=LIMIT_S * 1000,
            group_id=group, **self.options(), **settings)
        records = [Record(m.key, m.value, tuple(m.headers), m.timestamp, m.offset, m.partition)
                   for m in itertools.islice(consumer, count)]
        consumer.close()
        return records


class Program(Client):
    """A client in another language. Its `command` reads a job, and prints records, as JSON."""

    def run(self, topic, **job):
        job = {"Bootstrap": bootstrap(self.c).split(","), "Topic": topic,
               "Login": self.login and self.login._asdict(),
               **{name.title(): value for name, value in job.items()}}
        text = json.dumps(job, default=lambda value: base64.b64encode(value).decode())
        return self.c.test.run(*self.command(), stdin=text.encode())

    def call(self, topic, **job):
        def data(text):
            return None if text is None else base64.b64decode(text)

        return [Record(data(r["Key"]), data(r["Value"]),
                       tuple((h["Key"], data(h["Value"])) for h in r["Headers"] or ()),
                       r["Timestamp"], r["Offset"], r["Partition"])
                for r in self.run(topic, **job).ok().json[0]]

    def write(self, topic, records, **job):
        return self.call(topic, **job, records=[
            {"Key": r.key, "Value": r.value, "Timestamp": r.time, "Partition": r.partition,
             "Headers": [{"Key": name, "Value": value} for name, value in r.headers]}
            for r in records])

    def read(self, topic, count, **job):
        return self.call(topic, count=count, **job)


class Franz(Program):
    def try_login(self, topic):
        """A producer of this client repeats a refused login for ever."""
        self.run(topic, ping=True).ok()

    def command(self):
        return clients.franz(clients.HERE / "driver.go")


class Sarama(Program):
    """Transfers only values and their places, and reads only in a group."""

    def command(self):
        return clients.franz(clients.HERE / "sarama.go")


class KafkaJS(Program):
    codecs = ("gzip",)

    def can_write(self, record):
        return record.value not in (b"interleaved", b"null")

    def command(self):
        return clients.kafkajs(clients.HERE / "driver.cjs")


class Tool(Client):
    """A program for lines of text. It needs a login, transfers only values, and reads only in a
    group. `write` returns nothing."""

    def write(self, topic, records):
        result = self.produce(topic, text_of(records)).ok()
        check(b"Exception" not in result.err, str(result))  # Java's status is still 0

    def read(self, topic, count, group):
        result = self.consume(topic, count, group).ok()
        check(len(values := result.out.splitlines()) == count, str(result))
        return [Record(None, value) for value in values]


class Java(Tool):
    def run(self, tool, *args, stdin=""):
        settings = properties(self.c.test, uuid.uuid4().hex, **self.login.for_java())
        return self.c.test.run(
            *clients.java(), tool, "--bootstrap-server", bootstrap(self.c), "--command-config",
            settings, *args, stdin=stdin.encode(), timeout=60)

    def produce(self, topic, text):
        return self.run("org.apache.kafka.tools.ConsoleProducer", "--topic", topic, stdin=text)

    def consume(self, topic, count, group):
        return self.run("org.apache.kafka.tools.consumer.ConsoleConsumer", "--topic", topic,
                        "--group", group, "--from-beginning", "--max-messages", count)


class Kcat(Tool):
    """Has the librdkafka of Debian."""

    def run(self, *args, stdin=""):
        settings = (f"-X{name}={value}" for name, value in dotted(self.login.for_librdkafka()))
        return kcat(self.c, *settings, *args, stdin=stdin)

    def produce(self, topic, text):
        return self.run("-P", "-t", topic, stdin=text)

    def consume(self, topic, count, group):
        return self.run("-E", "-Xauto.offset.reset=earliest", "-c", count, "-G", group, topic)


def start(t):
    """Returns a cluster of three, and the reference client."""
    c = kafka_cluster(t, 3, calm=True)
    return c, Confluent(c)


def text_of(records):
    return "".join(r.value.decode() + "\n" for r in records)


def properties(t, file, /, **settings):
    """Writes a file of settings for a Java program, and returns its path."""
    path = pathlib.Path(t.dir, f"{file}.properties")
    path.write_text("".join(f"{name}={value}\n" for name, value in dotted(settings)))
    return str(path)


def background(t, name, *argv):
    """Starts a program in the directory of the test, with its output in NAME.log."""
    with open(f"{t.dir}/{name}.log", "ab") as log:
        return spawn(argv, cwd=t.dir, stdin=subprocess.DEVNULL, stdout=log, stderr=log)


def finish(process):
    process.terminate()
    process.wait(LIMIT_S)


def java_tool(c, name, *args, stdin=""):
    """Runs one of Kafka's tools, and returns its output."""
    return c.test.run(*clients.java(), f"org.apache.kafka.tools.{name}", "--bootstrap-server",
                      bootstrap(c), *args, stdin=stdin.encode(), timeout=60).ok().out.decode()


def equal_records(got, wanted, what):
    """Compares the order within each partition."""
    equal(*(sorted(records, key=lambda r: r.partition) for records in (got, wanted)), what)
