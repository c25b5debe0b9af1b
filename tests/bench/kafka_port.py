"""Measures the port for Kafka's clients and Kafka itself, with the same clients and settings. A
further row needs a function that yields its values, and an entry in ROWS."""

import argparse
import contextlib
import itertools
import math
import os
import pathlib
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from functools import partial
from typing import NamedTuple

import install
import kafka_costs as costs
import kafka_logins as logins
import kafka_queues as shares
import kafka_txns as txns
import systems
from brokers import (CODECS, GROUP, Kafka, KafkaFsync, Released, Replog, SecuredKafka,
                     SecuredReplog, events, kcat, letters, new_topic, scaled, send_events)
from cluster import MIB, NODES, Cluster, Load
from figures import Figure, Figures
from processes import Failed

sys.path.append(str(install.ROOT / "tests/kafka"))
import clients  # noqa: E402
from sharing import SHARERS  # noqa: E402

TABLE = "kafka"
PEERS = FSYNC, NO_FSYNC, OLD = KafkaFsync.title, Kafka.title, Released.title
ALONE = (Replog,)  # for memory: that of Kafka shows the size of its heap
PAIR = Replog, Kafka  # where fsync makes no difference, or would only slow Kafka down
READERS = "decoded", "not decoded"
SIZES = {100: "100 bytes", 1024: "1 KiB"}
PROGRAMS = clients.LOADS
# The settings of docs/use/kafka-clients.md that shorten the pause after a frozen leader.
TUNED = {"Java": ["request.timeout.ms=3000"],
         "librdkafka": ["socket.timeout.ms=3000"]}
FROZEN = {name + ", tuned" * bool(settings): (name, settings)
          for name in TUNED for settings in ([], TUNED[name])}
ROLLING = {f"{name}, {role}": (name, role) for role in ("producer", "consumer")
           for name in PROGRAMS}
JOINING = {"until it is settled": "settled_ms",
           "longest pause of a partition that stays": "pause_ms",
           "the same without a join": "usual_pause_ms"}
NEIGHBOURS = {"1 MiB": 1, "8 MiB": 8}
QUARTERS = tuple(f"{what} in quarter {i}" for what in ("memory", "disk") for i in (1, 2, 3, 4))


class Goal(NamedTuple):
    """A limit for replog's figure, or for its ratio to that of a peer or of another part."""

    limit: float
    peer: str = ""
    is_upper: bool = False
    parts: tuple[str, ...] = ()  # of the row, to which it applies; none: to all
    base: str = ""  # a part of the row, instead of a peer

    def verdict(self, figure: float | None, unit: str) -> str:
        what = f" times {self.peer}" if self.peer else unit
        if self.base:
            what = f' times "{self.base}"' + (f", is {figure:.2f}" if figure else "")
        outcome = ("not measured" if figure is None else "met"
                   if (figure <= self.limit if self.is_upper else figure >= self.limit)
                   else "MISSED")
        return f"{'at most ' * self.is_upper}{self.limit:,g}{what}: {outcome}"


class Row(NamedTuple):
    title: str
    unit: str | dict[str, str]  # or that of each part
    values: Callable[[systems.Peer], Iterator[float] | Iterator[tuple[str, float]]]
    goals: tuple[Goal, ...] = ()
    parts: tuple[str, ...] = ()  # one load for several rows: each value comes with one of these
    is_default: bool = True  # otherwise it runs only if --rows names it
    kinds: tuple[type[systems.Peer], ...] = Replog, KafkaFsync, Kafka
    is_linked: bool = False  # each member has a host of its own, which needs root

    def titles(self) -> list[str]:
        return [self.title.format(part) for part in self.parts or [""]]

    def measure(self, s: systems.Peer) -> Figures:
        for value in self.values(s):
            part, value = value if self.parts else ("", value)
            yield Figure(TABLE, self.title.format(part), value,
                         self.unit if isinstance(self.unit, str) else self.unit[part])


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


def backlog(kind: int | str, s: systems.Peer) -> Iterator[tuple[str, float]]:
    """`kind` is a size or a codec. A reader that decodes records mostly measures itself."""
    new_topic(s)
    if isinstance(kind, str):
        send_events(s, kind, 0, "--records", n := scaled(s, 500_000))
    else:
        values, times = letters(kind), math.ceil((25 if kind < 1024 else 60) * s.o.scale)
        s.members.group.output("fill", kcat(s, values, times=times), 300)
        n = times * len(values)
    os.sync()
    for _ in range(math.ceil(3 * s.o.scale)):
        report = s.run(60, "--read")
        if round(report["records_per_s"] * report["seconds"]) != n:
            raise Failed(f"the reader has not got {n} records: {report}, {s.run(0, '--held')}")
        yield READERS[0], report["records_per_s"]
    yield READERS[1], costs.scan(s, n, 2 * s.o.scale)


def latency(size: int, s: systems.Peer) -> Iterator[float]:
    new_topic(s)
    yield s.run(8 * s.o.scale, "--readers", 1, "--rate", 1000, "--keyed", "--size", size,
                "--warmup", math.ceil(3 * s.o.scale))["reader_p99_us"] / 1000


def large(s: systems.Peer) -> Iterator[float]:
    new_topic(s, 1, "--large")
    yield 8 * s.run(10 * s.o.scale, "--large", "--clients", 8, "--size", 8 * MIB,
                    "--warmup", math.ceil(3 * s.o.scale))["records_per_s"]


def neighbours(s: systems.Peer) -> Iterator[tuple[str, float]]:
    """Eight producers send 40 MiB a second to the partition that also gets the small records."""
    for part, mib in NEIGHBOURS.items():
        new_topic(s, 1, "--large")
        load = s.members.begin("large", s.command(
            "--large", "--clients", 8, "--size", mib * MIB, "--rate", 40 // mib, "--seconds", 600))
        report = s.run(15 * s.o.scale, "--rate", 200, "--size", 100, "--warmup", 2)
        load.check()
        s.members.group.stop(load.process)
        yield part, report["p99_us"] / 1000


def printed(s: systems.Peer, name: str) -> list[str]:
    return pathlib.Path(s.members.directory, f"{name}.out").read_text().split("\n")[:-1]


def pause_once(s: systems.Peer, freezes: bool = False) -> Iterator[tuple[str, float]]:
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
        return all(max(times_ms(name), default=0) > at_ms for name in producers)

    def feed(more_s: float) -> float:
        """Returns the time of its end, which is more_s from now at the earliest."""
        at_ms, until = 1000 * (time.time() + more_s), time.monotonic() + 240
        while not feed_until_answered(at_ms):
            group.check()
            if time.monotonic() > until:
                raise Failed("a producer has got no answer for 240 s")
        return 1000 * time.time()

    group, keys, leader = s.members.group, itertools.count(), s.leader()
    producers = FROZEN if freezes else {name: (name, []) for name in PROGRAMS}
    running = [group.start(name, [*PROGRAMS[client](), "produce", s.endpoints(), s.first_log(),
                                  *settings], subprocess.PIPE)
               for name, (client, settings) in producers.items()]
    feed(0)
    killed_ms = feed(2)
    if freezes:
        s.members.freeze(leader)
        feed(1)
    s.members.kill(leader)
    feed(1)
    group.stop(*running)
    s.members.start_node(leader)
    for name in producers:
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
    running = [group.start(name, [*program(), "member", s.endpoints(), topic,
                                  f"group.id={topic}-{name}"])
               for name, program in PROGRAMS.items()]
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


def share_pause_once(s: systems.Peer) -> Iterator[tuple[str, float]]:
    """Each client is a share group. Yields its longest time between two confirmed acceptances."""
    def times_ms(name: str) -> list[int]:
        return [int(line.split()[-1]) for line in printed(s, name) if line.startswith("confirmed")]

    def accept(more_s: float) -> float:
        """Returns the time of its end, which is more_s from now at the earliest."""
        at_ms = 1000 * (time.time() + more_s)
        group.wait_for("an acceptance of each group", lambda: all(
            max(times_ms(name), default=0) > at_ms for name in SHARERS), 120)
        return 1000 * time.time()

    new_topic(s)
    group, leader, topic = s.members.group, s.leader(), s.first_log()
    running = [group.start(name, [*program(), s.endpoints(), f"{topic}-{name}", topic, "explicit"],
                           subprocess.PIPE) for name, program in SHARERS.items()]
    running.append(group.start("feed", s.command("--rate", 100, "--size", 100, "--keyed",
                                                 "--failover", "--seconds", 600)))
    accept(0)
    killed_ms = accept(2)
    s.members.kill(leader)
    accept(1)
    accept(3)
    group.stop(*running)
    s.members.start_node(leader)
    for name in SHARERS:
        yield name, max(b - a for a, b in itertools.pairwise(times_ms(name)) if b > killed_ms)


def pause(once: Callable[[systems.Peer], Iterator[tuple[str, float]]],
          s: systems.Peer) -> Iterator[tuple[str, float]]:
    """Kafka's pause is long, and no goal depends on it: one kill is enough there."""
    new_topic(s)
    for _ in range(math.ceil(3 * s.o.scale) if isinstance(s, Replog) else 1):
        yield from once(s)


def frozen(s: systems.Peer) -> Iterator[tuple[str, float]]:
    new_topic(s)
    yield from pause_once(s, freezes=True)


def rolling(s: systems.Peer) -> Iterator[tuple[str, float]]:
    """Restarts each member with SIGTERM, 5 s after the last one has returned. Each consumer is a
    group, and reads the records of all producers, so that a slow producer does not delay it."""
    def command(client: str, role: str) -> list[str]:
        if role == "producer":
            return [*PROGRAMS[client](), "produce", s.endpoints(), topic]
        return [*PROGRAMS[client](), "consume", s.endpoints(), topic, "0",
                f"group.id={topic}-{client}", "auto.offset.reset=earliest"]

    def times_ms(name: str) -> list[int]:
        lines = [line for line in printed(s, name) if not line.startswith(("assigned", "revoked"))]
        if failed := [line for line in lines if not line.startswith(("acknowledged", "record"))]:
            raise Failed(f"{name} reports: {failed[0]}")
        return [int(line.split()[-1]) for line in lines]

    def feed() -> None:
        while not is_stopping.wait(0.01):
            for process in running[:len(PROGRAMS)]:
                os.write(process.stdin.fileno(), b"0 key %s\n" % (b"v" * 100))

    def go_on(seconds: float) -> float:
        """Waits until all clients have got beyond that time from now, and returns the time."""
        at_ms = 1000 * (time.time() + seconds)
        time.sleep(seconds + 0.1)
        for name in ROLLING:
            m.group.wait_for(name, lambda: max(times_ms(name), default=0) > at_ms, 240)
        return at_ms

    new_topic(s)
    m, topic, is_stopping = s.members, s.first_log(), threading.Event()
    running = [m.group.start(name, command(*pair), subprocess.PIPE)
               for name, pair in ROLLING.items()]
    threading.Thread(target=feed, daemon=True).start()
    try:
        go_on(0)
        began_ms = go_on(5)
        for i in NODES:
            m.group.stop(m.nodes[i])
            m.start_node(i)
            s.leader()  # waits for all replicas
            go_on(5)
    finally:
        is_stopping.set()
        m.group.stop(*running)
    for name in ROLLING:
        yield name, max(b - a for a, b in itertools.pairwise(times_ms(name)) if b > began_ms)


def joining(s: systems.Peer) -> Iterator[tuple[str, float]]:
    """peers/load/joining.go has the method. Each partition gets a record every 250 ms, which is
    thus the shortest pause."""
    n = max(math.ceil(100 * s.o.scale), 2)
    report = s.run(0, "--members", n, "--joins", math.ceil(3 * s.o.scale), "--size", 100,
                   *new_topic(s, 10 * n))
    for part, field in JOINING.items():
        yield from ((part, value) for value in report[field])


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


def compacted(n: int, settings: tuple[str, ...], s: systems.Peer) -> Iterator[tuple[str, float]]:
    """Writes n keys in turn. A reader must then get each at the offset of its last write."""
    new_topic(s, 1, "--compacted", *settings)
    n = min(n, round(20_000_000 * s.o.scale))
    m, times = s.members, math.ceil(100_000_000 * s.o.scale / n)
    values = [*itertools.islice(itertools.cycle(letters(100)), n)]
    load = m.begin("fill", kcat(s, values, "-X", "enable.idempotence=true", times=times))
    yield from quarters(m, load)
    m.group.stop(load.process)
    out = m.group.output("read", ["kcat", "-C", "-e", "-b", s.endpoints(), "-t", s.first_log(),
                                  "-f", "%k %o\n"], 600)
    if dict(map(str.split, out.splitlines())) != {
            str(key): str((times - 1) * n + key) for key in range(n)}:
        raise Failed(f"a reader has not got the last write of each of the {n} keys")


LEVEL = Goal(1, NO_FSYNC)
FASTER = Goal(1.5, FSYNC), LEVEL
ROWS = {
    **{f"{name}-{size}{'-wide' * (n > 1)}": Row(
        f"{title}, {SIZES[size]}" + f", {n} partitions" * (n > 1), "/s",
        partial(produce, tool, partial(letters, size), n),
        FASTER if tool is kcat and n == 1 else (Goal(times, FSYNC), LEVEL))
       for n, times in ((1, 2), (100, 3))
       for name, title, tool in (("java", "`kafka-producer-perf-test`", perf_test),
                                 ("librdkafka", "librdkafka", kcat))
       for size in SIZES},
    **{codec: Row(f"librdkafka, {codec}", "/s", partial(
        produce, kcat, events, 1, options=("-z", codec, "-X", "linger.ms=100")), FASTER)
       for codec in CODECS},
    **{f"prepared-{codec}": Row(f"prepared batches, {codec}", "/s",
                                partial(costs.prepared_rate, codec), FASTER) for codec in CODECS},
    **{f"backlog-{kind}": Row(f"backlog, {SIZES.get(kind, kind)}, {{}}", "/s",
                              partial(backlog, kind), (LEVEL,), READERS, kinds=PAIR)
       for kind in (*SIZES, *CODECS)},
    **{f"latency-{size}": Row(f"p99 from producer to consumer at 1,000 records a second, {text}",
                              " ms", partial(latency, size), (Goal(0.5, FSYNC, is_upper=True),))
       for size, text in SIZES.items()},
    "large": Row("bytes a second in records of 8 MiB", " MiB", large, (Goal(1, FSYNC),)),
    "neighbours": Row("p99 of small records among those of {}", " ms", neighbours,
                      (Goal(2, is_upper=True, parts=("8 MiB",), base="1 MiB"),), tuple(NEIGHBOURS),
                      kinds=(Replog, KafkaFsync)),
    "crowd": Row("memory of a member with 1,000 connections and 10,000 partitions", " MiB", crowd,
                 (Goal(300, is_upper=True),), kinds=ALONE),
    "group": Row("a group of 8 reads 100 partitions and commits, 1 KiB", "/s", group_backlog,
                 (Goal(0.8, NO_FSYNC),)),
    "commits": Row("synchronous commits of a group of 8", "/s", commits, (Goal(2, FSYNC),)),
    "many-groups": Row("1,000 groups with 5,000 members: {}", " MiB", many_groups, (), QUARTERS,
                       kinds=ALONE),
    "compacted": Row("100 million writes to 100,000 keys of a compacted topic: {}", " MiB",
                     partial(compacted, 100_000, ()), (), QUARTERS, is_default=False, kinds=ALONE),
    "many-keys": Row("100 million writes to 10 million keys without a view: {}", " MiB",
                     partial(compacted, 10_000_000, ("--no-view",)), (), QUARTERS,
                     is_default=False, kinds=ALONE),
    **{f"bytes-{codec}": Row(
        f"a record with {codec}, {{}}", " bytes", partial(costs.record_bytes, codec),
        (Goal(1.1, NO_FSYNC, True, costs.PLACES[:3]), Goal(2.3, NO_FSYNC, True, costs.PLACES[3:])),
        costs.PLACES, kinds=PAIR, is_linked=True) for codec in CODECS},
    **{f"link-{codec}": Row(
        f"100 Mbit/s: prepared batches, {codec}", "/s", partial(costs.prepared_rate, codec),
        (Goal(0.9, NO_FSYNC),), kinds=PAIR, is_linked=True) for codec in CODECS},
    "spread": Row("100 Mbit/s: six consumers, {}", "/s", costs.spread,
                  (Goal(2.5, parts=costs.SPREAD[1:], base=costs.SPREAD[0]),), costs.SPREAD,
                  kinds=PAIR, is_linked=True),
    "no-view-time": Row("compacted topic without a view, {}", " µs",
                        partial(costs.compacted_time, False),
                        (Goal(0.8, NO_FSYNC, True, costs.PHASES[:1]),), costs.PHASES, kinds=PAIR),
    "compacted-time": Row("compacted topic with a view, {}", " µs",
                          partial(costs.compacted_time, True), (), costs.PHASES, kinds=PAIR),
    "search": Row("a search by time in {} records", " bytes", costs.search_bytes,
                  (Goal(2, is_upper=True, parts=("200,000",), base="20,000"),),
                  tuple(costs.SEARCHED), kinds=PAIR),
    "idle": Row("a record among {} idle partitions", " bytes", costs.idle_bytes,
                (Goal(1.5, is_upper=True, parts=("1,000",), base="10"),), tuple(costs.IDLE),
                kinds=PAIR),
    "join": Row("a member joins a KIP-848 group of 100 with 1,000 partitions: {}", " ms", joining,
                (Goal(1, NO_FSYNC, True, tuple(JOINING)[:1]),), tuple(JOINING), kinds=PAIR),
    **{f"transactions-{n}": Row(
        f"transactions over 3 partitions with offsets, {n} producer{'s' * (n > 1)}", "/s",
        partial(txns.small, n), (Goal(4, FSYNC), Goal(2, NO_FSYNC))) for n in (16, 1)},
    "commit-latency": Row("p99 from a commit to a consumer with `read_committed`", " ms",
                          txns.latency, (Goal(0.25, FSYNC, is_upper=True),)),
    "streams-no-view": Row("Streams with `exactly_once_v2`, changelog without a view", "/s",
                           partial(txns.streams, clients.jars, False), (Goal(1.05, NO_FSYNC),),
                           kinds=PAIR),
    "streams": Row("Streams with `exactly_once_v2`, changelog with a view", "/s",
                   partial(txns.streams, clients.jars, True), (Goal(0.9, NO_FSYNC),), kinds=PAIR),
    "aborted": Row("backlog of transactions, {}", "/s", txns.backlog,
                   (Goal(0.8, parts=("a tenth aborted",), base="none aborted"),),
                   tuple(txns.BACKLOGS), kinds=PAIR),
    "new-ids": Row("a million transactions with new ids: {}", txns.GROWTH, txns.new_ids, tuple(
        Goal(limit, is_upper=True, parts=(f"{what} in quarter 4",), base=f"{what} in quarter 2")
        for what, limit in (("memory", 1.2), ("disk", 1.2), ("failover", 2))),
        tuple(txns.GROWTH), is_default=False, kinds=ALONE),
    **{f"shares-{n}": Row(f"16 share consumers accept records, {n} partition{'s' * (n > 1)}", "/s",
                          partial(shares.backlog, n), (Goal(2, NO_FSYNC),), kinds=PAIR)
       for n in (1, 100)},
    "share-latency": Row("p99 from producer to share consumer at 1,000 records a second", " ms",
                         shares.latency, (Goal(0.5, NO_FSYNC, is_upper=True),), kinds=PAIR),
    "idle-shares": Row("the leader's {} idle pairs of a share group and a partition", shares.IDLE,
                       shares.idle, (), tuple(shares.IDLE), kinds=ALONE),
    "acls": Row("{}", "/s", logins.acls, tuple(
        Goal(0.95, parts=(logins.RATES[i + 1],), base=logins.RATES[i]) for i in (0, 2)),
        logins.RATES, kinds=(SecuredReplog,)),
    "logins": Row("1,000 clients log in after a failover: {}", " ms", logins.failover,
                  (Goal(1, NO_FSYNC, True),), logins.RETURNS, kinds=(SecuredReplog, SecuredKafka)),
    "guesses": Row("p99 of 1,000 appends a second, with {}", " ms", logins.guesses,
                   (Goal(1.5, is_upper=True, parts=(*logins.GUESSES,)[1:],
                         base=next(iter(logins.GUESSES))),), tuple(logins.GUESSES),
                   kinds=(SecuredReplog,)),
    # These are last, because a restarted Java is slow.
    "rolling": Row("pause in a rolling restart: {}", " ms", rolling, (Goal(500, is_upper=True),),
                   tuple(ROLLING), kinds=PAIR),
    "frozen": Row("pause after the leader freezes: {}", " ms", frozen, (), tuple(FROZEN),
                  kinds=PAIR),
    "pause": Row("pause of {} after the leader is killed", " ms", partial(pause, pause_once),
                 (Goal(2000, is_upper=True),), tuple(PROGRAMS)),
    "group-pause": Row("pause of a group of {} after the leader is killed", " ms",
                       partial(pause, group_pause_once), (Goal(3000, is_upper=True),),
                       tuple(PROGRAMS)),
    "share-pause": Row("pause of a share consumer of {} after the leader is killed", " ms",
                       partial(pause, share_pause_once), (Goal(2000, is_upper=True),),
                       tuple(SHARERS), kinds=PAIR)}
PARTS = {row.title.format(part): (row, part) for row in ROWS.values() for part in row.parts or [""]}


def rows_of(kind: type[systems.Peer], o: argparse.Namespace) -> dict[str, Row]:
    """Returns the rows that a system runs. If --systems names the old release, it runs all rows
    that need no passwords."""
    return {name: row for name, row in ROWS.items() if name in o.rows
            and (kind in row.kinds or kind is Released and o.systems and Replog in row.kinds)}


def prepare(o: argparse.Namespace) -> None:
    if os.geteuid() != 0 and (linked := [name for name in o.rows if ROWS[name].is_linked]):
        raise Failed(f"the rows {', '.join(linked)} need root: use sudo, or name other --rows")
    if rows_of(Released, o):
        install.release(Released.release)
    if not shutil.which("kcat"):
        raise Failed(f"the group {GROUP} needs kcat: install it")
    if {"pause", "group-pause", "frozen", "rolling"} & {*o.rows}:
        for program in PROGRAMS.values():
            program()
    if "share-pause" in o.rows:
        for program in SHARERS.values():
            program()
