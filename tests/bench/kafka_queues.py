"""The loads of kafka_port.py with share groups. peers/load/shares.go has their methods."""

import math
import os
import time
from collections.abc import Iterator

import systems
from brokers import kcat, letters, new_topic
from cluster import MIB
from kafka_costs import leader_pid
from machine import worked_ns

IDLE = {f"{what} with {n}": unit for what, unit in (("processor time", " ms/s"), ("memory", " MiB"))
        for n in ("0", "5,000")}


def fill(s: systems.Peer, values: list[str], times: int) -> None:
    s.members.group.output("fill", kcat(s, values, "-X", "batch.num.messages=100", "-X",
                                        "linger.ms=100", times=times), 300)
    os.sync()


def backlog(n_partitions: int, s: systems.Peer) -> Iterator[float]:
    """Two groups share 2 million records of 100 bytes. The first one only warms Java up. Kafka's
    members get their partitions with heartbeats, 5 s apart."""
    shape, is_kafka = new_topic(s, n_partitions), isinstance(s, systems.Kafka)
    fill(s, letters(100), math.ceil(24 * s.o.scale))
    yield [s.run(0, "--sharers", 16, "--first-group", i, "--warmup", 11 if is_kafka else 1,
                 *shape)["records_per_s"] for i in range(2)][-1]


def latency(s: systems.Peer) -> Iterator[float]:
    """One consumer accepts the records of each poll with the next one."""
    new_topic(s)
    yield s.run(8 * s.o.scale, "--readers", 1, "--shared", "--rate", 1000, "--size", 100,
                "--warmup", math.ceil(s.warmup_s * s.o.scale))["reader_p99_us"] / 1000


def idle(s: systems.Peer) -> Iterator[tuple[str, float]]:
    """50 groups finish the records of 100 partitions, and their consumers leave. Memory is measured
    after a restart, which frees the buffers of that work."""
    def worked_ms() -> float:
        time.sleep(3)
        pid = leader_pid(s)
        before = worked_ns(pid).total()
        time.sleep(seconds := 10 * s.o.scale)
        return (worked_ns(pid).total() - before) / 1e6 / seconds

    def memory_mib() -> float:
        s.members.restart_twice()
        time.sleep(3)
        return s.members.memory_bytes(s.leader()) / MIB

    shape = new_topic(s, 100)
    fill(s, letters(100)[:10_000], 1)
    before_ms, before_mib = worked_ms(), memory_mib()
    s.run(0, "--idle", "--groups", 50, *shape)
    yield from zip(IDLE, (before_ms, worked_ms(), before_mib, memory_mib()))
