"""Tests values above 1 MiB, and batches that unpack to more than 3 MiB."""

import concurrent.futures
import os
import pathlib
import random
import re
import shutil
import struct

import archives
import kafka_wire as wire
import pytest
import raw_http2 as h2
from damage import flip_runs, run_files
from harness import becomes, check, equal, needs, sound, wait
from http_port import metric
from jobs import new_queue
from kafka_clusters import connect, consumed, kafka_cluster, kcat
from kafka_codecs import ZSTD
from kafka_transactions import Producer, read_isolated
from kafka_wire import Record
from named_logs import Logs
from operations import restored
from stock_grpc import fails, grpc, messages_of, trailers_of
from test_kafka_no_view import trim

MIB = 1 << 20
TOO_LARGE = 10  # Kafka's MESSAGE_TOO_LARGE
LARGE = {"max_message_bytes": 12 * MIB}


def text(size):
    return random.randbytes(size // 2 + 1).hex()[:size]


def has_sanitizer(t):
    return re.search(rb"__[at]san_init", pathlib.Path(t.replogd).read_bytes())


def put(c, log, key, value):
    return c.cli("--log", log, "append", key, "--value-file", "-", stdin=value.encode())


def values(c, log, *options):
    return [r["value"] for r in c.cli("--log", log, "read", *options).ok().json if "value" in r]


def produce(k, topic, *sizes):
    return k.produce(topic, wire.batch([Record(b"k", bytes(n)) for n in sizes], ZSTD))[0]


def limits(c, topic):
    rows = c.cli("topic", "describe", topic).ok().json[0]["limits"]
    return [x["bytes"] for x in rows if x["name"] in ("batch", "value")]


def test_only_a_topic_that_asks_takes_large_values_that_are_not_compressed(t):
    c = kafka_cluster(t)
    k = connect(c).create("usual").create("a", **LARGE).create("b", max_message_bytes=3 * MIB)
    plain = wire.batch([Record(b"k", bytes(MIB + 1))])
    equal([produce(k, "usual", MIB + 1), k.produce("usual", plain)[0], produce(k, "a", 10 * MIB),
           produce(k, "a", 10 * MIB + 1), produce(k, "a", 7 * MIB, 7 * MIB),
           k.produce("b", plain)[0], produce(k, "b", 3 * MIB + 1)],
          [0, TOO_LARGE, 0, TOO_LARGE, TOO_LARGE, 0, 0], "the errors")
    equal([limits(c, topic) for topic in ("usual", "a", "b")],
          [[3 * MIB, MIB], [12 * MIB, 10 * MIB], [3 * MIB, 3 * MIB]], "the limits")
    equal(k.grow("a", 2), 0, "a further partition")
    put(c, "a#1", "k", text(2 * MIB)).ok()
    equal(k.set("a", max_message_bytes=MIB), 0, "the way back")
    put(c, "a#1", "k", text(2 * MIB)).fails("INVALID_ARGUMENT", "--max-message-bytes")
    equal((k.produce("a", plain)[0], len(k.read("a")[0].value)), (TOO_LARGE, 10 * MIB), "later")


def test_new_topics_take_the_limit_of_the_defaults(t):
    c = kafka_cluster(t, 1, ["--topic-defaults", "max.message.bytes=10485760"])
    equal(produce(connect(c).create("a"), "a", 9 * MIB), 0, "the error")


def test_the_command_line_writes_exports_and_copies_them(t):
    c, value = kafka_cluster(t), text(10 * MIB)
    for log in "a", "b", "topic":
        created = c.cli("log", "create", log, "--max-message-bytes", "12M").ok().json[0]
        equal(created["max_value_bytes"], 10 * MIB, "the limit")
    put(c, "a", "k", value).ok()
    put(c, "a", "k", value + "x").fails("10485760")
    lines = f"small\t1\nlarge\t{value}\nlast\t2\n".encode()
    c.cli("--log", "a", "append", "--file", "-", stdin=lines).ok()
    c.cli("topic", "produce", "topic", "--file", "-", stdin=lines).ok()
    sound([r["value"] for r in c.cli("topic", "consume", "topic").ok().json] == ["1", value, "2"],
          "the records of the topic")
    c.cli("--log", "b", "append", "--file", "-", "--format", "json",
          stdin=c.cli("--log", "a", "read").ok().out).ok()
    c.cli("log", "copy", "copy", "--from", c.endpoints, "--from-log", "a").ok()
    for log in "a", "b", "copy":
        sound(values(c, log) == [value, "1", value, "2"], f"the records of {log}")
    sound(c.cli("--log", "a", "get", "large").ok().json[0]["value"] == value, "the value of get")
    c.cli("log", "set", "b", "--max-message-bytes", "1M").ok()
    c.cli("--log", "b", "append", "--file", "-", stdin=lines[:2 * MIB]).fails("line 2", "1048576")
    c.cli("log", "set", "none", "--max-message-bytes", "2M").fails("NOT_FOUND")


def test_a_copy_takes_values_above_the_present_limit(t):
    c, wanted = kafka_cluster(t), ["1", "2", text(MIB + 1), "3", text(2 * MIB), "4"]
    c.cli("log", "create", "a", "--max-message-bytes", "2M").ok()
    c.cli("--log", "a", "append", "--file", "-", stdin="\n".join(wanted).encode()).ok()
    c.cli("log", "set", "a", "--max-message-bytes", "1M").ok()
    c.cli("log", "copy", "b", "--from", c.endpoints, "--from-log", "a").ok()
    sound(values(c, "b") == wanted, "the records")


def test_a_caller_without_the_header_gets_neither_the_value_nor_a_gap(t):
    c = kafka_cluster(t)
    jobs = new_queue(c, attempts=1)
    logs = jobs.logs
    c.cli("log", "set", "q", "--max-message-bytes", "2M").ok()
    first = logs.put("q", b"before")
    put(c, "q", "large", text(MIB + 1)).ok()
    last = logs.put("q", b"next")
    got = []
    error = fails(lambda: got.extend(r.seq for m in logs.open("Read", log="q") for r in m.records),
                  "FAILED_PRECONDITION", "offset 1", "replog-large")
    equal((got, trailers_of(error)["replog-cause"]), ([first], "large-value"), "the read")
    equal(logs.seqs("q", from_seq=last), [last], "a read after it")
    equal(logs.seqs("q", key_prefix=b"next"), [last], "a read of other keys")
    for method, fields in (("Get", {"key": b"large"}), ("GetMany", {"keys": [b"large"]}),
                           ("Scan", {})):
        fails(lambda: logs.open(method, log="q", **fields), "FAILED_PRECONDITION", "above 1 MiB")
    fails(lambda: logs.put("q", b"k", bytes(MIB + 1)), "INVALID_ARGUMENT")
    equal(jobs.finish(1), [first], "the first job")
    fails(lambda: jobs.work(1, 5000), "FAILED_PRECONDITION", "above 1 MiB")
    equal([attempts for _, _, attempts in jobs.listed() if attempts], [], "used attempts")
    following = logs.open("Read", log="q", from_seq=last, follow=True)
    wait(lambda: next(following).records, 10, "the reader follows")
    put(c, "q", "live", text(MIB + 1)).ok()
    fails(lambda: following, "FAILED_PRECONDITION", "offset 3")


def test_a_large_job_becomes_a_dead_letter_in_any_log(t):
    c, value = kafka_cluster(t), text(10 * MIB)
    jobs = new_queue(c, attempts=1, dead_letter="dead")
    c.cli("log", "set", "q", "--max-message-bytes", "10M").ok()
    put(c, "q", "k", value).ok()
    c.cli("--log", "q", "work", "w", "--until-empty", "--", "false")
    wait(lambda: jobs.logs.info("dead").records, 20, "the dead letter")
    sound(values(c, "dead") == [value], "the value")
    jobs("RetryDeadLetters")
    c[1].kill()
    c.start().ready()
    c.cli("--log", "q", "work", "w", "--until-empty", "--", "sh", "-c", f"cat >{t.dir}/job").ok()
    sound(pathlib.Path(t.dir, "job").read_text() == value, "the returned job")
    c.cli("verify").ok()


def test_a_batch_may_unpack_to_12_mib_in_any_topic(t):
    c = kafka_cluster(t)
    k, logs = connect(c).create("a").create("b").create("c"), Logs(t, c[1])
    for topic, count, size in ("a", 9000, 1000), ("b", 70_000, 0):
        k.write(topic, [Record(None, bytes(size), offset=i) for i in range(count)], codec=ZSTD)
        equal(consumed(c, topic, "-f", "%S ").split(), [str(size)] * count, "the records")
        equal(len(c.cli("topic", "consume", topic).ok().json), count, "the lines of topic consume")
        read = logs.read(topic)
        ends = [0, *(r.offset + 1 for r in read if r.ends_batch)]
        equal(([r.offset for r in read], ends[-1]), (list(range(count)), count), "the offsets")
        longest = max(end - begin for begin, end in zip(ends, ends[1:]))
        check(longest <= 65535 and longest * size <= 3 * MIB, f"a piece has {longest} records")
        c.cli("log", "copy", f"{topic}2", "--from", c.endpoints, "--from-log", topic).ok()
        export = c.cli("--log", f"{topic}2", "read").ok()
        equal([r["ends_batch"] for r in export.json].count(True), 1, "the batches of the copy")
        c.cli("--log", "c", "append", "--file", "-", "--format", "json", stdin=export.out).ok()
    equal((produce(k, "a", *[MIB] * 13), produce(k, "a", *[MIB] * 500), k.offset("a")),
          (TOO_LARGE, TOO_LARGE, (0, 9000)), "larger batches")
    check(c[1].memory_kib("VmHWM") < 400 << 10 or os.getenv("ASAN_OPTIONS"), "the memory")


def test_a_search_by_time_passes_a_large_kept_record(t):
    c = kafka_cluster(t)
    k = connect(c).create("a", cleanup_policy="compact", **LARGE)
    k.write("a", [Record(b"%d" % i, random.randbytes(size), (), wire.PAST + i, i)
                  for i, size in enumerate((1, 1, MIB + 1, 1))])
    trim(c, "a")
    equal([k.offset("a", wire.PAST + i) for i in range(4)], [(0, i) for i in range(4)], "offsets")


def test_they_pass_transactions_compaction_and_copies(t):
    c = kafka_cluster(t, 3, calm=True)
    k, old, new = connect(c), bytes(10 * MIB), b"\1" * (10 * MIB)
    for topic, view in ("a", "true"), ("b", "false"):
        k.create(topic, cleanup_policy="compact", replog_kv_view=view, **LARGE)
        for value, end in (old, "commit"), (new, "commit"), (old, "abort"):
            producer = Producer(k).init().write(topic, [Record(b"k", value)], codec=ZSTD)
            getattr(producer.write(topic, [Record(b"%d" % value[0], value)], codec=ZSTD), end)()
        trim(c, topic)
        c.cli("topic", "copy", f"{topic}2", "--from", c.endpoints, "--from-topic", topic).ok()
        for name in topic, f"{topic}2":
            sound([(r.offset, r.value) for r in read_isolated(k, name)]
                  == [(1, old), (2, new), (3, new)], f"the kept records of {name}")
    sound(c.cli("--log", "a2", "get", "k").ok().json[0]["value"] == new.decode(), "the view")
    c.cli("verify").ok()


def test_they_pass_repairs_new_members_and_backups(t):
    c = kafka_cluster(t, 3, ["--segment-bytes", "1M"], calm=True)
    c.cli("log", "create", "a", "--max-message-bytes", "10M").ok()
    wanted = [text(size) for size in (10 * MIB, 10, 8 * MIB, 2 * MIB)]
    for i, value in enumerate(wanted):
        put(c, "a", f"k{i}", value).ok()
    c.cli("checkpoint").ok()
    wait(lambda: all(map(run_files, c.nodes)), 30, "the runs")
    c.stop()
    flip_runs(c[1], [0.1])
    flip_runs(c[2], [0.7])
    c.start().ready()
    c.cli("verify").ok()
    c[3].stop()
    shutil.rmtree(f"{c[3].dir}/store")
    c[3].start()
    wait(lambda: c.cli("verify").rc == 0, 30, "the copy of the store", 0.5)
    c.cli("backup", path := pathlib.Path(t.dir, "backup")).ok()
    copy = restored(t, path, "restored")[0]
    sound(values(copy, "a") == wanted, "the restored records")
    put(copy, "a", "k", wanted[0]).ok()


def test_they_pass_the_archive(t):
    where = archives.place(t)
    c = kafka_cluster(t, 1, archives.options(where))
    c.cli("archive", "enable").ok()
    connect(c).create("a", **LARGE)
    wanted = [text(size) for size in (10 * MIB, 10, 8 * MIB, 10 * MIB)]
    kcat(c, "-P", "-t", "a", "-X", "message.max.bytes=12000000", "-X", "batch.num.messages=1",
         stdin="\n".join(wanted)).ok()
    becomes(lambda: c.cli("log", "list", "a").ok().json[0]["archived_bytes"] > 18 * MIB, True, 60,
            "the move")
    sound(consumed(c, "a").split() == values(c, "a") == wanted, "the records")
    archives.await_backup(c)
    archives.check_is_sound(c)
    c.stop()
    sound(values(archives.restored(t, where, "restored"), "a") == wanted, "the restored records")


def test_readers_that_do_not_read_stay_near_their_limit_of_memory(t):
    needs(grpc, "no python3-grpcio")
    c = kafka_cluster(t, http=True)
    equal(produce(connect(c).create("a", **LARGE), "a", 8 * MIB), 0, "the error of the batch")
    request = messages_of(t, "replog").ReadRequest(log="a", follow=True).SerializeToString()
    headers = h2.request_headers(b"/replog.v1.Logs/Read") + h2.literal(b"replog-large", b"1")
    readers = [h2.connect(c[1]) for _ in range(200)]
    for s in readers:
        s.sendall(h2.HELLO + h2.frame(h2.HEADERS, 4, 1, headers) +
                  h2.frame(h2.DATA, 1, 1, struct.pack(">bI", 0, len(request)) + request))
    wait(lambda: metric(c[1], "read_replies_total") >= len(readers), 60, "a reply for each reader")
    check("limit=reader_memory" in c[1].log(), "no reader was ended")
    peak_mib = c[1].memory_kib("VmHWM") >> 10
    check(peak_mib < 540 or has_sanitizer(t), f"the member has needed {peak_mib} MiB")


@pytest.mark.long
def test_a_member_returns_the_memory_of_large_values(t):
    needs(not has_sanitizer(t), "a sanitizer has its own heap")
    c = kafka_cluster(t)
    connect(c).create("a", **LARGE)
    node = c[1]
    before_mib = node.memory_kib("RssAnon") >> 10
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        for answer in pool.map(lambda n: put(c, "a", "k", text(n % 9 * MIB + MIB)), range(32)):
            answer.ok()
    wait(lambda: (node.memory_kib("RssAnon") >> 10) < before_mib + 64, 30,
         "the member to return its free memory")
