"""Tests values as people type them, and control characters on a terminal."""

import json
import os
import re

from command_line import on_terminal
from harness import Test, check, equal, wait


def test_a_terminal_shows_control_characters_as_text(t: Test) -> None:
    c = t.cluster(1)
    key, value = "k\x1b]0;title\a", "v\x1b[2J\n9\tPUT\x7f\x9b\u202e\u00e4"
    shown = b"k\\x1b]0;title\\x07\tv\\x1b[2J\\n9\\tPUT\\x7f\\u009b\\u202e\xc3\xa4\n"
    c.cli("append", key, value).ok()
    c.cli("append", "--file", "-", "--format", "bytes", stdin=b"binary\t\0\xff\xe2\x80\n").ok()
    e = ["-e", c.endpoints]
    for command in ([*e, "read"], [*e, "scan"], ["wal", "dump", c[1].dir]):
        text = re.sub(b"  +", b"\t", on_terminal(t, *command))
        check(shown in text and b"binary\t\\x00\\xff\\xe2\\x80\n" in text, f"{command}: {text!r}")
        check(f"{key}\t{value}\n".encode() in t.run(t.replog, *command).ok().out, "a pipe")
    equal(on_terminal(t, *e, "get", key), shown.split(b"\t")[1], "get")
    equal(on_terminal(t, *e, "get", "--raw", key), value.encode(), "get --raw")
    equal(t.run(t.replog, *e, "get", key).ok().out, value.encode() + b"\n", "get into a pipe")
    for command in ([*e, "get", key + "\nx"], [key + "\nx"], ["wal", "dump", key + "\nx"]):
        text = on_terminal(t, *command)
        check(b"\x1b" not in text and text.count(b"\n") == 1, f"an error: {text!r}")

    long = "\u20ac\u202e\U0001f600\x9b_" * 5000  # buffers end within characters
    c.cli("append", "long", long).ok()
    text = on_terminal(t, *e, "--json", "get", "long")
    equal(json.loads(text)["value"], long, "JSON keeps its meaning")
    check("\u202e".encode() not in text and b"\xc2\x9b" not in text, "JSON has no controls")


def test_options_take_units_and_times(t: Test) -> None:
    c = t.cluster(1)
    c.cli("append", "k", "v", "--timeout", "0.5m").ok()
    time_us = c.read()[-1]["time_us"]
    for since, is_read in (("1h", True), ("2020-02-29", True), (str(time_us), True),
                           (str(time_us + 1), False), ("2200-01-01 10:00:00 +0100", False)):
        equal(any(r["key"] == "k" for r in c.read("--since", since)), is_read, since)
    for option, value, words in (("--since", "2026-02-30T00:00:00Z", "does not exist"),
                                 ("--timeout", "50d", "is not between 1ms and")):
        r = c.cli("read", option, value)
        check(r.rc == 2 and words in r.text, r.text)
    made = c.cli("consumer", "create", "a", "--hold-limit", "1.5GiB").ok()
    equal(made.json[0]["hold_limit_bytes"], 3 << 29, "a size")
    equal(c.cli("log-level", "info", "--seconds", "2m").json[0]["seconds"], 120, "2m")
    env = dict(os.environ, TZ="CET-1")
    for args, words in ((["--timeout", "30"], "30 means 30 milliseconds"),
                        (["--since", "2026"], "means 1970-01-01T00:33:46"),
                        (["--since", "2026-12-26 10:00"], "means 2026-12-26T09:00:00")):
        text = t.run(t.replog, "read", *args, "--help", env=env).ok().text
        check(words in text, text)


def test_commands_for_one_endpoint_accept_spaces_and_commas(t: Test) -> None:
    c = t.cluster(1)
    for command in (["health"], ["read", "--node"], ["backup", os.path.join(t.dir, "backup")]):
        t.run(t.replog, "-e", f" {c.endpoints} , ", *command).ok()


def test_an_implausible_setting_is_logged(t: Test) -> None:
    c = t.cluster(1, extra=["--absent-limit", "20"])
    wait(lambda: "setting_doubtful setting=absent_limit" in c[1].log(), 10, "the warning")
