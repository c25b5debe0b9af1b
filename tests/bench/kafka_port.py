"""Measures the port for Kafka's clients and Kafka itself, with the same clients and settings. A
further row needs a function that yields its values, and an entry in ROWS."""

import contextlib
import itertools
import json
import math
import os
import pathlib
import random
import shutil
import string
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from functools import cache, partial
from typing import NamedTuple

import install
import systems
from cluster import KAFKA_PORT, MIB, NODES, Cluster, Load, Members
from figures import Figure, Figures
from processes import Failed

sys.path.append(str(install.ROOT / "tests/kafka"))
import clients  # noqa: E402

GROUP, TABLE = "kafka-port", "kafka"
PEERS = FSYNC, NO_FSYNC = systems.KafkaFsync.title, systems.Kafka.title
SIZES = {100: "100 bytes", 1024: "1 KiB"}
POOL_BYTES = 8 * MIB  # of the values that a producer repeats
LOADS = install.ROOT / "tests/torture/kafka"
PROGRAMS = {"Java": lambda: clients.java(LOADS / "KafkaLoad.java"),
            "librdkafka": lambda: [*clients.python(), str(LOADS / "kafka_load.py")],
            "franz-go": lambda: clients.franz(LOADS / "kafka_load.go")}
QUARTERS = tuple(f"{what} in quarter {i}" for what in ("memory", "disk") for i in (1, 2, 3, 4))


class Kafka(systems.Kafka):
    name = f"{GROUP} kafka"
    lacks = ("crowd", "many-groups", "compacted")  # its memory shows the size of its heap


class KafkaFsync(Kafka):
    name, title, more = f"{GROUP} kafka-fsync", FSYNC, systems.KafkaFsync.more


class Brokers(Cluster):
    def kafka_address(self, i: int) -> str:
        return f"{self.host(i)}:{self.base + KAFKA_PORT + i}"

    def replogd(self, i: int) -> list[str]:
        return [*super().replogd(i), "--kafka-listen", self.kafka_address(i)]


class Replog(systems.Peer):
    name, title, kind = f"{GROUP} replog", systems.Replog.title, "kafka"

    def new_members(self, directory: str) -> Members:
        return Brokers(directory, self.o.bin)

    def endpoints(self) -> str:
        return ",".join(map(self.members.kafka_address, NODES))


SYSTEMS = [Replog, KafkaFsync, Kafka]


class Goal(NamedTuple):
    """A limit for replog's figure, or for its ratio to that of a peer."""

    limit: float
    peer: str = ""
    is_upper: bool = False

    def verdict(self, figure: float | None, unit: str) -> str:
        what = f" times {self.peer}" if self.peer else unit
        outcome = ("not measured" if figure is None else "met"
                   if (figure <= self.limit if self.is_upper else figure >= self.limit)
                   else "MISSED")
        return f"{'at most ' * self.is_upper}{self.limit:,g}{what}: {outcome}"


class Row(NamedTuple):
    title: str
    unit: str
    values: Callable[[systems.Peer], Iterator[float] | Iterator[tuple[str, float]]]
    goals: tuple[Goal, ...] = ()
    parts: tuple[str, ...] = ()  # one load for several rows: each value comes with one of these
    is_default: bool = True  # otherwise it runs only if --rows names it

    def titles(self) -> list[str]:
        return [self.title.format(part) for part in self.parts or [""]]

    def measure(self, s: systems.Peer) -> Figures:
        for value in self.values(s):
            part, value = value if self.parts else ("", value)
            yield Figure(TABLE, self.title.format(part), value, self.unit)


def new_topic(s: systems.Peer, n_partitions: int = 1, *settings: str) -> tuple[str, int]:
    """Creates `s.first_log()`, and returns the options of peers/load for it."""
    s.n_loads += 1
    s.leader(*(shape := ("--partitions", n_partitions)), *settings)
    os.sync()
    return shape


@cache
def letters(size: int) -> list[str]:
    pool = "".join(random.Random(1).choices(string.ascii_letters, k=POOL_BYTES))
    return [pool[at:at + size] for at in range(0, POOL_BYTES - size, size)]


@cache
def events() -> list[str]:
    """Returns JSON objects of about 1 KiB, with constant names and random values."""
    r = random.Random(1)
    return [json.dumps(event) for event in ({
        "id": r.randbytes(16).hex(), "time_ms": 1_700_000_000_000 + 7 * i, "type": "order_placed",
        "customer": {"id": r.randrange(10**6), "country": r.choice(("DE", "FR", "JP", "US"))},
        "items": [{"article": f"article-{r.randrange(5000)}", "quantity": r.randint(1, 5),
                   "price_cents": r.randrange(10**4), "currency": "EUR",
                   "status": r.choice(("in_stock", "ordered"))} for _ in range(8)],
    } for i in range(POOL_BYTES // 1024))]


def kcat(s: systems.Peer, values: list[str], *options: str, times: int = 10**6) -> list[str]:
    path = s.configure(0, *(f"{i}\t{value}" for i, value in enumerate(values)))
    return ["bash", "-c", 'for ((i = 0; i < $1; i++)); do cat "$0" || exit; done | kcat "${@:2}"',
            path, str(times), "-P", "-b", s.endpoints(), "-t", s.first_log(), "-K", "\t",
            "-X", "acks=all", *options]


def perf_test(s: systems.Peer, values: list[str]) -> list[str]:
    return Kafka.java(
        "org.apache.kafka.tools.ProducerPerformance", "--topic", s.first_log(),
        "--bootstrap-server", s.endpoints(), "--num-records", 10**9, "--throughput", -1,
        "--payload-file", s.configure(0, *values), "--key-distribution", "random",
        "--record-key-range", len(values), "--command-property", "acks=all")


def produce(tool: Callable[..., list[str]], values: Callable[[], list[str]], n_partitions: int,
            s: systems.Peer, options: tuple[str, ...] = ()) -> Iterator[float]:
    """Measures the growth of the topic. Java needs a longer warm-up, to compile its client."""
    shape, group = new_topic(s, n_partitions), s.members.group
    load = s.members.begin("tool", tool(s, values(), *options))
    group.wait_for("the first record", s.held, 60)
    warmup_s = math.ceil((7 if tool is perf_test else 2) * s.o.scale)
    report = s.run(6 * s.o.scale, "--watch", "--warmup", warmup_s, *shape)
    load.check()
    said = pathlib.Path(group.directory, "tool.err").read_text()
    group.stop(load.process)
    if "Exception" in said or "Delivery failed" in said:
        raise Failed(f"the producer reports errors: {said[-300:]}")
    yield report["records_per_s"]


def backlog(size: int, s: systems.Peer) -> Iterator[float]:
    new_topic(s)
    values, times = letters(size), math.ceil((25 if size < 1024 else 60) * s.o.scale)
    s.members.group.output("fill", kcat(s, values, times=times), 300)
    os.sync()
    for _ in range(math.ceil(3 * s.o.scale)):
        report = s.run(60, "--read")
        if round(report["records_per_s"] * report["seconds"]) != times * len(values):
            raise Failed(f"the reader has not got {times * len(values)} records: {report}")
        yield report["records_per_s"]


def latency(size: int, s: systems.Peer) -> Iterator[float]:
    new_topic(s)
    yield s.run(8 * s.o.scale, "--readers", 1, "--rate", 1000, "--keyed", "--size", size,
                "--warmup", math.ceil(3 * s.o.scale))["reader_p99_us"] / 1000


def printed(s: systems.Peer, name: str) -> list[str]:
    return pathlib.Path(s.members.directory, f"{name}.out").read_text().split("\n")[:-1]


def pause_once(s: systems.Peer) -> Iterator[tuple[str, float]]:
    """Each client sends 100 records a second. Yields its longest time between two answers."""
    def times_ms(name: str) -> list[int]:
        lines = printed(s, name)
        if failed := [line for line in lines if not line.startswith("acknowledged ")]:
            raise Failed(f"{name} reports: {failed[0]}")
        return [int(line.split()[-1]) for line in lines]

    def feed_until_answered(at_ms: float) -> bool:
        for _ in range(50):
            for process in running:
                os.write(process.stdin.fileno(), b"0 %d %s\n" % (next(keys), b"v" * 100))
            time.sleep(0.01)
        return all(max(times_ms(name), default=0) > at_ms for name in PROGRAMS)

    def feed(more_s: float) -> float:
        """Returns the time of its end, which is more_s from now at the earliest."""
        at_ms, until = 1000 * (time.time() + more_s), time.monotonic() + 120
        while not feed_until_answered(at_ms):
            group.check()
            if time.monotonic() > until:
                raise Failed("a producer has got no answer for 120 s")
        return 1000 * time.time()

    group, keys, leader = s.members.group, itertools.count(), s.leader()
    running = [group.start(name, [*program(), "produce", s.endpoints(), s.first_log()],
                           subprocess.PIPE) for name, program in PROGRAMS.items()]
    feed(0)
    killed_ms = feed(2)
    s.members.kill(leader)
    feed(1)
    group.stop(*running)
    s.members.start_node(leader)
    for name in PROGRAMS:
        yield name, max(b - a for a, b in itertools.pairwise(times_ms(name)) if b > killed_ms)


def group_pause_once(s: systems.Peer) -> Iterator[tuple[str, float]]:
    """Each client is the only member of a group. Yields its longest time between two commits."""
    def times_ms(name: str, kind: str = "committed") -> list[int]:
        lines = printed(s, name)
        if failed := [line for line in lines if line.startswith("error ")]:
            raise Failed(f"{name} reports: {failed[0]}")
        return [int(line.split()[-1]) for line in lines if line.startswith(kind)]

    def commit(more_s: float) -> float:
        """Returns the time of its end, which is more_s from now at the earliest."""
        at_ms = 1000 * (time.time() + more_s)
        group.wait_for("a commit of each group", lambda: all(
            max(times_ms(name), default=0) > at_ms for name in PROGRAMS), 120)
        return 1000 * time.time()

    new_topic(s)  # the former members are still in their groups
    group, leader, topic = s.members.group, s.leader(), s.first_log()
    running = [group.start(name, [*program(), "member", s.endpoints(), topic, f"{topic}-{name}",
                                  "45000"]) for name, program in PROGRAMS.items()]
    running.append(group.start("feed", s.command("--rate", 100, "--size", 100, "--keyed",
                                                 "--failover", "--seconds", 600)))
    commit(0)
    killed_ms = commit(2)
    s.members.kill(leader)
    commit(1)
    commit(3)  # a heartbeat may start a rebalance
    group.stop(*running)
    s.members.start_node(leader)
    for name in PROGRAMS:
        if isinstance(s, Replog) and max(times_ms(name, "assigned")) > killed_ms:
            raise Failed(f"the group of {name} has rebalanced after the kill")
        yield name, max(b - a for a, b in itertools.pairwise(times_ms(name)) if b > killed_ms)


def pause(once: Callable[[systems.Peer], Iterator[tuple[str, float]]],
          s: systems.Peer) -> Iterator[tuple[str, float]]:
    """Kafka's pause is long, and no goal depends on it: one kill is enough there."""
    new_topic(s)
    for _ in range(math.ceil(3 * s.o.scale) if isinstance(s, Replog) else 1):
        yield from once(s)


def n_sockets(pid: int) -> int:
    n = 0
    for path in pathlib.Path(f"/proc/{pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            n += os.readlink(path).startswith("socket:")
    return n


def crowd(s: systems.Peer) -> Iterator[float]:
    """Each client has one connection that produces, and one that fetches."""
    def has_ended() -> bool:
        sizes.extend(map(m.memory_bytes, NODES))
        sockets.append(max(n_sockets(process.pid) for process in m.nodes.values()))
        time.sleep(0.4)
        return load.process.poll() == 0

    m, n, sizes, sockets = s.members, math.ceil(500 * s.o.scale), [], []
    load = m.begin("crowd", s.command("--crowd", "--logs", n, "--partitions", 20, "--size", 100,
                                      "--seconds", max(math.ceil(30 * s.o.scale), 4)))
    m.group.wait_for("the end of the load", has_ended, 400, may_end=True)
    load.finish(10)
    if max(sockets) < 2 * n:
        raise Failed(f"no member had {2 * n} connections, but only {max(sockets)}")
    yield max(sizes) / MIB


def group_backlog(s: systems.Peer) -> Iterator[float]:
    """Eight members commit synchronously after each poll. The time begins when their group is
    stable."""
    shape = new_topic(s, 100)
    s.members.group.output("fill", kcat(s, letters(1024), times=math.ceil(60 * s.o.scale)), 300)
    os.sync()
    for i in range(math.ceil(3 * s.o.scale)):
        yield s.run(60, "--read", "--members", 8, "--first-group", i, *shape)["records_per_s"]


def commits(s: systems.Peer) -> Iterator[float]:
    """Each of eight members commits one partition, and waits for the answer. They do not fetch."""
    yield s.run(8 * s.o.scale, "--members", 8, "--warmup", math.ceil(s.warmup_s * s.o.scale),
                *new_topic(s, 8))["records_per_s"]


def quarters(m: Cluster, load: Load) -> Iterator[tuple[str, float]]:
    """Yields the peaks of memory and disk in each quarter of the time until the load ends."""
    def has_ended() -> bool:
        sizes.append((max(map(m.memory_bytes, NODES)), m.disk_bytes()))
        time.sleep(0.4)
        return load.process.poll() == 0 and len(sizes) >= 4

    sizes: list[tuple[int, int]] = []
    m.group.wait_for(f"the end of {load.name}", has_ended, 7200, may_end=True)
    n = len(sizes)
    yield from zip(QUARTERS, (max(series[i * n // 4:(i + 1) * n // 4]) / MIB
                              for series in zip(*sizes) for i in range(4)))


def many_groups(s: systems.Peer) -> Iterator[tuple[str, float]]:
    """Each member commits about once a second."""
    shape = new_topic(s, 5)
    load = s.members.begin("groups", s.command(
        "--groups", math.ceil(1000 * s.o.scale), "--members", 5, "--every", "1s",
        "--seconds", max(math.ceil(600 * s.o.scale), 4), *shape))
    yield from quarters(s.members, load)
    load.finish(10)


def compacted(s: systems.Peer) -> Iterator[tuple[str, float]]:
    """Writes all keys in turn. A reader must then get each at the offset of its last write."""
    new_topic(s, 1, "--compacted")
    m, n, times = s.members, 100_000, math.ceil(1000 * s.o.scale)
    values = [*itertools.islice(itertools.cycle(letters(100)), n)]
    load = m.begin("fill", kcat(s, values, "-X", "enable.idempotence=true", times=times))
    yield from quarters(m, load)
    m.group.stop(load.process)
    out = m.group.output("read", ["kcat", "-C", "-e", "-b", s.endpoints(), "-t", s.first_log(),
                                  "-f", "%k %o\n"], 600)
    if dict(map(str.split, out.splitlines())) != {
            str(key): str((times - 1) * n + key) for key in range(n)}:
        raise Failed(f"a reader has not got the last write of each of the {n} keys")


ROWS = {
    **{f"{name}-{size}{'-wide' * (n > 1)}": Row(
        f"{title}, {SIZES[size]}" + f", {n} partitions" * (n > 1), "/s",
        partial(produce, tool, partial(letters, size), n),
        (Goal(times, FSYNC), Goal(1, NO_FSYNC)))
       for n, times in ((1, 2), (100, 3))
       for name, title, tool in (("java", "`kafka-producer-perf-test`", perf_test),
                                 ("librdkafka", "librdkafka", kcat))
       for size in SIZES},
    "lz4": Row("large batches of JSON with lz4", "/s",
               partial(produce, kcat, events, 1, options=("-z", "lz4", "-X", "linger.ms=100"))),
    **{f"backlog-{size}": Row(f"fetching a backlog, {text}", "/s", partial(backlog, size),
                              (Goal(0.8, NO_FSYNC),)) for size, text in SIZES.items()},
    **{f"latency-{size}": Row(f"p99 from producer to consumer at 1,000 records a second, {text}",
                              " ms", partial(latency, size), (Goal(0.5, FSYNC, is_upper=True),))
       for size, text in SIZES.items()},
    "crowd": Row("memory of a member with 1,000 connections and 10,000 partitions", " MiB", crowd,
                 (Goal(300, is_upper=True),)),
    "group": Row("a group of 8 reads 100 partitions and commits, 1 KiB", "/s", group_backlog,
                 (Goal(0.8, NO_FSYNC),)),
    "commits": Row("synchronous commits of a group of 8", "/s", commits, (Goal(2, FSYNC),)),
    "many-groups": Row("1,000 groups with 5,000 members: {}", " MiB", many_groups, (), QUARTERS),
    "compacted": Row("100 million writes to 100,000 keys of a compacted topic: {}", " MiB",
                     compacted, (), QUARTERS, is_default=False),
    # These are last, because a restarted Java is slow.
    "pause": Row("pause of {} after the leader is killed", " ms", partial(pause, pause_once),
                 (Goal(2000, is_upper=True),), tuple(PROGRAMS)),
    "group-pause": Row("pause of a group of {} after the leader is killed", " ms",
                       partial(pause, group_pause_once), (Goal(3000, is_upper=True),),
                       tuple(PROGRAMS))}
GOALS = {title: row.goals for row in ROWS.values() for title in row.titles()}


def prepare(rows: list[str]) -> None:
    if not shutil.which("kcat"):
        raise Failed(f"the group {GROUP} needs kcat: install it")
    for program in PROGRAMS.values() if {"pause", "group-pause"} & {*rows} else ():
        program()
