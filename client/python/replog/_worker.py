"""Workers of a shared consumer, and their jobs. aio.py has the other subclasses of their bases."""

import contextlib
import weakref
from collections.abc import Iterator, Sequence
from functools import partial
from math import inf
from time import monotonic
from typing import TYPE_CHECKING, Literal, Self, TypeVar, overload

from . import replog_pb2 as pb
from ._batch import Condition, Write
from ._checks import checked_real, checked_size
from ._core import Core
from ._errors import LeaseLost, ReplogError
from ._extras import MAX_JOB_DELAY, Duration, duration_ms
from ._io import run
from ._leases import MAX_JOBS, Lease, Slot, Use, close_slots
from ._records import decode_extras
from ._types import Appended, HeaderPairs, last_header

if TYPE_CHECKING:
    from . import aio
    from ._client import Log


class BaseJob:
    """The fields and the protocol of a job."""

    headers: HeaderPairs = ()
    event_time_ms: int | None = None
    ttl_ms: int | None = None

    def __init__(self, worker: "BaseWorker", lease: Lease) -> None:
        self._worker, self._lease = worker, lease  # the worker stays open while its job exists
        self._core, self._slot = worker._core, worker._slot
        self._needs_release = False  # a plain `done` would drop its results or its delay
        self._n_ending = 0  # running calls that end it singly, which its batch must not overtake
        record = lease.job.record
        self.id: str = f"{record.seq}-{record.time_us}"
        self.seq: int = record.seq
        self.op: Literal["PUT", "DELETE"] = "DELETE" if record.op == pb.DELETE else "PUT"
        self.key: bytes = record.key
        self.value: bytes = record.value
        self.time_us: int = record.time_us
        self.attempt: int = lease.job.attempt
        self.token: int = lease.job.token
        self.offset: int | None = record.offset if record.HasField("offset") else None
        decode_extras(record, self.__dict__)

    def __repr__(self) -> str:
        return f"Job(seq={self.seq}, op={self.op!r}, key={self.key!r}, attempt={self.attempt})"

    @property
    def lost(self) -> bool:
        """True once the cluster has refused the lease. The work is then in vain."""
        return self._lease.is_lost

    def header(self, name: str) -> bytes | None:
        """Returns the value of the last header with this name, or None."""
        return last_header(self.headers, name)

    async def _release(self, delay: Duration | None, timeout: float | None) -> None:
        self._needs_release |= delay is not None
        await self._end("release", timeout, _delay_ms(self._slot, delay))

    async def _done(self, writes: Sequence[Write], log: "Log | aio.Log | None",
                    conditions: Sequence[Condition], timeout: float | None) -> Appended | None:
        self._needs_release |= bool(writes or conditions)
        if log is not None and getattr(log, "_core", None) is not self._core:
            raise TypeError(f"log is {log!r}: pass the client of the worker, or client.log(name)")
        if not (writes or conditions):
            await self._end("done", timeout)
            return None
        slot, lease = self._slot, self._lease
        self._core.check_may_wait("done")
        lease.check_open()
        job = pb.JobLease(seq=self.seq, token=self.token, consumer=slot.consumer, log=slot.log)
        try:
            self._n_ending += 1
            future = await self._core.submit(slot.log if log is None else log._log_name, writes,
                                             conditions, "quorum", timeout, job)
            appended: Appended = future.result() if self._core.is_blocking() else await future
            self._forget(is_lost=False)
        except LeaseLost:
            self._forget(is_lost=True)
            raise
        finally:
            self._n_ending -= 1
        return appended

    def _forget(self, is_lost: bool) -> None:
        lease = self._lease
        lease.is_ended, lease.is_given_back, lease.is_lost = True, False, is_lost
        self._slot.tasks.post(partial(self._slot.forget, [lease]))

    async def _end(self, use: Use, timeout: float | None, delay_ms: int = 0) -> None:
        timeout_s = self._core._limit_s(timeout)
        self._lease.check_open()
        try:
            self._n_ending += 1
            await self._slot.tasks.run(partial(self._slot.end, [self._lease], use, timeout_s,
                                               delay_ms))
        finally:
            self._n_ending -= 1

    def _is_ended_by_program(self) -> bool:
        return self._lease.is_ended and not self._lease.is_given_back

    async def _leave(self, exception_type: type[BaseException] | None) -> None:
        if self._is_ended_by_program() or self._slot.members.owner.is_other():
            return
        if exception_type is None and not self._needs_release:
            await self._end("done", None)
        else:
            with contextlib.suppress(ReplogError):  # it would hide the first failure
                await self._end("release", None)


def _delay_ms(slot: Slot, delay: Duration | None) -> int:
    """Returns the field of a release, in which 0 is the usual delay."""
    if delay is None:
        return 0
    if not slot.log:
        raise ReplogError("INVALID_ARGUMENT", "a release with a delay needs a named log: omit it")
    return max(duration_ms("delay", delay, MAX_JOB_DELAY), 1)


AnyJob = TypeVar("AnyJob", bound=BaseJob)


class BaseJobBatch(Sequence[AnyJob]):
    """The jobs and the protocol of a batch."""

    def __init__(self, jobs: list[AnyJob]) -> None:
        self._jobs = jobs
        self._core, self._slot = jobs[0]._core, jobs[0]._slot

    def __repr__(self) -> str:
        return f"JobBatch({self._jobs})"

    def __len__(self) -> int:
        return len(self._jobs)

    def __iter__(self) -> Iterator[AnyJob]:
        return iter(self._jobs)

    @overload
    def __getitem__(self, index: int) -> AnyJob: ...
    @overload
    def __getitem__(self, index: slice) -> Sequence[AnyJob]: ...

    def __getitem__(self, index: int | slice) -> AnyJob | Sequence[AnyJob]:
        return self._jobs[index]

    async def _release(self, delay: Duration | None, timeout: float | None) -> None:
        for job in self:
            job._needs_release |= delay is not None
        await self._end(self, "release", timeout, _delay_ms(self._slot, delay))

    async def _end(self, jobs: Sequence[AnyJob], use: Use, timeout: float | None,
                   delay_ms: int = 0) -> None:
        timeout_s = self._core._limit_s(timeout)
        if leases := [job._lease for job in jobs
                      if not (job._n_ending or job._is_ended_by_program())]:
            leases[0].check_open()
            await self._slot.tasks.run(partial(self._slot.end, leases, use, timeout_s, delay_ms))

    async def _leave(self, exception_type: type[BaseException] | None) -> None:
        if self._slot.members.owner.is_other():
            return
        with contextlib.suppress(ReplogError):  # it would hide the first failure
            await self._end([job for job in self if exception_type or job._needs_release],
                            "release", None)
        if exception_type is None:
            await self._end([job for job in self if not job._needs_release], "done", None)


class BaseWorker:
    """The program's side of a slot."""

    def __init__(self, core: Core, log: str, consumer: str) -> None:
        self._core, self._slot = core, core.slot(log, consumer)
        self._is_entered = False  # a `with` block closes it, not the end of a loop
        self._finalizer = weakref.finalize(self, _close_soon, self._slot)
        self._finalizer.atexit = False

    @property
    def stopped(self) -> bool:
        """True after `stop` or `close`."""
        return self._slot.is_stopped

    def stop(self) -> None:
        """Ends the loop after the present job, or at once if it waits.

        Does not wait. Any thread and any signal handler may call it.
        """
        self._slot.stop()

    async def _next(self, max_jobs: int, timeout_s: float) -> list[Lease]:
        slot, has_waited = self._slot, False
        slot.members.check()
        deadline = monotonic() + max(0.0, checked_real("timeout", timeout_s))
        slot.max_jobs = checked_size("max_jobs", max_jobs, MAX_JOBS)
        try:
            slot.leave()
            while not (leases := slot.claim()):
                if slot.error:
                    raise slot.error
                if (has_waited and (slot.is_stopped or monotonic() >= deadline)
                        or slot.is_stopped and slot.members.closed.is_set()):
                    break
                await slot.tasks.run(partial(slot.wait, deadline))
                has_waited = True
        except BaseException:
            slot.tasks.post(slot.interrupt)
            raise
        return leases

    async def _close(self) -> None:
        if not self._slot.members.owner.is_other():
            self._slot.members.io.check()
            self._slot.is_stopped = True
            await close_slots(self._slot.tasks, [self._slot])
            self._finalizer.detach()  # it would swallow a KeyboardInterrupt that arrives in it


def _close_soon(slot: Slot) -> None:
    slot.is_stopped = True
    slot.tasks.spawn(slot.close)


class Job(BaseJob):
    """A record that is leased to a `Worker`, with the fields of a `Record` except `ends_batch`.

    The client renews the lease in the background. A `with` block calls `done` at its normal end,
    unless it has ended the job itself. After an exception it calls `release`, and raises it again.
    It also calls `release` if a `done` with results has failed, and the block has caught the error.

    Attributes:
        id: An idempotency key for other systems. Unlike `seq`, it is not reused after a restore.
        attempt: 1 for the first lease of the job.
        token: Rises with each lease of the job: a fencing token, valid within one cluster.
    """

    def done(self, *writes: Write, log: "Log | None" = None, conditions: Sequence[Condition] = (),
             timeout: float | None = None) -> Appended | None:
        """Finishes the job, and appends its results exactly once in the same atomic step.

        `log` is the client of the worker or one of its handles; None: the log of the consumer.
        Returns the place of the results, or None if there are none.

        Raises:
            LeaseLost: The lease had ended, and nothing was appended.
            ConditionFailed: One of `conditions` does not hold. The job stays leased.
            ReplogError: As for `Log.append`. The job stays leased, unless the outcome is unknown.
        """
        return run(self._done(writes, log, conditions, timeout))

    def release(self, *, delay: Duration | None = None, timeout: float | None = None) -> None:
        """Reports a failure: the job returns after a delay, or is parked. May raise LeaseLost.

        In a named log, `delay` replaces the usual one: seconds or a timedelta, up to 12 hours.
        """
        run(self._release(delay, timeout))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, exception_type: type[BaseException] | None, *details: object) -> None:
        run(self._leave(exception_type))


class JobBatch(BaseJobBatch[Job]):
    """A sequence of jobs that were leased together, from `Worker.batches`.

    Each job may also end singly, in any thread. A `with` block treats the others like that of a
    `Job`. If leases were lost, `done` and `release` end the other jobs, and raise LeaseLost.
    """

    def done(self, *, timeout: float | None = None) -> None:
        """Finishes all jobs that have not ended singly, and leases the next batch."""
        run(self._end(self, "done", timeout))

    def release(self, *, delay: Duration | None = None, timeout: float | None = None) -> None:
        """Releases all jobs that have not ended singly. `delay` is as in `Job.release`."""
        run(self._release(delay, timeout))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, exception_type: type[BaseException] | None, *details: object) -> None:
        run(self._leave(exception_type))


class Worker(BaseWorker):
    """An iterator over the jobs of a shared consumer, from `Log.work`. For one thread at a time.

    It has one job or batch at a time, and waits for the next one through any outage. Asking for
    that releases jobs that are neither done nor released. Outside a `with` block, the end of a
    `for` loop closes the worker. Iterating raises ReplogError, which ends the worker:

        NOT_FOUND                            the log or the consumer does not exist
        FAILED_PRECONDITION                  the consumer is not shared
        UNAUTHENTICATED, PERMISSION_DENIED   the client lacks the right
        CANCELLED                            the client was closed
    """

    def poll(self, timeout: float) -> Job | None:
        """Returns the next job, or None after `timeout` seconds and once the worker is stopped."""
        leases = run(self._next(1, timeout))
        return Job(self, leases[0]) if leases else None

    def poll_batch(self, max_jobs: int, timeout: float) -> JobBatch | None:
        """Is `poll` for the next batch of `batches`."""
        leases = run(self._next(max_jobs, timeout))
        return JobBatch([Job(self, lease) for lease in leases]) if leases else None

    def batches(self, max_jobs: int) -> Iterator[JobBatch]:
        """Iterates over batches of up to `max_jobs` jobs, at most 256. Waits only for the first."""
        checked_size("max_jobs", max_jobs, MAX_JOBS)
        batches = iter(lambda: self.poll_batch(max_jobs, inf), None)
        return batches if self._is_entered else self._each_batch(batches)

    def _each_batch(self, batches: Iterator[JobBatch]) -> Iterator[JobBatch]:
        with self:
            yield from batches

    def close(self) -> None:
        """Stops the worker, releases an unfinished job, and returns one that was taken ahead.

        Waits for that up to 5 seconds. If it fails, the job returns when its lease has passed.
        """
        run(self._close())

    def __iter__(self) -> Iterator[Job]:
        return self if self._is_entered else self._each_job()

    def _each_job(self) -> Iterator[Job]:
        with self:
            while job := self.poll(inf):
                yield job

    def __next__(self) -> Job:
        if job := self.poll(inf):
            return job
        raise StopIteration

    def __enter__(self) -> Self:
        self._is_entered = True
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()
