"""Describes how each client library writes and reads values above 1 MiB."""

import random

from client_driver import Driver, for_each_language
from harness import check, equal, paused, sound

MIB = 1 << 20
REFUSED = ("INVALID_ARGUMENT", "not-applied", 0)


def start(t, connect):
    client = connect(t.cluster(1).endpoints, large_values=1)
    for log in "large", "usual":
        client.call("create-log", log)
    client.call("set-log", "large", max_message_bytes=10 * MIB)
    client.call("use", "large")
    return client


def append(client, *items):
    client.call("submit", *items, large_values=1)
    return client.results()[0]


@for_each_language
def the_largest_value_reaches_every_reader(t, connect):
    client, value = start(t, connect), random.randbytes(10 * MIB)
    equal([client.value("log-limit", log)[0] for log in ("large", "usual")], [10 * MIB, MIB],
          "the limits")
    client.call("create-queue", "workers", start=1)
    seq = append(client, ("put", b"k", f"x{value.hex()},h=x68:x76"), ("if", b"k", 0))[0]
    client.call("open")
    got = {"get": client.value("get", b"k"), "get-many": client.rows("get-many", b"k")[0],
           "scan": client.rows("scan", b"")[0][1:], "read": client.rows("next", 1)[0][3::-3]}
    client.call("worker", "workers")
    got["work"] = client.rows("take", "one", 20000)[0][2::-2]
    for way, found in got.items():
        sound(found == (value, seq), f"the value of {way}")


@for_each_language
def a_refused_value_stops_no_other_append(t, connect):
    client, large, small = start(t, connect), ("put", b"k", bytes(MIB + 1)), ("put", b"s", b"v")
    timed = ("put", b"k", f"x{large[2].hex()},ttl=60000")
    for log, items in (("large", [("put", b"k", bytes(10 * MIB + 1))]), ("large", [large] * 12),
                       ("large", [timed]), ("large", [large, ("put", b"k", "x00,log=usual")]),
                       ("-", [large]), ("usual", [large])):
        client.call("use", log)
        client.call("submit", *items, large_values=1)
        client.call("submit", small)
        refused, appended = client.results()
        equal((refused, len(appended)), (REFUSED, 2), f"the results in {log}")
    equal(client.value("cause"), ("large-value",), "the cause")
    client.call("open")
    equal([row[2] for row in client.rows("next", 9)], [b"s"], "the records")


@for_each_language
def a_producer_sends_a_large_value_alone(t, connect):
    client = start(t, connect)
    items = [("put", b"a", b"1"), ("put", b"b", b"2"), ("put", b"c", bytes(2 * MIB)),
             ("put", b"d", b"3")]
    for log, keys in ("large", b"abcd"), ("usual", b"abd"):
        client.call("use", log)
        client.call("producer", batch_bytes=3 * MIB, large_values=1)
        client.call("send", *items)
        equal([row[0] == "sent" for row in client.call("flush", close=1)[0]],
              [item[1] in keys for item in items], "the results")
        client.call("open")
        equal(b"".join(row[2] for row in client.rows("next", 9)), keys, "the records")


def test_a_producer_fills_batches_above_the_limit_of_a_value(t):
    c = t.cluster(1)
    c.cli("log", "create", "usual").ok()
    for language in "python", "aio", "node":
        client = Driver(t, language, c.endpoints)
        client.call("use", "usual")
        client.call("producer", batch_bytes=3 * MIB)
        with paused(c.nodes):
            client.call("send", ("put", b"k", bytes(MIB // 2)), count=8)
        client.call("open", **{"from": client.rows("flush")[0][0]})
        ends = "".join(str(row[4]) for row in client.rows("next", 8))
        check("000" in ends, f"{language} has no batch of 2 MiB: the ends are {ends}")
