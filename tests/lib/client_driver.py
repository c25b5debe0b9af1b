"""Controls a client library through its driver: see tests/conformance/README.md."""

import functools
import os
import queue
import re
import subprocess
import threading

import node_client
import python_client
from harness import PATIENCE, SLOW, Failure, check, equal, spawn

LANGUAGES = ("c", "python", "aio", "node")
TIMEOUT_S = 15 * PATIENCE * SLOW


def encode(value):
    if isinstance(value, tuple):
        return ":".join(map(encode, value))
    return f"x{value.hex()}" if isinstance(value, bytes) else str(value)


def decode(word):
    if re.fullmatch("x[0-9a-f]*", word) and len(word) % 2:
        return bytes.fromhex(word[1:])
    return int(word) if word.isdigit() else word


def settings(options):
    return [f"{name}={encode(value)}" for name, value in options.items() if value is not None]


class Driver:
    """One client. Keys and values are bytes, and items of an append are tuples."""

    def __init__(self, t, language, endpoints, **options):
        self.language = language
        if language == "c":
            argv = [os.path.join(os.path.dirname(t.replog), "..", "tests", "conformance_driver")]
        else:
            argv = {"node": node_client.driver, "python": python_client.driver,
                    "aio": python_client.aio_driver}[language](t)
        options.setdefault("timeout_ms", int(TIMEOUT_S * 1000))
        with open(os.path.join(t.dir, "driver.err"), "ab") as errors:
            self.process = spawn([*argv, endpoints, *settings(options)], stdin=subprocess.PIPE,
                                 stdout=subprocess.PIPE, stderr=errors, encoding="utf-8")
        self.lines = queue.Queue()
        threading.Thread(target=self.collect, daemon=True).start()

    def collect(self):
        for line in self.process.stdout:
            self.lines.put(tuple(map(decode, line.split())))
        self.lines.put(())

    def send(self, *words, **options):
        print(*map(encode, words), *settings(options), file=self.process.stdin, flush=True)

    def receive(self):
        """Returns the data lines of the next answer, and its last line."""
        data = []
        while True:
            try:
                line = self.lines.get(timeout=2 * TIMEOUT_S)
            except queue.Empty:
                raise Failure("the driver does not answer") from None
            check(line, "the driver has ended")
            if line[0] in ("ok", "error"):
                return data, line
            data.append(line)

    def call(self, *words, **options):
        """Runs a command that must succeed. Returns its data lines, and the words after "ok"."""
        self.send(*words, **options)
        data, last = self.receive()
        check(last[0] == "ok", f"{words[0]}: {' '.join(map(str, last))}")
        return data, last[1:]

    def value(self, *words):
        return self.call(*words)[1]

    def rows(self, *words):
        return [line[1:] for line in self.call(*words)[0]]

    def status(self, *words):
        """Runs a command, and returns the name of its status."""
        self.send(*words)
        _, last = self.receive()
        return "OK" if last[0] == "ok" else last[1]

    def results(self):
        """Returns (first_seq, last_seq) or (status, outcome, actual_seq) for each append."""
        return [row[:3] for row in self.rows("results")]

    def append(self, *items):
        self.call("submit", *items)
        return self.results()[0]

    def close(self):
        self.process.stdin.close()
        equal(self.process.wait(TIMEOUT_S), 0, "exit status of the driver")


def for_each_language(behaviour, kind=Driver):
    """Defines the tests. `behaviour` receives the Test, and a function that opens a client."""
    for language in LANGUAGES:
        def test(t, language=language):
            behaviour(t, functools.partial(kind, t, language))
        test.__module__ = behaviour.__module__
        test.pytestmark = getattr(behaviour, "pytestmark", [])
        behaviour.__globals__[f"test_{behaviour.__name__}_in_{language}"] = test
