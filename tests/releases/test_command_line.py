"""Tests that scripts for the newest release get the same settings, JSON and exit statuses."""

import pathlib
import re

from harness import check, equal
from topics import use_port
from versions import NEWEST, current, install, missing, release, types_of

DEFAULT_LOG = [
    "append a 1", "append --ack leader b 2", "append a --ack all 3", "append c -- -4",
    "append --delete b", "append --file -", "append --batch 2 --file -", "get a", "get b",
    "get --stale a", "read", "read --markers --to 3", "read --follow --from 4 --to 4",
    "read --from 9 --to 8", "read --from 99999", "status", "checkpoint", "truncate --upto 6",
    "truncate --upto 99999", "read --from 1", "append --file absent", "wal verify absent",
    "append a", "append --ack some a 1", "get", "truncate", "status --absent", "absent",
    "append --if-absent d 5",
    "append --if-absent d 6", "append --if-seq 1 d 7", "append e -x", "scan", "scan --prefix d",
    "read --prefix d", "consumer create --hold one", "read --consumer one --prefix d",
    "consumer list", "consumer delete one", "consumer delete one", "session list", "member list",
    "init", "health", "verify", "log-level info", "backup saved", "backup verify saved"]
NAMED_LOGS = [
    "log create a --retain-ms 1d", "log create a --retain-ms 1d", "log create a",
    "log create b --no-kv", "log create ..", "--log a append k 1",
    "--log a append --batch 2 --file -", "--log a get k", "--log b get k", "--log absent read",
    "--log a read --markers", "--log a read --count 1", "--log a scan --reverse",
    "--log a consumer create --hold one", "--log a consumer list", "log set a --retain-bytes 1G",
    "log set a", "log list", "log delete a", "log delete a --force", "log delete a", "status",
    "verify", "backup named", "backup verify named", "log create q", "--log q append --file -",
    "log set q --retain-ms 1d --dry-run",
    "--log q consumer create w --shared --ordered --lease-ms 5m --attempts 1",
    "--log q consumer create w", "--log q read --consumer w",
    "--log q work w --until-empty -- false", "--log q consumer jobs w", "--log q consumer list",
    "--log q consumer skip w 1", "--log q consumer retry w", "--log q work w --until-empty -- true",
    "--log q consumer jobs w", "work absent -- true", "work w", "log copy", "archive status",
    "archive enable", "archive check", "log create x",
    "--log x append --header a=1 --time 2020-01-02T03:04:05Z k 1",
    "--log x append --ttl 1d brief 2", "--log x append --delay 2d later 3",
    "--log x append --at 2020-01-02T03:04:05Z --delay 1d k 4", "append --ttl 1d k 5",
    "--log x append --skip-blank --file -", "--log x read --from-offset 0",
    "--log x read --from-offset 99", "--log x get k brief", "--log x get k absent",
    "--log x timer list", "--log x timer list --limit 1", "--log x timer cancel 1", "timer list",
    "--log x consumer create w --time-limit 1h --backoff 1s,1m --dead-letter q",
    "--log x consumer pause w", "--log x consumer list",
    "--log x consumer set w --attempts 1 --no-dead-letter", "--log x consumer resume w",
    "--log x work w --until-empty -- false", "--log x consumer jobs w",
    "--log x consumer skip w --parked", "--log x consumer set w", "group list", "group show absent",
    "group", "archive logs", "archive list", "archive list --archive .",
    "bench --logs 1 --warmup 0 --seconds 1 --rate 20 --dir ."]
# It runs after a client of Kafka has written the topic "t" and committed for the group "g".
TOPICS = [
    "group list", "group show g", "log list t", "--log t#1 read", "log set t --retain-ms 30d",
    "log copy u --from {endpoints} --from-log t#1", "log copy v --from {endpoints} --from-log t",
    "--log t truncate --upto 1", "log delete t#1", "log delete t",
    "topic create n --partitions 2 --config cleanup.policy=compact", "topic create n",
    "topic set n --config retention.ms=1d", "topic set n --reset retention.ms", "topic list n",
    "topic describe n", "topic produce n k 1 --header a=1", "topic produce n --delete gone",
    "topic consume n --partition 0", "topic get n k", "topic get n absent",
    "topic copy m --from {endpoints} --from-topic n", "topic delete m", "group describe g",
    "group seek g --to 0 --topic n --partition 0",
    "group seek g --to 0 --topic n --partition 0 --dry-run", "group delete g", "transaction list",
    "transaction abort absent", "version", "log create z --compression zstd",
    "log set z --compression lz4", "--log x consumer retry w --delayed",
    "--log x consumer retry w --dead-letters", "upgrade --dry-run"]
DATA = ("op", "key", "value", "value_b64", "offset", "headers")


def transcript(t, server, client):
    """Runs the script on a cluster that the release has created. Returns what it may rely on."""
    c, results = release(t, NEWEST).cluster(1, kafka=True), {}
    install(c[1], server)
    c.ready()
    directory = pathlib.Path(t.dir, f"{server.name}-{client.name}")
    directory.mkdir()
    replog = (client.replog, "-e", c.endpoints)
    for i, line in enumerate(DEFAULT_LOG + NAMED_LOGS + TOPICS):
        if i == len(DEFAULT_LOG + NAMED_LOGS):
            use_port(c)
        words = line.format(endpoints=c.endpoints).split()
        if client.name != NEWEST and "--from-log t" in line:  # the upgrade step
            words.append("--no-groups")
        if client.name != NEWEST and words[0] == "log" and words[1] != "list":  # another one
            words = ["t#0" if word == "t" else word for word in words]
        got = t.run(*replog, "--json", *words, stdin=b"x\t1\n\tv\ny\t2\n", cwd=directory)
        results[f"{i} {line}"] = {
            "exit status": got.rc,
            "error": re.findall(r"(?m)^replog: ([A-Z_]+):", got.text) if got.rc == 1 else [],
            "objects": [{**types_of(o), **{k: o[k] for k in DATA if k in o}} for o in got.json]}
        if line in ("get a", "read"):
            results[line] = re.sub(rb"(?m)^\d+\t", b"", t.run(*replog, *line.split()).ok().out)
    return results


def test_scripts_get_the_same_results(t):
    old, new = release(t, NEWEST), current(t)
    wanted = transcript(t, old, old)
    for client in (old, new):
        equal(missing(wanted, transcript(t, new, client)), [],
              f"differences with the command line of {client.name}")


def test_the_example_settings_stay_valid(t):
    old = release(t, NEWEST)
    text = (old.source / "deploy/replogd.conf.example").read_text()
    settings = dict(re.findall(r"(?m)^; (\w+) = (\w+)$", text))  # no addresses or files
    check(len(settings) > 10, f"settings: {settings}")
    settings.pop("feature_level", None)  # a member refuses it
    del settings["plaintext_logins"]  # it needs a port for Kafka
    path = pathlib.Path(t.dir, "replogd.conf")
    path.write_text("\n".join(["[replogd]", *map(" = ".join, settings.items())]) + "\n")
    c = old.cluster(1, ["--config", str(path)])
    install(c[1], current(t))
    c.ready()
    c.stop()


def test_top_names_the_members_that_count_no_callers(t):
    c = release(t, NEWEST).cluster(3)
    install(c[1], current(t))
    c.ready()
    report = c.cli(*"top --by user --count 1 --interval 100".split()).ok().json[0]
    equal([(m["id"], "upgrade it" in m["error"]) for m in report["missing"]],
          [(2, True), (3, True)], "the missing members")
