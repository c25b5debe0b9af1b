"""Tests `Log.run`, and pools in workers. Arguments: ENDPOINTS, and test names.

The handlers of `Both` are coroutines that wait only in `until` and `call`.
"""

import asyncio
import contextlib
import inspect
import multiprocessing
import os
import signal
import sys
import threading
import time
import unittest
from collections.abc import Callable
from concurrent.futures import BrokenExecutor, ProcessPoolExecutor, ThreadPoolExecutor
from typing import Any
from unittest import mock

import replog.aio
from replog import Client, ReplogError, put
from replog._io import run

ENDPOINTS = sys.argv.pop(1)
FORK = multiprocessing.get_context("fork")


async def call(result: Any) -> Any:
    return await result if inspect.isawaitable(result) else result


def terminate() -> None:
    os.kill(os.getpid(), signal.SIGTERM)


def use_children() -> None:
    child = FORK.Process(target=time.sleep, args=(5,))
    child.start()
    child.terminate()  # usually before the child has begun
    child.join()
    assert child.exitcode == -signal.SIGTERM
    with FORK.Pool(2) as pool:
        assert pool.apply(signal.set_wakeup_fd, (-1,)) == -1
        pool.apply_async(time.sleep, (100,))
    with ProcessPoolExecutor(1, FORK) as executor:
        assert executor.submit(signal.getsignal, signal.SIGTERM).result() == signal.SIG_DFL


class Both(unittest.TestCase):
    serve: Callable[..., None]
    sleep: Callable[..., Any]

    def start(self, n_jobs: int, **settings: Any) -> None:
        self.client = self.enterContext(Client(ENDPOINTS, timeout=30))
        self.client.create_log(self.id())
        self.log = self.client.log(self.id())
        self.log.create_consumer("w", backoff=[600], **settings)
        self.log.append(*(put("", str(n)) for n in range(n_jobs)))
        self.stop, self.over = threading.Event(), threading.Event()
        self.addCleanup(self.over.set)
        self.addCleanup(signal.signal, signal.SIGTERM, signal.SIG_DFL)

    def jobs(self) -> list[tuple[str, int, str]]:
        return [(job.state, job.attempts, job.reason) for job in self.log.jobs("w")]

    async def until(self, is_true: Callable[[], object]) -> None:
        while not is_true():
            await call(self.sleep(0.01))

    def test_the_end_of_the_grace_divides_a_batch(self) -> None:
        self.start(4, attempts=1)

        async def handler(job: Any) -> None:
            if job.value == b"2":
                self.stop.set()
                await self.until(self.over.is_set)

        self.serve(handler, stop=self.stop, batch=4, grace=0.1)
        self.assertEqual(self.jobs(), [("PARKED", 1, "interrupted"), ("PENDING", 0, "")])

    def test_a_generator_that_never_ran_fails_its_job(self) -> None:
        self.start(1)

        async def handler(job: Any) -> object:
            self.stop.set()
            return (byte for byte in job.value)

        with self.assertLogs("replog"):
            self.serve(handler, stop=self.stop)
        self.assertIn("never ran", self.jobs()[0][2])

    def test_each_end_of_a_handler(self) -> None:
        self.start(7)
        errors = [TypeError("text"), SystemExit(0), asyncio.CancelledError()]

        async def handler(job: Any) -> None:
            if (n := int(job.value)) < 3:
                raise errors[n]
            if n == 3:
                await call(job.fail("no", retry=False))
            elif n == 4:
                await call(job.done())
            else:
                self.stop.set()

        with self.assertLogs("replog") as logs:
            self.serve(handler, stop=self.stop)
        self.assertEqual([record.exc_info[1] for record in logs.records], errors)
        self.assertEqual(self.jobs(), [
            ("PENDING", 1, "TypeError: text"), ("PENDING", 1, "SystemExit: 0"),
            ("PENDING", 1, "CancelledError"), ("PARKED", 1, "no")])
        self.assertEqual(self.log.list_consumers()[0].jobs.waiting, 1)

    def test_a_signal_lets_jobs_end_and_a_second_one_gives_them_back(self) -> None:
        self.start(4)
        signal.signal(signal.SIGTERM, old := mock.Mock())
        begun = []

        async def handler(job: Any) -> None:
            begun.append(job.value)
            await self.until(lambda: len(begun) == 3)
            if job.value == b"0":
                terminate()
            await self.until(lambda: job._worker.stopped)
            if job.value == b"2":
                await self.until(lambda: len(self.jobs()) == 1)
                os.kill(os.getpid(), signal.SIGINT)
                await self.until(self.over.is_set)

        self.serve(handler, concurrency=3, grace=600)
        self.assertEqual((len(begun), self.jobs()), (3, [("PENDING", 0, "")]))
        self.assertEqual((signal.getsignal(signal.SIGTERM), old.called), (old, False))

    def test_an_exception_around_a_signal_costs_no_attempt(self) -> None:
        self.start(2)
        begun = []

        async def handler(job: Any) -> None:
            begun.append(job)
            await self.until(lambda: len(begun) == 2)
            if job.value == b"0":
                threading.Timer(0.01, terminate).start()
                raise BrokenExecutor()
            await self.until(lambda: job._worker.stopped)
            raise ChildProcessError()

        with self.assertLogs("replog") as logs, mock.patch("replog._runner.SIGNAL_GAP_S", 30):
            self.serve(handler, concurrency=2)
        self.assertEqual((len(logs.records), self.jobs()), (2, [("PENDING", 0, "")] * 2))

    def test_a_broken_pool_ends_the_runner_and_leaves_its_leases(self) -> None:
        self.start(5)
        begun = []

        async def handler(job: Any) -> None:
            begun.append(job)
            await self.until(lambda: len(begun) >= 2)
            if len(begun) == 5:
                self.stop.set()
            raise BrokenExecutor()

        with self.assertLogs("replog"), self.assertRaises(BrokenExecutor):
            self.serve(handler, concurrency=2, stop=self.stop)
        self.assertEqual(self.jobs(), [("LEASED", 1, "")] * 2)

    def test_the_grace_ends_also_in_another_thread(self) -> None:
        self.start(1)

        async def handler(job: Any) -> None:
            self.stop.set()
            with contextlib.suppress(asyncio.CancelledError):
                await self.until(self.over.is_set)

        with ThreadPoolExecutor() as threads:
            threads.submit(self.serve, handler, stop=self.stop, grace=0.05).result()
        self.assertEqual(self.jobs(), [("PENDING", 0, "")])

    def test_fatal_errors_and_wrong_arguments_raise(self) -> None:
        self.start(1)

        async def handler(job: Any) -> None:
            self.log.delete_consumer("w")

        for options in ({"concurrency": 0}, {"concurrency": 1001}, {"grace": -1}, {"stop": True}):
            with self.assertRaisesRegex((ReplogError, TypeError), f"{min(options)} is"):
                self.serve(handler, **options)
        with self.assertRaises(ReplogError) as caught, self.assertLogs("replog"):
            self.serve(handler, concurrency=2)
        self.assertEqual((caught.exception.cause, signal.getsignal(signal.SIGTERM)),
                         ("no-consumer", signal.SIG_DFL))

    def test_a_handler_that_hangs_is_replaced(self) -> None:
        self.start(2, time_limit=0.3, attempts=1)
        ended = []

        async def handler(job: Any) -> None:
            try:
                await self.until(lambda: job.value == b"1" or self.over.is_set())
                self.stop.set()
            finally:
                ended.append(job.value)

        with self.assertLogs("replog"):
            self.serve(handler, stop=self.stop, grace=600)
        self.assertEqual([job[:2] for job in self.jobs()], [("PARKED", 1)])
        self.assertEqual(ended, [b"0", b"1"] if isinstance(self, Tasks) else [b"1"])

    def test_a_late_return_counts_unless_the_handler_knows_of_the_loss(self) -> None:
        self.start(2, time_limit=0.3, attempts=1)
        jobs = []

        async def handler(job: Any) -> None:
            jobs.append(job)
            with contextlib.suppress(asyncio.CancelledError):
                await self.until(lambda: job.lost if job.value == b"0" else job._worker.stopped)

        stop = mock.Mock(is_set=lambda: sum(job._lease.is_ended for job in jobs) == 2)
        with self.assertLogs("replog"):
            self.serve(handler, stop=stop, concurrency=2)
        self.assertEqual([job.seq for job in self.log.jobs("w")],
                         sorted(job.seq for job in jobs)[:2 if isinstance(self, Tasks) else 1])

    def test_children_get_the_default_signals(self) -> None:
        self.start(2)

        async def handler(job: Any) -> None:
            use_children() if job.value == b"0" else terminate()

        self.serve(handler)
        self.assertEqual((self.jobs(), self.log.list_consumers()[0].lag), ([], 0))


class Threads(Both):
    sleep = time.sleep

    def serve(self, handler: Any, **options: Any) -> None:
        self.log.run("w", lambda job: run(handler(job)), **options)

    def test_hanging_threads_are_limited(self) -> None:
        self.start(3, time_limit=0.3, attempts=1)
        with (mock.patch("replog._runner.SPARE_LANES", 1), self.assertLogs("replog"),
              self.assertRaisesRegex(ReplogError, "RESOURCE_EXHAUSTED: 2 handlers hang")):
            self.log.run("w", lambda job: self.over.wait())

    def test_a_handler_that_would_not_run_finishes_no_job(self) -> None:
        self.start(1)
        for handler in (None, call, lambda job: (yield), lambda job: call(job)):
            with self.assertRaisesRegex(TypeError, "handler is"):
                self.log.run("w", handler)
        self.assertEqual(self.jobs(), [("PENDING", 1, "")])

    def test_children_lose_only_a_handler_that_just_stops_a_worker(self) -> None:
        self.start(1)
        with self.log.work("w") as worker, next(worker):
            signal.signal(signal.SIGTERM, lambda *_: worker.stop())
            use_children()
            signal.signal(signal.SIGTERM, lambda *_: (worker.stop(), os._exit(7)))
            child = FORK.Process(target=signal.raise_signal, args=(signal.SIGTERM,))
            child.start()
            child.join()
            self.assertEqual((child.exitcode, worker.stopped), (7, False))


class Tasks(Both):
    sleep = staticmethod(asyncio.sleep)

    def with_log(self, use: Any) -> None:
        async def main() -> None:
            async with replog.aio.Client(ENDPOINTS, timeout=30) as client:
                await use(client.log(self.id()))

        asyncio.run(main())

    def serve(self, handler: Any, **options: Any) -> None:
        self.with_log(lambda log: log.run("w", handler, **options))

    def test_runners_share_the_signals_and_may_be_cancelled(self) -> None:
        self.start(3)
        begun = []

        async def handler(job: Any) -> None:
            begun.append(job)
            await asyncio.Future()

        async def use(log: Any) -> None:
            runs = [asyncio.create_task(log.run("w", handler, grace=0)) for _ in range(3)]
            await self.until(lambda: len(begun) == 3)
            runs[0].cancel()
            await asyncio.wait(runs[:1])
            terminate()
            await asyncio.gather(*runs[1:])
            self.assertEqual((runs[0].cancelled(), self.jobs()), (True, [("PENDING", 0, "")] * 3))

        self.with_log(use)
        self.assertEqual(signal.getsignal(signal.SIGTERM), signal.SIG_DFL)

    def test_children_do_not_wake_the_loop_of_a_worker(self) -> None:
        self.start(1)

        async def use(log: Any) -> None:
            async with log.work("w") as worker:
                asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, worker.stop)
                async with await anext(worker):
                    use_children()
                self.assertFalse(worker.stopped)

        self.with_log(use)


unittest.main()
