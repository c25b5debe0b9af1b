"""Tests fetch sessions."""

from harness import becomes, check, equal, wait
from http_port import metric
from kafka_clusters import connect, kafka_cluster
from kafka_sessions import NO_SESSION, WRONG_EPOCH, Answer, Session, failed
from kafka_wire import DENIED, NOT_LEADER, OUT_OF_RANGE, UNKNOWN_TOPIC, numbered
from operations import change
from test_kafka_access import TOKEN, Shop

EMPTY = Answer(0, 0, 0)


def write(k, partition, offset=0):
    k.write("a", records := [numbered(1, offset)[0]._replace(partition=partition)])
    return records


def test_a_reply_names_only_changes(t):
    k = connect(c := kafka_cluster(t)).create("a", 3)
    s = Session(connect(c))
    equal(s.fetch({0: 0, 1: 0}), {0: EMPTY, 1: EMPTY}, "the first reply")
    equal((s.fetch(), s.fetch({2: 0})), ({}, {2: EMPTY}), "no change, and a new partition")
    s.send(wait_ms=60000)
    news = {1: Answer(0, 0, 1, write(k, 1))}
    equal((s.receive(), s.fetch(), s.fetch({1: 1})), (news, news, {}), "a record until it is read")
    equal((k.cut("a", 1, 1), s.fetch()), ((0, 1), {1: Answer(0, 1, 1)}), "a new start")
    equal([s.fetch({1: 0}), s.fetch()], [{1: failed(OUT_OF_RANGE)}] * 2, "a lasting error")
    equal(s.fetch({1: 1}), {1: Answer(0, 1, 1)}, "its end")
    write(k, 2)
    equal(s.fetch(forget=[2, 7]), {}, "a forgotten partition")

    equal((k.delete("a"), s.fetch()), (0, dict.fromkeys((0, 1), failed(UNKNOWN_TOPIC))), "no topic")
    k.create("a", 2)
    equal(s.fetch(), {0: EMPTY, 1: failed(OUT_OF_RANGE)}, "a new topic")
    equal((k.delete("a"), k.try_create("a")[0], s.fetch(forget=[1])), (0, 0, {}), "a third one")
    s.send(wait_ms=60000)
    equal(write(k, 0), s.receive()[0].records, "its first record")


def test_a_session_needs_its_connection_and_its_epoch(t):
    s = Session(connect(c := kafka_cluster(t, http=True)).create("a"))
    s.fetch({0: 0})
    other = Session(connect(c))
    other.id, other.epoch, s.epoch = s.id, 1, 2
    equal((other.fetch(), s.fetch()), (NO_SESSION, WRONG_EPOCH), "the errors")
    other.epoch = s.epoch = 0
    equal([other.fetch({0: 0}), s.fetch({0: 0})], [{0: EMPTY}] * 2, "full requests")
    equal(metric(c[1], "kafka_fetch_sessions"), 2, "the sessions")
    equal((s.ask(), s.id, metric(c[1], "kafka_fetch_sessions")), (EMPTY, 0, 1), "closing one")
    other.k.close()
    becomes(lambda: metric(c[1], "kafka_fetch_sessions_bytes"), 0, 10, "their memory")


def test_partitions_take_turns_in_full_replies(t):
    k = connect(c := kafka_cluster(t)).create("a", 3)
    for i in range(9):
        write(k, i % 3, i // 3)
    k.read("a", 0, 2)  # waits for the store
    s, moved, order = Session(connect(c)), dict.fromkeys(range(3), 0), []
    for _ in range(9):
        answers = s.fetch(moved, max_bytes=1)
        moved = {p: a.records[-1].offset + 1 for p, a in answers.items() if a.records}
        order += moved
    equal(order, [0, 1, 2] * 3, "the partitions with records")


def test_an_idle_partition_loses_and_regains_its_right(t):
    shop = Shop(t, ann="read orders, read orders#*")
    s = Session(shop.connect("ann"), "orders")
    equal((s.fetch({0: 0, 1: 0}), s.fetch()), ({0: EMPTY, 1: EMPTY}, {}), "with the right")
    shop.reload(TOKEN, ann="read orders#*")
    equal(s.fetch(), {0: failed(DENIED)}, "without it")
    shop.reload(TOKEN, ann="read orders, read orders#*")
    equal(s.fetch(), {0: EMPTY}, "with it again")
    s.send(wait_ms=60000)
    shop.reload(TOKEN, ann="read orders#*")
    shop.admin.write("orders", numbered(1))
    equal(s.receive(), {0: failed(DENIED)}, "a fetch that has waited meanwhile")


def test_idle_partitions_report_elections(t):
    c = kafka_cluster(t, 3, calm=True)
    s, first = Session(connect(c).create("a", 2)), c.leader()
    s.fetch({0: 0, 1: 0})
    change(c, "lead", c.others(first)[0].id)
    equal(s.fetch(), dict.fromkeys((0, 1), failed(NOT_LEADER)), "the answers of a follower")
    records = write(connect(c), 1)
    change(c, "lead", first.id)
    becomes(lambda: s.fetch().get(1), Answer(0, 0, 1, records), 10, "the record")


def test_sessions_beyond_their_memory_are_declined(t):
    k = connect(c := kafka_cluster(t, http=True)).create("a")
    records, wide, held = write(k, 0), dict.fromkeys(range(20000), 0), []
    small = Session(k)
    small.fetch({0: 0})
    while not held or held[-1].id:
        check(len(held) < 12, "a session is declined")
        held.append(Session(connect(c)))
        answers = held[-1].fetch(wide)
        equal((len(answers), answers[0].records), (len(wide), records), "a full reply")
    check(48 << 20 < metric(c[1], "kafka_fetch_sessions_bytes") <= 64 << 20, "their memory")
    equal(small.fetch(wide), NO_SESSION, "growing beyond that memory")
    equal(held[0].fetch({20000: 0}), NO_SESSION, "growing beyond the partitions of a request")
    equal(metric(c[1], "kafka_fetch_sessions_declined_total"), 3, "the declined sessions")
    wait(lambda: held[-1].fetch(wide) and held[-1].id, 10, "a session in the freed memory")
