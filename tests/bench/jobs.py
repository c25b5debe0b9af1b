"""Measures shared consumers against their goals. README.md has the method."""

import argparse
import json
import os
import statistics
import subprocess
import sys
from collections.abc import Iterator
from typing import Any

from cluster import MIB
from logs import Row, cluster_of, main, ratio
from processes import Failed
from steps import prepare_peers, settle
from systems import NODES, Load, Nats, check_figures

JOB_BYTES, WARMUP_S, ROUNDS = 16, 1, 7
FASTEST = 40_000  # jobs a second; a backlog must last for a whole run


def prepare(c: Any, log: str, n_jobs: int) -> None:
    """Creates the consumer "w" with a backlog."""
    scope = ["--log", log] if log else []
    if log:
        c.run("log", "create", log, "--no-kv")
    c.run(*scope, "consumer", "create", "w", "--shared")
    subprocess.run(c.program(*scope, "append", "--file", "-", "--batch", "100"), check=True,
                   input=(b"\t" + b"x" * JOB_BYTES + b"\n") * n_jobs, stdout=subprocess.DEVNULL,
                   stderr=subprocess.DEVNULL)


def workers(c: Any, o: argparse.Namespace, log: str, n: int, job_ms: object, seconds: float,
            warmup_s: float = WARMUP_S) -> str:
    program = os.path.join(os.path.dirname(o.bin), "tests", "bench-workers")
    args = (c.endpoints, n, 1, JOB_BYTES, seconds, warmup_s, log, job_ms)
    return str(c.group.output("workers", [program, *map(str, args)], seconds + 120))


def rate(out: str, n: int) -> float:
    return float(check_figures(out, Load("", "", n))["records_per_s"])


def jetstream(o: argparse.Namespace) -> Iterator[Row]:
    reason = prepare_peers("jobs.sh", o.build, [Nats.name], [], not o.skip_install).get(Nats.name)
    if reason:
        raise Failed(reason)
    seconds = max(10 * o.scale, 1)
    n_jobs = round(FASTEST * (seconds + WARMUP_S))
    rates: dict[str, list[float]] = {"": [], "jobs": [], "nats": []}
    for i in range(ROUNDS):
        for log in ("", "jobs"):
            with cluster_of(o, NODES) as c:
                prepare(c, log, n_jobs)
                rates[log].append(rate(workers(c, o, log, 16, 0, seconds), 16))
        settle()
        nats = Nats(os.path.join(o.data, f"nats{i}"), o.build, o.bin, seconds)
        try:
            nats.start()
            args = (nats.target(), 16, 1, JOB_BYTES, seconds, WARMUP_S, n_jobs)
            command = [os.path.join(o.build, "nats_workers"), *map(str, args)]
            rates["nats"].append(rate(nats.group.output("workers", command, seconds + 120), 16))
        finally:
            nats.stop()
    other = statistics.median(rates["nats"])
    for log, what in (("jobs", "a named log"), ("", "the default log")):
        own = statistics.median(rates[log])
        rounds = sorted(a / b for a, b in zip(rates[log], rates["nats"]))
        spread = f"; rounds from {100 * rounds[0]:.0f} to {100 * rounds[-1]:.0f} %"
        yield (f"16 workers with empty jobs in {what}, against JetStream", "100 %",
               ratio(own, other, "/s") + spread, own >= other)


def scaling(o: argparse.Namespace) -> Iterator[Row]:
    seconds = max(10 * o.scale, 1)
    with cluster_of(o, NODES) as c:
        prepare(c, "jobs", round(65 * 50 * (seconds + WARMUP_S + 1)))
        one, many = (rate(workers(c, o, "jobs", n, 20, seconds), n) for n in (1, 64))
    yield ("64 workers against one, with jobs of 20 ms", "50 times",
           f"{many:,.0f} against {one:.1f}/s: {many / one:.1f} times", many >= 50 * one)


def idle(o: argparse.Namespace) -> Iterator[Row]:
    seconds = max(45 * o.scale, 1)
    with cluster_of(o, NODES) as c:
        prepare(c, "jobs", 0)
        before = c.run("status")[0]["last_seq"]
        workers(c, o, "jobs", 1000, "idle", seconds, 0)
        written = c.run("status")[0]["last_seq"] - before
    yield f"records that 1,000 idle workers write in {seconds:g} s", "0", str(written), written == 0


def memory_with(o: argparse.Namespace, log: str, n_jobs: int) -> float:
    with cluster_of(o, NODES) as c:
        prepare(c, log, n_jobs)
        c.run("checkpoint")
        for _ in range(2):
            for i in NODES:
                c.kill(i)
            for i in NODES:
                c.start_node(i)
            c.wait_whole()
        figures = json.loads(workers(c, o, log, 4, 20, 4.5, 0))
        if figures["answered"] < 500:
            raise Failed(f"only {figures['answered']} jobs were finished")
        return float(max(map(c.memory_bytes, NODES)) / MIB)


def backlog(o: argparse.Namespace) -> Iterator[Row]:
    n = max(round(10_000_000 * o.scale), 1000)
    for log, what in (("jobs", "a named log"), ("", "the default log")):
        few, many = (memory_with(o, log, n_jobs) for n_jobs in (1000, n))
        yield (f"memory with a backlog of {n:,} jobs in {what}, against 1,000", "at most 110 %",
               ratio(many, few, " MiB", 1), many <= 1.1 * few)


if __name__ == "__main__":
    sys.exit(main("jobs", __doc__, {f.__name__: f for f in (jetstream, scaling, idle, backlog)}))
