"""Tests that batches stay compressed, and that every reader still gets their records."""

import random

import kafka_wire as wire
from harness import becomes, check, equal, wait
from kafka_clusters import ODD, connect, consumed, kafka_cluster
from kafka_codecs import GZIP, LZ4, SNAPPY, ZSTD, compress
from kafka_wire import PAST, Record, batch, encoded, numbered, pack, records_of, sealed
from named_logs import Logs
from stock_grpc import T, fails

HEADER = 61  # the bytes of a batch before its records


def fetch(k, topic, offsets, limit=1 << 20):
    """Returns the bytes for each partition, from a Fetch that permits zstd."""
    rows = [(p, -1, offset, -1, limit) for p, offset in offsets.items()]
    body = pack("iiiibii[s[iiqqi]][s]", -1, 0, 1, 1 << 30, 0, 0, -1, [(topic, rows)], [])
    reply = k.send(wire.FETCH, 10, body).receive("ihi[s[ihqqq[qq]y]]")
    return [row[-1] for row in reply[3][0][1]]


def info(c, log):
    return c.cli("log", "list", log).ok().json[0]


def test_a_consumer_gets_the_bytes_of_the_producer(t):
    c = kafka_cluster(t, 3, calm=True)
    c.cli("log", "create", "a").ok()
    k, wanted, sent = connect(c), [], {}
    for codec in (ZSTD, LZ4, SNAPPY, GZIP, 0):
        first = len(wanted)
        records = [r._replace(offset=first + r.offset) for r in ODD]
        wanted += records + numbered(20, first + len(ODD), 1000 if codec else 50)
        sent[first] = batch(wanted[first:], codec, producer=(7, 0, first))
        for _ in ("sent", "repeated"):
            equal(k.produce("a", sent[first]), (0, first), "the offset")
    check(info(c, "a")["bytes"] < sum(len(data) + 110 for data in sent.values()), "the size")
    old = c.leader()
    old.kill()
    k = connect(c)
    equal(k.read("a"), wanted, "the records for a client without zstd")
    for offset, data in sent.items():
        equal(fetch(k, "a", {0: offset}, 1)[0][HEADER:], data[HEADER:], f"the batch at {offset}")
    equal(consumed(c, "a", "-f", "%o\n").split(), [str(r.offset) for r in wanted], "kcat")
    logs = Logs(t, c.leader())
    equal([(r.key, r.value) for r in logs.read("a")],
          [(r.key or b"", r.value or b"") for r in wanted], "the records of replog's readers")
    equal(logs("Get", log="a", key=b"k20").value, wanted[20].value, "a key")
    equal(k.offset("a", PAST + 60_000), (0, 12), "a time above that in the batch's header")
    equal(k.cut("a", 5), (0, 5), "DeleteRecords")
    equal(records_of(fetch(k, "a", {0: 5})[0], 0), wanted[5:], "the records that are left")
    check(wanted[20].value in t.run(t.replog, "wal", "dump", old.dir).ok().out, "the WAL's dump")
    old.start()
    c.wait_equal()
    c.cli("verify").ok()


def test_the_leader_changes_what_a_consumer_must_not_get(t):
    c, records = kafka_cluster(t), numbered(200, size=1000)
    k = connect(c).create("linked").create("timed", message_timestamp_type="LogAppendTime")
    equal(k.produce("linked", sealed(compress(LZ4, encoded(records), True), 200, LZ4)), (0, 0),
          "a frame that Java cannot read")
    equal(k.read("linked"), records, "its records")
    k.write("timed", records, codec=GZIP)
    time = Logs(t, c[1]).read("timed")[0].time_us // 1000
    equal(consumed(c, "timed", "-f", "%T\n").split(), [str(time)] * 200, "the append time")
    check(max(info(c, name)["bytes"] for name in ("linked", "timed")) < 10_000, "the sizes")
    for name, codec in (("uncompressed", 0), ("lz4", LZ4), ("zstd", ZSTD), ("gzip", GZIP),
                        ("snappy", SNAPPY)):
        k.create(name, 2, compression_type=name).write(
            name, [r._replace(partition=1) for r in records], codec=SNAPPY if codec == LZ4 else LZ4)
        (data,) = fetch(k, name, {1: 0})
        equal((data[22], records_of(data, 0)), (codec, records), f"compression.type={name}")


def test_retention_counts_compressed_bytes(t):
    c = kafka_cluster(t)
    k = connect(c).create("a", retention_bytes=10_000)
    sizes = []
    for first in range(0, 3000, 100):
        sizes.append(len(data := batch(numbered(100, first, 1000), ZSTD)))
        equal(k.produce("a", data), (0, first), "the offset")
    wait(lambda: info(c, "a")["bytes"] < 12_000, 20, "the trim")
    check(sum(sizes[k.offset("a", wire.EARLIEST)[1] // 100:]) > 8000, "the bytes that stay")


def test_a_backlog_is_read_once(t):
    def read_bytes():
        with open(f"/proc/{c[1].pid}/io") as counts:
            return int(counts.readline().split()[1])

    c, value = kafka_cluster(t, 1, ["--scrub", "off"]), random.Random(1).randbytes(200_000)
    k, logs = connect(c).create("a", 3), Logs(t, c[1])
    pairs = [(b"", value[at:at + 1000]) for at in range(0, len(value), 1000)]
    data = batch([Record(*pair) for pair in pairs])
    for _ in range(12):
        equal([k.produce("a", data, p)[0] for p in range(2)], [0, 0], "the errors")
        list(logs.stream("Append", logs.stub.batch(pairs, log="a#2", batch=True)))
    c.cli("checkpoint").ok()
    for limit in (16_000, 300_000):
        before, offsets = read_bytes(), dict.fromkeys(range(3), 0)
        while min(offsets.values()) < 2400:
            for p, got in enumerate(fetch(k, "a", offsets, limit)):
                offsets[p] += len(records_of(got, p))
        times = (read_bytes() - before) / (36 * len(value))
        check(0.9 < times < 1.3, f"each byte is read {times:.2f} times with the limit {limit}")


def test_a_repeated_append_counts_once_under_any_setting(t):
    def put(sequence, value=b"x"):
        return logs.put("a", b"k", value * 5000, session=session, sequence=sequence)

    c = kafka_cluster(t)
    logs, seqs = Logs(t, c[1]), []
    logs.create("a")
    session = logs.stub.OpenSession(logs.pb.OpenSessionRequest(), timeout=T).session
    for codec in ("none", "lz4", "zstd", "none"):
        c.cli("log", "set", "a", "--compression", codec).ok()
        seqs.append(put(len(seqs) + 1))
        c.cli("checkpoint").ok()
        c.stop()
        c.start().ready()
        logs = Logs(t, c[1])
        for sequence, seq in enumerate(seqs, 1):
            equal(put(sequence), seq, f"append {sequence}, repeated with {codec}")
            fails(lambda n=sequence: put(n, b"y"), "ALREADY_EXISTS")
    becomes(lambda: info(c, "a")["bytes"] // 1000, 10, 5, "two of four are compressed")
    equal([(r.value, r.time) for r in connect(c).read("a")],
          [(b"x" * 5000, r.time_us // 1000) for r in logs.read("a")], "the fetched records")
