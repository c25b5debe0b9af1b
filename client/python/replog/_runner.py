"""`Log.run` of both clients: calls a handler for each job, on threads or in tasks."""

import asyncio
import contextlib
import inspect
import logging
import queue
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import BrokenExecutor
from dataclasses import dataclass
from functools import partial
from math import inf
from time import monotonic, sleep
from typing import Any

from . import _signals
from ._checks import checked_size, shown
from ._core import Core
from ._endings import DONE, INTERRUPTED, UNUSED, Ending, failure, is_from_signal
from ._errors import ReplogError
from ._extras import MAX_POLICY_TIME, Duration, duration_ms
from ._leases import MAX_JOBS, MAX_WORKERS, STEP_S, Lease, close_slots
from ._worker import BaseJob, BaseWorker

GRACE_S = 25.0  # Kubernetes kills a process after 30 s
LOOK_S = 0.1  # between two checks for a stop and for lost leases
TURN_S = 0.0001  # lets the event loop run until it is idle
CLEANUP_S = 1.0  # for cancelled handlers, before other workers get their jobs
SIGNAL_GAP_S = 0.2  # a signal for all processes may end the child of a handler first
GAP_EVERY_S = 2.0  # further failures do not wait for a signal, so that many of them stay fast
SPARE_LANES = 64  # replace handlers that hang; at least as many as the concurrency


@dataclass(eq=False)
class _Lane:
    """A thread or a task, with its worker."""

    worker: BaseWorker
    task: asyncio.Task[None] | None = None
    job: BaseJob | None = None  # while the handler runs
    batch: Sequence[Lease] = ()  # its last leases, unless that was only one

    def stop(self) -> None:
        """Stops the worker. The rest of its batch does not wait for the running handler."""
        self.worker._slot.is_stopped = True  # first, so that no further job begins
        for lease in self.batch:
            if not lease.is_reached:
                lease.leave(UNUSED)
        self.worker.stop()


class Runner:
    """Keeps a number of lanes working. Only the caller of `run` changes the sets of lanes."""

    def __init__(self, core: Core, log: str, consumer: str, kind: type[BaseJob],
                 handler: Callable[[Any], object], concurrency: int, batch: int, grace: Duration,
                 stop: threading.Event | asyncio.Event | None) -> None:
        if (not callable(handler) or inspect.isgeneratorfunction(handler)
                or inspect.isasyncgenfunction(handler)):
            raise TypeError(f"handler is {shown(handler)}: pass a function without yield")
        if core.is_blocking() and inspect.iscoroutinefunction(handler):
            raise _needs_aio()
        if not (stop is None or hasattr(stop, "is_set")):
            raise TypeError(f"stop is {shown(stop)}: pass an Event")
        core.check_may_wait("run")
        self._core, self._log, self._consumer, self._kind = core, log, consumer, kind
        self._handler, self._stop_event = handler, stop
        self._concurrency = checked_size("concurrency", concurrency, MAX_WORKERS)
        self._batch = checked_size("batch", batch, MAX_JOBS)
        self._grace_s = duration_ms("grace", grace, MAX_POLICY_TIME) / 1000
        self._lanes: set[_Lane] = set()
        self._hung: set[_Lane] = set()  # their handlers have outlasted their leases
        self._ended = core._members.io.mailbox()  # of lanes
        self._deadline = inf  # the end of the grace
        self._has_signal = False
        self._gap_end = -inf  # of the last wait for a signal
        self._error: Exception | None = None

    async def run(self, wants_signals: bool) -> None:
        """Returns after a stop, or raises the error that has ended a worker."""
        with _signals.running(self._on_signal, wants_signals):
            try:
                await self._supervise()
            finally:
                await self._give_back()
        if self._error:
            raise self._error

    def _on_signal(self) -> None:
        is_second, self._has_signal = self._has_signal, True
        self._stop(0 if is_second else self._grace_s)

    def _stop(self, grace_s: float) -> None:
        self._deadline = min(self._deadline, monotonic() + grace_s)
        for lane in list(self._lanes):
            lane.stop()

    def _is_stopping(self) -> bool:
        if self._deadline == inf and (self._error
                                      or self._stop_event and self._stop_event.is_set()):
            self._stop(self._grace_s)
        return self._deadline < inf

    async def _supervise(self) -> None:
        while not self._is_stopping() or self._lanes and monotonic() < self._deadline:
            self._set_hung_aside()
            self._add_lanes()
            with contextlib.suppress(queue.Empty):
                lane = await self._ended.get(LOOK_S)
                lane.worker._finalizer()
                self._lanes.discard(lane)
                self._hung.discard(lane)

    def _set_hung_aside(self) -> None:
        for lane in list(self._lanes):
            # A renewal also fails if the handler has just ended the job.
            job = lane.job
            if job and job._lease.is_lost and not (job._n_ending or job._lease.is_ended):
                self._report(job, "its lease or time limit has passed, and its handler "
                             + ("is cancelled" if lane.task else "still runs"))
                lane.stop()
                self._lanes.remove(lane)
                self._hung.add(lane)
                if lane.task:
                    job._is_loss_seen = True
                    lane.task.cancel()

    def _add_lanes(self) -> None:
        room = self._concurrency + max(self._concurrency, SPARE_LANES) - len(self._hung)
        if room <= 0:
            self._error = self._error or ReplogError(
                "RESOURCE_EXHAUSTED", f"{len(self._hung)} handlers hang after the end of their "
                "leases, which is the limit: give their calls a timeout, and restart the process")
        while len(self._lanes) < min(self._concurrency, room) and not self._is_stopping():
            lane = _Lane(BaseWorker(self._core, self._log, self._consumer))
            self._lanes.add(lane)
            if self._core.is_blocking():
                self._core._members.io.worker(partial(self._work, lane), "replog-handler")
            else:
                lane.task = asyncio.create_task(self._work(lane), name="replog-handler")

    async def _give_back(self) -> None:
        self._stop(0)
        lanes = self._lanes | self._hung
        for lane in lanes:
            if lane.task and lane.job:  # its handler may swallow the cancellation
                lane.job._instead = lane.job._instead or INTERRUPTED
        try:
            if tasks := [lane.task for lane in lanes if lane.task and lane.task.cancel()]:
                await asyncio.wait(tasks, timeout=CLEANUP_S)
        finally:
            await close_slots([lane.worker._slot for lane in lanes], None)

    async def _work(self, lane: _Lane) -> None:
        try:
            if self._is_stopping():
                lane.worker.stop()
            while leases := await lane.worker._next(self._batch, inf):
                lane.batch = leases if len(leases) > 1 else ()
                if lane.batch:
                    await self._handle_batch(lane)
                else:
                    await self._handle(lane, self._kind(lane.worker, leases[0]))
        except Exception as error:
            self._error = self._error or error
        finally:
            self._ended.put(lane)

    async def _handle_batch(self, lane: _Lane) -> None:
        slot, jobs, turn_at = lane.worker._slot, [], monotonic() + STEP_S
        for lease in lane.batch:
            lease.is_reached = False
        for lease in lane.batch:
            if lane.task and monotonic() > turn_at:  # for renewals, if the handler never waits
                await asyncio.sleep(TURN_S)
                turn_at = monotonic() + STEP_S
            lease.is_reached = not (self._is_stopping() or slot.is_stopped or lease.is_lost)
            if lease.is_reached and not slot.is_stopped:  # `_Lane.stop` has another thread
                jobs.append(self._kind(lane.worker, lease))
                await self._handle(lane, jobs[-1])
            else:
                lease.leave(UNUSED)
        with contextlib.suppress(ReplogError):  # the next call reports a closed client
            await slot.tasks.run(slot.flush)
        for job in jobs:
            if job._lease.left is DONE and job._lease.is_lost:
                self._report(job, "its lease had ended, and another worker may have it")

    async def _handle(self, lane: _Lane, job: BaseJob) -> None:
        ending = result = None
        try:
            lane.job = job
            result = self._handler(job)
            if lane.task and inspect.isawaitable(result):
                result = await result
            if _has_not_begun(result) and (lane.task or not inspect.iscoroutine(result)):
                raise TypeError(f"the handler has returned a {type(result).__name__} that never "
                                "ran: await it, or iterate over it")
        except BaseException as error:
            if lane.task and is_from_signal(error):
                self._stop(0)
                raise
            if self._core._members.owner.is_other() or (
                    isinstance(error, asyncio.CancelledError) and lane.task
                    and lane.task.cancelling()):
                raise
            if monotonic() >= self._deadline:
                return
            self._report(job, type(error).__name__, error)
            lane.job = None
            ending = await self._ending_after(error, job)
        finally:
            lane.job = None
        if not lane.task and inspect.iscoroutine(result):
            result.close()
            await lane.worker._close(None)
            raise _needs_aio()
        if self._is_stopping() and job._lease.is_given_back:
            return
        if lane.batch and not (ending or job._instead or job._n_ending or job._lease.is_ended
                               or job._lease.is_lost):
            job._lease.leave(DONE)  # is sent with the rest of the batch, or after the next renewal
            return
        try:
            await job._leave(ending)
        except ReplogError as error:
            self._report(job, f"{type(error).__name__}: {error}")

    async def _ending_after(self, error: BaseException, job: BaseJob) -> Ending:
        if monotonic() >= self._gap_end + GAP_EVERY_S:
            self._gap_end = monotonic() + SIGNAL_GAP_S
        while (_signals.is_receiver(self._on_signal) and self._deadline == inf
               and monotonic() < self._gap_end):
            if self._core.is_blocking():
                sleep(STEP_S)
            else:
                await asyncio.sleep(STEP_S)
        if self._has_signal:
            return INTERRUPTED
        if isinstance(error, BrokenExecutor):
            # Any job may have broken the pool. If their leases pass, the leader finds out which.
            await job._slot.tasks.run(partial(_let_pass, job))
            self._error = self._error or error
            self._stop(self._grace_s)
        return failure(error)

    def _report(self, job: BaseJob, text: str, error: BaseException | None = None) -> None:
        logging.getLogger("replog").error("replog: %s, job %d, attempt %d: %s", job._slot,
                                          job.seq, job.attempt, text, exc_info=error)


def _has_not_begun(result: object) -> bool:
    if inspect.iscoroutine(result):
        return inspect.getcoroutinestate(result) == inspect.CORO_CREATED
    if inspect.isgenerator(result):
        return inspect.getgeneratorstate(result) == inspect.GEN_CREATED
    return inspect.isasyncgen(result)


async def _let_pass(job: BaseJob) -> None:
    job._slot.forget([job._lease])


def _needs_aio() -> TypeError:
    return TypeError("handler is asynchronous: use replog.aio, or pass a plain function")
