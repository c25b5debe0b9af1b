"""Notes how far a program has come in a batch, so that its end finishes no job that has not run."""

import contextlib
import logging
import threading
from collections.abc import Iterator, Sequence

from ._endings import UNUSED
from ._leases import Lease, Slot

_first_guess = threading.Lock()  # stays locked after the warning


def warn_of_guess() -> None:
    """Warns once in a process. It logs, because programs may turn `warnings` into errors."""
    if _first_guess.acquire(blocking=False):
        with contextlib.suppress(Exception):  # of the program's handlers
            logging.getLogger("replog").warning(
                "replog: a loop over batches of jobs lets the library guess which have run, so "
                "jobs may be lost or run again: use the runner, log.run(consumer, handler, "
                "batch=N), or end each job yourself")


class Progress:
    """A job has run if the program has taken it out, and has not broken off at it or before it."""

    def __init__(self, slot: Slot, leases: list[Lease]) -> None:
        self._slot, self._leases = slot, leases
        self.received: set[Lease] = set()
        self._taken: set[Lease] = set()  # the same, since a loop last ended at its first job
        self._rests: list[list[Lease]] = []  # what loops have not passed, the present job last
        self._has_loop = False
        self._newest: Lease | None = None  # of `_taken`, until a loop passes it
        self._is_newest_late = False  # it was taken after a stop

    def take(self, lease: Lease) -> None:
        """Notes that the program receives a job."""
        if not self._taken and self._leases[0] in self.received:
            self._taken.add(self._leases[0])
        if lease not in self._taken:
            self._newest, self._is_newest_late = lease, self._slot.is_stopped
        lease.is_reached = True
        self.received.add(lease)
        self._taken.add(lease)

    def loop(self, leases: Sequence[Lease]) -> Iterator[int]:
        """Yields the indexes of these leases for a loop of the program."""
        if not self._has_loop:
            self._has_loop = True
            for lease in self._leases:
                lease.on_unreached = warn_of_guess
                lease.is_reached = lease in self.received or lease.is_ended
        self._rests.append(rest := list(reversed(leases)))
        try:
            for index, lease in enumerate(leases):
                if lease.left is not UNUSED:
                    self.take(lease)
                    yield index
                if rest.pop() is self._newest:
                    self._newest = None
        finally:
            self._taken.update(self.received.intersection(leases[:len(leases) - len(rest)]))
            if len(rest) == len(leases) and not self._slot.is_stopped:
                self._taken.difference_update(rest)  # as by next(iter(batch)): work may follow
                rest.clear()

    def worked(self, is_explicit: bool, is_stop_seen: bool) -> set[Lease]:
        """Returns the jobs that `done` may finish, or without `is_explicit` the end of a block."""
        if is_stop_seen and not any(self._rests):  # the program may have left a loop over a copy
            return set()
        if not self.received:  # the program discards the batch
            return set() if self._slot.is_stopped else set(self._leases)
        worked = self._taken.difference(*self._rests)
        is_sample = len(self._taken) == 1 and is_explicit and not self._slot.is_stopped
        is_partial = len(self._taken) < len(self._leases) and not is_sample
        return worked - {self._newest} if is_partial or self._is_newest_late else worked
