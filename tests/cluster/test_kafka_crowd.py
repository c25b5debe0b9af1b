"""Tests the port for Kafka's clients with many connections and partitions."""

import resource
import selectors
import time

import kafka_wire as wire
from harness import SLOW, check, equal, needs
from kafka_clusters import connect, kafka_cluster
from kafka_wire import Connection, batch, numbered


def test_1000_connections_use_10000_partitions(t):
    most_files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    needs(most_files >= 4096, "the limit of open files is too low")
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    c = kafka_cluster(t, 3, calm=True)
    k, topics = connect(c), [f"t{i}" for i in range(100)]
    for topic in topics:
        k.create(topic, 100)
    equal(k.topics(), dict.fromkeys(topics, (0, 100)), "the topics")
    port, records = c.leader().kafka_port, numbered(100, size=100, partitions=100)
    crowd = [(Connection(port), topic, records[i:i + 10])
             for topic in topics for i in range(0, 100, 10)]
    for connection, topic, own in crowd:
        equal(connection.offset(topic), (0, 0), "the end")
    for producer, (connection, topic, own) in enumerate(crowd):
        batches = {r.partition: batch([r], producer=(producer, 0, 0)) for r in own}
        connection.send(wire.PRODUCE, 3, wire.produce_body(topic, batches))
        for offset in (0, 1):  # the second fetch waits
            connection.send(wire.FETCH, 5, wire.fetch_body(topic, dict.fromkeys(batches, offset),
                                                           600_000))
    for connection, topic, own in crowd:
        equal(connection.produced(), [(0, 0)] * 10, "the acknowledgements")
        fetched = connection.fetched()
        equal({(p.error, p.end) for p in fetched}, {(0, 1)}, "the ends")
        equal([r for p in fetched for r in p.records], own, "the records")
    for topic in topics:
        batches = dict.fromkeys(range(0, 100, 10), batch(numbered(1, 1)))
        equal(k.send(wire.PRODUCE, 3, wire.produce_body(topic, batches)).produced(), [(0, 1)] * 10,
              "the acknowledgements")
    for connection, _, _ in crowd:
        equal([r.value for p in connection.fetched() for r in p.records], [b"v1"], "the new record")
    peaks = [node.memory_kib("VmHWM") >> 10 for node in c.nodes]
    print(f"the most memory of each member, in MiB: {peaks}")
    check(SLOW > 1 or max(peaks) < 300, f"the members have needed {peaks} MiB")


def test_idle_readers_of_many_partitions_are_kept_and_do_not_spin(t):
    c, count = kafka_cluster(t), 500
    k, ready = connect(c).create("a", 1000), selectors.DefaultSelector()
    body = wire.fetch_body("a", dict.fromkeys(range(1000), 0), 600_000)
    readers, began = [Connection(c[1].kafka_port) for _ in range(count)], time.monotonic()
    for reader in readers:
        ready.register(reader.send(wire.FETCH, 5, body).socket, selectors.EVENT_READ, reader)

    def poll():
        """Lets each reader ask again, until it has the record."""
        check(time.monotonic() < began + 6 * wire.WAIT_S, "all readers get the record in time")
        for reader in (key.data for key, _ in ready.select(0.1)):
            equal(len(size := reader.input.read(4)), 4, "the beginning of a reply")
            if b"the record" in reader.input.read(int.from_bytes(size, "big")):
                ready.unregister(reader.socket)
            else:
                reader.send(wire.FETCH, 5, body)

    while (most := max(reader.n_sent for reader in readers)) < 6:
        poll()
    seconds = time.monotonic() - began
    check(seconds >= most - 2, f"a reader has sent {most} fetches in {seconds} s")
    k.write("a", [wire.Record(None, b"the record", offset=0, partition=999)])
    while ready.get_map():
        poll()
    peak = c[1].memory_kib("VmHWM") >> 10
    print(f"{most} fetches in {seconds:.1f} s, with at most {peak} MiB")
    check(SLOW > 1 or peak < 300, f"the member has needed {peak} MiB")
