"""Tests the threads of a member, and its Kafka port with many of them."""

import collections
import concurrent.futures
import gzip
import os
import pathlib
import random

import harness
import kafka_wire as wire
import pytest
from certificates import Certificates
from harness import becomes, equal
from kafka_clusters import connect, kafka_cluster
from kafka_wire import Connection, batch, numbered


def pool_sizes(node):
    names = {path.read_text() for path in pathlib.Path(f"/proc/{node.pid}/task").glob("*/comm")}
    sizes = collections.Counter(name.rpartition(" ")[0] for name in names)
    return [sizes[pool] for pool in ("rpc poll", "kafka", "read bulk", "read keys")]


def test_the_cores_or_a_setting_size_the_pools(t):
    harness.THREADS = None
    os.sched_setaffinity(0, sorted(os.sched_getaffinity(0))[:2])
    for name, flags, n in (("small", [], 2), ("large", ["--threads", "12"], 12)):
        node = kafka_cluster(t, 1, flags, name=name)[1]
        becomes(lambda: pool_sizes(node), [n, n, n, 2], 10, "the threads with distinct names")


def test_producers_and_consumers_share_eight_threads(t):
    def work(i):
        k, own = Connection(port), records[i // 2::8]
        if i % 2:
            for r in own:
                k.write("a", [r], producer=(i, 0, r.offset))
            return
        got = []
        while len(got) < len(own):
            body = wire.fetch_body("a", {i // 2: len(got)}, 1000)
            [partition] = k.send(wire.FETCH, 5, body).fetched()
            equal(partition.error, 0, "the error of a fetch")
            got += partition.records
        equal(got, own, "the records")

    c = kafka_cluster(t, 3, ["--threads", "8"], calm=True)
    connect(c).create("a", 8)
    port, records = c.leader().kafka_port, numbered(2400, partitions=8)
    with concurrent.futures.ThreadPoolExecutor(16) as threads:
        list(threads.map(work, range(16)))


def test_many_threads_do_not_exceed_pending_bytes(t):
    """In this topic, the batches grow a thousand times after they have passed the gate."""
    c = kafka_cluster(t, 1, ["--threads", "32"])
    k, port = connect(c).create("a", compression_type="uncompressed"), c[1].kafka_port
    data = wire.sealed(gzip.compress(wire.encoded(numbered(3, size=1_000_000))), 3, attributes=1)
    crowd = [Connection(port) for _ in range(32)]
    for _ in range(4):
        for producer in crowd:
            producer.send(wire.PRODUCE, 3, wire.produce_body("a", {0: data}))
        equal({producer.produced()[0][0] for producer in crowd}, {0}, "the errors")
    equal(k.offset("a"), (0, 4 * 32 * 3), "the end")


@pytest.mark.parametrize("kind", ["plain", "tls"])
def test_large_replies_stay_whole_when_the_socket_is_full(t, kind):
    keys = Certificates(t).for_cluster() if kind == "tls" else None
    c, context = kafka_cluster(t, tls=keys), keys and keys.client_context("client")
    if context:
        context.set_alpn_protocols([])
    k, other = connect(c, context).create("a", 4), connect(c, context)
    records = [r._replace(value=random.randbytes(size))
               for r, size in zip(numbered(4, partitions=4), (300_000, 10, 40_000, 200_000))]
    for r in records:
        equal(k.produce("a", batch([r]), r.partition), (0, 0), "the acknowledgement")
    body = wire.fetch_body("a", dict.fromkeys(range(4), 0))
    for _ in range(30):  # the replies of `k` pile up while `other` reads
        k.send(wire.FETCH, 5, body)
        other.send(wire.FETCH, 5, body).fetched()
    for _ in range(30):
        equal([r for p in k.fetched() for r in p.records], records, "the records")
