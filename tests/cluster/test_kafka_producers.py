"""Tests idempotent producers whose sequence the leader does not know."""

import kafka_wire as wire
from harness import equal
from kafka_clusters import connect, kafka_cluster, restart_with_port
from kafka_wire import batch, numbered
from operations import restored

AGAIN, GAP = (wire.REPEAT_OLDEST, -1), (wire.GAP, -1)


def send(k, *sequences, producer=7):
    """Has a batch of one record in flight for each sequence, and returns their answers."""
    for n in sequences:
        data = batch(numbered(1, n), producer=(producer, 0, n))
        k.send(wire.PRODUCE, 3, wire.produce_body("a", {0: data}))
    return [k.produced()[0] for _ in sequences]


def at(*offsets):
    return [(0, n) for n in offsets]


def test_a_producer_goes_on_in_a_topic_that_was_created_again(t):
    k = connect(kafka_cluster(t)).create("a")
    equal((send(k, 0, 1), k.delete("a")), (at(0, 1), 0), "the first topic")
    equal(send(k.create("a"), 2, 3, 2, 5), [*at(0, 1, 0), GAP], "the second topic")
    equal((k.delete("a"), send(k, 4, 5)), (0, [(wire.UNKNOWN_TOPIC, -1)] * 2), "no topic")
    equal(send(k.create("a"), 6, 5, 4, 5, 6), [AGAIN, AGAIN, *at(0, 1, 2)], "the third topic")
    equal([r.value for r in k.read("a")], [b"v4", b"v5", b"v6"], "the values")


def test_no_batch_overtakes_one_that_was_sent_to_an_earlier_leader(t):
    connect(c := kafka_cluster(t)).create("a")
    c.stop()
    equal(send(k := connect(c.start()), 1, 2, 0, 1, 2), [AGAIN, AGAIN, *at(0, 1, 2)],
          "a producer whose first batch was lost")
    equal(send(k, 8, 9, 8, 9, producer=8), [AGAIN, AGAIN, *at(3, 4)], "one that begins later")


def test_a_producer_skips_only_the_batches_that_a_restore_has_undone(t):
    k = connect(c := kafka_cluster(t)).create("a")
    equal(send(k, 0, 1), at(0, 1), "the batches in the backup")
    c.cli("backup", path := f"{t.dir}/backup").ok()
    k = restart_with_port(c := restored(t, path, "restored")[0])
    equal(send(k, 1, 5, 6, 5, 6, 5), [(0, 1), AGAIN, AGAIN, *at(2, 3, 2)], "after the restore")
    c.stop()
    equal(send(connect(c.start()), 4, 9, 9, 6, 7), [GAP] * 3 + at(3, 4), "after a restart")


def test_no_batch_overtakes_a_first_one_that_is_split(t):
    k = connect(kafka_cluster(t)).create("a", max_message_bytes=500)
    equal(k.produce("a", batch(numbered(2, size=400), producer=(7, 0, 0)))[0], wire.TOO_LARGE,
          "the large batch")
    equal(send(k, 2, 0, 1, 2), [AGAIN, *at(0, 1, 2)], "the next batch, and both halves")


def test_a_producer_that_gives_a_refused_batch_up_goes_on(t):
    k = connect(kafka_cluster(t)).create("b")
    equal(send(k, 3), [(wire.UNKNOWN_TOPIC, -1)], "no topic")
    equal(send(k.create("a"), 4, 5, 4, 5), [AGAIN, AGAIN, *at(0, 1)], "the next batches")
