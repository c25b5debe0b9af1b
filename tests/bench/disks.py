"""Measures one member, and one broker of Kafka, on a volume with a limited bandwidth."""

import argparse
import collections
import concurrent.futures
import contextlib
import itertools
import os
import queue
import random
import tempfile
import threading
import time
from collections.abc import Iterator
from typing import NamedTuple

import imports
import install
import kafka_wire as wire
import volume
from brokers import Brokers
from cluster import KAFKA_PORT, MIB, Members
from figures import Figure, Figures
from kafka_messages import call
from processes import Failed

TABLE, READ_TABLE = "limited disk", "limited disk: bytes read for a byte of payload"
REPLOG, RELEASED, FSYNC, NO_FSYNC = "replog", "replog 0.8", "Kafka, fsync", "Kafka, no fsync"
N_PRODUCERS, IN_FLIGHT, LAG_S = 4, 5, 10
LEAD_BYTES, KEPT_BYTES = 400 * MIB, 128 * MIB  # after the first, the WAL reuses its segments


class Load(NamedTuple):
    batch_kib: int = 128
    n_partitions: int = 100
    record_kib: int = 1
    has_retention: bool = False
    has_consumer: bool = False
    has_two_volumes: bool = False
    is_cold: bool = False  # the files leave the page cache each second
    limits: volume.Limits = volume.Limits()


LOADS = {"batches of 128 KiB": Load(),
         "the same with a retention": Load(has_retention=True),
         f"the same with a consumer {LAG_S} s behind": Load(has_consumer=True),
         "a retention, and a cold cache": Load(has_retention=True, is_cold=True),
         "records of 8 MiB, one partition": Load(8192, 1, 8192),
         "batches of 16 KiB": Load(16),
         "the same with `store_dir`": Load(16, has_two_volumes=True),
         "128 KiB, 1,000 MiB/s, but 8 ms for a request": Load(limits=volume.Limits(1000, 1e5, 8))}


def columns_of(row: str) -> list[str]:
    is_alone = LOADS[row].has_two_volumes or LOADS[row].is_cold
    return [REPLOG] if is_alone else [REPLOG, FSYNC, NO_FSYNC]


class Traffic:
    """Each request has one batch for each of some partitions, up to 1 MiB in all."""

    def __init__(self, port: int, load: Load) -> None:
        self.port, self.load, self.has_ended = port, load, threading.Event()
        self.produced_bytes, self.consumed_bytes = [0] * N_PRODUCERS, 0
        self.unread: queue.SimpleQueue[tuple[float, dict[int, int]]] = queue.SimpleQueue()
        self.batch_bytes, size = load.batch_kib << 10, load.record_kib << 10
        # Successive batches of a partition differ, so that a run cannot be compressed.
        self.batches = [wire.batch([wire.Record(None, random.randbytes(size), (),
                                                int(1000 * time.time()), i)
                                    for i in range(self.batch_bytes // size)])
                        for _ in range(7 if self.batch_bytes < MIB else 1)]

    def connect(self) -> wire.Connection:
        k = wire.Connection(self.port)
        k.socket.settimeout(120)
        return k

    def produce(self, number: int) -> None:
        k, n = self.connect(), self.load.n_partitions
        turns = itertools.count(number * n // N_PRODUCERS)
        sent: collections.deque[list[int]] = collections.deque()
        while not self.has_ended.is_set():
            while len(sent) < (IN_FLIGHT if self.batch_bytes < MIB else 1):
                batches = {i % n: self.batches[i % len(self.batches)]
                           for i in itertools.islice(turns, max(MIB // self.batch_bytes, 1))}
                k.send(wire.PRODUCE, 3, wire.produce_body("bench", batches))
                sent.append([*batches])
            results = k.receive("[s[ihqq]]i")[0][0][1]
            if errors := {result[1] for result in results} - {0}:
                raise Failed(f"a Produce has failed with {errors}")
            self.produced_bytes[number] += self.batch_bytes * len(sent.popleft())
            self.unread.put((time.monotonic() + LAG_S, {r[0]: r[2] for r in results}))

    def consume(self) -> None:
        """Fetches the batches of each request, LAG_S after their acknowledgement."""
        k, most_bytes = self.connect(), len(self.batches[0]) + 64
        while not self.has_ended.is_set():
            due, offsets = self.unread.get(timeout=60)
            self.has_ended.wait(due - time.monotonic())
            body = wire.pack("iiiib[s[iqqi]]", -1, 0, 1, 1 << 30, 0, [
                ("bench", [(p, offset, -1, most_bytes) for p, offset in offsets.items()])])
            self.consumed_bytes += len(k.send(wire.FETCH, 5, body).receive_body().getbuffer())

    def chill(self, m: Members) -> None:
        while not self.has_ended.wait(1):
            m.evict()


@contextlib.contextmanager
def serving(o: argparse.Namespace, system: str, load: Load,
            directories: list[str]) -> Iterator[tuple[Members, int]]:
    """Yields the server, with its topic, and its port."""
    m: Members
    if system in (FSYNC, NO_FSYNC):
        m = imports.Source(o, "log.retention.check.interval.ms=1000", "log.initial.task.delay.ms=0",
                           "log.segment.delete.delay.ms=100",
                           *["log.flush.interval.messages=1"] * (system == FSYNC))
        port = m.base + 1
    else:
        m = Brokers(tempfile.mkdtemp(dir=o.data), o.bin)
        m.ids, port = (1,), m.base + KAFKA_PORT + 1
        m.nodes_bin = str(install.release()) if system == RELEASED else o.bin
        m.flags = ("--store-dir", directories[1]) if load.has_two_volumes else ()
    os.mkdir(data := f"{directories[0]}/data")
    os.symlink(data, m.data(1))
    settings = {"max_message_bytes": 9 * MIB} | (
        {"retention_bytes": KEPT_BYTES // load.n_partitions, "segment_bytes": MIB}
        if load.has_retention else {})
    with imports.started(m):
        k = m.group.wait_for(system, lambda: imports.connection(port), 180)
        (created,) = call(k, "CreateTopics", 4, timeout_ms=60_000, topics=[{
            "name": "bench", "num_partitions": load.n_partitions, "replication_factor": -1,
            "configs": [{"name": name, "value": value} for name, value in wire.dotted(settings)]
        }])["topics"]
        if created["error_code"]:
            raise Failed(f"{system} refuses the topic: {created}")
        m.group.wait_for("the topic", lambda: not any(
            k.offset("bench", partition=i)[0] for i in range(load.n_partitions)), 180)
        yield m, port


def measure(o: argparse.Namespace, system: str, row: str) -> Figures:
    load = LOADS[row]
    with contextlib.ExitStack() as undo:
        directories, meters = zip(*(undo.enter_context(volume.mounted(o.data, load.limits))
                                    for _ in range(1 + load.has_two_volumes)))
        m, port = undo.enter_context(serving(o, system, load, [*directories]))
        t, pool = Traffic(port, load), undo.enter_context(concurrent.futures.ThreadPoolExecutor(8))
        undo.callback(t.has_ended.set)
        clients = [pool.submit(t.produce, number) for number in range(N_PRODUCERS)]

        def counts_after(seconds: float) -> list[float]:
            for client in concurrent.futures.wait(clients, seconds, "FIRST_EXCEPTION").done:
                client.result()
            return [time.monotonic(), sum(t.produced_bytes), t.consumed_bytes,
                    sum(meter.read_bytes for meter in meters)]

        m.group.wait_for("the lead", lambda: counts_after(0)[1] >= LEAD_BYTES * o.scale, 300)
        os.sync()
        for meter in meters:
            meter.is_limited = True
            undo.callback(setattr, meter, "is_limited", False)
        t.unread = queue.SimpleQueue()
        if load.has_consumer:
            clients.append(pool.submit(t.consume))
        if load.is_cold:
            clients.append(pool.submit(t.chill, m))
        before = counts_after(8 * o.scale + 2 * LAG_S * load.has_consumer)
        seconds, produced, consumed, read = (
            now - then for now, then in zip(counts_after(max(25 * o.scale, 3)), before))
    if load.has_consumer and consumed < 0.7 * produced:
        raise Failed(f"the consumer of {system} has read {consumed} of {produced} bytes")
    yield Figure(TABLE, row, produced / seconds / MIB, " MiB/s", system)
    yield Figure(READ_TABLE, row, read / produced, "", system, least=0)


def disks(o: argparse.Namespace) -> Figures:
    """Values are random. Four producers each keep five requests in flight, or one of 8 MiB. The
    limits begin after a lead, and the measurement 8 s later, or 28 s with the consumer."""
    for row in LOADS:
        for system in columns_of(row):
            yield from measure(o, system, row)


def disks_released(o: argparse.Namespace) -> Figures:
    """Runs the same loads on the last release."""
    for row, load in LOADS.items():
        if not load.has_two_volumes:
            yield from measure(o, RELEASED, row)


GROUPS = [disks, disks_released]
