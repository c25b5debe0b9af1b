"""Measures replog-import, and MirrorMaker, with one real broker of Kafka as the source.

Records have 1 KiB. --import-gib chooses the sizes before `finish`, whose target has one member.
Memory is the peak of the resident set. The JSON has batches of 64 records with zstd, and both
programs compress it again. Its rate counts the values before compression. Processor time includes
the start of a program, but no server.
- replog-import is timed from its start, until it has also compared all records. `finish` includes
  the 10 s of --still.
- MirrorMaker is timed from its first copied record to its last. It has the recipe of docs/examples,
  a task for each core, and the heap of Kafka's script.
"""

import argparse
import contextlib
import json
import math
import os
import pathlib
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator

import install
import kafka_broker
import kafka_wire as wire
from brokers import Brokers, events, letters
from cluster import GIB, MIB, NODES, Members
from figures import Figure, Figures
from kafka_messages import call
from machine import counter, processor_seconds, settle
from processes import Failed
from systems import Kafka

sys.path.append(str(install.ROOT / "tests/kafka"))
import clients  # noqa: E402

TABLE = "imports"
IMPORTER, MIRROR = "replog-import", "MirrorMaker"
RATE, MEMORY = "2 GiB in 100 partitions", "peak memory for that"
CODEC = "zstd"
PACKED_RATE, PACKED_TIME = f"2 GiB of JSON with {CODEC}", "processor time of the program for that"
FINISH, SIZES_GIB = "`finish` after `run` has caught up with {:g} GiB", (1, 10)
MANY_RUN, MANY_FINISH, MANY_MEMORY = (
    "1,000 topics with 5,000 partitions: `run` catches up", "then `finish`", "peak memory of both")
UNITS = {RATE: "MiB/s", MEMORY: "MiB", PACKED_RATE: "MiB/s", PACKED_TIME: "s",
         **{FINISH.format(gib): "s" for gib in SIZES_GIB},
         MANY_RUN: "s", MANY_FINISH: "s", MANY_MEMORY: "MiB"}
VALUE_BYTES, BATCH_RECORDS, PARTITIONS = 1024, 64, 100
WAIT_S = 1800


def connection(port: int) -> wire.Connection | None:
    with contextlib.suppress(ConnectionError, TimeoutError):
        if (k := wire.Connection(port)).metadata()[0]:
            return k
    return None


class Source(Members):
    def __init__(self, o: argparse.Namespace, *properties: str) -> None:
        super().__init__(tempfile.mkdtemp(dir=o.data), self.broker)
        self.ids, self.properties = (1,), properties

    def broker(self, i: int) -> list[str]:
        path = pathlib.Path(self.directory, "properties")
        path.write_text("\n".join([
            *kafka_broker.properties(i, self.data(i), self.address(i), {i: self.second_address(i)}),
            "offsets.topic.replication.factor=1", "log.retention.ms=-1", *self.properties]))
        self.group.output("format", Kafka.java(*kafka_broker.FORMAT, path), 120)
        return Kafka.java(*kafka_broker.SERVE, path)

    def fill(self, topics: list[str], n_partitions: int, size_bytes: float,
             codec: str | None = None) -> int:
        """Creates the topics, which share that size before compression. Returns the number of their
        records."""
        k = self.group.wait_for("Kafka", lambda: connection(self.base + 1), 180)
        values = ([event[:VALUE_BYTES].ljust(VALUE_BYTES) for event in events()[:BATCH_RECORDS]]
                  if codec else letters(VALUE_BYTES)[:BATCH_RECORDS])
        data = wire.batch([wire.Record(None, value.encode(), (), int(1000 * time.time()), i)
                           for i, value in enumerate(values)],
                          wire.CODECS.index(codec) + 1 if codec else 0)
        n_partitions_of_all = len(topics) * n_partitions
        n_batches = math.ceil(size_bytes / n_partitions_of_all / BATCH_RECORDS / VALUE_BYTES)
        k.socket.settimeout(WAIT_S)
        call(k, "CreateTopics", 4, timeout_ms=300_000, topics=[
            {"name": topic, "num_partitions": n_partitions, "replication_factor": -1}
            for topic in topics])
        for topic in topics:
            for i in range(n_partitions):
                if k.offset(topic, partition=i)[0]:
                    self.group.wait_for(topic, lambda: not k.offset(topic, partition=i)[0], 300)
            body = wire.produce_body(topic, dict.fromkeys(range(n_partitions), data))
            for _ in range(n_batches):
                produced = k.send(wire.PRODUCE, 7, body).receive("[s[ihqqq]]i")[0][0][1]
                if errors := {partition[1] for partition in produced} - {0}:
                    raise Failed(f"Kafka refuses the records of {topic}: {errors}")
        k.close()
        return n_partitions_of_all * n_batches * BATCH_RECORDS


@contextlib.contextmanager
def started(members: Members) -> Iterator[Members]:
    try:
        members.start()
        yield members
    finally:
        members.stop()


class Target(Brokers):
    """A new cluster, and one program at a time that copies the source into it."""

    def __init__(self, o: argparse.Namespace, source: Source, ids: tuple[int, ...] = NODES) -> None:
        super().__init__(tempfile.mkdtemp(dir=o.data), o.bin)
        self.ids, self.source, self.peak_mib, self.processor_s = ids, source, 0.0, 0.0

    def await_program(self, process: subprocess.Popen, is_done: Callable[[], object]) -> float:
        """Returns the time at which it was done, and notes its processor time and peak memory."""
        def poll() -> object:
            self.source.group.check()
            with contextlib.suppress(FileNotFoundError, StopIteration):  # it has ended
                self.processor_s = processor_seconds(process.pid)
                self.peak_mib = max(self.peak_mib, counter(process.pid, "status", "VmHWM") / 1024)
            return is_done()

        self.group.wait_for("the copy", poll, WAIT_S, may_end=True)
        return time.monotonic()

    def held(self) -> int:
        return sum(log["records"] for log in self.run_quickly("log", "list", "bench"))

    def run_quickly(self, *args: str) -> list[dict]:
        out = subprocess.run(self.program(*args), capture_output=True, check=True, timeout=60)
        return [json.loads(line) for line in out.stdout.splitlines()]

    def start_import(self, command: str) -> subprocess.Popen:
        settle()
        return self.group.start("import", [
            os.path.join(self.bin_dir, IMPORTER), command, "--json", "-e", self.endpoints,
            "--bootstrap-server", self.source.endpoints, "--topics", "bench.*"])

    def has_compared(self, n_records: int) -> bool:
        lines = pathlib.Path(self.directory, "import.out").read_text().split("\n")[:-1]
        findings = [json.loads(line) for line in lines]
        if refused := [finding for finding in findings if finding["kind"] == "refused"]:
            raise Failed(f"{IMPORTER} reports {refused[0]}")
        return any(finding.get("lag") == 0 and finding["compared"] >= n_records
                   for finding in findings)

    def catch_up_s(self, n_records: int) -> float:
        """Includes the start, the creation of the logs, and the comparison."""
        process, began = self.start_import("run"), time.monotonic()
        ended = self.await_program(process, lambda: self.has_compared(n_records))
        self.group.stop(process)
        return ended - began

    def finish_s(self, n_records: int) -> float:
        process, began = self.start_import("finish"), time.monotonic()
        ended = self.await_program(process, lambda: process.poll() == 0)
        self.group.stop(process)
        if (held := self.held()) != n_records:
            raise Failed(f"Kafka has {n_records} records, and replog {held}")
        return ended - began

    def mirror_s(self, n_records: int, codec: str = "none") -> float:
        """Counts from the first copied record. Java has the options of connect-mirror-maker.sh."""
        path = pathlib.Path(self.directory, "mirror.properties")
        path.write_text("\n".join([
            (install.ROOT / "docs/examples/mirror-maker.properties").read_text(),
            f"kafka.bootstrap.servers={self.source.endpoints}", "kafka->replog.topics=bench.*",
            f"replog.bootstrap.servers={','.join(map(self.kafka_address, self.ids))}",
            f"replog.producer.compression.type={codec}",
            f"tasks.max={len(os.sched_getaffinity(0))}"]))
        settle()
        process = self.group.start("mirror", [
            "java", "-Xms256M", "-Xmx2G", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20",
            "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", clients.jars("connect.xml"),
            "org.apache.kafka.connect.mirror.MirrorMaker", str(path)])
        began = self.await_program(process, self.held)
        ended = self.await_program(process, lambda: self.held() >= n_records or time.sleep(0.3))
        self.group.stop(process)
        return ended - began


def columns_of(row: str) -> list[str]:
    return [IMPORTER, MIRROR] if row in (RATE, MEMORY, PACKED_RATE, PACKED_TIME) else [IMPORTER]


def figure(row: str, value: float, column: str = IMPORTER) -> Figure:
    return Figure(TABLE, row, value, f" {UNITS.get(row, 's')}", column)


def rates(o: argparse.Namespace, source: Source) -> Figures:
    n_records = source.fill(["bench"], PARTITIONS, 2 * GIB * o.scale)
    for column, copy in (IMPORTER, Target.catch_up_s), (MIRROR, Target.mirror_s):
        with started(Target(o, source)) as target:
            yield figure(RATE, n_records * VALUE_BYTES / MIB / copy(target, n_records), column)
            yield figure(MEMORY, target.peak_mib, column)


def packed_rates(o: argparse.Namespace, source: Source) -> Figures:
    """Both programs compress again. The rate counts the values before their compression."""
    n_records = source.fill(["bench"], PARTITIONS, 2 * GIB * o.scale, CODEC)
    for column in IMPORTER, MIRROR:
        with started(Target(o, source)) as target:
            took_s = (target.catch_up_s(n_records) if column == IMPORTER
                      else target.mirror_s(n_records, CODEC))
            yield figure(PACKED_RATE, n_records * VALUE_BYTES / MIB / took_s, column)
            yield figure(PACKED_TIME, target.processor_s, column)


def finish(o: argparse.Namespace, source: Source, gib: float) -> Figures:
    """The target has one member, so that 10 GiB need little more than 20 GiB of disk."""
    n_records = source.fill(["bench"], PARTITIONS, gib * GIB * o.scale)
    with started(Target(o, source, (1,))) as target:
        target.catch_up_s(n_records)
        yield figure(FINISH.format(gib), target.finish_s(n_records))


def many(o: argparse.Namespace, source: Source) -> Figures:
    """Each partition has one batch."""
    n_records = source.fill([f"bench-{i}" for i in range(math.ceil(1000 * o.scale))], 5, 1)
    with started(Target(o, source)) as target:
        yield figure(MANY_RUN, target.catch_up_s(n_records))
        yield figure(MANY_FINISH, target.finish_s(n_records))
        yield figure(MANY_MEMORY, target.peak_mib)


def imports(o: argparse.Namespace) -> Figures:
    """Each load has a new broker. Values have 1 KiB and no keys. Only JSON is compressed."""
    if not os.path.exists(os.path.join(o.bin, IMPORTER)):
        raise Failed(f"{o.bin} has no {IMPORTER}: install librdkafka-dev, and build again")
    for load, *args in ((rates,), (packed_rates,), *((finish, gib) for gib in o.import_gib),
                        (many,)):
        with started(Source(o)) as source:
            yield from load(o, source, *args)


GROUPS = [imports]
