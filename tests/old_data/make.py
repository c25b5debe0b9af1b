#!/usr/bin/python3 -B
"""Makes the files of this folder with the programs of the releases: make.py NAME...

A NAME is a release, such as 0_6; a release and the level at which its cluster is held, such as
0_7-level12; or 0_7-frames. No program of this build takes part. README.md describes the files."""

import json
import pathlib
import shutil
import signal
import sys
import tempfile
import time

TESTS = pathlib.Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / folder) for folder in ("lib", "kafka", "releases")]

import archives  # noqa: E402
import harness  # noqa: E402
import old_data  # noqa: E402
import test_damaged_frames as frames  # noqa: E402
import zstd_versions as zstd  # noqa: E402
from content import WRITER, Content, options_of  # noqa: E402
from harness import checkpoint_of, equal, free_port, wait  # noqa: E402
from http_port import scrape  # noqa: E402
from jobs import HOUR_MS, Jobs  # noqa: E402
from kafka_clusters import add_port, connect  # noqa: E402
from kafka_codecs import LZ4  # noqa: E402
from kafka_transactions import Producer  # noqa: E402
from kafka_wire import numbered  # noqa: E402
from named_logs import Logs  # noqa: E402
from users import add_user  # noqa: E402
from versions import PROGRAMS, RELEASES, lines_of, release  # noqa: E402

FIRST_PORT = 17000


def start(t, old, number, options):
    """Starts three members of a release. Each `number` has ports of its own."""
    c = old_data.members(t, [FIRST_PORT + 10 * number + i for i in (1, 2, 3)], options)
    for node in c.nodes:
        node.program, node.http_port = old.replogd, free_port()
        if old.has_topics:
            add_port(node)
    c.created = old.is_0_1  # it forms by itself
    c.start().ready()
    return c


def await_rest(c):
    """Waits until no checkpoint, which would save the stores, is due."""
    def is_at_rest():
        seq = c.status()["last_seq"]
        time.sleep(3)
        return seq == c.status()["last_seq"]

    checkpoint_of(c, c.status()["last_seq"])
    wait(is_at_rest, 30, "the log ends")


def add_unapplied(old, c):
    """Appends records whose effect on the store differs between levels. Returns the first seq."""
    def run(line):
        c.cli(*line.split()).ok()

    seq = c.append("recent", "value")["first_seq"]
    if old.level >= 2:
        old.python(WRITER, c.endpoints, "recent")
        run("consumer create recent")
        c.read("--consumer", "recent", "--to", c.status()["last_seq"] - 5)
    if old.level >= 4:
        run("log create recent")
        run("--log recent append lasting v")
        run("--log recent consumer create reader")
    if old.level >= 6:
        logs = Logs(c.test, c.leader())
        jobs = Jobs(logs, "", "recent-jobs", logs.put("", b"", b"job")).create(lease_ms=HOUR_MS)
        logs.put("", b"", b"result", job=jobs.lease(jobs.one()))
    if old.level >= 9:
        run("--log recent append --ttl 1d brief v")
        run("--log recent append --time 2100-01-01T00:00:00Z early v")
        run("--log recent append --delay 2d later v")
    if old.has_topics:
        k = connect(c).create("news", segment_ms=HOUR_MS)
        k.write("news", numbered(20, size=900), codec=LZ4)
    if old.has_transactions:
        Producer(k, "recent").init().write("news", "a=1").commit().write("news", "a=2").abort()
    if old.name == "0_7" and old.has_transactions:  # its limits permit no large value
        k.create("limit", max_message_bytes=10 << 20)
    if old.has_users:
        add_user(c, "bob", "changed")
    return seq


def make_cluster(t, old, is_held):
    """Leaves three directories, a backup and perhaps an archive. Returns their content."""
    number = 20 + old.level if is_held else list(RELEASES).index(old.name)
    c = start(t, old, number, [*options_of(old), *["--feature-level", str(old.level)] * is_held])
    content = Content(old, c)
    await_rest(c)
    unapplied_seq = add_unapplied(old, c)
    c.wait_equal()
    c[3].kill()  # its store lacks those records
    c.ready()
    status = c.wait_equal(without=[c[3]])
    equal(scrape(c[1]).get("replog_feature_level", 1), old.level, "the level")
    wait(lambda: c.member(1)["applied_seq"] >= status["last_seq"], 20, "the store catches up")
    first_seq = content.log[0]["seq"]
    expected = {
        "level": old.level, "ports": [node.port for node in c.nodes],
        "unapplied_seq": unapplied_seq,
        "log": c.read("--markers", "--from", first_seq),
        "state": {"keys": {**content.store, "recent": "value"},
                  **old_data.state_of(c, c[1], old.level)},
        "jobs": {log: [job.SerializeToString().hex() for job in jobs]
                 for log, jobs in content.jobs.items()},
        "timer_seq": content.timer_seq}
    if old.has_topics:
        expected["kafka"] = old_data.topics_of(c, list(connect(c).topics()), old.level)
        expected["producer"] = content.topics.producer
    if not old.is_0_1:
        c.cli("backup", f"{t.dir}/backup").ok()
    if content.has_archive:
        archives.await_backup(c)
    c[2].kill()
    equal(c[1].stop(), 0, "the exit status of member 1")  # it saves its store
    return expected


def make_logs(t, old):
    """Leaves a log of replog/wal.h for each sync mode. Returns what the release reads there."""
    program, printed = old.compile(PROGRAMS / "log.c", "replog-wal"), []
    pathlib.Path(t.dir, "logs").mkdir()
    for mode in range(3):
        log = f"{t.dir}/logs/{mode}"
        equal(t.run(program, log, mode).rc, -signal.SIGKILL, "the end of the writer")
        printed.append(lines_of(t.run(program, shutil.copytree(log, f"{t.dir}/copy{mode}"))))
    return printed


def make_frames(t, old):
    """Leaves the members of test_damaged_frames.py, whose libraries disagree about three frames."""
    c = start(t, old, 19, [])
    frames.restart(c, (zstd.OLD, zstd.NEW, zstd.NEW), old)
    c.ready()
    records = frames.write_frames(c)
    for node in c.nodes:
        node.kill()
    return {"ports": [node.port for node in c.nodes], "records": old_data.as_json(records)}


def make(name):
    directory = pathlib.Path(tempfile.mkdtemp(prefix=f"replog-{name}-", dir="/var/tmp"))
    harness.seed_choices(name)
    t = harness.Test("", str(directory))
    release_name, _, kind = name.partition("-")
    old = release(t, release_name)
    t.replog, t.replogd = old.replog, old.replogd
    try:
        if kind == "frames":
            expected = make_frames(t, old)
        elif kind:
            old.level = int(kind.removeprefix("level"))
            expected = make_cluster(t, old, is_held=True)
        else:
            expected = {**make_cluster(t, old, is_held=False), "logs": make_logs(t, old)}
    finally:
        t.finish()
    (directory / "expected.json").write_text(json.dumps({**expected, "time_s": int(time.time())}))
    parts = [part for part in ("expected.json", "n1", "n2", "n3", "backup", "archive", "logs")
             if (directory / part).exists()]
    t.run("tar", "--sparse", "--hole-detection=raw", "--owner=0", "--group=0", "--numeric-owner",
          "--sort=name", "-I", "xz --lzma2=preset=6,dict=32M", "-C", directory,
          "-cf", old_data.FOLDER / f"{name}.tar.xz", *parts, timeout=300).ok()
    shutil.rmtree(directory)


if __name__ == "__main__":
    if len(sys.argv) < 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    for argument in sys.argv[1:]:
        make(argument)
