"""Runs the commands of a part, each with a time limit, a log and a process group of its own."""

import contextlib
import math
import os
import signal
import subprocess
import threading
import time

from results import FAILED, OK, Result, having, parse

# Where Linux divides the time among sessions, a session has a nice value of its own.
LOWEST_PRIORITY = ["sh", "-c", 'echo 19 2>/dev/null >/proc/self/autogroup; exec nice -n 19 "$@"',
                   "sh"]
BACKGROUND_LIMIT_S = 36000  # a step in the background may get no processor for most of the run
TIMED_OUT = 124  # the exit status of timeout

_running = set()
_lock = threading.Lock()
_has_ended = threading.Event()


class OutOfTime(Exception):
    """The time of the run has ended a step. Its unfinished tests have no result."""


def signal_group(group, number):
    with contextlib.suppress(ProcessLookupError, PermissionError):
        os.killpg(group, number)


def end_all():
    """Ends the running steps, and keeps other threads from starting new ones."""
    _has_ended.set()
    _lock.acquire()
    for process in list(_running):
        signal_group(process.pid, signal.SIGTERM)
        process.wait()  # timeout kills its command after 10 s
        signal_group(process.pid, signal.SIGKILL)


def lines_until_end(log, process):
    """Yields the lines of a growing file. A pipe would stay open while any descendant lives."""
    rest, has_ended = "", False
    while not has_ended:
        time.sleep(0.1)
        has_ended = process.poll() is not None
        *lines, rest = (rest + log.read()).split("\n")
        yield from lines
    if rest:
        yield rest


class Steps:
    """The argument of a part. `tests` are the selected tests; none means all."""

    def __init__(self, part, logs, tests=(), seed=None, in_background=False):
        self.part, self.tests, self.seed = part, list(tests), seed
        self.log_path = os.path.join(logs, f"{part}.log")
        self.in_background = in_background
        self.results = []
        self.held_lines = None  # a list holds the output back
        self.deadline = math.inf  # by time.monotonic
        self.on_result = lambda result: None  # gets the result of each test of a suite at once

    def show(self, line):
        if self.held_lines is None:
            print(line + "\n", end="", flush=True)  # one write, because threads share the output
        else:
            self.held_lines.append(line)

    def is_over(self) -> bool:
        return time.monotonic() >= self.deadline or _has_ended.is_set()

    def run(self, limit_s, argv, on_line=lambda line: None, env=None):
        """Returns the exit status and the lines of a command."""
        if self.in_background:
            limit_s, argv = BACKGROUND_LIMIT_S, [*LOWEST_PRIORITY, *argv]
        if self.is_over():
            raise OutOfTime
        limit_s = min(limit_s, max(self.deadline - time.monotonic(), 0) + 0.5)
        lines = []
        with open(self.log_path, "ab") as out, open(self.log_path, errors="replace") as log:
            log.seek(0, os.SEEK_END)
            with _lock:
                process = subprocess.Popen(["timeout", "-k", "10", str(limit_s), *argv],
                                           stdin=subprocess.DEVNULL, stdout=out, stderr=out,
                                           env={**os.environ, **(env or {})},
                                           start_new_session=True)
                _running.add(process)
            for line in lines_until_end(log, process):
                if not self.is_over():  # tests fail when they are ended
                    lines.append(line)
                    on_line(line)
        signal_group(process.pid, signal.SIGKILL)
        _running.discard(process)
        if self.is_over():
            raise OutOfTime
        return process.returncode, lines

    def fail(self, what, status, lines):
        """Adds a failure of the part as a whole."""
        result = Result(FAILED, self.part, details=lines, seed=self.seed)
        how = "exceeds its time limit" if status == TIMED_OUT else f"ends with status {status}"
        result.text = f"{what} {how}: {result.cause}"
        self.results.append(result)
        self.show("\n    ".join([f"FAILED {what}", *lines[-40:]]))

    def single(self, what, limit_s, argv, on_line=lambda line: None, env=None):
        """Runs a command as one test. Returns true if it passes."""
        status, lines = self.run(limit_s, argv, on_line, env)
        if status == 0:
            self.results.append(Result(OK, self.part))
            self.show(f"ok {what}")
        else:
            self.fail(what, status, lines)
        return status == 0

    def suite(self, limit_s, argv, translate=lambda line: line, env=None, failure_status=1):
        """Runs a command that prints results, perhaps after `translate`, which returns None to
        drop a line. It is a failure if there are none, or if they do not explain the status."""
        results, last_at = [], time.monotonic()

        def on_line(untranslated):
            nonlocal last_at
            if (text := translate(untranslated)) is None:
                return
            self.show(text)
            for line in text.split("\n"):
                if result := parse(self.part, line):
                    result.seed = self.seed
                    result.seconds = result.seconds or time.monotonic() - last_at
                    last_at = time.monotonic()
                    results.append(result)
                    self.results.append(result)
                    self.on_result(result)
                elif results and results[-1].status == FAILED:
                    results[-1].details.append(line)

        status, lines = self.run(limit_s, argv, on_line, env)
        if not results or status != (failure_status if having(FAILED, results) else 0):
            self.fail("the suite", status, lines[-20:])
