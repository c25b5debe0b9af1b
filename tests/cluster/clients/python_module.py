"""Tests the parts of client/python that a conformance driver cannot reach. Argument: ENDPOINTS."""

import queue
import sys
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

import grpc
from replog import Client, Condition, ReplogError, SessionTakenOver, Tls, put

ENDPOINTS = sys.argv.pop(1)
NOWHERE = "127.0.0.1:1"


class Module(unittest.TestCase):
    def client(self, endpoints=ENDPOINTS, timeout=60, **options):
        client = Client(endpoints, timeout=timeout, **options)
        self.addCleanup(client.close)
        return client

    def fails(self, status, function, *args, **options):
        with self.assertRaises(ReplogError) as caught:
            function(*args, **options)
        self.assertEqual((caught.exception.status, caught.exception.outcome),
                         (status, "not-applied"))

    def test_threads_share_a_window(self):
        client = self.client(window=3)
        with ThreadPoolExecutor(8) as pool:
            seqs = pool.map(lambda i: client.append(put("shared", str(i))).first_seq, range(200))
        self.assertEqual({int(r.value): r.seq for r in client.read(prefix="shared")},
                         dict(enumerate(seqs)))

    def test_outcomes_match_the_log_after_a_takeover_in_a_full_window(self):
        old, new = self.client(session_name="s"), self.client(session_name="s")
        futures = [old.submit(put("taken", "")) for _ in range(300)]
        with ThreadPoolExecutor() as pool:
            opening = pool.submit(new.session)
            while not opening.done():
                futures.append(old.submit(put("taken", "")))
        self.assertRaises(SessionTakenOver, old.append, put("taken", ""))
        seqs = [r.seq for r in new.read(prefix="taken")]
        for future, seq in zip(futures, seqs):
            error = future.exception()
            self.assertTrue(error.outcome == "unknown" if error
                            else future.result().first_seq == seq, error)
        self.assertTrue(all(future.exception() for future in futures[len(seqs):]))

    def test_an_evicted_session_is_replaced(self):
        client = self.client()
        client.append(put("evicted", "1"))
        with grpc.insecure_channel(ENDPOINTS) as channel:
            open_session = channel.unary_unary("/replog.v1.Log/OpenSession")
            for _ in range(11):
                for call in [open_session.future(b"", 60) for _ in range(100)]:
                    call.result()
        client.append(put("evicted", "2"))
        self.assertEqual([r.value for r in client.read(prefix="evicted")], [b"1", b"2"])

    def test_an_append_is_a_copy(self):
        client, key = self.client(), bytearray(b"copy/a")
        conditions = [Condition(key, 0)]
        future = client.submit(put(key, key), conditions=conditions)  # it is sent later
        key[-1:], conditions[0] = b"b", Condition("copy/a", 1)
        self.assertEqual(future.result().first_seq, client.get("copy/a").seq)
        self.assertEqual(client.get("copy/a").value, b"copy/a")

    def test_window_bytes_deadline_and_close(self):
        client = self.client(NOWHERE, window_bytes=100)
        self.fails("DEADLINE_EXCEEDED", client.append, put("k", ""), timeout=0.05)
        future = client.submit(put("k", bytes(200)))
        self.fails("RESOURCE_EXHAUSTED", client.submit, put("k", ""), timeout=0.05)
        errors = queue.SimpleQueue()

        def append_in_callback(_):
            try:
                client.append(put("k", ""))
            except ReplogError as error:
                errors.put(error.status)

        future.add_done_callback(append_in_callback)
        client.close()
        self.assertEqual(errors.get_nowait(), "FAILED_PRECONDITION")
        self.fails("CANCELLED", future.result)
        self.fails("CANCELLED", client.get, "k")

    def test_with_flushes_and_close_ends_a_reader(self):
        with self.client() as client:
            future = client.submit(put("flushed", ""))
        client = self.client()
        reader = client.read(future.result(0).last_seq + 1, follow=True)
        self.assertIsNone(reader.poll(0.05))
        threading.Timer(0.05, client.close).start()
        self.fails("CANCELLED", next, reader)

    def test_a_waiting_consumer_passes_skipped_but_not_uncommitted_records(self):
        client = self.client()
        first = client.append(put("rare", "")).first_seq
        client.create_consumer("c", next_seq=first)
        other = client.append(put("other", "")).first_seq
        self.assertEqual([r.seq for r in client.read(consumer="c", prefix="rare")], [first])
        with client.read(consumer="c", prefix="rare", follow=True) as reader:
            self.assertEqual(next(reader).seq, first)
            reader.commit()
            deadline = time.monotonic() + 60
            while client.list_consumers()[0].next_seq <= other:
                self.assertIsNone(reader.poll(0.1))
                self.assertLess(time.monotonic(), deadline)

    def test_to_seq_ends_a_read_inside_a_batch(self):
        client = self.client()
        first = client.append(*[put("range", "")] * 3).first_seq
        reader = client.read(first, to_seq=first + 1, follow=True)
        self.assertEqual([r.seq for r in reader], [first, first + 1])
        self.assertEqual(reader.position.next_seq, first + 2)

    def test_limits_of_zero_return_nothing(self):
        client = self.client()
        client.append(put("zero", ""))
        self.assertEqual([*client.scan(limit=0), *client.read(count=0, follow=True)], [])
        self.fails("INVALID_ARGUMENT", client.scan, limit=-1)
        self.fails("INVALID_ARGUMENT", client.read, count=1.5)
        self.fails("INVALID_ARGUMENT", client.append, put("k", ""), ack="most")

    def test_a_reader_counts_seeks_and_ends_its_batch_first(self):
        client = self.client()
        first = client.append(*[put("seek", "")] * 2).first_seq
        client.create_consumer("seek", next_seq=first)
        self.addCleanup(client.delete_consumer, "seek")
        with client.read(consumer="seek", prefix="seek", follow=True) as reader:
            self.assertEqual(next(reader).seq, first)
            client.commit_position("seek", first, seek=True)
            reader.commit()
            time.sleep(1)  # the next read sends the position
            self.assertEqual([(next(reader).seq, reader.seeks) for _ in range(2)],
                             [(first + 1, 0), (first, 1)])

    def test_a_reader_that_has_not_found_the_end_reports_that(self):
        reader = self.client(NOWHERE).read(from_end=True, timeout=0.05)
        self.assertEqual(reader.position.next_seq, 0)
        self.assertRaises(ReplogError, reader.poll, 0)

    def test_levels_of_one_window_keep_their_order(self):
        client = self.client()
        futures = [client.submit(put("level", ""), ack="leader" if n % 7 < 4 else "quorum")
                   for n in range(70)]
        self.assertEqual([future.result().first_seq for future in futures],
                         [r.seq for r in client.read(prefix="level")])

    def test_no_text_shows_a_key_or_a_password(self):
        body = "MIGH" + "Secret" * 10
        for key in (f"-----BEGIN PRIVATE KEY-----\n{body}", body, body.encode()):
            self.assertNotIn("Secret", repr(Tls(key=key)))
            with self.assertRaisesRegex(ReplogError, "not a file name") as caught:
                Client(ENDPOINTS, tls=Tls(ca=key))
            self.assertNotIn("Secret", f"{caught.exception!r} {caught.exception}")
        self.assertRaisesRegex(ReplogError, "'http://...@host:1'", Client, "http://a:Secret@host:1")

    def test_invalid_options(self):
        for options in ({"window": 0}, {"token": "t"}, {"session_name": "a b"}, {"timeout": 0}):
            self.fails("INVALID_ARGUMENT", Client, ENDPOINTS, **options)
        self.fails("INVALID_ARGUMENT", Client, "host")

    def test_wrong_types_name_the_correction(self):
        def names(text, *call, **options):
            self.assertRaisesRegex(TypeError, text, *call, **options)

        names("str or bytes, not int", put, "k", 5)
        names("pass Tls", Client, ENDPOINTS, tls=True)
        with Client(f"{ENDPOINTS}, {ENDPOINTS}") as client:
            names("must be a write", client.append, [put("k", "v")])
            names("prefix=", client.read, "k")
            for wrong in (Condition("k", 0), [("k", 0)], [Condition("k", None)]):
                names("key, seq", client.append, put("k", "v"), conditions=wrong)


# The process must end even if a client and its reader are left open.
forgotten = Client(ENDPOINTS, timeout=60)
following = forgotten.read(forgotten.append(put("", "open")).last_seq + 1, follow=True)
following.poll(0.01)
unittest.main()
