"""Tests the shortcuts of `submit` in client/python. Argument: ENDPOINTS."""

import asyncio
import concurrent.futures
import dataclasses
import itertools
import pickle
import sys
import threading
import time
import unittest
from collections.abc import Callable
from typing import Any
from unittest import mock

import replog.aio
from replog import Appended, Client, ReplogError, Write, _futures, put
from replog import replog_pb2 as pb
from replog._batch import MAX_KEY_BYTES, MAX_VALUE_BYTES, encode, plain_options
from replog._io import Threads, run
from replog._sender import Sender
from replog._window import Append, Window

ENDPOINTS = sys.argv.pop(1)
RESULT = Appended(1, 2)


def in_thread(function: Callable[..., Any], *arguments: Any) -> concurrent.futures.Future[Any]:
    """Calls a function on a daemon thread, so that a failed test can end."""
    future: concurrent.futures.Future[Any] = concurrent.futures.Future()

    def call() -> None:
        try:
            future.set_result(function(*arguments))
        except Exception as error:
            future.set_exception(error)

    threading.Thread(target=call, daemon=True).start()
    return future


def until(is_true: Callable[[], object]) -> None:
    deadline = time.monotonic() + 30
    while not is_true():
        assert time.monotonic() < deadline
        time.sleep(0.001)


class Futures(unittest.TestCase):
    def test_it_is_running_until_it_has_a_result(self) -> None:
        future, seen = _futures.ThreadFuture(), list[object]()
        future.add_done_callback(lambda f: seen.append((f.result(), f.exception(), f.done())))
        self.assertEqual((future.running(), future.cancel(), future.done()), (True, False, False))
        self.assertRaises(TimeoutError, future.result, 0)
        self.assertRaises(TimeoutError, future.exception, 0.01)
        future.set_result(RESULT)
        future.add_done_callback(seen.append)
        self.assertEqual(seen, [(RESULT, None, True), future])
        self.assertRegex(repr(future), "state=finished returned Appended")
        self.assertRaises(concurrent.futures.InvalidStateError, future.set_result, RESULT)

    def test_its_end_wakes_every_kind_of_wait(self) -> None:
        async def awaited(future: Any) -> None:
            await asyncio.wait([wrapped := asyncio.wrap_future(future)])
            wrapped.exception()

        for error in (None, ReplogError("CANCELLED", "closed")):
            future: Any = _futures.ThreadFuture()
            results = [in_thread(future.result), in_thread(future.result, 60)]
            others = [in_thread(future.exception), in_thread(concurrent.futures.wait, [future]),
                      in_thread(list, concurrent.futures.as_completed([future])),
                      in_thread(asyncio.run, awaited(future))]
            until(lambda: len(future._waiters) == 2 and future._done_callbacks)
            self.assertRaises(TimeoutError, future.result, 0.05)  # the others keep waiting
            future.set_exception(error) if error else future.set_result(RESULT)
            self.assertEqual([f.exception(30) or f.result() for f in results],
                             [error or RESULT] * 2)
            self.assertEqual([f.result(30) for f in others],
                             [error, ({future}, set()), [future], None])
            self.assertFalse(getattr(future._condition, "_sleepers", ()))


class FuturesOfAnUnknownPython(Futures):
    def setUp(self) -> None:
        self.assertTrue(_futures.KNOWS_FUTURE, "adapt ThreadFuture to this Python")
        self.enterContext(mock.patch("replog._futures.KNOWS_FUTURE", False))


class Records(unittest.TestCase):
    def test_a_single_put_is_encoded_like_any_batch(self) -> None:
        for n_key, n_value in itertools.product((0, 1, 127, 128, MAX_KEY_BYTES),
                                                (0, 1, 121, 128, 16384, MAX_VALUE_BYTES)):
            writes = [put(b"k" * n_key, b"v" * n_value)]
            self.assertEqual(encode("a", writes, (), "quorum", None, None),
                             encode("a", writes, [], "quorum", None, None))
        for write in (put(bytes(MAX_KEY_BYTES + 1), ""), put("", bytes(10 * MAX_VALUE_BYTES + 1))):
            with self.assertRaisesRegex(ReplogError, "split it"):
                encode("a", [write], (), "quorum", None, None)

    def test_writes_and_results_are_like_constructed_ones(self) -> None:
        with Client(ENDPOINTS, timeout=60) as client:
            futures = [client.submit(put("like", "")) for _ in range(1000)]
        pairs: list[tuple[Any, Any]] = [(put("k", "v"), Write(b"k", b"v"))]
        pairs += [(r, Appended(r.first_seq, r.first_seq + 1)) for f in futures if (r := f.result())]
        for ours, built in pairs:
            self.assertEqual((ours, hash(ours), vars(ours)), (built, hash(built), vars(built)))
            self.assertEqual(pickle.loads(pickle.dumps(ours)), built)
            self.assertRaises(dataclasses.FrozenInstanceError, setattr, ours, "key", b"")


class Messages(unittest.TestCase):
    """The test takes the place of the call and of the member."""

    def setUp(self) -> None:
        members = mock.Mock(io=mock.Mock(wraps=Threads(), worker=mock.Mock()))
        self.io, self.window = members.io, Window(members, 12, 1 << 20)
        self.addCleanup(self.window.close)
        self.sender = Sender(members, self.window, None, False)
        self.sender._session, self.sender._bundle_bytes = pb.OpenSessionReply(session=1), 1000

    def new(self, size_bytes: int = 10) -> Append:
        return Append(plain_options(""), bytes(pb.AppendRequest(
            records=[pb.WriteRecord(value=bytes(size_bytes))]).SerializeToString()),
            60, False, self.io.future())

    def offer(self, n_appends: int, size_bytes: int = 10) -> None:
        for _ in range(n_appends):
            self.assertTrue(self.window.offer(self.new(size_bytes)))

    def block(self) -> concurrent.futures.Future[Any]:
        """Returns a caller that waits for space."""
        self.assertFalse(self.window.offer(append := self.new()))
        caller = in_thread(run, self.window.add(append, bool))
        until(self.window.is_full_locked)
        return caller

    def take(self) -> int:
        """Returns the number of appends in the next message."""
        request = pb.AppendRequest.FromString(run(self.sender._next_request(0, False)))
        return len(request.bundle) or 1

    def answer(self, n_appends: int) -> None:
        with self.window.changed:
            self.sender._answer_locked(pb.AppendReply(
                sequence=self.sender._acked_below, further_seqs=[1, 2] * (n_appends - 1)))

    def send(self, n_appends: int) -> None:
        self.offer(n_appends)
        self.assertEqual(in_thread(self.take).result(30), n_appends)

    def test_few_appends_go_at_once_unless_a_caller_waits(self) -> None:
        for n_appends in (10, 1, 1):
            self.send(n_appends)

    def test_few_appends_of_a_full_window_wait_for_the_next_reply(self) -> None:
        self.send(10)
        self.offer(2)
        caller, message = self.block(), in_thread(self.take)
        self.assertRaises(TimeoutError, message.result, 0.1)
        self.answer(10)
        self.assertEqual((message.result(30), caller.result(30)), (3, None))

    def test_many_appends_of_a_full_window_go_at_once(self) -> None:
        self.send(8)
        self.offer(4)
        self.block()
        self.assertEqual(in_thread(self.take).result(30), 4)

    def test_large_appends_of_a_full_window_go_at_once(self) -> None:
        self.send(10)
        self.offer(2, 300)
        self.block()
        self.assertEqual(in_thread(self.take).result(30), 2)

    def test_no_append_waits_without_bundles(self) -> None:
        self.send(10)
        self.offer(2)
        self.block()
        self.sender._bundle_bytes = 0
        self.assertEqual([in_thread(self.take).result(30) for _ in range(2)], [1, 1])

    def wake_slowly(self) -> threading.Event:
        """Admits a caller, which continues only after the returned event."""
        gate = threading.Event()
        self.addCleanup(gate.set)

        async def wait(timeout_s: float) -> bool:
            return gate.wait(timeout_s)

        self.io.latch = lambda: mock.Mock(wait=wait)
        self.send(12)
        self.block()
        self.answer(12)
        return gate

    @mock.patch("replog._sender.REFILL_S", 600)
    def test_a_message_waits_for_a_waking_caller(self) -> None:
        gate, message = self.wake_slowly(), in_thread(self.take)
        self.assertRaises(TimeoutError, message.result, 0.1)
        self.offer(4)
        gate.set()
        self.assertEqual(message.result(30), 5)

    def test_a_caller_that_does_not_continue_blocks_no_append(self) -> None:
        self.wake_slowly()
        self.assertEqual(in_thread(self.take).result(30), 1)
        self.assertFalse(self.window.is_refilling)

    def test_a_suspect_append_ends_a_bundle(self) -> None:
        self.offer(5)
        self.window.appends[3].is_suspect = True
        self.assertEqual(self.take(), 3)

    def test_a_repetition_takes_no_new_append_along(self) -> None:
        self.offer(5)
        self.window.appends[0].in_doubt = self.window.appends[1].in_doubt = True
        self.assertEqual(self.take(), 2)

    def test_an_append_above_a_refused_size_ends_a_bundle(self) -> None:
        self.offer(2)
        self.offer(1, 200)
        self.sender._refused_above_bytes = 100
        self.assertEqual(self.take(), 2)


class FullWindows(unittest.TestCase):
    def check(self, prefix: str, seqs: list[list[int]]) -> None:
        """Each caller has a list of seqs, which must be its records in their order."""
        with Client(ENDPOINTS, timeout=60) as client:
            for caller, expected in enumerate(seqs):
                self.assertEqual([(int(r.value), r.seq) for r in client.read(
                    prefix=f"{prefix}/{caller}")], list(enumerate(expected)))

    def test_threads_keep_their_order(self) -> None:
        def submit(caller: int) -> list[int]:
            futures = [client.submit(put(f"threads/{caller}", str(i))) for i in range(1000)]
            return [future.result().first_seq for future in futures]

        with Client(ENDPOINTS, timeout=60, window=32) as client:
            self.check("threads", [f.result(50) for f in [in_thread(submit, c) for c in range(3)]])

    def test_tasks_keep_their_order(self) -> None:
        async def submit(client: replog.aio.Client, caller: int) -> list[int]:
            futures = [await client.submit(put(f"tasks/{caller}", str(i))) for i in range(1000)]
            return [result.first_seq for result in await asyncio.gather(*futures)]

        async def main() -> list[list[int]]:
            async with replog.aio.Client(ENDPOINTS, timeout=60, window=32) as client:
                return await asyncio.gather(*[submit(client, c) for c in range(3)])

        self.check("tasks", asyncio.run(main()))

    def test_a_second_loop_of_the_same_thread_is_refused(self) -> None:
        client = replog.aio.Client(ENDPOINTS, timeout=60)
        with asyncio.Runner() as first:
            first.run(client.flush())
            with self.assertRaisesRegex(ReplogError, "another event loop"):
                asyncio.run(client.submit(put("refused", "")))
            first.run(client.close())


unittest.main()
