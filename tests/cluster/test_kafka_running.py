"""Tests Kafka's clients that keep running while their topic, their group or the leader changes."""

import contextlib
import pathlib
import signal
import subprocess

import pytest

import clients
from drivers import background
from flows import PATIENCE_S, Consumer, Flow, flowing
from harness import Loss, becomes, equal, spawn, wait
from http_port import scrape
from kafka_clusters import bootstrap, connect, kafka_cluster, restore_in_place
from kafka_groups import Group, subscription
from kafka_messages import call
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
                 Consumer(c, kind, "classic", "a", group_id="classic"),
                 Consumer(c, kind, "new", "a", group_id="new", group_protocol="consumer")]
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
        keys |= (new := write(k.create("a", 2), "new", 20, 11))
    if kind == "franz-go":  # it fails a topic whose id has changed, also with Kafka
        for consumer in consumers:
            with pytest.raises(Loss, match="reports: UNKNOWN_TOPIC_ID"):
                consumer.await_keys(keys)
            equal(new & {*consumer.keys}, set(), "the new records before the error")
        consumers, keys = start_consumers(c, kind), new
    await_keys(consumers, keys)
    equal(sorted(consumers[0].keys), sorted(keys), "the records of the consumer without a group")


def hand_over(c):
    change(c, "lead", str(c.others(c.leader())[0].id))


def test_java_writes_and_reads_through_a_change_of_leader(t):
    """Is the part `java` of the runner."""
    c = kafka_cluster(t, 3, calm=True)
    with flowing([Flow(c, "Java", has_loner=False, group_protocol="consumer")]) as await_progress:
        await_progress()
        hand_over(c)


# ---- The three clients in one group of KIP-848


def join(c, kind, name="member", topic="a", **settings):
    return Consumer(c, kind, name, topic, group_id="g", group_protocol="consumer", **settings)


def settle(c, members, share):
    """Waits until each member has its share. Returns the epoch of the group."""
    def epoch():
        shares = [len(m.update().owns) for m in members]
        g = call(connect(c), "ConsumerGroupDescribe", 1, group_ids=["g"]).groups[0]
        return shares == [share] * len(g.members) and g.group_state == "Stable" and g.group_epoch

    return wait(epoch, PATIENCE_S, f"each member has {share} partitions", 0.2)


def read_once(c, members, keys):
    """Waits until the members together have read and committed exactly these records."""
    def read():
        return sorted(key for m in members for key in m.update().keys)

    wait(lambda: keys <= {*read()}, PATIENCE_S, "the group reads all records", 0.1, Loss)
    becomes(lambda: sum(p[0] for p in Group(connect(c), "g").fetch()[1].values()), len(keys),
            PATIENCE_S, "the committed offsets")
    equal(read(), sorted(keys), "the records of the group")


def revocations(members):
    return [len(m.update().revoked) for m in members]


def test_a_new_group_moves_few_partitions_and_none_for_a_new_leader(t):
    k = connect(c := kafka_cluster(t, 3, calm=True)).create("a", 6)
    members = [join(c, "Java"), join(c, "librdkafka")]
    settle(c, members, 3)
    read_once(c, members, keys := write(k, "first", *[5] * 6))
    revoked = [n + 1 for n in revocations(members)] + [0]
    members.append(join(c, "franz-go"))
    epoch = settle(c, members, 2)
    for word, depose in ("handed", hand_over), ("killed", lambda c: c.leader().kill()):
        depose(c)
        keys |= write(connect(c), word, *[5] * 6)
        read_once(c, members, keys)
        equal((settle(c, members, 2), revocations(members)), (epoch, revoked),
              "the epoch and the revocations")
    members[0].close()
    settle(c, members[1:], 3)
    read_once(c, members, keys | write(connect(c), "last", *[5] * 6))
    equal(revocations(members)[1:], revoked[1:], "the revocations after a member has left")


def test_static_members_of_a_new_group_restart_without_a_rebalance(t):
    """franz-go only stays. It would leave without its instance id, which Kafka refuses too."""
    k = connect(c := kafka_cluster(t)).create("a", 6)
    members = [join(c, kind, group_instance_id=kind) for kind in clients.LOADS]
    epoch = settle(c, members, 2)
    read_once(c, members, keys := write(k, "first", *[5] * 6))
    for kind in "Java", "librdkafka":
        old, *others = members[-3:]
        before = epoch, sorted(old.owns), revocations(others)
        old.close()
        keys |= write(k, kind, *[5] * 6)
        members.append(new := join(c, kind, "again", group_instance_id=kind))
        equal((settle(c, members[-3:], 2), sorted(new.owns), revocations(others)), before,
              f"the epoch, the partitions and the revocations after the restart of {kind}")
        read_once(c, members, keys)


def test_patterns_of_a_new_group_find_their_topics(t):
    k = connect(c := kafka_cluster(t)).create("a1", 3).create("ax")
    write(k, "foreign", 5, topic="ax")
    members = [join(c, kind, topic=r"^a\d+") for kind in clients.LOADS]
    settle(c, members, 1)
    read_once(c, members, keys := write(k, "first", 5, 5, 5, topic="a1"))
    k.create("a22", 3)
    settle(c, members, 2)
    read_once(c, members, keys | write(k, "later", 5, 5, 5, topic="a22"))


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_librdkafka_reads_if_the_leader_changes_during_its_assignment(t, protocol):
    c = kafka_cluster(t, 3, calm=True)
    write(connect(c).create("a"), "v", 1)
    consumer = clients.module("confluent_kafka").Consumer({
        "bootstrap.servers": bootstrap(c), "group.id": "g", "group.protocol": protocol,
        "auto.offset.reset": "earliest"})
    consumer.subscribe(["a"], on_assign=lambda *_: change(c, "lead", c.others(c.leader())[0].id))
    message = consumer.poll(30)
    consumer.close()
    equal(message is not None and message.value(), b"v0.0", "the record, or the text of an error")
