"""Tests large records with the newest release that lacks them."""

from harness import equal
from kafka_clusters import connect
from kafka_codecs import ZSTD
from kafka_wire import Record, batch
from operations import restored
from versions import current, for_releases, install

MIB, TOO_LARGE = 1 << 20, 10
LARGE = [Record(b"large", bytes(2 * MIB))]


def produce(c, topic, records):
    return connect(c).produce(topic, batch(records, ZSTD))[0]


@for_releases(min_level=15, max_level=15)
def no_large_value_reaches_the_programs_of(t, old):
    c, path = old.cluster(1, kafka=True), f"{t.dir}/backup"
    connect(c).create("a", max_message_bytes=10 * MIB).create("b")
    install(c[1], current(t))
    old_c = old.client_of(c)
    equal(produce(c, "a", LARGE), TOO_LARGE, "the error with the limit of the release")
    equal("set it again" in c.cli("topic", "describe", "a").ok().text, True, "the warning")
    c.cli("topic", "set", "a", "--config", "max.message.bytes=10M").ok()
    equal("set it again" in c.cli("topic", "describe", "a").ok().text, False, "the warning")
    c.cli("upgrade").ok()
    equal(produce(c, "a", [Record(b"small", b"v")]), 0, "a small record")
    old_c.cli("backup", path).ok()
    equal(produce(c, "a", LARGE), 0, "a large record")
    read = old_c.cli("--log", "a", "read").fails("FAILED_PRECONDITION", "offset 1")
    equal([r["key"] for r in read.json], ["small"], "the records before it")
    old_c.cli("backup", path).fails("0.8")
    copy = restored(t, path, "restored")[0]
    equal(len(copy.cli("--log", "a", "read").ok().json), 1, "the records of the backup")
    equal(produce(c, "b", [Record(None, bytes(1000))] * 9000), 0, "a large batch")
    equal(len(old_c.cli("--log", "b", "read").ok().json), 9000, "its records")
    old_c.cli("log", "copy", "copy", "--from", c.endpoints, "--from-log", "b").ok()


@for_releases(min_level=15, max_level=15)
def large_records_wait_for_a_member_of(t, old):
    c = old.cluster(3, kafka=True, calm=True)
    for node in c.nodes[:2]:
        install(node, current(t))
    c.cli("member", "lead", 1).ok()
    connect(c).create("a", max_message_bytes=10 * MIB)
    equal(produce(c, "a", LARGE) != 0, True, "the refusal")
    c.cli("--log", "a", "append", "k", "--value-file", "-", stdin=LARGE[0].value).fails("member")
    equal((produce(c, "a", [Record(None, b"v")]), connect(c).offset("a")), (0, (0, 1)), "the topic")
    c.cli("verify").ok()
