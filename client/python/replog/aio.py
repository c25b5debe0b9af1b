"""The client for asyncio. Its methods are those of `replog.Client`, which documents them.

    async with replog.aio.Client("127.0.0.1:7401,127.0.0.1:7402") as client:
        await client.append(replog.put("greeting", "hello"))
"""

import asyncio
import sys
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping, Sequence
from math import inf
from time import monotonic
from typing import Self, TypeVar

from ._batch import Ack, Condition, Write
from ._checks import checked_name, checked_number, checked_real, checked_size, checked_topic
from ._copies import copies_conditions, copies_record
from ._core import Core
from ._endings import INTERRUPTED, RELEASE, raised
from ._errors import ALL_PARTITIONS
from ._extras import Duration, Headers, checked_extras
from ._leases import MAX_JOBS
from ._loop import Loop
from ._producer import BaseProducer, Data, OnDone
from ._reader import BaseReader, BaseScan
from ._runner import GRACE_S, Runner
from ._settings import Settings
from ._tls import Tls
from ._types import (Appended, Consumer, JobInfo, LogInfo, Pair, Pairs, Position, Record, Session,
                     Timer, Truncation)
from ._worker import BaseJob, BaseJobBatch, BaseWorker

__all__ = ["Client", "Job", "JobBatch", "Log", "Producer", "Reader", "Scan", "Topic", "Worker"]

_Batch = TypeVar("_Batch")
_TURN_S = 0.005  # a task that only sends lets the event loop run at this interval


class _Batches(AsyncIterator[_Batch]):
    """Stays usable after an error or a cancellation, which would end a generator."""

    def __init__(self, take: Callable[[], Awaitable[_Batch | None]]) -> None:
        self._take = take

    async def __anext__(self) -> _Batch:
        if batch := await self._take():
            return batch
        raise StopAsyncIteration


class Producer(BaseProducer):
    """Is like `replog.Producer`. Tasks may share it, and its callbacks run on the event loop."""

    _turn_at = 0.0

    @copies_record
    async def send(self, key: Data, value: Data, on_done: OnDone | None = None,
                   headers: Headers | None = None, event_time_ms: int | None = None,
                   ttl: Duration | None = None) -> None:
        """Takes a record, and waits only while the producer is full. `on_done` is not async.

        If it is cancelled, it may have taken the record, which then gets its result as usual.
        """
        extras = (None if headers is None and event_time_ms is None and ttl is None
                  else checked_extras(headers, event_time_ms, ttl))
        if record := self._offer(key, value, on_done, extras):
            await self._send(record)
        if monotonic() > self._turn_at:
            await asyncio.sleep(0)
            self._turn_at = monotonic() + _TURN_S

    async def flush(self, *, timeout: float | None = None) -> None:
        """Waits for the results and the callbacks of all earlier records."""
        await self._flush(timeout)

    async def close(self) -> None:
        """Refuses further records, and calls `flush`."""
        await self._close(None)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, exception_type: type[BaseException] | None, *details: object) -> None:
        await self._close(exception_type)


class Reader(BaseReader):
    """Is like `replog.Reader`, for one task at a time. Other tasks may call `commit` and `close`.

    A cancelled wait loses no record: the next one returns it.
    """

    async def poll(self, timeout: float) -> Record | None:
        """Returns the next record, or None after `timeout` seconds and at the end of the read."""
        deadline = monotonic() + checked_real("timeout", timeout)
        return self._take() if self._has_next() or await self._fill(deadline) else None

    async def poll_batch(self, max_records: int, timeout: float) -> list[Record]:
        """Returns the next list of `batches`, or [] after `timeout` seconds and at the end."""
        checked_number("max_records", max_records, 1)
        deadline = monotonic() + checked_real("timeout", timeout)
        return self._take_batch(max_records) if await self._fill(deadline) else []

    def batches(self, max_records: int = 1000) -> AsyncIterator[list[Record]]:
        """Iterates over lists of the records that have arrived. Waits only for the first one."""
        checked_number("max_records", max_records, 1)
        return _Batches(lambda: self._next_batch(max_records))

    async def _next_batch(self, max_records: int) -> list[Record] | None:
        if await self._fill(inf):
            return self._take_batch(max_records)
        await self.close()
        return None

    async def flush(self, *, timeout: float | None = None) -> None:
        """Waits until the position of the last `commit` is stored, or raises ReplogError."""
        await self._flush(timeout)

    async def close(self) -> None:
        """Ends the read, and sends the committed position. Raises ReplogError if that fails."""
        await self._close()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Record:
        if self._has_next() or await self._fill(inf):
            return self._take()
        await self.close()
        raise StopAsyncIteration

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()


class Scan(BaseScan):
    """Is like `replog.Scan`, for one task at a time. A cancelled wait loses no pair."""

    async def close(self) -> None:
        """Ends the scan. Only needed if it was not read to its end."""
        self._close()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Pair:
        if await self._fill():
            return self._take()
        raise StopAsyncIteration

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()


class Job(BaseJob):
    """Is like `replog.Job`. Its lease is renewed only while the event loop runs."""

    @copies_conditions
    async def done(self, *writes: Write, log: "Log | None" = None,
                   conditions: Sequence[Condition] = (),
                   timeout: float | None = None) -> Appended | None:
        """Finishes the job, and appends its results exactly once in the same atomic step.

        If it is cancelled, the outcome is unknown.
        """
        return await self._done(writes, log, conditions, timeout)

    async def release(self, delay: Duration | None = None, *, timeout: float | None = None) -> None:
        """Reports a failure: the job returns after a delay, or is parked."""
        await self._release(RELEASE, delay, timeout)

    async def fail(self, reason: str | BaseException, delay: Duration | None = None, *,
                   retry: bool = True, timeout: float | None = None) -> None:
        """Is `release` with a reason, which is cut to 256 bytes. `retry` False parks the job."""
        await self._fail(reason, delay, retry, timeout)

    async def give_back(self, delay: Duration | None = None, *,
                        timeout: float | None = None) -> None:
        """Returns the job without using an attempt, unless its consumer has only one."""
        await self._release(INTERRUPTED, delay, timeout)

    async def __aenter__(self) -> Self:
        return self._enter()

    async def __aexit__(self, exception_type: type[BaseException] | None, *details: object) -> None:
        await self._leave(self._ending(raised(exception_type, details)))


class JobBatch(BaseJobBatch[Job]):
    """Is like `replog.JobBatch`."""

    async def done(self, jobs: Iterable[Job] | None = None, *,
                   timeout: float | None = None) -> None:
        """Finishes the listed jobs in one call, which leases the next batch if none stays open."""
        await self._done(jobs, timeout)

    async def release(self, delay: Duration | None = None, *, timeout: float | None = None) -> None:
        """Is `Job.release` for all jobs that have not ended singly."""
        await self._release(RELEASE, delay, timeout)

    async def fail(self, reason: str | BaseException, delay: Duration | None = None, *,
                   retry: bool = True, timeout: float | None = None) -> None:
        """Is `Job.fail` for all jobs that have not ended singly."""
        await self._fail(reason, delay, retry, timeout)

    async def give_back(self, delay: Duration | None = None, *,
                        timeout: float | None = None) -> None:
        """Is `Job.give_back` for all jobs that have not ended singly."""
        await self._release(INTERRUPTED, delay, timeout)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, exception_type: type[BaseException] | None, *details: object) -> None:
        await self._leave(raised(exception_type, details))


class Worker(BaseWorker):
    """Is like `replog.Worker`, for one task at a time. A cancelled wait keeps no job."""

    async def poll(self, timeout: float) -> Job | None:
        """Returns the next job, or None after `timeout` seconds and once the worker is stopped."""
        leases = await self._next(1, timeout)
        return Job(self, leases[0]) if leases else None

    async def poll_batch(self, max_jobs: int, timeout: float) -> JobBatch | None:
        """Is `poll` for the next batch of `batches`."""
        leases = await self._next(max_jobs, timeout)
        return JobBatch([Job(self, lease) for lease in leases]) if leases else None

    def batches(self, max_jobs: int) -> AsyncIterator[JobBatch]:
        """Iterates over batches of up to `max_jobs` jobs, at most 256. Waits only for the first."""
        checked_size("max_jobs", max_jobs, MAX_JOBS)
        batches: _Batches[JobBatch] = _Batches(lambda: self.poll_batch(max_jobs, inf))
        return batches if self._is_entered else self._each(batches)

    async def _each(self, items: AsyncIterator[_Batch]) -> AsyncIterator[_Batch]:
        """Closes the worker after a loop, whose exception does not reach a generator."""
        self._is_entered = self._slot.is_in_loop = True
        task = asyncio.current_task()
        try:
            async for item in items:
                yield item
        finally:
            is_cancelled = task and task.cancelling()
            await self._close(asyncio.CancelledError() if is_cancelled else GeneratorExit())

    async def close(self) -> None:
        """Stops the worker, releases an unfinished job, and returns one that was taken ahead."""
        await self._close(sys.exception())

    def __aiter__(self) -> AsyncIterator[Job]:
        return self if self._is_entered else self._each(self)

    async def __anext__(self) -> Job:
        if job := await self.poll(inf):
            return job
        raise StopAsyncIteration

    async def __aenter__(self) -> Self:
        self._is_entered = True
        return self

    async def __aexit__(self, exception_type: type[BaseException] | None = None,
                        *details: object) -> None:
        await self._close(raised(exception_type, details))


class Log:
    """Is like `replog.Log`."""

    def __init__(self, core: Core, name: str) -> None:
        self._core: Core = core
        self._log_name = name

    @copies_conditions
    async def append(self, *writes: Write, conditions: Sequence[Condition] = (),
                     ack: Ack = "quorum", timeout: float | None = None) -> Appended:
        """Appends one atomic batch, and waits until it is durable.

        If it is cancelled, the outcome is unknown: the batch enters the log once, or not at all.
        """
        return await (await self.submit(*writes, conditions=conditions, ack=ack, timeout=timeout))

    @copies_conditions
    async def submit(self, *writes: Write, conditions: Sequence[Condition] = (),
                     ack: Ack = "quorum", timeout: float | None = None,
                     large_values: bool = False) -> asyncio.Future[Appended]:
        """Begins an `append`, and waits only for space in the window.

        Batches enter the log in the order of the calls. Cancelling the future does not stop one.
        """
        future: asyncio.Future[Appended]
        future, rest = self._core.submit(self._log_name, writes, conditions, ack, timeout)
        if rest:
            await rest
        return future

    def producer(self, *, max_bytes: int = 16 << 20, batch_bytes: int = 256 << 10,
                 timeout: float = 120, large_values: bool = False) -> Producer:
        """Returns a `Producer` for a stream of records, without a call to the cluster."""
        return self._core.producer(Producer, self._log_name, max_bytes, batch_bytes, timeout)

    async def flush(self, *, timeout: float | None = None) -> None:
        """Waits until all earlier appends have succeeded or failed."""
        await self._core.flush(timeout)

    async def get(self, key: bytes | str, *, stale: bool = False,
                  timeout: float | None = None) -> Pair | None:
        """Returns the value of a key with its seq, or None if the key does not exist."""
        return await self._core.get(self._log_name, key, stale, timeout)

    async def get_many(self, keys: Iterable[bytes | str], *, stale: bool = False,
                       timeout: float | None = None) -> Pairs:
        """Returns the result of `get` for each key of a named log, all as of one seq."""
        return await self._core.get_many(self._log_name, keys, stale, timeout)

    async def scan(self, prefix: bytes | str = b"", *, from_key: bytes | str = b"",
                   to_key: bytes | str = b"", limit: int | None = None, reverse: bool = False,
                   stale: bool = False, timeout: float | None = None) -> Scan:
        """Returns the pairs whose keys begin with `prefix`, in the order of the keys."""
        return await self._core.scan(Scan, self._log_name, prefix, from_key, to_key, limit,
                                     reverse, stale, timeout)

    async def read(self, start: int | Position = 0, *, consumer: str | None = None,
                   since_us: int = 0, from_end: bool = False, to_seq: int = 0,
                   prefix: bytes | str = b"", count: int | None = None, follow: bool = False,
                   from_offset: int | None = None, kept: bool | None = None,
                   timeout: float | None = None) -> Reader:
        """Returns a reader of the log. With `from_end`, it gets all records after this call."""
        return await self._core.read(Reader, self._log_name, start, consumer, since_us, from_end,
                                     to_seq, prefix, count, follow, from_offset, kept, timeout)

    async def create_consumer(self, name: str, *, next_seq: int = 0, hold: bool = False,
                              hold_limit_bytes: int = 0, shared: bool = False,
                              ordered: bool = False, lease_ms: int = 0, attempts: int = 0,
                              time_limit: Duration | None = None, backoff: Sequence[Duration] = (),
                              dead_letter: "str | Log | None" = None,
                              timeout: float | None = None) -> Consumer:
        """Creates a `Consumer`, or returns the existing one unchanged."""
        return await self._core.create_consumer(
            self._log_name, name, next_seq, hold, hold_limit_bytes, shared, ordered,
            Settings(lease_ms, attempts, time_limit, backoff, dead_letter), timeout)

    async def set_consumer(self, name: str, *, lease_ms: int | None = None,
                           attempts: int | None = None, time_limit: Duration | None = None,
                           backoff: Sequence[Duration] | None = None,
                           dead_letter: "str | Log | None" = None,
                           timeout: float | None = None) -> Consumer:
        """Changes a shared consumer of a named log, and keeps its jobs."""
        settings = Settings(lease_ms, attempts, time_limit, backoff, dead_letter)
        return await self._core.set_consumer(self._log_name, name, settings, timeout)

    async def pause_consumer(self, name: str, *, timeout: float | None = None) -> Consumer:
        """Lets a shared consumer of a named log lease no further jobs. Running ones continue."""
        return await self._core.set_consumer(self._log_name, name, Settings(paused=True), timeout)

    async def resume_consumer(self, name: str, *, timeout: float | None = None) -> Consumer:
        """Ends the effect of `pause_consumer`."""
        return await self._core.set_consumer(self._log_name, name, Settings(paused=False), timeout)

    async def commit_position(self, name: str, position: int | Position, *, seek: bool = False,
                              timeout: float | None = None) -> Consumer:
        """Moves a consumer to its first unprocessed seq; backwards only with `seek`."""
        return await self._core.commit_position(self._log_name, name, position, seek, timeout)

    async def list_consumers(self, *, timeout: float | None = None) -> list[Consumer]:
        """Returns all consumers in the order of their names."""
        return await self._core.list_consumers(self._log_name, timeout)

    async def delete_consumer(self, name: str, *, timeout: float | None = None) -> None:
        """Deletes a consumer, so that it no longer holds back truncation."""
        await self._core.delete_consumer(self._log_name, name, timeout)

    def work(self, name: str) -> Worker:
        """Returns a `Worker` for a shared consumer, without a call to the cluster."""
        return Worker(self._core, self._log_name, name)

    async def run(self, name: str, handler: Callable[[Job], Awaitable[object]], *,
                  concurrency: int = 1, batch: int = 1, grace: Duration = GRACE_S,
                  stop: asyncio.Event | None = None, signals: bool = True) -> None:
        """Calls `handler` in a task for each job of a shared consumer, until a stop.

        A handler is cancelled when its lease is lost, and after `grace`. Cancelling this call
        gives the running jobs back at once.
        """
        runner = Runner(self._core, self._log_name, name, Job, handler, concurrency, batch, grace,
                        stop)
        await runner.run(signals)

    async def jobs(self, name: str, *, timeout: float | None = None) -> list[JobInfo]:
        """Returns the open and parked jobs of a shared consumer in the order of their seqs."""
        return await self._core.jobs(self._log_name, name, timeout)

    async def retry_jobs(self, name: str, seq: int | None = None, *,
                         timeout: float | None = None) -> int:
        """Lets one parked job or all of them begin again, and returns their number."""
        return await self._core.retry_jobs(self._log_name, name, seq, timeout)

    async def retry_delayed_jobs(self, name: str, seq: int | None = None, *,
                                 timeout: float | None = None) -> int:
        """Ends the delay of one pending job, or all delays. Returns the number of these jobs."""
        return await self._core.retry_delayed_jobs(self._log_name, name, seq, timeout)

    async def retry_dead_letters(self, name: str, *, from_seq: int | None = None,
                                 to_seq: int | None = None, timeout: float | None = None) -> int:
        """Lets a consumer's dead letters begin again with their old ids. Returns their number."""
        return await self._core.retry_dead_letters(self._log_name, name, from_seq, to_seq, timeout)

    async def skip_job(self, name: str, seq: int, *, timeout: float | None = None) -> None:
        """Ends an unfinished job without a worker."""
        await self._core.skip_job(self._log_name, name, seq, timeout)

    async def skip_parked_jobs(self, name: str, *, timeout: float | None = None) -> int:
        """Ends all parked jobs, and returns their number. A lost reply makes that too low."""
        return await self._core.skip_parked_jobs(self._log_name, name, timeout)

    async def timers(self, *, timeout: float | None = None) -> AsyncIterator[Timer]:
        """Iterates over the waiting timers of a named log, in the order in which they fire."""
        page: bytes | None = b""
        while page is not None:
            timers, page = await self._core.timers(self._log_name, page, timeout)
            for timer in timers:
                yield timer

    async def cancel_timer(self, seq: int, *, timeout: float | None = None) -> bool:
        """Removes records for later. Returns false if no such timer waits."""
        return await self._core.cancel_timer(self._log_name, seq, timeout)

    async def truncate(self, upto: int, *, timeout: float | None = None) -> Truncation:
        """Requests that the records up to and including the seq `upto` be dropped."""
        return await self._core.truncate(self._log_name, upto, timeout)

    async def close(self) -> None:
        """Does nothing: a handle has no resources, and its client stays open.

        An `async with` block that ends without an exception calls `flush`.
        """

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, exception_type: type[BaseException] | None, *details: object) -> None:
        await self._core.leave_log(exception_type)


class Topic:
    """Is like `replog.Topic`."""

    def __init__(self, core: Core, name: str) -> None:
        self.name: str = checked_topic(name)
        self._core: Core = core
        self._all = Log(core, name + ALL_PARTITIONS)

    async def create(self, *, partitions: int | None = None,
                     settings: Mapping[str, str | int] | None = None,
                     timeout: float | None = None) -> bool:
        """Creates the topic, unless it exists with the given values. Returns true if it is new."""
        return await self._core.create_topic(self.name, partitions, settings, timeout)

    async def partitions(self, *, timeout: float | None = None) -> list[Log]:
        """Returns the log of each partition."""
        return [Log(self._core, log) for log in await self._core.partitions(self.name, timeout)]

    @copies_conditions
    async def append(self, *writes: Write, conditions: Sequence[Condition] = (),
                     ack: Ack = "quorum", timeout: float | None = None) -> Appended:
        """Appends one atomic batch to the partitions of its keys, and waits until it is durable."""
        return await self._all.append(*writes, conditions=conditions, ack=ack, timeout=timeout)

    @copies_conditions
    async def submit(self, *writes: Write, conditions: Sequence[Condition] = (),
                     ack: Ack = "quorum", timeout: float | None = None) -> asyncio.Future[Appended]:
        """Begins an `append`, and waits only for space in the window."""
        return await self._all.submit(*writes, conditions=conditions, ack=ack, timeout=timeout)

    async def get(self, key: bytes | str, *, timeout: float | None = None) -> Pair | None:
        """Returns the latest value of a key in any partition, or None."""
        return await self._all.get(key, timeout=timeout)


class Client(Log):
    """Is like `replog.Client`. It belongs to the event loop that first uses it.

    The end of `asyncio.run` closes it, and reports incomplete appends on stderr.
    """

    def __init__(self, endpoints: str | Sequence[str], *, session_name: str | None = None,
                 window: int = 256, window_bytes: int = 16 << 20, timeout: float | None = None,
                 fixed_endpoints: bool = False, tls: Tls | None = None,
                 token: str | None = None, cluster_id: int = 0,
                 client_id: str | None = None) -> None:
        io = Loop(lambda: self._core.abort(), lambda: self._core.close())
        super().__init__(Core(io, endpoints, session_name, window, window_bytes, timeout,
                              fixed_endpoints, tls, token, cluster_id, client_id), "")

    async def session(self, *, timeout: float | None = None) -> Session:
        """Takes over `session_name` once, and returns the state in which its last owner left it."""
        return await self._core.session(timeout)

    def log(self, name: str) -> Log:
        """Returns a handle of a named log, without a call to the cluster."""
        return Log(self._core, checked_name(name))

    def topic(self, name: str) -> Topic:
        """Returns a handle of a topic, without a call to the cluster."""
        return Topic(self._core, name)

    async def create_log(self, name: str, *, retain_ms: int = 0, retain_bytes: int = 0,
                         no_kv: bool = False, compression: str | None = None,
                         max_message_bytes: int | None = None,
                         timeout: float | None = None) -> LogInfo:
        """Creates a named log, or returns the existing one if it has the same settings."""
        return await self._core.create_log(name, retain_ms, retain_bytes, no_kv, compression,
                                           max_message_bytes, timeout)

    async def set_log(self, name: str, *, retain_ms: int | None = None,
                      retain_bytes: int | None = None, compression: str | None = None,
                      max_message_bytes: int | None = None,
                      timeout: float | None = None) -> LogInfo:
        """Changes the settings of a named log. None keeps a setting, and 0 removes a limit."""
        return await self._core.set_log(name, retain_ms, retain_bytes, compression,
                                        max_message_bytes, timeout)

    async def delete_log(self, name: str, *, force: bool = False,
                         timeout: float | None = None) -> None:
        """Deletes a named log with its records, keys and consumers."""
        await self._core.delete_log(name, force, timeout)

    async def logs(self, prefix: str = "", *, timeout: float | None = None) -> list[LogInfo]:
        """Returns the named logs whose names begin with `prefix`, in the order of the names."""
        return await self._core.logs(prefix, timeout)

    async def close(self) -> None:
        """Ends incomplete appends, reads and calls of other tasks with "CANCELLED".

        First stores committed positions, and closes its workers.
        An `async with` block without an exception calls `flush`.
        """
        await self._core.close()

    async def __aexit__(self, exception_type: type[BaseException] | None, *details: object) -> None:
        await self._core.leave(exception_type)
