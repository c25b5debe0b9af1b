"""Tests the parts of named logs that a conformance driver cannot reach. Argument: ENDPOINTS."""

import asyncio
import sys
import threading
import unittest
from collections.abc import Callable

import replog.aio
from replog import Client, Holder, ReplogError, put

ENDPOINTS = sys.argv.pop(1)


class Logs(unittest.TestCase):
    def setUp(self) -> None:
        self.client = self.enterContext(Client(ENDPOINTS, timeout=60))

    def fails(self, status: str, text: str, call: Callable[[], object]) -> None:
        with self.assertRaises(ReplogError) as caught:
            call()
        self.assertEqual((caught.exception.status, caught.exception.outcome),
                         (status, "not-applied"))
        self.assertRegex(caught.exception.text, text)

    def test_many_handles_share_threads_and_order(self) -> None:
        names = [f"many/{n:04}" for n in range(1001)]  # more than a page of the list

        async def create() -> list[int]:
            async with replog.aio.Client(ENDPOINTS, timeout=60) as client:
                return [info.id for at in range(0, len(names), 91) for info in
                        await asyncio.gather(*map(client.create_log, names[at:at + 91]))]

        ids = asyncio.run(create())
        self.client.log(names[0]).append(put("", ""))
        n_threads = threading.active_count()
        handles = [self.client.log(name) for name in names]
        seqs = [f.result().first_seq for f in [log.submit(put("", "")) for log in handles]]
        self.assertLessEqual(threading.active_count(), n_threads + 3)  # gRPC may replace a call
        self.assertEqual(seqs, sorted(seqs))
        self.assertEqual([(log.name, log.id, log.last_seq) for log in self.client.logs("many/")],
                         list(zip(names, ids, seqs)))

    def test_the_end_of_a_handle_flushes_and_leaves_the_client_open(self) -> None:
        self.client.create_log("closed")
        with self.client.log("closed") as log:
            future = log.submit(put("k", "threads"))
        self.assertTrue(future.done())
        log.close()
        self.assertIsNone(self.client.get("k"))

        async def main() -> None:
            async with replog.aio.Client(ENDPOINTS, timeout=60) as client:
                async with client.log("closed") as log:
                    future = await log.submit(put("k", "tasks"))
                self.assertTrue(future.done())
                await log.close()
                self.assertIsNone(await client.get("k"))

        asyncio.run(main())
        self.assertEqual([r.value for r in log.read()], [b"threads", b"tasks"])
        self.client.close()
        self.fails("CANCELLED", "closed", lambda: log.append(put("k", "")))

    def test_bad_arguments_change_nothing(self) -> None:
        client, before = self.client, self.client.create_log("args", retain_ms=86_400_000)
        for name in ("", None, b"args", "args\n", "a b", "\ud800", "x" * 129):
            for call in (client.log, client.create_log, client.set_log, client.delete_log):
                self.fails("INVALID_ARGUMENT", "1 to 128", lambda: call(name))
        for prefix in (None, "a*"):
            self.fails("INVALID_ARGUMENT", "prefix", lambda: client.logs(prefix))
        for number in (-1, 1 << 64, 1.5, "7", True):
            for option in ("retain_ms", "retain_bytes"):
                for call in (client.create_log, client.set_log):
                    self.fails("INVALID_ARGUMENT", option, lambda: call("args", **{option: number}))
            self.fails("INVALID_ARGUMENT", "upto", lambda: client.log("args").truncate(number))
        self.fails("INVALID_ARGUMENT", "from 1", lambda: client.truncate(0))
        self.assertEqual(client.logs("args"), [before])

    def test_a_missing_log_is_no_missing_key(self) -> None:
        log = self.client.log("absent")
        for call in (lambda: log.get("k"), lambda: log.get("k", stale=True), log.scan,
                     lambda: next(log.read()), lambda: next(log.read(from_end=True)),
                     lambda: log.commit_position("c", 1),
                     *(lambda ack=ack: log.append(put("k", ""), ack=ack)
                       for ack in ("leader", "quorum", "all"))):
            self.fails("NOT_FOUND", "^there is no log", call)

    def test_a_truncation_names_the_consumer_that_holds_it(self) -> None:
        self.client.create_log("held")
        log = self.client.log("held")
        first, second = log.append(put("", "")), log.append(put("", ""))
        log.create_consumer("slow", hold=True)
        log.commit_position("slow", first.last_seq + 1)
        result = log.truncate(second.last_seq)
        self.assertEqual(result.requested, second.last_seq)
        self.assertIn(Holder(0, "slow", first.last_seq), result.held_by)
        self.assertLessEqual(result.first_seq, second.first_seq)


unittest.main()
