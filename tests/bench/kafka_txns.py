"""The loads of kafka_port.py with transactions. peers/load/transactions.go has their methods."""

import math
import os
import time
from collections.abc import Callable, Iterator

import install
import systems
from brokers import Replog, kcat, letters, new_topic
from cluster import KAFKA_PORT, MIB, NODES
from figures import checked
from kafka_messages import call
from kafka_wire import Connection

BACKLOGS = {"none aborted": 0, "a tenth aborted": 10}
GROWTH = {f"{what} in quarter {i}": unit for i in (1, 2, 3, 4)
          for what, unit in (("memory", " MiB"), ("disk", " MiB"), ("failover", " ms"))}


def small(n_producers: int, s: systems.Peer) -> Iterator[float]:
    """Kafka compiles its code for transactions in the row with many producers, which runs first."""
    warmup_s = s.warmup_s * (14 if n_producers > 1 and isinstance(s, systems.Kafka) else 2)
    yield s.run(max(8 * s.o.scale, 4), "--transactors", n_producers, "--size", 100, "--warmup",
                math.ceil(warmup_s * s.o.scale), *new_topic(s, 3))["records_per_s"]


def latency(s: systems.Peer) -> Iterator[float]:
    yield s.run(20 * s.o.scale, "--transactors", 1, "--rate", 25, "--size", 100, "--warmup",
                math.ceil(s.warmup_s * s.o.scale), *new_topic(s, 3))["p99_us"] / 1000


def streams(jars: Callable[[], str], view: bool, s: systems.Peer) -> Iterator[float]:
    """The input has 10,000 keys. Streams commits every 100 ms, which is its default."""
    new_topic(s, 3)
    values, times = letters(100)[:10_000], max(math.ceil(300 * s.o.scale), 3)
    s.members.group.output("fill", kcat(s, values, "-X", "enable.idempotence=true", times=times),
                           300)
    os.sync()
    yield checked(s.members.group.output("streams", [
        "java", "-Xmx1g", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", jars(),
        str(install.PEERS / "Counter.java"), s.endpoints(), s.first_log(),
        str(times * len(values)), *["false"] * (not view and isinstance(s, Replog))],
        900))["records_per_s"]


def backlog(s: systems.Peer) -> Iterator[tuple[str, float]]:
    """Each transaction has 100 records of 1 KiB. Only committed records count."""
    for part, every in BACKLOGS.items():
        yield part, s.run(0, "--transactors", 4, "--transactions", math.ceil(4000 * s.o.scale),
                          "--batch", 100, "--abort-every", every, *new_topic(s))["records_per_s"]


def new_ids(s: systems.Peer) -> Iterator[tuple[str, float]]:
    """Ids and records expire after 5 s, and a tenth aborts. The sizes are peaks. A failover lasts
    from the kill of the leader until its successor has stored a new epoch."""
    def has_ended() -> bool:
        sizes.append((max(map(m.memory_bytes, NODES)), m.disk_bytes()))
        time.sleep(0.4)
        return load.process.poll() == 0

    m, values = s.members, []
    m.flags = "--transactional-id-ms", "5000"
    m.restart_twice()
    new_topic(s, 1, "--retention-ms", "5000")
    for _ in range(4):
        sizes: list[tuple[int, int]] = []
        load = m.begin("ids", s.command("--transactors", 64, "--size", 100, "--abort-every", 10,
                                        "--new-ids", math.ceil(250_000 * s.o.scale)))
        m.group.wait_for("the end of the load", has_ended, 3600, may_end=True)
        load.finish(10)
        values += [*(max(series) / MIB for series in zip(*sizes)), failover_ms(s)]
    yield from zip(GROWTH, values)


def failover_ms(s: systems.Peer) -> float:
    def has_started(i: int) -> bool:
        try:
            return not call(Connection(m.base + KAFKA_PORT + i), "InitProducerId", 0,
                            transactional_id="probe", transaction_timeout_ms=1000).error_code
        except ConnectionError:
            return False

    m = s.members
    leader, began = m.wait_whole(), time.monotonic()
    m.kill(leader)
    m.group.wait_for("a coordinator", lambda: any(map(has_started, m.nodes)), 60)
    passed_ms = 1000 * (time.monotonic() - began)
    m.start_ms(leader)
    m.wait_whole()
    return passed_ms
