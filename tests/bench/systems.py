"""The systems that are compared: how each is started and loaded."""

import argparse
import json
import math
import os
import pathlib
import re
import statistics
import tempfile
from collections.abc import Callable

import install
import queues
from cluster import NODES, Cluster, Members
from figures import Report, checked
from processes import Failed

Settings = tuple[str, ...]  # options of a load generator
OWN_TOOL = "--own-tool"


class System:
    """Has `members`, which `begin` replaces with new ones for each load."""

    name = title = ""
    lacks: tuple[str, ...] = ()  # loads
    warmup_s = 2

    def __init__(self, o: argparse.Namespace,
                 place: Callable[[Members], None] = lambda members: None) -> None:
        self.o, self.place, self.members, self.n_loads = o, place, None, 0

    def begin(self) -> None:
        self.stop()
        self.members = self.new_members(tempfile.mkdtemp(dir=self.o.data))
        self.place(self.members)
        self.members.start()

    def stop(self) -> None:
        if self.members:
            self.members.stop()
        self.members = None

    def settings(self, n_logs: int, inflight: int, batch: int) -> list[Settings]:
        """Returns the settings of the client that may be the fastest for a load."""
        return [()]

    def run(self, seconds: float, *args: object) -> Report:
        command = self.command("--seconds", math.ceil(seconds), *args)
        return checked(self.members.group.output("load", command, seconds + 400))


class Replog(System):
    name, title = "replog", "replog"
    log = "bench"
    failover: Settings = ()

    def new_members(self, directory: str) -> Members:
        return Cluster(directory, self.o.bin)

    def command(self, *args: object) -> list[str]:
        if "--read" in args:
            return self.members.program("bench", *args, *(self.log and ("--log", f"{self.log}/0")))
        one_log = ("--logs", 1) if self.log and "--logs" not in args else ()
        return self.members.program("bench", "--dir", self.members.directory, *one_log, *args)

    def run(self, seconds: float, *args: object) -> Report:
        before = self.members.status()["commit_seq"]
        report = super().run(seconds, *args)
        grown = self.members.status()["commit_seq"] - before
        if "--read" not in args and grown < 0.99 * report["records_per_s"] * report["seconds"]:
            raise Failed(f"the log has grown by only {grown} records in this load: {report}")
        return report

    def leader(self) -> int:
        return self.members.wait_whole()

    def work(self, n: int, n_jobs: int, seconds: int) -> Report:
        queues.prepare(self.members, self.log, n_jobs)
        return checked(queues.workers(self.members, self.log, n, 0, seconds))


class DefaultLog(Replog):
    name, title, log = "default-log", "replog, default log", ""
    lacks = ("100-logs", "100-logs-batches", "1000-logs")


class Peer(System):
    kind = ""  # for peers/load
    failover: Settings = ("--failover",)

    def new_members(self, directory: str) -> Members:
        install.go_program("load")
        return Members(directory, self.server)

    def command(self, *args: object) -> list[str]:
        return [install.go_program("load"), self.kind, "-e", self.members.endpoints,
                "--log", f"bench{self.n_loads}", *map(str, args)]

    def leader(self) -> int:
        return json.loads(self.members.group.output("ask", self.command("--leader"), 200))["leader"]

    def work(self, n: int, n_jobs: int, seconds: int) -> Report:
        return self.run(seconds, "--workers", n, "--jobs", n_jobs, "--size", queues.JOB_BYTES,
                        "--warmup", self.warmup_s)

    def configure(self, i: int, *lines: str) -> str:
        path = pathlib.Path(self.members.directory, f"{i}.conf")
        path.write_text("".join(f"{line}\n" for line in lines))
        return str(path)


class Kafka(Peer):
    name, title, kind = "kafka", "Kafka, no fsync", "kafka"
    more: tuple[str, ...] = ()
    warmup_s = 8

    @staticmethod
    def java(*args: object) -> list[str]:
        return ["java", "-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-cp",
                install.kafka_classes(), *map(str, args)]

    def server(self, i: int) -> list[str]:
        m = self.members
        path = self.configure(
            i, "process.roles=broker,controller", f"node.id={i}", f"log.dirs={m.data(i)}",
            "controller.quorum.voters=" + ",".join(f"{k}@{m.second_address(k)}" for k in NODES),
            f"listeners=PLAINTEXT://{m.address(i)},CONTROLLER://{m.second_address(i)}",
            "controller.listener.names=CONTROLLER", "min.insync.replicas=2",
            "socket.send.buffer.bytes=-1", "socket.receive.buffer.bytes=-1",
            "replica.socket.receive.buffer.bytes=-1", "log.segment.delete.delay.ms=100",
            "log.initial.task.delay.ms=0", "offsets.topic.num.partitions=1",
            "share.coordinator.state.topic.num.partitions=1", *self.more)
        if not os.path.exists(m.data(i)):
            m.group.output("format", self.java("kafka.tools.StorageTool", "format", "-t",
                                               "cmVwbG9nLXBlZXJzLTAwMQ", "-c", path), 120)
        return self.java("kafka.Kafka", path)

    def begin(self) -> None:
        """Keeps the brokers, whose code Java has compiled. A new name deletes the old topics."""
        if not self.members:
            super().begin()
            self.run(50 * self.o.scale)
            self.run(10 * self.o.scale, "--inflight", 256)
        self.n_loads += 1
        self.leader()
        top = pathlib.Path(self.members.directory)
        self.members.group.wait_for("the deletion", lambda: not [*top.glob("*/*-delete")], 200)

    def settings(self, n_logs: int, inflight: int, batch: int) -> list[Settings]:
        return [(), *[("--linger", "1ms")] * (inflight > 1),
                *[(OWN_TOOL,)] * (n_logs == 1 and batch > 1)]

    def run(self, seconds: float, *args: object) -> Report:
        if OWN_TOOL not in args:
            return super().run(seconds, *args)
        given = dict(zip(args[::2], args[1::2]))
        return self.run_own_tool(seconds, *(given[f"--{n}"] for n in ("inflight", "batch", "size")))

    def run_own_tool(self, seconds: float, inflight: int, batch: int, size: int) -> Report:
        """kafka-producer-perf-test has no number of appends in flight, so its buffer limits them.
        It reports every 5 s. The first two reports are its warm-up."""
        group, window = self.members.group, inflight * batch * (size + 12)
        values = self.configure(0, *(os.urandom(size // 2).hex() for _ in range(1000)))
        process = group.start("tool", self.java(
            "org.apache.kafka.tools.ProducerPerformance", "--topic", f"bench{self.n_loads}-0",
            "--num-records", 10**9, "--throughput", -1, "--payload-file", values,
            "--bootstrap-server", self.members.endpoints, "--command-property", "acks=all",
            "send.buffer.bytes=-1", f"buffer.memory={window}",
            f"batch.size={min(window // 4, 1_000_000)}"))

        def rates() -> list[str]:
            text = pathlib.Path(group.directory, "tool.out").read_text()
            return re.findall(r"([\d.]+) records/sec", text)[2:]

        group.wait_for("Kafka's tool", lambda: 5 * len(rates()) >= seconds, 2 * seconds + 100)
        group.stop(process)
        return {"records_per_s": statistics.mean(map(float, rates()))}


class KafkaFsync(Kafka):
    name, title = "kafka-fsync", "Kafka, fsync"
    more = ("log.flush.interval.messages=1", "num.replica.fetchers=4")


class JetStream(Peer):
    name, title, kind = "jetstream", "JetStream, no fsync", "nats"
    more = ""

    def server(self, i: int) -> list[str]:
        m = self.members
        routes = ", ".join(f'"nats://{m.second_address(k)}"' for k in NODES)
        return [install.go_program("nats"), "-c", self.configure(
            i, f'server_name: "{i}"', f'listen: "{m.address(i)}"',
            f'jetstream {{ store_dir: "{m.data(i)}"{self.more} }}',
            f'cluster {{ name: c, listen: "{m.second_address(i)}", routes: [{routes}] }}')]

    def settings(self, n_logs: int, inflight: int, batch: int) -> list[Settings]:
        return [(), *[("--fast",)] * (batch > 1)]


class JetStreamFsync(JetStream):
    name, title, more = "jetstream-fsync", "JetStream, fsync", ", sync_interval: always"


class Etcd(Peer):
    name = title = kind = "etcd"
    lacks = (*DefaultLog.lacks, "bulk", "replay", "workers")

    def server(self, i: int) -> list[str]:
        m = self.members
        clients, peers = f"http://{m.address(i)}", f"http://{m.second_address(i)}"
        return [install.go_program("etcd"), "--name", str(i), "--data-dir", m.data(i),
                "--listen-client-urls", clients, "--advertise-client-urls", clients,
                "--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers,
                "--initial-cluster", ",".join(f"{k}=http://{m.second_address(k)}" for k in NODES),
                "--log-level", "error", "--quota-backend-bytes", str(8 << 30)]


SYSTEMS = [Replog, DefaultLog, KafkaFsync, JetStreamFsync, Etcd, Kafka, JetStream]
