"""Tests Kafka's clients that keep running while their topic, their group or the leader changes."""

import contextlib
import pathlib
import signal
import subprocess

import pytest

import clients
from drivers import background
from flows import Consumer, Flow, flowing
from harness import Loss, becomes, equal, spawn, wait
from http_port import scrape
from kafka_clusters import bootstrap, connect, kafka_cluster, restore_in_place
from kafka_groups import Group, subscription
from kafka_wire import Record, batch
from operations import change

KINDS = ("java", "confluent", "kafka-python", "franz", "kafkajs")
JAVA_ASSIGNORS = {"range": "RangeAssignor", "cooperative-sticky": "CooperativeStickyAssignor"}


def java(servers, topic, group=None, assignor=None, instance=None):
    tool = "consumer.ConsoleConsumer" if group else "ConsoleProducer"
    argv = [*clients.java(), f"org.apache.kafka.tools.{tool}", "--bootstrap-server", servers,
            "--topic", topic]
    if not group:  # the tool would give up after three attempts
        return [*argv, "--command-property", "retries=1000"]
    argv += ["--group", group, "--command-property", "partition.assignment.strategy="
             f"org.apache.kafka.clients.consumer.{JAVA_ASSIGNORS[assignor]}"]
    return argv + ["--command-property", f"group.instance.id={instance}"] * bool(instance)


def command(kind, c, *group):
    """Returns a producer for the topic "a", or a member with auto.offset.reset=latest."""
    args = bootstrap(c), "a", *group
    if kind == "java":
        return java(*args)
    if kind == "franz":
        return [*clients.franz(clients.HERE / "running.go"), *args]
    if kind == "kafkajs":
        return [*clients.kafkajs(clients.HERE / "running.cjs"), *args]
    return [*clients.python(), str(clients.HERE / "running.py"), kind, *args]


@pytest.mark.parametrize("kind", KINDS)
def test_an_idempotent_producer_goes_on(t, kind):
    k = connect(c := kafka_cluster(t)).create("a")
    producer = spawn(command(kind, c), stdin=subprocess.PIPE)

    def write(word, before):
        values = [f"{word}{i}".encode() for i in range(20)]
        producer.stdin.write(b"\n".join(values) + b"\n")
        producer.stdin.flush()
        becomes(lambda: [r.value for r in k.read("a")], before + values, 60, f"the {word} values")
        return before + values

    write("first", [])
    equal((k.delete("a"), k.try_create("a")[0]), (0, 0), "replacing the topic")
    kept = write("kept", [])
    c.cli("backup", backup := f"{t.dir}/backup").ok()
    write("undone", kept)
    k = restore_in_place(c, backup)
    write("new", kept)


def write(k, word, *counts, topic="a"):
    """Writes some records to each partition, and returns their values, which are their keys."""
    values = [[f"{word}{p}.{i}" for i in range(n)] for p, n in enumerate(counts)]
    for p, part in enumerate(values):
        equal(k.produce(topic, batch([Record(v.encode(), v.encode()) for v in part]), p)[0], 0,
              "a batch")
    return {v for part in values for v in part}


def hold_in_rebalance(c, group, assignor):
    """Makes the member of a group wait in JoinGroup. Returns the connections that cause this."""
    def n_joins():
        return sum(n for name, n in scrape(c[1]).items() if "JoinGroup" in name)

    silent, newcomer = Group(connect(c), group), Group(connect(c), group)
    equal((silent.join(subscription(), protocol=assignor)[0], silent.sync()[0]), (0, 0), "joining")
    before = n_joins()
    newcomer.send_join(subscription(), protocol=assignor)
    wait(lambda: n_joins() >= before + 2, 30, f"the JoinGroup in {group}")
    return silent, newcomer


@pytest.mark.parametrize("state", ["stable", "rebalancing"])
@pytest.mark.parametrize("kind", KINDS)
def test_members_return_to_their_restored_offsets(t, kind, state):
    k = connect(c := kafka_cluster(t, http=True)).create("a", 2)
    groups = {"eager": ["RoundRobinAssigner"]} if kind == "kafkajs" else {
        "eager": ["range"], "cooperative": ["cooperative-sticky"], "static": ["range", "one"]}

    def all_read(values):
        for name in groups:
            path = pathlib.Path(t.dir, f"{name}.log")
            wait(lambda p=path: values <= set(p.read_text().split()), 60,
                 f"the {name} member reads all records", error=Loss)

    for name in groups:
        equal(Group(k, name).commit("a", {0: 0, 1: 0}), [0, 0], "the first offsets")
    members = [background(t, name, *command(kind, c, name, *groups[name])) for name in groups]
    all_read(write(k, "kept", 5, 5))
    c.cli("backup", backup := f"{t.dir}/backup").ok()
    all_read(write(k, "undone", 10, 10))
    held = [hold_in_rebalance(c, name, groups[name][0]) for name in groups if state != "stable"]
    for member in members:
        member.send_signal(signal.SIGSTOP)
    new = write(restore_in_place(c, backup), "new", 20, 3)  # one old position is out of range
    held.clear()
    for member in members:
        member.send_signal(signal.SIGCONT)
    all_read(new)


def start_consumers(c, kind):
    """The first one has no group. A mere reset of its position would skip records."""
    consumers = [Consumer(c, kind, "alone", "a", 2, auto_offset_reset="latest"),
                 Consumer(c, kind, "classic", "a", group_id="classic")]
    for consumer in consumers:
        consumer.may_go_back = True
    return consumers


def await_keys(consumers, keys):
    for consumer in consumers:
        consumer.await_keys(keys)
    return keys


@contextlib.contextmanager
def suspended(consumers):
    """Keeps them from seeing a partition while it is shorter than their position."""
    for consumer in consumers:
        consumer.process.send_signal(signal.SIGSTOP)
    yield
    for consumer in consumers:
        consumer.process.send_signal(signal.SIGCONT)


@pytest.mark.parametrize("kind", clients.LOADS)
def test_consumers_skip_nothing_after_a_restore(t, kind):
    k = connect(c := kafka_cluster(t)).create("a", 2)
    consumers = start_consumers(c, kind)
    keys = await_keys(consumers, write(k, "kept", 5, 5))
    c.cli("backup", backup := f"{t.dir}/backup").ok()
    keys |= await_keys(consumers, write(k, "undone", 10, 10))
    with suspended(consumers):
        keys |= write(restore_in_place(c, backup), "new", 20, 3)  # one position is out of range
    await_keys(consumers, keys)
    equal(sorted(consumers[0].keys), sorted(keys), "the records of the consumer without a group")


@pytest.mark.parametrize("kind", clients.LOADS)
def test_consumers_skip_nothing_of_a_topic_that_was_created_again(t, kind):
    k = connect(c := kafka_cluster(t)).create("a", 2)
    consumers = start_consumers(c, kind)
    keys = await_keys(consumers, write(k, "old", 10, 10))
    with suspended(consumers):
        equal(k.delete("a"), 0, "deleting the topic")
        keys |= write(k.create("a", 2), "new", 20, 11)
    await_keys(consumers, keys)
    equal(sorted(consumers[0].keys), sorted(keys), "the records of the consumer without a group")


def test_java_writes_and_reads_through_a_change_of_leader(t):
    """Is the part `java` of the runner."""
    c = kafka_cluster(t, 3, calm=True)
    with flowing([Flow(c, "Java", has_loner=False)]) as await_progress:
        await_progress()
        change(c, "lead", str(c.others(c.leader())[0].id))
