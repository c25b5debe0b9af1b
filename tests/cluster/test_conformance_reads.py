"""Describes where the readers and scans of each client library begin and end."""

import time

from client_driver import for_each_language
from harness import SLOW, checkpoint_of, equal, wait


def put(client, *keys):
    """Appends one batch. Returns its first seq."""
    return client.append(*(("put", key, b"v") for key in keys))[0]


def create_consumer(c, name):
    """Creates it after the record with which the cluster was tested."""
    c.cli("consumer", "create", name, "--hold", "--from", c.status()["commit_seq"] + 1).ok()


def next_keys(client, n):
    return [row[2] for row in client.rows("next", n)]


@for_each_language
def scans_take_a_limit_and_run_backwards(t, connect):
    c = t.cluster(1)
    client = connect(c.endpoints)
    put(client, b"a", b"k", b"k1", b"k2", b"k\xff", b"l")

    def scan(prefix, **options):
        return [row[1] for row in client.call("scan", prefix, **options)[0]]

    equal(scan(b"k", limit=2), [b"k", b"k1"], "a limit")
    equal(scan(b"k", reverse=1), [b"k\xff", b"k2", b"k1", b"k"], "backwards")
    equal(scan(b"", reverse=1, limit=1), [b"l"], "the last key")
    equal(scan(b"j", reverse=1, limit=1), [], "no key")


@for_each_language
def a_count_consumes_only_what_was_returned(t, connect):
    c = t.cluster(1)
    client = connect(c.endpoints)
    create_consumer(c, "audit")
    put(client, b"a", b"b", b"c")
    last = put(client, b"d")
    for keys in ([b"a", b"b"], [b"c", b"d"]):
        (_, next_seq, _, lag), = client.rows("consumers")
        equal(lag, last - next_seq + 1, "the lag")
        client.call("open", consumer="audit", count=2, follow=1)
        equal(next_keys(client, 5), keys, "the records")
        client.call("commit")
    equal(client.rows("consumers")[0][3], 0, "the lag at the end")


@for_each_language
def a_reader_at_the_end_gets_the_next_append(t, connect):
    c = t.cluster(3)
    client, other = connect(c.endpoints), connect(c.endpoints)
    for n in range(20):
        put(client, b"before")
        client.call("open", end=1, follow=1)
        put(other if n % 2 else client, b"after")
        equal(next_keys(client, 1), [b"after"], "the record")


@for_each_language
def a_running_reader_does_not_undo_a_seek(t, connect):
    c = t.cluster(1)
    client = connect(c.endpoints)
    create_consumer(c, "mailer")
    seqs = [put(client, key) for key in (b"a", b"b", b"c")]
    client.call("open", consumer="mailer", follow=1)
    equal(next_keys(client, 3), [b"a", b"b", b"c"], "the records")
    c.cli("consumer", "seek", "mailer", seqs[1]).ok()
    checkpoint_of(c, put(client, b"d"))
    c[1].kill()
    c.start().ready()
    client.call("commit")
    equal(client.rows("consumers")[0][1], seqs[1], "the position after the reader has closed")
    client.call("open", consumer="mailer", follow=1)
    equal(next_keys(client, 3), [b"b", b"c", b"d"], "the records after the seek")
    c.cli("consumer", "seek", "mailer", seqs[0]).ok()

    def begins_again():
        client.call("commit", keep=1)
        put(client, b"more")
        return next_keys(client, 1) == [b"a"]

    wait(begins_again, 10, "the reader continues at the new position", 0.1)
    client.call("commit")
    equal(client.rows("consumers")[0][1], seqs[0] + 1, "the position after one record")


@for_each_language
def a_read_by_time_warns_of_truncated_records(t, connect):
    c = t.cluster(1)
    client = connect(c.endpoints)

    def read_since(time_us):
        client.call("open", since=time_us)
        return next_keys(client, 5), client.value("truncated")[0]

    _, last = client.append(("put", b"old", b"v"))
    for key in (b"kept", b"new"):
        time.sleep(0.005)  # appends within one millisecond have the same time
        seq = put(client, key)
    old_us, kept_us, new_us = (record["time_us"] for record in c.read()[-3:])
    equal(read_since(old_us), ([b"old", b"kept", b"new"], 0), "before the truncation")
    checkpoint_of(c, seq)
    c.cli("truncate", "--upto", last).ok()
    wait(lambda: c.status()["first_seq"] > last, 10, "truncation")
    equal(read_since(old_us), ([b"kept", b"new"], kept_us), "a truncated time")
    equal(read_since(new_us), ([b"new"], 0), "a time in the log")


@for_each_language
def a_future_time_survives_a_new_connection(t, connect):
    c = t.cluster(1)
    client = connect(c.endpoints, timeout_ms=300)
    since = time.time() + 3 * SLOW
    client.call("open", since=int(since * 1e6), follow=1)
    client.status("next", 1)
    c[1].kill()
    c.start().ready()
    c.append("too", "early")
    time.sleep(max(0, since + 0.1 - time.time()))
    c.append("in", "time")
    wanted = [r["key"].encode() for r in c.read() if r["time_us"] >= since * 1e6]

    def first():
        client.send("next", 1)
        return client.receive()[0]

    equal(wait(first, 10, "a record")[0][3], wanted[0], "the first key")
