"""The loads that run on each system."""

import argparse
import functools
import math
import os
import pathlib
import tempfile
import time
from collections.abc import Callable

import install
from cluster import MIB, NODES, Members
from figures import Figure, Figures, Results, checked
from machine import counter, processor_seconds, say, settle
from processes import Failed
from systems import OWN_TOOL, Settings, System

APPENDS = {  # logs, appends in flight, records in an append, bytes in a record, row
    "one": (1, 1, 1, 1024, "one append at a time"),
    "256": (1, 256, 1, 1024, "256 appends in flight"),
    "batches": (1, 16, 100, 1024, "batches of 100"),
    "bulk": (1, 32, 900, 1024, "batches of 900"),
    "small": (1, 16, 100, 100, "batches of 100, records of 100 bytes"),
    "100-logs": (100, 256, 1, 1024, "100 logs, 256 appends in flight"),
    "100-logs-batches": (100, 16, 100, 1024, "100 logs, batches of 100"),
    "1000-logs": (1000, 256, 1, 1024, "1,000 logs, 256 appends in flight")}
REPLAY, PAUSE = "one reader replays a log from the {}", "pause after the leader is killed"
WAIT, MEMORY = "{} of 1,000 appends a second", "memory of a member"
KEYED, VIEW = "batches of 100 with keys", "batches of 100 with keys and a key-value view"
PYTHON = "one producer in Python, with keys"
APPEND_S = 10  # three rounds of the headline loads must fit into an hour
COMPILING, COMPILED_ATTEMPTS = 0.1, 5  # a load counts if compilers take this share, or less
FASTEST: dict[tuple[str, tuple], Settings] = {}  # by system and load, for the later rounds
BATCHES = ("--inflight", 16, "--batch", 100)
FASTEST_JOBS_PER_S = 20_000  # a backlog must last for a whole run


def usage(members: Members) -> tuple[float, float]:
    """Returns the processor time of all members, and the bytes that one has written."""
    pids = [process.pid for process in members.nodes.values()]
    return (sum(map(processor_seconds, pids)),
            sum(counter(pid, "io", "write_bytes") - counter(pid, "io", "cancelled_write_bytes")
                for pid in pids) / len(pids))


def fastest(s: System, load: tuple, choices: list[Settings]) -> Settings:
    if len(choices) > 1 and (s.name, load) not in FASTEST:
        rates = {}
        for settings in choices:
            rates[settings] = s.run(3 * s.o.scale, *load, *settings)["records_per_s"]
            s.begin()
        say(f"{s.name}: the settings reach {rates}")
        FASTEST[s.name, load] = max(rates, key=rates.get)
    return FASTEST.get((s.name, load), choices[0])


def appends(name: str, s: System) -> Figures:
    n_logs, inflight, batch, size, row = APPENDS[name]
    load = ("--inflight", inflight, "--batch", batch, "--size", size,
            *("--logs", n_logs) * (n_logs > 1))
    settings = fastest(s, load, s.settings(n_logs, inflight, batch))
    os.sync()
    before = usage(s.members)
    report = s.run(APPEND_S * s.o.scale, *load, "--warmup", 0, *settings)
    yield Figure("appends", row, report["records_per_s"], "/s")
    if name == "256":
        seconds, written = (now - then for now, then in zip(usage(s.members), before))
        yield Figure("costs", "processor time of all members for an append",
                     1e6 * seconds / report["count"], " µs")
        yield Figure("costs", "bytes that a member writes per appended byte",
                     written / size / report["count"], least=0.9)
        yield Figure("costs", MEMORY, max(map(s.members.memory_bytes, NODES)) / MIB, " MiB")


def keyed(s: System) -> Figures:
    load = (*BATCHES, "--keyed")
    settings = fastest(s, load, [x for x in s.settings(1, 16, 100) if OWN_TOOL not in x])
    s.drop_view()
    os.sync()
    report = s.run(APPEND_S * s.o.scale, *load, "--warmup", 0, *settings)
    yield Figure("appends", KEYED, report["records_per_s"], "/s")


def keyed_view(s: System) -> Figures:
    report = s.run(2 * APPEND_S * s.o.scale, *BATCHES, "--keyed", "--warmup", 0)
    yield Figure("appends", VIEW, report["records_per_s"], "/s")


def python(s: System, size: int = 1024, row: str = PYTHON) -> Figures:
    s.drop_view()
    os.sync()
    report = s.run_library(install.python_load(), *s.producer, size, 5 * s.o.scale)
    yield Figure("appends", row, report["records_per_s"], "/s")


def python_small(s: System) -> Figures:
    return python(s, 100, f"{PYTHON}, records of 100 bytes")


def clients(s: System) -> Figures:
    n = math.ceil(1000 * s.o.scale)
    report = s.run(10 * s.o.scale, "--clients", n, "--warmup", s.warmup_s)
    yield Figure("appends", f"{n:,} clients, one append at a time", report["records_per_s"], "/s")


def fixed_rate(s: System) -> Figures:
    """A latency counts from the time when its append was due."""
    report = s.run(8 * s.o.scale, "--rate", 1000, "--warmup", s.warmup_s)
    for percentile in ("p50", "p99"):
        yield Figure("waits", WAIT.format(percentile), report[f"{percentile}_us"] / 1000, " ms")


def failover(s: System) -> Figures:
    leader = s.leader()
    load = s.members.begin("pause", s.command("--inflight", 1, "--warmup", 0, *s.failover))
    s.wait_for_appends()
    time.sleep(3)
    s.members.group.check()
    s.members.kill(leader)
    yield Figure("waits", PAUSE, load.finish(200)["max_us"] / 1000, " ms")
    s.stop()  # a further load needs all three members


def replay_rate(s: System, n: int, is_cold: bool) -> float:
    """Repeats a read of n records until the kernel's counters confirm where they came from."""
    for _ in range(6):
        if is_cold:
            s.members.evict()
        before = s.members.fetched_bytes()
        report = s.run(60, "--read")
        if report["records_per_s"] * (report["seconds"] + 0.001) < n:  # the time is rounded
            raise Failed(f"the reader lacks some of {n} records: {report}")
        share = (s.members.fetched_bytes() - before) / (1024 * n)
        say(f"{s.name}: {share:.0%} of a read came from the disk")
        # A short log may fit into a member's own memory.
        if (share > 0.8 or s.o.scale < 1) if is_cold else share < 0.05:
            return report["records_per_s"]
        time.sleep(15 * is_cold)  # lets such a cache expire
    raise Failed(f"no read was {'cold' if is_cold else 'warm'}")


def replay(s: System) -> Figures:
    """Reads what batches have written. A host may still cache the virtual disk of a cold read."""
    n = 100 * s.run(4 * s.o.scale, *BATCHES, "--warmup", 0)["count"]
    os.sync()
    for source in ("page cache", "disk"):
        yield Figure("readers", REPLAY.format(source), replay_rate(s, n, source == "disk"), "/s")


def followers(s: System) -> Figures:
    """Measures from the time when an append was due until a reader has it."""
    report = s.run(5 * s.o.scale, "--readers", 100, "--rate", 1000, "--size", 256,
                   "--warmup", s.warmup_s)
    yield Figure("readers", "100 readers follow 1,000 appends a second: p99",
                 report["reader_p99_us"] / 1000, " ms")


def workers(s: System) -> Figures:
    """Each worker takes one job at a time, and waits until its end is confirmed. Kafka has a share
    group, and JetStream a pull consumer."""
    seconds = math.ceil(10 * s.o.scale)
    report = s.work(16, FASTEST_JOBS_PER_S * (seconds + 2), seconds)
    yield Figure("readers", "16 workers finish empty jobs", report["records_per_s"], "/s")


LOADS = {name: functools.partial(appends, name) for name in APPENDS} | {
    load.__name__.replace("_", "-"): load
    for load in (clients, keyed, keyed_view, python, python_small, fixed_rate, replay, followers,
                 workers, failover)}


def once_compiled(s: System, load: Callable[..., Figures]) -> list[Figure]:
    """Repeats a load while Java compiles its code, which can hide most of Kafka's rate."""
    for _ in range(COMPILED_ATTEMPTS if s.o.scale == 1 else 1):
        s.begin()
        before_s, began = s.compiled_s(), time.monotonic()
        figures = [*load(s)]
        share = (s.compiled_s() - before_s) / (time.monotonic() - began) / (os.cpu_count() or 1)
        if share <= COMPILING:
            break
        say(f"warning: the compilers of {s.name} took {share:.0%} of the processors")
    return figures


def run_all(s: System, results: Results, loads: dict[str, Callable[..., Figures]]) -> None:
    def run(name: str) -> Figures:
        return (figure._replace(column=s.title) for figure in once_compiled(s, loads[name]))

    settle()
    try:
        for name in loads:
            if name in s.lacks:
                say(f"{s.name} has no load {name}")
            elif not results.add(f"{s.name} {name}", functools.partial(run, name)):
                s.stop()
    finally:
        s.stop()


def bare(o: argparse.Namespace) -> Figures:
    """Runs the programs that contain their own load."""
    floor, libraft = install.c_program("floor"), install.c_program("libraft")
    for name in ("one", "256", "batches"):
        _, *shape, row = APPENDS[name]
        load = [*map(str, shape), str(math.ceil(5 * o.scale)), "1"]
        settle()
        m = Members(tempfile.mkdtemp(dir=o.data), lambda i: [
            libraft, ",".join(map(str, (i, *(m.base + k for k in NODES), m.data(i)))), *load])
        try:
            report = checked(m.group.output("floor", [floor, m.directory, *load], 100))
            yield Figure("bare", row, report["records_per_s"], "/s", "three bare processes")
            for i in NODES:
                os.mkdir(m.data(i))
            m.start()
            leader = m.group.wait_for("libraft", lambda: [
                i for i in NODES if m.nodes[i].poll() == 0], 100, may_end=True)[0]
            report = checked(pathlib.Path(m.directory, f"node{leader}.out").read_text())
            yield Figure("bare", row, report["records_per_s"], "/s", "libraft")
        finally:
            m.stop()


GROUPS = [bare]
