"""Tests client/python and its example. test_conformance.py has the behaviour of all clients.

REPLOG_TEST_PYTHON names another interpreter for the module, for example with a newer grpcio.
"""

import json
import os
import re
import signal
import sys
from pathlib import Path

from client_driver import Driver
from documents import ROOT, blocks_of, text_of
from harness import check, checkpoint_of, equal, free_port, needs, spawn, wait
from npm import CLIENTS
from python_client import MODULE, PYTHON

JOB_QUEUE = f"{ROOT}/docs/examples/job_queue.py"


def test_generated_files_and_version_are_current(t):
    version = re.search(r"project\(replog VERSION (\S+)", text_of("CMakeLists.txt"))[1]
    check(f'version = "{version}"' in text_of("client/python/pyproject.toml"),
          f"set the version in client/python/pyproject.toml to {version}")
    needs(b" 3.21." in t.run("protoc", "--version").ok().out, "protoc is not version 3.21")
    t.run(f"{MODULE}/generate.sh", t.dir).ok()
    for name in ("replog_pb2.py", "replog_pb2.pyi"):
        check(Path(t.dir, name).read_text() == text_of(f"client/python/replog/{name}"),
              f"{name} is stale: run client/python/generate.sh")


def readme_programs(t):
    """Writes the programs of the README to files, and returns their paths."""
    paths = []
    for i, program in enumerate(blocks_of("client/python/README.md", "python")):
        paths.append(Path(t.dir, f"readme{i}.py"))
        paths[-1].write_text(program)
    check(paths, "the README has no programs")
    return paths


def test_the_programs_of_the_readme_run(t):
    cluster = t.cluster(1)
    for path in readme_programs(t):
        equal(t.run(*PYTHON, path, cluster.endpoints).ok().out.decode().splitlines(),
              re.findall(r"# prints: (.*)", path.read_text()), f"output of {path.name}")


def test_types_are_strict(t):
    t.run(sys.executable, "-m", "mypy", "--strict", "--no-warn-unused-ignores",
          f"--cache-dir={os.devnull}", f"{MODULE}/replog", JOB_QUEUE, *readme_programs(t)).ok()


def test_threads_futures_and_readers(t):
    t.run(*PYTHON, f"{ROOT}/tests/cluster/clients/python_module.py", t.cluster(1).endpoints).ok()


def test_tasks_and_their_cancellation(t):
    ended = t.run(*PYTHON, f"{CLIENTS}/python_aio.py", t.cluster(1).endpoints,
                  f"127.0.0.1:{free_port()}", timeout=55).ok()
    check(not re.search("Traceback|never|destroyed", ended.text), ended)


def test_a_truncated_time_is_a_warning_at_the_line_of_the_program(t):
    c = t.cluster(1)
    c.append("old", "")
    old = c.read()[-1]
    c.append("new", "")
    checkpoint_of(c, c.read()[-1]["seq"])
    c.cli("truncate", "--upto", old["seq"]).ok()
    wait(lambda: c.status()["first_seq"] > old["seq"], 10, "truncation")
    program = f"""import asyncio, replog.aio
print(*(r.key for r in replog.Client("{c.endpoints}").read(since_us={old["time_us"]})))
async def main():
    async with replog.aio.Client("{c.endpoints}") as client:
        print(*[r.key async for r in await client.read(since_us={old["time_us"]})])
asyncio.run(main())"""
    ended = t.run(*PYTHON, "-W", "always", "-c", program).ok()
    equal(ended.out, b"b'new'\n" * 2, "the records")
    equal(re.findall(r"(\S+): TruncatedWarning", ended.text), ["<string>:2", "<string>:5"], "places")


def test_a_batch_that_a_member_lacks_is_reported_as_applied(t):
    c = t.cluster(3, calm=True)
    c.others(c.leader())[0].kill()
    for language in ("python", "aio"):
        client = Driver(t, language, c.endpoints, timeout_ms=700)

        def is_applied():
            client.call("submit", ("put", language.encode(), b""), ack="all")
            return client.results() == [("DEADLINE_EXCEEDED", "applied", 0)]

        wait(is_applied, 10, "the outcome")
        c.cli("get", language).ok()


def test_no_interruption_skips_a_record(t):
    c = t.cluster(1, extra=["--sync", "none"])  # it commits thousands of positions
    t.run(*PYTHON, f"{CLIENTS}/python_interrupts.py", c.endpoints, timeout=55).ok()


def test_forked_children_work_or_fail_at_once(t):
    for scenario in ("inherited", "reconnecting", "unused", "closed", "pool", "other_library"):
        endpoints = t.cluster(1, name=scenario).endpoints
        t.run(*PYTHON, f"{CLIENTS}/python_fork.py", endpoints, scenario).ok()


def test_job_queue_survives_leaders_and_workers(t):
    cluster = t.cluster()
    queue = [*PYTHON, JOB_QUEUE, cluster.endpoints]
    jobs = {"a": " ".join(["long"] * 60), "b": "two words"}

    def start(name):
        with open(f"{t.dir}/{name}.out", "wb") as out:
            return spawn([*queue, "work", name, "0.7"], stdout=out)

    def wait_for_claims(name):
        """Waits for a renewal, which proves that the worker has received its token."""
        wait(lambda: sum(f'"{name}"' in r["value"] for r in cluster.read()
                         if r["key"] == "jobs/open/a" and r.get("value")) > 1, 15, f"{name} works")

    t.run(*queue, "add", "a", jobs["a"]).ok()
    killed = start("killed")
    wait_for_claims("killed")
    killed.kill()
    paused = start("paused")
    wait_for_claims("paused")
    paused.send_signal(signal.SIGSTOP)
    heir = start("heir")
    wait_for_claims("heir")
    cluster.leader().kill()
    t.run(*queue, "add", "b", jobs["b"]).ok()
    wait(lambda: cluster.cli("get", "jobs/done/a").rc == 0, 20, "the heir completes the job", 0.1)
    paused.send_signal(signal.SIGCONT)
    heir.kill()
    t.run(*queue, "add", "c", jobs.setdefault("c", "for the resumed worker")).ok()
    wait(lambda: len(cluster.read("--prefix", "jobs/done/")) >= len(jobs), 20, "all jobs are done")
    equal(t.run(*queue, "results").ok().out.decode().splitlines(),
          [f"{job} {text.upper()}" for job, text in jobs.items()], "results")
    equal(t.run(*queue, "add", "a", "again").ok().out, b"exists a\n", "adding a completed job")
    paused.kill()

    records = cluster.read()
    done = [r for r in records if r["key"].startswith("jobs/done/")]
    equal(sorted(r["key"][-1] for r in done), list(jobs), "jobs with a result in the log")
    result = next(r for r in done if r["key"] == "jobs/done/a")
    equal(json.loads(result["value"])["worker"], "heir", "worker of the contested job")
    equal([r for r in records if r["key"] == "jobs/open/a" and r["seq"] > result["seq"]], [],
          "writes of the fenced worker")
