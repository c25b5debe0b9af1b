"""Switches between two regions of three members, and promotes the standbys. Members and commands
are killed meanwhile. Kafka Streams counts the words of a transactional producer, and workers handle
jobs. Only a promotion may lose records: those acknowledged after the time that it has printed.
"""

import collections
import concurrent.futures
import contextlib
import datetime
import itertools
import re
import sys
import threading
import time

import clients
from bank import PARTITIONS, logs_of
from common import (Loss, check, check_alive, check_said, draw_disk, end_of, environment, equal,
                    remove, sound, timed, wait)
from documents import ROOT
from drivers import Confluent
from flows import Program
from harness import Cluster
from kafka_clusters import bootstrap, kafka_cluster
from kill_loop import EXTRA
from operations import change, waits_at
from python_client import MODULE, PYTHON
from standbys import add_standbys, ids_with

sys.path.insert(0, MODULE)
PATIENCE_S = 30
IDLE_LAG_S = 2  # of a standby that has the whole log
# The members of a promotion take the new id one after the other.
ERRORS = "majority_lost|cluster_superseded|refused_by_peer .*(belongs to|has replaced) cluster"


class Ledger:
    """Knows which writes must be in a log, and which may be."""

    def __init__(self, name):
        self.name, self.sent_at, self.acknowledged_at = name, {}, {}
        self.losses = []  # the printed time of each promotion, and the time when the voters ended

    @contextlib.contextmanager
    def writing(self, value):
        self.sent_at[value] = time.time()
        yield
        self.acknowledged_at[value] = time.time()

    def judge(self, values):
        """Returns the number of acknowledged writes that promotions have lost."""
        found = collections.Counter(values)
        missing = self.acknowledged_at.keys() - found.keys()
        for what, odd in {
                "doubled": [value for value, n in found.items() if n > 1],
                "aborted or foreign": found.keys() - self.sent_at.keys(),
                "lost": [(value, self.acknowledged_at[value]) for value in missing if not any(
                    self.acknowledged_at[value] > complete and self.sent_at[value] < ended
                    for complete, ended in self.losses)]}.items():
            sound(not odd, f"{len(odd)} {what} {self.name}: {sorted(odd)[:5]}, {self.losses}")
        return len(missing)


class Regions:
    def __init__(self, t):
        import replog  # only in the process of this test, because it starts threads
        self.t, self.rng, self.lib = t, t.rng, replog
        self.word_count = clients.java(clients.HERE / "WordCount.java")
        self.c = kafka_cluster(t, 3, extra=EXTRA)
        self.voters, self.standbys = list(self.c.nodes), add_standbys(self.c)
        self.kafka, self.cluster_id = Confluent(self.c), self.c.status()["cluster_id"]
        self.lines, self.jobs = Ledger("transactions"), Ledger("jobs")
        self.gates = {self.transact: threading.Lock(), self.append_jobs: threading.Lock()}
        self.counts, self.numbers = collections.Counter(), itertools.count()
        self.workers, self.loads, self.is_running = [], [], True
        self.era = 0  # is odd from the loss of the voters to the end of the promotion
        t.tallies.append(lambda: self.counts)

    def note(self, text):
        with open(f"{self.t.dir}/events", "a", encoding="utf-8") as f:
            f.write(f"{datetime.datetime.now(datetime.UTC):%T.%f} {text}\n")

    # -- clients

    def program(self, name, *argv):
        program = Program(self.t, f"{name}-{next(self.numbers)}", [*map(str, argv)])
        self.t.children.append(program.process)
        return program

    def transact(self):
        """Yields after each transaction. It writes one line to each partition, or aborts."""
        producer = self.kafka.producer(transactional_id="writer", reconnect_backoff_max_ms=1000)
        producer.init_transactions()
        for n in self.numbers:
            producer.begin_transaction()
            for partition in range(PARTITIONS):
                producer.produce("lines", f"w{n % 7} all", str(n), partition)
            if n % 5 == 0:
                producer.flush()
                producer.abort_transaction()
                continue
            with self.lines.writing(str(n)):
                producer.commit_transaction()
            yield

    def append_jobs(self):
        with self.lib.Client(self.c.endpoints, timeout=4 * PATIENCE_S) as client:
            for n in self.numbers:
                with self.jobs.writing(str(n)):
                    client.log("jobs").append(self.lib.put(str(n), str(n)))
                yield

    def keep_writing(self, writer):
        """Starts a new client after an error. Only a promotion may cause one."""
        while self.is_running:
            era, steps = self.era, writer()
            try:
                while self.is_running:
                    with self.gates[writer]:
                        next(steps)
                    time.sleep(0.02)
            except (self.lib.ReplogError, self.kafka.module.KafkaException) as error:
                self.note(f"{writer.__name__}: {error}")
                check(era % 2 or era != self.era, f"{writer.__name__} has failed: {error}")

    def restart_workers(self):
        for worker in self.workers:
            worker.process.kill()
        self.workers = [self.program("worker", *PYTHON, f"{ROOT}/tests/lib/job_worker.py",
                                     self.c.endpoints, "jobs", "w") for _ in range(2)]

    def start_clients(self):
        for topic in ("lines", "counts"):
            self.kafka.create(topic, PARTITIONS)
        with self.lib.Client(self.c.endpoints) as client:
            for name in ("jobs", "results"):
                client.create_log(name, no_kv=True)
            client.log("jobs").create_consumer("w", shared=True, lease_ms=1000, attempts=1000)
        self.restart_workers()
        self.streams = self.program(
            "streams", *self.word_count, f"bootstrap.servers={bootstrap(self.c)}",
            "application.id=words", f"state.dir={self.t.dir}/state", "session.timeout.ms=6000",
            "processing.guarantee=exactly_once_v2", "statestore.cache.max.bytes=0")

    # -- checks

    def read(self, log):
        return self.c.read("--log", log)

    def has_counted(self, wanted):
        """Without a cache, each word has an output. So its counts must be 1, 2, 3 and so on."""
        self.streams.new_lines()
        counts = collections.Counter()
        for r in itertools.chain(*map(self.read, logs_of("counts"))):
            counts[r["key"]] += 1
            sound(int(r["value"]) == counts[r["key"]] <= wanted[r["key"]],
                  f"output {counts[r['key']]} of {wanted[r['key']]} for its word is {r}")
        return counts == wanted

    def has_worked(self, jobs):
        for worker in self.workers:
            equal(worker.path.with_suffix(".err").read_text(), "", f"errors of {worker.name}")
        results = collections.Counter(r["value"] for r in self.read("results"))
        sound(results <= jobs, f"results without a job: {[*(results - jobs)][:5]}")
        return results == jobs

    def await_writes(self):
        def has_written(ledger):
            for load in self.loads:
                if load.done():
                    load.result()
            return any(ledger.sent_at[value] > began for value in [*ledger.acknowledged_at])

        began = time.time()
        for ledger in (self.lines, self.jobs):
            wait(lambda: has_written(ledger), PATIENCE_S, f"new {ledger.name}", 0.1)

    def audit(self):
        self.await_writes()
        self.note("audit")
        with self.gates[self.transact], self.gates[self.append_jobs]:
            first, second = ([(r["key"], r["value"]) for r in self.read(log)]
                             for log in logs_of("lines"))
            sound(first == second, f"parts of transactions: {sorted({*first} ^ {*second})[:5]}")
            jobs = [r["value"] for r in self.read("jobs")]
            self.counts["transactions given up"] = self.lines.judge(key for key, _ in first)
            self.counts["jobs given up"] = self.jobs.judge(jobs)
            words = collections.Counter(w for _, line in first + second for w in line.split())
            wait(lambda: self.has_counted(words), PATIENCE_S, "Streams counts all", 0.3, Loss)
            wait(lambda: self.has_worked(collections.Counter(jobs)), PATIENCE_S,
                 "each job has a result", 0.3, Loss)
            self.counts["transactions"], self.counts["jobs"] = len(first), len(jobs)
        check_alive(self.c.nodes)

    # -- faults

    def kill(self, nodes):
        self.note(f"kill {[node.id for node in nodes]}")
        check_alive(nodes)
        for node in nodes:
            node.process.kill()
        for node in nodes:
            end_of(node)
        self.counts["kills"] += len(nodes)

    def start(self, nodes):
        for node in nodes:
            with environment(**draw_disk(self.t)):
                node.start()

    def crash(self, among):
        nodes = self.rng.sample(among, len(among))[:self.rng.choice((1, 1, 2, 3))]
        self.kill(nodes)
        time.sleep(self.rng.choice((0, self.rng.uniform(0, 2), self.rng.uniform(0, 5))))
        self.start(nodes)

    def command(self, among, *args):
        endpoints = ",".join(node.address for node in self.rng.sample(among, len(among)))
        self.note(" ".join(map(str, (*args, "at", endpoints))))
        return self.program(args[0], self.t.replog, "-e", endpoints, "standby", *args)

    def operate(self, among, event, *args):
        """Two operators may run a command at once. Members are killed right after one of them has
        logged `event`. Repeats the command until it succeeds, and returns all its output."""
        def n_events():
            return sum(node.log().count(event) for node in among)

        def succeeds():
            commands.append(self.command(among, *args))
            return commands[-1].process.wait(8 * PATIENCE_S) == 0

        before, end = n_events(), time.monotonic() + self.rng.choice((0.05, 8, 8, 8))
        commands = [self.command(among, *args) for _ in range(self.rng.choice((1, 2)))]
        while n_events() == before and time.monotonic() < end:
            time.sleep(0.001)
        for _ in range(self.rng.choice((0, 1, 1, 1, 2))):
            time.sleep(self.rng.choice((0, self.rng.uniform(0, 0.05), self.rng.uniform(0, 0.3))))
            self.counts[f"crashes during {args[0]}"] += commands[0].process.poll() is None
            if self.rng.random() < 0.3:
                commands[0].process.kill()
            self.crash(among)
        for command in commands:
            self.counts["failed commands"] += command.process.wait(8 * PATIENCE_S) > 0
        wait(succeeds, PATIENCE_S, f"`standby {args[0]}` succeeds: see {args[0]}-*.err", 0.5)
        return "".join(command.path.read_text() for command in commands)

    def swap(self):
        self.voters, self.standbys = self.standbys, self.voters
        equal(ids_with(self.c, "voter"), [node.id for node in self.voters], "the voters")
        equal(ids_with(self.c, "standby"), [node.id for node in self.standbys], "the standbys")
        equal(self.c.status()["cluster_id"], self.cluster_id, "the cluster")

    def switch(self):
        self.operate(self.c.nodes, "members_changed", "switch", "--to", self.standbys[0].id)
        self.swap()
        self.counts["switches"] += 1

    def lose_voters(self):
        """Lets some standbys fall behind first. One voter may survive."""
        behind = self.rng.sample(self.standbys, self.rng.choice((0, 1, 2, 3, 3)))
        for node in behind:
            self.kill([node])
            time.sleep(self.rng.uniform(0, 1.5))
        self.era += 1
        self.kill(self.rng.sample(self.voters, self.rng.choice((2, 3, 3))))
        ended = time.time()
        self.start(behind)
        return ended

    def join(self, nodes, at, *options):
        for node in nodes:
            if node.alive():
                self.kill([node])
            remove(node.dir)
            node.members = f"{node.id}={node.address}"
            node.extra += ["--join", at.endpoints]
        self.start(nodes)
        for node in nodes:
            waits_at(at, node.id)
            change(at, "add", node.id, *options, "--wait")

    def found_cluster(self):
        """Returns the output of all commands. An absent standby returns, and gets one, too."""
        absent = self.rng.sample(self.standbys, self.rng.choice((0, 0, 1)))
        self.kill(absent)
        event = self.rng.choice(("standby_promised", "standbys_promoted"))
        out = self.operate([n for n in self.standbys if n not in absent], event, "promote", "--yes")
        self.start(absent)
        for node in absent:
            (late := self.command([node], "promote", "--yes")).process.wait(8 * PATIENCE_S)
            out += late.path.read_text()
        return out

    def rebuild(self, old_id):
        """Replaces the directories of the old voters, and of standbys that were left out."""
        found = {node: wait(lambda: self.c.status(at=node), PATIENCE_S, "a status")["cluster_id"]
                 for node in self.standbys}
        sound({*found.values()} <= {old_id, self.cluster_id}, f"clusters: {[*found.values()]}")
        new = Cluster(self.t, [node for node in found if found[node] == self.cluster_id])
        new.leader(PATIENCE_S)
        voters = ids_with(new, "voter")
        left_out = [node for node in found if node.id not in voters]
        self.counts["standbys left out"] += len(left_out)
        self.join(left_out, new)
        self.join(self.voters, new, "--standby")

    def promote(self):
        with self.gates[self.transact], self.gates[self.append_jobs]:
            settled = time.time()
            self.c.wait_equal(PATIENCE_S)
        time.sleep(self.rng.uniform(0.5, 2))
        ended = self.lose_voters()
        out = self.found_cluster()
        self.era += 1
        ids = set(re.findall(r"form cluster (\w+)", out))
        sound(len(ids) == 1 and self.cluster_id not in ids, f"the new clusters: {ids}")
        complete = min((datetime.datetime.fromisoformat(text).timestamp()
                        for text in re.findall(r"acknowledged after (\d\S+)\.", out)), default=0)
        check(complete > settled - IDLE_LAG_S, f"the standbys had all records at {settled}: {out}")
        for ledger in (self.lines, self.jobs):
            ledger.losses.append((complete, ended))
        old_id, self.cluster_id = self.cluster_id, ids.pop()
        self.restart_workers()
        self.rebuild(old_id)
        self.swap()
        self.counts["promotions"] += 1

    def run(self):
        self.start_clients()
        pool = concurrent.futures.ThreadPoolExecutor()
        self.loads = [pool.submit(self.keep_writing, writer) for writer in self.gates]
        try:
            self.audit()
            while not self.counts["promotions"] or self.t.time_left() > PATIENCE_S:
                for step in (*[self.switch] * self.rng.randint(1, 3), self.promote):
                    if self.rng.random() < 0.5:
                        self.crash(self.c.nodes)
                    step()
                    self.audit()
        finally:
            self.is_running = False
        for load in self.loads:
            load.result(PATIENCE_S)
        self.t.end_children()
        self.c.wait_equal(PATIENCE_S)
        self.c.cli("verify").ok()
        print(dict(self.counts))
        check_said(self.c.nodes, ERRORS)


TESTS = {"switches_and_promotions": timed(lambda t: Regions(t).run(), short_s=150, share=12)}
