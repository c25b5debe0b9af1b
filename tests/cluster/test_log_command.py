"""Tests `replog log`, the option --log of the other commands, and the C library below them."""

import os
import pty
import re

from client_driver import Driver
from command_line import commands
from harness import Cluster, Result, Test, check, equal, spawn, wait
from http_port import scrape

TAKE_LOG = {"append", "get", "scan", "read", "consumer", "work", "timer", "truncate", "bench"}
DOWN = "127.0.0.1:1"


def run(c: Cluster, line: str, stdin: bytes = b"", **variables: str) -> Result:
    """Runs a command without --json."""
    return c.test.run(c.replog, "-e", c.endpoints, *line.split(), stdin=stdin,
                      env={**os.environ, **variables})


def listed(c: Cluster, *prefix: str) -> dict[str, dict]:
    return {log["name"]: log for log in c.cli("log", "list", *prefix).ok().json}


def check_usage(result: Result, text: str) -> None:
    check(result.rc == 2 and not result.out and text in result.text, f"{text!r} wanted: {result}")


def test_logs_are_created_changed_listed_and_deleted(t: Test) -> None:
    c = t.cluster(1)
    equal(run(c, "log list").ok().out, b"", "a new cluster")
    for state in ("created", "exists already"):
        equal(run(c, "log create orders --retain-ms 7d --retain-bytes 1G").ok().out.decode(),
              f"log orders {state}; retention: 7d, 1G\n", "the output")
    run(c, "log create orders").fails("ALREADY_EXISTS")
    equal([c.cli("log", "create", "clicks/eu", "--no-kv").ok().json[0]["created"] for _ in "12"],
          [True, False], "the field `created`")
    for options, wanted in (("--retain-ms 90m", (5400000, 1 << 30)),
                            ("--retain-bytes 0", (5400000, 0))):
        log = c.cli("log", "set", "orders", *options.split()).ok().json[0]
        equal((log["retain_ms"], log["retain_bytes"]), wanted, f"the retention after {options}")
    run(c, "log create short --retain-ms 7ms").ok()
    equal(c.cli("log", "delete", "short").ok().json, [{"name": "short", "deleted": True}], "delete")

    run(c, "--log orders append --file -", (b"k\t" + b"v" * 1000 + b"\n") * 3).ok()
    run(c, "--log orders consumer create mailer --hold").ok()
    run(c, "--log orders read --consumer mailer --count 1").ok()
    check(b"2 records behind" in run(c, "--log orders consumer list").ok().out, "the lag")
    table = run(c, "log list").ok().out.decode()
    check(re.fullmatch(r"NAME +SIZE +KEYS +RECORDS +RATE +LAG +RETENTION\n"
                       r"clicks/eu +0 B +- +0 +0/s +- +unlimited, no keys\n"
                       r"orders +3\.\d KiB +~[\d.]+ (Ki)?B +3 +\d+/s +2 +90m\n", table), table)
    for prefix in ("clicks/", "clicks/*"):
        equal(list(listed(c, prefix)), ["clicks/eu"], "a list with a prefix")
    run(c, "log delete orders").fails("FAILED_PRECONDITION", "mailer")
    run(c, "log delete orders --force").ok()
    for line in ("log delete orders", "log set orders --retain-ms 1d"):
        run(c, line).fails("NOT_FOUND: there is no log orders")
    equal(list(listed(c)), ["clicks/eu"], "the remaining logs")


def test_the_option_and_the_variable_select_a_log(t: Test) -> None:
    c = t.cluster(1)
    for name in "ab":
        run(c, f"log create {name}", REPLOG_LOG="other").ok()
    run(c, "append k default").ok()
    run(c, "append k a", REPLOG_LOG="a").ok()
    run(c, "append k b --log b --ack all", REPLOG_LOG="a").ok()
    run(c, "append last record").ok()
    for env, wanted in (({}, b"default"), ({"REPLOG_LOG": "a"}, b"a"), ({"REPLOG_LOG": "b"}, b"b")):
        equal(run(c, "get k", **env).ok().out, wanted + b"\n", "the value")
        equal(run(c, "scan --prefix k", **env).ok().out, b"k\t%s\n" % wanted, "the scan")
    equal(run(c, "--log b get k k --stale").ok().out, b"k\tb\n" * 2, "several keys")
    equal(run(c, "--log a get x k y").fails("NOT_FOUND", "2 of 3 keys, first 'x'").out, b"k\ta\n",
          "the keys that exist")
    for line in ("get k last", "--log a get k k --raw"):
        check_usage(run(c, line), "several keys need --log, and exclude --raw")
    run(c, "--log a append --delete k").ok()
    equal([(r["op"], r["key"]) for r in c.read("--log", "a", "--markers")],
          [("PUT", "k"), ("DELETE", "k")], "the records of a log whose seqs have gaps")
    equal([r["value"] for r in c.read("--markers") if r.get("key")], ["default", "record"],
          "the records of the default log, whose seqs have gaps, too")
    run(c, "--log a get k").fails("NOT_FOUND: the key")
    run(c, "status", REPLOG_LOG="not a name").ok()


def test_a_missing_log_is_an_error_that_names_it(t: Test) -> None:
    c = t.cluster(1)
    for name in ("first", "second"):  # before and after the first log of the cluster
        for line in ("get k", "scan", "read", "read --follow"):
            run(c, f"--log absent {line}").fails("FAILED_PRECONDITION: there is no log absent")
        for line in ("append k v", "append --ack all k v", "append --ack leader k v",
                     "consumer list", "consumer create c", "truncate --upto 1"):
            run(c, f"--log absent {line}").fails("NOT_FOUND: there is no log absent")
        run(c, "--log absent append --file -", b"k\tv\n" * 100).fails(
            "stopped before line 1: there is no log absent", "--skip 0")
        run(c, f"log create {name} --no-kv").ok()
    for ack in ("quorum", "all"):
        run(c, f"--log first append --ack {ack} --if-absent k v").fails(
            "FAILED_PRECONDITION: log first: .*no_kv")
    run(c, "get k").fails("NOT_FOUND: the key")


def test_appends_for_all_members_go_on_after_a_missing_log(t: Test) -> None:
    """The refused append has used its number only if the cluster has had a named log."""
    c = t.cluster(1)
    client = Driver(t, "c", c.endpoints)
    for name in ("first", "second"):
        for log in ("-", "absent", "-", "absent", "absent", "-"):
            client.call("use", log)
            client.call("submit", ("put", name.encode(), b"v"), ack="all")
        results = client.results()
        equal([r[:2] for r in results if r[0] == "NOT_FOUND"], [("NOT_FOUND", "not-applied")] * 3,
              f"failures in {results}")
        equal([r["seq"] for r in c.read("--prefix", name)], [results[i][0] for i in (0, 2, 5)],
              "the records")
        run(c, f"log create {name}").ok()


def test_wrong_usage_is_refused_before_a_connection(t: Test) -> None:
    def refused(text: str, *args: str, **variables: str) -> None:
        check_usage(t.run(t.replog, "-e", DOWN, *args, env={**os.environ, **variables}), text)

    for command in commands(t):
        if command not in TAKE_LOG:
            refused("omit --log", "--log", "a", *command.split())
            refused("omit --log", *command.split(), "--log", "a")
    for name in ("", "a b", "x" * 129):
        refused("1 to 128 characters", "--log", name, "get", "k")
        refused("1 to 128 characters", "log", "create", name)
    refused("REPLOG_LOG 'a b' is invalid", "get", "k", REPLOG_LOG="a b")
    refused("REPLOG_LOG '' is invalid", "truncate", "--upto", "1", REPLOG_LOG="")
    for line, text in (("log", "expected create"), ("log delete", "needs the NAME"),
                       ("log list a b", "unexpected argument 'b'"), ("log list *a", "PREFIX"),
                       ("log set a", "needs --retain-ms, "), ("log set a --no-kv", "no option"),
                       ("log create a --force", "no option"), ("bench --logs 16385", "16384"),
                       ("log create a --retain-ms 1G", "--retain-ms needs"),
                       ("bench --logs 2 --read", "--logs")):
        refused(text, *line.split())


def test_truncate_asks_about_the_records_of_its_log(t: Test) -> None:
    c = t.cluster(1)
    run(c, "log create a").ok()
    seqs = [r["last_seq"] for r in
            c.cli("--log", "a", "append", "--file", "-", stdin=b"k\tv\n" * 9).ok().json]
    c.append_lines(["k\tv"] * 100, batch=100)
    run(c, "--log a append k v").ok()

    def truncate(upto: int, answer: bytes) -> str:
        master, terminal = pty.openpty()
        os.write(master, answer)
        spawn([t.replog, "-e", c.endpoints, "--log", "a", "truncate", "--upto", str(upto)],
              stdin=terminal, stdout=terminal, stderr=terminal).wait(60)
        os.write(terminal, b"\0")
        text = b""
        while b"\0" not in text:
            text += os.read(master, 4096)
        os.close(terminal)
        os.close(master)
        return text.decode()

    text = truncate(seqs[7], b"n\n")
    check("drops 8 of the 10 records in log a" in text and "nothing was truncated" in text, text)
    text = truncate(seqs[1], b"n\n")
    check("[y/N]" not in text and f"requested up to {seqs[1]}" in text, text)
    equal(c.status()["truncation"]["drop_upto"], 0, "the truncation of the default log")


def test_bench_spreads_its_appends_over_logs(t: Test) -> None:
    c = t.cluster(1)
    run(c, "log create load/1 --retain-ms 1d").ok()
    short = ["--seconds", "1", "--warmup", "0", "--size", "10"]
    c.cli("--log", "load", "bench", "--logs", "5", "--clients", "2", *short).ok()
    c.cli("bench", "--logs", "3", "--clients", "1", "--rate", "60", *short).ok()
    logs = listed(c)
    equal(list(logs), [f"bench/{i}" for i in range(3)] + [f"load/{i}" for i in range(5)], "logs")
    check(all(log["records"] for log in logs.values()), f"each log has records: {logs}")
    equal(logs["load/1"]["retain_ms"], 86400000, "the retention of an existing log")


def test_bench_divides_its_readers_among_the_logs(t: Test) -> None:
    line = "bench --logs 3 --readers 6 --rate 50 --seconds 1 --warmup 0"
    figures = t.cluster(1).cli(*line.split()).ok().json[0]
    equal((figures["reader_count"], figures["readers_incomplete"]),
          (2 * (figures["count"] - figures["late"]), 0), "received records, and incomplete readers")


def test_a_lost_consumer_shows_in_the_list_and_the_metrics(t: Test) -> None:
    c = t.cluster(1, http=True)
    run(c, "log create orders").ok()
    run(c, "--log orders consumer create mailer --from 1").ok()
    equal(run(c, "--log orders consumer create audit --from 1").ok().err, b"", "warnings")
    seq = c.cli("--log", "orders", "append", "k", "v").ok().json[0]["last_seq"]
    run(c, "--log orders read --consumer audit").ok()
    run(c, "--log orders consumer create audit --from 1").fails("ALREADY_EXISTS", "consumer seek")
    run(c, f"--log orders truncate --upto {seq}").ok()
    check(b"lost consumers: 1" in run(c, "log list").ok().out, "the table")
    equal(listed(c)["orders"]["lost_consumers"], 1, "the JSON")
    wait(lambda: scrape(c[1])["replog_named_logs_lost_consumers"] == 1, 10, "the metric")


def test_every_member_lists_what_consumers_hold_back(t: Test) -> None:
    c = t.cluster(2)
    for name, options in (("kept", ""), ("short", "--retain-bytes 1K")):
        run(c, f"log create {name} {options}").ok()
        run(c, f"--log {name} consumer create mailer --hold").ok()
        for _ in range(4):
            run(c, f"--log {name} append k {'v' * 2000}").ok()
    for node in c.nodes:
        kept, short = c.cli("log", "list", at=node).ok().json
        equal((kept["held_bytes"], short["held_bytes"]), (0, short["bytes"] // 4 * 3), "held bytes")
    check(b"1K; consumers hold back 6." in run(c, "log list").ok().out, "the table")
    run(c, "--log short read --consumer mailer").ok()
    equal(listed(c)["short"]["held_bytes"], 0, "held bytes after the read")


def test_the_size_of_a_log_includes_its_keys(t: Test) -> None:
    c = t.cluster(1)
    run(c, "log create orders").ok()
    lines = "".join(f"key{i}\t{os.urandom(200).hex()}\n" for i in range(500))
    run(c, "--log orders append --file -", lines.encode()).ok()
    run(c, "checkpoint").ok()
    wait(lambda: listed(c)["orders"]["key_bytes"], 10, "the keys are measured")
    log = listed(c)["orders"]
    size = f"{(log['bytes'] + log['key_bytes']) / 1024:.1f} KiB"
    check(re.search(rf"orders +{size} +~", table := run(c, "log list").ok().out.decode()), table)
