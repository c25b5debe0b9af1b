"""Tests that a directory keeps the rule of its release for retain_bytes together with retain_ms."""

import json
import pathlib
import signal
import time

import pytest

from harness import SLOW, checkpoint_of, equal, wait
from http_port import fetch
from log_events import check_unlogged
from versions import current, install, release, upgrade_all

pytestmark = pytest.mark.long  # these tests build older releases
SEGMENTS = ["--segment-bytes", "64K"]
LIMITS = [*SEGMENTS, "--retain-bytes", "64K", "--retain-ms", "86400000"]
WARNING = "retention_rule_kept"


def fill(c):
    """Appends young records, far beyond the size limit."""
    c.cli("append", "--file", "-", "--batch", 20, stdin=(b"v" * 1000 + b"\n") * 600).ok()


def upgrade_with(c, options):
    c[1].extra = options
    upgrade_all(c)


def check_kept(c):
    checkpoint_of(c, c.append("", "more")["last_seq"])
    time.sleep(2.5 * SLOW)  # a leader applies the limits once a second
    status = c.status()
    equal((status["first_seq"], status["truncation"]["drop_upto"]), (1, 0), "the truncation")


def check_dropped(c):
    wait(lambda: c.status()["first_seq"] > 1, 20, "records are dropped")


def shown_rule(node):
    return json.loads(fetch(node, "/status.json"))["retain_beyond"]


def reload(node, path, settings):
    before = node.log().count("settings_reloaded")
    path.write_text(f"[replogd]\n{settings}\n")
    node.signal(signal.SIGHUP)
    wait(lambda: node.log().count("settings_reloaded") > before, 20, "the reload")


def test_the_rule_of_0_1_outlasts_upgrade_and_restarts(t):
    c = release(t, "0_1").cluster(3, LIMITS)
    fill(c)
    upgrade_all(c)
    check_kept(c)
    for node in c.nodes:
        node.kill()
    c.start().ready()
    check_kept(c)
    for node in c.nodes:
        equal(node.log().count(WARNING), 2, f"warnings of member {node.id} after two starts")


def test_the_operator_chooses_the_rule(t):
    c, path = release(t, "0_1").cluster(1, LIMITS), pathlib.Path(t.dir, "replogd.conf")
    fill(c)
    upgrade_with(c, SEGMENTS)  # the limits may be missing at the first start
    path.write_text("[replogd]\n")
    install(c[1], current(t), [*LIMITS, "--config", str(path)])
    check_kept(c)
    equal(shown_rule(c[1]), "both", "the rule in /status.json")
    reload(c[1], path, "retain_beyond = both")
    check_kept(c)
    reload(c[1], path, "retain_beyond = either")
    check_dropped(c)
    equal(shown_rule(c[1]), "either", "the rule in /status.json")
    equal(c[1].log().count(WARNING), 1, "warnings")


def test_the_rule_of_0_1_drops_records_beyond_both_limits(t):
    c = release(t, "0_1").cluster(1, SEGMENTS)
    fill(c)
    upgrade_with(c, [*SEGMENTS, "--retain-bytes", "64K", "--retain-ms", "1s"])
    check_dropped(c)


def test_later_directories_drop_beyond_either_limit(t):
    held = [*SEGMENTS, "--feature-level", "1"]  # the level must not decide
    upgraded = release(t, "0_1").cluster(1, SEGMENTS)
    install(upgraded[1], release(t, "0_3"), held)
    for c in (upgraded, release(t, "0_3").cluster(1, held), current(t).cluster(1, SEGMENTS)):
        fill(c)
        upgrade_with(c, LIMITS)
        check_dropped(c)
        check_unlogged([c[1]], WARNING)
