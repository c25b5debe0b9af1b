"""Tests the calls that wait in the thread of their caller. Arguments: ENDPOINT MEMBER_PID."""

import os
import signal
import sys
import threading
import unittest
from collections.abc import Callable
from pathlib import Path
from unittest import mock

from replog import Client, ReplogError, put

ENDPOINT, MEMBER = sys.argv.pop(1), int(sys.argv.pop(1))


def connect() -> Client:
    client = Client(ENDPOINT, timeout=600)
    client.get("k")
    return client


def pause_member() -> None:
    os.kill(MEMBER, signal.SIGSTOP)
    threads = Path(f"/proc/{MEMBER}/task")
    while not all(") T " in stat.read_text() for stat in threads.glob("*/stat")):
        os.sched_yield()


class Gets(unittest.TestCase):
    def setUp(self) -> None:
        self.client = connect()
        self.addCleanup(self.client.close)
        self.addCleanup(os.kill, MEMBER, signal.SIGCONT)

    def get_until(self, handler: Callable[..., object], timeout: float | None = None) -> None:
        pause_member()
        signal.signal(signal.SIGALRM, handler)
        signal.setitimer(signal.ITIMER_REAL, 0.05)
        self.client.get("k", timeout=timeout)

    def ends_with(self, status: str, handler: Callable[..., object], **options: float) -> None:
        with self.assertRaises(ReplogError) as caught:
            self.get_until(handler, **options)
        self.assertEqual(caught.exception.status, status)

    def test_no_thread_starts(self) -> None:
        self.client.append(put("k", "v"))
        self.client.close()
        with connect() as client, mock.patch.object(threading.Thread, "start") as start:
            self.assertEqual([client.get("k").value, client.get("other")], [b"v", None])
        start.assert_not_called()

    def test_ctrl_c_leaves_the_client_usable(self) -> None:
        self.assertRaises(KeyboardInterrupt, self.get_until, signal.default_int_handler)
        os.kill(MEMBER, signal.SIGCONT)
        self.assertIsNone(self.client.get("other"))

    def test_a_signal_handler_closes_the_client(self) -> None:
        self.ends_with("CANCELLED", lambda *_: self.client.close())

    def test_another_thread_closes_the_client(self) -> None:
        self.ends_with("CANCELLED", lambda *_: threading.Thread(target=self.client.close).start())

    def test_the_deadline_passes(self) -> None:
        self.ends_with("DEADLINE_EXCEEDED", lambda *_: None, timeout=0.1)


if not unittest.main(exit=False).result.wasSuccessful():
    sys.exit(1)
# A child and this process must end while a daemon waits for a reply.
waiting = threading.Thread(target=connect().get, args=("k",), daemon=True)
pause_member()
waiting.start()
waiting.join(0.05)
if child := os.fork():
    assert os.waitpid(child, 0)[1] == 0 and waiting.is_alive()
