"""The unanswered appends: their limits, their deadlines, and the delivery of their results."""

import os
import threading
import weakref
from collections import deque
from concurrent.futures import Future
from dataclasses import dataclass, field
from math import inf
from time import monotonic

from . import replog_pb2 as pb
from ._errors import Outcome, ReplogError, closed_error
from ._fork import inherited_error
from ._types import Appended


@dataclass(eq=False)
class Append:
    """An append, from `submit` until it no longer has to be sent."""

    request: pb.AppendRequest
    size_bytes: int
    timeout_s: float
    deadline: float
    is_patient: bool  # the timeout starts again whenever an earlier append is answered
    future: Future[Appended] = field(default_factory=Future)
    in_flight: bool = False  # sent on the current call
    in_doubt: bool = False  # an earlier call may have appended it
    reported: bool = False

    @property
    def outcome(self) -> Outcome:
        """The outcome if the append fails now."""
        return "unknown" if self.in_flight or self.in_doubt else "not-applied"


class Window:
    """A queue of appends. Its thread completes their futures, so that callbacks hold no lock.

    An append that may be in the log stays in the queue after its deadline, because the numbers of
    later appends depend on it. The lock of `changed` guards all fields.
    """

    def __init__(self, limit: int, limit_bytes: int) -> None:
        self.changed = threading.Condition()
        self.appends: deque[Append] = deque()
        self.last_failure: ReplogError | None = None
        self.answered = -inf  # the time of the last reply
        self.closed = False
        self._limit, self._free_bytes = limit, limit_bytes
        self._results: list[tuple[Future[Appended], Appended | ReplogError]] = []
        self._incomplete: set[Future[Appended]] = set()
        self._next_deadline = inf
        self._thread = threading.Thread(target=self._deliver, name="replog-results", daemon=True)
        self._thread.start()
        _windows.add(self)

    def add(self, request: pb.AppendRequest, timeout_s: float,
            is_patient: bool) -> Future[Appended]:
        """Waits for space, except in a callback, and queues an append."""
        append = Append(request, request.ByteSize(), timeout_s, monotonic() + timeout_s, is_patient)
        append.future.set_running_or_notify_cancel()

        def fits() -> bool:
            return not self.appends or (
                len(self.appends) < self._limit and append.size_bytes <= self._free_bytes)

        with self.changed:
            left_s = 0 if self._in_callback() else timeout_s
            while not self.changed.wait_for(fits, left_s):
                left_s = self.answered + timeout_s - monotonic()
                if not is_patient or left_s <= 0 or self._in_callback():
                    raise ReplogError("RESOURCE_EXHAUSTED", self.explain_locked(
                        f"window is full with {len(self.appends)} unanswered appends: try later"))
            if self.closed:
                raise closed_error()
            self.appends.append(append)
            self._incomplete.add(append.future)
            self._free_bytes -= append.size_bytes
            self._next_deadline = min(self._next_deadline, append.deadline)
            self.changed.notify_all()
        return append.future

    def flush(self, timeout_s: float, is_patient: bool) -> None:
        """Waits until the present appends are complete, and their callbacks have returned."""
        with self.changed:
            present = set(self._incomplete)
            left_s = timeout_s
            while not self.changed.wait_for(lambda: present.isdisjoint(self._incomplete), left_s):
                left_s = self.answered + timeout_s - monotonic()
                is_queued = any(a.future in present for a in self.appends)
                if not (is_patient and is_queued and left_s > 0):
                    raise ReplogError("DEADLINE_EXCEEDED", self.explain_locked(
                        f"appends are not complete after {timeout_s:g} s, and continue"), "unknown")

    def close(self) -> None:
        """Fails all appends, and waits for their callbacks."""
        with self.changed:
            self.closed = True
            self.fail_locked(list(self.appends), closed_error())
            self.changed.notify_all()
        self._thread.join()

    def check_may_wait(self, function: str) -> None:
        """Raises an error instead of a deadlock in a callback."""
        if self._in_callback():
            raise ReplogError("FAILED_PRECONDITION",
                              f"{function} waits, and must not be called in a callback")

    def explain_locked(self, text: str) -> str:
        """Adds the probable cause to the text of a timeout."""
        return f"{text}; last failure: {self.last_failure.text}" if self.last_failure else text

    def finish_locked(self, append: Append, result: Appended | ReplogError) -> None:
        """Removes an append, and reports its result unless its deadline has passed."""
        self.appends.remove(append)
        self._free_bytes += append.size_bytes
        self._report_locked(append, result)

    def fail_locked(self, appends: list[Append], error: ReplogError) -> None:
        """Finishes appends with copies of an error, each with its own outcome."""
        for append in appends:
            self.finish_locked(append, type(error)(error.status, error.text, append.outcome))

    def abandon(self) -> None:
        """Fails the futures in a forked child, in which no thread would complete them."""
        while self._incomplete:
            future = self._incomplete.pop()
            # Drops the callbacks of the parent, and a lock that one of its threads may hold.
            Future.__init__(future)
            future.set_exception(inherited_error("unknown"))

    def _in_callback(self) -> bool:
        return threading.current_thread() is self._thread

    def _report_locked(self, append: Append, result: Appended | ReplogError) -> None:
        if not append.reported:
            append.reported = True
            self._results.append((append.future, result))
        self.changed.notify_all()

    def expire_locked(self) -> None:
        """Reports overdue appends, and removes those that cannot be in the log."""
        now = monotonic()
        is_full = self.last_failure and self.last_failure.status == "RESOURCE_EXHAUSTED"
        for append in self.appends:
            if append.is_patient and not append.reported:
                append.deadline = max(append.deadline, self.answered + append.timeout_s)
        for append in [a for a in self.appends if a.deadline <= now]:
            text = self.explain_locked(f"append was not answered within {append.timeout_s:g} s")
            if append.outcome == "unknown":
                self._report_locked(append, ReplogError("DEADLINE_EXCEEDED", text, "unknown"))
            else:
                self.finish_locked(append, ReplogError(
                    "RESOURCE_EXHAUSTED" if is_full else "DEADLINE_EXCEEDED", text))
        self._next_deadline = min((a.deadline for a in self.appends if not a.reported), default=inf)

    def _deliver(self) -> None:
        while results := self._wait_for_results():
            for future, result in results:
                if isinstance(result, ReplogError):
                    future.set_exception(result)
                else:
                    future.set_result(result)
            with self.changed:
                self._incomplete.difference_update(future for future, _ in results)
                self.changed.notify_all()

    def _wait_for_results(self) -> list[tuple[Future[Appended], Appended | ReplogError]]:
        with self.changed:
            while True:
                if monotonic() >= self._next_deadline:
                    self.expire_locked()
                if self._results or self.closed:
                    results, self._results = self._results, []
                    return results
                self.changed.wait(min(self._next_deadline - monotonic(), 3600))


_windows: weakref.WeakSet[Window] = weakref.WeakSet()


def _abandon_all() -> None:
    for window in list(_windows):
        window.abandon()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_abandon_all)
