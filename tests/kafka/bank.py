"""A bank whose tellers must book each transfer once. tellers/teller.py describes their work."""

import collections
import random
import shutil

import clients
from flows import Program
from harness import Loss, needs, sound, wait

PARTITIONS = 2
TOP = clients.HERE / "tellers"
TELLERS = {"Java": lambda: clients.java(TOP / "Teller.java", "client.xml"),
           "librdkafka": lambda: [*clients.python(), str(TOP / "teller.py"), "librdkafka"],
           "franz-go": lambda: clients.franz(TOP / "teller.go"),
           "KafkaJS": lambda: clients.kafkajs(TOP / "teller.cjs"),
           "kafka-python": lambda: [*clients.python(), str(TOP / "teller.py"), "kafka-python"]}


def logs_of(topic):
    return [f"{topic}#{i}" for i in range(PARTITIONS)]


class Teller(Program):
    def __init__(self, bank, kind, desk):
        self.kind, self.desk, self.errors = kind, desk, []
        super().__init__(bank.c.test, f"{kind}-{len(bank.tellers)}",
                         [*bank.programs[kind], bank.brokers, kind, f"{kind}.{desk}"])

    def kill(self):
        self.may_end = True
        self.process.kill()


class Bank:
    """Each kind of client has a topic of transfers, and a group. All write to the same books."""

    def __init__(self, c, brokers, connection, programs):
        needs(shutil.which("kcat"), "no kcat")
        self.c, self.brokers, self.programs = c, brokers, programs
        self.tellers, self.transfers = [], set()  # including the killed tellers
        self.attempts = {"committing": set(), "committed": set()}
        self.totals = collections.Counter()
        for topic in (*programs, "debits"):
            connection.create(topic, PARTITIONS)
        connection.create("credits", PARTITIONS, cleanup_policy="compact",
                          max_compaction_lag_ms=5000)
        self.customers = {kind: Program(c.test, f"{kind}-customer", [
            *clients.LOADS["librdkafka"](), "produce", brokers, kind,
            "reconnect.backoff.max.ms=1000"]) for kind in programs}

    def hire(self, kind, desk=0):
        """Tellers of one kind at the same desk have the same transactional id."""
        self.tellers.append(Teller(self, kind, desk))
        return self.tellers[-1]

    def order(self, count):
        """Orders that many transfers from each kind of client."""
        for kind, customer in self.customers.items():
            for _ in range(count):
                self.transfers.add(key := f"{kind}/{len(self.transfers)}")
                customer.process.stdin.write(f"{random.randrange(PARTITIONS)} {key} 1\n".encode())
            customer.process.stdin.flush()

    def update(self):
        for teller in self.tellers:
            for event, *words in teller.new_lines():
                self.totals[f"{event}, {teller.kind}"] += 1
                if event == "error":
                    teller.errors.append(" ".join(words))
                else:
                    self.attempts[event].add(words[0])
        return self

    def debits(self):
        """Returns the attempt that has booked each transfer, according to `replog read`."""
        found = {}
        for r in (r for log in logs_of("debits") for r in self.c.read("--log", log)):
            sound(r["key"] not in found, f"{r['key']} is booked twice: by the attempts "
                  f"{found.get(r['key'])} and {r['value']}")
            found[r["key"]] = r["value"]
        return found

    def credits(self):
        """Only Kafka's clients get the records that a compaction has kept."""
        out = self.c.test.run("kcat", "-Ceb", self.brokers, "-t", "credits", "-f", "%k %s\n",
                              "-m", 40, "-X", "isolation.level=read_committed", timeout=60).ok().out
        return {tuple(line.split()) for line in out.decode().splitlines()}

    def audit(self, seconds):
        """Waits until all transfers are booked, checks the books, and returns the debits."""
        def is_complete():
            self.update()
            return self.transfers <= self.debits().keys()

        wait(is_complete, seconds, "the booking of all transfers", 1, Loss)
        committed = set(self.update().attempts["committed"])
        debits = self.debits()
        view = {r["key"]: r["value"] for log in logs_of("credits")
                for r in self.c.cli("--log", log, "scan").ok().json if "key" in r}
        booked = {*debits.values()}
        for what, odd in {
                "debits without a transfer": debits.keys() - self.transfers,
                "unbalanced entries": debits.items() ^ self.credits(),
                "wrong keys in the view": debits.items() ^ view.items(),
                "booked attempts without a commit": booked - self.update().attempts["committing"],
                "lost commits": committed - booked}.items():
            sound(not odd, f"{len(odd)} {what}: {sorted(odd)[:5]}")
        return debits
