"""Runs replog-import, and compares both sides with an independent client."""

import functools
import json
import os
import pathlib
import subprocess
import types

import clients
import kafka_broker
from drivers import Confluent, background
from harness import check, equal, free_port, needs, spawn, wait
from kafka_clusters import bootstrap, kafka_cluster
from kafka_wire import Connection


class Broker:
    """One real broker, which a test may kill and start again. Its cleaner is quick. In a cluster,
    `controllers` has the second address of each node, and the test starts them."""

    def __init__(self, t, *settings, listeners="", node_id=1, controllers=None, java=None):
        self.t, self.host, self.kafka_port = t, "127.0.0.1", free_port()
        self.name, self.java = f"kafka{node_id if controllers else ''}", java or clients.java()
        self.path = pathlib.Path(t.dir, f"{self.name}-broker.properties")
        self.path.write_text("\n".join([
            *kafka_broker.properties(node_id, f"{t.dir}/{self.name}",
                                     f"{self.host}:{self.kafka_port}{listeners}",
                                     controllers or {1: f"127.0.0.1:{free_port()}"}),
            "offsets.topic.replication.factor=1", "transaction.state.log.replication.factor=1",
            "transaction.state.log.min.isr=1", "transaction.state.log.num.partitions=1",
            "group.initial.rebalance.delay.ms=0", "log.retention.ms=-1",
            "log.initial.task.delay.ms=0",
            "log.cleaner.backoff.ms=200", "log.cleaner.dedupe.buffer.size=4194304", *settings]))
        t.run(*self.java, *kafka_broker.FORMAT, self.path, timeout=120).ok()
        if not controllers:
            self.start()

    def launch(self):
        self.process = background(self.t, self.name, *self.java, *kafka_broker.SERVE, self.path)

    def start(self):
        self.launch()
        wait(lambda: Connection(self.kafka_port).metadata()[0], 180, "the start of Kafka", 0.3)

    def kill(self):
        self.process.kill()
        self.process.wait()


def source_of(t, kind, extra=()):
    """Returns a client of a real broker, or of the Kafka port of another replog."""
    if kind == "kafka":
        return Confluent(types.SimpleNamespace(nodes=[Broker(t)]))
    return Confluent(kafka_cluster(t, 1, extra, name="source"))


class Import:
    """The commands of one import from the cluster of the client `old` into the cluster c."""

    def __init__(self, t, old, c, *options):
        self.t, self.old, self.c = t, old, c
        self.program = os.path.join(os.path.dirname(t.replog), "replog-import")
        needs(os.path.exists(self.program), "replog-import was not built: no librdkafka-dev")
        self.options = list(options) or ["--bootstrap-server", bootstrap(old.c)]
        self.env = None

    @functools.cached_property
    def new(self):
        return Confluent(self.c)

    def argv(self, verb, *args):
        return [self.program, verb, "-e", self.c.endpoints, *self.c.cli_options, "--json",
                *("--still", "1s") * ("--still" not in args), *self.options, *map(str, args)]

    def call(self, verb, *args, timeout=90):
        return self.t.run(*self.argv(verb, *args), timeout=timeout, env=self.env)

    def start(self, *args, verb="run"):
        """Starts a command, whose findings `said` returns."""
        self.output = pathlib.Path(self.t.dir, "run.out")
        with open(self.output, "wb") as out, open(f"{self.t.dir}/run.err", "ab") as err:
            self.process = spawn(self.argv(verb, *args), stdin=subprocess.DEVNULL, stdout=out,
                                 stderr=err, env=self.env)
        return self

    def said(self, kind):
        rows = map(json.loads, self.output.read_text().split("\n")[:-1])
        return [row for row in rows if row["kind"] == kind]

    def await_copied(self, n_records=0, timeout=60):
        """Waits until `run` has caught up, after that many records."""
        def is_done():
            check(self.process.poll() is None, "replog-import has ended: see run.err")
            return any(p["lag"] == 0 and p["copied"] >= n_records for p in self.said("progress"))

        wait(is_done, timeout, "the import", 0.1)
        return self

    def stop(self):
        self.process.terminate()
        return self.process.wait(60)

    def check_equal(self, topic, by_key=False):
        old, new = (snapshot(client, topic) for client in (self.old, self.new))
        if by_key:
            old, new = ((bounds, last_values(records)) for bounds, records in (old, new))
        equal(new[0], old[0], f"the first offsets and ends of {topic}")
        equal(new[1], old[1], f"the records of {topic}")


def findings(result, kind):
    """Returns the texts of one kind, by their subjects."""
    found = {}
    for row in result.json:
        if row["kind"] == kind:
            found[row["subject"]] = f"{found.get(row['subject'], '')}{row['text']}\n"
    return found


def refusals(imp, *args):
    """Returns the refusals of `finish`, after checking that `plan` has the same subjects."""
    planned, found = (findings(imp.call(verb, *args).fails("refused"), "refused")
                      for verb in ("plan", "finish"))
    equal(sorted(planned), sorted(found), "the refusals of plan and finish")
    return found


def snapshot(client, topic, may_grow=False):
    """Returns the bounds of each partition, and all committed records in their order."""
    consumer = client.consumer(topic, enable_partition_eof=True, fetch_wait_max_ms=20)
    places = client.partitions(topic)
    bounds = [consumer.get_watermark_offsets(place, 30) for place in places]
    records, ends = [], {}

    def has_all():
        for m in consumer.consume(1000, 0.05):
            if m.error():
                equal(m.error().name(), "_PARTITION_EOF", "the error of a consumer")
                ends[m.partition()] = m.offset()
            else:
                records.append((m.partition(), m.offset(), m.key(), m.value(), m.headers() or [],
                                m.timestamp()[1]))
        return len(ends) == len(places)

    wait(has_all, 60, f"the end of {topic}", 0)
    consumer.close()
    if not may_grow:
        equal([ends[i] for i in sorted(ends)], [end for _, end in bounds], "where a consumer ends")
    return bounds, sorted(records, key=lambda r: r[:2])


def last_values(records):
    return {key: r for key, r in {(r[0], r[2]): r for r in records}.items() if r[3] is not None}


def commit(client, group, topic, *offsets, metadata=""):
    consumer = client.module.Consumer(client.options(group_id=group))
    consumer.commit(offsets=[client.module.TopicPartition(topic, p, n, metadata)
                             for p, n in enumerate(offsets)], asynchronous=False)
    consumer.close()


def transact(client, topic, *batches, name="t"):
    """Writes each (records, end), where the end is "commit", "abort" or None."""
    producer = client.producer(transactional_id=name)
    producer.init_transactions(60)
    for records, end in batches:
        producer.begin_transaction()
        client.write(topic, records, producer=producer)
        if end:
            getattr(producer, f"{end}_transaction")(60)
    return producer


def truncate(client, topic, offset, partition=0):
    place = client.module.TopicPartition(topic, partition, offset)
    client.admin.delete_records([place])[place].result()
