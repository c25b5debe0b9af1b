"""Tests what only the workers of the C library have. clients/working.c has the scenarios."""

import subprocess

from c_program import build_with_library
from harness import SLOW, Cluster, Test, check, equal, spawn
from jobs import linked_member
from links import CLIENT


def build(t: Test) -> str:
    return build_with_library(t, "tests/cluster/clients/working.c")


def test_arguments_stops_forks_and_the_records_of_results(t: Test) -> None:
    c = t.cluster(1)
    program = build(t)
    t.run(program, c.endpoints, "results", "arguments", "stop", "forked", timeout=100).ok()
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


def test_each_process_has_one_name(t: Test) -> None:
    t.run(build(t), t.cluster(1).endpoints, "names", timeout=100).ok()


def test_large_jobs_on_a_slow_link_cost_no_attempt(t: Test) -> None:
    program = build(t)
    c, links = linked_member(t)
    links.set(1, CLIENT, "mbit", 1000)
    t.run(program, c.endpoints, "crowd", timeout=100).ok()


def run_and_kill_leader(c: Cluster, scenario: str) -> None:
    program = spawn([build(c.test), c.endpoints, scenario], stdin=subprocess.PIPE,
                    stdout=subprocess.PIPE)
    leader = c.leader()
    equal(program.stdout.readline(), b"kill\n", "the first line")
    leader.kill()
    program.stdin.close()
    equal(program.wait(100 * SLOW), 0, "the exit status")


def test_a_stop_or_a_close_ends_the_wait_in_an_outage(t: Test) -> None:
    run_and_kill_leader(t.cluster(1), "outage")


def test_each_job_has_one_result_after_a_failover(t: Test) -> None:
    c = t.cluster(3)
    run_and_kill_leader(c, "failover")
    equal(sorted(int(r["key"]) for r in c.read() if r["value"] == "result"), list(range(1, 61)),
          "the results")
