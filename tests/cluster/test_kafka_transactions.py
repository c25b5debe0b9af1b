"""Tests Kafka's transactions on the wire."""

import os
import random
import time
from copy import deepcopy

import kafka_transactions as txn
import kafka_wire as wire
import pytest
from harness import check, equal, wait
from kafka_clusters import add_port, connect, kafka_cluster, restore_in_place
from kafka_epochs import one
from kafka_groups import Group
from kafka_messages import call
from kafka_transactions import Producer, read_isolated, stable_offset
from kafka_wire import Record, batch
from small_disks import SMALL, fill as fill_disk, small_disk

ILLEGAL_GENERATION, OFFSETS_TOO_LARGE = 22, 28
BOTH = pytest.mark.parametrize("modern", [True, False], ids=["kip890", "older"])


def words(k, topic="a", **options):
    return " ".join(f"{r.offset}:{r.key.decode()}" for r in read_isolated(k, topic, **options))


def twin(p, k):
    """Returns a producer with the present pair and sequences of `p`."""
    return deepcopy(p, {id(p.k): k})


def listed_offset(k, isolation, timestamp=wire.LATEST):
    return call(k, "ListOffsets", 6, replica_id=-1, isolation_level=isolation,
                topics=one("a", timestamp=timestamp)).topics[0].partitions[0].offset


@BOTH
def test_one_end_decides_all_partitions_and_offsets(t, modern):
    c = kafka_cluster(t)
    k = connect(c).create("a", 2)
    p, q = (Producer(k, name, modern).init() for name in "pq")
    equal(p.pair[1], 0, "the epoch of a new id")
    p.write("a", "p1 p2", codec=1).write("a", "p3", 1).offset("g", "a", 7)
    q.write("a", "q1").commit()
    k.write("a", [Record(b"plain", offset=3)])
    equal((words(k), words(k, committed=False), stable_offset(k, "g", "a")),
          ("", "0:p1 1:p2 2:q1 3:plain", (txn.UNSTABLE, -1)), "while it is open")
    equal([listed_offset(k, 1), listed_offset(k, 0), listed_offset(k, 1, 0)], [0, 4, -1],
          "the two ends, and a search by time")
    c.cli("log", "delete", "#kafka", "--force").fails("open transactions")
    p.commit().write("a", "p4 p5").write("a", "p6", 1).offset("g", "a", 9).abort()
    equal((words(k), words(k, partition=1), words(k, offset=5), stable_offset(k, "g", "a")),
          ("0:p1 1:p2 2:q1 3:plain", "0:p3", "", (0, 7)), "after a commit and an abort")


@BOTH
def test_a_new_instance_and_the_timeout_fence_a_producer(t, modern):
    k = connect(kafka_cluster(t)).create("a")
    old = Producer(k, modern=modern).init().write("a", "old")
    new = Producer(k, modern=modern).init().write("a", "new")
    late = Producer(k, "late", modern, timeout_ms=1).init()
    equal(late.try_add("a"), 0, "the beginning")
    wait(lambda: late.try_add("a"), 10, "the timeout")
    for p in (old, late):
        equal([p.try_produce("a", "x"), p.try_offset("g", "a", 1), p.try_add("a"), p.try_end(True)],
              [wire.FENCED] * 2 + [txn.PRODUCER_FENCED] * 2, f"the requests of {p.name}")
    equal((old.try_init(), late.try_init()), (txn.PRODUCER_FENCED, 0), "asking for a new epoch")
    again = twin(new, k)
    new.commit()
    equal((again.try_end(False), again.try_end(True), words(k)), (txn.NOT_OPEN, 0, "1:new"),
          "repeated ends")


def test_delayed_requests_do_not_reach_the_next_transaction(t):
    c = kafka_cluster(t)
    k = connect(c).create("a")
    p = Producer(k, modern=False).init()
    abandoned = twin(p, connect(c))
    p.write("a", "first").offset("g", "a", 5).commit().write("a", "second")
    equal([abandoned.try_end(True), abandoned.try_offset("g", "a", 1),
           abandoned.try_produce("a", "first")], [txn.CONCURRENT, txn.LOADING, wire.GAP],
          "the delayed requests")
    equal([p.try_end(False), p.try_end(False), p.try_produce("a", "outside")],
          [txn.CONCURRENT, 0, txn.NOT_OPEN], "the living producer")
    equal((words(k), stable_offset(k, "g", "a")), ("0:first", (0, 5)), "the result")


def test_refusals_name_their_reasons(t):
    c = kafka_cluster(t)
    k = connect(c).create("a", 250)
    c.cli("log", "create", "plain").ok()
    equal(k.set("plain", replog_transactions="true"), 0, "permitting transactions")
    c.cli("--log", "plain", "append", "k", "v", "--ttl", "1h").ok()
    p, member = Producer(k).init(), Group(k, "g").enter()
    large = p.call("TxnOffsetCommit", 5, group_id="large", topics=[{"name": "a", "partitions": [
        {"partition_index": i, "committed_metadata": "m" * 4096} for i in range(250)]}])
    errors = [result.error_code for result in large.topics[0].partitions]
    equal([Producer(k, timeout_ms=86_400_001).try_init(), Producer(k, "other").try_end(True),
           p.try_produce("plain", "x"), p.try_add("absent"), errors[0], errors[-1],
           p.try_offset("g", "a", 1, member_id=member.id, generation_id_or_member_epoch=9)],
          [txn.BAD_TIMEOUT, txn.UNKNOWN_ID, wire.INVALID_RECORD, wire.UNKNOWN_TOPIC, 0,
           OFFSETS_TOO_LARGE, ILLEGAL_GENERATION], "the errors")
    p.commit()
    equal(len(Group(k, "large").offsets()), errors.count(0), "the accepted offsets")
    for text in ("between 1 and 86400000", "takes no transactions", "more than 1 MB"):
        wait(lambda text=text: text in c[1].log(), 5, text)


@BOTH
def test_a_transaction_survives_elections_and_crashes(t, modern):
    c = kafka_cluster(t, 3)
    p = Producer(connect(c).create("a"), modern=modern).init()
    p.write("a", "aborted").abort().write("a", "before")
    wait(lambda: p.try_offset("g", "a", 3) == 0, 5, "the offset")
    c.cli("checkpoint").ok()
    for node in c.nodes:
        node.kill()
    c.start().ready()
    k = p.k = connect(c)
    equal((words(k), stable_offset(k, "g", "a")), ("", (txn.UNSTABLE, -1)), "while it is open")
    p.write("a", "after").commit()
    equal((words(k), stable_offset(k, "g", "a")), ("1:before 2:after", (0, 3)), "the result")
    c.cli("verify").ok()


def test_a_restore_aborts_and_fences(t):
    c, backup = kafka_cluster(t), os.path.join(t.dir, "backup")
    p = Producer(connect(c).create("a")).init().write("a", "whole").commit().write("a", "half")
    c.cli("backup", backup).ok()
    p.write("a", "lost")
    k = p.k = restore_in_place(c, backup)
    equal((p.try_end(True), p.try_init()), (txn.PRODUCER_FENCED,) * 2, "the old producer")
    Producer(k).init().write("a", "new").commit()
    equal(words(k), "0:whole 2:new", "the records")


def test_compaction_keeps_the_last_committed_record(t):
    c, rng, kept = kafka_cluster(t), random.Random(1), {}
    k = connect(c).create("a", cleanup_policy="compact", max_compaction_lag_ms=1)
    p = Producer(k).init()
    for i in range(101):  # the last one aborts
        records = [Record(b"k%d" % rng.randrange(40), b"%d" % i, offset=3 * i + n)
                   for n in range(3)]
        equal(p.write("a", records, codec=rng.randrange(2)).try_end(i % 4 > 0), 0, "the end")
        kept |= {r.key: r for r in records if i % 4}
    p.write("a", "k1=open k2")
    expected = sorted(kept.values(), key=lambda r: r.offset)
    wait(lambda: read_isolated(k, "a") == expected, 30, "the compaction")
    equal(c.cli("--log", "a", "get", "k1").ok().json[0]["value"], kept[b"k1"].value.decode(), "k1")
    c.cli("backup", os.path.join(t.dir, "backup")).ok()  # counts the entries of transactions


def test_an_unused_id_expires_and_an_open_one_stays(t):
    k = connect(kafka_cluster(t, 1, ["--transactional-id-ms", "1s"])).create("a")
    busy, idle = Producer(k, "busy").init().write("a", "x"), Producer(k, "idle").init().init()
    wait(lambda: idle.try_end(True) == txn.UNKNOWN_ID, 10, "the expiry")
    equal((idle.init().pair[1], busy.try_end(True)), (0, 0), "the new epoch, and the commit")


def test_the_last_epoch_leads_to_a_new_producer_id(t):
    k = connect(kafka_cluster(t, 1, ["--sync", "none"])).create("a")
    p = Producer(k).init()
    while p.pair[1] < 32766:
        p.abort()
    again = twin(p.write("a", "last"), k)
    check(p.commit().pair[0] != again.pair[0] and p.pair[1] == 0, "a new producer id")
    equal(again.commit().pair, p.pair, "the repeated commit")
    p.write("a", "next").commit()
    equal(words(k), "0:last 1:next", "the records")


def test_a_full_table_of_producers_forgets_only_fenced_ones(t):
    k = connect(kafka_cluster(t)).create("a").create("many", 512)
    older, busy = Producer(k, "older", modern=False).init(), Producer(k, "busy").init()
    older.write("a", "first").commit()
    busy.write("a", "open")
    for i in range(513):
        p = Producer(k, f"p{i}").init()
        data = batch([Record(None, b"v")], 0, txn.TRANSACTIONAL, producer=(*p.pair, 0))
        reply = call(k, "Produce", 12, transactional_id=p.name, acks=-1, topic_data=[{
            "name": "many", "partitions": [{"partition_index": n, "records": data}
                                           for n in range(512)]}])
        equal({result.error_code for result in reply.responses[0].partitions}, {0}, "the errors")
        p.commit()
    older.sequences.clear()
    busy.sequences.clear()
    equal([older.try_add("a"), older.try_produce("a", "first"), busy.try_produce("a", "open")],
          [0, wire.GAP, 0], "copies of the first batches")
    equal(words(k, committed=False), "0:first 1:open", "the records")


def test_transactions_end_on_a_full_disk(t):
    c = t.cluster(1, SMALL, start=False)
    small_disk(disk := os.path.join(t.dir, "disk"), 240)
    add_port(c[1]).dir = os.path.join(disk, "data")
    c.start().ready()
    k, data = connect(c).create("a").create("b"), batch([Record(None, bytes(10_000))])
    p, q = (Producer(connect(c), name).init().write("a", name) for name in "pq")
    fill_disk(disk, 10)
    wait(lambda: k.produce("b", data)[0] == wire.STORAGE, 20, "a refusal")
    equal([p.try_end(False), q.try_end(True), q.try_add("a"), words(connect(c))],
          [0, 0, txn.LOADING, "1:q"], "two ends, a beginning, and the records")


def test_transactions_end_behind_a_stalled_journal(t):
    c = t.cluster(1, SMALL, start=False)
    small_disk(disk := os.path.join(t.dir, "disk"), 240)
    add_port(c[1]).dir = os.path.join(disk, "data")
    c.start().ready()
    k, data = connect(c).create("a").create("b", 100), batch([Record(None, bytes(10_000))])
    p, group = Producer(connect(c)).init().write("a", "p"), Group(connect(c), "g")
    fill_disk(disk, 3)
    wait(lambda: k.produce("b", data)[0] == wire.STORAGE, 20, "a refusal")
    for n in range(100):
        os.rename(os.path.join(disk, "ballast"), os.path.join(disk, f"ballast{n}"))
        fill_disk(disk, 3)  # the member frees its spare segments
        time.sleep(1)  # until it has measured again, it takes commits that its WAL cannot write
        error = group.commit("b", dict.fromkeys(range(100), n), "m" * 4000)[0]
        if error == txn.LOADING:
            break
    equal([error, p.try_end(True)], [txn.LOADING, 0], "a commit of offsets, and the end")


def test_transactional_offsets_leave_room_for_members(t):
    k = connect(kafka_cluster(t)).create("a", 200)
    p, errors = Producer(k).init(), set()
    for i in range(90):
        equal(set(Group(k, f"g{i}").commit("a", dict.fromkeys(range(200), 0))), {0}, "a commit")
    for i in range(90):
        reply = p.call("TxnOffsetCommit", 5, group_id=f"g{i}", topics=[{"name": "a", "partitions": [
            {"partition_index": n, "committed_metadata": "m" * 4096} for n in range(200)]}])
        errors |= {result.error_code for result in reply.topics[0].partitions}
        p.commit()
    equal((errors, Group(k, "other").join()[0]), ({0, OFFSETS_TOO_LARGE}, 0), "the errors")
