"""Tests Kafka's clients with large records: through failovers, on slow links and in crowds."""

import concurrent.futures
import random
import subprocess
import time

import pytest

import clients
import drivers
from harness import SLOW, check, equal, sound, spawn, wait
from kafka_clusters import bootstrap, connect, kafka_cluster, kcat_command
from kafka_wire import Record
from links import CLIENT, Links
from small_disks import healthy_disk

MIB, LIMIT = 1 << 20, 12 << 20
pytestmark = pytest.mark.timeout(900)


def with_java(c, topic, values):
    def tool(name, *args, stdin=b""):
        return c.test.run(*clients.java(), f"org.apache.kafka.tools.{name}", "--bootstrap-server",
                          bootstrap(c), "--topic", topic, *args, stdin=stdin, timeout=300).ok().out

    settings = drivers.properties(c.test, "producer", max_request_size=LIMIT, acks="all",
                                  retries=99, enable_idempotence="true", request_timeout_ms=30000)
    tool("ConsoleProducer", "--producer.config", settings, stdin=b"\n".join(values))
    return tool("consumer.ConsoleConsumer", "--partition", "0", "--offset", "earliest",
                "--max-messages", str(len(values))).split()


def with_librdkafka(c, topic, values):
    c.test.run(*kcat_command(c, "-P", "-t", topic, "-X", f"message.max.bytes={LIMIT}", "-X",
                             "enable.idempotence=true"), stdin=b"\n".join(values), timeout=300).ok()
    return c.test.run(*kcat_command(c, "-C", "-t", topic, "-e", "-q"), timeout=300).ok().out.split()


def with_franz(c, topic, values):
    franz = drivers.Franz(c)
    for value in values:
        franz.write(topic, [Record(None, value)], limit=LIMIT)
    return [r.value for r in franz.read(topic, len(values))]


CLIENTS = pytest.mark.parametrize("move", [with_java, with_librdkafka, with_franz],
                                  ids=["java", "librdkafka", "franz"])


def some_values(n):
    return [random.randbytes(4 * MIB).hex().encode() for _ in range(n)]


@CLIENTS
def test_records_of_8_mib_pass_failovers(t, move):
    c, values = kafka_cluster(t, 3, calm=True), some_values(16)
    connect(c).create("a", max_message_bytes=LIMIT)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        result = pool.submit(move, c, "a", values)
        for n in 2, 8, 16:
            wait(lambda n=n: connect(c).offset("a")[1] >= n, 300, f"{n} records")
            (leader := c.leader()).kill()
            c.leader()
            leader.start()
    sound(result.result() == values, "the records")
    equal(connect(c).offset("a"), (0, len(values)), "the end")
    c.cli("verify").ok()


@CLIENTS
def test_records_of_8_mib_pass_links_of_25_mbit(t, move):
    healthy_disk(t)
    clients.java(), clients.franz(clients.HERE / "driver.go")  # the hosts reach no registry
    links, c = Links(t.dir), t.cluster(3, start=False)
    for node in c.nodes:
        links.place(node)
        links.join(node.id, (1, 2, 3, CLIENT), round_trip_ms=20, mbit=25)
        node.kafka_port = 9092
        node.extra += ["--kafka-listen", f"{node.host}:9092"]
    c.set_members()
    term = c.start().ready() and c.status()["term"]
    c.cli("topic", "create", "a", "--config", f"max.message.bytes={LIMIT}").ok()
    values = some_values(3)
    sound(move(c, "a", values) == values, "the records")
    equal(c.status()["term"], term, "the term")


@pytest.mark.parametrize("port", ["kafka", "native"])
def test_100_producers_and_100_consumers_cause_no_election(t, port):
    c, n = kafka_cluster(t, 3), 100
    connect(c).create("a", n, max_message_bytes=LIMIT)
    with open(path := f"{t.dir}/value", "wb") as file:
        file.write(some_values(1)[0])
    term, began = c.status()["term"], time.monotonic()

    def commands(i):
        if port == "native":
            # They stand for other machines. With the members' priority, they would leave a thread
            # of the leader a tenth of a processor or less, and its heartbeats would come too late.
            head = "nice", "-19", t.replog, "-e", c.endpoints, "--timeout=300s", "--log", f"a#{i}"
            return ((*head, "read", "--follow", "--count", "1"),
                    (*head, "append", "", "--value-file", path))
        place = "-t", "a", "-p", str(i), "-m", "60", "-X", f"message.max.bytes={LIMIT}"
        return (kcat_command(c, "-C", *place, "-o", "beginning", "-c", "1", "-q", "-f", "%S"),
                kcat_command(c, "-P", *place, "-X", "enable.idempotence=true", path))

    running = [spawn(argv, stdout=subprocess.DEVNULL) for i in range(n) for argv in commands(i)]
    equal({process.wait(600) for process in running}, {0}, "the exit statuses")
    peak = max(node.memory_kib("VmHWM") for node in c.nodes) >> 10
    print(f"{time.monotonic() - began:.0f} s, {peak} MiB")
    equal(c.status()["term"], term, "the term")
    equal({x["records"] for x in c.cli("log", "list", "a").ok().json}, {1}, "the records")
    check(SLOW > 1 or peak < 1024, f"a member has needed {peak} MiB")
