"""Tests that topics, producers and groups outlast failovers, backups, archives and retention."""

import os
import subprocess

import archives
import kafka_groups as groups
import kafka_wire as wire
from harness import becomes, equal, paused, sound, spawn, wait
from kafka_clusters import (add_port, connect, consumed, kafka_cluster, kcat_command, lines,
                            restart_with_port, retried)
from kafka_groups import Group
from kafka_wire import PAST, Record, batch, numbered
from log_events import check_unlogged
from named_logs import SMALL_WAL
from operations import change, join, restored
from small_disks import SMALL, fill as fill_disk, small_disk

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


def test_a_failover_loses_no_commit_and_rebalances_no_group(t):
    c = kafka_cluster(t, 3, ["--election-ms", "300"])
    wait(lambda: connect(c).topics(["a"], True) == {"a": (0, 1)}, 20, "the topic")
    g = Group(None, "g")

    def answered(request):
        """Asks all members in turn, so that a new leader is asked while it loads the groups."""
        def attempt():
            for node in filter(lambda n: n.alive(), c.nodes):
                g.k = wire.Connection(node.kafka_port)
                if (answer := request())[0] not in groups.TRY_AGAIN:
                    return answer

        return wait(attempt, 20, "the answer of a coordinator", 0.002)

    equal((answered(g.join)[0], answered(lambda: g.sync({g.id: b"all"}))), (0, (0, b"all")), "join")
    for offset, victims in enumerate((lambda: [c.leader()], lambda: c.nodes), 1):
        equal(answered(lambda n=offset: g.commit("a", {0: n}, "note")), [0], "the commit")
        for node in filter(lambda n: n.alive(), victims()):
            node.kill()
        if not any(node.alive() for node in c.nodes):
            c.start()
        equal(answered(lambda: g.fetch("a", 0)), (0, {"a": (offset, "note", 0)}), "the offset")
        equal((answered(lambda: [g.heartbeat()]), answered(g.sync)), ([0], (0, b"all")),
              "the member in its old generation")


def test_groups_commit_on_a_full_disk(t):
    c = t.cluster(1, SMALL, start=False)
    small_disk(disk := os.path.join(t.dir, "disk"), 240)
    add_port(c[1]).dir = os.path.join(disk, "data")
    c.start().ready()
    k, data = connect(c).create("a"), batch(numbered(1, size=10_000))
    fill_disk(disk, 10)
    wait(lambda: k.produce("a", data)[0] == wire.STORAGE, 20, "a refusal")
    g = Group(connect(c), "g").enter()  # the first group of the cluster
    equal([g.commit("a", {0: n}) for n in range(100)], [[0]] * 100, "the commits")
    equal((g.leave(), Group(g.k, "g").enter().offsets(), connect(c).produce("a", data)[0]),
          (0, {"a": 99}, wire.STORAGE), "the next member, and a batch")


def write_keyed(k, topic, first, pairs):
    """Writes words such as key=value, or only a key for a tombstone. Returns their records."""
    parts = [word.partition("=") for word in pairs.split()]
    records = [Record(key.encode(), value.encode() or None, (("h", b"%d" % i),), PAST + 10 * i, i)
               for i, (key, _, value) in enumerate(parts, first)]
    k.write(topic, records)
    return records


def compact(k, topic):
    """Creates a topic, and waits for its compaction. Returns the records that stay."""
    k.create(topic, cleanup_policy="compact", max_compaction_lag_ms=1)
    records = write_keyed(k, topic, 0, "a=1 once=1 b=1 a=2 =1 =2 b a=3")
    kept = [records[i] for i in (1, 5, 6, 7)]
    becomes(lambda: k.read(topic), kept, 20, "the last record of each key")
    return kept


def test_compaction_keeps_the_last_record_of_each_key_at_its_offset(t):
    c = kafka_cluster(t)
    once, empty, _, _ = kept = compact(k := connect(c), "a")
    equal([k.offset("a", time)[1] for time in (wire.EARLIEST, PAST, PAST + 11, PAST + 60, PAST + 71,
                                               wire.LATEST)], [0, 1, 5, 6, -1, 8], "the offsets")
    equal((k.read("a", 2), consumed(c, "a", "-f", "%o ")), (kept[1:], "1 5 6 7 "), "across gaps")
    equal(k.set("a", delete_retention_ms=1), 0, "the change")
    last = write_keyed(k, "a", 8, "a")
    becomes(lambda: k.read("a"), [once, empty, *last], 20, "only the last tombstone stays")
    c[1].kill()
    equal(connect(c.start()).read("a"), [once, empty, *last], "the records after a restart")
    equal(c.cli("--log", "a", "get", "once").ok().json[0]["value"], "1", "a kept value")


def test_compaction_keeps_the_largest_records(t):
    c = kafka_cluster(t)
    k = connect(c).create("a", cleanup_policy="compact", min_compaction_lag_ms=3_600_000)
    sizes = {b"gone": 1, b"a": 250_000, b"k" * 65536: 1 << 20}
    c.cli("--log", "a", "append", "--file", "-", stdin=b"".join(
        key + b"\t" + b"v" * size + b"\n" for key, size in [*sizes.items(), (b"gone", 2)])).ok()
    equal(k.set("a", min_compaction_lag_ms=0, max_compaction_lag_ms=1), 0, "the change")
    wait(lambda: c.cli("log", "list").ok().json[0]["records"] == 0, 20, "the trim")
    equal([(r.offset, len(r.key), len(r.value)) for r in k.read("a")],
          [(1, 1, 250_000), (2, 65536, 1 << 20), (3, 4, 2)], "the kept records")


def test_producers_cannot_outrun_the_compaction(t):
    """All keys differ, and a round keeps only 512 KiB of them. That is far below kcat's speed.
    The first records cause a backlog, which the leader needs up to a second to notice."""
    c = kafka_cluster(t, 1, ["--pending-bytes", "4M", "--checkpoint-bytes", "4M"])
    k, count, sizes = connect(c).create("a", cleanup_policy="compact"), 40_000, []
    c.cli("log", "set", "a", "--retain-bytes", "1M").ok()
    first, commands = 5000, []
    for keys in (range(first), range(first, first + count)):
        with open(path := os.path.join(t.dir, f"records-{keys.start}"), "w") as file:
            file.writelines(f"{i}:{'v' * 10_000}\n" for i in keys)
        commands.append(kcat_command(c, "-P", "-t", "a", "-K", ":", "-l", path))

    def info():
        return c.cli("log", "list").ok().json[0]

    def has_ended():
        sizes.append(info()["bytes"])
        return producer.poll() is not None

    t.run(*commands[0]).ok()
    wait(lambda: info()["records"] < first, 20, "the first trim")
    sizes.append(info()["bytes"])
    producer = spawn(commands[1])
    wait(has_ended, 240, "the end of kcat", 0.2)
    equal((producer.returncode, k.offset("a")), (0, (0, first + count)), "the status and the end")
    growth_mib = (max(sizes) - sizes[0]) >> 20
    assert growth_mib < 120, f"the log has grown by {growth_mib} MiB"
    check_unlogged([c[1]], "kafka_request_refused")
    equal(consumed(c, "a", "-f", "%k\n").split(), [*map(str, range(first + count))], "the keys")


def test_new_members_get_kept_records_and_groups(t):
    c = kafka_cluster(t, 1, SMALL_WAL)
    kept = compact(k := connect(c), "a")
    g = Group(k, "g").enter()
    equal(g.commit("a", {0: 5}), [0], "the commit")
    c.append_lines(["w" * 3000] * 200, batch=10)
    c.cli("truncate", "--upto", last := c.status()["last_seq"]).ok()
    wait(lambda: c.status()["first_seq"] > last // 2, 20, "the WAL lacks the first records")
    for node in (new := [t.node(2), t.node(3)]):
        join(c, node)
        node.stop()
        add_port(node).start()
    change(c, "add", "2")
    change(c, "add", "3", "--wait")
    c[1].kill()
    g.k = wire.Connection(c.leader(among=new).kafka_port)
    becomes(g.fetch, (0, {"a": (5, "", 0)}), 20, "the offset")
    equal((g.k.read("a"), g.heartbeat()), (kept, 0), "the records, and the member of the group")


def fill(c, count, size):
    """Fills partition 1 of "a" in batches of 10 from one producer, and deletes three records. Also
    compacts a topic, and commits offsets. Returns the records of both topics."""
    k = connect(c).create("a", 2, **SETTINGS)
    kept, g = compact(k, "keyed"), Group(k, "g")
    equal(g.commit("a", {1: 15}) + g.commit("keyed", {0: 5}), [0, 0], "the commits")
    records = [r._replace(partition=1) for r in numbered(count, size=size)]
    for i in range(0, count, 10):
        k.write("a", records[i:i + 10], producer=(7, 0, i))
    equal(k.cut("a", 3, 1), (0, 3), "the deletion")
    return records, kept


def check_filled(k, records, kept):
    n = len(records)
    equal((k.topics(), k.settings("a"), k.settings("keyed")),
          ({"a": (0, 2), "keyed": (0, 1)}, (0, SETTINGS),
           (0, {"cleanup.policy": "compact", "max.compaction.lag.ms": "1"})),
          "the topics")
    equal(k.read("keyed"), kept, "the kept records")
    becomes(Group(k, "g").fetch, (0, {"a#1": (15, "", 0), "keyed": (5, "", 0)}), 10, "the commits")
    equal([k.offset("a", time, 1) for time in (wire.EARLIEST, wire.PAST + 15, wire.LATEST)],
          [(0, 3), (0, 15), (0, n)], "the offsets")
    equal(k.read("a", 3, 1), records[3:], "the records")
    k.write("a", records[-10:], producer=(7, 0, n - 10))
    equal(k.offset("a", partition=1), (0, n), "the end after a repeated batch")


def test_a_backup_has_settings_kept_records_producers_and_groups(t):
    c = kafka_cluster(t)
    records = fill(c, 30, 0)
    c.cli("checkpoint").ok()
    c.cli("backup", path := f"{t.dir}/backup").ok()
    c = restored(t, path, "restored")[0]
    check_filled(k := restart_with_port(c), *records)
    equal(k.produce("a", batch(numbered(1), producer=(7, 0, 30)), 1), (0, 30), "the next batch")


def test_records_are_fetched_from_the_archive_also_after_a_restore(t):
    c = kafka_cluster(t, 1, archives.options(where := archives.place(t)))
    c.cli("archive", "enable", "--keep-ms", "20s").ok()
    archives.await_backup(c)
    records = fill(c, 1000, 4000)
    archives.await_status(c, "old records have moved",
                          lambda s: s["archived_bytes"] and s["local_bytes"] <= 1 << 20, 40)
    sound(c.cli("log", "list", "a#1").ok().json[0]["archived_bytes"], "the partition has moved")
    check_filled(connect(c), *records)
    archives.await_backup(c)
    c.stop()
    check_filled(restart_with_port(archives.restored(t, where, "restored")), *records)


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
