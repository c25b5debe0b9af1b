"""The protocol of workers: takes, renews and ends leases with the method Work."""

import asyncio
import contextlib
import logging
import threading
from collections.abc import Callable
from functools import partial
from math import ceil, inf
from time import monotonic
from typing import Literal

from . import replog_pb2 as pb
from ._errors import REFUSALS, LeaseLost, ReplogError, closed_error, lease_lost_error
from ._members import Call, Members, backoff_s
from ._tasks import Tasks

Use = Literal["done", "release", "renew", "unused"]  # the fields of a WorkRequest

MAX_WORKERS = 1000
MAX_JOBS = 256  # of a batch
WAIT_S = 20.0  # of one call that waits for a job
REPLY_S = 10.0  # for its reply, after that wait
MOMENT_S = 0.2  # a younger call is not cancelled, because its job may be on the way
STEP_S = 0.01
GIVE_BACK_S = 5.0  # limit for ending a lease that the program has left; it passes anyway
MIN_RENEWAL_S = 0.5  # timeout of one attempt; a shorter one would leave a leader that works
WARN_AFTER_S = 10.0  # of failed calls for a job; a failover is shorter
WARN_EVERY_S = 60.0  # for all workers of a client


class Lease:
    """A job that the cluster has leased to a worker."""

    def __init__(self, job: pb.Job, cluster_id: int) -> None:
        self.job, self.cluster_id = job, cluster_id
        self.seq: int = job.record.seq
        self.is_left = False  # the program has gone on without ending it
        self.is_given_back = False  # by the worker, not by the program
        self.is_ended = False  # the worker no longer has it
        self.is_lost = False
        self.may_be_done = False  # a call with `done` had an unknown outcome
        self.claimed = threading.Lock()  # by the program, or by the task that returns it unused

    def claim(self) -> bool:
        """Returns true for the first caller only."""
        return self.claimed.acquire(blocking=False)

    def check_open(self) -> None:
        """Raises an error if the lease has ended."""
        seq = self.seq
        if self.is_ended and self.is_lost:
            raise lease_lost_error(seq)
        if self.is_ended:
            raise ReplogError("FAILED_PRECONDITION", f"job {seq} is already done or released: end "
                              "a job once, before the worker takes the next one or is closed")


def _check_none_lost(leases: list[Lease]) -> None:
    if seqs := [lease.seq for lease in leases if lease.is_lost]:
        raise lease_lost_error(seqs[0]) if len(leases) == 1 else LeaseLost(
            "ABORTED", f"the leases of {len(seqs)} of {len(leases)} jobs had ended, first that of "
            f"job {seqs[0]}; this call has ended the others: see `lost` of each job")


class Slot:
    """The place for the leases of a worker, which all come from one reply.

    `leave`, `claim` and `stop` are for any thread. The other methods run in `tasks`.
    """

    def __init__(self, members: Members, tasks: Tasks, log: str, consumer: str,
                 on_close: Callable[["Slot"], object], warn: Callable[[str], None]) -> None:
        self.members, self.tasks, self.log, self.consumer = members, tasks, log, consumer
        self.is_stopped = False
        self.max_jobs = 1  # of the next call that takes some
        self.error: Exception | None = None  # has ended the worker
        self._on_close, self._warn = on_close, warn
        self._failing_since = inf  # all calls for a job have failed since then
        self._leases: list[Lease] = []  # is replaced as a whole, because other threads read it
        self._turn = asyncio.Lock()  # for calls that take or end a lease
        self._is_interrupted = False  # the last wait of the program has ended with an exception
        self._must_ask = False  # once, even if `_wait_until` has passed
        self._wait_until = -inf
        self._idle_call: Call | None = None  # waits for a job
        self._idle_since = -inf
        self._renewer: asyncio.Task[None] | None = None
        self._settler: asyncio.Task[None] | None = None
        self._waiter: asyncio.Future[None] | None = None

    def leave(self) -> None:
        """Marks the jobs of the program for their release, unless they have ended."""
        for lease in self._leases:
            if lease.claimed.locked():
                lease.is_left = True

    def claim(self) -> list[Lease]:
        """Returns leases that the program has not received yet, once its earlier ones are gone."""
        leases = self._leases
        if self.is_stopped or any(lease.is_left for lease in leases):
            return []
        return [lease for lease in leases[:self.max_jobs] if lease.claim()]

    def stop(self) -> None:
        """Ends the wait, and returns an unused job. Does not wait."""
        self.is_stopped = True
        self.tasks.post(self._settle_soon)

    async def wait(self, deadline: float) -> None:
        """Releases a job that was left. Waits for the next one, the deadline, or a stop."""
        self._is_interrupted, self._must_ask, self._wait_until = False, True, deadline
        self._wake()  # a task for an interrupted wait
        self._waiter = asyncio.get_running_loop().create_future()
        self._settle_soon()
        await asyncio.wait([self._waiter],
                           timeout=None if deadline == inf else deadline + MOMENT_S - monotonic())

    def interrupt(self) -> None:
        """Ends the wait and returns an unused job, unless the program waits again first."""
        self._is_interrupted = True
        self._settle_soon()

    async def end(self, leases: list[Lease], use: Use, timeout_s: float, delay_ms: int) -> None:
        """Finishes or releases jobs for the program."""
        async with self._turn:
            for lease in leases:
                lease.check_open()
            try:
                await self._end(leases, use, timeout_s, delay_ms)
            finally:
                if use == "release":  # after a failure, the leases pass
                    self.forget(leases)

    def forget(self, leases: list[Lease]) -> None:
        """Stops renewing leases."""
        for lease in leases:
            lease.is_ended = True
        self._leases = [lease for lease in self._leases if not lease.is_ended]
        if self._renewer and not self._leases:
            self._renewer.cancel()
            self._renewer = None

    async def close(self) -> None:
        """Ends the worker and its leases."""
        self.is_stopped = True
        self.leave()
        await asyncio.wait([self._settle_soon()])
        self._on_close(self)

    def _wants_jobs(self) -> bool:
        return not (self.is_stopped or self._is_interrupted or self.error)

    def _wake(self) -> None:
        if self._waiter and not self._waiter.done():
            self._waiter.set_result(None)

    def _settle_soon(self) -> asyncio.Task[None]:
        self._end_unwanted_call()
        if not self._settler or self._settler.done():
            self._settler = self.tasks.start(self._settle())
        return self._settler

    async def _settle(self) -> None:
        """Makes calls until the slot has a lease if the program wants one, and none otherwise."""
        failures = 0
        try:
            async with self._turn:
                while True:
                    leases, wants_jobs = self._leases, self._wants_jobs()
                    if left := [lease for lease in leases if lease.is_left]:
                        await self._give_back(left, "release")
                    elif not wants_jobs and (unused := list(filter(Lease.claim, leases))):
                        await self._give_back(unused, "unused")
                    elif leases or not wants_jobs or not (self._must_ask
                                                          or monotonic() < self._wait_until):
                        return
                    elif await self._take():
                        failures = 0
                    elif self._wants_jobs():
                        failures += 1
                        await asyncio.sleep(backoff_s(failures))
        except Exception as error:
            self.error = error
        finally:
            self._wake()

    async def _take(self) -> bool:
        """Waits for a job with one call. Returns false after a failure that may pass."""
        wait_s = max(0.0, min(WAIT_S, self._wait_until - monotonic()))
        request = pb.WorkRequest(log=self.log, consumer=self.consumer, take=self.max_jobs,
                                 wait_ms=ceil(wait_s * 1000))
        try:
            self._accept(await self._call(request, wait_s + REPLY_S, is_idle=True))
        except ReplogError as error:
            if self._is_final(error):
                raise
            self._must_ask &= monotonic() < self._wait_until + MOMENT_S
            if self._wants_jobs():
                self._note_failure(error)
            return False
        self._must_ask, self._failing_since = False, inf
        return True

    def _note_failure(self, error: ReplogError) -> None:
        self._failing_since = min(self._failing_since, monotonic())
        if (failing_s := monotonic() - self._failing_since) >= WARN_AFTER_S:
            of_log = f" of log {self.log}" if self.log else ""
            self._warn(f"replog: calls for jobs of consumer {self.consumer}{of_log} have failed "
                       f"for {failing_s:.0f} s, and are repeated: {error.status}: {error.text}")

    def _accept(self, reply: pb.WorkReply) -> None:
        if reply.jobs:
            self._renewer = self.tasks.start(self._renew(reply.lease_ms / 1000))
            self._leases = [Lease(job, reply.cluster_id) for job in reply.jobs]

    async def _give_back(self, leases: list[Lease], use: Use) -> None:
        for lease in leases:
            lease.is_given_back = not lease.is_ended
        self.forget(leases)
        if held := [lease for lease in leases if not lease.is_lost]:
            with contextlib.suppress(ReplogError):
                await self._end(held, use, GIVE_BACK_S, 0)

    async def _end(self, leases: list[Lease], use: Use, timeout_s: float, delay_ms: int) -> None:
        """Repeats a call until a member processes it, or the time is over."""
        deadline, failures, in_doubt = monotonic() + timeout_s, 0, False
        while True:
            request = self._request(leases, use)
            for released in request.release:
                released.delay_ms = delay_ms
            # The jobs in each lost reply stay leased, and lose an attempt.
            if (use == "done" and self._wants_jobs() and set(leases).issuperset(self._leases)
                    and not any(lease.may_be_done for lease in leases)):
                request.take = self.max_jobs
            try:
                reply = await self._call(request, deadline - monotonic())
                break
            except ReplogError as error:
                failure = error
            in_doubt |= failure.outcome != "not-applied"
            for lease in leases:
                lease.may_be_done |= in_doubt and use == "done"
            failures += 1
            if self._is_final(failure):
                status, text = failure.status, failure.text
            else:
                await asyncio.sleep(min(backoff_s(failures), deadline - monotonic()))
                if monotonic() < deadline:
                    continue
                status, text = failure.status, (f"no answer to Work within {timeout_s:g} s; last "
                                                f"failure: {failure.text}")
            raise ReplogError(status, text, "unknown" if in_doubt else "not-applied", failure.cause)
        finished = {lost.seq: lost.finished for lost in reply.lost}
        for lease in leases:
            lease.is_lost = lease.seq in finished and not (
                lease.may_be_done and finished[lease.seq] if use == "done" else in_doubt)
        self.forget(leases)
        self._accept(reply)
        _check_none_lost(leases)

    async def _renew(self, duration_s: float) -> None:
        """Continues through an outage of any length, because a new leader restarts all leases."""
        period_s, failures = duration_s / 3, 0
        due = monotonic() + period_s
        while True:
            await asyncio.sleep(min(backoff_s(failures), period_s / 2) if failures
                                else due - monotonic())
            due = monotonic() + period_s
            if not (held := [lease for lease in self._leases if not lease.is_lost]):
                return
            try:
                reply = await self._call(self._request(held, "renew"),
                                         min(max(period_s, MIN_RENEWAL_S), REPLY_S))
                seqs, failures = {lost.seq for lost in reply.lost}, 0
                self._lose([lease for lease in held if lease.seq in seqs])
            except ReplogError as error:
                if self._is_final(error):
                    return self._lose(held)
                failures += 1

    def _lose(self, leases: list[Lease]) -> None:
        for lease in leases:
            if not lease.is_ended:
                lease.is_lost = True
        self.forget(list(filter(Lease.claim, leases)))  # the program never sees these

    def _request(self, leases: list[Lease], use: Use) -> pb.WorkRequest:
        request = pb.WorkRequest(log=self.log, consumer=self.consumer,
                                 cluster_id=leases[0].cluster_id)
        add = getattr(request, use).add
        for lease in leases:
            add(seq=lease.seq, token=lease.job.token)
        return request

    async def _call(self, request: pb.WorkRequest, timeout_s: float,
                    is_idle: bool = False) -> pb.WorkReply:
        call = await self.members.start("Work", request.SerializeToString(),
                                        self.members.forwards(), timeout_s, is_named=True,
                                        in_task=True, is_long=is_idle)
        if is_idle:
            self._idle_call, self._idle_since = call, monotonic()
            self._end_unwanted_call()
        try:
            return await call.only_reply(pb.WorkReply)
        finally:
            call.cancel()
            if is_idle:
                self._idle_call = None

    def _end_unwanted_call(self) -> None:
        if self._idle_call and not self._wants_jobs():
            self.tasks.start(self._cancel(self._idle_call, self._idle_since + MOMENT_S))

    async def _cancel(self, call: Call, due: float) -> None:
        """Waits in steps, so that a reply which arrived while the loop stood still is read."""
        for _ in range(max(2, ceil((due - monotonic()) / STEP_S))):
            await asyncio.sleep(STEP_S)
        if not self._wants_jobs():
            call.cancel()

    def _is_final(self, error: ReplogError) -> bool:
        return error.status in REFUSALS or self.members.closed.is_set()


class Slots:
    """The open workers of a client."""

    def __init__(self, members: Members) -> None:
        self._members = members
        self._slots: set[Slot] = set()
        self._warned_at = -inf
        self.tasks = members.tasks()

    def add(self, log: str, consumer: str) -> Slot:
        """Returns the slot of a new worker."""
        if sum(not slot.is_stopped for slot in list(self._slots)) >= MAX_WORKERS:
            raise ReplogError("RESOURCE_EXHAUSTED", f"client has {MAX_WORKERS} workers, which is "
                                                    "the limit: close one, or use another client")
        slot = Slot(self._members, self.tasks, log, consumer, self._slots.discard, self._warn)
        self._slots.add(slot)
        return slot

    def _warn(self, text: str) -> None:
        if monotonic() >= self._warned_at + WARN_EVERY_S:
            self._warned_at = monotonic()
            logging.getLogger("replog").warning(text)

    async def close(self) -> None:
        """Ends all workers with "CANCELLED", and waits for the end of their leases."""
        slots = list(self._slots)
        for slot in slots:
            if not slot.is_stopped:
                slot.error = slot.error or closed_error()
        await close_slots(self.tasks, slots)


async def close_slots(tasks: Tasks, slots: list[Slot]) -> None:
    """Closes slots, and waits for a limited time in the way of the client."""
    if slots:
        with contextlib.suppress(ReplogError):  # the client is closed
            await tasks.run(partial(_close_all, tasks, slots), GIVE_BACK_S)


async def _close_all(tasks: Tasks, slots: list[Slot]) -> None:
    await asyncio.wait([tasks.start(slot.close()) for slot in slots])
