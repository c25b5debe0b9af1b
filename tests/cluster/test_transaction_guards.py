"""Tests which requests of a transactional producer are refused, and when its transaction aborts."""

import time

import pytest
from harness import SLOW, check, equal, wait
from kafka_clusters import connect, kafka_cluster
from kafka_transactions import CONCURRENT, LOADING, NOT_OPEN, Producer, stable_offset
from kafka_wire import Record, batch
from test_kafka_transactions import BOTH, twin, words


def older(c, version=1):
    p = Producer(connect(c).create("a"), modern=False).init()
    p.end_version = version
    return p


def reconnect(c, p, client="tests"):
    """Waits until the member has closed the former connection."""
    p.k.socket.shutdown(1)
    p.k.rest()
    p.k = connect(c)
    p.k.client = client
    return p


def restart(c, p, client="tests"):
    c[1].kill()
    c.start().ready()
    p.k = connect(c)
    p.k.client = client
    return p


@pytest.mark.parametrize("move", [reconnect, restart])
@pytest.mark.parametrize("version", [1, 3])
def test_only_the_first_end_of_an_epoch_is_taken_on_any_connection(t, move, version):
    c = kafka_cluster(t)
    p = older(c, version)
    move(c, p.write("a", "first")).commit()  # the old connection may have had a copy
    equal(move(c, p.write("a", "second")).try_end(True), CONCURRENT, "the possible copy")
    equal(words(p.abort().k), "0:first", "the records")
    p.pair = -1, -1  # as after a restart of the producer
    move(c, p.init().write("a", "third")).commit()


def test_an_end_without_copies_permits_one_new_connection(t):
    c = kafka_cluster(t)
    p = older(c).write("a", "first").commit().write("a", "second")
    reconnect(c, p).commit()
    p.init().write("a", "third").commit()
    reconnect(c, p).commit().write("a", "open")  # a repetition, so a third copy may exist
    equal(reconnect(c, p).try_end(True), CONCURRENT, "the possible copy")


def test_a_new_connection_ends_nothing_while_the_producer_has_its_own(t):
    c = kafka_cluster(t)
    p = older(c).write("a", "first").commit().write("a", "second")
    equal(twin(p, connect(c)).try_end(True), CONCURRENT, "the other request")
    equal(words(p.k), "0:first", "the records")


def test_kafkajs_ends_on_each_newer_connection(t):
    c = kafka_cluster(t)
    p = older(c)
    for move in (reconnect, restart, reconnect, restart):
        move(c, p.write("a", "x"), "shop-kafkajs").commit()
    abandoned = twin(p, p.k)
    p.k = connect(c)
    p.write("a", "open")
    equal(abandoned.try_end(True), CONCURRENT, "an older connection")
    p.end_version = 2
    equal(reconnect(c, p, "kafkajs").try_end(True), CONCURRENT, "a version that KafkaJS lacks")


def test_announced_offsets_need_no_repetition(t):
    c = kafka_cluster(t)
    p = older(c)
    for offset in range(3):
        p.offset("g", "a", offset).abort()
    restart(c, p).offset("g", "a", 3)
    abandoned = twin(p, p.k)
    p.must(p.call("AddOffsetsToTxn", 3, group_id="g").error_code)
    p.k = connect(c)
    equal([p.try_offset("g", "a", 5), p.try_offset("g", "a", 5), abandoned.try_offset("g", "a", 4)],
          [LOADING, 0, LOADING], "other connections than that of the announcement")
    wait(lambda: p.try_end(True) == 0, 5, "the commit")
    equal(stable_offset(p.k, "g", "a"), (0, 5), "the offset")


@BOTH
def test_a_plain_batch_within_a_transaction_is_refused(t, modern):
    def plain(topic):
        data = batch([Record(b"plain")], producer=(*p.pair, p.sequences[topic, 0]))
        return p.k.produce(topic, data)[0]

    c = kafka_cluster(t)
    p = Producer(connect(c).create("a").create("b"), modern=modern).init().write("a", "x")
    Producer(p.k, "other").init().write("b", "y").commit().write("b", "open")
    equal([plain("a"), plain("b")], [NOT_OPEN, 0], "within and outside of its partitions")
    wait(lambda: "mark the batch as transactional" in c[1].log(), 5, "the advice")
    restart(c, p)
    wait(lambda: plain("a") == NOT_OPEN, 5, "the refusal after a restart")
    p.write("a", "z").abort()
    equal((plain("a"), words(p.k)), (0, "2:plain"), "after the abort")


def test_a_timeout_keeps_its_deadline_through_handovers(t):
    def has_timed_out():
        c.cli("member", "lead", c.others(c.leader())[0].id).ok()
        time.sleep(0.7)
        return any("transaction_timed_out" in node.log() for node in c.nodes)

    c = kafka_cluster(t, 3, calm=True)
    p = Producer(connect(c).create("a"), timeout_ms=4000).init()
    began = time.monotonic()
    p.write("a", "undecided")
    wait(has_timed_out, 20, "the timeout")
    check(4 <= time.monotonic() - began < 4 + 6 * SLOW, "the timeout has not kept its deadline")
