"""Tests that topics and producers outlast failovers, restarts, backups, archives and retention."""

import subprocess

import archives
import kafka_wire as wire
from harness import becomes, equal, paused, sound, spawn, wait
from kafka_clusters import (connect, consumed, kafka_cluster, kcat_command, lines,
                            restart_with_port, retried)
from kafka_wire import batch, numbered
from named_logs import SMALL_WAL
from operations import restored

SETTINGS = {"retention.ms": "7200000", "max.message.bytes": "500000"}


def produce(c, producer, epoch, sequence):
    """Returns the answer to a batch of two records."""
    data = batch(numbered(2, sequence), producer=(producer, epoch, sequence))
    return retried(c, lambda k: k.produce("a", data))


def test_batches_count_once_after_a_failover_and_a_restart(t):
    c = kafka_cluster(t, 3, ["--election-ms", "300"])
    wait(lambda: connect(c).topics(["a"], True) == {"a": (0, 1)}, 20, "the topic")
    (_, first), (_, second) = (connect(c).producer_id() for _ in range(2))
    sequences = range(0, 10, 2)
    equal(produce(c, first, 0, 2), (wire.UNKNOWN_PRODUCER, -1), "a producer without a first batch")

    def send_all(when):
        equal([produce(c, first, 0, n) for n in sequences], [(0, n) for n in sequences], when)
        equal(produce(c, first, 0, 11), (wire.GAP, -1), f"a gap {when}")

    send_all("at first")
    c.leader().kill()
    send_all("after the failover")
    equal(produce(c, second, 1, 0), (0, 10), "another producer")
    for node in c.nodes:
        node.kill()
    c.start()
    send_all("after the restart")
    equal([produce(c, *numbers) for numbers in ((second, 0, 2), (second, 2, 2), (second, 2, 0),
                                                (first, 0, 10))],
          [(wire.FENCED, -1), (wire.GAP, -1), (0, 12), (0, 14)], "epochs, and the next batches")
    equal([r["value"] for r in c.read("--log", "a")],
          [f"v{i}" for i in (*range(10), 0, 1, 0, 1, 10, 11)], "the values")


def test_a_batch_without_a_majority_has_an_unknown_outcome(t):
    c = kafka_cluster(t, 3, calm=True)
    k = connect(c).create("a")
    equal(produce(c, 7, 0, 0), (0, 0), "the first batch")
    with paused(c.others(c.leader())):
        equal(k.produce("a", batch(numbered(2, 2), producer=(7, 0, 2))), (wire.TIMED_OUT, -1),
              "the second batch")
    equal((produce(c, 7, 0, 2), retried(c, lambda k: k.offset("a"))), ((0, 2), (0, 4)),
          "its repetition, and the end")


def test_kcat_continues_after_a_failover(t):
    c = kafka_cluster(t, 3)
    process = spawn(kcat_command(c, "-P", "-E", "-t", "a", "-X", "enable.idempotence=true",
                                 "-X", "batch.num.messages=10"), stdin=subprocess.PIPE)
    process.stdin.write(lines(10000).encode())
    process.stdin.flush()
    wait(lambda: connect(c).offset("a")[1] > 0, 20, "the first records")
    c.leader().kill()
    process.communicate(lines(10000, 10000).encode(), 3 * wire.WAIT_S)
    equal(process.returncode, 0, "the exit status of kcat")
    equal(consumed(c, "a", "-E"), lines(20000), "the lines")


def fill(c, count, size):
    """Fills partition 1 of "a" in batches of 10 from one producer, and deletes three records."""
    k = connect(c).create("a", 2, **SETTINGS).create("keyed", cleanup_policy="compact")
    records = [r._replace(partition=1) for r in numbered(count, size=size)]
    for i in range(0, count, 10):
        k.write("a", records[i:i + 10], producer=(7, 0, i))
    equal(k.cut("a", 3, 1), (0, 3), "the deletion")
    return records


def check_filled(k, records):
    n = len(records)
    equal((k.topics(), k.settings("a"), k.settings("keyed")),
          ({"a": (0, 2), "keyed": (0, 1)}, (0, SETTINGS),
           (0, {"cleanup.policy": "compact", "retention.ms": "-1"})), "the topics")
    equal([k.offset("a", time, 1) for time in (wire.EARLIEST, wire.PAST + 15, wire.LATEST)],
          [(0, 3), (0, 15), (0, n)], "the offsets")
    equal(k.read("a", 3, 1), records[3:], "the records")
    k.write("a", records[-10:], producer=(7, 0, n - 10))
    equal(k.offset("a", partition=1), (0, n), "the end after a repeated batch")


def test_a_backup_has_settings_offsets_and_producers(t):
    c = kafka_cluster(t)
    records = fill(c, 30, 0)
    c.cli("checkpoint").ok()
    c.cli("backup", path := f"{t.dir}/backup").ok()
    c = restored(t, path, "restored")[0]
    check_filled(k := restart_with_port(c), records)
    equal(k.produce("a", batch(numbered(1), producer=(7, 0, 30)), 1), (0, 30), "the next batch")


def test_records_are_fetched_from_the_archive_also_after_a_restore(t):
    c = kafka_cluster(t, 1, archives.options(where := archives.place(t)))
    c.cli("archive", "enable", "--keep-ms", "20s").ok()
    archives.await_backup(c)
    records = fill(c, 1000, 4000)
    archives.await_status(c, "old records have moved",
                          lambda s: s["archived_bytes"] and s["local_bytes"] <= 1 << 20, 40)
    sound(c.cli("log", "list", "a#1").ok().json[0]["archived_bytes"], "the partition has moved")
    check_filled(connect(c), records)
    archives.await_backup(c)
    c.stop()
    check_filled(restart_with_port(archives.restored(t, where, "restored")), records)


def test_retention_moves_the_start_and_keeps_the_offsets(t):
    c = kafka_cluster(t, 1, SMALL_WAL)
    k = connect(c).create("aged").create("sized", retention_bytes=5000)
    records = numbered(20, size=1000)
    for r in records:
        k.write("aged", [r], producer=(7, 0, r.offset))
        k.write("sized", [r])
    equal(k.set("aged", retention_ms=1), 0, "the change")
    becomes(lambda: k.offset("aged", wire.EARLIEST), (0, 20), 20, "the start by age")
    wait(lambda: k.offset("sized", wire.EARLIEST)[1] > 0, 20, "the start by size")
    equal([k.fetch(topic).error for topic in ("aged", "sized")], [wire.OUT_OF_RANGE] * 2,
          "fetches of dropped records")
    equal((k.read("sized", 16), k.fetch("aged", 20)), (records[16:], (0, 20, 20, [])), "the rest")
    for offset in (19, 20):  # the producer is still known
        k.write("aged", numbered(1, offset), producer=(7, 0, offset))
