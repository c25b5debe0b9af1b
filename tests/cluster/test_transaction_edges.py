"""Tests transactions together with other commits of offsets, seeks, and deletions of topics."""

from archives import await_backup, place
from harness import check, equal, wait
from kafka_clusters import connect, kafka_cluster
from kafka_groups import Group
from kafka_transactions import LOADING, Producer, stable_offset
from kafka_wire import NOT_LEADER, Record
from named_logs import Logs
from test_archive_erasure import SECRET, check_erasure, has_secret
from test_kafka_transactions import twin, words
from test_transaction_readers import held


def test_of_two_committed_offsets_the_later_sent_one_stays(t):
    c = kafka_cluster(t)
    k = connect(c).create("a")
    p, q, aborted = (Producer(k, name).init() for name in "pqr")
    wanted = {"plain": 2, "same": 2, "again": 3, "transaction": 2, "aborted": 1}
    equal(Group(k, "same").commit("a", {0: 2}), [0], "an earlier commit")
    for group in wanted:
        p.offset(group, "a", 1)
    for group in ("plain", "same", "again"):
        equal(Group(k, group).commit("a", {0: 2}), [0], "a later commit")
    p.offset("again", "a", 3)
    q.offset("transaction", "a", 2).commit()
    aborted.offset("aborted", "a", 2).abort()
    c[1].kill()
    c.start().ready()
    k = p.k = connect(c)
    p.commit()
    equal({group: stable_offset(k, group, "a")[1] for group in wanted}, wanted, "the offsets")
    for group in wanted:
        p.offset(group, "a", 9).commit()
        equal(stable_offset(k, group, "a"), (0, 9), f"the next offset of {group}")


def test_only_an_abort_with_offsets_delays_the_next_ones(t):
    p = Producer(connect(kafka_cluster(t)).create("a"), modern=False).init()
    p.offset("g", "a", 1).commit().write("a", "x").abort().offset("g", "a", 2).commit()
    p.must(p.call("AddOffsetsToTxn", 0, group_id="g").error_code).abort().write("a", "y")
    equal(p.try_offset("g", "a", 3), LOADING, "an offset that the producer has given up")
    equal(stable_offset(p.commit().k, "g", "a"), (0, 2), "the offset")


def test_a_delayed_batch_does_not_enter_a_new_topic_of_its_name(t):
    c = kafka_cluster(t)
    abandoned = Producer(connect(c).create("a"), modern=False).init()
    p = twin(abandoned, k := connect(c)).write("a", "aborted").abort()
    equal(k.delete("a"), 0, "DeleteTopics")
    k.create("a")
    equal([p.try_add("a"), abandoned.try_produce("a", "aborted")], [0, NOT_LEADER], "the errors")
    equal(words(p.write("a", "next").commit().k), "0:next", "the records")


def test_a_seek_to_the_end_skips_no_open_transaction(t):
    c, late, _ = held(t)

    def seek(start):
        equal(Group(late.k, "g").commit("a", {0: start}), [0], "a commit")
        c.cli("group", "seek", "g", "--to", "end").ok()
        return stable_offset(late.k, "g", "a")[1]

    equal([seek(0), seek(3), seek(99)], [2, 3, 2], "the offsets while it is open")
    late.commit()
    equal(seek(0), 4, "the offset after its commit")


def test_the_bases_lose_the_settled_copies_of_dropped_records(t):
    c = kafka_cluster(t, 1, place(t))
    c.cli("archive", "enable", "--keep-ms", "1s").ok()
    k, logs = connect(c).create("a", cleanup_policy="compact"), Logs(t, c[1])
    p = Producer(k).init().write("a", [Record(b"k", SECRET)])
    logs.create("gone")
    logs.put("gone", b"k")
    logs("DeleteLog", log="gone")  # later bases begin between the batch and its SETTLE record
    wait(lambda: b"CARRY" in t.run(t.replog, "wal", "dump", c[1].dir).out, 20, "a CARRY", 0.2)
    logs.fill("", 20)
    p.commit()
    c.cli("--log", "a", "get", "k").ok()
    await_backup(c)
    check(has_secret(t), "the archive has the record")
    equal(k.delete("a"), 0, "DeleteTopics")
    check_erasure(t, c, logs)
