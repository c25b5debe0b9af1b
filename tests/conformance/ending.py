"""Writes records, and ends in some way. test_conformance_exits.py describes the arguments."""

import asyncio
import atexit
import contextlib
import multiprocessing
import signal
import sys
import threading
import time
from collections.abc import AsyncGenerator, Callable, Generator
from functools import partial
from typing import Any

from replog import Client, ReplogError, aio, put

LANGUAGE, ENDPOINTS, LOG, WAY, KIND, TIMEOUT_MS = sys.argv[1:]
TIMEOUT_S = int(TIMEOUT_MS) / 1000
KEYS = [f"{WAY}/{KIND}/{n}" for n in range(20)]
kept: list[object] = []


class Writer:
    def __init__(self, kind: Any = Client) -> None:
        self.client = kind(ENDPOINTS, timeout=TIMEOUT_S)
        self.log = self.client.log(LOG)
        self.producer = self.log.producer(timeout=TIMEOUT_S)
        self.futures: list[Any] = []

    def send(self, key: str) -> Any:
        return self.producer.send(key, "") if KIND == "producer" else self.log.submit(put(key, ""))

    def write(self) -> "Writer":
        self.futures = [self.send(key) for key in KEYS]
        print("written", flush=True)
        return self

    async def write_in_loop(self) -> "Writer":
        self.futures = [await self.send(key) for key in KEYS]
        print("written", flush=True)
        return self

    def finish(self) -> None:
        self.producer.close()
        for future in filter(None, self.futures):
            future.result()


def outside(end: Callable[[], object] = int) -> None:
    Writer().write()
    end()


def inside(end: Callable[[], object] = int) -> None:
    writer = Writer()
    with writer.client, writer.producer:
        writer.write()
        end()


def generator(is_kept: bool) -> None:
    def steps() -> Generator[None, None, None]:
        writer = Writer()
        with writer.client, writer.producer:
            writer.write()
            yield

    next(started := steps())
    if is_kept:
        kept.append(started)


def late_thread() -> None:
    def write() -> None:
        threading.main_thread().join()
        writer.write()

    writer = Writer()
    threading.Thread(target=write).start()


def thread() -> None:
    (started := threading.Thread(target=inside)).start()
    started.join()


def child(method: str, target: Callable[[], object] = outside) -> None:
    context: Any = multiprocessing.get_context(method)
    (process := context.Process(target=target)).start()
    process.join()
    sys.exit(process.exitcode)


def open_in_handler() -> None:
    atexit.register(outside)
    print("each write will wait", flush=True)


def handled() -> None:
    with contextlib.suppress(ReplogError):
        Writer().write().finish()


def handled_block() -> None:
    """Has more failed batches than the one that `send` reports."""
    with contextlib.suppress(ReplogError):
        with Writer().log.producer(batch_bytes=1000, timeout=0.3) as producer:
            while True:
                producer.send("k", "v")


def handled_timeout() -> None:
    writer = Writer().write()
    with contextlib.suppress(ReplogError):
        writer.client.flush(timeout=0.01)
    writer.client.close()


def interrupt(number: int) -> None:
    signal.raise_signal(number)
    time.sleep(60)


def caught_ctrl_c() -> None:
    with contextlib.suppress(KeyboardInterrupt):
        inside(partial(interrupt, signal.SIGINT))


async def outside_in_loop(end: Callable[[], object] = int) -> None:
    await Writer(aio.Client).write_in_loop()
    end()


async def inside_in_loop(end: Callable[[], object] = int, pause_s: float = 0) -> None:
    writer = Writer(aio.Client)
    async with writer.client, writer.producer:
        await writer.write_in_loop()
        end()
        await asyncio.sleep(pause_s)


async def generator_in_loop() -> None:
    async def steps() -> AsyncGenerator[None, None]:
        writer = Writer(aio.Client)
        async with writer.client, writer.producer:
            await writer.write_in_loop()
            yield

    async with contextlib.aclosing(steps()) as started:
        await anext(started)


async def abandoned_task() -> None:
    written = asyncio.Event()
    task = asyncio.create_task(inside_in_loop(written.set, 60))
    task.add_done_callback(lambda _: written.set())
    await written.wait()
    if task.done():
        task.result()


async def handled_in_loop() -> None:
    with contextlib.suppress(ReplogError):
        writer = await Writer(aio.Client).write_in_loop()
        await writer.producer.close()
        for future in filter(None, writer.futures):
            await future


def signal_in_loop(number: int) -> None:
    asyncio.run(inside_in_loop(
        lambda: asyncio.get_running_loop().call_soon(signal.raise_signal, number), 60))


def stopped_loop() -> None:
    asyncio.new_event_loop().run_until_complete(outside_in_loop())


WAYS: dict[str, dict[str, Callable[[], object]]] = {
    "python": {
        "return": outside,
        "exit": lambda: outside(sys.exit),
        "block": inside,
        "exit-in-block": lambda: inside(partial(sys.exit, 0)),
        "status-7": lambda: inside(partial(sys.exit, 7)),
        "close-client": lambda: Writer().write().client.close(),
        "generator": lambda: generator(is_kept=False),
        "open-generator": lambda: generator(is_kept=True),
        "thread": thread,
        "late-thread": late_thread,
        "fork": lambda: child("fork"),
        "spawn": lambda: child("spawn"),
        "late-thread-in-child": lambda: child("forkserver", late_thread),
        "write-in-handler": lambda: atexit.register(Writer().write),
        "close-in-handler": lambda: atexit.register(Writer().write().finish),
        "open-in-handler": open_in_handler,
        "sigterm": lambda: inside(partial(interrupt, signal.SIGTERM)),
        "ctrl-c": lambda: inside(partial(interrupt, signal.SIGINT)),
        "caught-ctrl-c": caught_ctrl_c,
        "handled": handled,
        "handled-block": handled_block,
        "handled-timeout": handled_timeout,
    },
    "aio": {
        "return": lambda: asyncio.run(outside_in_loop()),
        "exit": lambda: asyncio.run(outside_in_loop(sys.exit)),
        "block": lambda: asyncio.run(inside_in_loop()),
        "exit-in-block": lambda: asyncio.run(inside_in_loop(partial(sys.exit, 0))),
        "status-7": lambda: asyncio.run(inside_in_loop(partial(sys.exit, 7))),
        "generator": lambda: asyncio.run(generator_in_loop()),
        "abandoned-task": lambda: asyncio.run(abandoned_task()),
        "stopped-loop": stopped_loop,
        "fork": lambda: child("fork", stopped_loop),
        "sigterm": lambda: signal_in_loop(signal.SIGTERM),
        "ctrl-c": lambda: signal_in_loop(signal.SIGINT),
        "handled": lambda: asyncio.run(handled_in_loop()),
    },
}

if __name__ == "__main__":
    signal.signal(signal.SIGINT, signal.default_int_handler)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    atexit.register(print, "cleaned up")
    WAYS[LANGUAGE][WAY]()
