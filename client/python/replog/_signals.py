"""Passes SIGTERM and SIGINT to runners, and restores their default effect in forked children.

A child with the handlers of its parent ignores the SIGTERM of its pool, which then waits for ever.
Under asyncio, it also passes that signal to the event loop of the parent.
"""

import contextlib
import inspect
import os
import signal
import threading
from collections.abc import Callable, Iterator
from typing import Any

from ._core import has_workers
from ._worker import BaseWorker

DEFAULTS: dict[int, Any] = {signal.SIGTERM: signal.SIG_DFL,
                            signal.SIGINT: signal.default_int_handler}

_runners: dict[Callable[[], None], bool] = {}  # true: it receives the signals
_replaced: dict[int, Any] = {}
_forks: dict[int, tuple[list[int], set[Any]]] = {}  # by thread: the signals to reset, and its mask


@contextlib.contextmanager
def running(on_signal: Callable[[], None], wants_signals: bool) -> Iterator[None]:
    """Registers a runner. Those of the main thread share the handlers, and end in any order."""
    receives = wants_signals and threading.current_thread() is threading.main_thread()
    try:
        _runners[on_signal] = receives
        if receives and not _replaced:
            for number in DEFAULTS:
                _replaced[number] = signal.signal(number, _handle)
        yield
    finally:
        if _runners.pop(on_signal, False) and not any(_runners.copy().values()):
            while _replaced:
                number, handler = _replaced.popitem()
                if signal.getsignal(number) is _handle:
                    signal.signal(number, handler or signal.SIG_DFL)


def is_receiver(on_signal: Callable[[], None]) -> bool:
    """Returns true if a runner receives the signals."""
    return _runners.get(on_signal, False)


def _handle(*_: object) -> None:
    for on_signal, receives in _runners.copy().items():
        if receives:
            on_signal()


def _is_useless_in_child(handler: object) -> bool:
    """Returns true for the handler of an event loop, and for one that only stops workers."""
    if not inspect.isfunction(handler):
        return False
    if handler.__module__ == "asyncio.unix_events":
        return True
    try:
        used = inspect.getclosurevars(handler)
    except ValueError:  # a variable has no value yet
        return False
    code = handler.__code__
    workers = {name for name, value in {**used.globals, **used.nonlocals}.items()
               if isinstance(value, BaseWorker)}
    return bool(workers) and {*code.co_names, *code.co_freevars} - workers == {"stop"}


def _before_fork() -> None:
    numbers = [number for number in DEFAULTS if callable(handler := signal.getsignal(number))
               and (_runners or has_workers() and _is_useless_in_child(handler))]
    if numbers:  # Python would drop a signal that reaches the child before `_in_child`
        _forks[threading.get_ident()] = numbers, signal.pthread_sigmask(signal.SIG_BLOCK, numbers)


def _unblock() -> None:
    if fork := _forks.pop(threading.get_ident(), None):
        signal.pthread_sigmask(signal.SIG_SETMASK, fork[1])


def _in_child() -> None:
    _runners.clear()
    _replaced.clear()
    if fork := _forks.get(threading.get_ident()):
        signal.set_wakeup_fd(-1)
        for number in fork[0]:
            signal.signal(number, DEFAULTS[number])
    _unblock()
    _forks.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_before_fork, after_in_parent=_unblock, after_in_child=_in_child)
