"""Tests the options of records that a conformance driver cannot reach. Argument: ENDPOINTS."""

import copy
import dataclasses
import pickle
import random
import sys
import unittest
from datetime import UTC, datetime, timedelta, timezone
from math import inf, nan

from replog import Client, Condition, ConditionFailed, Record, ReplogError, Write, delete, put
from replog import replog_pb2 as pb
from replog._records import decode_records

ENDPOINTS = sys.argv.pop(1)


def added(r: Record) -> tuple[object, ...]:
    return r.offset, r.headers, r.event_time_ms, r.ttl_ms


class Records(unittest.TestCase):
    def setUp(self) -> None:
        self.client = self.enterContext(Client(ENDPOINTS, timeout=50))
        self.log = self.client.log(self.client.create_log(self.id()).name)

    def test_copies_keep_the_options_and_old_views_lack_them(self) -> None:
        headers = {"text": "ü", "null": None, "buffer": bytearray(b"old")}
        write = put("old", "v", headers=headers, event_time_ms=0, ttl=timedelta(hours=1))
        headers["buffer"][:] = b"new"
        self.assertEqual(len({write, pickle.loads(pickle.dumps(write)), put("old", "v")}), 2)
        self.assertEqual(put("k", "v", headers={}, delay=0), Write(b"k", b"v"))
        seq = self.log.append(dataclasses.replace(write, key=b"k")).first_seq
        [record] = self.log.read()
        pairs = ("text", "ü".encode()), ("null", None), ("buffer", b"old")
        for same in (record, dataclasses.replace(record, value=b""), copy.deepcopy(record),
                     *(pickle.loads(pickle.dumps(record, n)) for n in range(6))):
            self.assertEqual(added(same), (0, pairs, 0, 3_600_000))
        plain = Record(seq, "PUT", b"k", b"v", record.time_us, True)
        self.assertEqual(added(plain), (None, (), None, None))
        for view in (copy.copy, hash, repr, dataclasses.asdict, dataclasses.astuple):
            self.assertEqual(view(record), view(plain))
        self.assertRaises(dataclasses.FrozenInstanceError, setattr, record, "offset", 1)
        self.assertRaises(TypeError, record.header, b"text")
        self.log.append(delete("k", headers=record.headers))
        self.assertEqual([r.headers for r in self.log.read(from_offset=1)], [pairs])

    def test_times_are_rounded_up(self) -> None:
        ttls = {1e-12: 1, 0.0011: 2, 2.007: 2007, timedelta(3659, 0, 1): 3659 * 86_400_000 + 1}
        self.log.append(*(put("k", "", ttl=ttl) for ttl in ttls))
        self.assertEqual([r.ttl_ms for r in self.log.read()], list(ttls.values()))
        at = datetime(2200, 1, 1, 2, 0, 0, 1, timezone(timedelta(hours=2)))
        self.log.append(put("", "", at=at), put("", "", at=at.astimezone().replace(tzinfo=None)),
                        put("", "", at=datetime.min))
        *_, last = self.log.timers()
        self.assertEqual((last.due_us, last.records), (7_258_118_400_001_000, 2))

    def test_an_error_names_the_bad_option(self) -> None:
        for error, cases in (
                (TypeError, {"headers": ("ab", ("ab", "cd"), {b"a": ""}, {"a": 1}, 0),
                             "ttl": ("1", True), "delay": (datetime.min,), "at": (0,),
                             "log": (b"a", self.enterContext(Client(ENDPOINTS)).log("a"))}),
                (ReplogError, {"ttl": (nan, inf, 10**400, timedelta()), "delay": (-1e-9,),
                               "event_time_ms": (1.5, True, 1 << 63), "log": ("", self.client),
                               "at": (datetime.max.replace(tzinfo=UTC),)})):
            for name, values in cases.items():
                for value in values:
                    with self.assertRaisesRegex(error, rf"\b{name.rstrip('s')}s? "):
                        self.log.submit(put("k", "", **{name: value}))

    def test_a_failed_condition_names_its_log(self) -> None:
        other = self.client.log(self.client.create_log("other").name)
        self.client.append(put("k", "", log=other))
        with self.assertRaises(ConditionFailed) as caught:
            self.log.append(put("k", ""), conditions=(Condition("k", 0, log=log)
                                                      for log in (None, other)))
        self.assertEqual(pickle.loads(pickle.dumps(caught.exception)).log, "other")

    def test_the_member_takes_the_largest_batches(self) -> None:
        later = put("k", "", headers={"a": "b"}, event_time_ms=1, ttl=1, delay=3600)
        left = (1 << 20) - 4 * 8 - (1 + 12 + 16) - 2 * (40 + len(self.id()))
        full, empty = [put("", bytes(1 << 20))] * 2, [put("", "")]
        self.log.append(later, *full, put("", bytes(left)))
        self.assertRaises(ReplogError, self.log.submit, later, *full, put("", bytes(left + 1)))
        self.log.append(later, *empty * 65533)
        self.assertRaises(ReplogError, self.log.submit, later, *empty * 65534)

    def test_a_refused_delay_does_not_finish_the_job(self) -> None:
        self.log.create_consumer("w", shared=True, attempts=1)
        self.log.append(*[put("", "", headers={"a": "b"})] * 2)
        with self.log.work("w") as worker:
            with worker.poll(50) as job:
                self.assertEqual(job.header("a"), b"b")
                self.assertRaisesRegex(ReplogError, "12 hours", job.release, delay=timedelta(1))
            with worker.poll_batch(1, 50) as batch:
                self.assertRaises(TypeError, batch.release, delay="1")
        self.assertEqual(len(self.log.jobs("w")), 2)

    def test_replies_are_decoded_as_by_protobuf(self) -> None:
        draw = random.Random(1)
        for _ in range(300):
            reply, seq, offset, max_step = pb.ReadReply(), 0, -1, draw.choice((1, 2))
            for time_us in range(draw.randrange(4)):
                seq += draw.randrange(3)
                for n_left in reversed(range(draw.randrange(4))):
                    step, op = draw.randint(1, max_step), draw.choice((pb.PUT, pb.DELETE))
                    seq, offset = seq + step, offset + step
                    reply.records.add(seq=seq, op=op, key=draw.randbytes(1), time_us=time_us,
                                      value=bytes(op == pb.PUT and draw.randrange(2)),
                                      ends_batch=not n_left, offset=offset)
            self.assertEqual([(*dataclasses.astuple(r), r.offset) for r in decode_records(reply)],
                             [(r.seq, pb.Op.Name(r.op), r.key, r.value, r.time_us, r.ends_batch,
                               r.offset) for r in reply.records])


unittest.main()
