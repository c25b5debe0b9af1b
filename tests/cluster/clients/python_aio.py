"""Tests the parts of replog.aio that a conformance driver cannot reach. Argument: ENDPOINTS."""

import asyncio
import contextlib
import inspect
import itertools
import sys
import time
import unittest
from collections.abc import Awaitable
from typing import Any

import replog
from replog import ReplogError, put
from replog.aio import Client

ENDPOINTS = sys.argv.pop(1)
NOWHERE = sys.argv.pop(1)
LARGE = bytes(300_000)  # ends a reply


async def cancelled_after(turns: int, call: Awaitable[Any], turn_s: float = 0) -> list[Any]:
    """Cancels a call after some turns of the event loop. Returns its result, if it was faster."""
    task = asyncio.ensure_future(call)
    for _ in range(turns):
        time.sleep(turn_s)  # lets a reply arrive between two turns
        await asyncio.sleep(0)
    task.cancel()
    await asyncio.wait([task])
    return [] if task.cancelled() else [task.result()]


class Aio(unittest.IsolatedAsyncioTestCase):
    def client(self, endpoints: str = ENDPOINTS, **options: Any) -> Client:
        asyncio.get_running_loop().set_debug(False)
        client = Client(endpoints, timeout=60, **options)
        self.addAsyncCleanup(client.close)
        return client

    async def fails(self, status: str, call: Awaitable[object]) -> None:
        with self.assertRaises(ReplogError) as caught:
            await call
        self.assertEqual(caught.exception.status, status)

    def test_both_clients_have_the_same_methods_and_arguments(self) -> None:
        def blocking(parameter: inspect.Parameter) -> str:
            """Replaces the three types that must differ: those of a runner's handler and stop."""
            return (str(parameter).replace("aio.Job", "_worker.Job")
                    .replace("collections.abc.Awaitable[object]", "object")
                    .replace("asyncio.locks.Event", "threading.Event"))

        def methods(kind: type) -> dict[str, object]:
            return {name: list(map(blocking, inspect.signature(method).parameters.values()))
                    for name, method in inspect.getmembers(kind, inspect.isfunction)
                    if not name.startswith("_") or name == "__init__"}

        for name in replog.aio.__all__:
            self.assertEqual(methods(getattr(replog.aio, name)), methods(getattr(replog, name)))

    async def test_cancelled_reads_and_scans_lose_nothing(self) -> None:
        client = self.client()
        keys = [b"read/%02d" % n for n in range(20)]
        await client.create_consumer("c")
        for key in keys:
            await client.append(put(key, LARGE))
        for source in (await client.read(consumer="c", prefix="read/", follow=True),
                       await client.scan("read/")):
            received, n_cancelled, turns = [], 0, itertools.cycle(range(7))
            async with source, asyncio.timeout(60):
                while len(received) < len(keys):
                    items = await cancelled_after(next(turns), anext(source))
                    received += [item.key for item in items]
                    n_cancelled += not items
            self.assertEqual(received, keys)
            self.assertGreater(n_cancelled, len(keys))

    async def test_cancelled_appends_neither_block_nor_double_others(self) -> None:
        client = self.client(window=3, session_name="cancelled")
        calls = [client.append(put("cancelled", str(n))) for n in range(200)]
        results = await asyncio.gather(*(cancelled_after(n, call) if n % 2 else call
                                         for n, call in enumerate(calls)))
        await client.flush()
        log = [(int(r.value), r.seq) async for r in await client.read(prefix="cancelled")]
        self.assertEqual(len(dict(log)), len(log))
        self.assertEqual([pair for pair in log if pair[0] % 2 == 0],
                         [(n, results[n].first_seq) for n in range(0, 200, 2)])

    async def test_a_cancelled_future_does_not_stop_its_append(self) -> None:
        async with self.client() as client:
            (await client.submit(put("dropped", ""))).cancel()
        self.assertTrue(await self.client().get("dropped"))

    async def test_calls_may_be_cancelled_at_any_turn(self) -> None:
        seq = (await self.client().append(put("turn", ""))).first_seq
        for turns in range(25):
            async with self.client(f"{ENDPOINTS},{NOWHERE}") as client:
                await cancelled_after(turns, client.get("turn"))
                await cancelled_after(turns, client.read(from_end=True, follow=True))
                self.assertEqual((await client.get("turn")).seq, seq)

    async def test_a_call_may_be_cancelled_while_it_ends(self) -> None:
        client = self.client()
        await client.append(put("ends", ""))
        for turns in range(1, 40):
            await cancelled_after(turns, client.get("ends"), 0.001)
            failing = self.fails("NOT_FOUND", client.log("none").get("k"))
            await cancelled_after(turns, failing, 0.001)

    async def test_a_waiting_reader_does_not_block_the_loop(self) -> None:
        client = self.client()
        async with await client.read(from_end=True, follow=True) as reader:
            with contextlib.suppress(TimeoutError):
                self.fail(await asyncio.wait_for(anext(reader), 0.01))
            record, appended = await asyncio.gather(anext(reader), client.append(put("end", "")))
            self.assertEqual(record.seq, appended.first_seq)
            waiting = asyncio.create_task(anext(reader, None))
            await asyncio.sleep(0.01)
        self.assertIsNone(await waiting)

    async def test_close_ends_the_calls_of_other_tasks(self) -> None:
        before = asyncio.all_tasks()
        client, down = self.client(), self.client(NOWHERE, window=1)
        await client.append(put("close", ""))
        reader = await client.read(from_end=True, follow=True)
        calls = [asyncio.ensure_future(call) for call in (
            anext(reader), down.get("k"), down.append(put("k", "")), down.append(put("k", "")))]
        await asyncio.sleep(0.05)
        await asyncio.gather(client.close(), down.close())
        for call in calls:
            await self.fails("CANCELLED", call)
        async with asyncio.timeout(60):
            while asyncio.all_tasks() - before:
                await asyncio.sleep(0.01)

    async def test_another_event_loop_is_refused(self) -> None:
        client = self.client()
        await client.get("k")
        await self.fails("FAILED_PRECONDITION", asyncio.to_thread(asyncio.run, client.get("k")))


unittest.main()
