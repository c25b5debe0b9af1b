"""Tellers with Java, librdkafka and franz-go book transfers in transactions, during the faults of
kafka_clients.py. Tellers are killed, paused and fenced, and kafka_delays.py delays their requests.
Each transfer must be in both books once, and consumers with read_committed must get exactly those
entries. Needs root.
"""

import itertools
import random
import signal
import threading
import time
import zlib

from bank import PARTITIONS, TELLERS, Bank, Teller
from common import Loss, Torture, sound, timed, wait
from kafka_clients import BROKERS, PATIENCE_S, PORT, Client, KafkaLoop
from kafka_delays import APIS, Delays, listen
from kafka_wire import Connection

KINDS, DESKS = ("Java", "librdkafka", "franz-go"), 2
TIMEOUT_S = 10  # of the tellers' transactions


class Auditor(Client):
    def __init__(self, t: Torture, name: str, program: list[str]) -> None:
        super().__init__(t, f"{name}-auditor", [*program, "consume", BROKERS, "debits",
                                                str(PARTITIONS), "isolation.level=read_committed"])
        self.seen: set[str] = set()

    def has_read(self, debits: dict[str, str]) -> bool:
        for kind, key, *words in self.new_lines():
            sound(kind == "record", f"{self.name} reports: {key} {' '.join(words)}")
            sound(key not in self.seen and int(words[2]) == zlib.crc32(debits[key].encode()),
                  f"{self.name} got an entry of {key} that is aborted or repeated: {words}")
            self.seen.add(key)
        return self.seen == debits.keys()


class BankLoop(KafkaLoop):
    EVENTS = (*KafkaLoop.EVENTS, ("kill_teller", 6), ("pause_teller", 6), ("fence_teller", 4))
    OPENINGS = ("delay_each_request", "cut_all", "lose_replies", "upset_tellers")

    def __init__(self, t: Torture) -> None:
        self.commands = {kind: TELLERS[kind]() for kind in KINDS}
        super().__init__(t)
        self.delays, self.producers = Delays(random.Random(t.rng.getrandbits(48))), []
        self.proxies = {node.id: listen(self.delays.serve, (node.host, PORT))
                        for node in self.cluster.nodes}
        for node in self.cluster.nodes:
            node.extra += ["--kafka-advertise", self.proxies[node.id]]

    # -- events

    def hire(self, kind: str, desk: int) -> None:
        self.t.children.append(self.bank.hire(kind, desk).process)

    def any_teller(self, fate: str) -> Teller:
        self.totals[f"tellers {fate}"] += 1
        return self.rng.choice([teller for teller in self.bank.tellers if not teller.may_end])

    def kill_teller(self) -> None:
        teller = self.any_teller("killed")
        teller.kill()
        self.hire(teller.kind, teller.desk)

    def pause_teller(self) -> None:
        """Returns at once. A long pause ends the teller's session and its transaction."""
        send = self.any_teller("paused").process.send_signal
        send(signal.SIGSTOP)
        threading.Timer(self.rng.choice((2, TIMEOUT_S + 2)), send, [signal.SIGCONT]).start()

    def fence_teller(self) -> None:
        """Two tellers compete for one transactional id for a while."""
        teller = self.any_teller("fenced")
        teller.may_end = True
        self.hire(teller.kind, teller.desk)
        threading.Timer(TIMEOUT_S, teller.kill).start()

    def upset_tellers(self) -> None:
        self.kill_teller()
        self.pause_teller()
        self.fence_teller()
        self.pause_leader()

    def delay_each_request(self) -> None:
        """Has no other faults, because a delayed request ends with the process of its member."""
        for api in ("EndTxn", "TxnOffsetCommit", "Produce"):
            self.delays.shares = {api: 0.5}
            wait(lambda: all(self.delays.answered[kind, api] >= 3 for kind in KINDS),
                 2 * PATIENCE_S, f"delayed requests {api} of each client", 0.2)
        self.delays.shares = dict.fromkeys(APIS.values(), 0.01)

    # -- rounds

    def order(self) -> None:
        while self.is_running:
            self.bank.order(1)
            time.sleep(0.05)

    def round(self, seconds: float) -> None:
        self.is_running = True
        (orders := threading.Thread(target=self.order, daemon=True)).start()
        try:
            time.sleep(0.5)
            self.happen(self.OPENINGS[self.rounds % len(self.OPENINGS)])
            self.faults(seconds)
        finally:
            self.is_running = False
        orders.join(PATIENCE_S)

    def check_round(self) -> None:
        times = [time.monotonic()]
        debits = self.bank.audit(4 * PATIENCE_S)
        times.append(time.monotonic())
        for auditor in self.auditors:
            wait(lambda: auditor.has_read(debits), 2 * PATIENCE_S,
                 f"{auditor.name} reaches the end", 0.2, Loss)
        print("faults until {:.0f} s, books complete at {:.0f} s, consumers at {:.0f} s".format(
            *(each - self.t.begun for each in (*times, time.monotonic()))))

    def run(self) -> None:
        self.start(self.cluster.nodes)
        self.cluster.ready()
        port = int(self.proxies[self.cluster.leader().id].split(":")[1])
        self.bank = Bank(self.cluster, BROKERS, Connection(port), self.commands)
        self.t.children += [customer.process for customer in self.bank.customers.values()]
        self.auditors = [Auditor(self.t, *pair) for pair in self.programs.items()]
        for kind, desk in itertools.product(KINDS, range(DESKS)):
            self.hire(kind, desk)
        self.bank.order(10)
        self.check_round()
        while self.rounds < len(self.OPENINGS) or self.t.time_left() > PATIENCE_S:
            self.round(self.rng.uniform(2, 12))
            self.check_round()
            self.rounds += 1
        self.t.end_children()
        print(f"{len(self.bank.transfers)} transfers: {dict(self.bank.totals)}")
        print(f"delayed and answered: {dict(self.delays.answered)}")
        self.end()


TESTS = {"each_transfer_is_booked_once": timed(lambda t: BankLoop(t).run(), short_s=150, share=12)}
