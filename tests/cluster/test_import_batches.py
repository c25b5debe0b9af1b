"""Tests replog-import with all kinds of batches of a real broker, and their compression."""

import hashlib
import json
import pathlib
import types
import zlib

import pytest

from drivers import Confluent
from harness import becomes, check, equal, wait
from importing import Broker, Import, findings, snapshot, truncate
from kafka_clusters import ODD, connect, kafka_cluster
from kafka_codecs import GZIP, LZ4, SNAPPY, ZSTD, compress
from kafka_wire import (CODECS, FETCH, PAST, Connection, Record, batch, encoded,
                        numbered, pack, sealed)

pytestmark = pytest.mark.timeout(900)  # the first test with Kafka installs it


def begin(t, *settings):
    old = Confluent(types.SimpleNamespace(nodes=[broker := Broker(t, *settings)]))
    return old, broker, Import(t, old, kafka_cluster(t))


def produce(k, topic, data):
    """Kafka may refuse the first batch of a new topic. Version 7 permits zstd."""
    body = pack("shi[s[iy]]", None, -1, 30000, [(topic, [(0, data)])])
    wait(lambda: not k.send(0, 7, body).receive("[s[ihqqq]]i")[0][0][1][0][1], 60, "a batch")


def size_in_kafka(t, topic):
    segments = pathlib.Path(t.dir, "kafka").glob(f"{topic}-*/*.log")
    return sum(path.stat().st_size for path in segments)


@pytest.mark.long
def test_every_record_of_unusual_batches_arrives(t):
    old, broker, imp = begin(t)
    k, six = Connection(broker.kafka_port), numbered(6)
    body, wanted = encoded(six), []
    old.create("frames")
    for codec in (GZIP, ZSTD):  # librdkafka returns only the first member of gzip
        for cut in (len(body) // 2, 5):
            produce(k, "frames", sealed(compress(codec, body[:cut]) + compress(codec, body[cut:]),
                                        len(six), codec))
            wanted += six
    wanted.append(Record(b"name", b"v", (("a\0b", b"1"),)))
    produce(k, "frames", batch(wanted[-1:]))
    produce(k, old.create("huge"), batch(numbered(80, size=500000), GZIP))
    produce(k, old.create("cut"), batch([Record(b"k", b"v", (("h", b"x" * 900000),) * 2), *six],
                                        GZIP))

    old.create("txns")  # interleaved, and longer than several fetches
    producers = [old.producer(transactional_id=name) for name in "abc"]
    for producer in producers:
        producer.init_transactions(60)
    for turn in range(3):
        for producer in producers:
            producer.begin_transaction()
        for producer in producers * 2:
            old.write("txns", numbered(3, size=100000), producer=producer)
        old.write("txns", numbered(1))
        for i, producer in enumerate(producers):
            (producer.commit_transaction if i == turn else producer.abort_transaction)(60)
    becomes(lambda: old.ends("txns"), [66], 30, "the last marker")

    refused = findings(imp.call("finish").fails("refused"), "refused")
    check(list(refused) == ["cut"] and "offset 0" in refused["cut"], f"the refusals: {refused}")
    truncate(old, "cut", 1)  # within the batch
    imp.call("finish").ok()
    equal(connect(imp.c).read("frames"), [r._replace(offset=i) for i, r in enumerate(wanted)],
          "the records")
    equal([r.key for r in connect(imp.c).read("cut", 1)], [r.key for r in six], "the rest")
    for topic in ("huge", "txns"):
        imp.check_equal(topic)
    equal(len(snapshot(imp.new, "txns")[1]), 21, "the committed records")


@pytest.mark.long
def test_the_empty_batches_of_compaction_are_passed(t):
    """The cleaner leaves the last batch of each producer. Each one has a segment of its own."""
    old, broker, imp = begin(t)
    k = Connection(broker.kafka_port)
    old.create("a", segment_bytes=1 << 20)
    for _ in range(14):
        producer_id = wait(lambda: (found := k.producer_id())[0] == 0 and found, 60, "an id")[1]
        produce(k, "a", batch([Record(b"k", b"x" * 600000)], producer=(producer_id, 0, 0)))
    equal(k.set("a", cleanup_policy="compact"), 0, "the policy")
    wait(lambda: size_in_kafka(t, "a") < 1300000, 120, "the compaction", 0.5)
    imp.call("finish").ok()
    equal([r.offset for r in connect(imp.c).read("a", 13)], [13], "the last record")


def message(offset, magic, key, value, attributes=0, time_ms=PAST):
    rest = pack("bb", magic, attributes) + pack("q", time_ms) * magic + pack("yy", key, value)
    return pack("qiI", offset, len(rest) + 4, zlib.crc32(rest)) + rest


def old_messages(magic):
    """Returns a segment of format 0 or 1, with gaps. Its last wrapper has an append time."""
    plain = [r for r in ODD if not r.headers]
    segment = [message(i, magic, r.key, r.value, 0, r.time) for i, r in enumerate(plain)]
    for first, attributes in ((20, GZIP), (30, SNAPPY), (40, LZ4), (50, GZIP | 8 * magic)):
        inner = b"".join(message(i + first * (magic == 0), magic, b"k", b"%d" % i, 0, PAST + i)
                         for i in (0, 1, 4))
        frame = bytearray(compress(attributes & 7, inner))
        if attributes == LZ4 and magic == 0:
            frame[6] ^= 1  # the checksum of the header, which Kafka got wrong until format 1
        segment.append(message(first + 4, magic, None, bytes(frame), attributes, PAST + 4))
    return b"".join(segment)


@pytest.mark.long
def test_messages_from_before_kafka_0_11_arrive(t):
    old, broker, imp = begin(t)
    topics = [old.create(f"format{magic}") for magic in (0, 1)]
    folders = [pathlib.Path(t.dir, "kafka", f"{topic}-0") for topic in topics]
    wait(lambda: all((f / "partition.metadata").exists() for f in folders), 60, "the partitions")
    broker.kill()
    for magic, folder in enumerate(folders):
        (folder / f"{0:020}.log").write_bytes(old_messages(magic))
    broker.start()
    for topic in topics:
        produce(Connection(broker.kafka_port), topic, batch(numbered(2)))
    imp.call("finish").ok()
    imp.check_equal("format1")
    bounds, records = snapshot(old, "format0")
    equal(len(records), 25, "the records in Kafka")
    equal(snapshot(imp.new, "format0"), (bounds, [(*r[:5], r[5] or -1) for r in records]),
          "the records, with the time -1 of Java's clients, where librdkafka has 0")


# ---- Compression


def events(count, time_ms=PAST, partitions=1):
    """Returns records in JSON, which shrink to about a fifth."""
    def value(i):
        h = hashlib.sha256(b"%d" % i).digest()
        return json.dumps({
            "order": f"{i:012}", "customer": h[:4].hex(),
            "state": ("new", "paid", "sent")[h[4] % 3],
            "source": "checkout-service", "currency": "EUR", "created": time_ms + i,
            "items": [{"article": f"article-{n}", "count": n % 4 + 1, "price": n * 25}
                      for n in h[5:9]]}).encode()

    return [Record(b"order-%d" % i, value(i), (), time_ms + i, -1, i % partitions)
            for i in range(count)]


def fetched_batches(c, topic):
    """Returns the codec and the size of each batch with records, as replog has stored them."""
    k, found, offset, end = connect(c), [], 0, None
    while offset != end:
        _, error, end, _, _, _, data = k.send(FETCH, 10, pack(
            "iiiibii[s[iiqqi]][s[i]]", -1, 0, 1, 1 << 24, 0, 0, -1,
            [(topic, [(0, -1, offset, -1, 1 << 24)])], [])).receive(
                "ihi[s[ihqqq[qq]y]]")[3][0][1][0]
        equal(error, 0, "the error of a fetch")
        while data:
            size = 12 + int.from_bytes(data[8:12], "big")
            found += [(data[22] & 7, size)] * (not data[22] & 32)
            offset = int.from_bytes(data[:8], "big") + int.from_bytes(data[23:27], "big") + 1
            data = data[size:]
    return found


def codecs_of(c, topic):
    return [codec for codec, _ in fetched_batches(c, topic)]


def test_each_batch_keeps_the_codec_of_its_producer(t):
    old = kafka_cluster(t, name="source")
    k, mixed = connect(old), [GZIP, 0, SNAPPY, LZ4]
    k.create("mixed")
    k.create("plain")
    k.create("kept", cleanup_policy="compact")
    for i, codec in enumerate(mixed):
        for topic in ("mixed", "plain", "kept"):
            records = numbered(20, 20 * i, 200)
            k.write(topic, records, codec=codec)
    equal(k.set("plain", compression_type="uncompressed"), 0, "a later setting")
    imp = Import(t, None, kafka_cluster(t), "--bootstrap-server", f"127.0.0.1:{old[1].kafka_port}")
    imp.call("finish").ok()
    equal(codecs_of(imp.c, "mixed"), mixed, "the codecs")
    equal(set(codecs_of(imp.c, "plain")), {0}, "the codecs of a topic without compression")
    becomes(lambda: codecs_of(imp.c, "kept"), mixed, 30, "the codecs of kept records")
    for topic in ("mixed", "plain", "kept"):
        equal(connect(imp.c).read(topic), numbered(80, size=200), f"the records of {topic}")
        equal(connect(imp.c).settings(topic)[1], k.settings(topic)[1], f"the settings of {topic}")


@pytest.mark.long
def test_compressed_topics_need_about_the_disk_that_they_need_in_kafka(t):
    """The batches are those of Java's default size, and the largest ones of librdkafka."""
    old, _, imp = begin(t)
    records, topics = events(20000), []
    for codec in CODECS:
        for name, batch_bytes, policy in (("small", 16384, "delete"), ("large", 10**6, "delete"),
                                          ("keyed", 16384, "compact")):
            topics.append(old.create(f"{codec}.{name}", cleanup_policy=policy))
            old.write(topics[-1], records, codec, batch_size=batch_bytes, linger_ms=500,
                      enable_idempotence=True)
    imp.call("finish", timeout=600).ok()

    def ratio(topic):
        stored = imp.c.cli("log", "list", topic).ok().json[0]["bytes"]
        return round(max(stored, sum(size for _, size in fetched_batches(imp.c, topic)))
                     / size_in_kafka(t, topic), 2)

    for topic in topics:
        wait(lambda: set(codecs_of(imp.c, topic)) == {CODECS.index(topic.split(".")[0]) + 1}, 120,
             f"the codec of {topic}", 0.5)
        check("compression.type" not in connect(imp.c).settings(topic)[1], "it has no new setting")
    print(ratios := {topic: ratio(topic) for topic in topics})
    check(max(ratios.values()) <= 1.15, f"the sizes against those in Kafka: {ratios}")
    imp.check_equal("zstd.keyed")
