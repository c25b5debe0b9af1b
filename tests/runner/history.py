"""Records the last result of each test outside the checkout, so that all clones share it."""

import dataclasses
import functools
import sqlite3
import subprocess
import threading
import time

from npm import CACHE
from results import FAILED, FLAKY, OK, Result

PATH = CACHE / "results.sqlite"


@dataclasses.dataclass
class Entry:
    status: str = ""  # of the last run; empty: it has never run
    revision: str = ""
    at: float = 0
    seconds: float = 0  # of the last pass; a test that fails or is skipped ends at any time
    cpu_s: float = 0  # likewise; 0: its suite does not measure that


def git(*arguments: str) -> str:
    """Returns the output, which is empty after an error, or without git."""
    try:
        done = subprocess.run(["git", *arguments], capture_output=True, text=True, check=False)
    except FileNotFoundError:
        return ""
    return done.stdout.strip() if done.returncode == 0 else ""


def commit_of(revision: str) -> str:
    return git("rev-parse", "--verify", "--end-of-options", f"{revision}^{{commit}}")


@functools.cache
def head() -> str:
    return commit_of("HEAD")


@functools.cache
def includes(revision: str, commit: str) -> bool:
    return revision == commit or git("merge-base", revision, commit) == commit


def has_passed_since(entry: Entry, commit: str) -> bool:
    """A pass on another branch, or on a later commit than HEAD, does not count."""
    return (entry.status in (OK, FLAKY) and includes(entry.revision, commit)
            and includes(head(), entry.revision))


def key_of(part: str, test: str) -> str:
    """A test keeps its history when it moves between the short run and the long one."""
    return f"{part.removesuffix('-long')}:{test}"


class History:
    """Thread-safe. Each result is a transaction, so it outlasts an interruption."""

    def __init__(self) -> None:
        PATH.parent.mkdir(parents=True, exist_ok=True)
        self.revision, self.lock = head(), threading.Lock()
        self.db = sqlite3.connect(PATH, timeout=60, isolation_level=None, check_same_thread=False)
        self.db.execute("PRAGMA synchronous = OFF")  # a sync would delay those of the tests
        self.db.execute("CREATE TABLE IF NOT EXISTS results "
                        "(test PRIMARY KEY, status, revision, at, seconds, cpu_s)")

    def entry(self, part: str, test: str) -> Entry:
        with self.lock:
            row = self.db.execute("SELECT * FROM results WHERE test = ?",
                                  [key_of(part, test)]).fetchone()
        return Entry(*row[1:]) if row else Entry()

    def record(self, result: Result) -> None:
        last = self.entry(result.part, result.test)
        if (last.status == FAILED and last.revision != self.revision
                and includes(last.revision, self.revision)):
            return  # older code does not clear a failure
        times = result if result.status in (OK, FLAKY) else last
        self.write(result.part, result.test,
                   Entry(result.status, self.revision, time.time(), times.seconds, times.cpu_s))

    def write(self, part: str, test: str, entry: Entry) -> None:
        with self.lock:
            self.db.execute("REPLACE INTO results VALUES (?, ?, ?, ?, ?, ?)",
                            [key_of(part, test), *dataclasses.astuple(entry)])
