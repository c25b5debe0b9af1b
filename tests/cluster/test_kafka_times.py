"""Tests Kafka's search by time, and counts the bytes that a member reads for it."""

import collections
import contextlib
import pathlib
import random
from time import sleep

import archives
from harness import equal, sound, wait
from kafka_clusters import add_port, connect, kafka_cluster, restart_with_port
from kafka_wire import PAST, Connection, Record, batch
from named_logs import SMALL_WAL
from operations import change, join, restored

FUTURE = 2 * PAST
STEP = 20  # records of 1 KB in a batch
QUIET = ["--scrub", "off"]


def import_records(k, topic, count):
    """Writes a record from a wrong clock, old records, and a later record at `count` + 1."""
    k.create(topic, message_timestamp_after_max_ms=2**63 - 1)
    k.write(topic, [Record(None, b"", (), FUTURE, 0)])
    old = [batch([Record(None, random.randbytes(1000)) for _ in range(STEP)]) for _ in range(4)]
    for i in range(count // STEP):
        equal(k.produce(topic, old[i % 4]), (0, 1 + i * STEP), "a batch")
    k.write(topic, [Record(None, b"", (), PAST + 1, count + 1)])


def read_bytes(node):
    """Returns the bytes that each thread has read, except those that maintain the store."""
    counts = collections.Counter()
    for task in pathlib.Path(f"/proc/{node.pid}/task").iterdir():
        with contextlib.suppress(OSError):  # the thread has ended
            if not (task / "comm").read_text().startswith(("rocksdb", "garbage", "runs")):
                counts[task.name] = int((task / "io").read_text().split()[1])
    return counts


def await_rest(node):
    """Waits until the member has worked off its WAL."""
    def rests():
        before = read_bytes(node)
        sleep(0.5)
        return sum((read_bytes(node) - before).values()) < 20_000

    wait(rests, 60, "the member rests")


def check_search(node, topic, time, offset, most_bytes=500_000):
    k, before = Connection(node.kafka_port), read_bytes(node)
    equal(k.offset(topic, time), (0, offset), f"the search for {time} in {topic}")
    cost = sum((read_bytes(node) - before).values())
    sound(cost <= most_bytes, f"the search for {time} in {topic} has read {cost} bytes")


def test_a_search_reads_little_despite_old_times_and_a_wrong_clock(t):
    c = kafka_cluster(t, 1, QUIET)
    for topic, count in ("small", 300), ("large", 3000):
        import_records(k := connect(c), topic, count)
        c.cli("checkpoint").ok()
        check_search(c[1], topic, PAST + 1, 0)
        check_search(c[1], topic, FUTURE + 1, -1)
        equal(k.cut(topic, 1), (0, 1), "the deletion of the first record")
        check_search(c[1], topic, PAST + 1, count + 1)
        check_search(c[1], topic, FUTURE, -1)


def test_the_index_outlasts_a_kill_a_restore_and_seeding(t):
    def check_both(c, node):
        c.cli("checkpoint").ok()
        await_rest(node)
        check_search(node, "a", PAST + 1, 6001)
        check_search(node, "native", PAST + 1, 3000)

    c = kafka_cluster(t, 1, [*QUIET, *SMALL_WAL])
    import_records(k := connect(c), "a", 6000)
    equal(k.create("native").cut("a", 1), (0, 1), "the deletion of the first record")
    for time in "2020-01-01T00:00:00Z", "2025-01-01T00:00:00Z":
        lines = "".join(f"{random.randbytes(500).hex()}\n" for _ in range(3000))
        c.cli("append", "--log", "native", "--file", "-", "--batch", str(STEP),
              "--time", time, stdin=lines.encode()).ok()
    c[1].kill()
    c.start().ready()
    check_both(c, c[1])
    c.cli("backup", path := f"{t.dir}/backup").ok()
    other = restored(t, path, "restored")[0]
    other[1].extra = QUIET
    restart_with_port(other)
    check_both(other, other[1])
    c.cli("truncate", "--upto", c.status()["last_seq"]).ok()
    wait(lambda: c.status()["first_seq"] > 1, 20, "the WAL lacks the first records")
    for node in (new := [t.node(2), t.node(3)]):
        join(c, node)
        node.stop()
        node.extra += QUIET
        add_port(node).start()
    change(c, "add", "2")
    change(c, "add", "3", "--wait")
    c.cli("verify").ok()
    c[1].kill()
    check_both(c, c.leader(among=new))


def test_a_search_reads_few_pieces_of_the_archive(t):
    c = kafka_cluster(t, 1, [*QUIET, *archives.options(archives.place(t))])
    c.cli("archive", "enable").ok()
    import_records(k := connect(c), "a", 12000)
    filler = batch([Record(None, random.randbytes(100_000))])
    equal({k.produce("a", filler)[0] for _ in range(30)}, {0}, "the errors of later batches")
    equal(k.cut("a", 1), (0, 1), "the deletion of the first record")
    archives.await_status(c, "old records have moved",
                          lambda s: s["archived_bytes"] > 13e6 and s["local_bytes"] <= 1 << 20, 60)
    archives.await_backup(c)
    await_rest(c[1])
    check_search(c[1], "a", PAST + 1, 12001, 3 << 20)
