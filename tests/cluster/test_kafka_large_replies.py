"""Tests the memory that the replies to Kafka's consumers share."""

import concurrent.futures
import random
import select
import time

import pytest

import kafka_wire as wire
from harness import becomes, check, equal, sound, wait
from http_port import metric
from kafka_clusters import connect, kafka_cluster
from kafka_codecs import ZSTD
from kafka_kept import Table
from kafka_wire import Connection, Record
from log_events import check_unlogged
from test_large_records import LARGE, MIB, has_sanitizer

SIZE = 8 * MIB  # more than the buffers of a socket take
TOO_SLOW = "reads too slowly"


def write_large(c, kind="batch"):
    """Creates the topic a, and returns the value of its first record."""
    value = bytes(SIZE) if kind == "unpacked" else random.randbytes(SIZE)
    if kind == "kept":
        Table(c, "a", **LARGE).write([0], 0, lambda: value)
        becomes(lambda: c.cli("log", "list", "a").ok().json[0]["records"], 0, 30, "the trim")
    else:  # a fetch of version 5 takes no zstd
        connect(c).create("a", **LARGE).write("a", [Record(b"k", value, offset=0)],
                                              codec=ZSTD if kind == "unpacked" else 0)
    sound(connect(c).read("a")[0].value == value, "the value")
    return value


def ask(k):
    return k.send(wire.FETCH, 5, wire.fetch_body("a", {0: 0}, 500))


def await_replies(consumers):
    """Waits until a reply has begun to arrive for each, and reads none."""
    poll = select.poll()
    for k in consumers:
        poll.register(k.socket, select.POLLIN)
    wait(lambda: len(poll.poll(0)) == len(consumers), 60, "a reply for each consumer")


@pytest.mark.parametrize("kind", ["batch", "unpacked", "kept"])
def test_consumers_that_do_not_read_take_little_memory_and_block_nobody(t, kind):
    c = kafka_cluster(t, http=True)
    value = write_large(c, kind)
    k = connect(c).create("small")
    k.write("small", wire.numbered(1))
    before_kib = c[1].memory_kib("VmHWM")
    silent = [Connection(c[1].kafka_port) for _ in range(100)]
    await_replies([ask(other) for other in silent])
    grown_mib = (c[1].memory_kib("VmHWM") - before_kib) >> 10
    sound(grown_mib < 256 or has_sanitizer(t), f"the memory has grown by {grown_mib} MiB")
    sound(metric(c[1], "kafka_held_bytes") <= 64 * MIB, "the replies exceed their limit")
    equal(len(k.fetch("small").records), 1, "the records of a small fetch")
    check_unlogged([c[1]], "kafka_connection_dropped", text=TOO_SLOW)
    sound(wait(lambda: k.fetch("a").records, 30, "the large record")[0].value == value, "its value")
    for other in silent:
        other.close()
    becomes(lambda: metric(c[1], "kafka_held_bytes"), 0, 10, "the memory after the consumers")


def test_consumers_that_read_at_their_next_poll_take_turns(t):
    c = kafka_cluster(t)
    value = write_large(c)

    def consume(k):
        def poll():
            ask(k)
            time.sleep(1.5)
            return k.fetched()[0].records
        return wait(poll, 60, "the record")[0].value == value

    with concurrent.futures.ThreadPoolExecutor(20) as pool:
        sound(all(pool.map(consume, [Connection(c[1].kafka_port) for _ in range(20)])), "a value")
    check_unlogged([c[1]], "kafka_connection_dropped", text=TOO_SLOW)


def test_the_command_line_waits_for_the_memory_of_its_reply(t):
    c = kafka_cluster(t)
    write_large(c)
    silent = [ask(Connection(c[1].kafka_port)) for _ in range(10)]
    await_replies(silent)
    equal([r["offset"] for r in c.cli("topic", "consume", "a").ok().json], [0], "the offsets")
    check(TOO_SLOW in c[1].log(), "no silent consumer has made room")
