"""Tests files for `replog topic produce`: exports, Kafka's forms of JSON, and refused lines."""

import json
import re
import subprocess

from harness import check, equal
from kafka_clusters import ODD, connect, kafka_cluster, kcat
from kafka_wire import PAST
from topic_commands import consume, produce_lines

KEEP, MOVE = "--keep-partitions", "--repartition"


def load(c, topic, data, *args):
    if isinstance(data, list):
        data = "".join(json.dumps(line) + "\n" for line in data).encode()
    return c.cli("topic", "produce", topic, "--file", "-", "--format", "json", *args, stdin=data)


def create(c, name, *args):
    c.cli("topic", "create", name, *args).ok()
    return name


def last_values(c, topic):
    return {r.key: r.value for r in consume(c, topic)}


def test_an_import_brings_no_old_value_back(t):
    c = t.cluster(1)
    create(c, "a", "--partitions", 2)
    produce_lines(c, "a", (f"k{i}\told" for i in range(40)), "--time", PAST).ok()
    c.cli("topic", "set", "a", "--partitions", 3).ok()
    produce_lines(c, "a", (f"k{i}\tnew" for i in range(40))).ok()
    export = c.cli("topic", "consume", "a").ok()
    for width in (3, 4):
        topic = create(c, f"kept{width}", "--partitions", width)
        equal(load(c, topic, export.out, KEEP).ok().text, "", "the warnings")
        equal(consume(c, topic), consume(c, "a"), "the records")
    for i, (options, args) in enumerate((
            (["--partitions", 3], [MOVE]), ([], [MOVE]), (["--partitions", 3], ["--partition", 1]),
            (["--partitions", 3, "--config", "message.timestamp.type=LogAppendTime"], [KEEP]))):
        topic = create(c, f"joined{i}", *options)
        refused = load(c, topic, export.out, *args).fails("newer one of its key", "sort",
                                                          "no --skip for the empty target")
        load(c, topic, export.out, *args, "--skip", refused.text.split()[-1]).fails("newer one")
    load(c, create(c, "narrow"), export.out, KEEP).fails("no partition 1")
    refused = load(c, create(c, "one"), export.out).fails("as many partitions", MOVE)
    check(KEEP not in refused.text, refused)
    in_order = sorted(export.json, key=lambda r: r["event_time_ms"])
    load(c, create(c, "sorted", "--partitions", 5), in_order, MOVE).ok()
    equal(last_values(c, "sorted"), {b"k%d" % i: b"new" for i in range(40)}, "the values")
    c.cli("log", "create", "log").ok()
    c.cli("--log", "log", "append", "--file", "-", "--format", "json",
          stdin=export.out).fails("newer one of its key", "empty log")


def test_an_export_has_the_expiry_of_each_key(t):
    c = t.cluster(1)
    c.cli("log", "create", "a").ok()
    c.cli("topic", "set", "a", "--partitions", 2).ok()
    logs = ["a#0", "a#1"]
    for log in logs:
        for key, ttl in (("stays", []), ("ends", ["--ttl", "1d"]), ("last", [])):
            c.cli("--log", log, "append", key, "v", *ttl).ok()
    wanted = [(r["key"], r.get("ttl_ms"), r.get("expires_us"))
              for log in logs for r in c.read("--log", log)]
    export = c.cli("topic", "consume", "a").ok()
    equal([(r["key"], r.get("ttl_ms"), r.get("expires_us")) for r in export.json], wanted, "TTLs")
    equal([ttl for _, ttl, _ in wanted], [None, 86400000, None] * 2, "those of the logs")
    load(c, create(c, "b", "--partitions", 2), export.out, KEEP).fails("line 2", "TTL")


def test_the_advised_sort_keeps_the_bytes_of_kcats_lines(t):
    c = t.cluster(1)
    line = (b'{"topic":"a","partition":%d,"offset":0,"tstype":"create","ts":%d,"broker":1,'
            b'"key":"k","payload":"%s"}\n')
    export = line % (0, 10**12, b"new\xff") + line % (1, 10**12 - 1, b"old\xfe")
    refused = load(c, create(c, "joined"), export, MOVE).fails("newer one of its key")
    command = re.search(r"as with (.*?); --skip", refused.text)[1]
    in_order = subprocess.run(command, shell=True, input=export, capture_output=True, check=True)
    load(c, create(c, "sorted"), in_order.stdout, MOVE).ok()
    equal([r.value for r in consume(c, "sorted")], [b"old\xfe", b"new\xff"], "the values")


def test_a_key_that_changes_its_partition_needs_an_option(t):
    c = t.cluster(1)
    create(c, "a", "--partitions", 7)
    line = {"key": "abc", "value": "v"}  # Java's client chooses partition 4
    for partitions, args, cause in (([4, 4], [], None), ([None], [], None), ([0], [], MOVE),
                                    ([0, 0], [MOVE], None), ([0, 0], ["--partition", 4], None),
                                    ([0, 1], [MOVE], "without times")):
        result = load(c, "a", [{**line, "partition": p} for p in partitions], *args)
        result.fails(cause) if cause else result.ok()
    equal({r.partition for r in consume(c, "a")}, {4}, "the partitions")
    load(c, "a", [line], KEEP).fails('"partition"')
    equal(load(c, "a", [line], KEEP, "--partition", 1).rc, 2, "the exit status with both options")
    plain = t.run(t.replog, "-e", c.endpoints, "topic", "consume", "a").ok().out.decode()
    produce_lines(c, "a", [plain]).fails("--format json")


def test_an_export_of_kcat_arrives_unchanged(t):
    c = kafka_cluster(t)
    k = connect(c).create("a", 2).create("b", 2)
    k.write("a", [r._replace(partition=1) for r in ODD])
    export = kcat(c, "-C", "-t", "a", "-e", "-J").ok().out
    equal(load(c, "b", export, KEEP).ok().text, "", "the warnings")
    equal(consume(c, "b"), consume(c, "a"), "the records")
    c.cli("topic", "produce", "b", "--file", "-", stdin=export).fails("line 1", "--format")


def test_json_for_a_topic_has_the_meaning_of_kafka(t):
    c = t.cluster(1)
    create(c, "a")
    cases = [({"value": "v"}, (None, b"v")), ({"key": None, "value": "v"}, (None, b"v")),
             ({"key": "", "value": "v"}, (None, b"v")), ({"key": "k", "value": None}, (b"k", None)),
             ({"value": None}, (None, None)), ({"key": "", "payload": ""}, (b"", b"")),
             ({"key": "k", "payload": {"a": 1}}, (b"k", b'{"a":1}')),
             ({"key": "k", "value": "v", "payload": "other"}, (b"k", b"v")),
             ({"key": "k", "value": None, "value_b64": "/w=="}, (b"k", b"\xff"))]
    load(c, "a", [{**line, "timestamp": PAST} for line, _ in cases]).ok()
    equal([(r.key, r.value, r.time) for r in consume(c, "a")],
          [(*pair, PAST) for _, pair in cases], "the records")
    for line, words in (({"key": "k"}, "value_b64"), ({"value": "v", "headers": ["a"]}, "item 1"),
                        ({"key": "k", "value": None, "op": "PUT"}, "not null"),
                        ({"key": "k", "payload": None, "payload_error": "x"}, "could not decode")):
        load(c, "a", [line]).fails(words)
    load(c, "a", b'{"key":"k","value":"\xe4"}').fails("UTF-8")
    for fields, words in (({"kye": "k"}, 'write "key"'), ({"ts": PAST // 1000}, "13 digits"),
                          ({"headers": ["a=1", "b=2", "c", "3"]}, "in turn")):
        load(c, "a", [{"value": "v", **fields}]).fails(words)
    equal(len(consume(c, "a")), len(cases), "the records after the refusals")


def test_the_lines_before_a_refused_one_are_stored(t):
    c = t.cluster(1)
    good = {"tsv": [f"k{i}\t{i}" for i in range(9)],
            "json": [json.dumps({"key": f"k{i}", "value": str(i)}) for i in range(9)]}
    good["bytes"] = good["tsv"]
    for i, (form, bad) in enumerate((
            ("tsv", "k\t" + "v" * 3000), ("tsv", "no key"), ("bytes", "no key"),
            ("bytes", "v" * (8 << 20)), ("json", '{"key":"k","val'),
            ("json", '{\n"value":"no key"\n}'), ("json", '{"key":"k","value":"v","ttl_ms":1}'))):
        topic = create(c, f"a{i}", "--partitions", 3, "--config", "max.message.bytes=2K",
                       "--config", "cleanup.policy=compact")
        lines = [*good[form][:5], bad, *good[form][5:]]
        result = produce_lines(c, topic, lines, "--format", form).fails("line 6", "--skip 5$")
        equal((result.json, "warning" in result.text), ([{"records": 5, "lines": 5}], False),
              f"the report for {bad[:40]!r}")
        skip = re.search(r"--skip (\d+) omits", result.text)[1]
        produce_lines(c, topic, lines, "--format", form, "--skip", skip).ok()
        equal(sorted(int(r.value) for r in consume(c, topic)), list(range(9)), "the values")
    cut_off = load(c, create(c, "b"), f"[{','.join(good['json'])}".encode()).fails("cut off")
    equal(cut_off.json[0]["records"], 9, "the records of an array without its end")


def test_append_advises_no_skip_that_loses_lines_of_a_batch(t):
    c = t.cluster(1)
    data = b"a\t1\nb\t2\nc\t3\n" + b"k" * 70000 + b"\tv\n"
    alone = c.cli("append", "--file", "-", stdin=data).fails("--skip 4 omits", "--skip 3$")
    check("continues" not in alone.text, alone)
    batched = c.cli("append", "--file", "-", "--batch", 2, stdin=data)
    check("omits" not in batched.fails("up to 3 share its atomic batch", "--skip 2$").text, batched)
