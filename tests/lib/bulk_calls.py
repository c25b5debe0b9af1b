"""Sends many appends or records through a client_driver.Driver, and compares them with the log."""

import random

from client_driver import Driver
from harness import Cluster, check, equal, shorten, sound

DEFAULT = "-"
Place = tuple[int, bytes]  # the seq and the key of a record


def logged(c: Cluster, log: str, prefix: bytes, *options: object) -> list[Place]:
    """Reads with the command line."""
    scope = () if log == DEFAULT else ("--log", log)
    return [(r["seq"], r["key"].encode())
            for r in c.read(*scope, "--prefix", prefix.decode(), *options)]


def use_new_log(client: Driver, log: str, **settings: int) -> Driver:
    client.call("create-log", log, **settings)
    client.call("use", log)
    return client


def keys(prefix: bytes, n: int) -> list[bytes]:
    """Returns the keys of `send` with a count."""
    return [b"%s%d" % (prefix, i) for i in range(n)]


def send(client: Driver, prefix: bytes, n: int, value: bytes = b"v", **options: int) -> list[bytes]:
    client.call("send", ("put", prefix, value), count=n, **options)
    return keys(prefix, n)


def flushed(client: Driver, sent: list[bytes], **options: int) -> list[Place]:
    """Flushes the producer, whose records must all succeed. Returns their reported places."""
    rows = client.call("flush", **options)[0]
    equal(len(rows), len(sent), "callbacks")
    failed = [row for row in rows if row[0] != "sent"]
    check(not failed, f"records have failed: {shorten(failed)}")
    return [(row[1], key) for row, key in zip(rows, sent)]


class Mixture:
    """Random appends to three logs, of which some must fail. All their keys begin with `prefix`."""

    LOGS = (DEFAULT, "red", "events")

    def __init__(self, client: Driver, prefix: bytes = b"n") -> None:
        self.client, self.prefix, self.lock = client, prefix, b"lock of " + prefix
        self.n_keys = self.n_commands = 0
        self.pending: list[tuple[str, list[bytes], tuple]] = []  # log, keys, expected failure
        self.places: dict[str, list[Place]] = {log: [] for log in self.LOGS}
        client.call("create-log", "events", no_kv=1)
        self.lock_seq = use_new_log(client, "red").append(("put", self.lock, b""),
                                                          ("if", self.lock, 0))[0]
        self.log = "red"

    def submit(self, log: str, *items: tuple, n: int = 1, size: int = 1, fails: str = "") -> None:
        """Submits n records and `items`. Does not wait for the driver, so that appends gather."""
        own = [b"%s%d" % (self.prefix, self.n_keys + i) for i in range(n)]
        self.n_keys += n
        if log != self.log:
            self.client.send("use", log)
        self.client.send("submit", *(("put", key, b"v" * size) for key in own), *items)
        self.n_commands += 1 + (log != self.log)
        self.log = log
        actual_seq = self.lock_seq if fails == "ABORTED" else 0
        self.pending.append((log, own, (fails, "not-applied", actual_seq) if fails else ()))

    def submit_many(self, count: int, size: int = 1) -> None:
        special = (("red", [("if", self.lock, self.lock_seq)], ""),
                   ("red", [("if", self.lock, 0)], "ABORTED"),
                   ("red", [("delete", b"")], "INVALID_ARGUMENT"),
                   ("events", [("if", self.lock, 0)], "FAILED_PRECONDITION"),
                   ("absent", [], "NOT_FOUND"))
        for _ in range(count):
            log, items, fails = (random.choice(special) if random.random() < 0.2
                                 else (random.choice(self.LOGS), [], ""))
            self.submit(log, *items, n=random.choice((1, 1, 3)), size=size, fails=fails)

    def wait_submitted(self) -> None:
        for _ in range(self.n_commands):
            equal(self.client.receive()[1], ("ok",), "a submission")
        self.n_commands = 0

    def check_results(self) -> None:
        self.wait_submitted()
        last_seq = 0
        for (log, own, failure), row in zip(self.pending, self.client.rows("results"), strict=True):
            what = f"{own} in {log} gets {row}"
            if failure:
                equal(row[:3], failure, what)
                continue
            check(len(row) == 2, what)
            sound(last_seq < row[0] and row[1] - row[0] in (len(own), 0 if len(own) == 1 else None),
                  f"{what}, after seq {last_seq}")
            last_seq = row[1]
            self.places[log] += enumerate(own, row[0])
        self.pending.clear()

    def check(self, c: Cluster) -> None:
        """Checks each result, and that the logs have only the successful appends."""
        self.check_results()
        for log, places in self.places.items():
            equal(logged(c, log, self.prefix), places, f"records of {log}")
