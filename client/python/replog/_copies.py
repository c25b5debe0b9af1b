"""Lets the methods of replog.aio copy their arguments at the call.

A coroutine reads its arguments only when it starts, which `create_task` and `gather` postpone.
"""

import asyncio
import functools
import inspect
from collections.abc import Callable, Iterable, Mapping
from itertools import islice
from typing import Any, TypeVar, cast

from ._checks import frozen
from ._extras import MAX_HEADERS

Method = TypeVar("Method", bound=Callable[..., Any])


def copies_conditions(method: Method) -> Method:
    """Decorates a method with the option `conditions`. Its writes are immutable."""
    def call(*arguments: Any, **options: Any) -> Any:
        if options and isinstance(options.get("conditions"), Iterable):
            options["conditions"] = tuple(options["conditions"])
        return method(*arguments, **options)

    return _like(method, call)


def copies_record(send: Method) -> Method:
    """Decorates `Producer.send`."""
    def call(self: Any, key: Any, value: Any, on_done: Any = None, headers: Any = None,
             event_time_ms: Any = None, ttl: Any = None) -> Any:
        return send(self, key if type(key) is bytes else frozen(key),
                    value if type(value) is bytes else frozen(value), on_done,
                    None if headers is None else _frozen_headers(headers), event_time_ms, ttl)

    return _like(send, call)


def _frozen_headers(headers: Any) -> Any:
    """Leaves invalid headers to the checks of the method."""
    if isinstance(headers, str | bytes) or not isinstance(headers, Iterable):
        return headers
    pairs = islice(headers.items() if isinstance(headers, Mapping) else headers, MAX_HEADERS + 1)
    return [tuple(map(frozen, pair)) if isinstance(pair, tuple | list) else pair for pair in pairs]


def _like(method: Method, call: Any) -> Method:
    """Marks a wrapper as a coroutine function, for mocks and frameworks."""
    if mark := getattr(inspect, "markcoroutinefunction", None):
        mark(call)
    else:  # Python 3.11
        call._is_coroutine = getattr(asyncio.coroutines, "_is_coroutine")
    return cast(Method, functools.wraps(method)(call))
