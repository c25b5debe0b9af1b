"""A Kafka with passwords and ACLs, and the programs that move from there to replog."""

import collections
import itertools
import os
import pathlib
import random
import re
import shutil
import subprocess
import time
import types
from concurrent.futures import ThreadPoolExecutor

import clients
from drivers import Confluent, Login, background, finish, properties
from harness import Loss, check, equal, free_port, needs, sound, wait
from importing import Broker, snapshot
from kafka_groups import LIST, Group
from kafka_wire import Connection, dotted
from npm import CACHE, cached

PASSWORD = "a long secret"
PATIENCE_S = 240
# A name that ends with "-" is a prefix.
RIGHTS = {"importer": ["READ TOPIC *", "DESCRIBE_CONFIGS TOPIC *", "DESCRIBE GROUP *",
                       "DESCRIBE BROKER kafka-cluster", "DESCRIBE_CONFIGS BROKER kafka-cluster"],
          "words": ["READ TOPIC lines", "WRITE TOPIC counts", "ALL TOPIC words-",
                    "READ GROUP words",
                    "WRITE TRANSACTIONAL_ID words-"],
          "sink": ["READ TOPIC events", "READ GROUP connect-sink"],
          "flink": ["READ TOPIC events"]}


def with_new_librdkafka():
    """Returns an environment with a librdkafka that has OIDC, next to the programs of Kerberos."""
    def install(directory):
        needs(shutil.which("micromamba"), "no micromamba")
        done = subprocess.run(["micromamba", "create", "-y", "-p", directory / "env", "-c",
                               "conda-forge", "librdkafka=2.14"], capture_output=True, text=True,
                              timeout=600, check=False)
        needs(done.returncode == 0, f"micromamba cannot install librdkafka: {done.stderr[-200:]!r}")
    folder = cached(CACHE, [], install, "rdkafka-2.14") / "env/lib"
    return os.environ | {"LD_LIBRARY_PATH": str(folder)}


def login(user):
    return Login("SCRAM-SHA-512", user, PASSWORD, None)


def secured_kafka(t):
    """Returns a client with all rights, and the address at which the users of RIGHTS log in."""
    address = f"127.0.0.1:{free_port()}"
    broker = Broker(
        t, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:ANONYMOUS", "sasl.enabled.mechanisms=SCRAM-SHA-512",
        "listener.security.protocol.map="
        "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
        "listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config="
        "org.apache.kafka.common.security.scram.ScramLoginModule required;",
        # Or a kill brings back the records that were deleted in the last minute.
        "log.flush.start.offset.checkpoint.interval.ms=100",
        listeners=f",SASL_PLAINTEXT://{address}")
    old = Confluent(types.SimpleNamespace(nodes=[broker]))
    a = old.module.admin
    scram = a.ScramCredentialInfo(a.ScramMechanism.SCRAM_SHA_512, 4096)
    users = [a.UserScramCredentialUpsertion(user, scram, PASSWORD.encode()) for user in RIGHTS]
    acls = [a.AclBinding(kind, name, "PREFIXED" if name.endswith("-") else "LITERAL",
                         f"User:{user}",
                         "*", operation, "ALLOW")
            for user, rights in RIGHTS.items() for operation, kind, name in map(str.split, rights)]
    for answer in (*old.admin.alter_user_scram_credentials(users).values(),
                   *old.admin.create_acls(acls).values()):
        answer.result()
    return old, address


def groups_of(k):
    """Returns the names of all groups, or None while they are loaded."""
    error, listed = k.send(LIST, 0, b"").receive("h[ss]")
    return None if error else sorted(name for name, _ in listed)


def positions(k):
    """Returns {(group, log): offset}. librdkafka's admin client may time out after restarts."""
    return {(group, log): offset for group in groups_of(k)
            for log, offset in Group(k, group).offsets().items()}


def await_kafka(old):
    """Returns a connection to a broker that has started, once it has loaded its groups."""
    port = old.c.nodes[0].kafka_port
    wait(lambda: groups_of(Connection(port)), PATIENCE_S, "the groups of Kafka", 0.3)
    return Connection(port)


def footprint(old):
    """Returns the groups of Kafka, its partitions' directories, and their first offsets and ends.
    These include its internal topics, which would have each commit and each transaction."""
    k, broker = await_kafka(old), old.c.nodes[0]
    ends = {(topic, p): k.offset(topic, partition=p)[1] for topic, (_, n) in k.topics().items()
            for p in range(n)}
    starts = {(topic, p): k.offset(topic, -2, p)[1] for topic, p in ends}
    directories = sorted(d.name for d in pathlib.Path(broker.t.dir, "kafka").iterdir()
                         if d.is_dir())
    return groups_of(k), positions(k), directories, starts, ends


class Traffic:
    """Writes transactions, a third of them aborted, and waits through outages. `keyed` has the
    records that it has committed in the topic of that name, by partition and offset."""

    def __init__(self, client, name):
        self.client, self.name, self.keyed = client, name, {}
        self.random, self.numbers = random.Random(random.random()), itertools.count()
        self.producer = client.producer(transactional_id=name, transaction_timeout_ms=600_000,
                                        message_max_bytes=9 << 20, reconnect_backoff_max_ms=500,
                                        compression_type="lz4")
        self.producer.init_transactions(PATIENCE_S)

    def records(self, number):
        """Yields the topic, key, value, partition and time. Old times lead to kept records."""
        draw, now_ms = self.random.randrange, int(time.time() * 1000)
        for i in range(draw(1, 8)):
            yield "events", None, f"{self.name}-{number}-{i}", draw(3), now_ms
            yield "lines", None, f"w{draw(7)} w{draw(3)} all", draw(2), now_ms
        for i in range(40):
            yield ("keyed", f"k{draw(200)}", f"{number}-{i}" if draw(9) else None, draw(2),
                   now_ms - 1000 * max(0, 7200 - 100 * number))
        if number % 60 == 1:
            yield "large", f"k{number}", self.random.randbytes(draw(1 << 20, 8 << 20)), 0, now_ms

    def transact(self):
        number, keyed = next(self.numbers), {}

        def note(error, m):
            if not error and m.topic() == "keyed":
                keyed[m.partition(), m.offset()] = m.key(), m.value()

        self.producer.begin_transaction()
        for topic, key, value, partition, time_ms in self.records(number):
            self.producer.produce(topic, value, key, partition, note, timestamp=time_ms,
                                  headers=[("number", str(number))])
        self.producer.flush(PATIENCE_S)
        if number % 3 != 2:
            try:
                self.producer.commit_transaction(PATIENCE_S)
                self.keyed |= keyed
                return
            except self.client.module.KafkaException as e:
                check(e.args[0].txn_requires_abort(), str(e))
        self.producer.abort_transaction(PATIENCE_S)

    def __enter__(self):
        def write():
            while self.is_running:
                self.transact()
                time.sleep(0.3)

        self.is_running, self.writer = True, ThreadPoolExecutor(1)
        self.result = self.writer.submit(write)
        return self

    def __exit__(self, kind, *_):
        self.is_running = False
        self.writer.shutdown(False)
        if not kind:
            self.result.result(PATIENCE_S)


def values(client, topic):
    return [r[3].decode() for r in snapshot(client, topic, True)[1]]


class Streams:
    """Counts words exactly once, and keeps its directory. Without a cache, each has an output."""

    def __init__(self, t):
        self.t, self.command = t, clients.java(clients.HERE / "WordCount.java")

    def start(self, address):
        self.process = background(
            self.t, "streams", *self.command, f"bootstrap.servers={address}",
            "application.id=words",
            "state.dir=state", "processing.guarantee=exactly_once_v2", "commit.interval.ms=500",
            "statestore.cache.max.bytes=0", "session.timeout.ms=10000",
            "transaction.timeout.ms=60000",
            "repartition.purge.interval.ms=1000",
            *(f"{name}={value}" for name, value in dotted(login("words").for_java())))

    def check_and_stop(self, client):
        wanted = collections.Counter(" ".join(values(client, "lines")).split())
        wait(lambda: len(values(client, "counts")) >= wanted.total(), PATIENCE_S, "the counts", 2,
             Loss)
        finish(self.process)
        got = collections.defaultdict(list)
        for r in snapshot(client, "counts", True)[1]:
            got[r[2].decode()].append(int(r[3]))
        equal(got, {word: list(range(1, n + 1)) for word, n in wanted.items()}, "the counts")


class Sink:
    """Kafka Connect appends the topic "events" to a file."""

    def __init__(self, t):
        self.t, self.command = t, clients.connect("cli.ConnectStandalone")
        self.file = pathlib.Path(t.dir, "sink")

    def start(self, address):
        converter = "org.apache.kafka.connect.storage.StringConverter"
        user = login("sink").for_java()
        self.process = background(self.t, "connect", *self.command, properties(
            self.t, "worker", bootstrap_servers=address,
            listeners=f"http://127.0.0.1:{free_port()}",
            key_converter=converter, value_converter=converter, plugin_discovery="service_load",
            offset_storage_file_filename="offsets", offset_flush_interval_ms=1000,
            consumer_isolation_level="read_committed", **user,
            **{f"consumer_{name}": value for name, value in user.items()}), properties(
            self.t, "sink", name="sink", connector_class="FileStreamSink", file=self.file,
            topics="events"))

    def check_and_stop(self, client):
        wanted = values(client, "events")
        wait(lambda: set(self.file.read_text().split()) >= set(wanted), PATIENCE_S, "the sink", 0.5,
             Loss)
        finish(self.process)
        equal(sorted(self.file.read_text().split()), sorted(wanted), "the lines of the sink")


class Flink:
    """Has no group: only its checkpoint has its offsets in the topic "events"."""

    def __init__(self, t):
        self.t, self.command = t, clients.java(clients.HERE / "FlinkCount.java", "flink.xml")
        self.directory = pathlib.Path(t.dir, "checkpoints")
        self.log, self.resume = pathlib.Path(t.dir, "flink.log"), []

    def start(self, address):
        self.process = background(
            self.t, "flink", *self.command, f"kafka.bootstrap.servers={address}", *self.resume,
            "kafka.isolation.level=read_committed", "execution.checkpointing.interval=500ms",
            f"execution.checkpointing.dir={self.directory.as_uri()}", "rest.bind-address=127.0.0.1",
            "execution.checkpointing.num-retained=1000", "restart-strategy.type=none",
            *(f"kafka.{name}={value}" for name, value in dotted(login("flink").for_java())))

    def counted(self):
        sound(self.process.poll() is None, "Flink has ended: see flink.log")
        return re.findall(r"^counted (\d+) (.*)\n", self.log.read_text(), re.MULTILINE)

    def checkpoints(self):
        return sorted(self.directory.glob("*/chk-*/_metadata"),
                      key=lambda p: int(p.parent.name[4:]))

    def check_and_stop(self, client):
        wanted = values(client, "events")
        wait(lambda: len(self.counted()) >= len(wanted), PATIENCE_S, "the output of Flink", 0.5,
             Loss)
        n_before = len(self.checkpoints())
        wait(lambda: len(self.checkpoints()) >= n_before + 2, PATIENCE_S, "a later checkpoint", 0.2)
        counts, got = zip(*self.counted())
        self.process.kill()
        self.process.wait()
        self.resume = [f"execution.state-recovery.path={self.checkpoints()[-1].parent.as_uri()}"]
        equal(sorted(got), sorted(wanted), "the input of Flink")
        equal(list(map(int, counts)), list(range(1, len(wanted) + 1)), "the state of Flink")
