"""Describes the reads of a compacted partition in each client library. See test_conformance.py."""

from collections.abc import Callable

from client_driver import Driver, for_each_language
from harness import Test, becomes, equal, wait
from kafka_clusters import connect as connect_kafka
from kafka_clusters import kafka_cluster
from record_options import HOUR_MS, Extras, appended, extras_of, item, offsets, put, read

Connect = Callable[..., Driver]


def compact(c, client: Driver, wanted: list[tuple[bytes, int]]) -> None:
    """Has the compaction pass all records of the log "a", until the wanted ones are left."""
    equal(connect_kafka(c).set("a", max_compaction_lag_ms=1), 0, "starting the compaction")
    becomes(lambda: c.cli("log", "list", "a").ok().json[0]["records"], 0, 20, "the trim")
    becomes(lambda: offsets(read(client)), wanted, 20, "the kept records")
    equal(connect_kafka(c).set("a", max_compaction_lag_ms=HOUR_MS), 0, "ending the compaction")


def on_topic(client: Driver) -> Driver:
    client.call("use", "a")
    client.call("extras")
    return client


@for_each_language
def a_reader_gets_the_kept_records_unless_it_omits_them(t: Test, connect: Connect) -> None:
    connect_kafka(c := kafka_cluster(t)).create("a", cleanup_policy="compact")
    client, headers = on_topic(connect(c.endpoints)), ((b"h", b"1"),)
    appended(client, put(b"x", b"old"), put(b"y"), put(b"x", b"new", headers, time=7, ttl=HOUR_MS),
             item("delete", b"y"))
    equal(len(read(client, count=3)), 3, "a read before the compaction")
    cluster, position = client.value("position")
    compact(c, client, [(b"x", 2), (b"y", 3)])
    seq = appended(client, put(b"z"))
    for options in {}, {"kept": 1}, {"since": 1}, {"from": 1}:
        equal([(*row[:5], extras_of(row[5:])) for row in read(client, **options)],
              [(0, "put", b"x", b"new", 1, Extras(2, headers, 7, HOUR_MS)),
               (0, "delete", b"y", b"", 1, Extras(3)), (seq, "put", b"z", b"v", 1, Extras(4))],
              f"all records with {options}")
        equal(client.value("omitted"), (0,), "the omission")
    later, saved = [(b"y", 3), (b"z", 4)], {"cluster": cluster, "from": position}
    for options in {"offset": 3}, saved:
        equal(offsets(read(client, **options)), later, f"a read with {options}")
    equal(offsets(read(client, prefix=b"y")), [(b"y", 3)], "a read with a prefix")
    equal(offsets(read(client, offset=3, count=1)), later[:1], "a read with a count")
    resumed = {"cluster": cluster, "from": client.value("position")[1]}
    equal(offsets(read(client, **resumed))[-2:], later, "a read from a position among kept records")

    equal(client.status("create-consumer", "c", 0), "FAILED_PRECONDITION", "a new consumer")
    c.cli("--log", "a", "consumer", "create", "c", "--from", seq).ok()
    for options in {"kept": 0}, {"kept": 0, "since": 1}, {"consumer": "c"}:
        equal(offsets(read(client, **options)), [(b"z", 4)], f"a read with {options}")
        equal(client.value("omitted"), (4,), f"the omission with {options}")
    client.call("open", kept=0, **saved)
    equal(client.status("next", 1), "OUT_OF_RANGE", "an old position without kept records")
    equal(client.status("open", "kept=1", "consumer=c"), "INVALID_ARGUMENT", "kept with a consumer")
    client.call("use", "-")
    equal(client.status("open", "kept=1"), "INVALID_ARGUMENT", "kept in the default log")
    client.close()


@for_each_language
def a_compaction_passes_a_reader_that_began_at_a_seq(t: Test, connect: Connect) -> None:
    connect_kafka(c := kafka_cluster(t)).create("a", cleanup_policy="compact")
    client, writer = on_topic(connect(c.endpoints)), on_topic(connect(c.endpoints))
    seq = appended(writer, put(b"x"))
    appended(writer, item("delete", b"gone"))
    client.call("open", **{"from": seq}, follow=1)
    equal(offsets(client.rows("next", 2)), [(b"x", 0), (b"gone", 1)], "the first records")
    c[1].kill()
    c.start().ready()
    appended(writer, put(b"x"), put(b"z"))
    compact(c, writer, [(b"gone", 1), (b"x", 2), (b"z", 3)])
    appended(writer, put(b"last"))
    equal(offsets(client.rows("next", 3)), [(b"x", 2), (b"z", 3), (b"last", 4)], "the later ones")
    client.close()
    writer.close()


@for_each_language
def a_position_fails_only_if_it_needs_deleted_records(t: Test, connect: Connect) -> None:
    k = connect_kafka(c := kafka_cluster(t)).create("a", cleanup_policy="compact,delete")
    client, writer = on_topic(connect(c.endpoints)), on_topic(connect(c.endpoints))
    appended(writer, put(b"x"), put(b"y"), put(b"z"))
    compact(c, writer, [(b"x", 0), (b"y", 1), (b"z", 2)])
    read(writer, count=1)
    cluster, among_kept = writer.value("position")
    seq = appended(writer, put(b"other"), put(b"other"))
    client.call("open", follow=1, prefix=b"x")
    equal(offsets(client.rows("next", 1)), [(b"x", 0)], "the first record")
    wait(lambda: not client.rows("poll", 100) and client.value("position")[1] > seq + 1, 20,
         "a position after the other records")
    equal(k.cut("a", 4), (0, 4), "DeleteRecords")
    writer.call("open", cluster=cluster, **{"from": among_kept})
    equal(writer.status("next", 1), "OUT_OF_RANGE", "a position before deleted records")
    c[1].kill()
    c.start().ready()
    appended(writer, put(b"x"))
    equal(offsets(client.rows("next", 1)), [(b"x", 5)], "the record after a restart")
    client.close()
    writer.close()


@for_each_language
def a_reader_continues_among_the_kept_records(t: Test, connect: Connect) -> None:
    connect_kafka(c := kafka_cluster(t)).create("a", cleanup_policy="compact")
    client, writer = on_topic(connect(c.endpoints)), on_topic(connect(c.endpoints))
    appended(writer, put(b"x"), put(b"y"))
    client.call("open", follow=1)
    equal(offsets(client.rows("next", 2)), [(b"x", 0), (b"y", 1)], "the first records")
    c[1].kill()
    c.start().ready()
    appended(writer, put(b"x"), put(b"z"))
    compact(c, writer, [(b"y", 1), (b"x", 2), (b"z", 3)])
    equal(offsets(client.rows("next", 2)), [(b"x", 2), (b"z", 3)], "the records after a restart")
    c[1].kill()
    c.start().ready()
    appended(writer, put(b"last"))
    equal(offsets(client.rows("next", 1)), [(b"last", 4)], "the record after the kept ones")
    client.close()
    writer.close()


@for_each_language
def kept_does_not_change_where_a_reader_of_another_log_continues(t: Test, connect: Connect) -> None:
    """Its last record is trimmed, but it has passed the later ones without its prefix."""
    c = t.cluster(1)
    c.cli("log", "create", "a").ok()
    client, writer = on_topic(connect(c.endpoints)), on_topic(connect(c.endpoints))
    appended(writer, put(b"x"), put(b"other"), put(b"other"))
    seq = appended(writer, put(b"other"))
    client.call("open", follow=1, prefix=b"x")
    equal(offsets(client.rows("next", 1)), [(b"x", 0)], "the first record")

    def next_seq() -> int:
        equal(client.rows("poll", 100), [], "the other records")
        return client.value("position")[1]

    wait(lambda: next_seq() > seq, 20, "a position after the other records")
    c.cli("--log", "a", "truncate", "--upto", str(seq)).ok()
    becomes(lambda: c.cli("log", "list", "a").ok().json[0]["records"], 0, 20, "the trim")
    c[1].kill()
    c.start().ready()
    appended(writer, put(b"x"))
    equal(offsets(client.rows("next", 1)), [(b"x", 4)], "the record after a restart")
    client.close()
    writer.close()
