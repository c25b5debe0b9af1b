"""Tests that fail on purpose, for cluster/test_runner.py. Most would pass a second time."""

import os
import pathlib
import random
import signal
import sys

from harness import Appender, check, check_once, needs, wait


def is_first_run(t):
    """Records the run in the file `runs`, with its first random number."""
    name, runs = os.path.basename(t.dir).removeprefix("sample."), pathlib.Path("runs")
    with runs.open("a") as f:
        print(name, random.random(), file=f)
    return runs.read_text().split().count(name) == 1


def passes(t):
    is_first_run(t)


def skips(t):
    needs(False, "no such tool")


def fails(t):
    is_first_run(t)
    check(os.path.exists("repaired"), "it is out of order")


def late(t):
    is_first = is_first_run(t)
    pathlib.Path(t.dir, "evidence.log").write_text("a stall")
    wait(lambda: not is_first, 0, "an answer")


later = latest = late


def hangs(t):
    is_first_run(t)
    wait(lambda: os.path.exists("repaired"), 200, "a repair")


def late_then_skips(t):
    late(t)
    skips(t)


def member_crashes(t):
    if is_first_run(t):
        node = t.cluster(1)[1]
        node.signal(signal.SIGSEGV)
        node.wait_end()
        wait(node.alive, 0, "an answer")


def member_stops(t):
    if is_first_run(t):
        node = t.cluster(1, extra=["--unknown"], start=False)[1].start()
        node.process.wait()
        wait(node.alive, 0, "an answer")


def command_crashes(t):
    if is_first_run(t):
        t.run("sh", "-c", "kill -ABRT $$")


def crashes_itself(t):
    if is_first_run(t):
        os.abort()


def sanitizer_reports(t):
    pathlib.Path(t.dir, "client.err").write_text("==7==ERROR: AddressSanitizer: heap-overflow\n")
    late(t)


def client_asserts(t):
    t.run(sys.executable, "-c", f"assert not {is_first_run(t)}").ok()


def compare_after(t, change):
    if is_first_run(t):
        c = t.cluster(1)
        appender = Appender(c)
        appender.feed_batches(1)
        acks = appender.finish()
        change(c, appender.sent)
        check_once(c, appender, acks)


def loses(t):
    compare_after(t, lambda c, sent: sent.append("a10\tv10"))


def doubles(t):
    compare_after(t, lambda c, sent: c.append("a9", "v9"))


def changes(t):
    compare_after(t, lambda c, sent: sent.append(sent.pop() + "x"))


def loses_a_key(t):
    compare_after(t, lambda c, sent: c.cli("get", "a10").ok())
