"""Tests rises of the feature level: by a first use while a member is absent, and on command."""

import os
import pty
import subprocess

from harness import Result, becomes, check, equal, spawn, wait
from http_port import metric
from kafka_clusters import connect, kafka_cluster
from kafka_wire import Record
from named_logs import SMALL_WAL, Logs
from operations import LAST_LEVEL, LEVEL, change, join, restored

FIRST_USES = {"log create a": 5, "--log a consumer create w --shared": 6,
              "--log a consumer set w --backoff 1s": 8, "--log a append --header a=b k v": 9}


def level(c):
    return c.status(at=c.leader())["feature_level"]


def use_features(c):
    for line, needed in FIRST_USES.items():
        c.cli(*line.split()).ok()
        equal(level(c), needed, f"the level after {line}")


def check_returns(c, node):
    node.start()
    c.wait_equal()
    c.cli("verify").ok()
    check("peer_message_rejected" not in node.log(), "the member has rejected the rise")


def test_first_uses_need_no_absent_member(t):
    c = kafka_cluster(t, 3)
    (absent := c.leader()).kill()
    for node in c.others(absent):
        node.kill()
        node.start()
    equal(level(c), LEVEL, "the level of a new cluster")
    use_features(c)
    k = connect(c).create("topic")
    equal(level(c), 14, "the level after the first topic")
    c.cli("--log", "a", "append", "--ttl", "1h", "k", "v").ok()
    k.write("topic", [Record(b"k", b"v", offset=0)])
    c.cli("upgrade").ok()
    equal(level(c), LAST_LEVEL, "the level after the command")
    check_returns(c, absent)
    logs = "".join(node.log() for node in c.nodes)
    check("feature_level_raised" in logs and "members_changed" not in logs, "the logged events")


def test_a_released_member_returns_to_a_higher_level(t):
    c = t.cluster(3, SMALL_WAL)
    c[3].stop()
    wait(lambda: c.cli("member", "release", 3).rc == 0, 20, "the release")
    use_features(c)
    seq = c.status()["last_seq"]

    def has_dropped_the_rise():
        c.cli("--log", "a", "append", "big", "x" * 100_000).ok()
        c.cli("checkpoint").ok()
        return all(m["first_seq"] > seq for m in c.members()["members"][:2])

    wait(has_dropped_the_rise, 40, "the WALs begin after the rise")
    check_returns(c, c[3])
    c.stop()
    t.run(t.replog, "recover", c[3].dir).ok()
    c[3].start()
    equal((level(c), c.cli("--log", "a", "get", "k").ok().json[0]["value"]), (9, "v"), "its data")


def grow_and_use_without(t, c, absent):
    for node_id in (4, 5):
        join(c, t.node(node_id))
    change(c, "add", 4)
    change(c, "add", 5, "--wait")
    becomes(lambda: {m["role"] for m in c.members()["members"]}, {"voter"}, 20, "three voters")
    c.nodes[absent].kill()
    equal(level(c), LEVEL, "the level of the new cluster")
    use_features(c)
    check_returns(c, c.nodes[absent])


def test_a_restored_cluster_needs_no_absent_member(t):
    t.cluster(1).cli("backup", path := f"{t.dir}/backup").ok()
    grow_and_use_without(t, restored(t, path, "restored")[0], 0)


def test_a_recovered_cluster_needs_no_absent_member(t):
    c = t.cluster(1)
    c.stop()
    t.run(t.replog, "recover", c[1].dir).ok()
    c.start().ready()
    grow_and_use_without(t, c, 2)


def upgrade_on_terminal(c, typed, *options):
    master, terminal = pty.openpty()
    os.write(master, typed)
    process = spawn([c.replog, "-e", c.endpoints, "upgrade", *options], stdin=terminal,
                    stderr=terminal, stdout=subprocess.PIPE)
    out = process.communicate(timeout=30)[0]
    return Result(process.args, process.returncode, out, os.read(master, 65536), 0)


def test_the_command_says_what_becomes_final(t):
    c = t.cluster(1, http=True)
    plan = c.cli("upgrade", "--dry-run").ok().json[0]
    equal((plan["previous_level"], plan["feature_level"], len(plan["features"]), plan["dry_run"]),
          (LEVEL, LAST_LEVEL, LAST_LEVEL - LEVEL, True), "the plan")
    upgrade_on_terminal(c, b"n\n").fails(
        "shared consumers", f"before {plan['member_version']} can no longer run",
        f"before {plan['backup_version']} can no longer make a backup", "was not raised")
    check(b"feature level %d\n" % LEVEL in t.run(t.replog, "-e", c.endpoints, "status").out,
          "the status shows the old level")
    check(b"is now" in upgrade_on_terminal(c, b"y\n").ok().out, "the confirmed upgrade")
    equal((level(c), metric(c[1], "feature_level")), (LAST_LEVEL,) * 2, "the level")
    equal(c.cli("upgrade").ok().json[0],
          {**plan, "previous_level": LAST_LEVEL, "features": [], "dry_run": False,
           "begins_packing": False}, "a repetition")


def test_the_command_names_the_member_that_prevents_it(t):
    c = t.cluster(3, start=False)
    c[3].extra = ["--feature-level", str(LEVEL)]
    c.start().ready()
    c.cli("upgrade").fails("FAILED_PRECONDITION", "member 3 does not support", "feature_level")
    c[3].stop()
    c.cli("upgrade", "--dry-run").fails("FAILED_PRECONDITION", "member 3 is absent")
    equal(level(c), LEVEL, "the level")
    c[3].extra = []
    c[3].start()
    check(b"This is final" in upgrade_on_terminal(c, b"n\n", "--yes").ok().out, "the description")
    equal(level(c), LAST_LEVEL, "the level")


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
