"""Tests that a member that cannot serve looks like a stopped one to Kafka's clients."""

import shutil
import socket
from concurrent.futures import ThreadPoolExecutor

import pytest

import kafka_wire as wire
from drivers import Confluent, Franz, KafkaJS, KafkaPython
from harness import equal, paused, wait
from kafka_clusters import add_port, connect, kafka_cluster
from kafka_wire import Connection, numbered
from log_events import check_unlogged

ALL_TOPICS = (wire.METADATA, 0, bytes(4))


def is_refused(node):
    try:
        Connection(node.kafka_port).close()
    except ConnectionError:
        return True
    return False


def wait_closed(node, reason):
    wait(lambda: is_refused(node) and f'kafka_port_closed reason="{reason}' in node.log(), 10,
         f"the port is closed, because {reason}")


def wait_serving(node, topics):
    wait(lambda: not is_refused(node), 20, "the port is open")
    equal(Connection(node.kafka_port).topics(), topics, "the topics")


def test_the_port_is_closed_until_the_cluster_exists(t):
    c = t.cluster(3, start=False)
    add_port(c[1]).start()
    wait_closed(c[1], "this member belongs to no cluster")
    with socket.create_server(("127.0.0.1", c[1].kafka_port)):
        for node in c.others(c[1]):
            node.start()
        c.create()
        wait(lambda: "cannot listen" in c[1].log(), 20, "the log reports the address in use")
    wait_serving(c[1], {})


def test_an_emptied_or_removed_member_refuses_connections(t):
    c = kafka_cluster(t, 3, calm=True)
    connect(c).create("a")
    lost = c.others(c.leader())[0]
    c.nodes.sort(key=lambda node: node is not lost)  # its address is the first one
    lost.stop()
    shutil.rmtree(lost.dir)
    lost.start()
    wait_closed(lost, "")
    for client, record in zip((Confluent, KafkaPython, Franz, KafkaJS), numbered(4)):
        equal(client(c).write("a", [record]), [record], f"the record of {client.__name__}")
    c.cli("member", "replace", str(lost.id)).ok()
    wait_serving(lost, {"a": (0, 1)})
    wait(lambda: c.cli("member", "remove", str(lost.id)).rc == 0, 20, "the removal")
    wait_closed(lost, "this member was removed")


def test_clients_wait_for_an_election_but_not_for_a_majority(t):
    c = kafka_cluster(t, 3, ["--election-ms", "1000"])
    leader = c.leader()
    node, other = c.others(leader)
    k = Connection(node.kafka_port).create("a")
    leader.kill()
    equal(k.topics(), {"a": (0, 1)}, "the topics, asked during the election")
    c.append("after", "the election")
    check_unlogged([node], "kafka_port_closed", text="no leader")
    subscriber = Connection(node.kafka_port)
    with paused([other]):
        k.send(*ALL_TOPICS)
        subscriber.send(wire.METADATA, 0, wire.pack("[s]", ["a"]))
        wait_closed(node, "no leader")
        for waiting in (k, subscriber):
            with pytest.raises(ConnectionResetError):
                waiting.input.read(1)
    wait_serving(node, {"a": (0, 1)})


@pytest.mark.parametrize("client", [Confluent, Franz])
def test_a_new_producer_outlasts_a_lost_majority(t, client):
    c = kafka_cluster(t, 3)
    wait(lambda: connect(c).topics(["a"], True) == {"a": (0, 1)}, 20, "the topic")
    client(c).write("a", numbered(1))
    for node in c.others(c[1]):
        node.kill()
    with ThreadPoolExecutor() as pool:
        written = pool.submit(client(c).write, "a", numbered(1, 1))
        wait_closed(c[1], "no leader")
        c[2].start()
        equal(written.result(), numbered(1, 1), "the record")
