"""The systems that serve Kafka's clients, and the topics and values of their loads."""

import json
import os
import random
import string
from functools import cache

import install
import systems
from cluster import KAFKA_PORT, MIB, NODES, Cluster, Members
from figures import Report

GROUP = "kafka-port"
CODECS = "lz4", "zstd"
POOL_BYTES = 8 * MIB  # of the values that a producer repeats
BATCH = 1000  # events fill the largest batch of librdkafka


class Kafka(systems.Kafka):
    name = f"{GROUP} kafka"


class KafkaFsync(Kafka):
    name, title, more = f"{GROUP} kafka-fsync", systems.KafkaFsync.title, systems.KafkaFsync.more


class Brokers(Cluster):
    def kafka_address(self, i: int) -> str:
        return f"{self.host(i)}:{self.base + KAFKA_PORT + i}"

    def replogd(self, i: int) -> list[str]:
        return [*super().replogd(i), "--kafka-listen", self.kafka_address(i)]


class Replog(systems.Peer):
    name, title, kind = f"{GROUP} replog", systems.Replog.title, "kafka"

    def new_members(self, directory: str) -> Members:
        return Brokers(directory, self.o.bin)

    def endpoints(self) -> str:
        return ",".join(map(self.members.kafka_address, NODES))


class Released(Replog):
    """The last release. It runs only if --systems names it."""

    name, title, release = f"{GROUP} replog-0.7", "replog 0.7", "0_7"

    def new_members(self, directory: str) -> Members:
        members = Brokers(directory, self.o.bin)
        members.nodes_bin = str(install.release(self.release))
        return members


SYSTEMS = {kind.name.split()[1]: kind for kind in (Replog, Released, KafkaFsync, Kafka)}


def new_topic(s: systems.Peer, n_partitions: int = 1, *settings: str) -> tuple[str, int]:
    """Creates `s.first_log()`, and returns the options of peers/load for it."""
    s.n_loads += 1
    s.leader(*(shape := ("--partitions", n_partitions)), *settings)
    os.sync()
    return shape


@cache
def letters(size: int) -> list[str]:
    pool = "".join(random.Random(1).choices(string.ascii_letters, k=POOL_BYTES))
    return [pool[at:at + size] for at in range(0, POOL_BYTES - size, size)]


@cache
def events() -> list[str]:
    """Returns JSON objects of about 1 KiB, with constant names and random values."""
    r = random.Random(1)
    return [json.dumps(event) for event in ({
        "id": r.randbytes(16).hex(), "time_ms": 1_700_000_000_000 + 7 * i, "type": "order_placed",
        "customer": {"id": r.randrange(10**6), "country": r.choice(("DE", "FR", "JP", "US"))},
        "items": [{"article": f"article-{r.randrange(5000)}", "quantity": r.randint(1, 5),
                   "price_cents": r.randrange(10**4), "currency": "EUR",
                   "status": r.choice(("in_stock", "ordered"))} for _ in range(8)],
    } for i in range(POOL_BYTES // 1024))]


def kcat(s: systems.Peer, values: list[str], *options: str, times: int = 10**6) -> list[str]:
    path = s.configure(0, *(f"{i}\t{value}" for i, value in enumerate(values)))
    return ["bash", "-c", 'for ((i = 0; i < $1; i++)); do cat "$0" || exit; done | kcat "${@:2}"',
            path, str(times), "-P", "-b", s.endpoints(), "-t", s.first_log(), "-K", "\t",
            "-X", "acks=all", *options]


def send_events(s: systems.Peer, codec: str, seconds: float, *args: object) -> Report:
    """Sends batches that were compressed in advance, over one connection."""
    return s.run(seconds, "--prepared", s.configure(0, *events()), "--codec", codec,
                 "--batch", BATCH, "--inflight", 5, *args)


def scaled(s: systems.Peer, n_records: int) -> int:
    """Returns a number of records that fills whole batches."""
    return BATCH * max(round(n_records * s.o.scale / BATCH), 1)
