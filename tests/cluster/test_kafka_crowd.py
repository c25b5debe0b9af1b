"""Tests the port for Kafka's clients with many connections and partitions."""

import resource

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
