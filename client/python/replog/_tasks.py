"""The tasks of a client for its leases, committed positions and extra connections.

They run on the event loop of replog.aio. The synchronous client has a loop on a thread of its own.
The program only waits for them, so KeyboardInterrupt and cancellation never interrupt a call.
"""

import asyncio
import contextlib
import queue
from collections.abc import Callable, Coroutine
from typing import Any

from ._errors import closed_error
from ._fork import Owner, never_free_in_child
from ._io import Io, Mailbox, Threads, Work

FOR_EVER_S = 1e9
JOIN_S = 2.0  # a signal handler may have interrupted the holder of a lock that the thread needs


class Tasks:
    """Runs coroutines on one event loop. Only `start` needs the thread of that loop."""

    def __init__(self, io: Io, owner: Owner) -> None:
        self._io, self._owner = io, owner
        self._tasks: set[asyncio.Task[None]] = set()  # the loop has only weak references
        self._waiters: set[Mailbox] = set()
        self._is_closed = False
        self._thread = None
        if isinstance(io, Threads):
            self._loop = never_free_in_child(asyncio.new_event_loop())
            self._thread = io.worker(self._run_loop, "replog-tasks")
        else:
            self._loop = asyncio.get_running_loop()

    def start(self, coroutine: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Returns a new task, which ends with the client at the latest."""
        task = self._loop.create_task(coroutine, name="replog-task")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        if self._is_closed:
            task.cancel()
        return task

    def post(self, function: Callable[[], object]) -> None:
        """Calls a function on the loop, without waiting. Safe in signal handlers and finalizers."""
        if not self._owner.is_other():
            with contextlib.suppress(RuntimeError):  # the loop has ended
                self._loop.call_soon_threadsafe(function)

    def spawn(self, work: Work) -> None:
        """Starts a task from any thread, unless the client is closed."""
        self.post(lambda: self._is_closed or self.start(work()))

    async def run(self, work: Work, timeout_s: float = FOR_EVER_S) -> None:
        """Starts a task, and waits for it in the way of the client. Raises its exception.

        The task continues if the wait ends earlier.
        """
        ended = self._io.mailbox()

        def report(task: asyncio.Task[None]) -> None:
            ended.put(closed_error("unknown") if task.cancelled() else task.exception())

        try:
            self._waiters.add(ended)
            if self._is_closed:
                raise closed_error()
            self.post(lambda: self.start(work()).add_done_callback(report))
            with contextlib.suppress(queue.Empty):
                if error := await ended.get(timeout_s):
                    raise error
        finally:
            self._waiters.discard(ended)

    def close(self) -> None:
        """Cancels all tasks, and fails the waits for them."""
        if not self._is_closed:
            self._is_closed = True
            self.post(self._cancel_all)
            for ended in list(self._waiters):
                ended.put(closed_error("unknown"))

    async def join(self) -> None:
        """Waits for the end of the tasks, after `close`."""
        await (self._thread.join(JOIN_S) if self._thread else self._drain())

    def _cancel_all(self) -> None:
        for task in self._tasks:
            task.cancel()
        if self._thread:
            self._loop.stop()

    async def _drain(self) -> None:
        while self._tasks:
            await asyncio.wait(self._tasks)

    async def _run_loop(self) -> None:
        with contextlib.closing(self._loop):
            self._loop.run_forever()
            self._loop.run_until_complete(self._drain())
            while self._tasks:  # the last turn of the loop has started another one
                self._loop.run_until_complete(self._drain())
