"""Tests what the port for Kafka's clients refuses: missing features, limits, and invalid bytes."""

import contextlib
import gzip
import os
import random
import re
import struct

import pytest

import kafka_wire as wire
from harness import check, equal, sound, wait
from kafka_clusters import add_port, connect, kafka_cluster, retried
from kafka_transactions import BAD_TIMEOUT
from kafka_wire import Connection, Record, batch, frame, numbered, pack, sealed
from small_disks import SMALL, fill, small_disk

KIB, MIB = 1 << 10, 1 << 20
INVALID_REQUEST = 42
GZIP, SNAPPY, LZ4, ZSTD, TRANSACTIONAL, CONTROL = 1, 2, 3, 4, 16, 32


def zipped(record, count=1):
    return sealed(gzip.compress(wire.encoded([record]) * count, 1), count, GZIP)


def check_refused(k, topic, cases):
    """Checks that each batch gets its error, and that none has left a record."""
    before = k.offset(topic)
    for what, (error, data) in cases.items():
        equal(k.produce(topic, data), (error, -1), what)
    equal(k.offset(topic), before, "the end after the refusals")


def test_old_versions_and_other_apis(t):
    c = kafka_cluster(t)
    k, data = connect(c).create("a"), batch(numbered(1))
    equal(k.produce("a", batch(numbered(1), attributes=TRANSACTIONAL, producer=(1, 0, 0)))[0],
          wire.ID_DENIED, "a transactional batch without an id")
    for key, version, body, layout in (
            (wire.PRODUCE, 0, wire.produce_body("a", {0: data})[2:], "[s[ihq]]"),
            (wire.FETCH, 0, pack("iii[s[iqi]]", -1, 0, 0, [("a", [(0, 0, 1)])]), "[s[ihqy]]"),
            (wire.LIST_OFFSETS, 0, pack("i[s[iqi]]", -1, [("a", [(0, -1, 1)])]), "[s[ih[q]]]")):
        equal(k.send(key, version, body).receive(layout)[0][1][0][1], wire.NO_VERSION, f"API {key}")
    equal([k.handshake(name) for name in ("PLAIN", "GSSAPI")], [(wire.NO_MECHANISM, [])] * 2,
          "SASL without TLS")
    error, offered = k.send(wire.API_VERSIONS, 0).receive("h[hhh]")
    equal((error, {key: lowest for key, lowest, _ in offered if lowest}),
          (0, dict.fromkeys(range(76, 80), 1)), "the versions")
    others = [27, 88]  # of brokers; groups of Streams
    equal([key for key, _, _ in offered if key in others], [], "the offered APIs")
    versions = [(wire.PRODUCE, 99), (wire.FETCH, -1), (78, 0)]
    for key, version in [(key, 0) for key in others] + versions:
        equal(connect(c).send(key, version).rest(), b"", f"the reply to API {key}")
    equal(k.offset("a"), (0, 0), "the end")


def test_invalid_batches_and_those_beyond_the_limits(t):
    k = connect(kafka_cluster(t)).create("a").create("keyed", cleanup_policy="compact")
    good, body = batch(numbered(2)), wire.encoded(numbered(2))
    check_refused(k, "a", {
        "a large key": (wire.TOO_LARGE, zipped(Record(bytes(64 * KIB + 1), b""))),
        "a large value": (wire.TOO_LARGE, zipped(Record(None, bytes(10 * MIB + 1)))),
        "a large batch": (wire.TOO_LARGE, zipped(Record(None, bytes(MIB)), 12)),
        "many records": (wire.TOO_LARGE, zipped(Record(), 262144)),
        "a wrong CRC": (wire.CORRUPT, good[:-2] + b"?\0"),
        "half a batch": (wire.CORRUPT, good[:-1]),
        "no batch": (wire.CORRUPT, None),
        **{f"bad {name}": (wire.CORRUPT, sealed(b"\x10" + b"\xff" * 20, 1, codec))
           for codec, name in enumerate(wire.CODECS, 1)},
        "a control batch": (wire.INVALID_RECORD, sealed(body, 2, CONTROL)),
        **{f"the count {n}": (wire.INVALID_RECORD, sealed(body, n)) for n in (0, 1, 3, 2**31 - 1)}})
    check_refused(k, "keyed", {"no key": (wire.INVALID_RECORD, batch(
        [Record(b"k", b"v"), Record(None, b"v")]))})
    largest = Record(bytes(64 * KIB), bytes(MIB), offset=0)
    equal((k.produce("a", zipped(largest)), k.read("a")), ((0, 0), [largest]), "the largest record")
    equal((k.produce("a", zipped(Record(), 65535)), k.offset("a")), ((0, 1), (0, 65536)),
          "the most records")


def test_names_counts_and_settings_of_topics(t):
    k = connect(kafka_cluster(t)).create(longest := "x" * 122, 2)
    for error, words, topic, partitions, settings in (
            (wire.INVALID_TOPIC, "1 to 122", longest + "x", 1, {}),
            (wire.INVALID_TOPIC, "1 to 122", "a#1", 1, {}),
            (wire.POLICY, "limit 16384", "a", 16383, {}),
            (wire.POLICY, "limit 16384", "a", 2**31 - 1, {}),
            (wire.INVALID_CONFIG, "no setting", "a", 1, {"colour": "red"}),
            (wire.INVALID_CONFIG, "soon", "a", 1, {"retention_ms": "soon"}),
            (wire.INVALID_CONFIG, "is below", "a", 1, {"max_compaction_lag_ms": 1,
                                                       "min_compaction_lag_ms": 2})):
        got, text = k.try_create(topic, partitions, **settings)
        sound(got == error and words in text, f"{topic}, {partitions}, {settings}: {got}, {text}")
    equal(k.topics(["a/b"], True), {"a/b": (wire.INVALID_TOPIC, 0)}, "a name in Metadata")
    equal([k.set(longest, retention_ms=1, **more) for more in ({"cleanup_policy": "shrink"},
                                                               {"colour": "red"})],
          [wire.INVALID_CONFIG] * 2, "the changes")
    equal((k.topics(), k.settings(longest)), ({longest: (0, 2)}, (0, {})), "the topics afterwards")


def test_no_question_creates_an_internal_topic(t):
    k = connect(kafka_cluster(t))
    names = ["__consumer_offsets", "__transaction_state", "__share_group_state",
             "__cluster_metadata"]
    equal(k.topics([*names, "__own"], True),
          {**dict.fromkeys(names, (wire.UNKNOWN_TOPIC, 0)), "__own": (0, 1)}, "the answers")
    k.send(wire.METADATA, 0, pack("[s]", names)).receive("[isi][hs[hii[i][i]]]")
    equal(k.topics(), {"__own": (0, 1)}, "the topics")
    k.create(name := names[0]).write(name, numbered(1))
    equal((k.topics([name], True), k.read(name), k.delete(name), k.topics([name], True)),
          ({name: (0, 1)}, numbered(1), 0, {name: (wire.UNKNOWN_TOPIC, 0)}), "one that exists")


def test_a_topic_that_is_named_twice_is_refused_once(t):
    k = connect(kafka_cluster(t)).create("old")
    for key, layouts, twice, fields, others in (
            (wire.CREATE_TOPICS, ("[sih[i][s]]", "[sh]"), "new", (1, 1, [], []), {"b": (0, 1)}),
            (wire.CREATE_PARTITIONS, ("[si[i]]", "i[shs]"), "old", (2, None), {"b": (0, 2)}),
            (wire.DELETE_TOPICS, ("[s]", "[sh]"), "old", (), {})):
        body = pack(layouts[0] + "i", [(name, *fields) for name in (twice, "b", twice, twice)], 0)
        grows = key == wire.CREATE_PARTITIONS
        reply = k.send(key, 0, body + bytes(grows)).receive(layouts[1])
        equal(sorted(item[:2] for item in (reply[1] if grows else reply)),
              [("b", 0), (twice, INVALID_REQUEST)], f"the reply to API {key}")
        equal(k.topics(), {"old": (0, 1), **others}, "the topics")


def edit_broker(k):
    body = pack("[bs[sbs]]b", [(4, "1", [("log.retention.ms", 0, "1")])], 0)
    return k.send(wire.EDIT_CONFIGS, 0, body).receive("i[hsbs]")[1][0][0]


def ask_in_version_0(k, key, body, layout):
    return k.send(key, 0, body).receive(layout)[0][1][0][1]


# The words of each line, the answer, and the request. b"" is a closed connection.
EXPLAINED = [
    ("InitProducerId .*transaction.timeout.ms", BAD_TIMEOUT, lambda k: k.producer_id("t")[0]),
    ("API key 88 are not offered", b"", lambda k: k.send(88, 0).rest()),
    ("Metadata of version 99", b"", lambda k: k.send(wire.METADATA, 99).rest()),
    ("Fetch .*too old", wire.NO_VERSION, lambda k: ask_in_version_0(
        k, wire.FETCH, pack("iii[s[iqi]]", -1, 0, 0, [("a", [(0, 0, 1)])]), "[s[ihqy]]")),
    ("ListOffsets .*too old", wire.NO_VERSION, lambda k: ask_in_version_0(
        k, wire.LIST_OFFSETS, pack("i[s[iqi]]", -1, [("a", [(0, -1, 1)])]), "[s[ih[q]]]")),
    ("ListOffsets log=a .*earliest", wire.NO_VERSION, lambda k: k.offset("a", -3)[0]),
    ("SaslHandshake .*needs TLS", wire.NO_MECHANISM, lambda k: k.handshake("GSSAPI")[0]),
    ("CreateTopics log=xx.*1 to 122", wire.INVALID_TOPIC, lambda k: k.try_create("x" * 5000)[0]),
    ("Metadata log=a/b .*1 to 122", wire.INVALID_TOPIC, lambda k: k.topics(["a/b"])["a/b"][0]),
    (r'Fetch log="\?\\u202e" .*1 to 122', wire.INVALID_TOPIC, lambda k: k.fetch("\udcfc\u202e")[0]),
    ("CreateTopics log=b .*limit 16384", wire.POLICY, lambda k: k.try_create("b", 16384)[0]),
    ("CreatePartitions log=a .*limit 16384", wire.POLICY, lambda k: k.grow("a", 16384)),
    ("CreateTopics log=taken#1 .*log delete", wire.EXISTS, lambda k: k.try_create("taken", 2)[0]),
    ("DeleteTopics log=a .*consumer holds", wire.POLICY, lambda k: k.delete("a")),
    ("DeleteRecords log=keyed .*compacted", wire.POLICY, lambda k: k.cut("keyed", 0)[0]),
    ("DeleteRecords log=a .*beyond", wire.OUT_OF_RANGE, lambda k: k.cut("a", 9)[0]),
    ("CreateTopics log=b .*colour", wire.INVALID_CONFIG, lambda k: k.try_create("b", colour=1)[0]),
    ("AlterConfigs log=a .*soon", wire.INVALID_CONFIG, lambda k: k.set("a", retention_ms="soon")),
    ("AlterConfigs .*configuration file", INVALID_REQUEST, edit_broker),
    ("limit 104857600: .*BrokerMaxWriteBytes", b"",
     lambda k: k.socket.sendall(pack("i", 100 * MIB + 1)) or k.rest()),
    ("more than 20000 partitions", b"", lambda k: k.send(
        wire.FETCH, 5, wire.fetch_body("a", dict.fromkeys(range(20001), 0))).rest())]


def test_each_refusal_has_one_line_in_the_log(t):
    c = kafka_cluster(t)
    k = connect(c).create("a").create("keyed", cleanup_policy="compact")
    c.cli("log", "create", "taken#1").ok()
    c.cli("--log", "a", "consumer", "create", "holder", "--hold").ok()

    def lines():
        return re.findall("kafka_(?:request_refused|connection_dropped) .*", c[1].log())

    k.send(wire.API_VERSIONS, 99, b"\0\2a\2b\0").receive("h[hhh]")
    equal([k.try_create("a")[0], k.fetch("a", 9).error, k.delete("b"), k.settings("b")[0],
           k.topics(["b"])["b"][0]], [wire.EXISTS, wire.OUT_OF_RANGE, *[wire.UNKNOWN_TOPIC] * 3],
          "routine answers, which have no line")
    k.topics(["/" * n for n in range(1, 100)])  # has three, and leaves the others their lines
    for n, (words, answer, request) in enumerate(EXPLAINED, 4):
        equal(request(Connection(c[1].kafka_port)), answer, words)
        wait(lambda w=words: re.search(w, lines()[-1] if lines() else ""), 10, words)
        equal(len(lines()), n, f"the lines up to {words}")


def bombs():
    """Returns batches whose bodies expand to 64 MiB or more, or only claim that."""
    lz4_block = b"\x1f\0\1\0" + b"\xff" * 16000 + b"\0\x50" + bytes(5)
    zstd_block = struct.pack("<I", 128 * KIB << 3 | 2)  # repeats its last byte
    snappy_size = b"\xff\xff\xff\xff\x07"
    return [sealed(body, 1, codec) for codec, body in (
        (GZIP, gzip.compress(bytes(MIB)) * 64),
        (SNAPPY, snappy_size + bytes(9)),
        (SNAPPY, b"\x82SNAPPY\0" + pack("iiy", 1, 1, snappy_size)),
        (LZ4, b"\4\x22\x4d\x18\x60\x70\x73"
         + (struct.pack("<I", len(lz4_block)) + lz4_block) * 17 + bytes(4)),
        (ZSTD, b"\x28\xb5\x2f\xfd\0\x88" + zstd_block * 8192 + b"\1\0\0"))]


@pytest.mark.parametrize("size", [1, 3])
def test_invalid_huge_and_slow_requests_disturb_nobody(t, size):
    c = kafka_cluster(t, size, calm=size > 1)
    leader, term = c.leader(), c.status()["term"]
    k, before_kib = connect(c).create("a"), leader.memory_kib()

    def sending(data):
        other = Connection(leader.kafka_port)
        with contextlib.suppress(ConnectionError):
            other.socket.sendall(data)
        return other

    request = frame(wire.PRODUCE, 3, wire.produce_body("a", {0: batch(numbered(1))}), 1)
    slow = sending(request[:2])
    stalled = [sending(pack("i", n * MIB) + bytes(100)) for n in (2, 16, 100) * 40]
    for data in (pack("i", 100 * MIB + 1), pack("i", -1), pack("i", 0), pack("y", b"\0"),
                 b"GET / HTTP/1.1\r\n\r\n", pack("y", request[4:-9]),
                 frame(wire.METADATA, 4, pack("i", 2**31 - 1)),
                 frame(wire.METADATA, 4, pack("ih", 1, -2)),
                 frame(wire.FETCH, 5, wire.fetch_body("a", dict.fromkeys(range(20001), 0)))):
        equal(sending(data).rest(), b"", f"the reply to {data[:40]}")
    for key in (*range(4), *range(17, 23)):
        sending(frame(key, 1, random.randbytes(100))).close()
    check_refused(k, "a", {f"bomb {i}": (wire.TOO_LARGE, data) for i, data in enumerate(bombs())})
    for byte in request[2:]:
        slow.socket.sendall(bytes([byte]))
    equal(slow.produced(), [(0, 0)], "the slow request")
    k.write("a", numbered(1, 1, 100 * KIB))
    c.append("k", "v")
    equal((c.status()["term"], k.offset("a")), (term, (0, 2)), "the term and the end")
    check(leader.memory_kib() < before_kib + 200 * KIB, f"{len(stalled)} sizes take no memory")
    check("limit 104857600" in leader.log(), "the log explains the limit of a request")


def test_clients_that_do_not_read_are_closed(t):
    c = kafka_cluster(t)
    k, value = connect(c).create("a"), bytes(MIB)
    data = batch([Record(None, value)])
    for _ in range(4):
        equal(k.produce("a", data)[0], 0, "the error of a batch")
    idle = [Connection(c[1].kafka_port) for _ in range(60)]
    for other in idle:
        other.socket.sendall(frame(wire.FETCH, 5, wire.fetch_body("a", {0: 0})) * 20)
    wait(lambda: "reads too slowly" in c[1].log(), 20, "a client is closed")
    equal(wait(lambda: connect(c).read("a", 3), 20, "a fetch")[0].value, value, "the last value")


def test_a_full_disk_refuses_batches_until_it_has_room(t):
    c = t.cluster(1, SMALL, start=False)
    small_disk(disk := os.path.join(t.dir, "disk"), 240)
    add_port(c[1]).dir = os.path.join(disk, "data")
    c.start().ready()
    k, data, answers = connect(c).create("a"), zipped(Record(None, bytes(100 * KIB))), []
    ballast = fill(disk, 10)
    wait(lambda: answers.append(k.produce("a", data)) or answers[-1][0], 20, "a refusal")
    equal(answers[-1], (wire.STORAGE, -1), "the refusal")
    os.unlink(ballast)
    equal(wait(lambda: (a := retried(c, lambda k: k.produce("a", data)))[0] != wire.STORAGE and a,
               20, "room"), (0, len(answers) - 1), "the next batch")


def test_a_full_table_refuses_only_new_producers(t):
    c = kafka_cluster(t)
    k, record = connect(c).create("a", 512), [Record(None, b"v")]
    for producer in range(512):
        batches = dict.fromkeys(range(512), batch(record, producer=(producer, 0, 0)))
        equal(k.send(wire.PRODUCE, 3, wire.produce_body("a", batches)).produced(),
              [(0, producer)] * 512, "the answers")
    equal([connect(c).produce("a", batch(record, producer=numbers))
           for numbers in ((512, 0, 0), (0, 0, 0), (0, 0, 1), (-1, -1, -1))],
          [(wire.STORAGE, -1), (0, 0), (0, 512), (0, 513)], "a new, a known and no producer")
