"""Leases of healthy workers outlast slow links, slow commits and idle workers."""

import time

from harness import SLOW, equal, paused, spawn, wait
from jobs import Jobs, linked_member
from links import CLIENT
from named_logs import Logs


def one_job(t, node, value=b"v"):
    logs = Logs(t, node)
    logs.create("q")
    logs.put("q", b"k", value)
    return Jobs(logs, "q").create(lease_ms=int(1000 * SLOW), attempts=1)


def test_the_lease_of_a_large_job_outlasts_its_transfer(t):
    c, links = linked_member(t)
    jobs = one_job(t, c[1], bytes(1 << 20))
    links.set(1, CLIENT, "mbit", 6)
    equal(list(jobs.work(done=[jobs.one()]).lost), [], "the lost leases")


def test_a_lease_begins_after_its_commit(t):
    c = t.cluster(3, calm=True)
    leader = c.leader()
    jobs = one_job(t, leader)
    jobs.work(unused=[jobs.one()])
    with paused(c.others(leader)):
        call = jobs.logs.open("Work", log="q", consumer="w", take=1)
        time.sleep(1.2 * SLOW)
    equal(list(jobs.work(done=next(call).jobs).lost), [], "the lost leases")


def test_idle_workers_leave_connections_to_others(t):
    c = t.cluster(1, extra=["--max-connections", "16"])
    c.cli("log", "create", "q").ok()
    c.cli("--log", "q", "consumer", "create", "w", "--shared").ok()
    for _ in range(20):
        spawn([t.replog, "-e", c.endpoints, "--log", "q", "work", "w", "--", "true"])
    wait(lambda: "max_connections" in c[1].log(), 20 * SLOW, "the limit")
    c.append("k", "v", call_ms=5000)
