"""Tests the package in client/node, its README, and docs/examples/audit.mjs."""

import base64
import contextlib
import json
import os
import pathlib
import re
import signal
import socketserver
import subprocess
import threading
import time

import documents
from certificates import Certificates
from client_driver import Driver
from faulty_proxy import FaultyProxy
from harness import Test, check, checkpoint_of, equal, spawn, wait
from node_client import MODULE, README, ROOT, WAYS, copy_of, copy_source, driver, install, program
from npm import CLIENTS, node_modules

AUDIT = ROOT / "docs/examples/audit.mjs"
TOOLS = CLIENTS / "module_tools"
ROUND_TRIP = """
async function roundTrip() {
  const client = new Client(process.env.REPLOG_ENDPOINTS);
  await client.append([put("k", Buffer.from("v")), put("l", new Uint8Array(1))]);
  const { key } = await client.get("k");
  const failure = await client.append([put(key, "w")], { conditions: [{ key, seq: 0n }] })
    .catch((error) => error);
  const { value } = await client.get(key);
  client.close();
  return `${value} ${failure instanceof ConditionFailed}`;
}
"""
NAMES = "{ Client, ConditionFailed, put }"


def readme_programs(t):
    """Returns the path and the text of each program."""
    blocks = documents.blocks_of(README, "js")
    check(blocks, "the README has no programs")
    return [(program(t, f"readme{i}.mjs", text), text) for i, text in enumerate(blocks)]


def test_types(t):
    wrong = program(t, "wrong.mts", """import { Client } from "replog";
        // @ts-expect-error: a seq is a bigint
        new Client("a:1").read({ fromSeq: 1 });
        export const worker: import("replog").Worker = new Client("a:1").work("w");
        export const logs: import("replog").Log[] = [new Client("a:1"), new Client("a:1").log("a")];
        """)
    required = program(t, "required.cts", pathlib.Path(wrong).read_text("utf-8"))
    t.run("node_modules/.bin/tsc", "--strict", "--noEmit", "--allowJs", "--checkJs",
          "--skipLibCheck", "--module", "node16", "--target", "es2022", "--lib", "es2022", wrong,
          required, copy_of(t, AUDIT), copy_of(t, MODULE / "build.mjs"), *dict(readme_programs(t)),
          cwd=t.dir, timeout=90).ok()


def test_readme(t):
    programs = readme_programs(t)
    env = with_cluster(t)
    for path, text in programs:
        if "follow: true" in text:  # test_node_readers.py runs it, and ends it with a signal
            continue
        expected = re.findall("// prints: (.*)", text)
        if ".run(" not in text:
            equal(t.run("node", path, env=env).ok().out.decode().splitlines(), expected,
                  f"output of {path}")
            continue
        runner = spawn(["node", path], stdout=subprocess.PIPE, encoding="utf-8", env=env)
        equal([runner.stdout.readline().strip() for _ in expected], expected, f"output of {path}")
        runner.terminate()
        equal(runner.wait(60), 0, "the exit status of the runner")


def with_cluster(t: Test) -> dict[str, str]:
    return {**os.environ, "REPLOG_ENDPOINTS": t.cluster(1).endpoints}


def test_installs_from_a_package_a_path_and_git(t: Test) -> None:
    node_modules()  # skips the test without Node.js
    source, text = pathlib.Path(t.dir, "source"), documents.blocks_of(README, "js")[0]
    copy_source(source)
    t.run("sh", "-ec", "git init -q; git add .; git -c user.name=t -c user.email=t@example.com "
          "-c commit.gpgsign=false commit -qm source", cwd=source).ok()
    env = with_cluster(t)
    for way in reversed(WAYS):  # the path is installed while nothing is built in it
        project = pathlib.Path(t.dir, way)
        project.mkdir()
        (project / "package.json").write_text("{}")
        (project / "main.mjs").write_text(text)
        install(t, way, project, source, prefer_offline="true")
        equal(t.run("node", project / "main.mjs", env=env).ok().out.decode().splitlines(),
              re.findall("// prints: (.*)", text), f"output after the install from {way}")


def test_the_manifest_for_git_describes_the_same_package(t: Test) -> None:
    root, module = (json.loads((path / "package.json").read_text().replace("client/node/", ""))
                    for path in (ROOT, MODULE))
    del root["description"], module["description"]
    equal(root, module, "package.json of the root")


def test_import_and_require_share_their_classes(t: Test) -> None:
    t.run("node", program(t, "both.mjs", """import assert from "node:assert/strict";
        import { createRequire } from "node:module";
        import * as imported from "replog";
        const required = createRequire(import.meta.url)("replog");
        assert.deepEqual(Object.keys(required).sort(),
          ["Client", "ConditionFailed", "LeaseLost", "ReplogError", "SessionTakenOver", "del",
            "formatPosition", "parsePosition", "put"]);
        for (const name in required) assert.equal(imported[name], required[name]);""")).ok()


def test_jest_needs_no_settings(t: Test) -> None:
    program(t, "package.json", "{}")
    program(t, "client.test.js", f"""const {NAMES} = require("replog"); {ROUND_TRIP}
        test("a round trip", async () => expect(await roundTrip()).toBe("v true"), 60000);""")
    env = {**with_cluster(t), "TMPDIR": t.dir}
    done = t.run(node_modules(TOOLS) / ".bin/jest", cwd=t.dir, env=env, timeout=90).ok()
    check(b"1 passed" in done.err and b"did not exit" not in done.err, done)


def test_bundles_need_no_other_file(t: Test) -> None:
    main = program(t, "main.mjs", f"""import {NAMES} from "replog"; {ROUND_TRIP}
        roundTrip().then((result) => console.log(result, typeof globalThis.require));""")
    esbuild = f"{node_modules(TOOLS)}/.bin/esbuild {main} --bundle --platform=node"
    is_old = t.run("node", "-p", "!process.getBuiltinModule").ok().out.strip() == b"true"
    banner = documents.commands_of(README, "Install")[-1] if is_old else ""
    t.run("sh", "-ec", f"{esbuild} --format=cjs --outfile=out/bundle.cjs\n"
          f"{esbuild} --format=esm --outfile=out/bundle.mjs {banner}", cwd=t.dir).ok()
    pathlib.Path(t.dir, "node_modules").unlink()
    env = with_cluster(t)
    for name in ("bundle.cjs", "bundle.mjs"):
        done = t.run("node", f"out/{name}", cwd=t.dir, env=env).ok()
        equal(done.out, b"v true undefined\n", name)


def test_an_exit_delivers_appends_or_reports_their_loss(t: Test) -> None:
    exits, c = copy_of(t, CLIENTS / "module_exits.mjs"), t.cluster(1)
    for way, status in (("return", 0), ("flush", 7)):
        done = t.run("node", exits, c.endpoints, way)
        equal((done.rc, done.err, len(c.read("--prefix", way))), (status, b"", 31), way)
    done = t.run("node", exits, c.endpoints, "exit")
    counts = re.search(rb"(\d+) lost, (\d+) with an unknown outcome", done.err)
    check(done.rc == 7 and counts and int(counts[1]) + int(counts[2]) == 30, done)
    # The client still repeats an append whose timeout it has reported.
    proxy = FaultyProxy(c[1])
    proxy.plan({"method": "AppendStream", "always": True, "grpc": 14})
    done = t.run("node", exits, proxy.address, "timeout").ok()
    check(done.out.startswith(b"DEADLINE_EXCEEDED") and not done.err, done)


def test_warnings_subscriptions_and_seeks(t: Test) -> None:
    reads, c = copy_of(t, CLIENTS / "module_reads.mjs"), t.cluster(1)
    c.append("old", "v")
    old = c.read()[-1]
    c.append("kept", "v")
    checkpoint_of(c, old["seq"] + 1)
    c.cli("truncate", "--upto", c.read()[-1]["seq"] - 1).ok()
    wait(lambda: c.status()["first_seq"] > old["seq"], 10, "truncation")
    t.run("node", reads, c.endpoints, old["time_us"]).ok()


def test_a_timeout_of_the_level_all_reports_a_committed_batch(t: Test) -> None:
    argv, c = driver(t), t.cluster(3, calm=True)
    leader = c.leader()
    c.others(leader)[0].kill()
    done = t.run(*argv, leader.address, "timeout_ms=2000",
                 stdin=b"submit put:x61:x ack=all\nresults\n").ok()
    check(b"failed DEADLINE_EXCEEDED applied" in done.out, done)


class RefusingProxy(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        while self.rfile.readline().strip():
            continue
        self.wfile.write(b"HTTP/1.1 403 Forbidden\r\n\r\n")


def test_a_proxy_from_the_environment_is_named(t: Test) -> None:
    argv, c = driver(t), t.cluster(1)
    clean = {name: value for name, value in os.environ.items() if "proxy" not in name.lower()}

    def get(timeout_ms: int, **variables: str) -> str:
        done = t.run(*argv, c.endpoints, f"timeout_ms={timeout_ms}", stdin=b"get x61\n",
                     env={**clean, **variables}).ok()
        check(b"secret" not in done.out + done.err, done)
        return done.out.decode()

    with socketserver.TCPServer(("127.0.0.1", 0), RefusingProxy) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        url = f"http://user:secret@127.0.0.1:{proxy.server_address[1]}"
        for name, value in (("grpc_proxy", url), ("https_proxy", url), ("http_proxy", url),
                            ("http_proxy", url.replace("secret", "secret%"))):
            error = get(200, **{"http_proxy": url, name: value})
            check(f"variable {name}" in error and "no_proxy" in error, error)
        bypassed = {"http_proxy": url, "no_proxy": "127.0.0.1"}
        check("NOT_FOUND" in get(30000, **bypassed), "no_proxy has no effect")
        c[1].stop()
        error = get(200, **bypassed)
        check("UNAVAILABLE" in error and "proxy" not in error, error)
        proxy.shutdown()


def test_promises_and_bigints(t):
    checks = copy_of(t, CLIENTS / "module_checks.mjs")
    c = t.cluster(3, calm=True)
    t.run("node", checks, c.others(c.leader())[0].address).ok()


def test_no_stop_skips_a_record(t):
    t.run("node", copy_of(t, CLIENTS / "module_stops.mjs"), t.cluster(1).endpoints).ok()


def test_children_and_workers_have_their_own_sessions(t):
    t.run("node", copy_of(t, CLIENTS / "module_processes.mjs"), t.cluster(1).endpoints).ok()


def test_handles_of_named_logs(t: Test) -> None:
    t.run("node", copy_of(t, CLIENTS / "module_logs.mjs"), t.cluster(1).endpoints).ok()


def test_a_denied_log_after_an_unknown_outcome_spares_other_logs(t: Test) -> None:
    proxy = FaultyProxy(t.cluster(1)[1])
    client, wanted = Driver(t, "node", proxy.address, fixed=1, session="writer"), []
    client.call("create-log", "red")
    for is_applied in (0, 1):
        proxy.plan({"method": "AppendStream", "after": is_applied, "grpc": 14},
                   {"method": "AppendStream", "grpc": 7, "outcome": "not-applied"})
        client = Driver(t, "node", proxy.address, fixed=1, session="writer")
        for log, key in (("red", b"denied"), ("-", b"a"), ("red", b"b")):
            client.call("use", log)
            client.call("submit", ("put", key, b""))
        denied, *others = client.results()
        equal((denied[:2], [len(result) for result in others]),
              (("PERMISSION_DENIED", "unknown"), [2, 2]), f"results {others}")
        client.call("open")
        wanted += [b"denied"] * is_applied + [b"b"]
        equal([row[2] for row in client.rows("next", 9)], wanted, "the records")


def test_a_read_by_time_does_not_continue_in_a_new_log(t: Test) -> None:
    c = t.cluster(1)
    client = Driver(t, "node", c.endpoints)
    reader = Driver(t, "node", c.endpoints, timeout_ms=300)
    client.call("create-log", "red")
    reader.call("use", "red")
    reader.call("open", since=int(time.time() * 1e6), follow=1)
    wait(lambda: reader.status("next", 1) and reader.value("position")[1], 10, "a position")
    reader.process.send_signal(signal.SIGSTOP)
    try:
        c[1].kill()
        c.start().ready()
        for command in ("delete-log", "create-log", "use"):
            client.call(command, "red")
        client.append(("put", b"k", b""))
    finally:
        reader.process.send_signal(signal.SIGCONT)
    status = wait(lambda: {reader.status("next", 1)} - {"UNAVAILABLE", "DEADLINE_EXCEEDED"}, 10,
                  "the end of the read")
    equal(status, {"NOT_FOUND"}, "the status")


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
