"""Measures shared consumers."""

import argparse
import json
import math
import os
import subprocess

from cluster import MIB, NODES, Cluster, cluster_of
from figures import Figure, Figures, checked, compared
from processes import Failed

JOB_BYTES, WARMUP_S = 16, 1


def prepare(c: Cluster, log: str, n_jobs: int, key: bytes = b"") -> None:
    """Creates the consumer "w" with a backlog."""
    scope = ["--log", log] if log else []
    if log:
        c.run("log", "create", log, "--no-kv")
    c.run(*scope, "consumer", "create", "w", "--shared")
    subprocess.run(c.program(*scope, "append", "--file", "-", "--batch", "100"), check=True,
                   input=(key + b"\t" + b"x" * JOB_BYTES + b"\n") * n_jobs,
                   stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def workers(c: Cluster, log: str, n: int, job_ms: object, seconds: float,
            warmup_s: float = WARMUP_S, batch: int = 0) -> str:
    program = os.path.join(os.path.dirname(c.bin_dir), "tests", "bench-workers")
    args = (c.endpoints, n, 1, JOB_BYTES, seconds, warmup_s, log, job_ms, *[batch] * bool(batch))
    return str(c.group.output("workers", [program, *map(str, args)], seconds + 120))


def many_workers(o: argparse.Namespace) -> Figures:
    seconds = max(10 * o.scale, 1)
    with cluster_of(o, NODES) as c:
        prepare(c, "jobs", round(65 * 50 * (seconds + WARMUP_S + 1)))
        one, many = (checked(workers(c, "jobs", n, 20, seconds))["records_per_s"] for n in (1, 64))
    yield from compared("jobs", "64 workers against one, with jobs of 20 ms", many, one, "/s")


def job_batches(o: argparse.Namespace) -> Figures:
    seconds, rounds = max(2 * o.scale, 1), math.ceil(3 * o.scale)
    with cluster_of(o, NODES) as c:
        prepare(c, "jobs", round(150_000 * rounds * (seconds + WARMUP_S)), b"key")
        for _ in range(rounds):
            one, many = (checked(workers(c, "jobs", 16, 0, seconds, batch=batch))["records_per_s"]
                         for batch in (0, 64))
            yield from compared("batches", "16 workers take 64 empty jobs in a call, against one",
                                many, one, "/s")


def idle_workers(o: argparse.Namespace) -> Figures:
    seconds = max(45 * o.scale, 1)
    with cluster_of(o, NODES) as c:
        prepare(c, "jobs", 0)
        before = c.run("status")[0]["last_seq"]
        workers(c, "jobs", 1000, "idle", seconds, 0)
        written = c.run("status")[0]["last_seq"] - before
    yield Figure("jobs", f"records that 1,000 idle workers write in {seconds:g} s", written,
                 least=0)


def memory_with(o: argparse.Namespace, log: str, n_jobs: int) -> float:
    with cluster_of(o, NODES) as c:
        prepare(c, log, n_jobs)
        c.run("checkpoint")
        c.restart_twice()
        figures = json.loads(workers(c, log, 4, 20, 4.5, 0))
        if figures["answered"] < 500:
            raise Failed(f"only {figures['answered']} jobs were finished")
        return float(max(map(c.memory_bytes, NODES)) / MIB)


def backlog(o: argparse.Namespace) -> Figures:
    n = max(round(10_000_000 * o.scale), 1000)
    for log, what in (("jobs", "a named log"), ("", "the default log")):
        few, many = (memory_with(o, log, n_jobs) for n_jobs in (1000, n))
        yield from compared("jobs", f"memory with a backlog of {n:,} jobs in {what}, against 1,000",
                            many, few, " MiB")


GROUPS = [many_workers, job_batches, idle_workers, backlog]
