"""Tests when a cluster begins to pack blocks, with the programs of releases."""

from harness import becomes, check, equal
from kafka_clusters import add_port, connect, kafka_cluster, restart_with_port
from kafka_codecs import LZ4
from kafka_wire import numbered
from operations import restored
from test_extras import check_refusal
from test_kafka_level import WRITTEN_LEVEL
from versions import current, for_releases, install

LAST_WITHOUT_PACKS = 10


def packs(c, topic):
    """Writes a compressed batch to a new topic. Returns True if it stays small."""
    k = connect(c).create(topic, compression_type="lz4")
    equal(k.grow(topic, 2), 0, "adding a partition")
    k.write(topic, numbered(100, size=1000), codec=LZ4)
    return c.cli("log", "list", topic).ok().json[0]["bytes"] < 10_000


def check_read(client, topic):
    equal([r["value"].encode() for r in client.read("--log", topic)],
          [r.value for r in numbered(100, size=1000)], f"the records of {topic}")


@for_releases(min_level=10, max_level=LAST_WITHOUT_PACKS)
def only_the_command_changes_the_format_of_a_port_of(t, old):
    c, path = old.cluster(1, [], True), f"{t.dir}/backup"
    old_c = old.client_of(c)
    c.cli("log", "create", "small", "--compression", "lz4").fails("INVALID_ARGUMENT")
    for i, version in enumerate((current(t), old, current(t))):
        check(not packs(c, f"before{i}"), "the batch is unpacked")
        install(c[1], version)
    old_c.cli("backup", path).ok()
    c.cli("log", "create", "small", "--compression", "lz4").fails("replog upgrade")
    c.cli("upgrade").ok()
    check(packs(c, "after"), "the batch stays compressed")
    check_refusal(old_c.cli("backup", path))
    t.run(old.replog, "backup", "verify", path).ok()
    check_refusal(old_c.cli("backup", path, "--follow"))
    c.cli("backup", path).ok()
    check_refusal(t.run(old.replog, "backup", "verify", path))
    copy = old.client_of(restored(t, path, "restored")[0])
    for topic in ("before0", "before1", "after"):
        check_read(copy, topic)
    check_refusal(copy.cli("backup", f"{path}2"))


@for_releases(min_level=4, max_level=LAST_WITHOUT_PACKS)
def a_first_use_of_the_port_needs_no_step_after(t, old):
    c = old.cluster(1)
    old.client_of(c).cli("log", "create", "red").ok()
    install(add_port(c[1]), current(t))
    check(packs(c, "a"), "the batch stays compressed")
    check_read(old.client_of(c), "a")
    check_refusal(old.client_of(c).cli("backup", f"{t.dir}/backup"))


@for_releases(min_level=10, max_level=LAST_WITHOUT_PACKS)
def the_level_alone_keeps_the_backups_of(t, old):
    c, path = kafka_cluster(t), f"{t.dir}/backup"
    k = connect(c).create("a", segment_ms=5)
    for r in numbered(100, size=1000):
        k.write("a", [r])
    becomes(lambda: c.status()["feature_level"], WRITTEN_LEVEL, 10, "the level")
    old.client_of(c).cli("backup", path).ok()
    t.run(old.replog, "backup", "verify", path).ok()
    check_read(copy := restored(t, path, "restored")[0], "a")
    equal(restart_with_port(copy).settings("a"), (0, {"segment.ms": "5"}), "the given settings")
