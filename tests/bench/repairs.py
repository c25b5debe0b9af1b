"""Measures what damage and copies cost a cluster whose members have 1 or 8 GiB of history."""

import argparse
import contextlib
import datetime
import json
import pathlib
import shutil
import time
from collections.abc import Iterator
from typing import Any

from cluster import GIB, MIB, NODES, Cluster, cluster_of
from damage import flip_bit
from figures import Figure, Figures
from processes import Failed

TABLE, LOG = "repairs", "history"
SIZES = {"1 GiB": GIB, "8 GiB": 8 * GIB}
ROWS = BIT_MS, BIT_KIB, TABLE_MIB, BITS_S, KILLS, RELEASED, SCRUB_S, SCRUB_P99 = (
    "a flipped bit in the history: ms from its discovery",
    "the same: KiB fetched",
    "a flipped bit in a table: MiB fetched",
    "100 flipped bits on each member: seconds for `verify` under load",
    "bytes of a copy with ten kills, against none",
    "bytes for a released member, against the tenth that it lacks",
    "a scrub during 50 MiB/s of appends with a retention: seconds",
    "their p99, against no scrub")
FLAGS = "--log-format", "json", "--log-level", "debug", "--segment-bytes", "16M"
VALUES = "--values", "letters"
WAIT_S = 1200
Rows = Iterator[tuple[str, float]]


def events(c: Cluster, i: int, name: str) -> list[dict[str, Any]]:
    """Returns these events of a member's present process."""
    lines = pathlib.Path(c.directory, f"node{i}.err").read_text().splitlines(keepends=True)
    return [json.loads(line) for line in lines if f'"{name}"' in line and line.endswith("\n")]


def seconds_of(event: dict[str, Any]) -> float:
    return datetime.datetime.fromisoformat(event["time"]).timestamp()


def run_files(c: Cluster, i: int) -> dict[pathlib.Path, int]:
    """Returns the size of each file of runs that is not being moved."""
    sizes = {}
    for path in sorted(pathlib.Path(c.data(i), "store", "runs").glob("*.run")):
        with contextlib.suppress(FileNotFoundError):
            sizes[path] = path.stat().st_size
    return sizes


def flip_runs(c: Cluster, i: int, shares: list[float]) -> None:
    """The first byte of a page is never padding."""
    pages = [(path, at) for path, size in run_files(c, i).items() for at in range(0, size, 4096)]
    for share in shares:
        flip_bit(*pages[int(len(pages) * share)])


def follower(c: Cluster) -> int:
    return int(c.wait_whole()) % len(NODES) + 1


def await_healthy(c: Cluster) -> None:
    c.group.wait_for("whole members", lambda: (status := c.status()) and all(
        m["state"] in ("leader", "follower") for m in status["members"]), WAIT_S)


def fetched_bytes(c: Cluster, i: int) -> float:
    return float(c.metrics(i)["seed_received_bytes_total"])


def await_filled(c: Cluster, i: int) -> float:
    c.group.wait_for("the copy", lambda: events(c, i, "store_filled"), WAIT_S)
    await_healthy(c)
    return fetched_bytes(c, i)


def pour(c: Cluster, total_bytes: float) -> int:
    """Limits the rate, so that the log does not grow far beyond total_bytes."""
    with c.pouring(LOG, *VALUES, "--rate", max(200, int(min(total_bytes / 32, 200 * MIB)) >> 14)):
        c.wait_for(LOG, total_bytes)
    c.call("--timeout", 60000, "checkpoint")
    time.sleep(3)  # for the truncation of the WAL
    return c.wait_for(LOG, 0)


def one_bit(c: Cluster) -> Rows:
    flip_runs(c, i := follower(c), [0.5])
    c.run("verify")
    (found, *_), (repaired,) = events(c, i, "store_damaged"), events(c, i, "run_repaired")
    yield BIT_MS, max(1000 * (seconds_of(repaired) - seconds_of(found)), 1)
    yield BIT_KIB, c.metrics(i)["repaired_bytes_total"] / 1024


def one_table(c: Cluster) -> Rows:
    c.kill(i := follower(c))
    path = max(pathlib.Path(c.data(i), "store").glob("*.sst"), key=lambda p: p.stat().st_size)
    flip_bit(path, path.stat().st_size // 2)
    before = run_files(c, i)
    c.start_ms(i)
    with contextlib.suppress(Failed):  # it finds the damage
        c.call("verify")
    yield TABLE_MIB, await_filled(c, i) / MIB
    if not before.items() <= run_files(c, i).items():
        raise Failed("the repair of a table has replaced runs")


def many_bits(c: Cluster) -> Rows:
    n_records = c.read_lines(c.endpoints, "--log", LOG)
    for i in NODES:
        flip_runs(c, i, [(3 * k + i) / 302 for k in range(100)])
    load = c.begin("live", c.program("--log", "live", "bench", "--rate", 1000, "--readers", 2,
                                     "--seconds", 3600))
    if (n := c.read_lines(c.endpoints, "--log", LOG)) != n_records:
        raise Failed(f"a reader has got {n} of {n_records} records")
    began = time.monotonic()
    c.run("verify")
    await_healthy(c)
    yield BITS_S, time.monotonic() - began
    load.stop()


def copy(c: Cluster, size_bytes: int, n_kills: int) -> float:
    """Replaces a member, and kills the three members in turn. Returns the fetched bytes."""
    c.kill(i := follower(c))
    shutil.rmtree(c.data(i))
    c.start_node(i)
    c.group.wait_for("the empty directory", lambda: c.run("member", "list")[0]["waiting"], 60)
    c.run("member", "replace", i)
    earlier_bytes = 0.0
    for k in range(n_kills):
        while sum(run_files(c, i).values()) < size_bytes * (k + 1) / (n_kills + 3):
            c.group.check()
            time.sleep(0.005)
        if events(c, i, "store_filled"):
            raise Failed(f"the copy has ended after {k} kills")
        victim = (i + k - 1) % len(NODES) + 1
        earlier_bytes += fetched_bytes(c, i) if victim == i else 0
        c.kill(victim)
        c.start_node(victim)
        c.group.wait_for("the restart", lambda k=victim: c.http_get(k, "/metrics"), 60)
    return earlier_bytes + await_filled(c, i)


def released(c: Cluster, size_bytes: int) -> Rows:
    c.kill(i := follower(c))
    c.run("member", "release", i)
    lacked_bytes = pour(c, size_bytes * 10 / 9) - size_bytes
    c.start_node(i)
    c.group.wait_for("a copy for the released member", lambda: events(c, i, "store_filled"), 120)
    yield RELEASED, await_filled(c, i) / lacked_bytes


def scrub(c: Cluster, size_bytes: int) -> Rows:
    def restart(*flags: str) -> None:
        c.kill(*NODES)
        c.flags = *FLAGS, *flags
        for i in NODES:
            c.start_node(i)
        c.wait_whole()

    args = "--size", 16384, "--rate", 3200, *VALUES
    c.run("log", "set", LOG, "--retain-bytes", size_bytes)
    restart("--scrub-start-ms", "2s")
    began = time.monotonic()
    load = c.begin("live", c.program("--log", LOG, "bench", *args, "--seconds", 3600))
    c.group.wait_for("the scrubs", lambda: all(events(c, i, "scrub_finished") for i in NODES),
                     WAIT_S)
    yield SCRUB_S, (seconds := time.monotonic() - began)
    p99_us = load.stop()["p99_us"]
    restart("--scrub", "off")
    yield SCRUB_P99, p99_us / c.load(LOG, seconds, *args)["p99_us"]


def all_rows(c: Cluster, least_bytes: float) -> Rows:
    for log in (LOG, "live"):
        c.run("log", "create", log, "--no-kv")
    c.run("bench", "--fill", 1000)
    size_bytes = pour(c, least_bytes)
    yield from one_bit(c)
    yield from one_table(c)
    yield from many_bits(c)
    yield KILLS, copy(c, size_bytes, 10) / copy(c, size_bytes, 0)
    yield from released(c, size_bytes)
    c.run("verify")
    yield from scrub(c, size_bytes)


def repairs(o: argparse.Namespace) -> Figures:
    """Records have 16 KiB of random letters, and there are 1,000 keys. `verify` finds the damage.
    The segments are small, so that the WAL has lost the tenth that the released member lacks."""
    for column, size_bytes in SIZES.items():
        with cluster_of(o, NODES, *FLAGS, "--scrub", "off") as c:
            for row, value in all_rows(c, max(size_bytes * o.scale, GIB)):
                yield Figure(TABLE, row, value, column=column)


GROUPS = [repairs]
