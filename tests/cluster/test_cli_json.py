"""Compares the output of every command with the section "JSON:" of its help text."""

import collections
import os
import re

from archives import archiving, await_backup, load, place
from certificates import Certificates
from command_line import Dev, commands
from harness import check, checkpoint_of, equal, wait
from jobs import HOUR_MS, new_queue
from kafka_clusters import LOGINS, connect, kafka_cluster
from kafka_groups import Group
from kafka_transactions import Producer
from operations import join, waits_at
from standbys import new_node, take_in
from stock_grpc import T, Stub
from test_repair_status import lose_a_range
from test_top_callers import greet

# Objects whose fields the help describes in a sentence.
OPAQUE = {"consumer", "members[].seeding"}


def fields_of(value, path=""):
    """Returns the paths of the fields, such as members[].id. An empty array is PATH[]."""
    if isinstance(value, dict) and path not in OPAQUE:
        return {field for name, inner in value.items()
                for field in fields_of(inner, f"{path}.{name}".lstrip("."))}
    if isinstance(value, list) and all(isinstance(item, dict) for item in value):
        return {field for item in value for field in fields_of(item, path + "[]")} or {path + "[]"}
    return {path}


class Comparison:
    """Checks each output against the help, and collects the fields that have occurred."""

    def __init__(self, t):
        self.t, self.seen = t, collections.defaultdict(set)

    def documented(self, command, action=None):
        """Returns the listed fields, without paragraphs that are about other actions."""
        text = self.t.run(self.t.replog, *command.split(), "--help").ok().out.decode()
        check("\nJSON:" in text, f"replog {command} --help has a section JSON:")
        section = re.split(r"\n\n\w+(?: \w+)?:\n", text.split("\nJSON:")[1])[0]
        fields = set()
        for paragraph in section.split("\n\n"):
            about = re.match(r"\n?([a-z][a-z, ]*) prints? ", paragraph)
            if not about or not action or action in re.findall(r"\w+", about[1]):
                for tag in re.findall(r"(?m)^  (\S+(?: \S+)*)  ", paragraph):
                    fields |= set(tag.split(", "))
        return fields

    def add(self, command, action, objects):
        check(objects, f"replog {command} {action} prints JSON")
        listed = self.documented(command, action)
        for field in set().union(*map(fields_of, objects)):
            name = field.removesuffix("[]")
            check(name in listed or any(other.startswith(field + ".") for other in listed),
                  f"replog {command} {action}: the help lacks {name}")
            self.seen[command].add(name)


def records(c, run):
    run("append", "k", "v")
    run("append", "--file", "-", "--format", "bytes", stdin=b"\xff\t\xfe\ngone\tv\n")
    run("append", "--delete", "gone")
    c.cli("append", "--if-absent", "k", "v").fails("ABORTED")
    stub = Stub(c.test, c[1])
    stub.OpenSession(stub.pb.OpenSessionRequest(name="s"), timeout=T)
    for line in ("get k", "get \udcff", "scan", "session list", "session delete s",
                 "erase", "consumer create c --hold",
                 "consumer seek c 1", "consumer list", "checkpoint",
                 "read --markers", "init", "health", "verify", "top --count 1 --interval 100"):
        run(*line.split())
    checkpoint_of(c, 2)
    run("truncate", "--upto", "2")
    run("status", at=c.endpoints + ",127.0.0.1:1")
    run("consumer", "delete", "c")
    run("log-level", "info")
    run("upgrade", "--dry-run")
    run("align-time", "--dry-run")
    for line in ("create a", "set a --retain-ms 1d", "list", "delete a"):
        run("log", *line.split())
    run("log copy", "b", "--from", c.endpoints, "--from-default-log")
    run("get", "k", "k", "--log", "b")
    run("append", "--log", "b", "--header", "a=b", "--header", "c=\udcff", "--time", "now",
        "--ttl", "1d", "\udcff", "v")
    run("get", "\udcff", "--log", "b")
    run("scan", "--log", "b")
    run("append", "--log", "b", "--file", "-", "--format", "json",
        stdin=b'{"key":"","value":"","empty_key":true,"null_value":true}')
    later = c.cli("append", "--log", "b", "--delay", "1d", "k", "v").ok().json[0]["last_seq"]
    for line in ("read --timers", "read", "timer list", f"timer cancel {later}"):
        run(*line.split(), "--log", "b")
    run("consumer", "create", "w", "--shared", "--attempts", "1")
    c.cli("work", "w", "--until-empty", "--", "false").ok()
    seq = c.cli("consumer", "jobs", "w").ok().json[0]["seq"]
    for line in ("list", "jobs w", f"skip w {seq}", "retry w", "delete w"):
        run("consumer", *line.split())
    held_by_a_scan(c, run)


def held_by_a_scan(c, run):
    """The hold of a scan lasts for ten more seconds."""
    c.cli("log", "create", "scanned").ok()
    c.cli("scan", "--log", "scanned").ok()
    seq = c.cli("append", "--log", "scanned", "k", "v").ok().json[0]["last_seq"]
    run("truncate", "--log", "scanned", "--upto", str(seq))
    wait(lambda: any(h.get("reader") == "scan" for h in c.status()["truncation"]["held_by"]), 10,
         "the status names the scan")
    run("status")
    c.cli("log", "delete", "scanned").ok()


def kafka_group(t, run):
    c = kafka_cluster(t, name="kafka")
    member = Group(connect(c), "g")
    member.k.create("a")
    equal(member.enter().commit("a", {0: 0}), [0], "a commit")
    Producer(member.k).init().write("a", "undecided").offset("g", "a", 1)
    run("group", "list", at=c.endpoints)
    run("group", "show", "g", at=c.endpoints)
    for line in ("group set s share.delivery.count.limit=3", "group seek s --topic a --to 0",
                 "group show s"):
        run(*line.split(), at=c.endpoints)
    for line in ("group describe g", "group seek h --topic a --to 0", "group delete h",
                 "topic describe a", "topic create z", "topic list",
                 "topic set z --partitions 2 --reset retention.ms", "topic delete z",
                 "transaction list", "transaction abort t"):
        run(*line.split(), at=c.endpoints)
    c.stop()


def topic_records(c, run):
    run("topic produce", "b", "k", "v")
    run("topic produce", "b", "--file", "-", "--format", "bytes", stdin=b"\xff\t\xfe")
    run("topic consume", "b")
    run("topic get", "b", "k")
    run("topic get", "b", "\udcff")
    run("topic copy", "again", "--from", c.endpoints, "--from-topic", "b", "--groups")


def job_settings(c, run) -> None:
    jobs = new_queue(c).named("host:1")
    run("consumer", *"set w --log q --time-limit 1h --backoff 1m --dead-letter b".split())
    jobs.add(3)
    jobs.fail(1, no_retry=True)
    wait(lambda: jobs.info().jobs.dead_letters, 20, "the dead letter")
    jobs.fail(1, reason="bad", delay_ms=HOUR_MS)
    jobs.one()
    for line in ("list", "jobs w", "pause w", "skip w --parked"):
        run("consumer", *line.split(), "--log", "q")


def members(t, c, run):
    join(c, t.node(2))
    wait(lambda: waits_at(c, 2), 20, "the new directory waits")
    run("member", "list")
    wait(lambda: c.status()["waiting"], 20, "the status shows it")
    run("status")
    run("member", "add", "2", "--learner")
    run("member", "remove", "2")
    run("member", "lead", "1")


def users(t, comparison):
    def run(line):
        words = line.split()
        comparison.add(*words[:2], c.cli(*words, stdin=b"secret").ok().json)

    c, keys = kafka_cluster(t, 1, LOGINS, name="users"), Certificates(t).for_cluster()
    for line in ("user set a", "user set b", "user list", "user delete b",
                 "acl add a --producer --topic t", "acl list", "acl check a write topic t",
                 "acl delete a --all", "quota set --user a --produce 1M"):
        run(line)
    c.stop()
    c[1].extra, c.cli_options = keys.options("127.0.0.1"), keys.options("client")
    c.start().leader()
    run("acl confirm --yes")
    c.stop()


def callers(t, run):
    c = kafka_cluster(t, 3, name="callers")
    c.others(c.leader())[0].stop()
    for client in (b"a", b"\xff"):
        greet(connect(c), client)
    run("top", *"--by client --count 1 --interval 100".split(), at=c.endpoints)
    c.stop()


def standbys(t, run):
    c = t.cluster(1, name="standbys")
    take_in(c, [new_node(c, 2, "standby")])
    for line in ("status", "switch", "promote --dry-run"):
        run("standby", *line.split(), at=c.endpoints)
    c.stop()


def with_old_records(t):
    os.mkdir(directory := f"{t.dir}/other-archive")
    c = archiving(t, ["--archive", directory], name="other")
    load(t, c)
    return c


def test_every_command_prints_the_fields_of_its_help(t):
    c, comparison = t.cluster(1, place(t)), Comparison(t)
    backup, certificates = f"{t.dir}/backup", f"{t.dir}/tls"
    short = ["--seconds", "1", "--warmup", "0", "--dir", os.path.dirname(t.replog)]  # no tmpfs

    def run(command, *args, **options):
        objects = c.cli(*command.split(), *args, **options).ok().json
        comparison.add(command, args[0] if args else None, objects)

    records(c, run)
    topic_records(c, run)
    job_settings(c, run)
    kafka_group(t, run)
    users(t, comparison)
    members(t, c, run)
    callers(t, run)
    standbys(t, run)
    run("archive", "enable")
    await_backup(c)
    run("archive", "status")
    run("archive", "check")
    run("archive", "list", *place(t))
    run("archive", "logs", at=with_old_records(t).endpoints)
    lossy, lost = lose_a_range(t, [])
    run("status", at=lossy.endpoints)
    run("backup", f"{backup}-lossy", at=lossy.endpoints)
    run("accept-gap", "--log", lost["log"], "--from", lost["first_offset"], "--to",
        lost["end_offset"] - 1, "--yes", at=lossy.endpoints)
    run("backup", backup, at=c[1])
    run("backup", "verify", backup)
    run("restore", backup, "--dir", f"{t.dir}/restored", "--id", "1")
    run("bench", "--used-log", "--rate", "50", *short, at=c[1])
    c[1].stop()
    run("wal bench", *short)
    run("wal", "verify", c[1].dir)
    comparison.add("read", "dump",  # a sentence describes the fields for named logs and jobs
                   [r for r in c.cli("wal", "dump", c[1].dir).ok().json
                    if "log" not in r and r["op"] not in ("WORK", "ARCHIVE", "CARRY")])
    run("wal", "salvage", c[1].dir, f"{t.dir}/salvaged")
    run("moved", c[1].dir)
    run("recover", c[1].dir, "--accept-loss")
    run("tls", "init", certificates, "--members", "a")
    run("tls", "client", certificates, "b", "--role", "read")
    os.rename(f"{certificates}/b.crt", f"{certificates}/\udcff.crt")
    run("tls", "show", certificates)
    run("tls", "token", "b", "--role", "read")
    with Dev(t, "--json", "--nodes", "1") as dev:
        check(dev.read_line().startswith("ready leader="), "the first line is that of 0.1")
        comparison.add("dev", "stop", dev.control("--json", "stop", "1").ok().json)
    for command in commands(t):
        equal(comparison.documented(command) - comparison.seen[command], set(),
              f"fields in the help of {command} that it never printed")
