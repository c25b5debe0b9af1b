"""Tests the parts of producers and lists that a conformance driver cannot reach.

Arguments: ENDPOINTS, an address without a member, and test names.
"""

import asyncio
import contextlib
import dataclasses
import gc
import io
import itertools
import pickle
import random
import signal
import sys
import time
import unittest
import warnings
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from replog import Client, Pair, Record, ReplogError, Write, aio, put
from replog import replog_pb2 as pb
from replog._records import encode_records

ENDPOINTS, NOWHERE = sys.argv.pop(1), sys.argv.pop(1)
T = 60


class Case(unittest.TestCase):
    def setUp(self) -> None:
        self.client = self.enterContext(Client(ENDPOINTS, timeout=T))
        self.log = self.client.log(self.client.create_log(self.id()).name)
        self.results: list[tuple[int, object]] = []

    def note(self, number: int) -> Callable[[Any, int], None]:
        return lambda error, seq: self.results.append((number, error.status if error else seq))

    def logged(self) -> list[int]:
        """Returns the numbers in the log, which must be those of the callbacks."""
        self.assertEqual([(int(r.value), r.seq) for r in self.log.read()], self.results)
        return [number for number, _ in self.results]

    def fails(self, pattern: str) -> Any:
        return self.assertRaisesRegex(ReplogError, pattern)

    def until(self, is_true: Callable[[], object]) -> None:
        deadline = time.monotonic() + T
        while not is_true():
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.01)


class Threads(Case):
    def test_arguments_are_checked_and_buffers_are_copied(self) -> None:
        for name, bad in (("max_bytes", 0), ("batch_bytes", 4 << 20), ("timeout", 0)):
            with self.fails(f"INVALID_ARGUMENT: {name}"):
                self.log.producer(**{name: bad})
        with self.log.producer() as producer:
            for name, *bad in (("key", 1, ""), ("value", "", 1), ("on_done", "", "", 1)):
                self.assertRaisesRegex(TypeError, name, producer.send, *bad)
            producer.send(None, buffer := bytearray(b"old"))
            buffer[:] = b"new"
        with self.fails("FAILED_PRECONDITION.*closed"):
            producer.send("k", "")
        self.assertEqual([(r.key, r.value) for r in self.log.read()], [(b"", b"old")])
        self.assertRaisesRegex(TypeError, "list of keys", self.log.get_many, "key")
        self.assertRaisesRegex(ReplogError, "named log", self.client.get_many, ["key"])
        self.assertRaisesRegex(ReplogError, "max_records", self.log.read().batches, 0)

    def test_the_option_large_values_has_no_effect(self) -> None:
        self.client.set_log(self.id(), max_message_bytes=4 << 20)
        value = bytes(2 << 20)
        for option in False, True:
            self.log.submit(put("k", value), large_values=option).result()
            with self.log.producer(large_values=option) as producer:
                producer.send("k", value)
                self.assertRaisesRegex(ReplogError, "no ttl", producer.send, "k", value, ttl=1)
            self.assertRaisesRegex(ReplogError, "use a named log", self.client.submit,
                                   put("k", value), large_values=option)
        self.assertEqual([record.value == value for record in self.log.read()], [True] * 4)

    def test_results_are_ordinary_frozen_dataclasses(self) -> None:
        seq = self.log.append(put("k", "v")).first_seq
        [[record]], pairs = self.log.read().batches(), self.log.get_many(["k"])
        for found, made in ((record, Record(seq, "PUT", b"k", b"v", record.time_us, True)),
                            (pairs[0], Pair(b"k", b"v", seq))):
            for view in (type, hash, repr, vars, dataclasses.asdict, dataclasses.replace):
                self.assertEqual(view(found), view(made))
            self.assertEqual(pickle.loads(pickle.dumps(found)), made)
            self.assertRaises(dataclasses.FrozenInstanceError, setattr, found, "seq", 1)
        self.assertEqual(pickle.loads(pickle.dumps(pairs)).as_of_seq, pairs.as_of_seq)

    def test_records_are_encoded_as_by_protobuf(self) -> None:
        draw = random.Random(1)
        sizes = [0, 0, 1, *range(118, 130), *range(16372, 16386), 65536]
        records = [(draw.randbytes(k), None if v is None else bytes(v))
                   for size in sizes for k, v in ((size, None), (size, 0), (0, size),
                                                  (size, draw.choice([*sizes, 1 << 20])))]
        request = pb.AppendRequest(records=[
            {"op": pb.DELETE if v is None else pb.PUT, "key": k, "value": v} for k, v in records])
        self.assertTrue(encode_records(records) == request.SerializeToString())

    def test_threads_share_a_small_producer_and_window(self) -> None:
        def send(first: int) -> None:
            for n in range(first, 2000, 4):
                producer.send(None, str(n), self.note(n))

        with Client(ENDPOINTS, window=2, timeout=T) as client, ThreadPoolExecutor() as threads:
            producer = client.log(self.id()).producer(max_bytes=20_000, batch_bytes=3000)
            list(threads.map(send, range(4)))
        self.assertEqual(*(sorted(numbers, key=lambda n: n % 4)
                           for numbers in (self.logged(), range(2000))))
        self.assertGreater(sum(r.ends_batch for r in self.log.read()), 40)

    def test_a_callback_may_send_but_never_waits(self) -> None:
        def on_done(*_: object) -> None:
            producer.send(None, "1", self.note(1))
            with self.fails("RESOURCE_EXHAUSTED.*max_bytes"):
                producer.send(None, "2")
            for call in (producer.flush, producer.close, self.client.flush):
                self.assertRaisesRegex(ReplogError, "callback", call)
            raise SystemExit("of the callback")

        with self.log.producer(max_bytes=1) as producer:
            producer.send(None, "0", on_done)
            self.assertRaisesRegex(SystemExit, "of the callback", producer.flush)
        self.assertEqual([r.value for r in self.log.read()], [b"0", b"1"])

    def test_an_unusual_exception_of_a_callback_is_raised_once(self) -> None:
        frozen = dataclasses.make_dataclass("Frozen", [], bases=(Exception,), frozen=True)
        for thrown, raised in ((frozen, frozen), (asyncio.CancelledError, RuntimeError)):
            def on_done(*_: object, kind: Any = thrown) -> None:
                raise kind()

            with self.log.producer() as producer:
                producer.send(None, "", on_done)
                self.assertRaises(raised, producer.flush)

    def test_a_write_with_wide_items_is_measured_in_bytes(self) -> None:
        self.log.append(Write(b"k", memoryview(b"12345678").cast("I")))
        self.assertEqual(self.log.get("k").value, b"12345678")

    def test_a_dropped_producer_delivers_or_warns(self) -> None:
        with contextlib.redirect_stderr(io.StringIO()) as errors:
            self.log.producer().send(None, "0", self.note(0))
            self.client.log("none").producer().send(None, "")
            self.until(lambda: "1 records have failed" in errors.getvalue())
            with self.assertRaises(KeyError), self.client.log("none").producer() as kept:
                kept.send(None, "")
                raise KeyError
            self.assertEqual(self.logged(), [0])
            self.client.close()
        self.assertEqual(errors.getvalue().count("there is no log none"), 2)

    def test_batches_outside_the_window_expire_or_end_with_the_client(self) -> None:
        down = Client(NOWHERE, window=1)
        slow, fast = down.producer(max_bytes=200, batch_bytes=1), down.producer(timeout=0.01)
        for _ in range(3):
            slow.send(None, "")
        with ThreadPoolExecutor() as threads, contextlib.redirect_stderr(io.StringIO()):
            waiting = threads.submit(slow.send, None, "")
            fast.send(None, "")
            self.assertRaisesRegex(ReplogError, "DEADLINE_EXCEEDED.*1 records", fast.flush)
            for flush in (slow.flush, down.flush):
                self.assertRaisesRegex(ReplogError, "and continue", flush, timeout=0.01)
            down.close()
        with self.fails("CANCELLED") as caught:
            slow.close()
        self.assertEqual((caught.exception.failed_records, waiting.exception().status),
                         (3, "CANCELLED"))

    def test_a_list_of_a_follower_has_the_records_of_many_replies(self) -> None:
        seqs, lists = [], []
        with self.log.read(follow=True) as reader:
            while len(lists) < 10:
                seqs += [self.log.append(put("", bytes(8000))).first_seq for _ in range(10)]
                lists.append(reader.poll_batch(1000, T))
            while lists[-1][-1].seq < seqs[-1]:
                lists.append(reader.poll_batch(1000, T))
            self.assertEqual(reader.poll_batch(1, 0), [])
        self.assertEqual([r.seq for records in lists for r in records], seqs)
        self.assertLess(len(lists), 50)

    def test_a_list_ends_with_its_atomic_batch_after_a_seek(self) -> None:
        first, _ = (self.log.append(*[put("", "")] * 3).first_seq for _ in range(2))
        self.log.create_consumer("c")
        with self.log.read(consumer="c") as reader:
            next(reader)
            self.log.commit_position("c", first, seek=True)
            reader.commit()
            self.assertRaisesRegex(ReplogError, "moved", reader.flush)
            self.assertEqual([r.seq for r in reader.poll_batch(9, T)], [first + 1, first + 2])
            self.assertEqual(next(reader).seq, first)


class Signals(Case):
    @contextlib.contextmanager
    def alarm(self, seconds: float, handler: Callable[..., object]) -> Iterator[None]:
        warnings.filterwarnings("ignore", "coroutine .* never awaited")  # interrupted at its start
        gc.disable()  # a destructor would swallow the exception
        signal.signal(signal.SIGALRM, handler)
        try:
            signal.setitimer(signal.ITIMER_REAL, seconds)
            yield
        finally:
            signal.setitimer(signal.ITIMER_REAL, 0)
            gc.enable()

    def test_an_interrupted_send_takes_its_record_once_or_not_at_all(self) -> None:
        numbers, sent = itertools.count(), set()
        with self.log.producer(max_bytes=2000, batch_bytes=500) as producer:
            for n_us in range(1, 600, 3):
                with (self.assertRaises(KeyboardInterrupt),
                      self.alarm(n_us / 1e6, signal.default_int_handler)):
                    for n in numbers:
                        producer.send(None, str(n), self.note(n))
                        sent.add(n)
                producer.flush(timeout=T)
        logged = self.logged()
        self.assertEqual(logged, sorted(sent.union(logged)))

    def test_a_handler_may_close_the_producer(self) -> None:
        n = 0
        for n_us in range(1, 600, 6):
            producer = self.log.producer(max_bytes=2000, batch_bytes=500)
            with self.fails("is closed"), self.alarm(n_us / 1e6, lambda *_, p=producer: p.close()):
                while True:
                    producer.send(None, str(n), self.note(n))
                    n += 1
        self.assertEqual(self.logged(), list(range(n)))

    def test_ctrl_c_ends_a_flush_and_its_block(self) -> None:
        with contextlib.closing(Client(NOWHERE)) as down:
            with self.assertRaises(KeyboardInterrupt), down.producer(timeout=1e6) as producer:
                producer.send(None, "", self.note(0))
                with self.alarm(0.05, signal.default_int_handler):
                    producer.flush()
        self.assertEqual(self.results, [(0, "CANCELLED")])


class Tasks(Case, unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        asyncio.get_running_loop().set_debug(False)
        client = await self.enterAsyncContext(aio.Client(ENDPOINTS, timeout=T))
        self.aio_log = client.log(self.id())

    async def test_cancelled_sends_and_flushes_harm_no_other(self) -> None:
        async with self.aio_log.producer(max_bytes=2000) as producer:
            tasks = [asyncio.create_task(producer.send(None, str(n), self.note(n)))
                     for n in range(300)]
            for task in [asyncio.create_task(producer.flush()), *tasks[1::2]]:
                await asyncio.sleep(0)
                task.cancel()
            await asyncio.gather(*tasks[::2])
        logged = self.logged()
        self.assertEqual(logged, sorted({*logged, *range(0, 300, 2)}))

    async def test_a_task_that_only_sends_lets_the_loop_run(self) -> None:
        async with self.aio_log.producer() as producer:
            for n in itertools.takewhile(lambda _: not self.results, range(20_000)):
                await producer.send(None, str(n), self.note(n))
                time.sleep(0.001)
            self.assertTrue(self.results)

    async def test_an_async_callback_is_an_error(self) -> None:
        with self.assertRaisesRegex(TypeError, "plain function"):
            async with self.aio_log.producer() as producer:
                await producer.send(None, "", asyncio.sleep)

    async def test_lists_continue_after_a_cancellation(self) -> None:
        async with await self.aio_log.read(follow=True) as reader:
            lists = reader.batches()
            for _ in range(3):
                with self.assertRaises(TimeoutError):
                    await asyncio.wait_for(anext(lists), 0.01)
                seq = self.log.append(put("", "")).first_seq
                self.assertEqual([r.seq for r in await anext(lists)], [seq])


unittest.main()
