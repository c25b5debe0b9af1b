"""Waits for a reply of a synchronous gRPC stream without a thread.

The public way needs a thread for each stream, which gRPC wakes ten times a second. Thousands of
readers would use up the processor. This is the only use of private names of grpcio. Without them,
it takes the public way, and reports that once.
"""

import _thread
import asyncio
import contextlib
import functools
import sys
from collections.abc import Callable
from typing import Any

import grpc  # type: ignore

Report = Callable[[bytes | None], None]


def start(channel: Any, path: str, request: bytes, *options: object) -> Any:
    """Starts a call for `next_reply`."""
    method = channel.unary_stream(path)
    kind = type(method)
    if (kind.__module__, kind.__name__) == ("grpc._channel", "_UnaryStreamMultiCallable"):
        return method(request, *options)
    # OpenTelemetry would return a generator, and GRPC_SINGLE_THREADED_UNARY_STREAM a call without
    # callbacks. Neither affects a stream of requests, which costs a thread until they are sent.
    return channel.stream_stream(path)(iter([request]), *options)


async def next_reply(call: Any) -> bytes | None:
    """Returns the next reply, or None once the call has its status."""
    loop = asyncio.get_running_loop()
    result: asyncio.Future[bytes | None] = loop.create_future()

    def deliver(reply: bytes | None) -> None:
        if not result.done():
            result.set_result(reply)

    def report(reply: bytes | None) -> None:
        with contextlib.suppress(RuntimeError):  # the loop has ended
            loop.call_soon_threadsafe(deliver, reply)

    try:
        _request(call, report)
    except (AttributeError, TypeError):
        _thread.start_new_thread(_wait, (call, report))
        _warn_once()
    return await result


@functools.cache
def _warn_once() -> None:
    with contextlib.suppress(OSError, ValueError):  # a daemon may have closed stderr
        print(f"replog: each reader needs a thread with grpcio {grpc.__version__} or its "
              "interceptors: for thousands of readers, upgrade replog or remove the interceptors",
              file=sys.stderr, flush=True)


def _request(call: Any, report: Report) -> None:
    state, core = call._state, grpc._channel.cygrpc
    handle, kind = grpc._channel._event_handler(state, None), core.OperationType.receive_message

    def report_end() -> None:
        if not call.add_callback(lambda: report(None)):
            report(None)

    def on_event(event: object) -> object:
        is_last = handle(event)
        reply, state.response = state.response, None
        if reply is None:
            report_end()
        else:
            report(reply)
        return is_last

    with state.condition:
        expect = state.due.add
        if (state.code is None and state.response is None
                and call._call.operate((core.ReceiveMessageOperation(0),), on_event)):
            expect(kind)
        else:
            report_end()


def _wait(call: Any, report: Report) -> None:
    try:
        report(next(call, None))
    except (grpc.RpcError, ValueError):
        report(None)
