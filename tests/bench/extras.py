"""Measures headers, batches over several logs, and timers."""

import argparse
import math
import time
from statistics import median

from cluster import MIB, NODES, Cluster, cluster_of
from figures import AGAINST, MEASURED, Figure, Figures, checked, compared
from processes import Failed

DAY_S = 86400
SINGLY_AT = ("--batch", 1, "--inflight", 1024, "--at")  # in a batch, their times would differ


def extras(o: argparse.Namespace) -> Figures:
    def rate(*args: object) -> float:
        with cluster_of(o, NODES) as c:
            return c.load("", 3 * o.scale, "--inflight", 16, "--batch", 99, *args)["records_per_s"]

    for _ in range(math.ceil(3 * o.scale)):
        plain = rate("--logs", 1)
        yield from compared("extras", "three small headers against none",
                            rate("--logs", 1, "--headers", 3), plain, "/s")
        yield from compared("extras", "a batch over three logs against one",
                            rate("--logs", 3, "--parts", 3), plain, "/s")


def fill(c: Cluster, log: str, n: int, size: int, *later: object, view: bool = False) -> float:
    """Creates a log with n records, which `later` may turn into timers. Returns their rate."""
    c.run("log", "create", log, *([] if view else ["--no-kv"]))
    command = c.program("--log", log, "bench", "--fill", n, "--size", size, *later)
    return checked(c.group.output("fill", command, 3600))["records_per_s"]


def counts(c: Cluster, log: str) -> tuple[int, int]:
    info = c.run("log", "list", log)[0]
    return info["timers"], info["records"]


def waiting_timers(o: argparse.Namespace) -> Figures:
    """Compares two clusters: memory after two restarts, failovers, and appends."""
    n = max(round(10_000_000 * o.scale), 1000)
    what = f"{n:,} waiting timers against none"
    with cluster_of(o, NODES) as empty, cluster_of(o, NODES) as full:
        clusters = [(AGAINST, empty), (MEASURED, full)]
        empty.run("log", "create", "later", "--no-kv")
        fill(full, "later", n, 16, "--batch", 64, "--at", int(time.time()) + DAY_S)
        for column, c in reversed(clusters):
            c.run("--timeout", 60000, "checkpoint")
            c.rest()
            c.restart_twice()
            yield Figure("extras", f"{what}: memory of a restarted member",
                         max(map(c.memory_bytes, NODES)) / MIB, " MiB", column)
            times = [c.failover_ms("--log", "later")[0] for _ in range(math.ceil(15 * o.scale))]
            yield Figure("extras", f"{what}: first append after the leader is killed",
                         median(times), " ms", column)
        for column, c in clusters * math.ceil(3 * o.scale):
            yield Figure("extras", f"{what}: appends to their log",
                         c.load("later", 3 * o.scale)["records_per_s"], "/s", column)
            c.wait_whole()
        if (left := counts(full, "later")[0]) != n:
            raise Failed(f"{left} of {n} timers are waiting")


def due_timers(o: argparse.Namespace) -> Figures:
    """Measures from the due time until `log list` shows no timer. A fifth as many timers of another
    log keep waiting: they were the trial that has set the due time."""
    for view in (True, False):
        yield from fire_all(o, view)


def fire_all(o: argparse.Namespace, view: bool) -> Figures:
    def other_appends(seconds: int) -> list[str]:
        """With --clients, the load does not measure the disk first."""
        return c.program("bench", "--logs", 1, "--clients", 1, "--rate", 1000, "--warmup", 1,
                         "--seconds", seconds)

    n = max(round(1_000_000 * o.scale), 1000)
    what = f"{n:,} timers that are due at once" + ("" if view else ", with `no_kv`")
    with cluster_of(o, NODES) as c:
        alone = checked(c.group.output("alone", other_appends(math.ceil(10 * o.scale)), 99))
        load = c.begin("beside", other_appends(3600))
        time.sleep(1.5)  # its warm-up, which a small fill would not outlast
        batched = fill(c, "plain", n, 100, view=view)
        load.stop()
        fill_s = n / fill(c, "trial", n // 10, 100, *SINGLY_AT, int(time.time()) + DAY_S)
        due_s = math.ceil(time.time() + 1.6 * fill_s + 5)
        fill(c, "due", n, 100, *SINGLY_AT, due_s, view=view)
        if counts(c, "due") != (n, 0) or (left_s := due_s - 1 - time.time()) < 0:
            raise Failed("the timers were due before all were set: repeat the group")
        time.sleep(left_s)
        load = c.begin("others", other_appends(3600))
        while (found := counts(c, "due"))[0]:
            load.check()
            time.sleep(0.2)
        rate = n / (time.time() - due_s)
        during = load.stop()
        if found[1] != n:
            raise Failed(f"{n} timers have appended {found[1]} records")
    yield from compared("extras", f"{what}, against batches of 100", rate, batched, "/s")
    yield from compared("extras", f"{what}: p99 of other appends, against alone",
                        during["p99_us"] / 1000, alone["p99_us"] / 1000, " ms")


GROUPS = [extras, waiting_timers, due_timers]
