"""The faults of kill_loop.py, while clients append batches over several logs, with records for
later and keys that expire, and cancel timers. Each batch must be whole or absent, and each timer
must fire once and not early, unless it was cancelled. No expiry may delete a later write.
"""
import collections
import concurrent.futures
import dataclasses
import itertools
import random
import sys
import time
from typing import Any

import kill_loop
from common import Loss, Torture, check_said, sound, timed, verify, wait
from python_client import MODULE

sys.path.insert(0, MODULE)
PATIENCE_S, HASTY_S = 180, 0.3  # the second timeout leaves outcomes unknown
LOGS = ("red", "green", "blue")
LONGEST_MS = 5000  # of a delay or TTL
WINDOW = 8


@dataclasses.dataclass
class Part:
    log: str
    delay_ms: int
    records: list[tuple[bytes, bytes, int]]  # the key, a unique value, and the TTL or 0
    seq: int = 0  # 0: not acknowledged
    is_cancelled: bool | None = False  # None: unknown


@dataclasses.dataclass
class Batch:
    parts: list[Part]  # the first one has no delay, and so shows the time of the append
    is_applied: bool | None = None


class Timers(kill_loop.KillLoop):
    EVENTS = (*kill_loop.KillLoop.EVENTS, ("cut_leader", 6), ("cut_all", 3))

    def __init__(self, t: Torture, fs: str) -> None:
        super().__init__(t, "sync", fs)
        import replog  # only in the process of this test, because it starts threads
        self.lib, self.is_running, self.numbers = replog, False, itertools.count()
        self.batches: list[Batch] = []  # of this round
        self.to_cancel: collections.deque[Part] = collections.deque(maxlen=50)
        self.next_offsets, self.checked_seqs = dict.fromkeys(LOGS, 0), dict.fromkeys(LOGS, 1)
        self.stores: dict[str, dict[bytes, Any]] = {log: {} for log in LOGS}  # each key's last PUT
        self.counts.update(dict.fromkeys(("acknowledged", "batches in doubt", "timers fired",
                                          "timers cancelled", "keys expired", "keys renewed"), 0))

    def connect(self, timeout_s: float = PATIENCE_S) -> Any:
        return self.lib.Client(self.cluster.endpoints, timeout=timeout_s)

    # -- events

    def cut_leader(self) -> None:
        self.cut([self.leader()]) if self.with_disks else self.kill_leader()

    def truncate(self) -> None:
        log = self.rng.choice(LOGS)
        self.replog("--log", log, "truncate", "--upto", self.checked_seqs[log])
        self.counts["truncations"] += 1

    def look(self) -> None:
        """The logs are checked after each round."""

    # -- the load

    def draw_batch(self, rng: random.Random) -> Batch:
        def some_ms() -> int:
            return rng.randint(1, rng.choice((50, 500, LONGEST_MS)))

        def record() -> tuple[bytes, bytes, int]:
            value = b"%d " % next(self.numbers) + b"v" * rng.choice((0, 0, 0, 100, 3000))
            return b"k%d" % rng.randrange(rng.choice((3, 500))), value, rng.choice((0, some_ms()))

        routes = [(log, 0) for log in rng.sample(LOGS, rng.randint(1, 3))]
        routes += [(rng.choice(LOGS), some_ms()) for _ in range(rng.randint(0, 3))]
        return Batch([Part(*route, [record() for _ in range(rng.randint(1, 3))])
                      for route in dict.fromkeys(routes)])

    def submit(self, client: Any, batch: Batch, must_fail: bool) -> Any:
        writes = [self.lib.put(key, value, headers={"id": value[:9]}, log=part.log,
                               ttl=ttl_ms / 1000 or None, delay=part.delay_ms / 1000)
                  for part in batch.parts for key, value, ttl_ms in part.records]
        return client.submit(*writes,
                             conditions=[self.lib.Condition("absent", 1, log="blue")] * must_fail)

    def write(self, rng: random.Random, timeout_s: float) -> None:
        with self.connect(timeout_s) as client:
            while self.is_running:
                drawn = [(self.draw_batch(rng), rng.random() < 0.05) for _ in range(WINDOW)]
                for future, batch, must_fail in [(self.submit(client, *d), *d) for d in drawn]:
                    self.batches.append(batch)
                    if error := future.exception():
                        if timeout_s == PATIENCE_S and not must_fail:
                            raise error
                        if must_fail or error.outcome != "unknown":
                            batch.is_applied = error.outcome == "applied"
                        continue
                    batch.is_applied, seq = not must_fail, future.result().first_seq
                    for part in batch.parts:
                        part.seq, seq = seq, seq + len(part.records) + 1
                    self.to_cancel.extend([part for part in batch.parts[-1:] if part.delay_ms])
                time.sleep(0.02)

    def cancel(self, rng: random.Random, timeout_s: float) -> None:
        with self.connect(timeout_s) as client:
            while self.is_running:
                time.sleep(rng.uniform(0, 0.02))
                if not self.to_cancel:
                    continue
                part = self.to_cancel.pop()
                try:
                    part.is_cancelled = client.log(part.log).cancel_timer(part.seq)
                except self.lib.ReplogError as error:
                    if error.outcome != "unknown":
                        raise
                    part.is_cancelled = None

    # -- checks

    def read_new(self, client: Any, log: str) -> list[Any]:
        """Returns the records of this round, whose offsets must be dense on every member."""
        first = self.next_offsets[log]
        records = list(client.log(log).read(from_offset=first))
        places = list(enumerate((r.seq for r in records), first))
        sound([(r.offset, r.seq) for r in records] == places, f"{log} has other offsets")
        for node in self.cluster.nodes:
            wait(lambda n=node: places == [(r["offset"], r["seq"]) for r in self.cluster.cli(
                "read", "--log", log, "--node", "--from-offset", first, at=n).json],
                 20, f"member {node.id} has the same offsets in {log}", 1, Loss)
        self.next_offsets[log] += len(records)
        self.checked_seqs[log] = records[-1].seq
        return records

    def check_expiries(self, client: Any, log: str, records: list[Any]) -> None:
        """Each DELETE is an expiry, because the clients append none."""
        store = self.stores[log]
        for r in records:
            last = store.pop(r.key, None)
            if r.op == "PUT":
                store[r.key] = r
                self.counts["keys renewed"] += bool(last and last.ttl_ms)
            else:
                sound(last and last.ttl_ms and r.time_us >= last.time_us + 1000 * last.ttl_ms,
                      f"in {log}, {r} has deleted {last}")
                self.counts["keys expired"] += 1
        left = [r.seq for r in store.values() if r.ttl_ms]
        sound(not left, f"in {log}, the keys with the seqs {left[:9]} have not expired")
        sound({p.key: p.seq for p in client.log(log).scan()}
              == {key: r.seq for key, r in store.items()}, f"the keys of {log} differ from its log")

    def check_batch(self, batch: Batch, puts: dict[tuple[str, bytes], list[Any]]) -> None:
        """Removes its records from `puts`."""
        found = [[r for _, value, _ in part.records for r in puts.pop((part.log, value), ())]
                 for part in batch.parts]
        name = f"the batch with the seqs {[[r.seq for r in records] for records in found]}"
        sound(batch.is_applied in (None, any(found)),
              f"{name} has the outcome applied={batch.is_applied} at seq {batch.parts[0].seq}")
        self.counts["acknowledged"] += bool(batch.is_applied)
        self.counts["batches in doubt"] += batch.is_applied is None
        for part, got in zip(batch.parts, found) if any(found) else ():
            if part.is_cancelled or (part.is_cancelled is None and not got):
                sound(not got, f"the cancelled timer {part.seq} of {name} has fired")
                self.counts["timers cancelled"] += 1
                continue
            sound([(r.key, r.value, r.ttl_ms or 0) for r in got] == part.records,
                  f"records of {name} are missing, doubled or changed in {part.log}")
            first_seq = got[0].seq if part.delay_ms or not part.seq else part.seq
            sound(all((r.seq, r.ends_batch, r.header("id")) == (seq, r is got[-1], r.value[:9])
                      for seq, r in enumerate(got, first_seq)), f"{name} has a changed part")
            sound(got[0].time_us >= found[0][0].time_us + 1000 * part.delay_ms,
                  f"the timer of {part.delay_ms} ms in {name} was early")
            self.counts["timers fired"] += bool(part.delay_ms)

    def check_round(self, client: Any) -> None:
        self.cluster.wait_equal(PATIENCE_S)
        wait(lambda: not any(log.timers or log.timer_bytes for log in client.logs()), 30,
             "all timers end", 0.3, Loss)
        puts = collections.defaultdict(list)
        for log in LOGS:
            sound(not list(client.log(log).timers()), f"{log} has timers that it does not count")
            self.check_expiries(client, log, records := self.read_new(client, log))
            for r in records:
                if r.op == "PUT":
                    puts[log, r.value].append(r)
        while self.batches:
            self.check_batch(self.batches.pop(), puts)
        sound(not puts, f"unexpected records: {[found[0].seq for found in puts.values()][:9]}")
        wait(lambda: self.cluster.cli("verify").rc == 0, 60, "the stores are equal", 1)

    # -- rounds

    def round(self, seconds: float) -> None:
        def goes_on() -> None:
            n = len(self.batches)
            wait(lambda: sum(bool(b.is_applied) for b in self.batches[n:]) > 200
                 or any(load.done() for load in loads), PATIENCE_S, "appends go on without help")

        self.is_running = True
        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            loads = [pool.submit(load, random.Random(self.rng.random()), timeout_s)
                     for load, timeout_s in ((self.write, PATIENCE_S), (self.write, HASTY_S),
                                             (self.cancel, PATIENCE_S))]
            try:
                for event in ("truncate", "kill_leader", "cut_leader",
                              "cut_all" if self.with_disks else "kill_all"):
                    self.happen(event)
                    goes_on()
                self.faults(seconds)
                goes_on()
            finally:
                self.is_running = False
            for load in loads:
                load.result()
        self.happen("cut_leader")  # its successor must fire the timers without further appends

    def run(self) -> None:
        self.start(self.cluster.nodes)
        self.cluster.ready()
        with self.connect() as client:
            for log in LOGS:
                client.create_log(log)
            while not self.rounds or self.t.time_left() > 20:
                self.rounds += 1
                self.round(min(kill_loop.ROUND_S / 2, max(3.0, self.t.time_left() - 20)))
                self.check_round(client)
        self.cluster.stop()
        for node in self.cluster.nodes:
            verify(self.t, node.dir)
        print(f"{self.rounds} rounds, {self.events} events: {self.counts}")
        check_said(self.cluster.nodes)


TESTS = {"three_nodes": timed(lambda t: Timers(t, "ext4").run(), short_s=25, share=12),
         "three_nodes_xfs": timed(lambda t: Timers(t, "xfs").run(), short_s=25, share=4,
                                  long_only=True)}
