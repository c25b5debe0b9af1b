"""Settings of shared consumers, details of jobs, and skips."""

from harness import check, equal, wait
from jobs import HOUR_MS, Jobs, fail_over, lost, new_queue, seqs
from operations import change, join, restored
from stock_grpc import fails, trailers_of


def state_of(jobs):
    consumer = jobs.info()
    consumer.jobs.oldest_ms = 0
    return consumer, jobs.details()


def use_all(jobs):
    """Leaves a paused consumer with jobs in all states. Returns the leased job, and the seqs of
    the waiting ones."""
    records = jobs.add(6)
    leased, delayed, parked = next(jobs.named("host:1").batches(3))
    jobs.named("host:1").release([delayed], reason="später\n", delay_ms=HOUR_MS)
    jobs.named("host:1").release([parked], reason="never", no_retry=True)
    jobs("SkipJob", seq=records[4])
    before = jobs.details()
    equal([(j.worker, j.reason, j.due_us > 0, j.leased_us > 0) for j in before],
          [("host:1", "", False, True), ("host:1", "später\n", True, False),
           ("host:1", "never", False, False)], "the details")
    jobs.set(attempts=7, time_limit_ms=2 * HOUR_MS, backoff={"delays_ms": [5, 6]})
    got = jobs.set(paused=True)
    equal((got.attempts, got.lease_ms, got.time_limit_ms, got.backoff.delays_ms, got.paused),
          (7, HOUR_MS, 2 * HOUR_MS, [5, 6], True), "the settings")
    equal((jobs.details(), jobs.counts()), (before, (2, 2, 1)), "the jobs after the change")
    return leased, records[3::2]


def check_goes_on(jobs, state, leased, waiting):
    equal((jobs.take(), state_of(jobs)), ([], state), "the paused consumer")
    equal(lost(jobs.work(done=[leased])), [], "the lost leases")
    jobs.set(paused=False)
    equal((jobs.finish(2), jobs.take(), jobs.counts()), (waiting, [], (0, 1, 1)), "the other jobs")


def test_the_state_outlasts_a_restart_and_a_restore(t):
    c = t.cluster(1)
    jobs = new_queue(c)
    rest, state = use_all(jobs), state_of(jobs)
    c.cli("backup", path := f"{t.dir}/backup").ok()
    c[1].kill()
    for cluster in (c.start(), restored(t, path, "copy")[0]):
        check_goes_on(jobs.follow(cluster), state, *rest)
        cluster.cli("verify").ok()


def test_the_state_outlasts_a_failover_and_reaches_a_new_member(t):
    c = t.cluster(3, calm=True)
    jobs = new_queue(c)
    rest, state = use_all(jobs), state_of(jobs)
    fail_over(c, jobs)
    equal((jobs.take(), state_of(jobs)), ([], state), "after the failover")
    c.cli("truncate", "--upto", c.wait_equal()["commit_seq"]).ok()
    join(c, t.node(4))
    change(c, "add", "4", "--wait")
    change(c, "lead", "4")
    check_goes_on(jobs.follow(c), state, *rest)
    c.wait_equal()
    c.cli("verify").ok()


def test_a_repeated_creation_keeps_changed_settings(t):
    jobs = new_queue(t.cluster(1), attempts=3, time_limit_ms=HOUR_MS)
    jobs.set(attempts=9, paused=True)
    got = jobs.create(attempts=3, time_limit_ms=HOUR_MS).info()
    equal((got.attempts, got.paused), (9, True), "the settings")
    fails(lambda: jobs.create(time_limit_ms=5000), "ALREADY_EXISTS")
    records = jobs.add(1)
    waits = jobs.logs.open("Work", log="q", consumer="w", take=1, wait_ms=50000)
    equal(jobs.take(), [], "the jobs during the pause")
    got = jobs.set(attempts=0, lease_ms=0, time_limit_ms=0, paused=False)
    equal((got.attempts, got.lease_ms, got.time_limit_ms), (5, 30000, 0), "the defaults")
    equal(seqs(next(waits).jobs), records, "the job of a waiting worker")


def test_only_unfinished_records_of_the_log_can_be_skipped(t):
    c = t.cluster(1)
    jobs, other = new_queue(c), new_queue(c, "other")
    near, foreign, plain = jobs.add(3), other.add(1)[0], jobs.logs.put("", b"k")
    far = jobs.add(2000)
    skipped = [near[0], near[2], far[1500], far[-1]]
    for seq in skipped:
        jobs("SkipJob", seq=seq)
    commit = near[-1] + 1
    for seq in (*skipped, commit, far[999] + 1, foreign, plain, 1, far[-1] + 1000, 2 ** 64 - 1):
        error = fails(lambda seq=seq: jobs("SkipJob", seq=seq), "NOT_FOUND")
        equal(trailers_of(error).get("replog-cause"), "no-job", f"the cause for seq {seq}")
    default = Jobs(jobs.logs, "").create()
    fails(lambda: default("SkipJob", seq=plain), "NOT_FOUND")
    equal((jobs.counts(), jobs.listed()), ((1999, 0, 0), []), "after the skips")
    equal(jobs.finish(1999), sorted({*near, *far} - {*skipped}), "the other jobs")
    wait(lambda: jobs.info().next_seq > far[-1], 20, "the consumer passes the last skipped job")
    equal((jobs.take(), jobs.counts(), other.finish(1)), ([], (0, 0, 0), [foreign]), "the end")


def test_a_seek_brings_skipped_jobs_back_and_keeps_the_settings(t):
    jobs = new_queue(t.cluster(1), time_limit_ms=HOUR_MS)
    records = jobs.add(5)
    jobs.fail(2, no_retry=True)
    jobs.one()
    jobs("SkipJob", seq=records[4])
    equal([jobs("SkipJob", parked=True).skipped for _ in range(2)], [2, 0], "the parked jobs")
    equal(jobs.counts(), (1, 1, 0), "the other jobs")
    jobs.logs("CommitPosition", log="q", name="w", next_seq=records[0], seek=True)
    equal((jobs.counts(), jobs.finish(5)), ((5, 0, 0), records), "after the seek")
    check(jobs.info().time_limit_ms == HOUR_MS, f"the consumer: {jobs.info()}")
