"""Tests the package in client/node, its README, and docs/examples/audit.mjs."""

import base64
import contextlib
import json
import os
import pathlib
import re
import signal

import documents
from certificates import Certificates
from harness import check, checkpoint_of, equal, spawn, wait
from node_client import README, ROOT, copy_of, driver, program
from npm import CLIENTS

AUDIT = ROOT / "docs/examples/audit.mjs"


def readme_programs(t):
    """Returns the path and the text of each program."""
    blocks = documents.blocks_of(README, "js")
    check(blocks, "the README has no programs")
    return [(program(t, f"readme{i}.mjs", text), text) for i, text in enumerate(blocks)]


def test_types(t):
    wrong = program(t, "wrong.mts", """import { Client } from "replog";
        // @ts-expect-error: a seq is a bigint
        new Client("a:1").read({ fromSeq: 1 });""")
    t.run("node_modules/.bin/tsc", "--strict", "--noEmit", "--allowJs", "--checkJs",
          "--skipLibCheck", "--module", "node16", "--target", "es2022", "--lib", "es2022", wrong,
          copy_of(t, AUDIT), *dict(readme_programs(t)), cwd=t.dir, timeout=90).ok()


def test_readme(t):
    programs = readme_programs(t)
    env = {**os.environ, "REPLOG_ENDPOINTS": t.cluster(1).endpoints}
    for path, text in programs:
        equal(t.run("node", path, env=env).ok().out.decode().splitlines(),
              re.findall("// prints: (.*)", text), f"output of {path}")


def test_promises_and_bigints(t):
    checks = copy_of(t, CLIENTS / "module_checks.mjs")
    c = t.cluster(3, calm=True)
    t.run("node", checks, c.others(c.leader())[0].address).ok()


def test_no_stop_skips_a_record(t):
    t.run("node", copy_of(t, CLIENTS / "module_stops.mjs"), t.cluster(1).endpoints).ok()


def test_children_and_workers_have_their_own_sessions(t):
    t.run("node", copy_of(t, CLIENTS / "module_processes.mjs"), t.cluster(1).endpoints).ok()


def test_scripted_failures(t):
    t.run("node", copy_of(t, CLIENTS / "module_failures.mjs"), ROOT / "proto/replog.proto").ok()


def test_a_certificate_must_name_the_address(t):
    keys = Certificates(t).for_cluster()
    endpoint = f"[::ffff:127.0.0.1]:{t.cluster(1, tls=keys)[1].port}"
    result = t.run(*driver(t), endpoint, f"tls_ca={keys.path('ca.crt')}", stdin=b"get x61\n").ok()
    check(re.match(b"error UNAUTHENTICATED .*does not match", result.out), result)


@contextlib.contextmanager
def killed_afterwards(argv):
    process = spawn(argv)
    try:
        yield
    finally:
        process.kill()
        equal(process.wait(), -signal.SIGKILL, "how the audit ended")


def test_audit_under_failures(t):
    audit, directory = copy_of(t, AUDIT), pathlib.Path(t.dir, "audit")
    output, checkpoint = directory / "audit.jsonl", directory / "checkpoint.json"
    c = t.cluster(3)
    argv = ["node", audit, c.endpoints, "audit", str(directory)]
    log = {}

    def saved(field):
        return int(json.loads(checkpoint.read_text())[field]) if checkpoint.exists() else 0

    def append(name):
        c.append_lines([f"{name}{i}\t{i}" for i in range(30)], batch=3)
        log.update({r["seq"]: (r["key"], r["value"]) for r in c.read()})

    def wait_for_checkpoint():
        wait(lambda: saved("nextSeq") > max(log), 30, "the audit has saved its position")

    append("absent")
    with killed_afterwards(argv):
        wait_for_checkpoint()
        leader = c.leader()
        leader.kill()
        append("elected")
        leader.start()
        wait(lambda: f'"seq":"{max(log)}"' in output.read_text(), 30, "the audit continues")
    with output.open("a") as f:
        f.write('{"seq":"torn')
    append("held")
    checkpoint_of(c, max(log))
    c.cli("truncate", "--upto", str(max(log))).ok()
    with killed_afterwards(argv):
        wait_for_checkpoint()
        wait(lambda: c.status()["first_seq"] >= max(log) - 3, 30, "the audit releases the log")
    append("last")
    with killed_afterwards(argv):
        wait_for_checkpoint()

    # Another cluster has other records at the saved position.
    argv[2] = t.cluster(1, name="other").endpoints
    t.run(*argv).fails("FAILED_PRECONDITION")
    equal([(int(r["seq"]), tuple(base64.b64decode(r[f]).decode() for f in ("key", "value")))
           for r in map(json.loads, output.read_text().splitlines())],
          sorted(log.items()), "the audit file")
