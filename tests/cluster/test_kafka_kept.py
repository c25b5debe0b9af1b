"""Tests the slabs in which compaction keeps records."""

import random

from harness import becomes, equal, sound
from kafka_clusters import connect, consumed, kafka_cluster
from kafka_codecs import GZIP, LZ4, SNAPPY, ZSTD
from kafka_kept import Table, batches
from kafka_wire import PAST
from test_kafka_times import QUIET, check_search


def test_kept_records_have_the_codec_of_their_producer(t):
    k = connect(c := kafka_cluster(t))
    tables = {codec: Table(c, f"t{codec}").write([*range(20), *range(1, 20, 2)], codec)
              for codec in (ZSTD, LZ4, SNAPPY, GZIP, 0)}
    for codec, table in tables.items():
        kept, topic = table.settle().kept(), table.topic
        equal(batches(k, topic), [(codec, kept)], "one batch with gaps")
        equal(batches(k, topic, max_bytes=1), [(codec, kept)], "a batch above the limit")
        equal(batches(k, topic, version=9), [(0 if codec == ZSTD else codec, kept)], "version 9")
        equal(batches(k, topic, 3), [(0, kept[2:])], "a fetch from within the batch")
        equal(consumed(c, topic, "-X", "check.crcs=true", "-f", "%o ").split(),
              [str(r.offset) for r in kept], "the offsets of kcat")


def test_no_record_gets_the_codec_of_its_neighbours(t):
    k = connect(c := kafka_cluster(t))
    table = Table(c, "a").write(range(10), 0).write([10, 11], LZ4).write(range(12, 20), GZIP)

    def codecs():
        return [codec for codec, records in batches(k, "a") for _ in records]
    table.settle()
    equal(codecs(), [0] * 10 + [LZ4] * 2 + [GZIP] * 8, "the codec of each record")
    table.write([10, 11], 0).settle()
    equal(codecs(), [0] * 10 + [GZIP] * 8 + [0] * 2, "the codecs after a pass")


def test_thinned_slabs_merge(t):
    k = connect(c := kafka_cluster(t))
    table = Table(c, "a").write(range(1000), ZSTD).settle()
    sound(len(batches(k, "a")) >= 5, "the records fill too few slabs")
    table.write([i for i in range(1000) if i % 50], ZSTD).settle()
    equal(batches(k, "a")[0], (ZSTD, table.kept()[:20]), "the rest of the first slabs")


def test_a_search_by_time_skips_slabs(t):
    c = kafka_cluster(t, 1, QUIET)
    table = Table(c, "a")
    for first in range(0, 6000, 500):
        table.write(range(first, first + 500), ZSTD, lambda: random.randbytes(500).hex().encode())
    table.settle()
    c.cli("checkpoint").ok()
    for time, offset in (PAST + 5900, 5900), (PAST + 6000, -1):
        check_search(c[1], "a", time, offset)


def test_a_copy_may_lack_the_records_that_its_compaction_has_removed(t):
    c, target = kafka_cluster(t), kafka_cluster(t, name="target")
    table = Table(c, "a").write(range(20), ZSTD).settle()
    equal(connect(c).set("a", max_compaction_lag_ms=3_600_000), 0, "the change")
    table.write([3, 7], ZSTD)
    target.cli(*(copy := ["log", "copy", "a", "--from", c.endpoints])).ok()
    target[1].kill()
    k = connect(target.start())
    becomes(lambda: k.read("a"), table.kept(), 20, "the pass of a new leader")
    equal(target.cli(*copy).ok().json[0]["kept_records"], 20, "the compared records")
