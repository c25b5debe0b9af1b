"""Adds packed batches, a group of KIP-848 and transactions to a cluster, and checks them later."""

import time

from harness import Cluster, becomes, equal, sound, wait
from kafka_clusters import connect
from kafka_codecs import GZIP, LZ4, SNAPPY, ZSTD
from kafka_consumers import Consumer, settle
from kafka_groups import Group
from kafka_transactions import (PRODUCER_FENCED, UNKNOWN_ID, UNSTABLE, Producer, read_isolated,
                                stable_offset)
from kafka_wire import Connection, Record, numbered

OPEN = "transfers"  # the topic that ends with an open transaction
ABORTED = {"stocks": (1, 2, 4), "news": (21,)}  # offsets; tests/old_data/make.py writes "news"
GIVEN = {"segment.ms": "3600000"}  # a setting without an effect
SESSION_S = 40  # a member of KIP-848 may be silent for a little longer


def values(k: Connection, topic: str) -> list[tuple[int, bytes]]:
    return [(r.offset, r.value) for r in read_isolated(k, topic)]


class Transactions:
    """A topic with batches of each codec, a log that the leader compresses, and a member of KIP-848
    with a commit. Transactions of both protocols have records and offsets."""

    def __init__(self, c: Cluster) -> None:
        k = connect(c).create("packed", **GIVEN).create(OPEN).create("stocks")
        self.cluster_id = c.status()["cluster_id"]
        self.packed: list[Record] = []
        for codec in (GZIP, SNAPPY, LZ4, ZSTD):
            self.write_packed(k, codec)
        c.cli("log", "create", "small", "--compression", "zstd").ok()
        c.cli("--log", "small", "append", "key", "v" * 50_000).ok()
        self.classic = Producer(k, "classic", modern=False).init()
        self.classic.write("stocks", "a=committed").offset("movers", "packed", 1).commit()
        self.classic.write("stocks", "a=aborted b=aborted", codec=LZ4)
        self.classic.offset("movers", "packed", 2).abort()
        self.modern = Producer(k, "modern").init().write(OPEN, "a=committed").commit()
        self.consumer, self.beaten = Consumer(k, "modern", "member", ["packed"]), 0.0

    def write_packed(self, k: Connection, codec: int) -> None:
        records = numbered(10, len(self.packed), size=1000)
        k.write("packed", records, codec=codec)
        self.packed += records

    def add_recent(self, c: Cluster) -> None:
        """Adds what stays in the WAL, and the open transaction."""
        k = self.connect(c)
        self.write_packed(k, ZSTD)
        self.classic.write("stocks", "c=committed", codec=ZSTD).commit()
        self.modern.write("stocks", "c=aborted").abort()
        self.classic.write("stocks", "d=committed").commit()
        self.modern.write(OPEN, "a=open", codec=LZ4).offset("payers", "packed", 3)
        self.beaten = time.monotonic()
        equal((settle(self.consumer), self.consumer.commit("packed", 0, 7)), ([1], 0), "the member")

    def connect(self, c: Cluster) -> Connection:
        """Waits until the leader has loaded the groups and the transactions."""
        def has_loaded() -> bool:
            self.classic.k = self.modern.k = self.consumer.k = connect(c)
            return Group(self.modern.k, "movers").fetch()[0] == 0

        wait(has_loaded, 20, "the coordinator answers")
        return self.modern.k

    def is_restored(self, c: Cluster) -> bool:
        return bool(c.status()["cluster_id"] != self.cluster_id)

    def check(self, c: Cluster) -> None:
        """A restore aborts the open transaction, and removes the member."""
        k, is_restored = self.connect(c), self.is_restored(c)
        equal(k.read("packed"), self.packed, "the packed batches")
        equal(GIVEN.items() - k.settings("packed")[1].items(), set(), "the given settings")
        for log in ("packed", "small"):
            size = c.cli("log", "list", log).ok().json[0]["appended_bytes"]
            sound(size < 10_000, f"the log {log} takes {size} bytes")
        equal(values(k, "stocks"), [(n, b"committed") for n in (0, 3, 5)], "the committed records")
        equal([Group(k, name).offsets() for name in ("movers", "modern")],
              [{"packed": 1}, {"packed": 7}], "the committed offsets")
        becomes(lambda: stable_offset(k, "payers", "packed"), (0 if is_restored else UNSTABLE, -1),
                20, "the offset of the open transaction")
        equal(values(k, OPEN), [(0, b"committed")], "the records before the open transaction")
        began, member = time.monotonic(), self.consumer
        if not is_restored and began < self.beaten + SESSION_S:
            before, self.beaten = (member.epoch, member.owned()), began
            equal((member.beat(), member.epoch, member.owned()), (0, *before), "the member")

    def go_on(self, c: Cluster) -> None:
        """Checks that the open transaction can end, and that producers and the group continue."""
        k, wanted = self.connect(c), [(0, b"committed")]
        if self.is_restored(c):
            becomes(lambda: self.modern.try_end(True) in (UNKNOWN_ID, PRODUCER_FENCED), True, 20,
                    "the refusal of the commit")
            self.modern = Producer(k, "modern").init()
        else:
            self.modern.commit()
            wanted.append((1, b"open"))
            becomes(lambda: stable_offset(k, "payers", "packed"), (0, 3), 20, "its offset")
        self.modern.write(OPEN, "a=next").commit()
        becomes(lambda: values(k, OPEN), [*wanted, (2, b"next")], 20, f"the records of {OPEN}")
        self.write_packed(k, LZ4)
        equal((self.consumer.join(), settle(self.consumer), self.consumer.commit("packed", 0, 8)),
              (0, [1], 0), "the member after it has joined again")
