"""The `Io` of replog.aio: tasks of one event loop, and grpc.aio."""

import asyncio
import contextlib
import queue
import weakref
from collections import deque
from collections.abc import AsyncGenerator, Callable
from threading import get_ident
from time import monotonic
from typing import Any

import grpc.aio  # type: ignore

from ._errors import ReplogError
from ._fork import never_free_in_child
from ._futures import LoopFuture
from ._io import Latch, Mailbox, Metadata, Monitor, Requests, Rpc, RpcFailed, Work, Worker, run

# After a failed write, newer versions of grpc.aio report this until the member's status arrives.
WRITE_FAILED = "Internal error from Core"
STATUS_WAIT_S = 0.05
POLLER = "PollerCompletionQueue._handle_events"  # with another name, the loop logs its errors
ENDING = "replog-end"
ENDING_S = 5.0  # for the generators of the program, which may use the client while the loop ends


class _PollerFilter:
    """An exception handler of a loop, which drops two harmless errors of grpc.aio.

    All loops wait for one socket, which has a byte for each event. The loop that reads it passes
    the event on, and the others get BlockingIOError. An event for a closed loop has no receiver.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._next = loop.get_exception_handler()

    def __call__(self, loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        error = context.get("exception")
        if POLLER in context.get("message", "") and (
                isinstance(error, BlockingIOError) or str(error) == "Event loop is closed"):
            return
        if self._next:
            self._next(loop, context)
        else:
            loop.default_exception_handler(context)


class _Monitor:
    """Needs no lock, because tasks change only where they wait."""

    # Any function of C that returns a false value. It is faster than an empty method.
    __enter__: Any = "".format
    __exit__: Any = "".format

    def __init__(self) -> None:
        self._waiters: dict[asyncio.Future[None], None] = {}

    def notify_all(self) -> None:
        for waiter in self._waiters:
            _wake(waiter)

    async def wait(self, timeout_s: float | None = None) -> None:
        loop = asyncio.get_running_loop()
        waiter: asyncio.Future[None] = loop.create_future()
        timer = None if timeout_s is None else loop.call_later(timeout_s, _wake, waiter)
        self._waiters[waiter] = None
        try:
            await waiter
        finally:
            del self._waiters[waiter]
            if timer:
                timer.cancel()

    async def wait_for(self, is_done: Callable[[], object], timeout_s: float | None = None) -> bool:
        deadline = None if timeout_s is None else monotonic() + timeout_s
        while not is_done():
            await self.wait(None if deadline is None else deadline - monotonic())
            if deadline is not None and monotonic() >= deadline:
                return bool(is_done())
        return True


def _wake(waiter: asyncio.Future[None]) -> None:
    if not waiter.done():
        waiter.set_result(None)


class _Latch:
    def __init__(self) -> None:
        self._is_set, self._changed = False, _Monitor()

    def is_set(self) -> bool:
        return self._is_set

    def set(self) -> None:
        self._is_set = True
        self._changed.notify_all()

    async def wait(self, timeout_s: float) -> bool:
        if timeout_s > 0:
            await self._changed.wait_for(self.is_set, timeout_s)
        return self._is_set


class _Mailbox:
    def __init__(self) -> None:
        self._items: deque[Any] = deque()
        self._changed = _Monitor()

    def put(self, item: Any) -> None:
        self._items.append(item)
        self._changed.notify_all()

    async def get(self, timeout_s: float) -> Any:
        if not await self._changed.wait_for(lambda: self._items, timeout_s):
            raise queue.Empty
        return self._items.popleft()


class _Worker:
    def __init__(self, task: asyncio.Task[None]) -> None:
        self._task = task

    def is_current(self) -> bool:
        return False  # the event loop runs the callbacks of futures, not this task

    async def join(self, timeout_s: float | None = None) -> None:
        await asyncio.wait([self._task], timeout=timeout_s)


class _Rpc:
    def __init__(self, channel: Any, call: Any) -> None:
        self.channel, self._call = channel, never_free_in_child(call)
        self._replies = aiter(call)  # `read` would drop replies once the status has arrived

    async def receive(self) -> bytes | None:
        call, task = self._call, asyncio.current_task()
        cancellations = task.cancelling() if task else 0
        try:
            reply: bytes | None = await anext(self._replies, None)
            return reply
        except (asyncio.CancelledError, UnboundLocalError, grpc.RpcError) as error:
            # If the task is cancelled just as the call ends, grpc.aio 1.51 raises the call's error
            # instead, or UnboundLocalError. It raises CancelledError if only the call is cancelled.
            call.cancel()
            if task and task.cancelling() > cancellations:
                raise asyncio.CancelledError from None
            if not isinstance(error, grpc.RpcError):
                raise RpcFailed("CANCELLED", "call was cancelled", ()) from None
            if await call.details() == WRITE_FAILED:
                await asyncio.sleep(STATUS_WAIT_S)
        status = (await call.code()).name
        if status == "OK":
            return None
        raise RpcFailed(status, await call.details(), await call.trailing_metadata())

    async def send(self, requests: Requests) -> None:
        # `receive` reports why the call has ended.
        with contextlib.suppress(grpc.RpcError, grpc.aio.BaseError, asyncio.InvalidStateError):
            while (request := await requests()) is not None:
                await self._call.write(request)
            await self._call.done_writing()

    async def headers(self) -> Metadata:
        return tuple(await self._call.initial_metadata())

    def is_active(self) -> bool:
        return not self._call.done()

    def cancel(self) -> None:
        self._call.cancel()

    def on_end(self, function: Callable[[], None]) -> None:
        self._call.add_done_callback(lambda _: function())


def _advance(generator: AsyncGenerator[None, None]) -> None:
    step: Any = generator.asend(None)
    with contextlib.suppress(StopAsyncIteration):
        run(step)


class Loop:
    """Belongs to the event loop that first uses it.

    `on_stop` is called if that loop cancels the workers, as asyncio.run does at its end.
    `on_end` runs after all tasks have ended, when the loop closes its asynchronous generators.
    """

    grpc = grpc.aio
    frames = 0

    def __init__(self, on_stop: Callable[[], None], on_end: Work) -> None:
        self._on_stop, self._on_end = on_stop, on_end
        self._guard: AsyncGenerator[None, None] | None = None
        self._loop: asyncio.AbstractEventLoop | None = None
        self._tasks: set[asyncio.Task[None]] = set()  # the loop has only weak references
        self._rpcs: weakref.WeakSet[_Rpc] = weakref.WeakSet()

    def check(self) -> None:
        if getattr(self._loop, "_thread_id", None) == get_ident():
            return  # it runs in this thread. In Python 3.11, the next line makes a system call.
        loop = asyncio.get_running_loop()
        if not self._loop:
            self._loop, self._guard = loop, self._await_end()
            _advance(self._guard)
            if not isinstance(loop.get_exception_handler(), _PollerFilter):
                loop.set_exception_handler(_PollerFilter(loop))
        if loop is not self._loop:
            raise ReplogError("FAILED_PRECONDITION", "client belongs to another event loop: "
                                                     "create a client in each loop")

    async def _await_end(self) -> AsyncGenerator[None, None]:
        try:
            yield
        except GeneratorExit:
            self._guard = None
            if task := asyncio.current_task():
                task.set_name(ENDING)
            await asyncio.sleep(0)
            kind = type(task.get_coro()) if task else None
            if others := [t for t in asyncio.all_tasks()
                          if type(t.get_coro()) is kind and t.get_name() != ENDING]:
                await asyncio.wait(others, timeout=ENDING_S)
            await self._on_end()

    def soon(self, function: Callable[[], None]) -> None:
        if self._loop:
            with contextlib.suppress(RuntimeError):  # the loop has ended
                self._loop.call_soon_threadsafe(function)

    def close(self) -> None:
        if self._guard:
            _advance(self._guard)

    def monitor(self) -> Monitor:
        return _Monitor()

    def latch(self) -> Latch:
        return _Latch()

    def mailbox(self) -> Mailbox:
        return _Mailbox()

    def future(self) -> Any:
        return LoopFuture(loop=self._loop)

    def worker(self, work: Work, name: str) -> Worker:
        task = self._start(work, name)
        task.add_done_callback(lambda _: self._on_stop() if task.cancelled() else None)
        return _Worker(task)

    def background(self, work: Work) -> None:
        self._start(work, "replog-call")

    def invoke(self, channel: Any, path: str, requests: bytes | Requests, timeout_s: float | None,
               metadata: Metadata) -> Rpc:
        options = {"timeout": timeout_s, "metadata": tuple(metadata)}
        if isinstance(requests, bytes):
            rpc = _Rpc(channel, channel.unary_stream(path)(requests, **options))
        else:
            call, stream = channel.stream_stream(path)(**options), requests
            rpc = _Rpc(channel, call)
            sender = self._start(lambda: rpc.send(stream), "replog-requests")
            # A write waits for ever if the call was cancelled before its start.
            call.add_done_callback(lambda _: sender.cancel())
        self._rpcs.add(rpc)
        return rpc

    def invoke_in_task(self, channel: Any, path: str, request: bytes, timeout_s: float | None,
                       metadata: Metadata) -> Rpc:
        return self.invoke(channel, path, request, timeout_s, metadata)

    invoke_awaited = invoke_in_task

    def probe(self, channel: Any, path: str, timeout_s: float | None,
              report: Callable[[bytes | None], None]) -> Rpc:
        rpc = self.invoke(channel, path, b"", timeout_s, ())

        async def receive() -> None:
            try:
                report(await rpc.receive())
            except RpcFailed:
                report(None)

        self.background(receive)
        return rpc

    def close_channel(self, channel: Any) -> None:
        for rpc in list(self._rpcs):
            if rpc.channel is channel:
                rpc.cancel()
        run(channel.close())  # without a time of grace, it does not wait

    def _start(self, work: Work, name: str) -> asyncio.Task[None]:
        task = asyncio.create_task(work(), name=name)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task
