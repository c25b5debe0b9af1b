"""Tests client/python and its example. test_conformance.py has the behaviour of all clients.

REPLOG_TEST_PYTHON names another interpreter for the module, for example with a newer grpcio.
"""

import os
import re
import signal
import sys
from pathlib import Path

from client_driver import Driver
from documents import ROOT, blocks_of, text_of
from harness import Loss, check, checkpoint_of, equal, free_port, needs, spawn, wait
from jobs import Jobs
from named_logs import Logs
from npm import CLIENTS
from python_client import MODULE, PYTHON

JOB_QUEUE = f"{ROOT}/docs/examples/job_queue.py"
PORTING = "docs/use/porting.md"
FORKING = ["env", "-u", "GRPC_ENABLE_FORK_SUPPORT", *PYTHON, f"{CLIENTS}/python_fork.py"]


def test_generated_files_and_version_are_current(t):
    version = re.search(r"project\(replog VERSION (\S+)", text_of("CMakeLists.txt"))[1]
    check(f'version = "{version}"' in text_of("client/python/pyproject.toml"),
          f"set the version in client/python/pyproject.toml to {version}")
    needs(b" 3.21." in t.run("protoc", "--version").ok().out, "protoc is not version 3.21")
    t.run(f"{MODULE}/generate.sh", t.dir).ok()
    for name in ("replog_pb2.py", "replog_pb2.pyi"):
        check(Path(t.dir, name).read_text() == text_of(f"client/python/replog/{name}"),
              f"{name} is stale: run client/python/generate.sh")


def programs_of(t, document):
    """Writes the programs of a document to files, and returns their paths."""
    paths, name = [], re.sub(r"\W", "_", document)
    for i, program in enumerate(blocks_of(document, "python")):
        paths.append(Path(t.dir, f"{name}{i}.py"))
        paths[-1].write_text(program)
    check(paths, f"{document} has no programs")
    return paths


def readme_programs(t):
    documents = "client/python/README.md", "docs/use/throughput.md"
    documents += "docs/use/records.md", "docs/use/timers.md"
    return [path for document in documents for path in programs_of(t, document)]


def test_the_programs_of_the_readme_run(t):
    cluster = t.cluster(1)
    for path in readme_programs(t):
        equal(t.run(*PYTHON, path, cluster.endpoints).ok().out.decode().splitlines(),
              re.findall(r"# prints: (.*)", path.read_text()), f"output of {path.name}")


def test_the_ported_producer_and_consumer_group_run(t):
    c = t.cluster(1)
    producer, consumer = programs_of(t, PORTING)

    def start(name):
        output = Path(t.dir, f"{name}.out")
        with output.open("wb") as out:
            worker = spawn([*PYTHON, consumer, c.endpoints], stdout=out, stderr=out)
        wait(lambda: "waiting for sales\n" in output.read_text(), 20, f"the {name} worker waits")
        return worker

    t.run(*PYTHON, producer, c.endpoints).ok()
    workers = [start("first"), start("second")]
    t.run(*PYTHON, producer, c.endpoints).ok()
    wait(lambda: len(c.read("--log", "receipts")) >= 8, 20, "a receipt for each sale")
    for worker in workers:
        worker.terminate()
        equal(worker.wait(20), 0, "the exit status after SIGTERM")
    receipts = c.read("--log", "receipts")
    for key, values in (("ann", ["ORDERED", "PAID"]), ("bob", ["ORDERED", "CANCELLED"])):
        equal([r["value"] for r in receipts if r["key"] == key], values * 2, f"receipts of {key}")


def test_types_are_strict(t):
    t.run(sys.executable, "-m", "mypy", "--strict", "--no-warn-unused-ignores",
          f"--cache-dir={os.devnull}", f"{MODULE}/replog", JOB_QUEUE, *readme_programs(t),
          f"{ROOT}/docs/examples/webhooks.py", *programs_of(t, PORTING),
          *programs_of(t, "docs/tutorial.md")).ok()


def test_threads_futures_and_readers(t):
    t.run(*PYTHON, f"{ROOT}/tests/cluster/clients/python_module.py", t.cluster(1).endpoints).ok()


def test_a_get_needs_no_thread_and_can_be_ended(t):
    c = t.cluster(1)
    t.run(*PYTHON, f"{CLIENTS}/python_gets.py", c.endpoints, str(c[1].pid)).ok()
    c[1].resume()


def test_the_shortcuts_of_submit(t):
    t.run(*PYTHON, f"{CLIENTS}/python_submit.py", t.cluster(1).endpoints, timeout=55).ok()


def test_tasks_and_their_cancellation(t):
    program, endpoints = Path(CLIENTS, "python_aio.py"), t.cluster(1).endpoints
    names = re.findall(r"def (test_\w+)", program.read_text(encoding="utf-8"))
    check(names, "the program has tests")
    # Each has its own process: grpc.aio logs an error if a call of an earlier event loop ends.
    for name in names:
        ended = t.run(*PYTHON, str(program), endpoints, f"127.0.0.1:{free_port()}", f"Aio.{name}",
                      timeout=55).ok()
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
        t.run(*FORKING, endpoints, scenario).ok()


def test_a_fork_in_c_is_noticed(t):
    t.run(*FORKING, "127.0.0.1:1", "in_c").ok()


def test_a_fork_does_not_wait_for_busy_clients(t):
    t.run(*FORKING, t.cluster(1).endpoints, "busy").ok()


def test_job_queue_survives_leaders_and_workers(t):
    cluster = t.cluster()
    queue, gate = [JOB_QUEUE, cluster.endpoints], Path(t.dir, "gate")
    cluster.cli("log", "create", "jobs").ok()
    t.run(*PYTHON, "-c", f"""import replog
replog.Client("{cluster.endpoints}").log("jobs").create_consumer("workers", shared=True,
                                                                 lease_ms=700, attempts=4)""").ok()
    wanted = {}

    def output(name):
        return Path(t.dir, f"{name}.out").read_text()

    def start(name):
        """Returns a worker once it has begun the long job."""
        with open(f"{t.dir}/{name}.out", "wb") as out:
            worker = spawn([*PYTHON, f"{CLIENTS}/python_slow_jobs.py", gate, *queue, "work"],
                           stdout=out, stderr=out)
        wait(lambda: "begun" in output(name), 20, f"{name} works")
        return worker

    def add(text):
        seq = int(t.run(*PYTHON, *queue, "add", f'{{"text": "{text}"}}').ok().out)
        wanted[str(seq)] = text.upper()
        return seq

    def results():
        return sorted((r["key"], r["value"]) for r in cluster.read("--log", "results"))

    long = add("a long job")
    start("killed").kill()
    paused = start("paused")
    paused.send_signal(signal.SIGSTOP)
    heir = start("heir")
    cluster.leader().kill()
    add("two words")
    gate.touch()
    wait(lambda: len(results()) >= len(wanted), 20, "the heir completes the jobs", 0.1, error=Loss)
    bad = int(t.run(*PYTHON, *queue, "add", "malformed").ok().out)
    paused.send_signal(signal.SIGCONT)
    wait(lambda: re.search(rf"job {long}, attempt [12]: LeaseLost", output("paused")), 20,
         "the refusal")  # a lease without a renewal may be excused
    wait(lambda: f"job {bad}, attempt 4" in output("paused") + output("heir"), 60, "all attempts")
    heir.terminate()
    equal(heir.wait(20), 0, "the exit status after SIGTERM")
    add("for the resumed worker")
    wait(lambda: len(results()) >= len(wanted), 20, "all jobs are done", 0.1, error=Loss)
    paused.terminate()
    equal(paused.wait(20), 0, "the exit status after SIGTERM")
    equal(results(), sorted(wanted.items()), "the results")
    equal(Jobs(Logs(t, cluster.leader()), "jobs", "workers").listed(), [(bad, "PARKED", 4)],
          "the remaining jobs")
