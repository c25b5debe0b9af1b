"""Measures how quotas and the shares of callers protect a light producer, on both ports."""

import argparse
import contextlib
import struct
import time
from collections.abc import Iterator

import brokers
from cluster import MIB, Load
from figures import Figure, Figures, Report
from kafka_wire import Connection, pack
from processes import Failed

TABLE = "quotas"
KAFKA, OWN = PORTS = "Kafka's port", "replog's port"
QUOTA_MIB = 10
FLOOD = ("--clients", 50, "--inflight", 4, "--batch", 100)
ALONE = "p99 of a light producer alone, ms"
FAIR = "next to a flood of 50 connections, against alone"
UNSHARED = "the same, if both have one client id, and so one share"
BOUND = {mib: f"next to that flood with a quota of {mib} MiB/s, against alone"
         for mib in (1, QUOTA_MIB)}
STEADY = f"next to one client that sends {QUOTA_MIB} MiB/s by itself, against alone"
KEPT = "rate of the flood with two shares, against one"
RATES = {1: "rate of 1 connection, against its quota",
         100: "rate of 100 connections, against their quota"}
UNBOUND = "single appends with 10,000 quotas that do not bind, against none"
PUBLISHED = (ALONE, FAIR, *BOUND.values(), STEADY, RATES[100], UNBOUND)


def begin(s: brokers.Replog, port: str, client: str, seconds: float, *args: object) -> Load:
    words = ("--client-id", client, "--seconds", max(round(seconds * s.o.scale), 1), *args)
    own = ("--log", s.first_log(), "bench", "--dir", s.members.directory, *words)
    return s.members.begin("flood" if "--batch" in args else "single",
                           s.command(*words) if port == KAFKA else s.members.program(*own))


def run(s: brokers.Replog, port: str, client: str, seconds: float, *args: object) -> Report:
    return begin(s, port, client, seconds, *args).finish(400)


def light_ms(s: brokers.Replog, port: str) -> float:
    return run(s, port, "light", 10, "--rate", 200, "--size", 100, "--warmup", 3)["p99_us"] / 1000


@contextlib.contextmanager
def quota(s: brokers.Replog, mib: int, *who: str) -> Iterator[None]:
    s.members.run("quota", "set", *who, "--produce", mib * MIB)
    yield
    s.members.run("quota", "delete", *who)


def set_many(s: brokers.Replog, removes: bool) -> None:
    """One of these quotas applies to the load, and is too high to bind it."""
    (rate,) = struct.unpack(">q", struct.pack(">d", 2.0**40))
    entries = [([("client-id", f"client-{i}")], [("producer_byte_rate", rate, removes)])
               for i in range(10_000)]
    host, port = s.members.kafka_address(1).split(":")
    with contextlib.closing(Connection(int(port), host=host)) as k:
        _, results = k.send(49, 0, pack("[[ss][sqb]]b", entries, 0)).receive("i[hs[ss]]")
    if any(error for error, *_ in results):
        raise Failed(f"the quotas were refused: {results[0]}")


def neighbours(s: brokers.Replog, port: str) -> Iterator[tuple[str, float]]:
    def flooded(client: str, *args: object) -> tuple[float, float]:
        s.members.rest()
        brokers.new_topic(s)
        flood, began = begin(s, port, client, 3000, *args), time.monotonic()
        times = light_ms(s, port) / alone_ms
        flood.check()
        s.members.group.stop(flood.process)
        return times, s.held() / (time.monotonic() - began)

    brokers.new_topic(s)
    alone_ms = light_ms(s, port)
    yield ALONE, alone_ms
    steady = ("--rate", 100, "--batch", 1, "--size", QUOTA_MIB * MIB // 100)
    yield STEADY, flooded("flood", *steady)[0]
    for mib, row in BOUND.items():
        with quota(s, mib, "--client", "flood"):
            yield row, flooded("flood", *FLOOD)[0]
    fair, unshared = flooded("flood", *FLOOD), flooded("light", *FLOOD)
    yield from ((FAIR, fair[0]), (UNSHARED, unshared[0]), (KEPT, fair[1] / unshared[1]))


def limits(s: brokers.Replog, port: str) -> Iterator[tuple[str, float]]:
    """The rates count only the values. A quota also counts about 1 % for their frames."""
    def single_rate() -> float:
        return run(s, port, "client-1", 5, "--inflight", 256, "--size", 100)["records_per_s"]

    brokers.new_topic(s)
    for n, row in RATES.items():
        with quota(s, QUOTA_MIB, "--user", "ANONYMOUS"):
            report = run(s, port, "bound", 30, "--clients", n, "--inflight", 4, "--batch", 16,
                         "--warmup", 3)
        yield row, report["records_per_s"] * 1024 / (QUOTA_MIB * MIB)
    before = single_rate()
    set_many(s, removes=False)
    bound = single_rate() + single_rate()
    set_many(s, removes=True)
    yield UNBOUND, bound / (before + single_rate())


def quotas(o: argparse.Namespace) -> Figures:
    s = brokers.Replog(o)
    try:
        for port in PORTS:
            for load in (neighbours, limits):
                s.begin()
                for row, value in load(s, port):
                    yield Figure(TABLE, row, value, "", port)
    finally:
        s.stop()


GROUPS = [quotas]
