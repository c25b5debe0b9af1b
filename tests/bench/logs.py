"""Measures named logs against their goals. README.md has the method."""

import argparse
import contextlib
import json
import math
import os
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import Any

import report
from cluster import MIB, Cluster
from processes import Failed
from steps import ROOT, build_release, end_on_signals, prepare_peers, say, settle
from systems import NODES, WINDOW_64, Nats, check_figures

GIB = 1 << 30
BULK = ["--size", "16384", "--inflight", "64", "--warmup", "0"]

Row = tuple[str, str, str, bool]  # what, goal, measured, met


class Logs(Cluster):
    def run(self, *args: object) -> list[Any]:
        """Runs a command, and returns its lines of JSON."""
        out = self.group.output("command", self.program(*map(str, args)), 3600)
        return [json.loads(line) for line in out.splitlines()]

    def call(self, *args: object) -> None:
        """Runs a short command. Unlike `run`, which polls every 100 ms, it can be timed."""
        done = subprocess.run(self.program(*map(str, args)), capture_output=True, text=True)
        if done.returncode:
            raise Failed(done.stderr)

    def load(self, log: str, seconds: float, *args: object) -> dict[str, Any]:
        appends = () if "--get" in args else ("--dir", self.directory)
        out = self.run(*(("--log", log) if log else ()), "bench", *appends,
                       "--seconds", math.ceil(seconds), *args)
        return dict(check_figures(json.dumps(out[-1]), None))

    @contextlib.contextmanager
    def pouring(self, log: str, *args: object) -> Iterator[None]:
        """Appends large records as fast as it can."""
        command = self.program("--log", log, "bench", *BULK, "--seconds", "36000", "--dir",
                               self.directory, *map(str, args))
        process = self.group.start("pour", command)
        try:
            yield
        finally:
            self.group.stop(process)

    def wait_for(self, log: str, total_bytes: float,
                 watch: Callable[[], object] = lambda: None) -> int:
        """Waits until the logs with this prefix have had total_bytes, and returns their bytes.
        Calls `watch` often."""
        while (n := sum(x["appended_bytes"] for x in self.run("log", "list", log))) < total_bytes:
            self.group.check()
            watch()
            time.sleep(1)
        return int(n)

    def io_bytes(self, counter: str) -> int:
        with open(f"/proc/{self.nodes[1].pid}/io") as f:
            return next(int(line.split()[1]) for line in f if line.startswith(f"{counter}:"))

    def written_bytes(self) -> int:
        return self.io_bytes("wchar")

    def gets(self, keys: int, seconds: float) -> tuple[float, float]:
        """Returns the median rate of three rounds, and the bytes from the disk for each get."""
        before = self.io_bytes("read_bytes")
        rates = [self.load("keys", seconds, "--get", keys)["records_per_s"] for _ in range(3)]
        read = self.io_bytes("read_bytes") - before
        return statistics.median(rates), read / (sum(rates) * math.ceil(seconds))

    def rest(self) -> float:
        """Waits until the store has ended its compactions, and returns the time of that."""
        ended, before = time.monotonic(), -MIB
        while (now := self.written_bytes()) >= before + MIB:
            before, ended = now, time.monotonic()
            time.sleep(3)
        return ended

    def disk_bytes(self) -> int:
        out = subprocess.run(["du", "-s", "-B1", self.data(1)], capture_output=True, text=True)
        return int(out.stdout.split()[0])

    def memory_bytes(self, i: int) -> int:
        with open(f"/proc/{self.nodes[i].pid}/status") as f:
            return 1024 * next(int(line.split()[1]) for line in f if line.startswith("RssAnon:"))


@contextlib.contextmanager
def cluster_of(o: argparse.Namespace, ids: tuple[int, ...], *flags: str) -> Iterator[Any]:
    c = Logs(os.path.join(o.data, "logs"), o.bin, *flags)
    c.use_nodes(ids)
    try:
        settle()
        c.start()
        yield c
    finally:
        c.stop()


def ratio(value: float, base: float, unit: str, digits: int = 0) -> str:
    return f"{value:,.{digits}f} against {base:,.{digits}f}{unit}: {100 * value / base:.0f} %"


def idle_figures(c: Any) -> dict[str, float]:
    """Kills the leader and starts it again, several times. Then watches the idle cluster."""
    failovers, starts = [], []
    for _ in range(45):
        c.run("checkpoint")
        leader = c.wait_whole()
        began = time.monotonic()
        c.kill(leader)
        c.call("append", "", "x")
        failovers.append(time.monotonic() - began)
        began = time.monotonic()
        c.start_node(leader)
        while (c.http_get(leader, "/ready") or (0,))[0] != 200:
            c.group.check()
            time.sleep(0.005)
        starts.append(time.monotonic() - began)
    leader = c.wait_whole()
    before = c.metrics(leader)["peer_messages_out_total"]
    time.sleep(10)
    return {"messages": (c.metrics(leader)["peer_messages_out_total"] - before) / 10,
            "memory": max(map(c.memory_bytes, NODES)) / MIB,
            "failover": 1000 * statistics.median(failovers),
            "start": 1000 * statistics.median(starts)}


def idle(o: argparse.Namespace) -> Iterator[Row]:
    n = max(round(10_000 * o.scale), 2)
    with cluster_of(o, NODES) as c:
        c.load("idle", 1, "--logs", 2, "--size", 16)
        few = idle_figures(c)
        c.load("idle", 1, "--logs", n, "--size", 16)
        many = idle_figures(c)
    more = many["memory"] - few["memory"]
    yield f"{n:,} idle logs: more memory of a member", "under 32 MiB", f"{more:.0f} MiB", more < 32
    for key, what, unit, most in (("messages", "messages of the leader", "/s", 1.05),
                                  ("start", "from the start of a member until it is ready", " ms",
                                   1.2),
                                  ("failover", "first append after the leader is killed", " ms",
                                   1.2)):
        yield (f"{n:,} idle logs against 2: {what}", f"at most {100 * most:.0f} %",
               ratio(many[key], few[key], unit), many[key] <= most * few[key])


def writes(o: argparse.Namespace) -> Iterator[Row]:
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
        yield (f"bytes written for each appended one, with the WAL: 100 logs {what}", "at most 3",
               f"{each:.1f} for {appended / MIB:,.0f} MiB", each <= 3)


def medians(o: argparse.Namespace, key: str, n_logs: int, seconds: float,
            *load: object) -> list[float]:
    """Returns a figure of the load on the default log, on one named log, and on n_logs."""
    def measure(*logs: object) -> float:
        with cluster_of(o, NODES) as c:
            return float(c.load("", seconds * o.scale, *logs, *load)[key])
    rounds = [(measure(), measure("--logs", 1), measure("--logs", n_logs))
              for _ in range(math.ceil(3 * o.scale))]
    return [statistics.median(runs) for runs in zip(*rounds)]


def spread(o: argparse.Namespace) -> Iterator[Row]:
    default, one, many = medians(o, "records_per_s", 1000, 20, "--inflight", 256)
    for what, rate, base in (("a named log against the default log", one, default),
                             ("1,000 logs against one", many, one)):
        yield (f"single appends, 256 in flight: {what}", "80 %", ratio(rate, base, "/s"),
               rate >= 0.8 * base)


def latency(o: argparse.Namespace) -> Iterator[Row]:
    limit = ("--retain-bytes", str(round(256 * MIB * o.scale)))
    rates, p99 = {}, {}
    for log in ("", "named"):
        with cluster_of(o, NODES, *limit) as c:
            if log:
                c.run("log", "create", log, *limit)
            rates[log] = round(c.load(log, 20 * o.scale, "--inflight", 256)["records_per_s"] / 2)
            p99[log] = c.load(log, 60 * o.scale, "--rate", rates[log],
                              "--warmup", math.ceil(5 * o.scale))["p99_us"] / 1000
    yield ("p99 at half of the highest rate, with retention: a named log against the default log",
           "under 200 %", f"{ratio(p99['named'], p99[''], ' ms', 1)}; at {rates['named']:,} and "
           f"{rates['']:,}/s", p99["named"] < 2 * p99[""])


def readers(o: argparse.Namespace) -> Iterator[Row]:
    n, hard = max(round(1000 * o.scale), 2), resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    default, *named = medians(o, "reader_p99_us", n, 5, "--readers", n, "--rate", 1000,
                              "--size", 256)
    for what, p99 in zip(("one named log", "one log each"), named):
        yield (f"p99 of {n:,} readers that follow {what}, against the default log", "under 200 %",
               ratio(p99 / 1000, default / 1000, " ms", 1), p99 < 2 * default)


def jetstream(o: argparse.Namespace) -> Iterator[Row]:
    reason = prepare_peers("logs.sh", o.build, [Nats.name], [], not o.skip_install).get(Nats.name)
    if reason:
        raise Failed(reason)
    seconds = math.ceil(120 * o.scale)
    for n in (1, 100):
        with cluster_of(o, NODES) as c:
            own = c.load("stream", seconds, "--logs", n)["records_per_s"]
        settle()
        nats = Nats(os.path.join(o.data, "nats"), o.build, o.bin, seconds)
        nats.streams = n
        try:
            nats.start()
            other = nats.run(WINDOW_64)["records_per_s"]
        finally:
            nats.stop()
        yield (f"named logs against streams of JetStream, {n} of each, 64 in flight, {seconds:g} s",
               "over 100 %", ratio(own, other, "/s"), own > other)


def small_ms(c: Any) -> dict[str, float]:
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
    return {"reading 1,000 records": 1000 * statistics.median(reads),
            "`log list`": 1000 * statistics.median(lists)}


def beside(c: Any, alone: dict[str, float], what: str) -> Iterator[Row]:
    for command, ms in small_ms(c).items():
        yield (f"{command} beside {what}", "under 200 %", ratio(ms, alone[command], " ms", 1),
               ms < 2 * alone[command])


def fill_small(c: Any, n: int) -> None:
    lines = "".join(f"{os.urandom(8).hex()}\t{os.urandom(512).hex()}\n" for _ in range(n))
    subprocess.run(c.program("--log", "small", "append", "--file", "-", "--batch", "1"),
                   input=lines, text=True, check=True, capture_output=True)


def batches(o: argparse.Namespace) -> Iterator[Row]:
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


def neighbour(o: argparse.Namespace) -> Iterator[Row]:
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
        full = c.disk_bytes()
        size, began = c.run("log", "list", "big")[0]["bytes"], time.monotonic()
        c.run("log", "delete", "big")
        while full - c.disk_bytes() < 0.95 * size and time.monotonic() - began < 120:
            time.sleep(0.5)
        seconds = time.monotonic() - began
        yield ("deleting that log on the idle member: until 95 % of its size is free", "60 s",
               f"{seconds:.0f} s; {full / MIB:,.0f} MiB before, {c.disk_bytes() / MIB:,.0f} after",
               seconds <= 60)


def retention(o: argparse.Namespace) -> Iterator[Row]:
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
    half = len(sizes) // 2
    yield (f"disk use while {20 * o.scale:g} GiB pass through a log with 256 MiB of retention",
           "2,048 MiB",
           f"at most {max(sizes[:half + 1]) / MIB:,.0f} MiB in the first half, "
           f"{max(sizes[half:]) / MIB:,.0f} in the second "
           f"({len(sizes)} samples)", max(sizes) < 2 * GIB)


def large_figures(c: Any, o: argparse.Namespace, keys: int, gib: int) -> dict[str, float]:
    seconds = max(10 * o.scale, 1)
    with c.pouring("bulk", "--logs", 100):
        first = c.wait_for("bulk", (gib - max(gib / 5, 1)) * GIB * o.scale)
        began, written = time.monotonic(), c.written_bytes()
        poured = c.wait_for("bulk", max(gib * GIB * o.scale, first + 1)) - first
        figures = {"filling": poured / MIB / (time.monotonic() - began),
                   "written": (c.written_bytes() - written) / poured}
    began = time.monotonic()
    figures["busy"] = c.load("keys", seconds / 5, "--get", keys)["records_per_s"]
    figures["rest"] = c.rest() - began
    figures["gets"], figures["gets read"] = c.gets(keys, seconds)
    subprocess.run(c.program("--log", "keys", "scan"), stdout=subprocess.DEVNULL, check=True)
    figures["cached"], figures["cached read"] = c.gets(keys, seconds)
    figures["appends"] = statistics.median(
        c.load("bulk", seconds / 2, "--logs", 100)["records_per_s"] for _ in range(3))
    return figures | {"memory": c.memory_bytes(1) / MIB}


def large(o: argparse.Namespace) -> Iterator[Row]:
    with cluster_of(o, (1,)) as c:
        c.run("log", "create", "keys")
        keys = max(round(100_000 * o.scale), 100)
        c.run("--log", "keys", "bench", "--size", 256, "--fill", keys)
        small, big = (large_figures(c, o, keys, gib) for gib in (2, 20))
    what = f"a history of {20 * o.scale:g} GiB against one of {2 * o.scale:g}"
    written = f"; {big['written']:.1f} against {small['written']:.1f} bytes written for each"
    busy = (f"; {big['busy']:,.0f} against {small['busy']:,.0f}/s during the {big['rest']:.0f} and "
            f"{small['rest']:.0f} s of compactions before")
    read = {key: f"; each reads {big[key + ' read']:,.0f} against {small[key + ' read']:,.0f} "
            "bytes from the disk" for key in ("gets", "cached")}
    for key, name, unit, more in (("appends", "appends", "/s", ""),
                                  ("gets", "gets after filling it", "/s", read["gets"] + busy),
                                  ("cached", "gets after a scan of the keys", "/s", read["cached"]),
                                  ("filling", "filling it", " MiB/s", written)):
        yield (f"{what}: {name}", "80 %", ratio(big[key], small[key], unit) + more,
               big[key] >= 0.8 * small[key])
    yield (f"{what}: memory", "at most 110 %", ratio(big["memory"], small["memory"], " MiB"),
           big["memory"] <= 1.1 * small["memory"])


GROUPS = {f.__name__: f for f in (idle, writes, spread, latency, readers, jetstream, batches,
                                  neighbour, retention, large)}
Groups = dict[str, Callable[[argparse.Namespace], Iterator[Row]]]


def parse(script: str, description: str, groups: Groups) -> argparse.Namespace:
    p = argparse.ArgumentParser(prog=f"tests/bench/{script}.sh", description=description)
    p.add_argument("--only", default=",".join(groups), help="groups, of %(default)s")
    p.add_argument("--scale", type=float, default=1, help="of sizes and times; checks the script")
    p.add_argument("--dir", default="/var/tmp", help="where the data go (default %(default)s)")
    p.add_argument("--bin", help="programs that are built already")
    p.add_argument("--build", default=os.path.join(ROOT, "build-bench"),
                   help="for results and tools")
    p.add_argument("--skip-install", action="store_true")
    p.add_argument("--write", action="store_true", help="put the table into docs/performance.md")
    o = p.parse_args()
    if set(o.only.split(",")) - set(groups) or (o.write and o.scale != 1):
        p.error(f"--only takes some of {', '.join(groups)}; --write needs the full scale")
    return o


def main(script: str, description: str, groups: Groups) -> int:
    """Runs the groups that the command line chooses, and prints their table."""
    o, has_failed = parse(script, description, groups), False
    end_on_signals()
    o.bin = os.path.abspath(o.bin or build_release(f"{script}.sh"))
    os.makedirs(o.build, exist_ok=True)
    path, rows = os.path.join(o.build, f"{script}-{o.scale:g}.json"), {}
    with contextlib.suppress(FileNotFoundError), open(path) as f:
        rows = json.load(f)  # other groups keep their last figures
    for name in o.only.split(","):
        with tempfile.TemporaryDirectory(prefix="replog-bench.", dir=o.dir) as o.data:
            try:
                rows[name] = list(groups[name](o))
                say(f"{name}: {rows[name]}")
            except Failed as error:
                say(f"{name}: FAILED: {error}")
                has_failed = True
        with open(path, "w") as f:
            json.dump(rows, f)
    table = [[*row[:3], "yes" if row[3] else "**no**"] for name in groups for row in rows.get(name,
                                                                                              [])]
    text = (f"{report.machine_line(report.machine(o.dir))}\n\n"
            f"{report.markdown([['what', 'goal', 'measured', 'met'], *table])}")
    print(text)
    if o.write and not has_failed:
        report.write_between(os.path.join(ROOT, "docs", "performance.md"),
                             f"<!-- {script}.sh: begin -->", f"<!-- {script}.sh: end -->", text)
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main("logs", __doc__, GROUPS))
