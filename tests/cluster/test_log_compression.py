"""Tests how users set and see the compression of a log, and when a cluster begins to pack."""

from functools import partial

from harness import becomes, check, equal
from http_port import metric
from kafka_clusters import connect, kafka_cluster
from kafka_codecs import ZSTD
from kafka_wire import Connection, numbered
from named_logs import Logs
from stock_grpc import fails


def log(c, line):
    return c.cli("log", *line.split())


def listed(c, field="compression"):
    return [x[field] for x in log(c, "list").ok().json]


def changes(t, node):
    """Returns the compression of each LOG record that has one."""
    records = t.run(t.replog, "--json", "wal", "dump", node.dir).ok().json
    return [r["compression"] for r in records if "compression" in r]


def described(k, topic):
    return k.settings(topic)[1].get("compression.type")


def test_a_compression_is_checked_and_stored(t):
    c = t.cluster(1, http=True)

    def text(line):
        return t.run(t.replog, "-e", c.endpoints, "log", *line.split()).ok().out.decode()

    log(c, "create a --compression none").ok()
    check("compression: none" in text("set a --compression none"), "the text of set")
    log(c, "set b --compression lz4").fails("there is no log")
    log(c, "create a --compression lz4").fails("other settings")
    equal(log(c, "create b --compression gzip").rc, 2, "the exit status for an unknown codec")
    s = Logs(t, c[1])
    for value in (5, 2**31 - 1):
        create = s.pb.CreateLogRequest(log="b", compression=value)
        change = s.pb.SetLogRequest(log="a", compression=value)
        for name, request in (("CreateLog", create), ("SetLog", change), ("PreviewSetLog", change)):
            fails(partial(list, s.stream(name, request)), "INVALID_ARGUMENT", "lz4, zstd")
    check("compression: lz4" in text("set a --compression lz4 --dry-run"), "the dry run")
    equal(listed(c), ["none"], "the state without a compression")

    done = log(c, "set a --compression lz4 --retain-ms 1h").ok().json[0]
    equal((done["compression"], done["retain_ms"]), ("lz4", 3600_000), "both changes")
    for line in ("create b --compression zstd", "create b", "list b"):
        check("compression: zstd" in text(line), line)
    equal((c.status()["packs"], metric(c[1], "packs")), (True, 1), "the status and the metric")
    c.stop()
    equal(changes(t, c[1])[-2:], ["lz4", "zstd"], "the last records")
    c[1].start()
    equal(listed(c), ["lz4", "zstd"], "the settings after a restart")


def test_compression_type_is_the_same_setting(t):
    c = kafka_cluster(t, 3, calm=True)
    k = Connection(c.others(c.leader())[0].kafka_port)
    k.create("a", 2, compression_type="zstd", max_message_bytes=5000)
    k.grow("a", 3)
    equal((described(k, "a"), listed(c)), ("zstd", ["zstd"] * 3), "the grown topic")
    log(c, "create a#0 --no-kv --retain-ms 7d --compression zstd").ok()
    equal((k.set("a", retention_ms=60_000), described(k, "a")), (0, "zstd"), "another change")
    log(c, "set a#1 --compression lz4").ok()
    equal(described(k, "a"), None, "partitions that differ")
    for given, kept in (("lz4", "lz4"), ("gzip", None), ("uncompressed", "uncompressed"),
                        ("producer", None), ("snappy", None)):
        equal((k.set("a", compression_type=given), described(k, "a"), listed(c)),
              (0, given, [kept or "none"] * 3), given)


def test_a_copy_has_the_compression(t):
    source, limit = kafka_cluster(t), 1 << 20
    k = connect(source).create("a", compression_type="zstd", retention_bytes=limit)
    for first in range(0, 20, 5):
        k.write("a", numbered(5, first, size=60_000))
    new = t.cluster(1, name="t")
    text = log(new, f"copy a --from {source.endpoints}").ok().text
    check("warning" not in text, text)
    equal([listed(new, x)[0] for x in ("compression", "retain_bytes", "records")],
          ["zstd", limit, 20], "the copy")


def test_a_copy_of_a_producers_batches_warns_of_its_size_or_is_compressed(t):
    c, limit = kafka_cluster(t), 1 << 20
    k, source = connect(c).create("a", retention_bytes=limit), f"--from {c.endpoints} --from-log a"
    for first in range(0, 25, 5):
        k.write("a", numbered(5, first, size=60_000), codec=ZSTD)
    equal(k.cut("a", 5), (0, 5), "DeleteRecords")
    becomes(lambda: listed(c, "records"), [20], 20, "the trim")
    log(c, f"create held --no-kv --retain-bytes {limit}").ok()
    c.cli("--log", "held", "consumer", "create", "c", "--hold").ok()
    log(c, f"copy held {source}").fails("other offsets")
    log(c, f"copy held {source} --inexact").fails("DATA_LOSS", "exceeds its size limit")
    for _ in range(2):
        text = log(c, f"copy plain {source}").ok().text
        check("no size limit" in text and "copy with --compression" in text, text)
    log(c, f"copy plain {source} --compression zstd").fails("another compression")
    equal(log(c, f"copy small {source} --compression gzip").rc, 2, "the exit status")
    text = log(c, f"copy small {source} --compression zstd").ok().text
    check("warning" not in text, text)
    equal(k.read("small", 5), k.read("a", 5), "the records at their offsets")
    equal(listed(c, "retain_bytes")[-1], limit, "the limit")
