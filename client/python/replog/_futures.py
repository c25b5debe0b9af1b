"""The futures of `submit`. They note failures that the program has not received, for the exit."""

import asyncio
import concurrent.futures
import threading
from collections.abc import Callable, Generator
from typing import Any

from ._errors import ConditionFailed, LeaseLost, ReplogError
from ._exit import Loss

MAX_LOGS = 1024
# The constructor of Future is slow. `ThreadFuture` replaces it if it sets only these fields.
KNOWS_FUTURE = vars(concurrent.futures.Future()).keys() == {
    "_condition", "_state", "_result", "_exception", "_waiters", "_done_callbacks"}


def is_loss(error: BaseException | None) -> bool:
    """Returns true if an append has failed for a reason other than its own conditions."""
    return (isinstance(error, ReplogError) and error.outcome != "applied"
            and not isinstance(error, ConditionFailed | LeaseLost))


class Series(Loss):
    """The appends to one log, until the program receives the failure of one.

    That failure stands for all of them, because a loop over futures ends at its first error.
    """

    n_lost = 0
    is_seen = False


class SeriesByLog(dict[str, Series]):
    """The series of the recently used logs."""

    def current(self, log: str) -> Series:
        """Returns the series of a new append."""
        series = self.get(log)
        if series is None or series.is_seen:
            if len(self) >= MAX_LOGS:
                self.clear()
            series = self[log] = Series()
        return series


class Watched:
    """The common part of both futures. A caller that waits gets the result or an interruption."""

    series: Series
    is_overdue = False  # the program has received the timeout of a wait for it
    _is_awaited = _is_counted = _has_failed = False

    def note_failure(self, error: ReplogError) -> None:
        """Notes the error that the future is about to get."""
        self._has_failed = is_loss(error)
        if not self._has_failed:
            self.forget_loss()
        elif not self._is_awaited:
            self.note_loss(error)

    def note_loss(self, cause: object) -> None:
        """Counts the append as lost, unless the program knows about that."""
        series = self.series
        if not (self._is_counted or series.is_seen or self.is_overdue):
            self._is_counted = True
            series.n_lost += 1
            series.note(f"{series.n_lost} appends may be lost ({cause}): check the futures of "
                        "submit")
            if series.is_seen:  # by another thread, meanwhile
                series.forget()

    def forget_loss(self) -> None:
        """Reverts `note_loss` after a late reply."""
        if self._is_counted:
            self._is_counted = False
            self.series.n_lost -= 1
            if not self.series.n_lost:
                self.series.forget()

    def _note_received(self) -> None:
        if self._has_failed:
            self.series.is_seen = True
            self.series.forget()


class _LazyCondition(type(threading.RLock())):  # type: ignore
    """The condition of a future. It is only a lock until a thread waits."""

    _sleepers: tuple[threading.Condition, ...] = ()

    def wait(self, timeout: float | None = None) -> bool:
        condition = threading.Condition(self)
        try:
            self._sleepers += (condition,)
            return condition.wait(timeout)
        finally:
            self._sleepers = tuple(c for c in self._sleepers if c is not condition)

    def notify_all(self) -> None:
        for condition in self._sleepers:
            condition.notify_all()


class ThreadFuture(Watched, concurrent.futures.Future[Any]):
    """The future of the synchronous client. It is running from the start."""

    _result: Any = None

    def __init__(self) -> None:
        if not KNOWS_FUTURE:
            super().__init__()
            self.set_running_or_notify_cancel()
            return
        self._condition: Any = _LazyCondition()
        self._state = "RUNNING"
        self._result = self._exception = None
        self._waiters: list[Any] = []
        self._done_callbacks: list[Any] = []

    def result(self, timeout: float | None = None) -> Any:
        return self._result or self._receive(super().result, timeout)

    def exception(self, timeout: float | None = None) -> Any:
        return None if self._result else self._receive(super().exception, timeout)

    def _receive(self, wait: Callable[[float | None], Any], timeout: float | None) -> Any:
        self._is_awaited = timeout is None
        try:
            return wait(timeout)
        except TimeoutError:
            self.is_overdue = True
            raise
        finally:
            self._note_received()


class LoopFuture(Watched, asyncio.Future[Any]):
    """The future of replog.aio."""

    __slots__ = ("series",)  # most futures then need no dictionary

    def result(self) -> Any:
        if self._has_failed:
            self._note_received()
        return asyncio.Future.result(self)

    def exception(self) -> BaseException | None:
        if self._has_failed:
            self._note_received()
        return asyncio.Future.exception(self)

    def __await__(self) -> Generator[Any, None, Any]:
        self._is_awaited = True
        self._note_received()
        return super().__await__()

    def cancel(self, msg: Any = None) -> bool:
        self._is_awaited = True
        return super().cancel(msg)

    def silence(self) -> None:
        """Keeps asyncio from logging the error, which the program has still not received."""
        if not self.cancelled():
            super().exception()
