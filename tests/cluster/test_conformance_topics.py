"""Describes `client.topic` in each client library. See test_conformance.py."""

from client_driver import for_each_language
from harness import check, equal
from kafka_clusters import connect as connect_kafka
from kafka_clusters import kafka_cluster
from record_options import appended, item, put, read, refused
from topic_commands import JAVA, fetch_all

COMPACT = "cleanup.policy=compact"


def on_topic(client, name="a"):
    client.call("use-topic", name)
    return client


def failure(client, *words):
    """Returns the status, the cause and the text of a command that must fail."""
    client.send(*words)
    _, last = client.receive()
    check(last[0] == "error", f"{words} in {client.language}: {last}")
    return last[1], client.value("cause")[0], " ".join(map(str, last[2:]))


@for_each_language
def a_topic_is_created_written_and_read_as_a_whole(t, connect):
    c = kafka_cluster(t)
    client = connect(c.endpoints)
    equal(client.status("use-topic", "a#1"), "INVALID_ARGUMENT", "the name of a partition")
    on_topic(client)
    check("no topic a" in refused(client, "NOT_FOUND", "an append before the creation", put()),
          "the error names no topic")
    equal([failure(client, *words)[1] for words in (("get", b"k"), ("use-partition", 0))],
          ["no-log"] * 2, "the other calls before the creation")
    equal([client.value("create-topic", n, *settings) for n, settings in (
        (7, [COMPACT]), (7, [COMPACT]), (0, []))], [(1,), (0,), (0,)], "the creations")
    equal([client.status("create-topic", *words) for words in (
        (6,), (7, "cleanup.policy=delete"), (7, "no.such=1"))],
        ["ALREADY_EXISTS", "ALREADY_EXISTS", "INVALID_ARGUMENT"], "other creations")
    k = connect_kafka(c)
    equal(k.settings("a"), (0, {"cleanup.policy": "compact"}), "the settings")

    keys = [key.encode() for key in JAVA]
    appended(client, *(put(key, key + b"!") for key in keys))
    equal({r.key.decode(): r.partition for r in fetch_all(k, "a")}, JAVA, "the partitions")
    equal([client.value("get", key)[0] for key in keys], [key + b"!" for key in keys], "the values")
    refused(client, "INVALID_ARGUMENT", "a condition without a log", put(), item("if", b"k", 0))
    appended(client, item("delete", b"ab"), item("if", b"k", 0, log="a#0"))
    equal(client.status("get", b"ab"), "NOT_FOUND", "a deleted key")
    for index in (0, 5):
        equal(on_topic(client).value("use-partition", index), (7,), "the number of partitions")
        equal([row[2].decode() for row in read(client) if row[1] == "put"],
              [key for key in JAVA if JAVA[key] == index], f"the keys of partition {index}")


@for_each_language
def a_widening_ends_the_bare_name_but_not_the_topic(t, connect):
    c = kafka_cluster(t)
    client = on_topic(connect(c.endpoints, session="writer"))
    client.call("create-topic", 1, COMPACT)
    client.call("use", "a")
    appended(client, put(b"a", b"old"), put(b"abc", b"old"))
    client.call("open", follow=1)
    equal(len(client.rows("next", 2)), 2, "the records before the widening")
    equal(connect_kafka(c).grow("a", 7), 0, "the widening")
    for words in ("next", 1), ("get", b"a"), ("scan", b""), ("consumers",), ("delete-log", "a"):
        status, cause, text = failure(client, *words)
        equal((status, cause, "a#0" in text), ("INVALID_ARGUMENT", "whole-topic", True), text)
    refused(client, "INVALID_ARGUMENT", "an append", put())
    equal(client.value("cause"), ("whole-topic",), "the cause")

    equal(on_topic(client).value("get", b"a")[0], b"old", "a value in its old partition")
    appended(client, put(b"a", b"new"), item("delete", b"abc"))
    equal(client.value("get", b"a")[0], b"new", "the later value")
    status, cause, text = failure(client, "get", b"abc")
    equal((status, cause), ("FAILED_PRECONDITION", "later-tombstone"), text)
    check("value in partition 0" in text and f"tombstone in partition {JAVA['abc']}" in text, text)
    client.call("use", "a#0")
    equal((client.value("get", b"a")[0], client.value("log-timers", "a#0")), (b"old", (0, 0, 0)),
          "partition 0")
    client.call("delete-log", "a#0")
    equal(client.rows("logs", "a")[0][0], "a#1", "the first log after the deletion")
