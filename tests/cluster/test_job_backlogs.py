"""Delayed and blocked jobs do not hold up other jobs."""

import pytest
from harness import check, equal
from jobs import HOUR_MS, fail_over, new_queue, seqs

both_kinds = pytest.mark.parametrize("ordered", [False, True], ids=["delayed", "blocked"])
MAX_JOBS = 262_144


def stuck_queue(c, n, ordered):
    """Returns a consumer whose n jobs have to wait for an hour, and their seqs."""
    jobs = new_queue(c, ordered=ordered, backoff={"delays_ms": [HOUR_MS]}).named("worker")
    stuck = jobs.add(n, b"stuck")
    jobs.fail(1 if ordered else n, reason="r" * 256)
    return jobs, stuck


def check_new_job(jobs, n_stuck):
    new = jobs.add(1, b"new")
    equal((jobs.finish(1), jobs.take(), jobs.counts()), (new, [], (0, n_stuck, 0)), "the new job")


@both_kinds
def test_a_new_job_passes_more_jobs_than_can_be_leased(t, ordered):
    check_new_job(stuck_queue(t.cluster(1), 1500, ordered)[0], 1500)


@both_kinds
def test_a_new_job_passes_100000_also_after_a_failover(t, ordered):
    c = t.cluster(3, calm=True)
    jobs, stuck = stuck_queue(c, 100_000, ordered)
    check_new_job(jobs, len(stuck))
    fail_over(c, jobs)
    check_new_job(jobs, len(stuck))
    equal([job.seq for job in jobs.details()], stuck, "the listed jobs")
    if ordered:
        jobs("SkipJob", seq=stuck[0])
        equal(jobs.finish(100), stuck[1:101], "the jobs of the key")
    c.wait_equal()
    c.cli("verify").ok()


def test_further_jobs_wait_at_the_limit_of_a_consumer(t):
    jobs, stuck = stuck_queue(t.cluster(1), MAX_JOBS - 1, True)
    check_new_job(jobs, len(stuck))
    jobs.add(1, b"stuck")
    new = jobs.add(1, b"new")
    equal((jobs.take(1, 1000), jobs.counts()), ([], (1, MAX_JOBS, 0)), "at the limit")
    jobs("SkipJob", seq=stuck[-1])
    equal(jobs.finish(1), new, "the job after a skip")


def test_due_retries_and_new_jobs_do_not_starve_each_other(t):
    jobs = new_queue(t.cluster(1), attempts=1_000_000, backoff={"delays_ms": [1]})
    old = jobs.add(1000)
    jobs.release([job for batch in jobs.batches(1000) for job in batch])
    new = jobs.add(5000)
    jobs.logs.seqs("q", from_seq=new[-1])  # waits until the store has them
    leased = []
    for _ in range(100):
        jobs.release(batch := next(jobs.batches(10)))
        leased += seqs(batch)
    n_new, n_old = len(set(leased) & set(new)), len(set(leased) & set(old))
    check(min(n_new, n_old) > len(leased) // 10, f"{n_new} new jobs, and {n_old} retries")
