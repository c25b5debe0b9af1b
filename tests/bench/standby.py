"""Measures standbys in a region that is 80 ms away: their cost, a switch and a promotion."""

import argparse
import itertools
import math
import os
import shutil
import subprocess
import time
from collections.abc import Iterator
from statistics import median

import brokers
import kafka_port
from cluster import GIB, MIB, NODES, Cluster, cluster_of
from distance import linked
from figures import Figure, Figures
from links import CLIENT, Links
from machine import settle
from processes import Failed

TABLE, LOG = "standby", "bench/standby"
FAR = (4, 5, 6)
ROUND_TRIP_MS, MBIT = 80, 100
P99 = {"mbit": "p99 of appends with slow standbys, against none (goal: 1.1)",
       "mtu": "the same with standbys that are cut off (goal: 1.1)"}
LAG = "highest lag at half of the link's rate, ms (goal: under 1,000)"
BYTES = "bytes between the regions for an appended byte"
CLIENTS = "replog", "Java", "librdkafka"
PAUSES = {name: f"pause of {name}'s producer in a switch, ms (goal: under 2,000)"
          for name in CLIENTS}
PROMOTIONS = {gib: f"a promotion with {gib} GiB, s (goal: under 10)" for gib in (1, 8)}
ROWS = (*P99.values(), LAG, BYTES, *PAUSES.values(), *PROMOTIONS.values())
VALUES = "--values", "letters"
Rows = Iterator[tuple[str, float]]


def add_standbys(c: Cluster) -> None:
    c.flags, voters = (*c.flags, "--join", c.endpoints), c.ids
    for i in FAR:
        c.ids = (i,)
        c.start_node(i)
    c.ids = voters
    for i in FAR:
        c.group.wait_for(f"directory {i}", lambda: any(
            found["id"] == i for found in c.run("member", "list")[0]["waiting"]), 60)
        c.call("member", "add", i, "--standby", "--wait")
    c.ids = (*voters, *FAR)
    c.call("log", "create", LOG, "--no-kv")


def long_links() -> list[tuple[int, int]]:
    return [ends for pair in itertools.product(NODES, FAR) for ends in (pair, pair[::-1])]


def set_long_links(network: Links, what: str, value: int) -> None:
    for ends in long_links():
        network.set(*ends, what, value)


def p99(s: brokers.Replog) -> Rows:
    """Two clusters take turns. Slow links carry an eighth of the load, and cut ones nothing."""
    def p99_us(c: Cluster) -> float:
        return float(c.load(LOG, 3 * s.o.scale, "--rate", 1000, *VALUES)["p99_us"])

    with cluster_of(s.o, NODES, prepare=s.place) as plain:
        plain.call("log", "create", LOG, "--no-kv")
        for (what, row), usual in zip(P99.items(), (MBIT, 0)):
            set_long_links(s.network, what, 1)
            ours, bases = zip(*((p99_us(s.members), p99_us(plain)) for _ in range(5)))
            yield row, median(ours) / median(bases)
            set_long_links(s.network, what, usual)
            s.members.wait_whole(180)


def lag(s: brokers.Replog) -> Rows:
    def carried_bytes() -> int:
        return sum(s.network.carried_bytes(*ends) for ends in long_links())

    c, lags_s = s.members, []
    leader, before = c.wait_whole(), (carried_bytes(), c.wait_for(LOG, 0))
    load = c.begin("half", c.program("--log", LOG, "bench", "--dir", c.directory, *VALUES, "--rate",
                                     MBIT * 10**6 // 16 // 1024, "--seconds",
                                     math.ceil(20 * s.o.scale)))
    while load.process.poll() is None:
        metrics = c.metrics(leader)
        lags_s += [metrics[f'standby_lag_seconds{{peer="{i}"}}'] for i in FAR]
        time.sleep(0.1)
    load.finish(1)
    c.wait_whole()
    yield LAG, 1000 * max(lags_s)
    yield BYTES, (carried_bytes() - before[0]) / (c.wait_for(LOG, 0) - before[1])


def switch(s: brokers.Replog) -> Rows:
    """Each producer sends 100 records a second, during a switch to the far region and one back."""
    def feed(seconds: float) -> None:
        for _ in range(round(100 * seconds)):
            for process in running:
                os.write(process.stdin.fileno(), b"0 %d %s\n" % (next(keys), b"v" * 100))
            time.sleep(0.01)

    def times_ms(name: str) -> list[int]:
        lines = kafka_port.printed(s, name)
        if failed := [line for line in lines if not line.startswith("acknowledged ")]:
            raise Failed(f"{name} reports: {failed[0]}")
        return [int(line.split()[-1]) for line in lines]

    c, keys = s.members, itertools.count()
    c.call("log", "create", "switch#0", "--no-kv")
    running = [c.group.start(name, [*kafka_port.PROGRAMS[name](), "produce", ",".join(
        map(c.kafka_address, c.ids)), "switch"], subprocess.PIPE) for name in CLIENTS[1:]]
    feed(5)
    own = c.begin("own", c.program("--log", LOG, "bench", "--dir", c.directory, "--rate", 100,
                                   "--seconds", 3600))
    feed(4)
    began_ms = 1000 * time.time()
    for region in (FAR, NODES):
        command = c.begin("switch", c.program("standby", "switch", "--to", region[0])).process
        while command.poll() is None:
            feed(0.1)
        c.group.check(may_end=True)
        c.group.stop(command)
        feed(8)
    yield PAUSES["replog"], own.stop()["max_us"] / 1000
    n_records = next(keys)
    c.group.wait_for("all answers", lambda: n_records == sum(map(len, map(times_ms, CLIENTS[1:]))),
                     120)
    c.group.stop(*running)
    for name in CLIENTS[1:]:
        pairs = itertools.pairwise(times_ms(name))
        yield PAUSES[name], max(b - a for a, b in pairs if b > began_ms)


def promotion_s(o: argparse.Namespace, total_bytes: float) -> float:
    """The long link has no part in a promotion. So one voter on loopback fills the standbys, and
    then freezes: like a lost region, it does not even refuse connections."""
    if shutil.disk_usage(o.data).free < 5.5 * total_bytes:
        raise Failed(f"four stores of {total_bytes / GIB:g} GiB do not fit: choose another --dir")
    with cluster_of(o, (1,)) as c:
        add_standbys(c)
        rate = max(200, int(min(total_bytes / 16, 100 * MIB)) >> 14)
        with c.pouring(LOG, *VALUES, "--rate", rate):
            c.wait_for(LOG, total_bytes)
        c.wait_whole(300)
        c.freeze(1)
        c.ids, began = FAR, time.monotonic()
        c.call("standby", "promote", "--yes")
        c.call("--log", LOG, "append", "--ack", "all", "", "x")
        seconds = time.monotonic() - began
        if len(c.status()["members"]) != len(FAR):
            raise Failed(f"the promotion has left out a standby: {c.status()}")
        return seconds


def standby(o: argparse.Namespace) -> Figures:
    s = brokers.Replog(o)
    for name in CLIENTS[1:]:
        kafka_port.PROGRAMS[name]()  # the hosts reach no registry
    with linked(s) as network:
        for i in FAR:
            network.join(i, (*NODES, CLIENT), ROUND_TRIP_MS, MBIT)
        s.begin()
        add_standbys(s.members)
        for load in (p99, lag, switch):
            settle()
            yield from (Figure(TABLE, row, value) for row, value in load(s))
    for gib, row in PROMOTIONS.items():
        yield Figure(TABLE, row, promotion_s(o, gib * GIB * o.scale))


GROUPS = [standby]
