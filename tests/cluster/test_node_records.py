"""Tests the options and extras of records in client/node, where the conformance tests cannot."""

import random

from harness import Test
from node_client import copy_of, program
from npm import CLIENTS


def run(t: Test, names: str) -> None:
    t.run("node", copy_of(t, CLIENTS / "module_records.mjs"), t.cluster(1).endpoints, names).ok()


def test_values_of_javascript_return_exactly_or_are_refused(t: Test) -> None:
    run(t, "mistakes+forms+olderPrograms+secondEnd+largeOffsets")


def test_extras_count_for_the_size_of_a_batch(t: Test) -> None:
    run(t, "sizes")


def test_the_decoder_of_plain_records_agrees_with_protobufjs(t: Test) -> None:
    t.run("node", copy_of(t, CLIENTS / "module_decoder.mjs"), random.randrange(1, 2**31 - 1)).ok()


def test_the_types_accept_older_programs(t: Test) -> None:
    path = program(t, "older.mts", """import { Client, del, type LogRecord, put } from "replog";
        const log = new Client("a:1").log("a"), key = Buffer.from("k");
        const records: LogRecord[] =
          [{ seq: 1n, op: "PUT", key, value: key, timeUs: 1n, endsBatch: true }];
        await log.append([...records, ...["a"].map(del)]);
        for await (const { headers, eventTimeMs, ttlMs } of log.read())
          await log.append([put(key, key, { headers, eventTimeMs, ttlMs })]);
        """)
    t.run("node_modules/.bin/tsc", "--strict", "--noEmit", "--skipLibCheck", "--module", "node16",
          "--target", "es2022", "--lib", "es2022", path, cwd=t.dir, timeout=90).ok()
