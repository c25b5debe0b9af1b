"""The ways to wait and to use gRPC, in which the two clients differ.

The protocol is written once, as coroutines over `Io`. With `Threads` their waits block and never
suspend, so `run` completes them without an event loop. `_loop.py` has the `Io` for asyncio.
"""

import _thread
import asyncio
import contextlib
import queue
import threading
from collections.abc import Callable, Coroutine, Sequence
from time import monotonic
from typing import Any, Protocol, TypeVar

import grpc  # type: ignore
import grpc.aio  # type: ignore

from . import _streams
from ._errors import ReplogError, Status
from ._exit import is_ending
from ._fork import never_free, never_free_in_child
from ._futures import ThreadFuture

T = TypeVar("T")
Work = Callable[[], Coroutine[Any, Any, None]]
Requests = Callable[[], Coroutine[Any, Any, bytes | None]]  # returns None after the last one
Metadata = Sequence[tuple[str, str]]

# Python runs signal handlers only while the main thread is awake. A signal does not wake it if
# another thread receives it, or if it arrives just before a wait.
SIGNAL_S = 0.5
CHANNEL_CLOSED = (ValueError, grpc.aio.UsageError)  # raised by the start of a call
MANY_REPLIES = ("/Read", "/Scan")

# gRPC could not start a thread for a call of these channels. Closing one would wait for ever.
_stuck_channels: list[Any] = []


def run(coroutine: Coroutine[Any, Any, T]) -> T:
    """Returns the result of a coroutine that never suspends."""
    try:
        coroutine.send(None)
    except StopIteration as end:
        result: T = end.value
        return result
    raise RuntimeError(f"{coroutine!r} needs an event loop")


class RpcFailed(Exception):
    """A call of gRPC has ended with a status other than OK."""

    def __init__(self, status: Status, details: str | None, trailers: Any) -> None:
        self.status, self.details = status, details or ""
        self.trailers: dict[str, str] = {key: value for key, value in trailers or ()}


class Rpc(Protocol):
    """A call of gRPC. `receive` returns None at its end, or raises RpcFailed."""

    async def receive(self) -> bytes | None: ...
    async def headers(self) -> Metadata: ...
    def is_active(self) -> bool: ...
    def cancel(self) -> None: ...
    def on_end(self, function: Callable[[], None]) -> None: ...


class Monitor(Protocol):
    """A lock with a condition. `wait` releases the lock, and may return early."""

    def __enter__(self) -> object: ...
    def __exit__(self, *exception: Any) -> None: ...
    def notify_all(self) -> None: ...
    async def wait(self, timeout_s: float | None = None) -> None: ...
    async def wait_for(self, is_done: Callable[[], object],
                       timeout_s: float | None = None) -> bool: ...


class Latch(Protocol):
    """A flag that is set once."""

    def is_set(self) -> bool: ...
    def set(self) -> None: ...
    async def wait(self, timeout_s: float) -> bool: ...


class Mailbox(Protocol):
    """A queue. `get` raises queue.Empty after the timeout, and removes nothing if cancelled."""

    def put(self, item: Any) -> None: ...
    async def get(self, timeout_s: float) -> Any: ...


class Worker(Protocol):
    """A thread or a task."""

    def is_current(self) -> bool: ...
    async def join(self, timeout_s: float | None = None) -> None: ...


class Io(Protocol):
    """Creates the objects above."""

    grpc: Any  # the module that creates channels
    frames: int  # on the stack between a public method and its coroutine

    def check(self) -> None:
        """Raises ReplogError if the caller cannot use the client."""

    def soon(self, function: Callable[[], None]) -> None:
        """Calls a function in a thread that may use the client. For finalizers."""

    def close(self) -> None:
        """Notes that the client is closed."""

    def monitor(self) -> Monitor: ...
    def latch(self) -> Latch: ...
    def mailbox(self) -> Mailbox: ...

    def future(self) -> Any:
        """Returns a future for the result of an append."""

    def worker(self, work: Work, name: str) -> Worker:
        """Starts work that lasts until the client is closed."""

    def background(self, work: Work) -> None:
        """Starts work that ends with a call of gRPC."""

    def invoke(self, channel: Any, path: str, requests: bytes | Requests, timeout_s: float | None,
               metadata: Metadata) -> Rpc:
        """Starts a call."""

    def invoke_awaited(self, channel: Any, path: str, request: bytes, timeout_s: float | None,
                       metadata: Metadata) -> Rpc:
        """Returns a call with one reply, for which the caller waits at once. Nobody cancels it."""

    def invoke_in_task(self, channel: Any, path: str, request: bytes, timeout_s: float | None,
                       metadata: Metadata) -> Rpc:
        """Starts a call with one reply, for which a task of `_tasks.py` waits without a thread."""

    def probe(self, channel: Any, path: str, timeout_s: float | None,
              report: Callable[[bytes | None], None]) -> Rpc:
        """Sends an empty request, and reports the reply or None. Keep the result until then."""

    def close_channel(self, channel: Any) -> None:
        """Closes a channel, and cancels its calls."""


class _Monitor:
    # `with` calls the lock directly. In a method, a KeyboardInterrupt could leave it locked.
    __slots__ = ("__enter__", "__exit__", "notify_all", "_condition")

    def __init__(self) -> None:
        lock: Any = threading.RLock()
        self._condition = threading.Condition(lock)
        self.__enter__, self.__exit__ = lock.__enter__, lock.__exit__
        self.notify_all = self._condition.notify_all

    async def wait(self, timeout_s: float | None = None) -> None:
        self._condition.wait(timeout_s)

    async def wait_for(self, is_done: Callable[[], object], timeout_s: float | None = None) -> bool:
        return bool(self._condition.wait_for(is_done, timeout_s))


class _Latch:
    """Is like threading.Event, but a signal handler may set it or raise an exception in `wait`."""

    def __init__(self) -> None:
        self._is_set = False
        self._gate = threading.Lock()
        self._gate.acquire()

    def is_set(self) -> bool:
        return self._is_set

    def set(self) -> None:
        self._is_set = True
        self._open()

    async def wait(self, timeout_s: float) -> bool:
        if not self._is_set and timeout_s > 0 and self._gate.acquire(timeout=timeout_s):
            self._open()
        return self._is_set

    def _open(self) -> None:
        with contextlib.suppress(RuntimeError):  # it is open already
            self._gate.release()


class _Mailbox:
    def __init__(self) -> None:
        self._items: queue.SimpleQueue[Any] = queue.SimpleQueue()

    def put(self, item: Any) -> None:
        self._items.put(item)

    async def get(self, timeout_s: float) -> Any:
        deadline = monotonic() + timeout_s
        is_main = threading.current_thread() is threading.main_thread()
        while is_main and deadline - monotonic() > SIGNAL_S:
            with contextlib.suppress(queue.Empty):
                return self._items.get(timeout=SIGNAL_S)
        return self._items.get(timeout=max(0, deadline - monotonic()))


class _Worker:
    def __init__(self, work: Work, name: str) -> None:
        self._thread = threading.Thread(target=lambda: run(work()), name=name, daemon=True)
        try:
            self._thread.start()
        except RuntimeError as error:
            raise _no_thread_error() from error

    def is_current(self) -> bool:
        return threading.current_thread() is self._thread

    async def join(self, timeout_s: float | None = None) -> None:
        self._thread.join(timeout_s)


class _Rpc:
    def __init__(self, call: Any) -> None:
        self._call = never_free_in_child(call)

    async def receive(self) -> bytes | None:
        call = self._call
        try:
            reply: bytes | None = next(call, None)
        except grpc.RpcError:
            raise RpcFailed(call.code().name, call.details(), call.trailing_metadata()) from None
        return reply

    async def headers(self) -> Metadata:
        return self._call.initial_metadata() or ()

    def is_active(self) -> bool:
        return bool(self._call.is_active())

    def cancel(self) -> None:
        self._call.cancel()

    def on_end(self, function: Callable[[], None]) -> None:
        if not self._call.add_callback(function):
            function()


class _TaskStream(_Rpc):
    async def receive(self) -> bytes | None:
        reply = await _streams.next_reply(self._call)
        return await super().receive() if reply is None else reply


class _TaskRpc(_Rpc):
    def __init__(self, call: Any) -> None:
        super().__init__(call)
        loop, ended = asyncio.get_running_loop(), asyncio.Event()
        self._ended, self._is_received = ended, False

        def wake(_: object) -> None:
            with contextlib.suppress(RuntimeError):  # the loop has ended
                loop.call_soon_threadsafe(ended.set)

        call.add_done_callback(wake)

    async def receive(self) -> bytes | None:
        call = self._call
        await self._ended.wait()
        if call.code().name != "OK":
            raise RpcFailed(call.code().name, call.details(), call.trailing_metadata())
        reply: bytes | None = None if self._is_received else call.result()
        self._is_received = True
        return reply


class _BlockingRpc:
    """A call with one request and one reply, for which gRPC needs no thread.

    It runs within the first `receive`. Only its timeout and the end of its channel cancel it.
    """

    def __init__(self, channel: Any, path: str, requests: bytes | Requests,
                 timeout_s: float | None, metadata: Metadata) -> None:
        self._channel, self._path, self._requests = channel, path, requests
        self._options = timeout_s, metadata
        self._headers: Metadata = ()
        self._is_active = True
        self._on_end: list[Callable[[], None]] = []

    async def receive(self) -> bytes | None:
        try:
            return await self._call() if self._is_active else None
        finally:
            self.cancel()

    async def _call(self) -> bytes | None:
        if self._channel in _stuck_channels:
            raise RpcFailed("UNAVAILABLE", "gRPC could not start a thread", ())
        request = self._requests if isinstance(self._requests, bytes) else await self._requests()
        if request is None:
            return None
        try:
            reply, call = self._channel.unary_unary(self._path).with_call(request, *self._options)
        except grpc.RpcError as error:
            raise RpcFailed(error.code().name, error.details(), error.trailing_metadata()) from None
        except CHANNEL_CLOSED:
            raise RpcFailed("CANCELLED", "channel was closed", ()) from None
        self._headers = call.initial_metadata() or ()
        return None if reply is None else bytes(reply)

    async def headers(self) -> Metadata:
        return self._headers

    def is_active(self) -> bool:
        return self._is_active

    def cancel(self) -> None:
        self._is_active = False
        functions, self._on_end = self._on_end, []
        for function in functions:
            function()

    def on_end(self, function: Callable[[], None]) -> None:
        self._on_end.append(function)
        if not self._is_active:
            self.cancel()


def _no_thread_error() -> ReplogError:
    if is_ending():
        return ReplogError("FAILED_PRECONDITION", "this Python starts no thread after the end of "
                           "the main thread: make the call before that end")
    return ReplogError("RESOURCE_EXHAUSTED", "the client cannot start a thread: raise the limit of "
                       "threads, or share one client")


def _start_with_threads(channel: Any, start: Callable[[], Any]) -> Any:
    """Returns a new call of gRPC, or None if Python refuses threads.

    Python 3.12 does so in exit handlers, and up to 3.12.2 as soon as the main thread has ended.
    """
    if channel in _stuck_channels:
        return None
    if _stuck_channels or is_ending():
        try:
            _thread.start_new_thread(int, ())
        except RuntimeError:
            return None
    try:
        return start()
    except RuntimeError as error:
        _stuck_channels.append(channel)
        never_free((channel, error))  # their destructors would wait, too
        return None


class Threads:
    """The `Io` of the synchronous client."""

    grpc = grpc
    frames = 1

    def check(self) -> None:
        """Accepts every thread."""

    def soon(self, function: Callable[[], None]) -> None:
        # The collector may run while this thread holds a lock of grpcio, or one of `threading`.
        with contextlib.suppress(RuntimeError):  # the program is ending
            _thread.start_new_thread(function, ())

    def close(self) -> None:
        """Has no resources."""

    def monitor(self) -> Monitor:
        return _Monitor()

    def latch(self) -> Latch:
        return _Latch()

    def mailbox(self) -> Mailbox:
        return _Mailbox()

    def future(self) -> Any:
        return ThreadFuture()

    def worker(self, work: Work, name: str) -> Worker:
        return _Worker(work, name)

    def background(self, work: Work) -> None:
        try:
            _thread.start_new_thread(lambda: run(work()), ())  # Thread.start is unsafe to interrupt
        except RuntimeError as error:
            raise _no_thread_error() from error

    def invoke(self, channel: Any, path: str, requests: bytes | Requests, timeout_s: float | None,
               metadata: Metadata) -> Rpc:
        # All kinds of methods are streams on the wire. A thread of gRPC consumes the messages.
        messages = iter([requests]) if isinstance(requests, bytes) else _each(requests)
        if call := _start_with_threads(
                channel, lambda: channel.stream_stream(path)(messages, timeout_s, metadata)):
            return _Rpc(call)
        if path.endswith(MANY_REPLIES):
            raise _no_thread_error()
        return _BlockingRpc(channel, path, requests, timeout_s, metadata)

    def invoke_awaited(self, channel: Any, path: str, request: bytes, timeout_s: float | None,
                       metadata: Metadata) -> Rpc:
        return _BlockingRpc(channel, path, request, timeout_s, metadata)

    def invoke_in_task(self, channel: Any, path: str, request: bytes, timeout_s: float | None,
                       metadata: Metadata) -> Rpc:
        call = _start_with_threads(
            channel, lambda: channel.unary_unary(path).future(request, timeout_s, metadata))
        if call:
            return _TaskRpc(call)
        return _BlockingRpc(channel, path, request, timeout_s, metadata)

    def probe(self, channel: Any, path: str, timeout_s: float | None,
              report: Callable[[bytes | None], None]) -> Rpc:
        call = _start_with_threads(
            channel, lambda: never_free_in_child(channel.unary_unary(path).future(b"", timeout_s)))
        if not call:
            report(None)
            return _BlockingRpc(channel, path, b"", timeout_s, ())
        call.add_done_callback(lambda c: report(c.result() if c.code().name == "OK" else None))
        return _Rpc(call)

    def close_channel(self, channel: Any) -> None:
        if channel not in _stuck_channels:
            channel.close()


def stream_in_task(channel: Any, path: str, request: bytes, timeout_s: float | None,
                   metadata: Metadata) -> Rpc:
    """Starts a call on a synchronous channel, for whose replies a task of `_tasks.py` waits."""
    return _TaskStream(_streams.start(channel, path, request, timeout_s, metadata))


def _each(requests: Requests) -> Any:
    return iter(lambda: run(requests()), None)
