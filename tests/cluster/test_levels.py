"""Tests `replog upgrade`, and the feature level of new, restored and recovered clusters."""

import os
import pty
import subprocess

from harness import Result, becomes, check, equal, paused, spawn, wait
from http_port import metric
from named_logs import SMALL_WAL, Logs
from operations import LEVEL, join
from small_disks import healthy_disk
from test_upgrade import next_version

UNFINISHED = "The upgrade is unfinished"


def level(c):
    return c.status(at=c.leader())["feature_level"]


def install_next(t, c):
    c.stop()
    for node in c.nodes:
        node.program = next_version(t)
    c.start().ready()
    return c


def advice(c):
    health = c.status()["health"]
    return health["state"], UNFINISHED in health["advice"]


def test_a_new_cluster_needs_no_upgrade(t):
    healthy_disk(t)
    c = t.cluster(3)
    equal(level(c), LEVEL, "the level")
    becomes(lambda: advice(c), ("healthy", False), 20, "the health")
    equal(c.cli("upgrade").ok().json[0]["features"], [], "what an upgrade adds")


def test_the_setting_feature_level_is_refused(t):
    node = t.cluster(1, start=False)[1]
    with open(path := f"{t.dir}/replogd.conf", "w") as file:
        file.write("[replogd]\nfeature_level = 16\n")
    for words in (("--feature-level", "16"), ("--config", path)):
        done = t.run(*node.argv(), *words)
        check(done.rc == 2 and "remove it. Only 'replog upgrade'" in done.text, done)
    check(not os.path.exists(f"{node.dir}/wal"), "the member has created a log")


def test_a_restored_or_recovered_cluster_rises_only_with_the_command(t):
    c = t.cluster(1)
    c.cli("backup", path := f"{t.dir}/backup").ok()
    c.stop()
    t.run(t.replog, "recover", c[1].dir).ok()
    other = t.cluster(1, start=False, name="restored")
    t.run(t.replog, "restore", path, "--dir", other[1].dir, "--id", "1").ok()
    for cluster in (c, other):
        cluster.created = True
        install_next(t, cluster).append("k", "v")
        equal(level(cluster), LEVEL, "the level")
        cluster.cli("upgrade").ok()
        equal(level(cluster), LEVEL + 1, "the level after the command")


def test_a_member_that_is_being_filled_keeps_the_level(t):
    """The WALs no longer have the CONFIG of the rise."""
    c = install_next(t, t.cluster(3, SMALL_WAL))
    c.cli("upgrade").ok()
    c[3].stop()
    wait(lambda: c.cli("member", "release", 3).rc == 0, 20, "the release")
    c.cli("log", "create", "a").ok()
    seq = c.status()["last_seq"]

    def has_dropped_the_rise():
        c.cli("--log", "a", "append", "big", "x" * 100_000).ok()
        c.cli("checkpoint").ok()
        return all(m["first_seq"] > seq for m in c.members()["members"][:2])

    wait(has_dropped_the_rise, 40, "the WALs begin after the rise")
    c[3].start()
    c.wait_equal()
    c.cli("verify").ok()
    c[3].stop()
    t.run(t.replog, "recover", c[3].dir).fails("use replog 99.0.0 or later")


def upgrade_on_terminal(c, typed, *options):
    master, terminal = pty.openpty()
    os.write(master, typed)
    process = spawn([c.replog, "-e", c.endpoints, "upgrade", *options], stdin=terminal,
                    stderr=terminal, stdout=subprocess.PIPE)
    out = process.communicate(timeout=30)[0]
    return Result(process.args, process.returncode, out, os.read(master, 65536), 0)


def test_the_command_says_what_becomes_final(t):
    healthy_disk(t)
    c = install_next(t, t.cluster(1, http=True))
    becomes(lambda: advice(c), ("healthy", True), 20, "the health")
    plan = c.cli("upgrade", "--dry-run").ok().json[0]
    equal((plan["previous_level"], plan["feature_level"], plan["features"], plan["dry_run"]),
          (LEVEL, LEVEL + 1, ["test records"], True), "the plan")
    upgrade_on_terminal(c, b"n\n").fails(
        "test records", "before 99.0.0 can no longer run",
        "before 99.0.0 can no longer make a backup", "was not raised")
    shown = t.run(t.replog, "-e", c.endpoints, "status").out.decode()
    check(f"feature level {LEVEL}\n" in shown and UNFINISHED in shown, f"the status: {shown}")
    check(b"is now" in upgrade_on_terminal(c, b"y\n").ok().out, "the confirmed upgrade")
    equal((level(c), metric(c[1], "feature_level")), (LEVEL + 1,) * 2, "the level")
    equal(advice(c), ("healthy", False), "the health after it")
    equal(c.cli("upgrade").ok().json[0],
          {**plan, "previous_level": LEVEL + 1, "features": [], "dry_run": False}, "a repetition")
    check("feature_level_raised" in c[1].log(), "the logged event")


def test_an_interrupted_upgrade_says_so_and_ends_by_itself(t):
    c = install_next(t, t.cluster(3, calm=True))
    leader = c.leader()
    c.wait_equal()
    with paused(c.others(leader)[:1]):
        c.cli("upgrade", at=leader, call_ms=30000).fails("has begun, and cannot be undone")
        equal(level(c), LEVEL, "the level")
    becomes(lambda: level(c), LEVEL + 1, 30, "the level when the member is back")


def test_the_command_names_the_member_that_prevents_it(t):
    c = install_next(t, t.cluster(3, calm=True))
    (absent := c.others(c.leader())[0]).stop()
    wait(lambda: f"member {absent.id} is absent" in c.cli("upgrade", "--dry-run").text, 20,
         "the refusal")
    c.cli("upgrade").fails("FAILED_PRECONDITION", f"member {absent.id} is absent")
    equal(level(c), LEVEL, "the level")
    absent.start()
    c.wait_equal()
    check(b"This is final" in upgrade_on_terminal(c, b"n\n", "--yes").ok().out, "the description")
    equal(level(c), LEVEL + 1, "the level")


def test_a_member_is_joining_until_the_change_has_ended(t):
    c = t.cluster(1)
    join(c, t.node(2))
    leader = Logs(t, c[1])
    command = spawn([t.replog, "-e", c[1].address, "member", "add", "2", "--wait"],
                    stdout=subprocess.DEVNULL)

    def config_with_two_voters():
        status = leader.status()
        return [m.role for m in status.members] == ["voter"] * 2 and status.config_seq

    seq = wait(config_with_two_voters, 20, "member 2 votes", interval=0.001)
    equal(command.wait(20), 0, "the exit status")
    check(f'config_seq={seq} members="1, 2"' in c[1].log(), f"seq {seq} does not end the change")
