"""Tests that `replog read --consumer` moves its consumer only over records that it has written."""

import os
import signal
import subprocess

from harness import check, equal, spawn

KEYS = {f"k{i}" for i in range(3000)}  # their records are several times what a pipe holds


def prepare(t):
    c = t.cluster(1)
    c.append_lines([f"{key}\t{'v' * 100}" for key in sorted(KEYS)], batch=7)
    return c


def read_command(t, c, name):
    c.cli("consumer", "create", name).ok()
    return [t.replog, "-e", c.endpoints, "read", "--consumer", name]


def check_nothing_skipped(c, name, written):
    """Checks that the whole lines of `written` and the next read together have all records."""
    keys = {line.split(b"\t")[2].decode() for line in written.split(b"\n")[:-1]}
    check(KEYS - keys, f"{name}: the first read was cut short")
    keys |= {record["key"] for record in c.read("--consumer", name)}
    equal(KEYS - keys, set(), f"{name}: the skipped records")


def test_a_failed_write_does_not_move_the_consumer(t):
    c = prepare(t)
    path = os.path.join(t.dir, "out")
    scripts = {"full": 'exec "$@" >/dev/full', "closed": 'exec "$@" >&-',
               "limit": f'trap "" XFSZ; ulimit -f 101; exec "$@" >{path}'}
    for name, script in scripts.items():
        for follow in ([], ["--follow"]):
            consumer = name + str(len(follow))
            with open(path, "w+b") as out:
                got = t.run("sh", "-c", script, "sh", *read_command(t, c, consumer), *follow)
                check(got.rc == 1, got)
                check_nothing_skipped(c, consumer, out.read())


def test_a_closed_pipe_does_not_move_the_consumer(t):
    c = prepare(t)
    read_end, write_end = os.pipe()
    os.close(read_end)
    reader = spawn(read_command(t, c, "c"), stdout=write_end, stderr=subprocess.PIPE)
    os.close(write_end)
    reader.communicate(timeout=60)
    check_nothing_skipped(c, "c", b"")


def test_a_signal_during_a_write_does_not_move_the_consumer_too_far(t):
    c = prepare(t)
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGKILL):
        reader = spawn(read_command(t, c, number.name), stdout=subprocess.PIPE,
                       stderr=subprocess.PIPE, bufsize=0)
        first = reader.stdout.read(1)  # the full pipe now blocks it
        reader.send_signal(number)
        rest, _ = reader.communicate(timeout=60)
        check_nothing_skipped(c, number.name, first + rest)
