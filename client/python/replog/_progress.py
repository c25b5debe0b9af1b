"""Notes how far a program has come in a batch, so that its end finishes no job that has not run."""

from collections.abc import Iterator, Sequence

from ._endings import UNUSED
from ._leases import Lease, Slot


class Progress:
    """The jobs of a batch that the program has taken out, and those that it has gone past."""

    def __init__(self, slot: Slot, leases: list[Lease]) -> None:
        self._slot, self._leases = slot, leases
        self.received: set[Lease] = set()
        self._taken: set[Lease] = set()  # the same, since the last look at only the first job
        self._passed: set[Lease] = set()  # by a loop
        self._skipped: set[Lease] = set()  # a loop has ended at them, or before them
        self._rests: dict[int, list[Lease]] = {}  # of each open loop, with its present job last
        self._has_loop = False
        self._late: Lease | None = None  # the last job that was first received after a stop

    def take(self, lease: Lease) -> None:
        """Notes that the program receives a job."""
        if self._slot.is_stopped and lease not in self.received:
            self._late = lease
        lease.is_reached = True
        self.received.add(lease)
        self._taken.add(lease)

    def loop(self, leases: Sequence[Lease]) -> Iterator[int]:
        """Yields the indexes of these leases for a loop of the program."""
        if not self._has_loop:
            self._has_loop = True
            for lease in self._leases:
                lease.is_reached = lease in self.received or lease.is_ended
        rest = list(reversed(leases))
        self._rests[id(rest)] = rest
        try:
            for index, lease in enumerate(leases):
                if lease.left is not UNUSED:
                    self.take(lease)
                    yield index
                self._passed.add(rest.pop())
            self._passed.update(leases)
        finally:
            if len(rest) < len(leases) or self._slot.is_stopped:
                self._skipped.update(rest)
            else:  # as by next(iter(batch)): the work may still follow
                self._taken.difference_update(rest)
                self._passed.difference_update(rest)
            del self._rests[id(rest)]

    def worked(self, is_explicit: bool, is_stop_seen: bool) -> set[Lease]:
        """Returns the jobs that `done` may finish, or without `is_explicit` the end of a block."""
        leases, skipped = self._leases, self._skipped.union(*self._rests.values())
        if is_stop_seen and not skipped:  # the program may have left a loop over a copy
            return set()
        if (is_explicit and not (self._has_loop or self._slot.is_stopped)
                and self.received <= {leases[0]}):
            return set(self.received or leases)
        worked = set(self._passed)
        for lease, following in zip(leases, leases[1:] + leases[-1:]):
            if lease not in self.received or following not in self._taken or lease is self._late:
                break
            worked.add(lease)
        return worked - skipped
