"""Measures how named logs behave when they are many, large or busy."""

import argparse
import math
import os
import subprocess
import time
from statistics import median

from cluster import GIB, MIB, NODES, Cluster, cluster_of
from figures import AGAINST, MEASURED, Figure, Figures, compared, peaks
from loads import BATCHES
from machine import processor_seconds
from processes import Failed


def idle(o: argparse.Namespace) -> Figures:
    """Takes the medians of 45 kills and restarts of the leader."""
    n = max(round(10_000 * o.scale), 2)
    what = f"{n:,} idle logs against 2"
    with cluster_of(o, NODES) as c:
        for n_logs, column in ((2, AGAINST), (n, MEASURED)):
            c.load("idle", 1, "--logs", n_logs, "--size", 16)
            times = []
            for _ in range(math.ceil(45 * o.scale)):
                c.run("checkpoint")
                times.append(c.failover_ms())
            failovers, starts = zip(*times)
            leader = c.wait_whole()
            before = c.metrics(leader)["peer_messages_out_total"]
            time.sleep(10)
            messages = (c.metrics(leader)["peer_messages_out_total"] - before) / 10
            for row, value, unit in (
                    ("memory of a member", max(map(c.memory_bytes, NODES)) / MIB, " MiB"),
                    ("messages of the leader", messages, "/s"),
                    ("start of a member", median(starts), " ms"),
                    ("first append after the leader is killed", median(failovers), " ms")):
                yield Figure("logs", f"{what}: {row}", value, unit, column)


def writes(o: argparse.Namespace) -> Figures:
    """Fills 100 logs with 8 MiB each, which is also their retention. Then divides the member's
    `wchar` by the bytes of the values. The light load has records of 16 KiB, because the WAL pads
    each write to 4 KiB."""
    kept = max(round(8 * MIB * o.scale), 65536)
    limit = ("--retain-bytes", kept)
    for what, settings, size, load in (
            ("without retention", (), 1024, ()), ("with retention", limit, 1024, ()),
            ("with retention, at 4 MiB/s", limit, 16384, ("--rate", 256))):
        with cluster_of(o, (1,)) as c:
            for i in range(100):
                c.call("log", "create", f"w/{i}", *settings)
            with c.pouring("w", "--logs", 100):
                c.wait_for("w", 100 * kept)
            c.run("checkpoint")
            c.rest()
            before = c.written_bytes()
            appended = size * c.load("w", 40 * o.scale, "--logs", 100, "--warmup", 0,
                                     "--size", size, *load)["count"]
            c.run("checkpoint")
            c.rest()
            each = (c.written_bytes() - before) / appended
        yield Figure("disk", f"bytes written per appended byte: 100 logs {what}", each, least=1)


def latency(o: argparse.Namespace) -> Figures:
    """Finds the highest rate of each kind of log, and then appends at half of that rate."""
    limit = ("--retain-bytes", str(round(256 * MIB * o.scale)))
    for log, column in (("", AGAINST), ("named", MEASURED)):
        with cluster_of(o, NODES, *limit) as c:
            if log:
                c.run("log", "create", log, *limit)
            rate = round(c.load(log, 20 * o.scale, "--inflight", 256)["records_per_s"] / 2)
            report = c.load(log, 60 * o.scale, "--rate", rate, "--warmup", math.ceil(5 * o.scale))
        yield Figure("logs", "p99 at half of its own top rate: a named log against the default log",
                     report["p99_us"] / 1000, " ms", column)


def named_batches(o: argparse.Namespace) -> Figures:
    """Compares a named log with the default log, in alternating rounds on new clusters."""
    shapes = {"": ("letters",), " with JSON": ("json",), " with keys": ("letters", "--keyed")}
    for shape in [*shapes] * math.ceil(3 * o.scale):
        what = f"batches of 100{shape}, a named log against the default log"
        for log, column in (((), AGAINST), (("--logs", 1), MEASURED)):
            with cluster_of(o, NODES) as c:
                report = c.load("", 4 * o.scale, *log, *BATCHES, "--values", *shapes[shape])
            yield Figure("named", f"{what}: rate", report["records_per_s"], "/s", column)
            yield Figure("named", f"{what}: p99", report["p99_us"] / 1000, " ms", column)


def view(o: argparse.Namespace) -> Figures:
    """Counts the processor time for scattered keys, until the compactions have ended."""
    n = max(round(200_000 * o.scale), 10_000)
    for column, settings in ((AGAINST, ("--no-kv",)), (MEASURED, ())):
        with cluster_of(o, (1,)) as c:
            c.run("log", "create", column, *settings)
            before = processor_seconds(c.nodes[1].pid)
            c.run("--log", column, "bench", "--fill", n)
            c.run("checkpoint")
            c.rest()
            yield Figure("named", "a member's processor time for a record: with a key-value view "
                         "against `no_kv`", 1e6 * (processor_seconds(c.nodes[1].pid) - before) / n,
                         " µs", column)


def many_keys(o: argparse.Namespace) -> Figures:
    n = max(round(100_000 * o.scale), 100)
    with cluster_of(o, NODES) as c:
        c.run("log", "create", "keys")
        c.run("--log", "keys", "bench", "--size", 100, "--fill", n)
        c.run("checkpoint")
        for _ in range(math.ceil(3 * o.scale)):
            one, many = (c.load("keys", 2 * o.scale, "--get", n, *batch)["records_per_s"]
                         for batch in ((), ("--batch", 100)))
            yield from compared("batches", "32 threads get 100 keys in a call, against one", many,
                                one, "/s")


def readers(o: argparse.Namespace) -> Figures:
    """Compares many readers of one log and of a log each. All logs together get 1,000 appends a
    second."""
    def p99_ms(*logs: object) -> float:
        with cluster_of(o, NODES) as c:
            return c.load("", 5 * o.scale, *logs, "--readers", n, "--rate", 1000,
                          "--size", 256)["reader_p99_us"] / 1000

    n = max(round(1000 * o.scale), 2)
    for _ in range(math.ceil(3 * o.scale)):
        default = p99_ms()
        for what, n_logs in (("one named log", 1), ("one log each", n)):
            yield from compared("logs", f"p99 of {n:,} readers: {what} against the default log",
                                p99_ms("--logs", n_logs), default, " ms")


def small_ms(c: Cluster) -> dict[str, float]:
    """Returns the median times of the commands that a neighbour must not slow down."""
    reads, lists = [], []
    for _ in range(31):
        began = time.monotonic()
        lines = c.read_lines(c.endpoints, "--log", "small")
        reads.append(time.monotonic() - began)
        if lines != 1000:
            raise Failed(f"the small log has {lines} records")
        began = time.monotonic()
        c.call("log", "list")
        lists.append(time.monotonic() - began)
    return {"reading 1,000 records": 1000 * median(reads),
            "`log list`": 1000 * median(lists)}


def beside(c: Cluster, alone: dict[str, float], what: str) -> Figures:
    for command, ms in small_ms(c).items():
        yield from compared("logs", f"{command}: next to {what}, against alone", ms,
                            alone[command], " ms")


def fill_small(c: Cluster, n: int) -> None:
    lines = "".join(f"{os.urandom(8).hex()}\t{os.urandom(512).hex()}\n" for _ in range(n))
    subprocess.run(c.program("--log", "small", "append", "--file", "-", "--batch", "1"),
                   input=lines, text=True, check=True, capture_output=True)


def large_batches(o: argparse.Namespace) -> Figures:
    """Times reads of a small log before and after three large batches. Each of 3,000 other logs has
    a consumer."""
    n = max(round(3000 * o.scale), 2)
    with cluster_of(o, (1,)) as c:
        c.run("log", "create", "files", "--no-kv")
        c.load("t", 1, "--logs", n, "--size", 16, "--rate", n)
        for i in range(n):  # `log list` looks up the lag of each
            c.call("--log", f"t/{i}", "consumer", "create", "app")
        c.run("log", "create", "small")
        c.run("log", "create", "import", "--no-kv")
        fill_small(c, 1000)
        c.run("checkpoint")
        alone = small_ms(c)
        for _ in range(3):  # the ids of these two logs enclose all others
            c.run("--log", "files", "bench", "--fill", 10)
            c.run("--log", "import", "bench", "--fill", 2800, "--batch", 2800)
            c.run("checkpoint")
        yield from beside(c, alone, f"batches of 3 MiB, with {n:,} logs")


def neighbour(o: argparse.Namespace) -> Figures:
    """Times reads of a small log, which is written in ten parts while a large one grows."""
    with cluster_of(o, (1,)) as c:
        c.run("log", "create", "small")
        fill_small(c, 1000)
        c.run("checkpoint")
        alone = small_ms(c)
        for command in (("delete", "small"), ("create", "small"), ("create", "big")):
            c.run("log", *command)
        for step in range(1, 11):
            fill_small(c, 100)
            with c.pouring("big"):
                c.wait_for("big", 5 * GIB * o.scale * step / 10)
        c.run("checkpoint")
        time.sleep(20 * o.scale)
        yield from beside(c, alone, f"a log of {5 * o.scale:g} GiB")
        full = c.disk_bytes("store")
        size, began = c.run("log", "list", "big")[0]["bytes"], time.monotonic()
        c.run("log", "delete", "big")
        c.group.wait_for("free space", lambda: full - c.disk_bytes("store") >= 0.95 * size, 120)
        yield Figure("disk", f"until 95 % of a deleted log of {5 * o.scale:g} GiB are free",
                     time.monotonic() - began, " s")


def retention(o: argparse.Namespace) -> Figures:
    """Samples `du` each second. A small log with a stuck consumer and one record of the default log
    must survive."""
    with cluster_of(o, (1,)) as c:
        c.run("append", "old", "record")
        c.run("log", "create", "small")
        c.run("log", "create", "busy", "--no-kv", "--retain-bytes", 256 * MIB)
        c.run("--log", "small", "consumer", "create", "stuck", "--hold")
        fill_small(c, 1000)
        sizes: list[int] = []
        with c.pouring("busy"):
            c.wait_for("busy", 20 * GIB * o.scale, lambda: sizes.append(c.disk_bytes()))
        if (c.read_lines(c.endpoints), c.read_lines(c.endpoints, "--log", "small")) != (1, 1000):
            raise Failed("a neighbour of the busy log has lost records")
    yield from peaks("disk", f"disk use while {20 * o.scale:g} GiB pass a log that keeps 256 MiB",
                     sizes)


def large(o: argparse.Namespace) -> Figures:
    """Compares a short history with a long one, in 100 logs and one with 100,000 keys."""
    what = f"a history of {20 * o.scale:g} GiB against one of {2 * o.scale:g}"
    with cluster_of(o, (1,)) as c:
        c.run("log", "create", "keys")
        keys = max(round(100_000 * o.scale), 100)
        c.run("--log", "keys", "bench", "--size", 256, "--fill", keys)
        for gib, column in ((2, AGAINST), (20, MEASURED)):
            with c.pouring("bulk", "--logs", 100):
                c.wait_for("bulk", gib * GIB * o.scale)
            c.rest()
            for row, log, load in (("gets", "keys", ("--get", keys)),
                                   ("appends", "bulk", ("--logs", 100))):
                for _ in range(3):
                    yield Figure("logs", f"{what}: {row}",
                                 c.load(log, 5 * o.scale, *load)["records_per_s"], "/s", column)
            yield Figure("logs", f"{what}: memory", c.memory_bytes(1) / MIB, " MiB", column)


GROUPS = [named_batches, view, many_keys, latency, readers, idle, large, large_batches, neighbour,
          writes, retention]
