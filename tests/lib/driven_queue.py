"""Works on the jobs of a shared consumer through a client_driver.Driver."""

import contextlib
import os
import signal
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from bulk_calls import DEFAULT, keys
from client_driver import Driver, for_each_language
from harness import SLOW, Test, becomes, check, equal, wait
from record_options import HOUR_MS, WAIT_MS, appended, put, read

BRIEF_MS = int(500 * SLOW)  # a lease that the test lets pass
RENEWED_MS = int(1500 * SLOW)  # a lease that the client must keep
LEASED, PARKED, DELAYED = ("LEASED", 1), ("PARKED", 1), ("PENDING", 1)


class JobInfo(NamedTuple):
    seq: int
    state: str
    attempts: int
    time_us: int
    worker: bytes
    reason: bytes
    due_us: int
    leased_us: int


class Settings(NamedTuple):
    ordered: int = 0
    lease_ms: int = 30_000
    attempts: int = 5
    time_limit_ms: int = 0
    backoff: str | int = "-"
    dead_letter: str = "-"
    paused: int = 0


class Queue(Driver):
    """A client with a worker of the consumer "w". Results go to the log "out"."""

    def create(self, n_jobs: int, log: str = "q", **settings: object) -> list[int]:
        """Creates the logs, the consumer and jobs, and returns their seqs."""
        for name in dict.fromkeys(("out", log)):
            if name != DEFAULT:
                self.call("create-log", name)
        self.join(log)
        seqs = self.add(n_jobs) if n_jobs else []
        self.call("create-queue", "w", start=seqs[0] if log == DEFAULT else None,
                  **{"lease_ms": HOUR_MS, **settings})
        return seqs

    def join(self, log: str = "q") -> "Queue":
        self.log = log
        self.call("use", log)
        self.new_worker()
        return self

    def new_worker(self) -> None:
        self.call("worker", "w")

    def add(self, n_jobs: int) -> list[int]:
        first = appended(self, *map(put, keys(b"k", n_jobs)))
        return list(range(first, first + n_jobs))

    def take(self, size: int | str = "one", wait_ms: int = WAIT_MS) -> list[tuple[int, int]]:
        """Returns the seq and the attempt of each job."""
        return [(row[0], row[3]) for row in self.rows("take", size, wait_ms)]

    def takes(self, seq: int, attempt: int = 1) -> None:
        equal(self.take(), [(seq, attempt)], "the next job and its attempt")

    def takes_batch(self, seqs: list[int]) -> None:
        equal(self.take(len(seqs)), [(seq, 1) for seq in seqs], "the next batch")

    def jobs(self) -> list[JobInfo]:
        return [JobInfo(*row) for row in self.rows("jobs", "w")]

    def states(self) -> dict[int, tuple[str, int]]:
        """Returns the state and the attempts of each job that has used an attempt."""
        return {job.seq: (job.state, job.attempts) for job in self.jobs() if job.attempts}

    def await_states(self, wanted: dict[int, tuple[str, int]]) -> None:
        becomes(self.states, wanted, 10, "the jobs")

    def await_loss(self, *seqs: int) -> None:
        becomes(lambda: self.value("lost"), seqs, 10, "the jobs that are marked as lost")

    def settings(self) -> Settings:
        return Settings(*self.value("queue", "w")[3:])

    def counts(self) -> tuple[int, int]:
        """Returns the numbers of unfinished jobs that are not parked, and of parked ones."""
        wait(lambda: sum(self.value("queue", "w")[1:3]) == len(self.jobs()), 10,
             "the counts match the list")  # they follow a result with a delay
        waiting, opened, parked = self.value("queue", "w")[:3]
        return waiting + opened, parked

    def records(self, log: str = "out", **options: object) -> list[tuple]:
        self.call("use", log)
        rows = read(self, **options)
        self.call("use", self.log)
        return rows

    def result_keys(self) -> list[bytes]:
        return [row[2] for row in self.records()]

    def refuses(self, why: str, *words: object, **options: object) -> str:
        """Runs a command that must fail with this status or cause, and returns the text."""
        self.send(*words, **options)
        last = self.receive()[1]
        text = " ".join(map(str, last))
        check(last[0] == "error" and why in (last[1], *self.value("cause")),
              f"{words} {options}: {text}, not {why}")
        return text

    def loses(self, *words: object, **options: object) -> None:
        self.refuses("ABORTED", *words, **options)
        equal(self.value("cause") + self.value("outcome"), ("lease-lost", "not-applied"), words)

    def answer(self) -> Any:
        """Returns the data lines of a command that was sent earlier, and must succeed."""
        rows, last = self.receive()
        check(last[0] == "ok", f"the answer is {last}")
        return rows

    @contextlib.contextmanager
    def frozen(self) -> Iterator[None]:
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED)
        try:
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)


Connect = Callable[..., Queue]


def for_each_client(behaviour: Callable[[Test, Connect], None]) -> None:
    for_each_language(behaviour, Queue)
