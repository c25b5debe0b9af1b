"""Tests the workers of the C library. clients/working.c has the scenarios."""

import subprocess

from c_program import build_with_library
from harness import SLOW, Test, check, equal, spawn
from jobs import linked_member
from links import CLIENT


def build(t: Test) -> str:
    return build_with_library(t, "tests/cluster/clients/working.c")


def test_workers_finish_release_lose_and_return_jobs(t: Test) -> None:
    c = t.cluster(1)
    program = build(t)
    t.run(program, c.endpoints, "lost", "results", "parked", "pages", "stop", "forked",
          timeout=100).ok()
    dump = c.cli("wal", "dump", c[1].dir).ok().json
    first, second = (r for r in dump if "job_seq" in r)
    equal([(r["op"], r["job_consumer"], r["job_log"], r.get("log")) for r in (first, second)],
          [("COMMIT", "w", "results", "results/out"), ("COMMIT", "w", "results", None)], "the jobs")
    lease = next(r for r in dump if r["seq"] == first["job_token"])
    equal((lease["op"], lease["consumer_name"], lease["log"]), ("WORK", "w", "results"), "a lease")
    check(f"{first['job_seq']}:leased:1" in lease["jobs"].split(","), lease)
    text = t.run(t.replog, "wal", "dump", c[1].dir).ok().out.decode()
    check(f"\tCOMMIT\t\t\tjob_seq={first['job_seq']} job_token={lease['seq']} job_consumer=w "
          "job_log=results\tlog=results/out\n" in text, "the text of a job")
    t.run(program, c.endpoints, "batches", timeout=100).ok()


def test_leases_are_renewed(t: Test) -> None:
    t.run(build(t), t.cluster(1).endpoints, "renewal", timeout=100).ok()


def test_large_jobs_and_results_on_a_slow_link_cost_no_attempt(t: Test) -> None:
    program = build(t)
    c, links = linked_member(t)
    links.set(1, CLIENT, "mbit", 1000)
    t.run(program, c.endpoints, "crowd", timeout=100).ok()
    links.join(CLIENT, [1], round_trip_ms=20, mbit=3)
    t.run(program, c.endpoints, "upload", timeout=100).ok()


def test_each_job_has_one_result_after_a_failover(t: Test) -> None:
    c = t.cluster(3)
    program = spawn([build(t), c.endpoints, "failover"], stdin=subprocess.PIPE,
                    stdout=subprocess.PIPE)
    leader = c.leader()
    equal(program.stdout.readline(), b"kill\n", "the first line")
    leader.kill()
    program.stdin.close()
    equal(program.wait(100 * SLOW), 0, "the exit status")
    equal(sorted(int(r["key"]) for r in c.read() if r["value"] == "result"), list(range(1, 61)),
          "the results")
