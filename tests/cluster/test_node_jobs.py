"""Tests the workers of client/node, with the scenarios of clients/module_jobs.mjs."""

import subprocess

import pytest
from faulty_proxy import FaultyProxy
from harness import SLOW, Test, equal, spawn
from jobs import linked_member
from links import CLIENT
from node_client import copy_of
from npm import CLIENTS


def scenario(t: Test, endpoints: str, *arguments: str) -> list[str]:
    return ["node", copy_of(t, CLIENTS / "module_jobs.mjs"), endpoints, *arguments]


def started(argv: list[str]) -> "subprocess.Popen[str]":
    """Starts a scenario, which ends itself if it hangs."""
    process = spawn(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, encoding="utf-8")
    equal(process.stdout.readline(), "ready\n", "the start of the scenario")
    return process


@pytest.mark.parametrize("name", ["mistakes+management", "lost", "results+stops", "many"])
def test_a_scenario_holds(t: Test, name: str) -> None:
    t.run(*scenario(t, t.cluster(1).endpoints, name)).ok()


def test_leases_are_renewed_also_for_the_next_job(t: Test) -> None:
    t.run(*scenario(t, t.cluster(1).endpoints, "renewal", str(int(2000 * SLOW)))).ok()


def test_jobs_of_a_batch_end_singly_or_together(t: Test) -> None:
    names = "batches+batchResults+batchRenewal"
    t.run(*scenario(t, t.cluster(1).endpoints, names, str(int(2000 * SLOW)))).ok()


def test_a_lease_and_a_wait_outlast_the_leader(t: Test) -> None:
    c = t.cluster(3)
    process = started(scenario(t, c.endpoints, "failover"))
    c.leader().kill()
    process.communicate()
    equal(process.returncode, 0, "the exit status")


def test_a_worker_keeps_its_process_alive_until_a_signal(t: Test) -> None:
    c = t.cluster(1)
    process = started(scenario(t, c.endpoints, "waits"))
    c[1].kill()
    c.start().ready()
    c.append("after", "the restart")
    equal(process.stdout.readline(), "after\n", "the job")
    process.terminate()
    equal((process.communicate()[0], process.returncode), ("stopped\n", 0), "the end")


def test_a_change_whose_reply_was_lost_succeeds(t: Test) -> None:
    proxy = FaultyProxy(t.cluster(1)[1])
    passes, drops = {"method": "Work", "passes": 2}, {"method": "Work", "after": 1, "grpc": 14}
    proxy.plan(*[passes] * 3, drops, passes, drops,
               *({**drops, "method": name} for name in ("AppendStream", "RetryJobs", "SkipJob")))
    t.run(*scenario(t, proxy.address, "repeated")).ok()
    equal(proxy.plan(), 0, "the faults that have not happened")


def test_a_repeated_done_takes_no_further_job(t: Test) -> None:
    proxy = FaultyProxy(t.cluster(1)[1])
    proxy.plan({"method": "Work", "passes": 2}, *[{"method": "Work", "after": 1, "grpc": 14}] * 2)
    t.run(*scenario(t, proxy.address, "ahead")).ok()
    equal(proxy.plan(), 0, "the faults that have not happened")


def test_a_lasting_refusal_causes_one_warning(t: Test) -> None:
    proxy = FaultyProxy(t.cluster(1)[1])
    proxy.plan({"method": "Work", "always": True, "grpc": 8, "outcome": "not-applied"})
    process = started(scenario(t, proxy.address, "refused"))
    proxy.plan()
    process.communicate()
    equal(process.returncode, 0, "the exit status")


def test_a_renewal_without_the_right_loses_the_lease(t: Test) -> None:
    proxy = FaultyProxy(t.cluster(1)[1])
    proxy.plan({"method": "Work", "passes": 2},
               {"method": "Work", "grpc": 7, "outcome": "not-applied"})
    t.run(*scenario(t, proxy.address, "denied")).ok()


def test_large_results_on_a_slow_link_cost_no_attempt(t: Test) -> None:
    c, links = linked_member(t)
    links.join(CLIENT, [1], round_trip_ms=20, mbit=3)
    t.run(*scenario(t, c.endpoints, "upload")).ok()
