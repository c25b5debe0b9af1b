"""Measures shared consumers."""

import argparse
import json
import math
import os
import statistics
import subprocess
import time

import install
from cluster import MIB, NODES, Cluster, cluster_of
from figures import Figure, Figures, checked, compared
from harness import Test
from jobs import HOUR_MS, Jobs
from named_logs import Logs
from processes import Failed
from stock_grpc import OWN_CONNECTION, grpc

JOB_BYTES, WARMUP_S = 16, 1
SINGLE_JOBS_PER_S, BATCHED_JOBS_PER_S = 50_000, 750_000  # backlogs suffice up to these rates


def prepare(c: Cluster, log: str, n_jobs: int, key: bytes = b"", ordered: bool = False) -> None:
    """Creates the consumer "w" with a backlog. That of an ordered one has 1,000 keys in turn."""
    scope = ["--log", log] if log else []
    if log:
        c.run("log", "create", log, "--no-kv")
    c.run(*scope, "consumer", "create", "w", "--shared", *["--ordered"] * ordered)
    keys = [b"%d" % i for i in range(1000)] if ordered else [key]
    lines = b"".join(k + b"\t" + b"x" * JOB_BYTES + b"\n" for k in keys)
    subprocess.run(c.program(*scope, "append", "--file", "-", "--batch", "100"), check=True,
                   input=lines * (n_jobs // len(keys)),
                   stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def workers(c: Cluster, log: str, n: int, job_ms: object, seconds: float,
            warmup_s: float = WARMUP_S, batch: int = 0, program: str = "") -> str:
    program = program or os.path.join(os.path.dirname(c.bin_dir), "tests", "bench-workers")
    args = (c.endpoints, n, 1, JOB_BYTES, seconds, warmup_s, log, job_ms, *[batch] * bool(batch))
    return str(c.group.output("workers", [program, *map(str, args)], seconds + 120))


def many_workers(o: argparse.Namespace) -> Figures:
    """The workers sleep during each job."""
    seconds = max(10 * o.scale, 1)
    with cluster_of(o, NODES) as c:
        prepare(c, "jobs", round(65 * 50 * (seconds + WARMUP_S + 1)))
        one, many = (checked(workers(c, "jobs", n, 20, seconds))["records_per_s"] for n in (1, 64))
    yield from compared("jobs", "64 workers against one, with jobs of 20 ms", many, one, "/s")


def job_batches(o: argparse.Namespace) -> Figures:
    seconds = max(2 * o.scale, 1)
    n_jobs = round((SINGLE_JOBS_PER_S + BATCHED_JOBS_PER_S) * (seconds + WARMUP_S))
    for _ in range(math.ceil(3 * o.scale)):
        with cluster_of(o, NODES) as c:
            prepare(c, "jobs", n_jobs, b"key")
            one, many = (checked(workers(c, "jobs", 16, 0, seconds, batch=batch))["records_per_s"]
                         for batch in (0, 64))
        yield from compared("batches", "16 workers take 64 empty jobs in a call, against one",
                            many, one, "/s")


def empty_rate(o: argparse.Namespace, is_release: bool, batch: int, ordered: bool) -> float:
    seconds, release = max(3 * o.scale, 1), install.release()
    members = str(release) if is_release else o.bin
    program = f"{release}/bench-workers" if is_release and not batch else ""  # 0.5 has no batches
    with cluster_of(o, NODES, prepare=lambda c: setattr(c, "nodes_bin", members)) as c:
        n_jobs = round((BATCHED_JOBS_PER_S if batch else SINGLE_JOBS_PER_S) * (seconds + WARMUP_S))
        prepare(c, "jobs", n_jobs, ordered=ordered)
        c.wait_whole()
        out = workers(c, "jobs", 16, 0, seconds, batch=batch, program=program)
    return float(checked(out)["records_per_s"])


def empty_jobs(o: argparse.Namespace) -> Figures:
    """Compares this build with the last release, in alternating rounds on new clusters."""
    kinds = [("singly", 0, False), ("64 in a call", 64, False), ("in order", 0, True)]
    for i, (what, batch, ordered) in enumerate(kinds * math.ceil(4 * o.scale)):
        turns = (i % 2 == 0, i % 2 == 1)  # each version goes first in half of the rounds
        rates = {is_release: empty_rate(o, is_release, batch, ordered) for is_release in turns}
        yield from compared("jobs", f"16 workers finish empty jobs {what}, against the last "
                            "release", rates[False], rates[True], "/s")


def start_ms(jobs: Jobs) -> float:
    """Returns the time from the beginning of an append until a worker has its job."""
    began = time.monotonic()
    seq, job = jobs.logs.put(jobs.log, b"new"), jobs.one()
    ms = 1000 * (time.monotonic() - began)
    if job.record.seq != seq or jobs.work(done=[job]).lost:
        raise Failed(f"job {job.record.seq} was leased instead of {seq}, or its lease was lost")
    return ms


def after_stuck(o: argparse.Namespace, n_jobs: int, ordered: bool) -> tuple[float, float]:
    """Returns the start of a new job in ms, and the leader's memory in MiB."""
    with cluster_of(o, NODES) as c:
        def connect() -> Jobs:
            channel = grpc.insecure_channel(c.address(c.wait_whole()), OWN_CONNECTION)
            return Jobs(Logs(Test(o.bin, o.data), channel=channel), "jobs", worker="bench")

        c.run("log", "create", "jobs", "--no-kv")
        jobs = connect().create(ordered=ordered, backoff={"delays_ms": [HOUR_MS]})
        jobs.add(n_jobs, b"stuck", b"x" * JOB_BYTES)
        jobs.fail(1 if ordered else n_jobs, reason="ConnectionError: the endpoint does not answer")
        start_ms(jobs)  # opens the blocked jobs
        c.run("checkpoint")
        c.restart_twice()
        jobs = connect()
        ms = statistics.median(start_ms(jobs) for _ in range(51))
        return ms, c.memory_bytes(c.wait_whole()) / MIB


def stuck_jobs(o: argparse.Namespace) -> Figures:
    """Measures after two restarts. Each failed job has a reason of 45 bytes."""
    if not grpc:
        raise Failed("the group stuck-jobs needs grpcio: install python3-grpcio")
    n = min(max(round(100_000 * o.scale), 2000), 250_000)
    for what, ordered in (("a retry", False), ("their key", True)):
        few, many = (after_stuck(o, n_jobs, ordered) for n_jobs in (1, n))
        stuck = f"while {n:,} jobs wait for {what}, against one"
        yield from compared("jobs", f"start of a new job {stuck}", many[0], few[0], " ms")
        yield from compared("jobs", f"memory {stuck}", many[1], few[1], " MiB")


def idle_workers(o: argparse.Namespace) -> Figures:
    """Compares the end of the log before and after a time in which each worker's call ends
    twice."""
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
    """Takes the largest `RssAnon` after two restarts and some finished jobs."""
    n = max(round(10_000_000 * o.scale), 1000)
    for log, what in (("jobs", "a named log"), ("", "the default log")):
        few, many = (memory_with(o, log, n_jobs) for n_jobs in (1000, n))
        yield from compared("jobs", f"memory with a backlog of {n:,} jobs in {what}, against 1,000",
                            many, few, " MiB")


GROUPS = [many_workers, job_batches, empty_jobs, stuck_jobs, idle_workers, backlog]
