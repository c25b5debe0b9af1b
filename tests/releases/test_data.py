"""Tests that the directories, backups and logs of a release open whole."""

import os
import shutil
import signal

from content import SMALL_SEGMENTS, Content, check_acknowledged, goes_on, options_of
from harness import Appender, Loss, equal, sound, wait
from operations import restored
from versions import PROGRAMS, current, for_releases, install, lines_of, missing


def upgrade(t, old, c):
    """Starts the stopped members with this version."""
    for node in c.nodes:
        reports = [t.run(v.replog, "--json", "wal", "verify", node.dir).ok().json
                   for v in (old, current(t))]
        equal(missing(*reports), [], f"wal verify of member {node.id}")
        install(node, current(t))
    c.ready()


@for_releases()
def a_stopped_member_of(t, old):
    c = old.cluster(1, SMALL_SEGMENTS, old.has_topics)
    content = Content(old, c)
    c.stop()
    upgrade(t, old, c)
    content.check_cluster(c)


@for_releases(min_level=4)
def data_without_named_logs_of(t, old):
    old.level = 3
    a_stopped_member_of(t, old)
    backups_by_the_command_line_of(t, old)


@for_releases(min_level=9)
def this_version_fires_the_timers_of(t, old):
    c = old.cluster(1)
    for line in ("log create a", "--log a append --ttl 2s brief 1",
                 "--log a append --delay 2s --header h=v later 2"):
        old.client_of(c).cli(*line.split()).ok()
    c[1].kill()
    upgrade(t, old, c)
    wait(lambda: not c.cli("--log", "a", "timer", "list").ok().json, 20, "they fire", 0.2, Loss)
    equal([(r["op"], r["key"], "headers" in r) for r in c.read("--log", "a")],
          [("PUT", "brief", False), ("DELETE", "brief", False), ("PUT", "later", True)], "the log")


@for_releases()
def members_killed_under_load_of(t, old):
    c = old.cluster(3, options_of(old), old.has_topics)
    content = Content(old, c)
    load = Appender(old.client_of(c), prefix="load", whole_batches=not old.is_0_1)
    with load.feeding():
        goes_on(load)
        for node in c.nodes:
            node.signal(signal.SIGKILL)
    load.process.kill()
    load.process.wait()
    for node in c.nodes:
        node.wait_end()
    upgrade(t, old, c)
    check_acknowledged(c, load)
    content.check_cluster(c, load.prefix)


@for_releases(min_level=2)
def backups_by_the_command_line_of(t, old):
    c = old.cluster(1, SMALL_SEGMENTS, old.has_topics)
    content = Content(old, c)
    before, after = (os.path.join(t.dir, f"{name}.backup") for name in ("before", "after"))
    old.client_of(c).cli("backup", before).ok()
    install(c[1], current(t))
    c.ready()
    c.cli("append", "--if-absent", "key0", "rejected").fails("ABORTED")
    old.client_of(c).cli("backup", after).ok()
    for path in (before, after):
        t.run(t.replog, "backup", "verify", path).ok()
        content.check_data(restored(t, path, f"restored-{os.path.basename(path)}")[0])


@for_releases(min_level=2, is_long=True)
def a_new_cluster_is_backed_up_by(t, old):
    c = current(t).cluster(1, SMALL_SEGMENTS, old.has_topics)
    path = os.path.join(t.dir, "backup")
    content = Content(old, c)
    old.client_of(c).cli("backup", path).ok()
    t.run(old.replog, "backup", "verify", path).ok()
    content.check_data(restored(t, path, "restored")[0])


@for_releases()
def a_log_without_a_cluster_of(t, old):
    programs = [v.compile(PROGRAMS / "log.c", "replog-wal") for v in (old, current(t))]

    def crash(program, log, mode):
        equal(t.run(program, log, mode).rc, -signal.SIGKILL, "the end of the writer")

    for mode in range(3):
        logs = [os.path.join(t.dir, f"{name}{mode}") for name in ("old", "new")]
        crash(programs[0], logs[0], mode)
        shutil.copytree(*logs)
        for _ in ("as the release has left it", "continued by each version"):
            wanted, got = (lines_of(t.run(*pair)) for pair in zip(programs, logs))
            sound(len(wanted) > 100, f"the log has records: {wanted}")
            equal(got, wanted, f"the log with sync mode {mode}")
            for program, log in zip(programs, logs):
                crash(program, log, mode)
