"""Kills leaders while all four clients send records through producers, and submit many appends.
Their timeouts outlast each failure. So every record must be in its log once, in the order of its
client, and at the reported seq.
"""

import collections
import contextlib
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from common import Torture, check, check_alive, harness, sound, timed
from bulk_calls import Mixture, Place, flushed, logged, send, use_new_log
from client_driver import LANGUAGES, Driver


class Writer:
    """One client with a producer. A third of them stay with one member, which may forward."""

    def __init__(self, t: Torture, c: harness.Cluster, language: str) -> None:
        self.rng = rng = random.Random(t.rng.getrandbits(48))
        is_fixed = rng.random() < 1 / 3
        self.driver = Driver(t, language, rng.choice(c.nodes).address if is_fixed else c.endpoints,
                             fixed=int(is_fixed), window=rng.choice((16, 256, 1024)),
                             session=rng.choice((None, language)))
        t.children.append(self.driver.process)
        use_new_log(self.driver, "stream", no_kv=1)
        self.driver.call("producer", max_bytes=rng.choice((100_000, 16 << 20)))
        self.prefix, self.n_sends, self.n_produced = f"{language}/".encode(), 0, 0
        self.mixture = Mixture(self.driver, self.prefix)
        self.places: dict[str, list[Place]] = {**self.mixture.places, "stream": []}

    def write_until(self, stop: threading.Event) -> None:
        while not stop.is_set():
            sent = []
            for _ in range(self.rng.randint(1, 3)):
                self.n_sends += 1
                sent += send(self.driver, b"%s%d/" % (self.prefix, self.n_sends),
                             self.rng.choice((1, 30, 600)), b"v" * self.rng.choice((0, 100, 1000)))
                self.mixture.submit_many(self.rng.choice((1, 20, 150)))
                self.mixture.wait_submitted()
            self.places["stream"] += flushed(self.driver, sent)
            self.n_produced += len(sent)
            self.mixture.check_results()


def kill_leader(t: Torture, c: harness.Cluster) -> None:
    """Paused followers leave appends in doubt. Killed ones let the next leader lack them."""
    leader = c.leader()
    time.sleep(t.rng.uniform(0.1, 0.6))
    check_alive(c.nodes)
    victims = [leader, *t.rng.sample(c.others(leader), t.rng.choice((0, 0, 1, 2)))]
    with contextlib.ExitStack() as pause:
        if t.rng.random() < 0.5:
            pause.enter_context(harness.paused([n for n in c.nodes if n not in victims]))
        for node in reversed(victims):
            time.sleep(t.rng.uniform(0, 0.15))
            node.kill()
    time.sleep(t.rng.uniform(0, 0.4))
    for node in victims:
        node.start()


def compare(log: str, found: list[Place], reported: list[Place], counts: dict[str, int]) -> None:
    present = {key for _, key in found}
    counts["acknowledged"] += len(reported)
    counts["doubled"] += len(found) - len(present)
    counts["lost"] += sum(key not in present for _, key in reported)
    wrong = next((pair for pair in zip(found, reported) if pair[0] != pair[1]), "at the end")
    sound(found == reported, f"{log} has {len(found)} records, and {len(reported)} were "
          f"acknowledged; the first difference: {wrong}")


def each_record_is_there_once_and_in_order(t: Torture) -> None:
    c = t.cluster(3)
    writers = [Writer(t, c, language) for language in LANGUAGES]
    counts: dict[str, int] = collections.Counter()
    t.tallies.append(lambda: counts)
    threads = ThreadPoolExecutor(len(writers))
    next_seqs: dict[tuple[Writer, str], int] = {}
    while not counts["kills"] or t.time_left() > 0:
        stop = threading.Event()
        loads = [threads.submit(writer.write_until, stop) for writer in writers]
        try:
            for _ in range(3):
                kill_leader(t, c)
                counts["kills"] += 1
        finally:
            stop.set()
        for load in loads:
            load.result()
        for writer in writers:
            check(writer.places["stream"], f"{writer.driver.language} has sent nothing")
            for log, places in writer.places.items():
                start = ("--from", next_seqs[writer, log]) if (writer, log) in next_seqs else ()
                compare(log, logged(c, log, writer.prefix, *start), places, counts)
                if places:
                    next_seqs[writer, log] = places[-1][0] + 1
                places.clear()
    for writer in writers:
        writer.driver.call("close")
        writer.driver.close()
    c.wait_equal()
    held = c.cli("log", "list", "stream").ok().json[0]["records"]
    sound(held == sum(w.n_produced for w in writers), f"{held} produced records are left")
    print(", ".join(f"{n} {what}" for what, n in sorted(counts.items()) if n))


TESTS = {"killed_leaders": timed(each_record_is_there_once_and_in_order, short_s=20)}
