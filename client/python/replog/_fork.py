"""Keeps a forked process away from the connections of its parent.

gRPC has threads and an epoll descriptor for the whole process, from its first channel until the
last one is closed. A child of that time lacks the threads, and shares the descriptor. Its calls
hang, even on a new channel. A socket that it adds to the descriptor crashes the parent.
"""

import atexit
import contextlib
import ctypes
import mmap
import os
import re
import select
import sys
import time
import weakref
from pathlib import Path
from typing import TypeVar

import grpc  # type: ignore

from ._errors import Outcome, ReplogError

T = TypeVar("T")

# By default, grpcio 1.51 makes each fork wait for its threads, which may never end. It reads this
# variable when the first channel opens.
os.environ.setdefault("GRPC_ENABLE_FORK_SUPPORT", "0")
# That version also waits for its pool of threads, whatever the variable is. In builds with
# assertions, such as that of Debian 13, an unused poller occupies one of those threads for ever.
if grpc.__version__.startswith("1.51."):
    os.environ["GRPC_EXPERIMENTS"] = (os.environ.get("GRPC_EXPERIMENTS", "")
                                      + ",-posix_event_engine_enable_polling").lstrip(",")

GRPC_THREADS = (b"grpc_global_tim", b"event_engine", b"default-executo", b"grpc_shutdown",
                b"lifeguard")
SHUTDOWN_S = 1.0  # recent versions end these threads shortly after the last channel was closed
MADV_WIPEONFORK = 18


def _wiped_at_fork() -> memoryview | None:
    """Returns integers that Linux sets to 0 in a child, also after a fork in C."""
    if sys.platform == "linux":
        with contextlib.suppress(OSError):
            page = mmap.mmap(-1, mmap.PAGESIZE, mmap.MAP_PRIVATE)
            page.madvise(MADV_WIPEONFORK)
            return memoryview(page).cast("i")
    return None


_known_pid = _wiped_at_fork()  # saves a system call for each append
_objects: weakref.WeakSet[object] = weakref.WeakSet()
_open: weakref.WeakSet["Owner"] = weakref.WeakSet()
_owners: weakref.WeakSet["Owner"] = weakref.WeakSet()
_has_connected = False
_shutdown_deadline = 0.0
_parent_runs_grpc = False  # set before a fork, for the child
_parent_epolls: list[int] = []
_is_grpc_inherited = False


def inherited_error(outcome: Outcome = "not-applied") -> ReplogError:
    """Returns the error for a call on a client of the parent."""
    return ReplogError("FAILED_PRECONDITION", "client belongs to the process that has forked this "
                       "one: create the client after the fork, in the process that uses it",
                       outcome)


class Owner:
    """The process that has created a client."""

    def __init__(self) -> None:
        self._pid = os.getpid()
        if _known_pid:
            _known_pid[0] = self._pid
        # Is `is_other` without a system call, but misses a fork in C that skips Python's hooks.
        self.is_inherited = False
        _owners.add(self)

    def is_other(self) -> bool:
        """Returns true in a child of that process."""
        return os.getpid() != self._pid

    def check(self) -> None:
        """Raises "FAILED_PRECONDITION" if the client cannot work in this process."""
        if not (_known_pid and _known_pid[0] == self._pid) and self.is_other():
            raise inherited_error()
        if _is_grpc_inherited:
            raise ReplogError(
                "FAILED_PRECONDITION", "gRPC was in use when this process was forked, and cannot "
                "work in it: close all clients and gRPC channels before the fork, or start the "
                'process with multiprocessing.get_context("spawn")')

    def connects(self) -> None:
        """Notes that the client is about to open a channel."""
        global _has_connected
        _has_connected = True
        _open.add(self)

    def has_closed(self) -> None:
        """Notes that the client has closed its channels."""
        global _shutdown_deadline
        if self in _open:
            _shutdown_deadline = time.monotonic() + SHUTDOWN_S
        _open.discard(self)


def never_free_in_child(grpc_object: T) -> T:
    """Returns its argument, whose destructor would cancel a call or close a connection."""
    _objects.add(grpc_object)
    return grpc_object


def _runs_grpc() -> bool:
    """Returns true if gRPC has threads, which may also serve other libraries."""
    try:
        threads = os.listdir("/proc/self/task")
    except OSError:
        return _has_connected
    for thread in threads:
        with contextlib.suppress(OSError):  # it may end meanwhile
            if Path(f"/proc/self/task/{thread}/comm").read_bytes().startswith(GRPC_THREADS):
                return True
    return False


def _find_epolls() -> list[int]:
    """Returns the epoll descriptors of gRPC: they have an entry that points into its library."""
    found = []
    with contextlib.suppress(OSError):
        maps = Path("/proc/self/maps").read_bytes()
        # Its variables may also lie in the mapping after the last one of the file.
        spans = re.findall(rb"^(\w+)-.*/(?:cygrpc|libgrpc)[^/\n]*\n(?=\w+-(\w+))", maps, re.M)
        for fd in os.listdir("/proc/self/fd"):
            with contextlib.suppress(OSError):  # it may be closed meanwhile
                if os.readlink(f"/proc/self/fd/{fd}") != "anon_inode:[eventpoll]":
                    continue
                entries = re.findall(rb"data: *(\w+)", Path(f"/proc/self/fdinfo/{fd}").read_bytes())
                if any(int(low, 16) <= int(pointer, 16) < int(high, 16)
                       for pointer in entries for low, high in spans):
                    # No effect on epoll. It marks the descriptor, which gRPC may replace itself.
                    os.set_blocking(int(fd), False)
                    found.append(int(fd))
    return found


def _before_fork() -> None:
    global _parent_runs_grpc, _parent_epolls
    while not _open and time.monotonic() < _shutdown_deadline and _runs_grpc():
        time.sleep(0.002)
    _parent_runs_grpc, _parent_epolls = _runs_grpc(), _find_epolls() if _open else []


def _in_child() -> None:
    global _is_grpc_inherited
    if _known_pid:
        _known_pid[0] = 0  # an emulator may ignore the advice
    for owner in _owners:
        owner.is_inherited = True
    # grpcio 1.51 restarts some timers in a child. They connect to members that were unreachable.
    # The search misses a descriptor of recent versions, but those start no thread in a child.
    for fd in _parent_epolls:
        with contextlib.suppress(OSError), select.epoll() as own:
            if not os.get_blocking(fd):
                os.dup2(own.fileno(), fd, inheritable=False)
    _is_grpc_inherited = _is_grpc_inherited or _parent_runs_grpc or bool(_open)
    _keep_objects()


def never_free(kept: object) -> None:
    """Takes a reference that is never released, not even while the interpreter ends."""
    ctypes.pythonapi.Py_IncRef(ctypes.py_object(kept))


def _keep_objects() -> None:
    never_free(list(_objects))


# A daemon thread may be ended while it has the lock of a call, whose destructor would wait for it.
atexit.register(_keep_objects)

if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_before_fork, after_in_child=_in_child)
