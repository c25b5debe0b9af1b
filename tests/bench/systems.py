"""The systems that are compared: how each is started and loaded."""

import argparse
import json
import math
import os
import pathlib
import tempfile
from collections.abc import Callable

import install
import kafka_broker
import queues
from cluster import NODES, Cluster, Members
from figures import Report, checked
from links import Links
from machine import worked_ns
from processes import Failed

Settings = tuple[str, ...]  # options of a load generator
OWN_TOOL = "--own-tool"
BY_RACK = "org.apache.kafka.common.replica.RackAwareReplicaSelector"


class System:
    """Has `members`, which `begin` replaces with new ones for each load."""

    name = title = ""
    lacks: tuple[str, ...] = ()  # loads
    warmup_s = 2

    def __init__(self, o: argparse.Namespace) -> None:
        self.o, self.members, self.n_loads = o, None, 0
        self.place: Callable[[Members], None] = lambda members: None
        self.network: Links | None = None  # see distance.linked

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

    def compiled_s(self) -> float:
        """Returns the processor time that the members have spent on compiling their own code."""
        return 0

    def drop_view(self) -> None:
        """Makes the log of the next load one without a key-value view."""

    def run_library(self, program: list[str], library: str, load: str, size: int,
                    amount: float) -> Report:
        """Runs library_load.py, which describes the arguments, or its twin for Node."""
        before = self.held()
        args = (library, load, self.members.endpoints, self.first_log(), size, amount)
        report = json.loads(self.members.group.output("load", [*program, *map(str, args)], 400))
        return checked(json.dumps(report | {"held": self.held() - before}))

    def wait_for_appends(self) -> None:
        """Waits for a load generator that has work to do before its first append."""

    def run(self, seconds: float, *args: object) -> Report:
        command = self.command("--seconds", math.ceil(seconds), *args)
        return checked(self.members.group.output("load", command, seconds + 400))


class Replog(System):
    name, title = "replog", "replog"
    log = "bench"
    producer = ("python", "produce")  # the fastest library and load of library_load.py
    # `replog bench` ignores answers after its end, so it must outlast the timeout of an append.
    failover: Settings = ("--seconds", "14")

    def new_members(self, directory: str) -> Members:
        return Cluster(directory, self.o.bin)

    def first_log(self) -> str:
        return f"{self.log}/0"

    def drop_view(self) -> None:
        self.members.call("log", "create", self.first_log(), "--no-kv")

    def held(self) -> int:
        return self.members.run("log", "list", self.first_log())[0]["records"]

    def command(self, *args: object) -> list[str]:
        if "--read" in args:
            return self.members.program("bench", *args, *(self.log and ("--log", self.first_log())))
        one_log = ("--logs", 1) if self.log and "--logs" not in args else ()
        return self.members.program("bench", "--dir", self.members.directory, *one_log, *args)

    def run(self, seconds: float, *args: object) -> Report:
        before = self.members.status()["commit_seq"]
        report = super().run(seconds, *args)
        grown = self.members.status()["commit_seq"] - before
        if "--read" not in args and grown < 0.99 * report["records_per_s"] * report["seconds"]:
            raise Failed(f"the log has grown by only {grown} records in this load: {report}")
        return report

    def wait_for_appends(self) -> None:
        seq = self.members.status()["commit_seq"] + 10  # a few records create the log and session
        self.members.group.wait_for("appends", lambda: self.members.status()["commit_seq"] > seq,
                                    60)

    def leader(self) -> int:
        return self.members.wait_whole()

    def work(self, n: int, n_jobs: int, seconds: int) -> Report:
        queues.prepare(self.members, self.log, n_jobs)
        return checked(queues.workers(self.members, self.log, n, 0, seconds))


class DefaultLog(Replog):
    name, title, log = "default-log", "replog, default log", ""
    lacks = ("100-logs", "100-logs-batches", "1000-logs", "keyed", "python", "python-small")


class Peer(System):
    kind = ""  # for peers/load
    failover: Settings = ("--seconds", "5", "--failover")
    tool_warmup_s = 0

    def new_members(self, directory: str) -> Members:
        return Members(directory, self.server)

    def endpoints(self) -> str:
        return self.members.endpoints

    def command(self, *args: object) -> list[str]:
        return [install.go_program("load"), self.kind, "-e", self.endpoints(),
                "--log", f"bench{self.n_loads}", *map(str, args)]

    def first_log(self) -> str:
        return f"bench{self.n_loads}-0"

    def held(self) -> int:
        return json.loads(self.members.group.output("ask", self.command("--held"), 200))["held"]

    def leader(self, *settings: str) -> int:
        """Creates the log, if it is missing."""
        command = self.command("--leader", *settings)
        return json.loads(self.members.group.output("ask", command, 200))["leader"]

    def run(self, seconds: float, *args: object) -> Report:
        """With OWN_TOOL, the maker's tool appends, and the growth of the log is measured."""
        if OWN_TOOL not in args:
            return super().run(seconds, *args)
        given = dict(zip(args[::2], args[1::2]))
        shape = (given[f"--{name}"] for name in ("inflight", "batch", "size"))
        tool = self.members.begin("tool", self.own_tool(self.first_log(), *shape, args))
        report = super().run(seconds, "--watch", "--warmup", self.tool_warmup_s)
        tool.check()
        self.members.group.stop(tool.process)
        return report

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
    lacks = ("keyed-view",)
    producer = ("kafka", "produce-with-few-polls")
    warmup_s, tool_warmup_s = 8, 7
    # Java compiles much of the code again after the first deletions of topics.
    first_topics, first_loads = 5, ((10, 1, 1), (5, 256, 1), (5, 16, 100))  # s, in flight, batch

    @staticmethod
    def java(*args: object) -> list[str]:
        return ["java", "-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-cp",
                install.kafka_classes(), *map(str, args)]

    def server(self, i: int) -> list[str]:
        m = self.members
        path = self.configure(
            i, *kafka_broker.properties(i, m.data(i), m.address(i),
                                        {k: m.second_address(k) for k in NODES}),
            "min.insync.replicas=2",
            "socket.send.buffer.bytes=-1", "socket.receive.buffer.bytes=-1",
            "replica.socket.receive.buffer.bytes=-1", "log.segment.delete.delay.ms=100",
            "log.initial.task.delay.ms=0", "transaction.state.log.num.partitions=1",
            "add.partitions.to.txn.retry.backoff.ms=5",
            "share.coordinator.state.topic.num.partitions=1", "log.cleaner.backoff.ms=3000",
            *((f"broker.rack={i}", f"replica.selector.class={BY_RACK}") if self.network else ()),
            *self.more)
        if not os.path.exists(m.data(i)):
            m.group.output("format", self.java(*kafka_broker.FORMAT, path), 120)
        return self.java(*kafka_broker.SERVE, path)

    def begin(self) -> None:
        """Keeps the brokers, whose code Java has compiled."""
        if not self.members:
            super().begin()
            if not self.network:  # there, the links set the rate
                self.warm_up()
        self.replace_topics()

    def warm_up(self) -> None:
        for _ in range(math.ceil(self.first_topics * self.o.scale)):
            self.replace_topics()
            for seconds, inflight, batch in self.first_loads:
                self.run(seconds * self.o.scale, "--inflight", inflight, "--batch", batch)

    def compiled_s(self) -> float:
        brokers = self.members.nodes.values() if self.members else ()
        return sum(ns for broker in brokers if broker.poll() is None
                   for name, ns in worked_ns(broker.pid).items() if "Compiler" in name) / 1e9

    def replace_topics(self) -> None:
        """A new name deletes the old topics."""
        self.n_loads += 1
        self.leader()
        top = pathlib.Path(self.members.directory)
        self.members.group.wait_for("the deletion", lambda: not [*top.glob("*/*-delete")], 200)

    def settings(self, n_logs: int, inflight: int, batch: int) -> list[Settings]:
        return [(), *[("--linger", "1ms")] * (inflight > 1),
                *[("--linger", "5ms")] * (inflight > 1 and batch == 1),
                *[(OWN_TOOL,)] * (inflight > 1 and n_logs == 1)]

    def own_tool(self, log: str, inflight: int, batch: int, size: int, args: tuple) -> list[str]:
        """kafka-producer-perf-test has no number of appends in flight: its buffer limits them."""
        window = inflight * batch * (size + 12)
        values = self.configure(0, *(os.urandom(size // 2).hex() for _ in range(1000)))
        return self.java(
            "org.apache.kafka.tools.ProducerPerformance", "--topic", log,
            "--num-records", 10**9, "--throughput", -1, "--payload-file", values,
            "--bootstrap-server", self.members.endpoints, "--command-property", "acks=all",
            "send.buffer.bytes=-1", f"buffer.memory={window}",
            f"batch.size={min(window // 4, 1_000_000)}")


class KafkaFsync(Kafka):
    name, title = "kafka-fsync", "Kafka, fsync"
    more = ("log.flush.interval.messages=1", "num.replica.fetchers=4")


class JetStream(Peer):
    name, title, kind = "jetstream", "JetStream, no fsync", "nats"
    lacks = ("keyed", "keyed-view", "python", "python-small")
    more = ""

    def server(self, i: int) -> list[str]:
        m = self.members
        routes = ", ".join(f'"nats://{m.second_address(k)}"' for k in NODES)
        return [install.go_program("nats"), "-c", self.configure(
            i, f'server_name: "{i}"', f'listen: "{m.address(i)}"',
            f'jetstream {{ store_dir: "{m.data(i)}"{self.more} }}',
            f'cluster {{ name: c, listen: "{m.second_address(i)}", routes: [{routes}] }}')]

    def settings(self, n_logs: int, inflight: int, batch: int) -> list[Settings]:
        modes = [(), *[("--fast",)] * (batch > 1)]
        return modes + [(*mode, OWN_TOOL) for mode in modes if n_logs == 1]

    def own_tool(self, log: str, inflight: int, batch: int, size: int, args: tuple) -> list[str]:
        fast = ("--fast",) * ("--fast" in args)
        mode = (("fast", "--batch", batch, "--max-outstanding-acks", inflight) if fast
                else ("async", "--batch", inflight * batch))
        value = self.configure(0, os.urandom(size).hex()[:size - 1])
        return [install.nats_tool(), *map(str, (
            "--no-context", "--server", self.members.address(self.leader(*fast)), "bench", "js",
            "pub", *mode, log, "--stream", log, "--payload", value, "--msgs", 10**8,
            "--no-progress"))]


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
