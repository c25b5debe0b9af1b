"""Measures the leader's costs for a record: bytes with each codec, and time of each thread."""

import argparse
from collections.abc import Callable
from functools import partial

import brokers
from cluster import NODES, cluster_of
from figures import Figure, Figures
from machine import worked_ns, written_bytes
from processes import Failed

CODECS = "none", *brokers.CODECS
RATE = "batches of 100, JSON"
BYTES = tuple(f"bytes of a record {place}" for place in ("to a follower", "stored", "written"))
BATCHES = "--batch", 100, "--inflight", 16
THREADS = ("rpc poll", "kafka", "read bulk", "rpc loop", "node", "wal", "apply", "runs seal",
           "rocksdb:high", "rocksdb:low")
TURNS = "turns"  # any thread runs them, but only one at a time


def compression(o: argparse.Namespace) -> Figures:
    def counts() -> list[float]:
        c.checkpoint()
        return [c.metrics(leader % 3 + 1)["rpc_received_bytes_total"], c.disk_bytes("store"),
                written_bytes(c.nodes[leader].pid)]

    for codec in CODECS:
        with cluster_of(o, NODES) as c:
            c.call("log", "create", "a", "--no-kv", *("--compression", codec) * (codec != "none"))
            c.rest()
            leader = c.wait_whole()
            before, report = counts(), c.load("a", 5 * o.scale, "--values", "json", *BATCHES)
            yield Figure("compression", RATE, report["records_per_s"], "/s", codec)
            n = c.run("log", "list", "a")[0]["records"]
            for row, then, now in zip(BYTES, before, counts()):
                yield Figure("compression", row, (now - then) / n, "", codec)


def append(settings: list[str], args: tuple[object, ...], s: brokers.Replog) -> int:
    s.members.call("log", "create", "a", *settings)
    s.members.load("a", 3 * s.o.scale, "--values", "json", *args)
    return s.members.run("log", "list", "a")[0]["records"]


def produce(codec: str, batch: int, s: brokers.Replog) -> int:
    return brokers.send_events(s, codec, 3 * s.o.scale, "--batch", batch)["answered"]


def fetch(s: brokers.Replog) -> int:
    return s.run(3 * s.o.scale, "--scan")["count"]


# Each load returns the number of its records.
LOADS: dict[str, Callable[[brokers.Replog], int]] = {
    "256 appends in flight": partial(append, ["--no-kv"], ("--inflight", 256)),
    "batches of 100": partial(append, ["--no-kv"], BATCHES),
    "the same with a view": partial(append, [], (*BATCHES, "--keyed")),
    "Kafka: batches of 16, lz4": partial(produce, "lz4", 16),
    "Kafka: batches of 1,000, zstd": partial(produce, "zstd", 1000),
    "Kafka: fetching these": fetch}


def threads(o: argparse.Namespace) -> Figures:
    """Yields the processor time for a record of the leader's main threads. Each load has one
    client, which the threads of a pool serve in turn. So a pool counts as one thread."""
    s = brokers.Replog(o)
    try:
        for row, load in LOADS.items():
            if load is not fetch:
                s.begin()
                s.members.rest()
            pid = s.members.nodes[leader := s.members.wait_whole()].pid
            turns_s = s.members.metrics(leader)["turn_seconds_total"]
            before, n = worked_ns(pid), load(s)
            turns_s = s.members.metrics(leader)["turn_seconds_total"] - turns_s
            yield Figure("threads", row, turns_s * 1e6 / n, " µs", TURNS, least=0)
            s.members.checkpoint()
            spent_ns = worked_ns(pid) - before
            for name in THREADS:
                yield Figure("threads", row, spent_ns[name] / n / 1000, " µs", name, least=0)
            if (busiest := spent_ns.most_common(1)[0][0]) not in THREADS:
                raise Failed(f"{row}: the busiest thread is {busiest}: add it to THREADS")
    finally:
        s.stop()


GROUPS = [compression, threads]
