"""Compares the processor time of commands with that of a peer, or of a simpler form."""

import argparse
import contextlib
import json
import os
import pathlib
import random
import resource
import string
import subprocess
import tempfile
from collections.abc import Iterable, Iterator

import imports
from brokers import Brokers
from cluster import MIB, Cluster
from figures import Figures, compared
from machine import worked_ns, written_bytes
from processes import Failed

TABLE = "commands"
N_PARTITIONS = 1000


@contextlib.contextmanager
def member(o: argparse.Namespace) -> Iterator[Brokers]:
    m = Brokers(tempfile.mkdtemp(dir=o.data), o.bin)
    m.ids = (1,)
    with imports.started(m):
        m.rest()
        yield m


def spent_ms(m: Brokers, *words: object, with_member: bool = False) -> float:
    """Runs replog or kcat. The member's time lasts until its store has the records."""
    def now_ms() -> float:
        threads = worked_ns(m.nodes[1].pid)
        own_ms = (threads.total() - threads["fill"]) / 1e6 * with_member
        return 1000 * sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) + own_ms

    program = (["kcat", "-b", m.kafka_address(1)] if words[0] == "kcat"
               else [f"{m.bin_dir}/replog", "-e", m.endpoints, str(words[0])])
    before = now_ms()
    done = subprocess.run([*program, *map(str, words[1:])], stdout=subprocess.DEVNULL,
                          stderr=subprocess.PIPE, text=True, check=False)
    if done.returncode:
        raise Failed(done.stderr)
    if with_member:
        m.call("checkpoint")
    return now_ms() - before


def file_of(m: Brokers, name: str, lines: Iterable[str]) -> pathlib.Path:
    (path := pathlib.Path(m.directory, name)).write_text("".join(f"{line}\n" for line in lines))
    return path


def pairs(n: float, size: int) -> Iterator[str]:
    return (f"{random.getrandbits(48):012x}\t{random.randbytes(size // 2).hex()}"
            for _ in range(max(round(n), 1)))


def event() -> dict[str, str]:
    return {f"field{i}": "".join(random.choices(string.ascii_lowercase, k=20)) for i in range(30)}


def topics(m: Brokers, scale: float) -> Figures:
    for name in "ours", "kcat", "small":
        m.call("topic", "create", name, "--partitions", N_PARTITIONS)
    lines = file_of(m, "lines", pairs(400_000 * scale, 30))
    yield from compared(
        TABLE, "`topic produce` to 1,000 partitions, with the member, against kcat",
        spent_ms(m, "topic", "produce", "ours", "--file", lines, with_member=True),
        spent_ms(m, "kcat", "-P", "-t", "kcat", "-K", "\t", "-l", lines, with_member=True), " ms")
    m.call("topic", "produce", "small", "--file", file_of(m, "lines", pairs(10_000, 100)))
    m.checkpoint()
    yield from compared(
        TABLE, "`topic copy` of 1,000 small partitions, with the member, against `topic consume`",
        spent_ms(m, "topic", "copy", "copy", "--from", m.endpoints, "--from-topic", "small",
                 with_member=True),
        spent_ms(m, "topic", "consume", "small", with_member=True), " ms")
    m.call("topic", "create", "large")
    m.call("topic", "produce", "large", "--file", file_of(m, "lines", pairs(1000 * scale, 200_000)))
    yield from compared(TABLE, "`topic consume` of 200 KB values, against kcat",
                        spent_ms(m, "topic", "consume", "large"),
                        spent_ms(m, "kcat", "-C", "-t", "large", "-eq", "-K", "\t"), " ms")


def formats(m: Brokers, scale: float) -> Figures:
    def appended_ms(form: str, lines: Iterable[str]) -> float:
        return spent_ms(m, "--log", "a", "append", "--batch", 100, "--format", form, "--file",
                        file_of(m, form, lines))

    m.call("log", "create", "a", "--no-kv")
    events = [event() for _ in range(100)] * max(round(1000 * scale), 1)
    tabs_ms = appended_ms("tsv", (f"k\t{json.dumps(e)}" for e in events))
    for kind, value_of in ("strings", json.dumps), ("objects", dict):
        yield from compared(
            TABLE, f"an import of JSON with {kind} of 1 KiB, against tabs",
            appended_ms("json", (json.dumps({"key": "k", "value": value_of(e)}) for e in events)),
            tabs_ms, " ms")


def restore(o: argparse.Namespace, m: Brokers) -> Figures:
    m.call("log", "create", "a", "--no-kv")
    m.run("--log", "a", "bench", "--fill", round(1_000_000 * o.scale))
    m.checkpoint()
    m.call("backup", backup := f"{m.directory}/backup")
    new = Cluster(tempfile.mkdtemp(dir=o.data), o.bin)
    new.ids = (1,)
    before = resource.getrusage(resource.RUSAGE_CHILDREN).ru_oublock
    m.call("restore", backup, "--dir", new.data(1), "--id", 1)
    size_bytes = 512 * (resource.getrusage(resource.RUSAGE_CHILDREN).ru_oublock - before)
    try:
        new.start_node(1)
        new.checkpoint()
        new.rest()
        size_bytes += written_bytes(new.nodes[1].pid)
    finally:
        new.stop()
    yield from compared(TABLE, "bytes that a restore and its first start write, against the backup",
                        size_bytes / MIB, os.path.getsize(backup) / MIB, " MiB")


def commands(o: argparse.Namespace) -> Figures:
    """Each part has a new cluster of one member."""
    with member(o) as m:
        yield from topics(m, o.scale)
    with member(o) as m:
        yield from formats(m, o.scale)
    with member(o) as m:
        yield from restore(o, m)


GROUPS = [commands]
