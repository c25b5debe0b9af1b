"""What costs a job an attempt, and what a lease can do after it has passed."""

import time

import pytest
from harness import check, equal, wait
from jobs import HOUR_MS, Jobs, fail_over, lost, new_queue, seqs
from named_logs import Logs
from stock_grpc import fails


@pytest.mark.parametrize("log", ["", "q"], ids=["default", "named"])
def test_a_passed_lease_counts_until_another_worker_has_the_job(t, log):
    logs = Logs(t, t.cluster(1)[1])
    logs.create("q")
    logs.create("out")
    jobs = Jobs(logs, log, first_seq=logs.fill(log, 4)[0]).create(lease_ms=100)
    done, appended, renewed, taken = next(jobs.batches(4))
    jobs.await_expiry()
    equal(lost(jobs.work(done=[done], renew=[renewed])), [], "the lost leases")
    result = logs.put("out", b"r", job=jobs.lease(appended))
    equal(lost(jobs.work(done=[renewed])), [], "the lost leases after a renewal")
    equal(seqs([jobs.one()]), seqs([taken]), "the remaining job")
    equal(lost(jobs.work(done=[taken])), [(taken.record.seq, False)], "its earlier lease")
    fails(lambda: logs.put("out", b"r", job=jobs.lease(taken)), "ABORTED", "lease")
    equal((logs.seqs("out"), jobs.counts()), ([result], (0, 1, 0)), "the results and jobs")


def test_a_passed_lease_finishes_its_parked_job_after_a_failover(t):
    c = t.cluster(3, calm=True)
    jobs = new_queue(c, lease_ms=100, attempts=1)
    jobs.add(1)
    job = jobs.one()
    jobs.await_expiry()
    fail_over(c, jobs)
    equal((jobs.counts(), lost(jobs.work(done=[job])), jobs.counts()),
          ((0, 0, 1), [], (0, 0, 0)), "the parked job")


def test_only_done_works_after_the_time_limit(t):
    jobs = new_queue(t.cluster(1), time_limit_ms=200, backoff={"delays_ms": [HOUR_MS]})
    (seq,), job = jobs.add(1), jobs.one()
    jobs.await_expiry()
    equal((jobs.listed(), jobs.details()[0].reason),
          ([(seq, "PENDING", 1)], "the time limit has passed"), "the job")
    for use in ("renew", "release"):
        equal(lost(jobs.named("host:1").work(**{use: [job]})), [(seq, False)], use)
    equal((lost(jobs.work(done=[job])), jobs.listed()), ([], []), "its end")
    (seq,), job = jobs.add(1), jobs.one()
    wait(lambda: jobs.work(renew=[job]).lost, 20, "renewals end")
    equal(lost(jobs.work(done=[job])), [(seq, False)], "a job that an unnamed worker has abandoned")


def test_twenty_interruptions_are_free_unless_there_is_one_attempt(t):
    jobs = new_queue(t.cluster(1), attempts=2)
    (seq,) = jobs.add(1)
    jobs.fail(20, interrupted=True)
    equal(jobs.listed(), [(seq, "PENDING", 0)], "the job")
    jobs.fail(1, interrupted=True)
    equal(jobs.listed(), [(seq, "PENDING", 1)], "after one more")
    jobs("SkipJob", seq=seq)
    (seq,) = jobs.add(1)
    jobs.set(attempts=1)
    jobs.fail(1, interrupted=True)
    equal(jobs.listed(), [(seq, "PARKED", 1)], "a job that may have run")


@pytest.mark.parametrize("index", [0, 7], ids=["first", "last"])
def test_a_job_that_kills_its_process_is_parked_alone(t, index):
    jobs = new_queue(t.cluster(1), lease_ms=400, attempts=2)
    good, finished, killed = jobs.add(8), [], []
    poison = good.pop(index)

    def run_process():
        """Waits until all jobs are due, so that the poison job can have company."""
        worker = jobs.named(f"host:{len(killed)}")
        batch = worker.work(8, 100).jobs
        if poison in seqs(batch):
            killed.append(len(batch))
            jobs.await_expiry()
            due_us = max(job.due_us for job in jobs.details())
            wait(lambda: time.time() * 1e6 > due_us, 20, "the delays end")
        else:
            equal(lost(worker.work(done=batch)), [], "the lost leases")
            finished.extend((job.record.seq, job.attempt) for job in batch)
        return jobs.counts()[:2] == (0, 0)

    wait(run_process, 30, "all jobs end")
    equal((sorted(finished), jobs.listed()), ([(seq, 1) for seq in good], [(poison, "PARKED", 2)]),
          "the jobs")
    check(killed[0] == 8 and killed[-2:] == [1, 1] and len(killed) <= 5, f"its company: {killed}")


def test_delays_follow_the_backoff_with_jitter(t):
    jobs = new_queue(t.cluster(1), backoff={"delays_ms": [1, HOUR_MS]})
    jobs.add(50)
    began = time.time()
    jobs.fail(100)
    due = sorted(job.due_us / 1e6 for job in jobs.details())
    check(began + 3599 < due[0] < due[-1] - 450 and due[-1] < time.time() + 4501,
          f"the delays reach from {due[0] - began} to {due[-1] - began} s")
