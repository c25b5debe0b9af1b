"""The loads of kafka_port.py that count bytes or processor time, or use limited links.

- prepared batches: 5 s of batches of 1,000 that were compressed in advance, five in flight on one
  connection.
- 100 Mbit/s: each direction between two hosts has that rate.
- bytes of a record: IP packets, du and the kernel's write_bytes for 400,000 records.
- search by time: the bytes that the leader reads with system calls. Kafka maps its index, which
  does not count.
- idle partitions: the requests and replies of franz-go, which writes and reads one record at a
  time.
"""

import math
import time
from collections.abc import Iterator

from brokers import BATCH, Replog, new_topic, scaled, send_events
from cluster import NODES
from links import CLIENT
from machine import counter, worked_ns, written_bytes
from processes import Failed
from systems import Peer

Parts = Iterator[tuple[str, float]]
LINK_MBIT = 100
PLACES = "to a follower", "to a consumer", "stored", "written"
SPREAD = "at the leader", "spread"
PHASES = "writing", "reading from the start"
IDLE = {"10": 10, "1,000": 1000}
SEARCHED = {"20,000": 20_000, "200,000": 200_000}


def leader_pid(s: Peer) -> int:
    return s.members.nodes[s.leader()].pid


def flush(s: Peer) -> None:
    if isinstance(s, Replog):
        s.members.checkpoint()


def rest(s: Peer) -> None:
    if isinstance(s, Replog):
        s.members.rest()


def limit_links(s: Peer, mbit: int) -> None:
    """Limits each direction between each two hosts. 0 means no limit."""
    for i in NODES:
        s.network.join(i, (*NODES, CLIENT), mbit=mbit)


def scan(s: Peer, n_records: int, seconds: float) -> float:
    """Returns the rate of a reader that does not decode its batches."""
    if (report := s.run(seconds, "--scan"))["pass"] != n_records:
        raise Failed(f"the reader has not got {n_records} records: {report}")
    return report["records_per_s"]


def record_bytes(codec: str, s: Peer) -> Parts:
    """The links count whole IP packets. The WAL does not count as stored: its size is fixed."""
    def counts() -> list[int]:
        flush(s)
        return [*(s.network.carried_bytes(leader, to) for to in (leader % 3 + 1, CLIENT)),
                s.members.disk_bytes("store" if isinstance(s, Replog) else f"{s.first_log()}-0"),
                written_bytes(s.members.nodes[leader].pid)]

    limit_links(s, 0)
    send_events(s, codec, 0, "--records", BATCH, *new_topic(s))
    leader, n = s.leader(), scaled(s, 400_000)
    rest(s)
    before = counts()
    send_events(s, codec, 0, "--records", n)
    scan(s, BATCH + n, 0)
    for place, then, now, n_counted in zip(PLACES, before, counts(), (n, BATCH + n, n, n)):
        yield place, (now - then) / n_counted


def prepared_rate(codec: str, s: Peer) -> Iterator[float]:
    if s.network:
        limit_links(s, LINK_MBIT)
    yield send_events(s, codec, 5 * s.o.scale, "--warmup", math.ceil(3 * s.o.scale),
                      *new_topic(s))["records_per_s"]


def spread(s: Peer) -> Parts:
    """replog spreads its consumers by a setting of the members, and Kafka by their racks."""
    def rate(*args: str) -> float:
        return s.run(seconds, "--consumers", 6, "--warmup", 2, *args)["records_per_s"]

    m, seconds = s.members, math.ceil(6 * s.o.scale)
    limit_links(s, 0)
    send_events(s, "lz4", 0, "--records", 70 * BATCH * (2 + seconds), *new_topic(s))
    limit_links(s, LINK_MBIT)
    yield SPREAD[0], rate()
    if type(s) is Replog:
        m.flags += ("--kafka-spread-reads", "on")
        m.restart_twice()
        yield SPREAD[1], rate()
    elif not isinstance(s, Replog):
        yield SPREAD[1], rate("--racks")


def idle_bytes(s: Peer) -> Parts:
    """Counts the requests and replies of the producer and the consumer."""
    for part, n_partitions in IDLE.items():
        report = s.run(0, "--singles", 20 + round(180 * s.o.scale), *new_topic(s, n_partitions))
        yield part, report["bytes"] / report["count"]


def search_bytes(s: Peer) -> Parts:
    """Counts what the leader reads with system calls. The records are imported, an hour late."""
    times = "--first-ms", round(1000 * (time.time() - 3600))
    for part, n_records in SEARCHED.items():
        n = scaled(s, n_records)
        send_events(s, "lz4", 0, "--batch", 100, "--keys", n, "--records", n, *times, *new_topic(s))
        flush(s)
        s.run(0, "--searches", 1, *times)  # Java reads its classes
        before = counter(pid := leader_pid(s), "io", "rchar")
        report = s.run(0, "--searches", 20, *times)
        yield part, (counter(pid, "io", "rchar") - before) / report["count"]


def compacted_time(view: bool, s: Peer) -> Parts:
    """Writes each key twice. Writing lasts until a reader gets at most 1.1 records for each key,
    and does not include the time of these readers."""
    def worked_us() -> float:
        return sum(ns for name, ns in worked_ns(pid).items() if "Compiler" not in name) / 1000

    def is_compacted() -> bool:
        nonlocal began_us
        time.sleep(3)
        send_events(s, "zstd", 0, "--batch", 1, "--keys", 1, "--records", 1,
                    "--first-ms", round(1000 * time.time()))  # Kafka begins a new segment
        rest(s)
        before_us, n_left = worked_us(), s.run(0, "--scan")["pass"]
        began_us += worked_us() - before_us
        if n_left < n_keys:
            raise Failed(f"the compaction has left {n_left} records for {n_keys} keys")
        return n_left <= 1.1 * n_keys

    new_topic(s, 1, "--compacted", "--lag-ms", "2000",
              *["--no-view"] * (not view and isinstance(s, Replog)))
    pid, n_keys = leader_pid(s), scaled(s, 200_000)
    rest(s)
    began_us = worked_us()
    send_events(s, "zstd", 0, "--keys", n_keys, "--records", 2 * n_keys)
    s.members.group.wait_for("the compaction", is_compacted, 300)
    flush(s)
    yield PHASES[0], (worked_us() - began_us) / (2 * n_keys)
    began_us, report = worked_us(), s.run(3 * s.o.scale, "--scan")
    yield PHASES[1], (worked_us() - began_us) / report["count"]
