"""The rows of kafka_port.py with TLS, passwords and ACLs. peers/load/logins.go has their loads.

- ACLs: franz-go with TLS and records of 100 bytes: 4 s of single appends, then 2 s of fetches of 16
  KiB. Without ACLs, the client has an administrator's certificate; otherwise it uses SCRAM, and
  owns a tenth of them.
- logins: 1,000 connected clients of franz-go with TLS and SCRAM each append once after a SIGKILL. A
  second election fails the load. Kafka's brokers replicate without TLS.
- guesses: each connection sends a wrong password to the leader, and connects again after the
  refusal. Their program has the lowest priority. Any election fails the load.
"""

import math
import pathlib
import subprocess
from collections.abc import Iterator

from brokers import Secured, SecuredReplog, new_topic
from cluster import NODES, Load
from machine import say
from processes import Failed

Parts = Iterator[tuple[str, float]]
RATES = tuple(f"{what} {acls}" for what in ("appends of 16 clients", "records fetched")
              for acls in ("without ACLs", "with 50,000 ACLs"))
RETURNS = "from the kill to the last answer", "from the first answer to the last"
GUESSES = {"no wrong passwords": "", "200 connections that guess with PLAIN": "PLAIN",
           "200 connections that guess with SCRAM": "SCRAM-SHA-256"}


def events(s: Secured) -> list[str]:
    """Returns the log lines of all members in the order of their times, except those of logins."""
    paths = (pathlib.Path(s.members.directory, f"node{i}.err") for i in NODES)
    return sorted(line for path in paths for line in path.read_text().splitlines()
                  if " login" not in line)


def n_elections(s: Secured) -> int:
    """Returns how often a member of replog has become the leader."""
    return sum("role=leader" in line for line in events(s))


def elected(s: Secured, text: str) -> Failed:
    return Failed("\n".join((text, *events(s)[-12:])))


def await_line(s: Secured, name: str, command: list[str]) -> Load:
    """Starts a load that prints a line when it is ready, and waits for the end of its input."""
    m = s.members
    load = Load(m, name, m.group.start(name, command, subprocess.PIPE))
    m.group.wait_for(name, pathlib.Path(m.directory, f"{name}.out").read_text, 300)
    return load


def acls(s: Secured) -> Parts:
    """Without ACLs, the client is the administrator. Each append is a request of its own."""
    for i, login in enumerate(((), s.login())):
        if login:
            s.run(0, "--acls", math.ceil(50_000 * s.o.scale))
        new_topic(s)
        yield RATES[i], s.run(3 * s.o.scale, "--clients", 16, "--size", 100,
                              *login)["records_per_s"]
        yield RATES[2 + i], s.run(2 * s.o.scale, "--scan", "--fetch-bytes", 16384,
                                  *login)["records_per_s"]


def failover(s: Secured) -> Parts:
    """Each client appends once after the kill. For that it must log in at the new leader."""
    s.run(0, "--acls", 1)
    new_topic(s)
    leader = s.leader()
    load = await_line(s, "clients", s.command(
        "--reconnect", math.ceil(1000 * s.o.scale), "--size", 100, *s.login()))
    before = n_elections(s)
    s.members.kill(leader)
    load.process.stdin.close()
    report = load.finish(300)
    if isinstance(s, SecuredReplog) and n_elections(s) != before + 1:
        raise elected(s, f"the kill and the logins have caused {n_elections(s) - before} elections")
    s.stop()  # a further load needs all three members
    yield RETURNS[0], report["max_us"] / 1000
    yield RETURNS[1], (report["max_us"] - report["min_us"]) / 1000


def guesses(s: Secured) -> Parts:
    """The guessing program has the lowest priority: usually another machine would run it."""
    s.run(0, "--acls", 1)
    before = n_elections(s)
    for part, mechanism in GUESSES.items():
        new_topic(s)
        load = mechanism and await_line(s, "guesses", ["nice", "-n", "19", *s.command(
            "--guessers", 200, "--mechanism", mechanism, *s.login())])
        report = s.run(5 * s.o.scale, "--rate", 1000, "--size", 100, *s.login())
        if load:
            load.process.stdin.close()
            say(f"{s.name}: {load.finish(60)['records_per_s']:.0f} refusals a second")
        if n_elections(s) != before:
            raise elected(s, f"there was an election with {part}")
        yield part, report["p99_us"] / 1000
