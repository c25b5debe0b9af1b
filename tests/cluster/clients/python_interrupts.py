"""Stops readers of client/python at every point of their code. Argument: ENDPOINTS."""

import dis
import itertools
import linecache
import os
import sys
import threading
import unittest

import replog
from replog import Client, ReplogError, put

ENDPOINTS = sys.argv.pop(1)
MODULE = os.path.dirname(replog.__file__)
READER = tuple(os.path.join(MODULE, name) for name in ("_reader.py", "_receiver.py"))
LARGE = bytes(300_000)  # ends a reply


class Trap:
    """Calls `action` at step number `moment` of the module: a line, or an instruction."""

    def __init__(self, moment, action, step="line"):
        self.left, self.action, self.step = moment, action, step

    def __enter__(self):
        sys.settrace(self.trace)
        return self

    def __exit__(self, kind, *details):
        sys.settrace(None)
        return kind is KeyboardInterrupt

    def trace(self, frame, event, _):
        code = frame.f_code
        if self.left < 0 or not code.co_filename.startswith(
                MODULE if self.step == "line" else READER):
            return None
        if linecache.getline(code.co_filename, frame.f_lineno).strip() == "with self._lock:":
            return self.trace  # a tracer could raise before the lock is released, a signal cannot
        frame.f_trace_opcodes = self.step == "opcode"
        # Only these instructions change any state, so they stand for all before them.
        name = dis.opname[code.co_code[frame.f_lasti]]
        if event == "line" == self.step or event == "opcode" and name.startswith(
                ("CALL", "STORE_ATTR", "STORE_SUBSCR")):
            self.left -= 1
            if self.left < 0:
                self.action()
        return self.trace


def interrupt():
    raise KeyboardInterrupt


class Interrupts(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.client = client = Client(ENDPOINTS, timeout=60)
        cls.addClassCleanup(client.close)
        first = client.append(put("job/a", ""), put("job/b", LARGE), put("other", "")).first_seq
        last = client.append(put("job/c", "")).first_seq
        cls.seqs, cls.end = [first, first + 1, last], client.append(put("other", "")).last_seq
        client.create_consumer("c")

    def consume(self, action, step="line", continues=False, in_lists=False):
        """Runs a consumer once for each moment. `action` receives its reader."""
        for moment in itertools.count():
            self.client.commit_position("c", self.seqs[0], seek=True)
            received = []
            with self.client.read(consumer="c", prefix="job/", to_seq=self.end) as reader:
                with Trap(moment, lambda: action(reader), step) as trap:
                    for records in reader.batches() if in_lists else zip(reader):
                        received += [record.seq for record in records]
                        reader.commit()
                if continues:
                    received += [record.seq for record in reader]
                    self.assertEqual(received, self.seqs, f"at moment {moment}")
                reader.commit()
            self.assertEqual(received, self.seqs[:len(received)], f"at moment {moment}")
            for next_seq in (self.client.list_consumers()[0].next_seq, reader.position.next_seq):
                self.assertEqual([seq for seq in self.seqs if seq < next_seq], received,
                                 f"at moment {moment}")
            if trap.left >= 0:
                self.assertGreater(moment, 100)
                return

    def test_close_in_another_thread(self):
        closers = []

        def close(reader):
            closers.append(threading.Thread(target=reader.close))
            closers[-1].start()
            closers[-1].join(0.1)  # it may wait for a lock of this thread

        self.consume(close)
        for closer in closers:
            closer.join()

    def test_commit_and_close_in_a_signal_handler_that_ends_the_program(self):
        def handler(reader):
            reader.commit()
            reader.close()
            interrupt()

        self.consume(handler)

    def test_close_in_a_signal_handler(self):
        self.consume(lambda reader: reader.close())

    def test_keyboard_interrupt(self):
        self.consume(lambda _: interrupt(), "opcode")

    def test_a_loop_continues_after_a_keyboard_interrupt(self):
        self.consume(lambda _: interrupt(), "opcode", continues=True)

    def test_a_keyboard_interrupt_skips_no_list(self):
        self.consume(lambda _: interrupt(), "opcode", continues=True, in_lists=True)

    def test_a_signal_handler_closes_the_client(self):
        for moment in itertools.count():
            with Client(ENDPOINTS, timeout=60) as client, Trap(moment, client.close) as trap:
                try:
                    seqs = [r.seq for r in client.read(prefix="job/", to_seq=self.end)]
                    self.assertEqual(seqs, self.seqs)
                except ReplogError as error:
                    self.assertEqual(error.status, "CANCELLED")
            if trap.left >= 0:
                return

    def test_a_scan_skips_no_pair(self):
        keys = [b"job/a", b"job/b", b"job/c"]
        for closes in (False, True):
            for moment in itertools.count():
                received = []
                with self.client.scan("job/") as scan:
                    with Trap(moment, scan.close if closes else interrupt) as trap:
                        for pair in scan:
                            received.append(pair.key)
                    try:
                        received += [pair.key for pair in scan]
                        self.assertTrue(closes or received == keys, f"at moment {moment}")
                    except ReplogError as error:
                        self.assertIn("start again", error.text)
                self.assertEqual(received, keys[:len(received)], f"at moment {moment}")
                if trap.left >= 0:
                    break


unittest.main()
