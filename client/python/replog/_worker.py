"""Workers of a shared consumer, and their jobs. aio.py has the other subclasses of their bases."""

import contextlib
import sys
import weakref
from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from math import inf
from time import monotonic
from typing import TYPE_CHECKING, Literal, NoReturn, Self, TypeVar, overload

from . import replog_pb2 as pb
from ._batch import Condition, Write
from ._checks import checked_real, checked_size, shown
from ._core import Core
from ._endings import CANCELLED, DONE, INTERRUPTED, RELEASE, Ending, ending_after, failure, raised
from ._errors import LeaseLost, ReplogError
from ._extras import MAX_JOB_DELAY, Duration, duration_ms
from ._io import run
from ._leases import MAX_JOBS, Lease, Slot, check_none_lost, close_slots, left_open
from ._records import decode_extras
from ._types import Appended, HeaderPairs, last_header

if TYPE_CHECKING:
    from . import aio
    from ._client import Log


class _Leased:
    """The calls that a job and a batch share."""

    _core: Core
    _slot: Slot

    def _all(self) -> Sequence["BaseJob"]:
        raise NotImplementedError

    async def _end(self, ending: Ending, timeout: float | None) -> None:
        raise NotImplementedError

    async def _fail(self, reason: str | BaseException, delay: Duration | None, retry: bool,
                    timeout: float | None) -> None:
        self._forbid_done(RELEASE, is_failed=True)
        await self._release(failure(reason)._replace(no_retry=not retry), delay, timeout)

    async def _release(self, ending: Ending, delay: Duration | None, timeout: float | None) -> None:
        self._forbid_done(Ending("release", ending.reason), is_failed=True)
        await self._end(ending._replace(delay_ms=_delay_ms(self._slot, delay)), timeout)

    def _forbid_done(self, instead: Ending, is_failed: bool = False) -> None:
        for job in self._all():
            job._instead, job._lease.wants_done = instead, False
            job._lease.is_undecided = False
            job._is_failed |= is_failed

    async def _send(self, leases: list[Lease], ending: Ending, timeout: float | None) -> None:
        timeout_s = self._core._limit_s(timeout)
        leases[0].check_open()
        for lease in leases:
            lease.wants_done, lease.is_undecided = ending is DONE, False
        await self._slot.tasks.run(partial(self._slot.end, leases, ending, timeout_s,
                                           ending is DONE and timeout is None))

    def _ending(self, error: BaseException | None) -> Ending | None:
        return None if error is None else ending_after(error, self._slot.is_stopped)

    async def _leave_unfinished(self, leases: list[Lease], ending: Ending) -> None:
        """Ends jobs at the end of a block. An error would hide the first failure."""
        if later := [lease for lease in leases if lease.wants_done or ending is CANCELLED]:
            for lease in later:
                lease.is_cancelled, lease.is_undecided = ending is CANCELLED, False
            self._slot.abandon(later)
        if now := [lease for lease in leases if lease not in later]:
            with contextlib.suppress(ReplogError):
                await self._send(now, ending, None)


class BaseJob(_Leased):
    """The fields and the protocol of a job."""

    headers: HeaderPairs = ()
    event_time_ms: int | None = None
    ttl_ms: int | None = None
    _n_stops_seen = inf  # that of the slot, at the beginning of the block

    def __init__(self, worker: "BaseWorker", lease: Lease) -> None:
        self._worker, self._lease = worker, lease  # the worker stays open while its job exists
        self._core, self._slot = worker._core, worker._slot
        self._instead: Ending | None = None  # of the `done` of its block, after a failed call
        self._is_failed: bool = False  # the program has tried to release it
        self._is_loss_seen = False  # by the program, which may have abandoned the work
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
        """True once the cluster has refused the lease. After that answer, only `done` counts."""
        if is_lost := self._lease.is_lost:
            self._is_loss_seen, self._lease.is_undecided = True, False
        return is_lost

    def header(self, name: str) -> bytes | None:
        """Returns the value of the last header with this name, or None."""
        return last_header(self.headers, name)

    def _all(self) -> Sequence["BaseJob"]:
        return [self]

    def _enter(self) -> Self:
        self._n_stops_seen = self._slot.n_stops_seen
        return self

    def _is_stop_seen(self) -> bool:
        """Returns true if the block has learned of a stop, and may have left out work for that."""
        return self._slot.n_stops_seen > self._n_stops_seen

    async def _done(self, writes: Sequence[Write], log: "Log | aio.Log | None",
                    conditions: Sequence[Condition], timeout: float | None) -> Appended | None:
        if writes or conditions:
            self._forbid_done(RELEASE)
        if log is not None and getattr(log, "_core", None) is not self._core:
            raise TypeError(f"log is {log!r}: pass the client of the worker, or client.log(name)")
        if not (writes or conditions):
            await self._end(DONE, timeout)
            return None
        slot, lease = self._slot, self._lease
        self._core.check_may_wait("done")
        lease.check_open()
        job = pb.JobLease(seq=self.seq, token=self.token, consumer=slot.consumer, log=slot.log)
        try:
            self._n_ending += 1
            future, rest = self._core.submit(slot.log if log is None else log._log_name, writes,
                                             conditions, "quorum", timeout, job,
                                             slot.last_running if timeout is None else None)
            if rest:
                await rest
            appended: Appended = future.result() if self._core.is_blocking() else await future
            self._forget(is_lost=False)
        except LeaseLost:
            self._forget(is_lost=True)
            raise
        except ReplogError as error:
            self._instead = failure(error)
            raise
        finally:
            self._n_ending -= 1
        return appended

    def _forget(self, is_lost: bool) -> None:
        lease = self._lease
        lease.is_ended, lease.is_given_back, lease.is_lost = True, False, is_lost
        self._slot.tasks.post(partial(self._slot.forget, [lease]))

    async def _end(self, ending: Ending, timeout: float | None) -> None:
        try:
            self._n_ending += 1
            await self._send([self._lease], ending, timeout)
        finally:
            self._n_ending -= 1

    def _drop_if_abandoned(self) -> bool:
        """Ends the job as lost and returns true, if its work may be incomplete for that reason."""
        if is_abandoned := self._is_loss_seen and not self._lease.wants_done:
            self._forget(is_lost=True)
        return is_abandoned

    def _is_ended_by_program(self) -> bool:
        return self._lease.is_ended and not self._lease.is_given_back

    async def _leave(self, ending: Ending | None) -> None:
        if self._is_ended_by_program() or self._slot.members.owner.is_other():
            return
        if ending := ending or self._instead:
            await self._leave_unfinished([self._lease], ending)
        elif self._drop_if_abandoned():
            check_none_lost([self._lease])
        elif self._is_stop_seen() and not self._lease.wants_done:
            await self._leave_unfinished([self._lease], INTERRUPTED)
        else:
            await self._end(DONE, None)


def _delay_ms(slot: Slot, delay: Duration | None) -> int:
    """Returns the field of a release, in which 0 is the usual delay."""
    if delay is None:
        return 0
    if not slot.log:
        raise ReplogError("INVALID_ARGUMENT", "a release with a delay needs a named log: omit it")
    return max(duration_ms("delay", delay, MAX_JOB_DELAY), 1)


AnyJob = TypeVar("AnyJob", bound=BaseJob)


async def _refuse_open(slot: Slot, leases: list[Lease]) -> NoReturn:
    """Also ends the worker: a program that only logs errors would run these jobs many times."""
    slot.error = slot.error or ReplogError("FAILED_PRECONDITION", left_open(leases))
    await slot.give_back(leases)
    raise ReplogError("FAILED_PRECONDITION", left_open(leases))


class BaseJobBatch(_Leased, Sequence[AnyJob]):
    """The jobs and the protocol of a batch."""

    def __init__(self, jobs: list[AnyJob]) -> None:
        self._jobs = jobs
        self._last: list[Lease] = []  # of its last call, whose repetition reports the same loss
        self._core, self._slot = jobs[0]._core, jobs[0]._slot
        for job in jobs:
            job._lease.is_undecided = True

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

    def _all(self) -> Sequence[AnyJob]:
        return [job for job in self._jobs if not (job._n_ending or job._is_ended_by_program())]

    async def _end(self, ending: Ending, timeout: float | None) -> None:
        self._core._limit_s(timeout)
        if not (leases := [job._lease for job in self._all()]):
            return check_none_lost(self._last)
        self._last = leases
        await self._send(leases, ending, timeout)

    async def _done(self, jobs: Iterable[AnyJob] | None, timeout: float | None) -> None:
        self._core._limit_s(timeout)
        if jobs is None and (unnamed := [
                job._lease for job in self._all()
                if not (job._lease.wants_done or job._is_failed or job._is_loss_seen)]):
            await _refuse_open(self._slot, unnamed)
        listed = self._leases_of(self._jobs if jobs is None else jobs)
        if rest := [job for job in self._all() if job._lease in listed]:
            await self._finish(rest, timeout)
        else:
            check_none_lost([lease for lease in self._last if lease in listed])

    def _leases_of(self, jobs: Iterable[AnyJob]) -> set[Lease]:
        if not isinstance(jobs, Iterable):
            raise TypeError(f"jobs is {shown(jobs)}: pass a list of the finished jobs")
        leases = {getattr(job, "_lease", None) for job in jobs}
        if not leases.issubset(own := {job._lease for job in self._jobs}):
            raise ReplogError("INVALID_ARGUMENT", "jobs has an item that is no job of this batch: "
                                                  "pass results to job.done")
        return own.intersection(leases)

    async def _finish(self, jobs: Sequence[AnyJob], timeout: float | None) -> None:
        """Finishes jobs, except those that the program has seen lost or has tried to release."""
        self._last = leases = [job._lease for job in jobs]
        groups: dict[Ending | None, list[Lease]] = {}
        for job in jobs:
            if not job._drop_if_abandoned():
                is_failed = job._is_failed and not job._lease.wants_done
                groups.setdefault(job._instead if is_failed else None, []).append(job._lease)
        for release in filter(None, groups):
            with contextlib.suppress(ReplogError):  # their leases pass
                await self._send(groups[release], release, timeout)
        if None in groups:
            with contextlib.suppress(LeaseLost):  # the next line counts all losses
                await self._send(groups[None], DONE, timeout)
        check_none_lost(leases)

    async def _leave(self, error: BaseException | None) -> None:
        """Ends a block. It finishes only jobs whose `done` has had no answer."""
        if self._slot.members.owner.is_other():
            return
        if undecided := [job._lease for job in self._jobs if job._lease.is_undecided]:
            if error is None:
                await _refuse_open(self._slot, undecided)
            if isinstance(error, Exception) and not any(lease.left for lease in undecided):
                with contextlib.suppress(AttributeError):  # a frozen dataclass takes no note
                    error.add_note(f"replog: {left_open(undecided)}")
            await self._slot.give_back(undecided)
        ending = self._ending(error)
        groups: dict[Ending | None, list[AnyJob]] = {}
        for job in self._all():
            if not job._lease.left:
                groups.setdefault(ending or job._instead, []).append(job)
        for unfinished in filter(None, groups):
            await self._leave_unfinished([job._lease for job in groups[unfinished]], unfinished)
        if jobs := groups.get(None):
            await self._finish(jobs, None)


class BaseWorker:
    """The program's side of a slot."""

    def __init__(self, core: Core, log: str, consumer: str) -> None:
        self._core, self._slot = core, core.slot(log, consumer)
        self._is_entered = False  # a `with` block closes it, not the end of a loop
        self._finalizer = weakref.finalize(self, _close_soon, self._slot)
        self._finalizer.atexit = False

    @property
    def stopped(self) -> bool:
        """True after `stop` or `close`. A block that gets this answer may have left out work."""
        if is_stopped := self._slot.is_stopped:
            self._slot.n_stops_seen += 1
        return is_stopped

    def stop(self) -> None:
        """Ends the loop after the present job, or at once if it waits.

        Does not wait. Any thread and any signal handler may call it.
        """
        self._slot.stop()

    async def _next(self, max_jobs: int, timeout_s: float) -> list[Lease]:
        slot, has_waited = self._slot, False
        if slot.is_stopped:
            slot.loss.forget()  # a loop that goes on gets the error of its closed client
        slot.members.check()
        now = monotonic()
        deadline = now + max(0.0, checked_real("timeout", timeout_s))
        slot.max_jobs = checked_size("max_jobs", max_jobs, MAX_JOBS)
        if undecided := slot.undecided():
            await _refuse_open(slot, undecided)
        try:
            slot.ask(now)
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
        finally:
            slot.asking_since = inf
        return leases

    async def _close(self, error: BaseException | None) -> None:
        if not self._slot.members.owner.is_other():
            self._slot.members.io.check()
            undecided = self._slot.undecided()
            self._slot.is_in_loop &= error is not None  # otherwise this call raises the error
            await close_slots([self._slot], error)
            self._finalizer.detach()  # it would swallow a KeyboardInterrupt that arrives in it
            if undecided and error is None:
                raise ReplogError("FAILED_PRECONDITION", left_open(undecided))


def _close_soon(slot: Slot) -> None:
    slot.shut(None)
    slot.tasks.spawn(slot.close)


class Job(BaseJob):
    """A record that is leased to a `Worker`, with the fields of a `Record` except `ends_batch`.

    The client renews the lease in the background. A `with` block calls `done` at its normal end,
    unless it has ended the job itself. After an exception it calls `fail`, or `give_back` for a
    shutdown, and raises it again. It also calls `fail` if a `done` with results has failed, and the
    block has caught the error. If `lost` has returned True, its end raises LeaseLost instead.
    If `Worker.stopped` has returned True within the block, its end calls `give_back`.

    Attributes:
        id: An idempotency key for other systems. Unlike `seq`, it is not reused after a restore.
        attempt: 1 for the first lease of the job; rises with each failure.
        token: Rises with each lease of the job: a fencing token, valid within one cluster.
    """

    def done(self, *writes: Write, log: "Log | None" = None, conditions: Sequence[Condition] = (),
             timeout: float | None = None) -> Appended | None:
        """Finishes the job, and appends its results exactly once in the same atomic step.

        `log` is the client of the worker or one of its handles; None: the log of the consumer.
        Returns the place of the results, or None if there are none.

        Without `timeout`, it waits through any outage; once the worker is stopped, only for the
        timeout of the client. It also works after the lease or the time limit has passed.

        Raises:
            LeaseLost: The job has ended or was leased again, and nothing was appended.
            ConditionFailed: One of `conditions` does not hold. The job stays leased.
            ReplogError: As for `Log.append`. The job stays leased, unless the outcome is unknown.
        """
        return run(self._done(writes, log, conditions, timeout))

    def release(self, delay: Duration | None = None, *, timeout: float | None = None) -> None:
        """Reports a failure: the job returns after a delay, or is parked. May raise LeaseLost.

        In a named log, `delay` replaces the usual one: seconds or a timedelta, up to 12 hours.
        """
        run(self._release(RELEASE, delay, timeout))

    def fail(self, reason: str | BaseException, delay: Duration | None = None, *,
             retry: bool = True, timeout: float | None = None) -> None:
        """Is `release` with a reason, which is cut to 256 bytes. `retry` False parks the job."""
        run(self._fail(reason, delay, retry, timeout))

    def give_back(self, delay: Duration | None = None, *,
                  timeout: float | None = None) -> None:
        """Returns the job without using an attempt, unless its consumer has only one."""
        run(self._release(INTERRUPTED, delay, timeout))

    def __enter__(self) -> Self:
        return self._enter()

    def __exit__(self, exception_type: type[BaseException] | None, *details: object) -> None:
        run(self._leave(self._ending(raised(exception_type, details))))


class JobBatch(BaseJobBatch[Job]):
    """A sequence of jobs that were leased together, from `Worker.batches`.

    Prefer `Log.run` with `batch`. Here, the program must end each job: singly, in any thread, or
    with the methods below. If leases were lost, these end the other jobs, and raise LeaseLost.

    The batch ends with its `with` block, the next batch, or its worker. Open jobs are then given
    back, and FAILED_PRECONDITION is raised, which ends the worker. That error does not replace
    another exception, and after `Worker.stop` only the block raises it.
    """

    def done(self, jobs: Iterable[Job] | None = None, *, timeout: float | None = None) -> None:
        """Finishes the listed jobs in one call, which leases the next batch if none stays open.

        Pass the batch itself if all have run. Without a list, it ends the batch, and finishes none.
        A job whose `lost` has returned True stays lost. One whose release was refused is released.
        """
        run(self._done(jobs, timeout))

    def release(self, delay: Duration | None = None, *, timeout: float | None = None) -> None:
        """Is `Job.release` for all jobs that have not ended singly."""
        run(self._release(RELEASE, delay, timeout))

    def fail(self, reason: str | BaseException, delay: Duration | None = None, *,
             retry: bool = True, timeout: float | None = None) -> None:
        """Is `Job.fail` for all jobs that have not ended singly."""
        run(self._fail(reason, delay, retry, timeout))

    def give_back(self, delay: Duration | None = None, *,
                  timeout: float | None = None) -> None:
        """Is `Job.give_back` for all jobs that have not ended singly."""
        run(self._release(INTERRUPTED, delay, timeout))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, exception_type: type[BaseException] | None, *details: object) -> None:
        run(self._leave(raised(exception_type, details)))


class Worker(BaseWorker):
    """An iterator over the jobs of a shared consumer, from `Log.work`. For one thread at a time.

    It has one job or batch at a time, and waits for the next one through any outage. Asking for
    that releases a job that is neither done nor released. Outside a `with` block, the end of a
    `for` loop closes the worker. Iterating raises ReplogError, which ends the worker:

        NOT_FOUND                            the log or the consumer does not exist
        FAILED_PRECONDITION                  the consumer is not shared, or a batch has open jobs
        UNAUTHENTICATED, PERMISSION_DENIED   the client lacks the right
        CANCELLED                            the client was closed

    If the program leaves a job unfinished:

    - After a `done` without results has timed out, the worker repeats that call.
    - KeyboardInterrupt, an exception from a handler of SIGTERM or SIGINT, and a cancellation in
      asyncio after `stop` give the job back. So does another cancellation that leaves the worker's
      block within a second, but only once in each process.
    - Any other exception, `sys.exit` and `asyncio.timeout` fail the job with that reason.
    - Asking for the next job fails it, and so does closing the worker or the client. After `stop`,
      they give it back.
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
            self._slot.is_in_loop = True
            yield from batches

    def close(self) -> None:
        """Stops the worker, releases an unfinished job, and returns one that was taken ahead.

        Waits for that up to 5 seconds. If it fails, the job returns when its lease has passed.
        After `stop`, the job keeps its attempt, unless the caller is handling an exception.
        """
        run(self._close(sys.exception()))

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

    def __exit__(self, exception_type: type[BaseException] | None = None, *details: object) -> None:
        run(self._close(raised(exception_type, details)))
