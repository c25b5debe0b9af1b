"""Tests help, version and ls, the suggestions for wrong words, and the titles of lists."""

import pathlib
import re

from certificates import Certificates
from command_line import commands, on_terminal
from harness import Test, check, equal
from stock_grpc import Stub


def output(t: Test, line: str) -> str:
    return t.run(t.replog, *line.split()).ok().out.decode()


def test_help_and_version_are_commands(t: Test) -> None:
    for command in ["", *commands(t), "log ls", "backup verify", "version"]:
        equal(output(t, f"help {command}"), output(t, f"{command} --help"), f"help {command}")
    equal(output(t, "help append key"), output(t, "append --help"), "a word that is no verb")
    equal(output(t, "version"), output(t, "--version"), "the version")
    equal(t.run(t.replog, "version", "--json").ok().json,
          [{"version": output(t, "version").split()[1]}], "the version in JSON")
    check("Backups and repairs:\n  backup  " in output(t, "help"), "commands are in groups")


def test_a_wrong_word_suggests_the_right_one(t: Test) -> None:
    for line, right in (("stauts", "status"), ("STATUS", "status"), ("checkp", "checkpoint"),
                        ("produce", "topic produce"), ("consume", "topic consume"),
                        ("prodcue", "topic produce"), ("topics", "topic"), ("logs", "log"),
                        ("rm", "log delete"), ("del", "topic delete"), ("list", "group list"),
                        ("put k v", "append"), ("hlep", "help"), ("help membr", "member"),
                        ("help log rm", "log delete"), ("member rm 1", "member remove"),
                        ("timer delete 1", "timer cancel"), ("topic alter a", "topic set"),
                        ("backup check a", "backup verify"), ("tls ls", "tls show"),
                        ("nonsense", ""), ("x" * 99, ""), ("consumer re", ""), ("log", "")):
        got = t.run(t.replog, *line.split())
        suggested = re.findall("'replog (.*?)'", got.text)
        check(got.rc == 2 and not got.out and (right in suggested if right else not suggested), got)


def test_each_command_corrects_a_typo_in_its_verbs(t: Test) -> None:
    for command in commands(t):
        usages = output(t, f"help {command}").split("\n\n")[0]
        for verb in re.findall(f" replog {command} ([a-z]+)", usages)[-1:]:
            got = t.run(t.replog, command, verb + "q", "1")
            check(got.rc == 2 and f"try 'replog {command} {verb}'" in got.text, got)


def check_table(text: str, titles: str) -> None:
    """Checks that each cell begins or ends in the same column as its title."""
    lines = text.replace("\u65e5", "xx").replace("\u0301", "").splitlines()  # two places, and none
    head, *rows = (list(re.finditer(r"\S+( \S+)*", line)) for line in lines if "  " in line)
    equal(",".join(title[0] for title in head), titles, "the titles")
    check(rows and all(line.isprintable() for line in lines), text)
    for row in rows:
        check(all(cell.start() == title.start() or cell.end() == title.end()
                  for cell, title in zip(row, head)), text)


def test_lists_have_titles_only_on_a_terminal(t: Test) -> None:
    c, keys = t.cluster(1), Certificates(t).for_cluster()
    pathlib.Path(keys.path("client.crt")).rename(keys.path("a\tb\n\x1b[2J.crt"))
    e = f"-e {c.endpoints}"
    equal((on_terminal(t, *f"{e} session ls".split()), output(t, f"{e} session ls")),
          (b"NAME  APPENDS  LAST SEQ\n", ""), "an empty list")
    check(b"SEQ" not in on_terminal(t, *f"{e} --log q timer ls".split()), "an error has no titles")
    c.cli("log", "create", "q").ok()
    for key in ("k", "\u65e5\u65e5e\u0301", "a\tb\n\x1b[2J"):
        c.cli("--log", "q", "append", "--ttl", "1d", key, "v").ok()
    for line in ("consumer create a-long-name --hold-limit 1G",
                 "consumer create w --shared --attempts 1", "work w --until-empty -- false"):
        output(t, f"{e} --log q {line}")
    stub = Stub(t, c[1])
    stub.OpenSession(stub.pb.OpenSessionRequest(name="s"), timeout=30)
    for line, titles, piped in (
            ("ls", "NAME,SIZE,KEYS,RECORDS,RATE,LAG,RETENTION", "NAME {8}SIZE {8}KEYS"),
            ("session ls", "NAME,APPENDS,LAST SEQ", r"s\t0 appends\tlast at seq \d+\n$"),
            ("member ls", "ID,INCARNATION,ADDRESS,ROLE,STATE,FIRST SEQ,DURABLE", "  id incarn"),
            ("status", "ID,ADDRESS,ROLE,STATE,DURABLE,COMMITTED,APPLIED,CHECKPOINT,LAG BYTES,CHAIN",
             r"(?s).*\n  id address {15}role"),
            ("--log q consumer ls",
             "NAME,NEXT SEQ,LAG,HOLD,WAITING,OPEN,PARKED,DEAD,OLDEST,SETTINGS",
             r"a-long-name\tat seq \d+\tholds the log, up to 1073741824 bytes\t3 records behind\n"),
            ("--log q consumer jobs w", "SEQ,STATE,ATTEMPTS,APPENDED,WORKER,LEASE OR DELAY,REASON",
             r"\d+\tparked\t1 attempt\t\S+Z\t"),
            ("--log q timer ls", "SEQ,DUE,KIND,RECORDS,BYTES,KEY", r"\d+\t\S+Z\texpiry\t1\t"),
            ("--log q read", "SEQ,OP,KEY,VALUE", r"\d+\tPUT\tk\tv\n"),
            ("--log q read --follow --count 3", "SEQ,OP,KEY,VALUE", r"\d+\tPUT\tk\tv\n"),
            ("--log q scan", "KEY,VALUE", r"a\tb\n\x1b\[2J\tv\nk\tv\n"),
            ("--log q get k k", "KEY,VALUE", r"k\tv\nk\tv\n$"),
            (f"tls show {keys.dir}", "FILE,ROLE,UNTIL,NAMES", r"\S+\.crt +\w+ +until \d")):
        words = f"{e} {line}".split()
        check_table(on_terminal(t, *words).decode(), titles)
        check(re.match(piped, text := output(t, f"{e} {line}")), text)
    equal(on_terminal(t, *f"{e} --json session ls".split()).decode(),
          output(t, f"{e} --json session list"), "JSON on a terminal")
