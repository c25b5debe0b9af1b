"""Gathers records into batches. aio.py has the other subclass of the base.

The program only adds a record to a list, in one step that no signal interrupts. The worker of the
window turns these lists into appends, and runs the callbacks.
"""

import contextlib
import sys
import threading
from asyncio import CancelledError
from collections import OrderedDict, deque
from collections.abc import Callable
from dataclasses import dataclass
from inspect import iscoroutine
from itertools import takewhile
from time import monotonic
from typing import Any, NamedTuple, Self

from ._batch import MAX_BATCH_BYTES, MAX_KEY_BYTES, MAX_VALUE_BYTES, check_record, plain_options
from ._checks import check_named, checked_number, checked_s, checked_size, shown, to_bytes
from ._errors import ReplogError, closed_error, copy_of
from ._exit import Loss, is_failing_exit, report_losses, warn, watch_thread
from ._extras import Duration, Extras, Headers, checked_extras
from ._fork import Owner, inherited_error
from ._futures import is_loss
from ._io import SIGNAL_S, Latch, Work, run
from ._members import Members
from ._records import encode_records
from ._types import Appended
from ._window import Append, Window

Data = bytes | bytearray | memoryview | str | None
OnDone = Callable[[ReplogError | None, int], object]

RECORD_BYTES = 64  # counted for each record; this also keeps a batch below 65,535 of them
HEADER_BYTES = 192  # at most, for the other fields of a request


class _Record(NamedTuple):
    items: tuple[bytes, bytes | None, OnDone | None]
    size_bytes: int


@dataclass
class _Gathered:
    """A batch that is no append yet."""

    items: list[Any]  # the key, the value and the callback of each record, in turn
    start: int
    limit: int  # a further record must end at this place or before it


class _Submitted(NamedTuple):
    append: Append
    callbacks: list[OnDone | None]
    end: int


class _Failures:
    """The failures that the program has not received. Reports them if their producer is dropped."""

    def __init__(self, owner: Owner, name: str) -> None:
        self._owner, self._name = owner, name
        self._error: ReplogError | None = None  # of the first record without a callback
        self._exception: BaseException | None = None  # the first one of a callback
        self._n_records = self._n_exceptions = 0
        self.needs_warning = False
        self.loss = Loss()

    def add_records(self, error: ReplogError, n_records: int, is_known: bool) -> None:
        self._error = self._error or copy_of(error, error.outcome)
        self._n_records += n_records
        if error.outcome == "unknown":
            self._error.outcome = "unknown"
        if not is_known:
            self.loss.note(self._text())

    def add_exceptions(self, exceptions: list[BaseException]) -> None:
        self._exception = self._exception or exceptions[0]
        self._n_exceptions += len(exceptions)
        self.loss.note(self._text())

    def _text(self) -> str:
        parts = []
        if self._error:
            parts.append(f"{self._n_records} records have failed, the first with "
                         f"{self._error.status}: {self._error.text}")
        if self._n_exceptions:
            parts.append(f"on_done has failed for {self._n_exceptions} records, the first with "
                         f"{self._exception!r}")
        return f"{self._name}: {'; '.join(parts)}"

    def as_exception(self) -> BaseException:
        if not self._error:
            assert self._exception is not None
            if isinstance(self._exception, CancelledError):  # it would end a task silently
                wrapper = RuntimeError(self._text())
                wrapper.__cause__ = self._exception
                return wrapper
            with contextlib.suppress(AttributeError):  # a frozen dataclass takes no note
                self._exception.add_note(self._text())
            return self._exception
        error = type(self._error)(self._error.status, self._text(), self._error.outcome,
                                  self._error.cause)
        error.failed_records, error.__cause__ = self._n_records, self._exception
        return error

    def warn(self) -> None:
        if self.needs_warning and not self._owner.is_other():
            self.needs_warning = False
            _warn(self._text())

    __del__ = warn


def _warn(text: str) -> None:
    warn(f"{text}; close the producer to receive its errors")


class BaseProducer:
    """The state and the protocol of a producer. The lock of the window guards its fields.

    A place in the stream, such as `_taken`, is the size of all records before it.
    """

    def __init__(self, members: Members, window: Window, log: str, max_bytes: int, batch_bytes: int,
                 timeout_s: float, in_callback: Callable[[], bool],
                 after_send: Work | None) -> None:
        self._members, self._window, self._changed = members, window, window.changed
        self._log, self._name = log, f"producer of log {log}" if log else "producer"
        self._max_bytes = checked_number("max_bytes", max_bytes, 1)
        self._batch_bytes = checked_size("batch_bytes", batch_bytes, MAX_BATCH_BYTES) - HEADER_BYTES
        self._timeout_s = checked_s(timeout_s)
        self._in_callback, self._after_send = in_callback, after_send
        self._waiting: OrderedDict[Latch, _Record] = OrderedDict()  # for space
        self._gathered: deque[_Gathered] = deque()
        self._submitted: deque[_Submitted] = deque()
        self._items: list[Any] = []  # of the last gathered batch
        self._open_until = 0  # up to this place, a record joins `_items` without further checks
        self._taken = 0
        self._hurried = 0  # a flush waits for the records before this place
        self._answered = 0
        self._completed = 0  # also the callbacks have returned
        self._warned = 0  # stderr has reported that the records before this place may be lost
        self._unanswered = Loss()  # of those records, until each has its result
        self._overdue = 0  # the program has received the timeout of a flush up to this place
        self._failures: _Failures | None = None
        self._is_closed = False

    def _offer(self, key: Any, value: Any, on_done: OnDone | None,
               extras: Extras | None) -> _Record | None:
        """Checks a record, and adds it to the open batch. Otherwise returns it, for `_send`."""
        if type(key) is not bytes:
            key = b"" if key is None else to_bytes(key, "key")
        if type(value) is not bytes and value is not None:
            value = to_bytes(value, "value")
        if value is None or (size_bytes := len(key) + len(value)) > MAX_KEY_BYTES:
            takes_large = bool(self._log) and not (extras and extras.ttl_ms)
            size_bytes = check_record(key, value, takes_large)
        if extras is not None and extras.size_bytes:
            check_named(self._log, "a producer with headers, event_time_ms or ttl")
            key, value = extras.encode(key, value), None
            size_bytes = max(size_bytes + extras.size_bytes, len(key))
        if on_done is not None and not callable(on_done):
            raise TypeError(f"on_done is {shown(on_done)}: pass a function of (error, seq)")
        if self._members.owner.is_inherited:
            raise inherited_error()
        with self._changed:
            end = self._taken + size_bytes + RECORD_BYTES
            if end <= self._open_until and size_bytes <= MAX_VALUE_BYTES:
                # See BaseReader._take.
                self._taken = end; self._items += key, value, on_done  # noqa: E702
                return None
        return _Record((key, value, on_done), size_bytes + RECORD_BYTES)

    async def _send(self, record: _Record) -> None:
        self._members.check()
        in_callback, taken = self._in_callback(), self._members.io.latch()
        try:
            with self._changed:
                self._raise_failures_locked()
                if (self._waiting and not in_callback) or not self._take_locked(record):
                    self._open_until, self._waiting[taken] = 0, record
            began = monotonic()
            while taken in self._waiting and not (in_callback or self._has_ended()):
                left_s = max(began, self._window.last_held()) + self._timeout_s - monotonic()
                if left_s <= 0:
                    break
                await taken.wait(min(left_s, SIGNAL_S))
        finally:
            with self._changed:
                is_left_out = self._waiting.pop(taken, None)
                # A smaller record may fit now, or a KeyboardInterrupt has ended `_take_locked`.
                self._window.post_locked(self._advance)
        if is_left_out:
            raise self._refusal()
        if self._after_send and not in_callback:
            await self._after_send()

    def _has_ended(self) -> bool:
        return self._is_closed or self._window.closed

    def _refusal(self) -> ReplogError:
        if self._window.closed:
            return closed_error()
        if self._is_closed:
            return ReplogError("FAILED_PRECONDITION", f"{self._name} is closed: open another one")
        return ReplogError("RESOURCE_EXHAUSTED", self._window.explain(
            f"{self._name} is full with {self._taken - self._answered} bytes without a result, "
            f"limit {self._max_bytes}: try later, or raise max_bytes"))

    def _take_locked(self, record: _Record) -> bool:
        """Adds a record to the last batch or to a new one. Returns false if it may not."""
        items, size_bytes = record
        gathered = self._gathered
        batch = _Gathered([], 0, 0)
        is_alone = size_bytes - RECORD_BYTES > MAX_VALUE_BYTES  # its log may refuse the batch
        # No call follows until the record is taken, and so no signal handler runs.
        end, limit = self._taken + size_bytes, self._answered + self._max_bytes
        if self._is_closed or self._window.closed or (end > limit and self._taken > self._answered):
            return False
        self._open_until = 0
        if not gathered or is_alone or end > gathered[-1].limit:
            batch.start, self._items = self._taken, batch.items
            batch.limit = 0 if is_alone else self._taken + self._batch_bytes
            gathered += (batch,)
        self._taken = end
        self._items += items
        if not (self._waiting or self._failures):
            batch_end = gathered[-1].limit
            self._open_until = limit if limit < batch_end else batch_end
        self._window.post_locked(self._advance)
        return True

    def _raise_failures_locked(self) -> None:
        if failures := self._failures:
            exception = failures.as_exception()
            self._failures, failures.needs_warning = None, False
            failures.loss.forget()
            watch_thread()
            raise exception

    def _advance(self) -> None:
        """Submits the batches that are due, and reports results. Runs in the window's worker."""
        with self._changed:
            n_answered = sum(1 for _ in takewhile(lambda s: s.append.result, self._submitted))
            is_due = n_answered or not self._submitted
            while self._gathered and (is_due or len(self._gathered) > 1
                                      or self._gathered[0].start < self._hurried):
                self._submit_locked()
        for _ in range(n_answered):
            self._complete(self._submitted[0])
        with self._changed:
            while self._waiting and self._take_first_waiting_locked():
                pass
            if self._has_ended():
                for taken in self._waiting:
                    taken.set()

    def _take_first_waiting_locked(self) -> bool:
        taken, record = next(iter(self._waiting.items()))
        if not self._take_locked(record):
            return False
        del self._waiting[taken]
        taken.set()
        return True

    def _submit_locked(self) -> None:
        items = self._gathered.popleft().items
        end = self._gathered[0].start if self._gathered else self._taken
        if not self._gathered:
            self._open_until, self._items = 0, []
        append = Append(plain_options(self._log), encode_records(zip(items[::3], items[1::3])),
                        self._timeout_s, False, None, self._advance)
        self._submitted.append(_Submitted(append, items[2::3], end))
        self._window.add_locked(append)

    def _complete(self, batch: _Submitted) -> None:
        result = batch.append.result
        self._answered = batch.end
        exceptions = _call_back(batch.callbacks, result)
        with self._changed:
            if isinstance(result, ReplogError) and (n_silent := batch.callbacks.count(None)):
                self._failures_locked(batch.end > self._warned).add_records(
                    result, n_silent, batch.end <= self._overdue)
            if exceptions:
                self._failures_locked(True).add_exceptions(exceptions)
            self._completed = self._submitted.popleft().end
            if self._completed >= self._warned:
                self._unanswered.forget()
            self._changed.notify_all()

    def _failures_locked(self, needs_warning: bool) -> _Failures:
        self._open_until = 0
        self._failures = self._failures or _Failures(self._members.owner, self._name)
        self._failures.needs_warning |= needs_warning
        return self._failures

    def _hurry(self) -> int:
        """Has all records submitted, and returns their end."""
        with self._changed:
            self._window.post_locked(self._advance)
            self._hurried = self._taken
            return self._taken

    async def _wait_for(self, end: int, began: float, timeout_s: float, is_patient: bool) -> None:
        await self._window.wait(
            lambda: self._completed >= end, began, timeout_s,
            lambda: is_patient and any(not s.append.result for s in self._submitted))

    async def _flush(self, timeout: float | None, may_raise: bool = True) -> None:
        self._check_may_wait()
        end = self._hurry()
        if timeout is not None:
            timeout_s = checked_s(timeout)
            try:
                await self._wait_for(end, monotonic(), timeout_s, False)
            except ReplogError:
                self._overdue = end
                raise
        with self._changed:
            while self._completed < end:  # each batch has a deadline
                await self._changed.wait(SIGNAL_S)
            if may_raise:
                self._raise_failures_locked()

    def _check_may_wait(self) -> None:
        self._members.check()
        if self._in_callback():
            raise ReplogError("FAILED_PRECONDITION",
                              "flush and close wait, and must not be called in a callback")

    async def _close(self, exception_type: type[BaseException] | None) -> None:
        """Hides no failure of a `with` block, and delays no Ctrl-C or cancellation."""
        if self._members.owner.is_other() or sys.is_finalizing():
            return
        self._check_may_wait()
        with self._changed:
            self._is_closed, self._open_until = True, 0
        self._hurry()
        if exception_type is None or issubclass(exception_type, Exception):
            await self._flush(None, may_raise=exception_type is None)
            if exception_type and is_loss(sys.exception()) and (failures := self._failures):
                failures.loss.forget()  # the error of the block stands for them
        elif issubclass(exception_type, SystemExit):
            is_failing = is_failing_exit(sys.exception())
            await self._flush(None, may_raise=not is_failing)
            if is_failing:
                report_losses()
        elif issubclass(exception_type, GeneratorExit) and not threading.current_thread().daemon:
            # The collector ignores errors, and may run in a daemon thread that the flush needs.
            await self._flush(None, may_raise=False)

    def _warn(self) -> None:
        """Reports on stderr, once, the failures and the records without a result."""
        with self._changed:
            known = max(self._warned, self._answered)
            n_records = (sum(len(s.callbacks) for s in self._submitted if s.end > known)
                         + sum(len(g.items) // 3 for g in self._gathered if self._taken > known))
            self._warned, failures = self._taken, self._failures
            if n_records and self._taken > self._overdue:
                self._unanswered.note(f"{self._name}: {n_records} records have no result")
        if failures:
            failures.warn()
        if n_records:
            _warn(f"{self._name}: {n_records} records may be lost at the end of the program "
                  f"({self._window.explain('no reply has arrived')})")


def _call_back(callbacks: list[OnDone | None],
               result: Appended | ReplogError | None) -> list[BaseException]:
    """Runs the callbacks of a batch, and returns their exceptions."""
    exceptions = []
    error, first_seq = (None, result.first_seq) if isinstance(result, Appended) else (result, 0)
    for seq, on_done in enumerate(callbacks, first_seq):
        if on_done is not None:
            try:
                returned = on_done(error, 0 if error else seq)
                if returned is not None and iscoroutine(returned):
                    returned.close()
                    raise TypeError("on_done is async, and has not run: pass a plain function")
            except BaseException as exception:
                exceptions.append(exception)
    return exceptions


class Producer(BaseProducer):
    """Appends a stream of records in batches, each once and in order. From `Log.producer`.

    Threads may share it. It continues after a failed batch. The next `send`, `flush` or `close`
    raises the failure of records without a callback, or the exception of a callback, once.
    """

    # Keyword-only options would make each call slower.
    def send(self, key: Data, value: Data, on_done: OnDone | None = None,
             headers: Headers | None = None, event_time_ms: int | None = None,
             ttl: Duration | None = None) -> None:
        """Takes a record, and waits only while the producer is full.

        The key None is no key, and the value None deletes the key. `on_done(error, seq)` receives
        None and the seq, or a ReplogError and 0. Callbacks run in the order of the records on a
        thread of the client, and must not block. They may call `send`, which then does not wait.
        `put` describes the options.

        If it raises an error, it has not taken the record: "INVALID_ARGUMENT" if that exceeds a
        limit, "RESOURCE_EXHAUSTED" if the producer stayed full, or an earlier failure. A value from
        1 MiB to 10 MiB is sent alone, and fails later if it exceeds the limit of its named log.
        """
        extras = (None if headers is None and event_time_ms is None and ttl is None
                  else checked_extras(headers, event_time_ms, ttl))
        if record := self._offer(key, value, on_done, extras):
            run(self._send(record))

    def flush(self, *, timeout: float | None = None) -> None:
        """Waits for the results and the callbacks of all earlier records.

        Raises "DEADLINE_EXCEEDED" after a given timeout, and the records continue.
        """
        run(self._flush(timeout))

    def close(self) -> None:
        """Refuses further records, and calls `flush`."""
        run(self._close(None))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, exception_type: type[BaseException] | None, *details: object) -> None:
        run(self._close(exception_type))
