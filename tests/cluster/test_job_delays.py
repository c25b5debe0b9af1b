"""Tests the delay that a worker chooses when it releases a job."""

import time

from harness import equal, sound
from jobs import Jobs, seqs
from named_logs import Logs
from stock_grpc import fails

LIMIT_MS = 12 * 3600 * 1000


def leased(t, c, n, **settings):
    """Returns a new shared consumer, and n jobs of it."""
    logs = Logs(t, c.leader())
    logs.create("a")
    jobs = Jobs(logs, "a", first_seq=logs.fill("a", n)[0]).create(**settings)
    return jobs, [jobs.one() for _ in range(n)]


def release(jobs, job, delay_ms, use="release"):
    lease = jobs.pb.Lease(seq=job.record.seq, token=job.token, delay_ms=delay_ms)
    equal(list(jobs("Work", **{use: [lease]}).lost), [], "lost leases")


def test_a_job_returns_after_its_delay_until_it_is_parked(t):
    c = t.cluster(1)
    jobs, (late, soon) = leased(t, c, 2, attempts=2)
    fails(lambda: release(jobs, late, LIMIT_MS + 1), "INVALID_ARGUMENT", "12 hours")
    fails(lambda: release(jobs, late, 1, "done"), "INVALID_ARGUMENT", "release")
    fails(lambda: release(Jobs(jobs.logs, ""), late, 1), "INVALID_ARGUMENT", "named log")
    release(jobs, late, LIMIT_MS)
    began = time.monotonic()
    release(jobs, soon, 1200)
    again = jobs.one()
    sound(time.monotonic() - began > 1.19, "the job is not early")
    equal((again.record.seq, again.attempt), (soon.record.seq, 2), "the job")
    release(jobs, again, 1)
    equal(jobs.counts(), (0, 1, 1), "waiting, open and parked jobs")


def test_a_delay_survives_an_election_and_a_restart(t):
    c = t.cluster(3)
    jobs, (late, soon) = leased(t, c, 2)
    release(jobs, late, LIMIT_MS)
    for nodes in ([c.leader()], c.nodes):
        began = time.monotonic()
        release(jobs, soon, 6000)
        for node in nodes:
            node.kill()
        for node in nodes:
            node.start()
        c.ready()
        jobs = Jobs(Logs(t, c.leader()), "a")
        again = jobs.take(2, 30000)
        sound(time.monotonic() - began > 5.9, "the job is not early")
        equal(seqs(again), seqs([soon]), "the jobs")
        (soon,) = again
