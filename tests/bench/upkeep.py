"""Measures what operators wait for, and what options cost. These loads use the default log."""

import argparse
import math
import os
import subprocess
import time

from cluster import GIB, MIB, NODES, Cluster, cluster_of
from figures import AGAINST, MEASURED, Figure, Figures, compared
from loads import APPENDS
from processes import Failed


def secure(c: Cluster) -> None:
    def flags(name: str) -> tuple[str, ...]:
        return ("--tls-ca", f"{keys}/ca.crt", "--tls-cert", f"{keys}/{name}.crt",
                "--tls-key", f"{keys}/{name}.key")

    keys = os.path.join(c.directory, "keys")
    subprocess.run([c.program()[0], "tls", "init", keys, "--members", "127.0.0.1"], check=True,
                   capture_output=True)
    c.flags, c.client_flags = flags("127.0.0.1"), flags("client")


def options(o: argparse.Namespace) -> Figures:
    """Records with keys count once each member has stored them. Their values are alike, so the
    store compresses them well."""
    def rate(c: Cluster, *load: object) -> float:
        return c.load("", 3 * o.scale, *load)["records_per_s"]

    n = math.ceil(5000 * o.scale)
    with cluster_of(o, NODES) as plain, cluster_of(o, NODES, prepare=secure) as encrypted:
        for _ in range(math.ceil(3 * o.scale)):
            for _, inflight, batch, _, row in (APPENDS["one"], APPENDS["batches"]):
                for c, column in ((encrypted, MEASURED), (plain, AGAINST)):
                    yield Figure("options", f"TLS against none, {row}",
                                 rate(c, "--inflight", inflight, "--batch", batch), "/s", column)
            base = rate(plain)
            for row, load in ((f"{n:,} idle readers", ("--idle-readers", n)),
                              ("keys", ("--keyed",))):
                yield from compared("options", f"{row} against none, 64 appends in flight",
                                    rate(plain, *load), base, "/s")
            plain.rest()


def keys(o: argparse.Namespace) -> Figures:
    """The keys are scattered, and the gets begin when the compactions have ended."""
    few, many = 1000, max(round(3_000_000 * o.scale), 2000)
    gets = f"32 threads get from {many:,} keys against {few:,}"
    with cluster_of(o, (1,)) as c:
        for n, column in ((few, AGAINST), (many, MEASURED)):
            filled = c.load("", 1, "--size", 256, "--fill", n, "--get", n)
            c.rest()
            for _ in range(3):
                yield Figure("options", gets, c.load("", 3 * o.scale, "--get", n)["records_per_s"],
                             "/s", column)
    yield Figure("options", "the import of these keys", filled["records_per_s"], "/s")
    yield Figure("options", "the slowest get during it", filled["get_max_us"] / 1000, " ms")


def appends_during(c: Cluster, leader: int, task) -> tuple[float, float]:
    """Returns the seconds of a task, and the appends per second meanwhile."""
    began, before = time.monotonic(), c.metrics(leader)["commit_seq"]
    task()
    seconds = time.monotonic() - began
    return seconds, (c.metrics(leader)["commit_seq"] - before) / seconds


def recovery(o: argparse.Namespace) -> Figures:
    """A follower has caught up when its disk has all records that were committed 50 ms earlier.
    The appends during the backup have 64 bytes. A backup gives way to appends, and also copies what
    arrives meanwhile, so with 1 KiB it would fill the disk of a fast machine."""
    def has_caught_up() -> bool:
        committed = c.metrics(leader)["commit_seq"]
        time.sleep(0.05)
        return c.metrics(leader)[f'peer_match_seq{{peer="{follower}"}}'] >= committed

    def catch_up() -> None:
        c.start_node(follower)
        c.group.wait_for("the follower", has_caught_up, 600)

    with cluster_of(o, NODES) as c:
        leader = c.wait_whole()
        c.kill(follower := leader % len(NODES) + 1)
        with c.pouring(""):
            c.group.wait_for("a long log",
                             lambda: c.metrics(leader)["log_bytes"] >= 2 * GIB * o.scale, 600)
        file = os.path.join(c.directory, "backup")
        for what, task, size, value_bytes in (
                ("a follower catches up", catch_up, lambda: c.metrics(follower)["log_bytes"], 1024),
                ("`replog backup` writes a file", lambda: c.call("backup", file),
                 lambda: os.path.getsize(file), 64)):
            load = c.begin("live", c.program("bench", "--size", value_bytes, "--seconds", 3600,
                                             "--dir", c.directory))
            time.sleep(2)
            before = appends_during(c, leader, lambda: time.sleep(5 * o.scale))[1]
            seconds, during = appends_during(c, leader, task)
            yield Figure("recovery", what, size() / MIB / seconds, " MiB/s")
            yield from compared("recovery", f"appends while {what}, against those before", during,
                                before, "/s")
            load.stop()
        c.wait_whole()
        if len({(m["chain_seq"], m["chain"]) for m in c.status()["members"]}) != 1:
            raise Failed("the hash chains of the members differ")
        began = time.monotonic()
        c.call("restore", file, "--dir", c.data(4), "--id", 4)
        yield Figure("recovery", "`replog restore`",
                     os.path.getsize(file) / MIB / (time.monotonic() - began), " MiB/s")
        for _ in range(5):
            c.kill(follower)
            yield Figure("recovery", "from the start of a killed member until it is ready",
                         c.start_ms(follower), " ms")


def backup(o: argparse.Namespace) -> Figures:
    def mib_per_s() -> float:
        began = time.monotonic()
        c.call("backup", file := os.path.join(c.directory, "backup"))
        rate = os.path.getsize(file) / MIB / (time.monotonic() - began)
        os.unlink(file)
        return rate

    with cluster_of(o, (1,)) as c:
        c.run("bench", "--fill", math.ceil(100_000 * o.scale))
        c.run("checkpoint")
        c.rest()
        mib_per_s()  # fills the page cache
        for _ in range(math.ceil(3 * o.scale)):
            idle, seq = mib_per_s(), c.metrics(1)["commit_seq"]
            load = c.begin("live", c.program("bench", "--keyed", "--rate", 200, "--warmup", 0,
                                             "--seconds", 3600, "--dir", c.directory))
            c.group.wait_for("appends", lambda: c.metrics(1)["commit_seq"] > seq + 20, 60)
            busy = mib_per_s()
            load.stop()
            yield from compared("recovery", "`replog backup` of a single member: during 200 appends"
                                " a second, against idle", busy, idle, " MiB/s")


GROUPS = [options, keys, recovery, backup]
