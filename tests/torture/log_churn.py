"""The faults of kill_loop.py, while named logs are written, trimmed, created and deleted. Every log
must have exactly its acknowledged records, from where its retention permits it to begin.
"""
import collections
import concurrent.futures
import hashlib
import random
import sys
import time

import kill_loop
from common import check, check_said, equal, sound, timed, wait
from python_client import MODULE

sys.path.insert(0, MODULE)
PATIENCE_S = 180
RETAIN_BYTES, RETAIN_MS = 300_000, 3000
# "" is the default log. It gets little, so that the leader carries it.
LOGS = {"": {}, "kept": {}, "cut": {}, "timed": {"retain_ms": RETAIN_MS},
        "sized": {"retain_bytes": RETAIN_BYTES, "no_kv": True}}
WEIGHTS = (1, 2, 5, 5, 10)


def value_of(name, number):
    """Every second value cannot be compressed."""
    tag = f"{name} {number} ".encode()
    rest = tag * (number * 7919 % (10 if name in ("", "kept") else 400))
    return tag + (hashlib.shake_128(tag).digest(len(rest)) if number % 2 else rest)


class ManyLogs(kill_loop.KillLoop):
    def __init__(self, t, fs="ext4"):
        super().__init__(t, "sync", fs)
        import replog  # only in the process of this test, because it starts threads
        self.lib, self.is_running = replog, False
        self.acked = {name: [] for name in LOGS}  # the seq of each record
        self.checked = dict.fromkeys(LOGS, 0)  # the number of records that were compared
        self.consumed = self.cut_upto = 0
        self.counts.update({"acknowledged": 0, "logs deleted": 0})

    def connect(self):
        return self.lib.Client(self.cluster.endpoints, timeout=PATIENCE_S)

    @staticmethod
    def handle(client, name):
        return client.log(name) if name else client

    def with_space(self, call, *args, **options):
        """Makes a call that full disks refuse. These disks are never full."""
        return call(*args, **options)

    # -- the load

    def write(self, rng):
        numbers = {name: len(seqs) for name, seqs in self.acked.items()}
        flight = collections.deque()
        with self.connect() as client:
            while self.is_running or flight:
                while self.is_running and len(flight) < 32:
                    name, n = rng.choices(list(LOGS), WEIGHTS)[0], rng.randint(1, 4)
                    writes = [self.lib.put(f"k{i % 20}", value_of(name, i))
                              for i in range(numbers[name], numbers[name] + n)]
                    numbers[name] += n
                    flight.append((name, self.handle(client, name).submit(*writes)))
                name, future = flight.popleft()
                done = future.result()
                self.acked[name] += range(done.first_seq, done.last_seq)
                self.counts["acknowledged"] += done.last_seq - done.first_seq
                time.sleep(0.001)

    def consume(self, _):
        """Its hold must protect it from the retention."""
        with self.connect() as client:
            log = client.log("sized")
            while self.is_running:
                last = None
                for last in log.read(consumer="worker"):
                    sound(last.value == value_of("sized", self.consumed),
                          f"the consumer got seq {last.seq} for record {self.consumed}")
                    self.consumed += 1
                if last:
                    log.commit_position("worker", last.seq + 1)
                time.sleep(0.3)

    def churn(self, rng):
        """Uses the same few names again and again."""
        with self.connect() as client:
            while self.is_running:
                name = f"churn/{rng.randrange(3)}"
                log_id, log = self.with_space(client.create_log, name).id, client.log(name)
                tag = f"{log_id} ".encode() * rng.choice((1, 1, 1, 4000))
                keys = [f"k{i}" for i in range(rng.randint(1, 6))]
                seqs = [log.append(self.lib.put(key, tag),
                                   conditions=[self.lib.Condition(key, 0)]).first_seq
                        for key in keys]
                got = [(r.seq, r.value) for r in log.read(1)]
                sound(got == [(seq, tag) for seq in seqs],
                      f"{name} has {[(seq, value[:20]) for seq, value in got]}, not {seqs}")
                self.with_space(log.create_consumer, "c", hold=rng.random() < 0.5)
                if rng.random() < 0.3:
                    log.truncate(rng.choice(seqs))
                client.delete_log(name, force=True)
                sound(not client.logs("churn/"), f"{name} is there after its deletion")
                self.counts["logs deleted"] += 1

    def truncate(self):
        if self.checked["cut"]:
            self.cut_upto = self.acked["cut"][self.checked["cut"] - 1]
            self.replog("--log", "cut", "truncate", "--upto", self.cut_upto)
            self.counts["truncations"] += 1

    def look(self):
        """The load checks what it reads."""

    # -- checks

    def read_whole(self, log, start):
        """Reads again if the retention overtakes the reader."""
        while True:
            try:
                return list(log.read(start))
            except self.lib.ReplogError as error:
                if start or error.status != "OUT_OF_RANGE":
                    raise

    def compare(self, client, name, is_whole):
        acked, log = self.acked[name], self.handle(client, name)
        skipped = 0 if is_whole or name not in ("", "kept") else self.checked[name]
        records = [r for r in self.read_whole(log,
                                              acked[skipped - 1] + 1 if skipped else 0) if r.key]
        first = len(acked) - len(records)
        sound([r.seq for r in records] == acked[first:], f"log {name!r} has other records")
        sound(all(r.value == value_of(name, i) for i, r in enumerate(records, first)),
              f"log {name!r} has other values")
        if name in ("", "kept"):
            sound(first == skipped, f"log {name!r} has lost {first - skipped} records")
        if name == "cut" and first:
            sound(acked[first - 1] <= self.cut_upto, "more was truncated than requested")
        if name == "sized" and first:
            sound(first <= self.consumed, "records that the consumer needs were dropped")
            sound(client.logs(name)[0].bytes >= RETAIN_BYTES, "less than retain_bytes is left")
        for i in range(max(len(acked) - 20, 0), len(acked)) if name != "sized" else ():
            sound(log.get(f"k{i % 20}").seq == acked[i], f"a key of log {name!r} is outdated")
        self.checked[name] = len(acked)

    def compare_all(self, is_whole):
        self.cluster.wait_equal(PATIENCE_S)
        with self.connect() as client:
            for name in LOGS:
                self.compare(client, name, is_whole)
        wait(lambda: self.cluster.cli("verify").rc == 0, 60, "the stores are equal", 1)

    def round(self, seconds):
        self.is_running = True
        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            loads = [pool.submit(load, random.Random(self.rng.random()))
                     for load in (self.write, self.consume, self.churn)]
            try:
                self.faults(seconds)
                goal = self.counts["acknowledged"] + 1500
                wait(lambda: self.counts["acknowledged"] > goal or any(x.done() for x in loads),
                     PATIENCE_S, "the cluster recovers without help")
            finally:
                self.is_running = False
            for load in loads:
                load.result()
        self.compare_all(False)

    def check_trimmed(self, client):
        wait(lambda: client.logs("timed")[0].records == 0, 60, "old records go")
        client.log("sized").delete_consumer("worker")
        wait(lambda: client.logs("sized")[0].bytes < 2 * RETAIN_BYTES, 60, "the excess goes")
        self.consumed = len(self.acked["sized"])
        for node in self.cluster.nodes:
            wait(lambda n=node: "log_trimmed" in n.log(), 60, f"member {node.id} trims its WAL")

    def run(self):
        self.start(self.cluster.nodes)
        self.cluster.ready()
        with self.connect() as client:
            for name in filter(None, LOGS):
                client.create_log(name, **LOGS[name])
            client.log("sized").create_consumer("worker", hold=True)
            while not self.rounds or self.t.time_left() > 10:
                self.rounds += 1
                self.round(min(kill_loop.ROUND_S, max(1.0, self.t.time_left() - 8)))
            self.check_trimmed(client)
        self.compare_all(True)
        self.cluster.stop()
        for node in self.cluster.nodes:
            equal(self.t.verify(node).rc, 0, f"wal verify of member {node.id}")
        check(self.counts["logs deleted"], "logs were deleted")
        print(f"{self.rounds} rounds, {self.events} events: {self.counts}")
        self.check_lines()

    def check_lines(self):
        check_said(self.cluster.nodes)


TESTS = {"three_nodes": timed(lambda t: ManyLogs(t).run(), short_s=18, share=12)}
