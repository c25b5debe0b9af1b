"""Tests that a command which changes something refuses a doubtful value, or shows its effect."""

import shlex

from harness import becomes, check, equal
from kafka_clusters import add_port
from topic_commands import consume, produce_lines


def run(c, line):
    return c.cli(*shlex.split(line))


def refused(result, words):
    check(result.rc == 2 and words in result.text, f"a refusal with {words!r} wanted: {result}")


def test_seek_takes_no_offset_for_a_time(t):
    c = t.cluster(1)
    run(c, "topic create a").ok()
    run(c, "topic produce a old --time 1700000000").ok()
    produce_lines(c, "a", ["v"] * 9).ok()

    def seek(to):
        return c.cli("group", "seek", "g", "--topic", "a", "--to", to)

    for to, offset in (("7 ", 7), (" 6", 6), ("5\r\n", 5), ('"4"', 4), (" end\n", 10),
                       ("@1700000001", 1), ("@1700000000000", 0), ("1700000000.5", 1), ("3", 3)):
        equal(seek(to).ok().json[0]["offset"], offset, f"the offset for {to!r}")
    for to in ("7.0", '"7.0"', "@7", "999999999.0"):
        refused(seek(to), "digits only")
    refused(seek(" +1"), "no distance")
    seek("1700000001").fails("'@' before a Unix time")
    equal(run(c, "group describe g").ok().json[0]["partitions"][0]["offset"], 3, "the offset")


def test_doubtful_times_and_values_change_nothing(t):
    c = t.cluster(1)
    run(c, "topic create a").ok()
    for line, words in {"topic produce a v --time 4711": "would mean 1970",
                        "--log a append k v --time 3600.5": "would mean 1970",
                        "--log a append k v --at 179827920": "would mean 1975",
                        "restore file --dir dir --id 1 --to-time 4711": "--to-seq",
                        "topic create b --config cleanup.policy=": "is empty",
                        "topic create b --config cleanup.policy=,": "is empty",
                        "topic produce a -": "--file -", "topic produce a k -": "--file -"}.items():
        refused(run(c, line), words)
    run(c, "topic produce a -- -").ok()
    for value in ("+0", "-0", "0\r", "+7", " 7"):
        refused(c.cli("topic", "set", "a", "--config", f"retention.ms={value}"), "add a unit")
    for verb in ("set a", "create b"):
        for setting, words in {"retention.ms=1y": "units are ms.*-1 means",
                               "retention.bytes=1,5G": "comma", "segment.ms=1M": "months",
                               "cleanup.policy=Compact": "either delete or compact",
                               "compression.type=ZSTD": "zstd"}.items():
            run(c, f"topic {verb} --config {setting}").fails("INVALID_ARGUMENT", words)
    equal([(x["name"], x["retention_ms"]) for x in run(c, "topic list").ok().json],
          [("a", 604800000)], "the topics")
    equal([r.value for r in consume(c, "a")], [b"-"], "the records")
    for line in ("log set a --retain-ms 60000", "log set a --retain-bytes 500",
                 "log create b --retain-ms 30", "--log a append k v --ttl 86400",
                 "--log a append k v --delay 30", "archive enable --keep-ms 604800",
                 "consumer create c --hold-limit 10", "consumer create c --lease-ms 300",
                 "topic set a --config delete.retention.ms=30"):
        refused(run(c, line), "add a unit")
    equal([(x["name"], x["retain_ms"], x["records"]) for x in run(c, "log list").ok().json],
          [("a", 604800000, 1)], "the logs")


def test_topic_set_reports_what_a_retention_drops(t):
    c = t.cluster(1)
    for name, policy in (("a", "delete"), ("b", "compact")):
        run(c, f"topic create {name} --partitions 3 --config cleanup.policy={policy}").ok()
        for _ in range(3):
            produce_lines(c, name, (f"{i}\t{'v' * 1000}" for i in range(30))).ok()
    before = run(c, "topic list").ok().json

    def drops(line):
        return run(c, line).ok().json[0]["drops"]

    logs = [drops(f"log set {log} --retain-bytes 2K --dry-run") for log in ("a#0", "a#1", "a#2")]
    total = {name: sum(d[name] for d in logs) for name in ("records", "bytes", "held_records")}
    check(total["records"] >= 60, f"the drops of the partitions: {logs}")
    shorter = "--config retention.bytes=2K"
    equal(drops(f"topic set a {shorter} --partitions 4 --dry-run"), total, "the preview")
    becomes(lambda: drops("topic set a --config retention.ms=1ms --dry-run")["records"], 90, 20,
            "the preview by time")
    for line in (f"b {shorter}", "a --config retention.ms=30d"):
        equal(drops(f"topic set {line} --dry-run")["records"], 0, f"the preview of {line}")
    text = t.run(t.replog, "-e", c.endpoints, *f"topic set a {shorter} --dry-run".split()).ok().out
    check(b"would change" in text and b"would drop %d of 90 " % total["records"] in text, text)
    run(c, "topic set a --partitions 2 --dry-run").fails("can only rise")
    text = run(c, "topic set b --config cleanup.policy=delete --dry-run").ok().text
    check("unknown what this drops" in text, text)
    run(c, "topic set a --config cleanup.policy=compact --dry-run").ok()
    kept = ("policy", "partition_count", "records", "retention_ms", "retention_bytes")
    equal([[x[f] for f in kept] for x in run(c, "topic list").ok().json],
          [[x[f] for f in kept] for x in before], "the topics after the dry runs")
    equal(drops(f"topic set a {shorter}"), total, "the drops")
    becomes(lambda: len(consume(c, "a")), 90 - total["records"], 20, "the remaining records")


def test_a_member_gives_no_impossible_host_to_others(t):
    node = add_port(t.cluster(1, start=False)[1])
    for host in ("${HOSTNAME}", "$(POD_IP)", "{{host}}", "%H", "<host>", "*", ".example.invalid",
                 "a..invalid", "a.invalid/b", '"a"', "127.0.0.256", "[::g]", "[::1%$X]"):
        for option in ("--advertise", "--kafka-advertise"):
            refused(t.run(*node.argv(), option, f"{host}:9092"), "has no valid host")
        refused(t.run(node.argv()[0], "--id", 1, "--dir", node.dir, "--cluster",
                      f"1=127.0.0.1:1,2={host}:1"), "has no valid host")
    for host in ("0", "[::0]"):
        refused(t.run(*node.argv(), "--kafka-advertise", f"{host}:9092"), "cannot connect")
    for host in ("Db_1.example-1.invalid.", "127.0.0.1", "[::1]", "[::1%lo]"):
        # The next check of the options ends the process.
        refused(t.run(*node.argv(), "--kafka-advertise", f"{host}:9092", "--tls-ca", "ca"), "TLS")


def test_a_second_list_of_advertised_addresses_is_refused(t):
    node = add_port(t.cluster(1, start=False)[1])
    refused(t.run(*node.argv(), "--kafka-advertise", "a.invalid:1", "--kafka-advertise",
                  "b.invalid:1"), "--kafka-advertise is given twice")
