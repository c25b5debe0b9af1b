"""Counts the instructions outside of the kernel that replogd executes for each record."""

import argparse
import os
import pathlib
import re
import shutil

import install
from cluster import NODES, Cluster, cluster_of
from figures import Figure, Figures
from processes import Failed

# callgrind slows everything down. The scrub begins after a minute, within whichever load runs then.
FLAGS = ("--election-ms", "5000", "--stall-ms", "20000", "--scrub", "off")
# Makes memcpy use vector instructions: callgrind would count each byte of a single `rep movsb`.
TUNABLES = ("GLIBC_TUNABLES=glibc.cpu.x86_rep_movsb_threshold=0x10000000:"
            "glibc.cpu.x86_rep_stosb_threshold=0x10000000")
# Timers cause much of the instructions of single appends, so their count depends on the rate.
LOADS = {"one append at a time": (1, 1, "--rate", 80), "64 appends in flight": (64, 1),
         "batches of 100": (16, 100)}
LEAST = 100  # the hash of a record alone takes more


def control(c: Cluster, *args: str) -> None:
    for node in c.nodes.values():
        c.group.output("control", ["callgrind_control", *args, str(node.pid)], 60)


def seal(c: Cluster, log: str) -> None:
    """Writes the buffered records of a named log, so that each is counted with its own load."""
    if log:
        c.run("--timeout", 60000, "checkpoint")


def counted(o: argparse.Namespace, build: str, directory: object, log: str) -> Figures:
    def prepare(c: Cluster) -> None:
        c.nodes_bin = directory
        c.under = lambda i: ["env", TUNABLES, "valgrind", "-q", "--tool=callgrind",
                             "--instr-atstart=no", f"--callgrind-out-file=counts-{i}"]

    with cluster_of(o, NODES, *FLAGS, prepare=prepare) as c:
        if log:
            c.run("--timeout", 60000, "log", "create", log)
        leader, kind = c.wait_whole(), log or "default"
        for dump, (row, (inflight, batch, *rate)) in enumerate(LOADS.items(), 1):
            load = ("--inflight", inflight, "--batch", batch, "--warmup", 0, *rate)
            c.load(log, 7.5 * o.scale, *load)
            seal(c, log)
            before = c.metrics(leader)["commit_seq"]
            control(c, "-i", "on")
            c.load(log, 20 * o.scale, *load)  # long, because the fixed cost of seal() counts, too
            seal(c, log)
            if c.wait_whole() != leader:
                raise Failed("the leader has changed")
            control(c, "-i", "off")
            control(c, "-d")
            n = (c.metrics(leader)["commit_seq"] - before) * batch / (batch + (batch > 1))
            for i in NODES:
                role = "leader" if i == leader else "follower"
                kept = shutil.copy(os.path.join(c.directory, f"counts-{i}.{dump}"),
                                   o.out / f"callgrind.{build}.{kind}.{role}.{inflight}")
                total = re.findall(r"^totals: (\d+)", pathlib.Path(kept).read_text(), re.MULTILINE)
                yield Figure("instructions", f"{kind} log, {row}, {role}", sum(map(int, total)) / n,
                             "", build, LEAST)


def instructions(o: argparse.Namespace) -> Figures:
    """Counts with callgrind, in this build and in the last release. The counts also vary with the
    random shape of RocksDB's skip list, and by 1 % on a busy machine."""
    for log in ("", "named"):
        yield from counted(o, "release", install.release(), log)
        yield from counted(o, "current", o.bin, log)


GROUPS = [instructions]
