"""The systems that serve Kafka's clients, and the topics and values of their loads."""

import json
import os
import pathlib
import random
import string
import subprocess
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

    name, title, release = f"{GROUP} replog-0.8", "replog 0.8", "0_8"

    def new_members(self, directory: str) -> Members:
        members = Brokers(directory, self.o.bin)
        members.nodes_bin = str(install.release(self.release))
        return members


class Secured(systems.Peer):
    """Has TLS and ACLs. Loads run as the administrator, unless they get the options of `login`."""

    def create_keys(self, directory: str) -> None:
        self.keys = pathlib.Path(directory, "keys")
        subprocess.run([f"{self.o.bin}/replog", "tls", "init", self.keys, "--members", "127.0.0.1"],
                       check=True, capture_output=True)

    def login(self) -> tuple[str, ...]:
        addresses = (f"127.0.0.1:{self.members.base + KAFKA_PORT + i}" for i in NODES)
        return "-e", ",".join(addresses), "--tls", str(self.keys), "--login"


class SecuredReplog(Secured, Replog):
    name = f"{GROUP} replog-secured"

    def new_members(self, directory: str) -> Members:
        def flags(name: str) -> tuple[str, ...]:
            return ("--tls-ca", f"{self.keys}/ca.crt", "--tls-cert", f"{self.keys}/{name}.crt",
                    "--tls-key", f"{self.keys}/{name}.key")

        self.create_keys(directory)
        members = Brokers(directory, self.o.bin, *flags("127.0.0.1"))
        members.client_flags = flags("client")
        return members

    def command(self, *args: object) -> list[str]:
        return super().command("--tls", self.keys, *args)


class SecuredKafka(Secured, Kafka):
    """Its brokers and its administrator use a listener without TLS. The load warms it up."""

    name = f"{GROUP} kafka-secured"

    def begin(self) -> None:
        systems.System.begin(self)

    def new_members(self, directory: str) -> Members:
        self.create_keys(directory)
        (self.keys / "broker.pem").write_text("".join(
            (self.keys / f"127.0.0.1.{kind}").read_text() for kind in ("key", "crt")))
        return super().new_members(directory)

    def server(self, i: int) -> list[str]:
        m = self.members
        self.more = (
            f"listeners=PLAINTEXT://{m.address(i)},CONTROLLER://{m.second_address(i)},"
            f"SASL_SSL://127.0.0.1:{m.base + KAFKA_PORT + i}",
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,"
            "SASL_SSL:SASL_SSL", "ssl.keystore.type=PEM",
            f"ssl.keystore.location={self.keys}/broker.pem",
            "sasl.enabled.mechanisms=SCRAM-SHA-256",
            "listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config="
            "org.apache.kafka.common.security.scram.ScramLoginModule required;",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:ANONYMOUS", "socket.listen.backlog.size=4096")
        return super().server(i)


SYSTEMS = {kind.name.split()[1]: kind
           for kind in (Replog, Released, KafkaFsync, Kafka, SecuredReplog, SecuredKafka)}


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
