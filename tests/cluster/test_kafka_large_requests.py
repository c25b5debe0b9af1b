"""Tests requests of up to 100 MiB, and the memory that all requests share."""

import concurrent.futures
import contextlib
import random
import threading

import pytest

import drivers
import kafka_wire as wire
from harness import SLOW, becomes, check, equal, wait
from http_port import metric
from kafka_clusters import connect, kafka_cluster
from kafka_wire import Connection, Record, batch, frame, numbered, pack
from log_events import check_unlogged

KIB, MIB = 1 << 10, 1 << 20
LIMIT, BUDGET = 100 * MIB, 256 * MIB
TOO_SLOW = "sends or reads too slowly"


def request_of(partitions, batch_bytes, topic="a"):
    """Returns a Produce with one record for each partition."""
    data = batch([Record(None, random.randbytes(batch_bytes))])
    batches = [(topic, [(p, data) for p in range(partitions)])]
    return frame(wire.PRODUCE, 3, pack("shi[s[iy]]", None, -1, 120_000, batches), 1)


def errors_of(node, request):
    k = Connection(node.kafka_port)
    k.socket.settimeout(30 * wire.WAIT_S)
    k.socket.sendall(request)
    return {error for error, _ in k.produced()}


def test_a_request_may_have_100_mib(t):
    c = kafka_cluster(t, http=True)
    k = connect(c).create("a", 200)
    request = request_of(200, 511 * KIB)
    padded = pack("i", LIMIT) + request[4:].ljust(LIMIT, b"\0")
    equal(errors_of(c[1], padded), {0}, "the errors")
    equal({k.offset("a", partition=p) for p in range(200)}, {(0, 1)}, "the ends")
    becomes(lambda: metric(c[1], "kafka_held_bytes"), 0, 10, "the memory of requests")


@pytest.mark.timeout(600)
def test_large_requests_may_name_every_partition_of_a_cluster(t):
    c, topic = kafka_cluster(t), "a" * 122
    connect(c).create(topic, 16384)
    requests = [request_of(16384, 6 * KIB, topic), *[request_of(16384, 300, topic)] * 8]
    with concurrent.futures.ThreadPoolExecutor(len(requests)) as pool:
        equal(list(pool.map(errors_of, [c[1]] * 9, requests)), [{0}] * 9, "the errors")
    peak = c[1].memory_kib("VmHWM") >> 10
    print(f"{peak} MiB in all")
    check(SLOW > 1 or peak < 600, f"the member has needed {peak} MiB")


def test_franz_go_delivers_a_burst_with_its_defaults(t):
    c = kafka_cluster(t, 3, calm=True)
    k = connect(c).create("a", 40)
    records = [Record(None, random.randbytes(700 * KIB), partition=p) for p in range(40)]
    drivers.Franz(c).write("a", records)
    equal({k.offset("a", partition=p) for p in range(40)}, {(0, 1)}, "the ends")
    check_unlogged([c.leader()], "kafka_connection_dropped")


@pytest.mark.timeout(600)
@pytest.mark.parametrize("clients, partitions", [(12, 199), (60, 20), (300, 3)])
def test_many_large_requests_share_one_budget(t, clients, partitions):
    c = kafka_cluster(t, http=True)
    k, request = connect(c).create("a", partitions).create("b"), request_of(partitions, 512 * KIB)
    most = n_written = 0
    with concurrent.futures.ThreadPoolExecutor(clients) as pool:
        results = [pool.submit(errors_of, c[1], request) for _ in range(clients)]
        while concurrent.futures.wait(results, 0.2).not_done:
            most = max(most, metric(c[1], "kafka_held_bytes"))
            k.write("b", numbered(1, n_written, 70 * KIB * (n_written % 2)))
            n_written += 1
    equal([result.result() for result in results], [{0}] * clients, "the errors")
    equal(k.offset("a", partition=partitions - 1), (0, clients), "the end")
    peak = c[1].memory_kib("VmHWM") >> 10
    print(f"{most // MIB} MiB of requests, {peak} MiB in all, {n_written} other writes")
    check(most < BUDGET + 16 * MIB, f"the requests have had {most} bytes")
    check(SLOW > 1 or peak < 600, f"the member has needed {peak} MiB")


@pytest.mark.parametrize("trickles", [False, True])
def test_slow_senders_give_way(t, trickles):
    def stall(size, sent):
        with contextlib.suppress(OSError):
            other = Connection(c[1].kafka_port)
            other.socket.sendall(pack("i", size))
            other.socket.sendall(memoryview(zeros)[:sent])
            while not is_over.wait(0.01):
                other.socket.sendall(bytes(100 * trickles))

    c, is_over, zeros = kafka_cluster(t, http=True), threading.Event(), bytes(LIMIT)
    k, request = connect(c).create("a", 48).create("b"), request_of(48, 512 * KIB)
    with concurrent.futures.ThreadPoolExecutor(100) as pool:
        try:
            for held in (80 * MIB, 160 * MIB):
                pool.submit(stall, LIMIT, 80 * MIB)
                wait(lambda n=held: metric(c[1], "kafka_held_bytes") >= n, 20, "the parts arrive")
            for _ in range(50):
                pool.submit(stall, LIMIT, 100)
            k.write("b", numbered(1, 0, 100 * KIB))
            check_unlogged([c[1]], "kafka_connection_dropped", text=TOO_SLOW)
            equal(errors_of(c[1], request), {0}, "the errors of a large request")
            wait(lambda: TOO_SLOW in c[1].log(), 10, "the reason is logged")
        finally:
            is_over.set()
    becomes(lambda: metric(c[1], "kafka_held_bytes"), 0, 10, "the memory after the senders")
