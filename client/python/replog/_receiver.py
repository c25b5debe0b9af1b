"""Receives the replies of a Read or a Scan, with a time limit for each of them."""

import queue
import threading
from collections.abc import Callable
from time import monotonic

from ._errors import REFUSALS, ReplogError, closed_error
from ._members import Call, Members, backoff_s


class Receiver:
    """A call that continues at another member after a failure."""

    def __init__(self, members: Members, method: str, is_endless: bool = False) -> None:
        self.failure: ReplogError | None = None  # of the last attempt, until a reply arrives
        self.ended = False
        self._members, self._method, self._is_endless = members, method, is_endless
        self._call: Call | None = None
        self._results: queue.SimpleQueue[bytes | ReplogError | None] = queue.SimpleQueue()
        self._is_fetching = False
        self._failures = 0
        self._retry_at = 0.0

    def receive(self, request: Callable[[], bytes], deadline: float) -> bytes | None:
        """Returns the next reply, or None at the deadline and at the end.

        `request` returns the request of each attempt, or raises ReplogError if none is possible.
        """
        while not self.ended:
            if self._members.closed.wait(min(self._retry_at, deadline) - monotonic()):
                raise closed_error()
            if self._retry_at > deadline:
                return None
            self._call = self._call or self._members.start(self._method, iter([request()]), True)
            if not self._is_fetching:
                # gRPC has no timeout for a single reply.
                self._is_fetching = True
                threading.Thread(target=self._fetch, args=[self._call], daemon=True).start()
            try:
                result = self._results.get(timeout=max(0, deadline - monotonic()))
            except queue.Empty:
                return None
            self._is_fetching = False
            if isinstance(result, bytes):
                self.failure, self._failures = None, 0
                return result
            self._call_ended(result)
        return None

    def overdue(self, timeout_s: float) -> ReplogError:
        """Returns the error for a reply that has not arrived in time."""
        text = f"no reply to {self._method} within {timeout_s:g} s"
        if not self.failure:
            return ReplogError("DEADLINE_EXCEEDED", text)
        return ReplogError("DATA_LOSS" if self.failure.status == "DATA_LOSS" else "UNAVAILABLE",
                           f"{text}; last failure: {self.failure.text}")

    def close(self) -> None:
        """Cancels the call."""
        self.ended = True
        if call := self._call:
            call.cancel()

    def _fetch(self, call: Call) -> None:
        try:
            self._results.put(call.receive())
        except ReplogError as error:
            self._results.put(error)

    def _call_ended(self, failure: ReplogError | None) -> None:
        self._call, self.failure = None, failure
        self._failures += 1
        self._retry_at = monotonic() + backoff_s(self._failures)
        if failure and failure.status in REFUSALS:
            raise failure
        if not failure and not self._is_endless:
            self.ended = True
