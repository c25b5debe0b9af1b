"""Tests the workers of client/python, with the cases of clients/python_jobs.py."""

import json
import re
import signal
import subprocess

import pytest
from documents import ROOT
from faulty_proxy import FaultyProxy
from harness import Test, check, equal, spawn, wait
from jobs import Jobs, linked_member
from links import CLIENT
from named_logs import Logs
from npm import CLIENTS
from python_client import PYTHON


@pytest.mark.parametrize("kind", ["Threads", "Tasks"], ids=["threads", "asyncio"])
def test_workers_and_their_jobs(t: Test, kind: str) -> None:
    c = t.cluster(1, extra=["--sync", "none"])
    proxy = FaultyProxy(c[1])
    with open(f"{t.dir}/cases.err", "w+") as errors:
        cases = spawn([*PYTHON, f"{CLIENTS}/python_jobs.py", c.endpoints, proxy.address, kind],
                      stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors, text=True)
        for line in cases.stdout:
            print(proxy.plan(*json.loads(line)), file=cases.stdin, flush=True)
        status = cases.wait(30)
        errors.seek(0)
        text = errors.read()
    check(status == 0 and not re.search("Traceback|never|destroyed", text), text)


def test_all_pages_are_listed_and_the_end_of_a_program_ends_its_leases(t: Test) -> None:
    c = t.cluster(1, extra=["--sync", "none"])
    jobs = Jobs(Logs(t, c[1]), "").create(attempts=1)
    c.append_lines([f"k{n} v" for n in range(1001)], batch=500)  # after the one of `ready`
    while jobs.counts()[2] < 1001:
        jobs.work(release=jobs.take(min(256, 1001 - jobs.counts()[2]), 20_000))
    program = f"""import replog
client = replog.Client("{c.endpoints}")
job = next(client.work("w"))
print(len(client.jobs("w")))"""
    ended = t.run(*PYTHON, "-c", program).ok()
    equal((ended.out, ended.err), (b"1002\n", b""), "the output")
    equal(jobs.counts(), (0, 0, 1002), "the jobs after the end of the program")


def test_the_example_accepts_a_retention_and_ends_with_ctrl_c(t: Test) -> None:
    c = t.cluster(1, extra=["--sync", "none"])
    c.cli("log", "create", "jobs", "--retain-ms", "7d").ok()
    c.cli("log", "create", "results", "--no-kv").ok()
    c.cli("--log", "jobs", "append", "k", '{"text": "a"}').ok()
    worker = spawn([*PYTHON, f"{ROOT}/docs/examples/job_queue.py", c.endpoints, "work"],
                   stderr=subprocess.PIPE)
    wait(lambda: worker.poll() is not None or c.read("--log", "results"), 30, "the result")
    worker.send_signal(signal.SIGINT)
    equal((worker.communicate(timeout=30)[1], worker.returncode), (b"", 0), "the end")


def test_large_results_on_a_slow_link_cost_no_attempt(t: Test) -> None:
    c, links = linked_member(t)
    jobs = Jobs(Logs(t, c[1]), "").create(lease_ms=2000, attempts=1)  # for the record of `ready`
    jobs.logs.create("out")
    links.join(CLIENT, [1], round_trip_ms=20, mbit=3)
    t.run(*PYTHON, "-c", f"""import replog
client = replog.Client("{c.endpoints}", timeout=60)
with client.work("w") as worker:
    next(worker).done(replog.put(b"k", bytes(1 << 20)), log=client.log("out"))""").ok()
    equal(jobs.counts(), (0, 0, 0), "the jobs")
