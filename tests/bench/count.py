"""Counts the instructions outside of the kernel that replogd executes for each record."""

import argparse
import itertools
import json
import os
import pathlib
import re
import shutil

import install
from cluster import NODES, Cluster, cluster_of
from figures import Figure, Figures, checked
from processes import Failed

# callgrind slows everything down. The scrub begins after a minute, within whichever load runs then.
FLAGS = ("--election-ms", "5000", "--stall-ms", "20000", "--scrub", "off")
# Makes memcpy use vector instructions: callgrind would count each byte of a single `rep movsb`.
TUNABLES = ("GLIBC_TUNABLES=glibc.cpu.x86_rep_movsb_threshold=0x10000000:"
            "glibc.cpu.x86_rep_stosb_threshold=0x10000000")
REPLAY = "replay of batches"
# Timers cause much of the instructions of single appends, so their count depends on the rate.
LOADS = {"one append at a time": (1, 1, "--rate", 80), "64 appends in flight": (64, 1),
         "batches of 100": (16, 100), REPLAY: (16, 100)}
LEAST = 100  # the hash of a record alone takes more


def control(c: Cluster, *args: str) -> None:
    for node in c.nodes.values():
        c.group.output("control", ["callgrind_control", *args, str(node.pid)], 60)


def seal(c: Cluster, log: str) -> None:
    """Writes the buffered records of a named log, so that each is counted with its own load."""
    if log:
        c.run("--timeout", 60000, "checkpoint")


def append(o: argparse.Namespace, c: Cluster, log: str, row: str, seconds: float) -> float:
    """Returns the number of records."""
    inflight, batch, *rate = LOADS[row]
    before = c.metrics(leader := c.wait_whole())["commit_seq"]
    c.load(log, seconds * o.scale, "--inflight", inflight, "--batch", batch, "--warmup", 0, *rate)
    seal(c, log)
    return (c.metrics(leader)["commit_seq"] - before) * batch / (batch + (batch > 1))


def replay(c: Cluster, log: str) -> float:
    report = checked(json.dumps(c.run(*(log and ("--log", log)), "bench", "--read")[-1]))
    return report["records_per_s"] * report["seconds"]


def counted(o: argparse.Namespace, build: str, directory: object, log: str, row: str) -> Figures:
    """Each row has a new cluster, or RocksDB could compact the records of an earlier row in it."""
    def prepare(c: Cluster) -> None:
        c.nodes_bin = directory
        c.under = lambda i: ["env", TUNABLES, "valgrind", "-q", "--tool=callgrind",
                             "--instr-atstart=no", f"--callgrind-out-file=counts-{i}"]

    with cluster_of(o, NODES, *FLAGS, prepare=prepare) as c:
        if build == "release":  # it begins at a low level, without time index and record count
            c.wait_whole()
            c.group.output("upgrade", [f"{directory}/replog", "--endpoints", c.endpoints,
                                       "--timeout", "60000", "upgrade", "--yes"], 120)
        if log:
            c.run("--timeout", 60000, "log", "create", log)
        leader, kind = c.wait_whole(), log or "default"
        append(o, c, log, row, 7.5)
        control(c, "-i", "on")
        # The appends take long, because the fixed cost of seal() counts, too.
        n = replay(c, log) if row == REPLAY else append(o, c, log, row, 20)
        if c.wait_whole() != leader:
            raise Failed("the leader has changed")
        control(c, "-i", "off")
        control(c, "-d")
        totals = []
        for i in NODES:
            role = "leader" if i == leader else "follower"
            kept = shutil.copy(os.path.join(c.directory, f"counts-{i}.1"),
                               o.out / f"callgrind.{build}.{kind}.{row.split()[0]}.{role}.{i}")
            found = re.findall(r"^totals: (\d+)", pathlib.Path(kept).read_text(), re.MULTILINE)
            totals.append((role, sum(map(int, found))))
    if row == REPLAY:  # any member may serve it
        totals = [("all members", sum(total for _, total in totals))]
    for role, total in totals:
        yield Figure("instructions", f"{kind} log, {row}, {role}", total / n, "", build, LEAST)


def instructions(o: argparse.Namespace) -> Figures:
    """Counts with callgrind, in this build and in the last release. The counts also vary with the
    random shape of RocksDB's skip list, and by 1 % on a busy machine."""
    for log, row in itertools.product(("named", ""), LOADS):
        yield from counted(o, "release", install.release(), log, row)
        yield from counted(o, "current", o.bin, log, row)


GROUPS = [instructions]
