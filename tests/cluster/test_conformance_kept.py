"""Describes the reads of a compacted partition in each client library. See test_conformance.py."""

import pathlib
from collections.abc import Callable

from client_driver import Driver, for_each_language
from harness import Test, becomes, check, equal, wait
from kafka_clusters import connect as connect_kafka
from kafka_clusters import kafka_cluster
from record_options import HOUR_MS, Extras, appended, extras_of, item, offsets, put, read

Connect = Callable[..., Driver]


def compact(c, client: Driver, wanted: list[tuple[bytes, int]]) -> None:
    """Has the compaction pass all records of the log "a", until the wanted ones are left."""
    equal(connect_kafka(c).set("a", max_compaction_lag_ms=1), 0, "starting the compaction")
    becomes(lambda: c.cli("log", "list", "a").ok().json[0]["records"], 0, 20, "the trim")
    becomes(lambda: offsets(read(client, kept=1)), wanted, 20, "the kept records")
    equal(connect_kafka(c).set("a", max_compaction_lag_ms=HOUR_MS), 0, "ending the compaction")


def on_topic(client: Driver) -> Driver:
    client.call("use", "a")
    client.call("extras")
    return client


@for_each_language
def a_reader_gets_the_kept_records_or_learns_that_it_omits_them(t: Test, connect: Connect) -> None:
    connect_kafka(c := kafka_cluster(t)).create("a", cleanup_policy="compact")
    client, headers = on_topic(connect(c.endpoints)), ((b"h", b"1"),)
    appended(client, put(b"x", b"old"), put(b"y"), put(b"x", b"new", headers, time=7, ttl=HOUR_MS),
             item("delete", b"y"))
    equal((len(read(client)), client.value("omitted")), (4, (0,)), "a read before the compaction")
    compact(c, client, [(b"x", 2), (b"y", 3)])
    seq = appended(client, put(b"z"))
    equal([(*row[:5], extras_of(row[5:])) for row in read(client, kept=1)],
          [(0, "put", b"x", b"new", 1, Extras(2, headers, 7, HOUR_MS)),
           (0, "delete", b"y", b"", 1, Extras(3)), (seq, "put", b"z", b"v", 1, Extras(4))],
          "all records")
    equal(client.value("omitted"), (0,), "the omission with the option")
    equal(offsets(read(client, kept=1, offset=3)), [(b"y", 3), (b"z", 4)], "a read from an offset")
    equal(offsets(read(client, kept=1, prefix=b"y")), [(b"y", 3)], "a read with a prefix")
    equal(offsets(read(client, kept=1, count=1)), [(b"x", 2)], "a read with a count")
    equal(client.value("position")[1], 0, "the position among kept records")

    client.call("create-consumer", "c", 0)
    for options, omitted in ({}, 4), ({"since": 1}, 4), ({"consumer": "c"}, 4), ({"offset": 4}, 0):
        equal(offsets(read(client, **options)), [(b"z", 4)], f"a read with {options}")
        equal(client.value("omitted"), (omitted,), f"the omission with {options}")
    for option in "from=5", "since=1", "consumer=c":
        equal(client.status("open", "kept=1", option), "INVALID_ARGUMENT", f"kept with {option}")
    client.call("use", "-")
    equal(client.status("open", "kept=1"), "INVALID_ARGUMENT", "kept in the default log")
    client.close()
    warned = "to get them" in pathlib.Path(t.dir, "driver.err").read_text()
    check(warned or client.language == "c", "the library has not warned of the omission")


@for_each_language
def a_reader_continues_among_the_kept_records(t: Test, connect: Connect) -> None:
    connect_kafka(c := kafka_cluster(t)).create("a", cleanup_policy="compact")
    client, writer = on_topic(connect(c.endpoints)), on_topic(connect(c.endpoints))
    appended(writer, put(b"x"), put(b"y"))
    client.call("open", kept=1, follow=1)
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
    client.call("open", kept=1, follow=1, prefix=b"x")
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
