"""Shared consumers, through grpcio."""

import os
import time

import pytest
from harness import SLOW, check, equal, wait
from jobs import Jobs, lost, seqs
from named_logs import SMALL_WAL, Logs
from operations import change, join, restored
from stock_grpc import fails

T = 20 * SLOW
in_both_logs = pytest.mark.parametrize("log", ["", "q"], ids=["default", "named"])


def start(t, log, size=1, extra=()):
    c = t.cluster(size, extra=extra, calm=True)
    logs = Logs(t, c.others(c.leader())[0] if size > 1 else c[1])
    if log:
        logs.create(log)
    return c, logs, Jobs(logs, log, first_seq=0 if log else logs.seqs("")[-1] + 1)


@in_both_logs
def test_a_job_is_leased_to_one_worker_until_it_is_done(t, log):
    c, logs, jobs = start(t, log, 3)
    records = logs.fill(log, 25, 12)
    jobs.create()
    equal(jobs.counts(), (25, 0, 0), "the counts of older records")
    records += logs.fill(log, 5, 12)
    first, second = jobs.take(10), jobs.take()
    equal(seqs(first + second), records, "the jobs")
    equal((first[1].record.value, first[1].attempt), (b"000001" * 2, 1), "a job")
    equal((jobs.take(), jobs.counts()), ([], (0, 30, 0)), "while all are leased")
    check(jobs.info().jobs.oldest_ms > 0, "the oldest job has an age")
    equal(lost(jobs.work(done=first[1:] + second)), [], "the lost leases")
    equal(jobs.info().next_seq, records[0], "the position")
    equal(lost(jobs.work(renew=first[:2])), [(records[1], True)], "a finished job")
    jobs.work(unused=first[:1])
    again = jobs.one()
    equal((again.record.seq, again.attempt), (records[0], 1), "an unused job")
    equal(lost(jobs.work(done=first[:1])), [(records[0], False)], "a stale token")
    jobs.work(done=[again])
    info = jobs.info()
    equal((jobs.counts(), info.lag, info.jobs.oldest_ms), ((0, 0, 0), 0, 0), "at the end")
    c.cli("verify").ok()


@in_both_logs
def test_a_failing_job_is_delayed_parked_retried_and_skipped(t, log):
    _, logs, jobs = start(t, log)
    jobs.create(lease_ms=200, attempts=3)
    bad = logs.put(log, b"bad")
    for attempt, delay_s in ((1, 0.2), (2, 0.4)):
        job = jobs.one()
        equal((job.record.seq, job.attempt), (bad, attempt), "the job")
        began = time.monotonic()
        jobs.work(release=[job])
        wait(lambda: (got := jobs.take()) and jobs.work(unused=got), T, "its return")
        check(time.monotonic() - began >= delay_s - 0.01, f"a delay of {delay_s} s")
    last = jobs.one()  # its worker dies
    wait(lambda: jobs.listed() == [(bad, "PARKED", 3)], T, "the parked job")
    logs("Truncate", log=log, upto=bad)
    equal((jobs.take(), jobs.counts(), logs.seqs(log)[-1:]), ([], (0, 0, 1), [bad]), "while parked")
    equal(jobs("RetryJobs").retried, 1, "the retried jobs")
    fails(lambda: jobs("RetryJobs", seq=bad), "FAILED_PRECONDITION", "not parked")
    job = jobs.one()
    equal((job.record.seq, job.attempt), (bad, 1), "the retried job")
    equal(lost(jobs.work(done=[last])), [(bad, False)], "the lease before the retry")
    jobs("SkipJob", seq=bad)
    fails(lambda: jobs("SkipJob", seq=bad), "NOT_FOUND", "no open or parked job")
    equal((lost(jobs.work(done=[job])), jobs.listed()), ([(bad, True)], []), "after the skip")


def test_ordered_jobs_wait_for_their_key_only(t):
    _, logs, jobs = start(t, "q")
    jobs.create(ordered=True, attempts=1)
    a1, a2, b1, free1, free2, b2 = (logs.put("q", k) for k in (b"a", b"a", b"b", b"", b"", b"b"))
    got = jobs.take()
    equal(seqs(got), [a1, b1, free1, free2], "the first job of each key")
    equal(seqs(jobs.work(9, release=got[:1], done=got[1:]).jobs), [b2], "after a1 was parked")
    jobs("SkipJob", seq=a1)
    equal(seqs(jobs.take()), [a2], "after its skip")


@pytest.mark.parametrize("log, target", [("", "out"), ("q", ""), ("q", "out")],
                         ids=["default_to_named", "named_to_default", "named_to_named"])
def test_results_are_appended_only_with_the_end_of_their_job(t, log, target):
    c, logs, jobs = start(t, log, 3)
    logs.create("out")
    jobs.create()
    session = logs.stub.OpenSession(logs.pb.OpenSessionRequest(), timeout=T).session
    logs.put(log, b"job")
    stale = jobs.one()
    jobs.work(unused=[stale])
    job = jobs.one()
    late = logs.stub.batch([(b"r", b"late")], log=target, job=jobs.lease(stale), session=session,
                           sequence=1)
    equal([(r.no_lease, r.first_seq) for r in logs.stream("AppendStream", late)], [(True, 0)],
          "a stale token")
    fails(lambda: logs.stream("Append", late), "ABORTED", "lease", "nothing was appended")
    wrong = [logs.pb.Condition(key=b"r", seq=1)]
    fails(lambda: logs.put(target, b"r", job=jobs.lease(job), conditions=wrong), "ABORTED",
          "condition")
    fails(lambda: logs.put("none", b"r", job=jobs.lease(job)), "NOT_FOUND", "there is no log")
    equal((jobs.counts(), logs.seqs(target, key_prefix=b"r", from_seq=job.token)),
          ((0, 1, 0), []), "after the refusals")
    seq = logs.put(target, b"r", job=jobs.lease(job), session=session, sequence=2)
    equal(logs.put(target, b"r", job=jobs.lease(job), session=session, sequence=2), seq, "a retry")
    fails(lambda: logs.put(target, b"r", job=jobs.lease(job)), "ABORTED", "lease")
    equal([(r.seq, r.key, r.value) for r in logs.read(target, from_seq=job.token)],
          [(seq, b"r", b"v")], "the results")
    equal((jobs.counts(), jobs.listed()), ((0, 0, 0), []), "the jobs")
    c.cli("verify").ok()


@in_both_logs
def test_jobs_outlast_a_failover_and_a_restart(t, log):
    c, logs, jobs = start(t, log, 3)
    logs.create("out")
    jobs.create(attempts=1, lease_ms=600000)
    records = logs.fill(log, 6, 12)
    done, appended, parked, leased, unused = jobs.take(5)
    jobs.work(done=[done], release=[parked], unused=[unused])
    logs.put("out", b"r", job=jobs.lease(appended))
    state = [(records[2], "PARKED", 1), (records[3], "LEASED", 1), (records[4], "PENDING", 0)]
    leader = c.leader()
    leader.kill()
    c.leader(among=c.others(leader))
    equal((jobs.listed(), jobs.counts()), (state, (1, 2, 1)), "after the failover")
    for node in c.others(leader):
        node.stop()
    c.start()
    jobs.logs = logs = Logs(t, c.leader())
    logs.put("out", b"r", job=jobs.lease(leased))
    equal(sorted(seqs([jobs.one(), jobs.one()])), records[4:], "the remaining jobs")
    equal(jobs.take(), [], "further jobs")


def test_a_new_member_and_a_restored_cluster_have_the_jobs(t):
    c, logs, jobs = start(t, "", extra=SMALL_WAL)
    records = logs.fill("", 4, 12)
    done, parked, leased = jobs.create(attempts=1, lease_ms=600000).take(3)
    cluster_id = jobs.work(done=[done], release=[parked]).cluster_id
    logs.create("busy", retain_bytes=10000)
    wait(lambda: logs.fill("busy", 100) and logs.wal_first_seq(c[1]) > leased.token, 3 * T, "CARRY")
    path, new = os.path.join(t.dir, "backup"), t.node(2)
    c.cli("backup", path).ok()
    join(c, new)
    change(c, "add", "2", "--wait")
    wait(lambda: c.cli("verify").rc == 0, T, "equal stores")  # CARRY may still move them
    change(c, "remove", "1")
    for node, waiting in ((new, 1), (restored(t, path, "copy")[0][1], 2)):  # it appends a record
        jobs = Jobs(Logs(t, node), "")
        equal((jobs.listed(), jobs.counts()),
              ([(records[1], "PARKED", 1), (records[2], "LEASED", 1)], (waiting, 1, 1)), "its jobs")
        equal(jobs.one().record.seq, records[3], "the next job")
    fails(lambda: jobs("Work", cluster_id=cluster_id), "FAILED_PRECONDITION", "cluster")


def test_an_idle_worker_writes_nothing_and_gets_the_next_job(t):
    c, logs, jobs = start(t, "q", 3)
    jobs.create()
    logs.put("q", b"first")
    job = jobs.one()
    before = logs.status().last_seq
    gone = logs.open("Work", log="q", consumer="w", take=1, wait_ms=60000)
    equal(jobs.take(1, 100), [], "a wait that ends")
    gone.cancel()
    waits = logs.open("Work", log="q", consumer="w", take=1, wait_ms=60000)
    for _ in range(5):
        equal(lost(jobs.work(renew=[job])), [], "a renewal")
    equal(logs.status().last_seq, before, "the end of the log")
    seq = logs.put("q", b"second")
    equal([(j.record.seq, j.attempt) for j in next(waits).jobs], [(seq, 1)], "the next job")
    waits = logs.open("Work", log="q", consumer="w", take=1, wait_ms=60000)
    jobs.take()
    logs("DeleteLog", log="q", force=True)
    fails(lambda: list(waits), "NOT_FOUND", "there is no log q")


@in_both_logs
def test_the_window_and_the_parked_jobs_have_limits(t, log):
    _, logs, jobs = start(t, log)
    jobs.create(attempts=1)
    batch = logs.stub.batch([(b"", b"x")] * 20000, log=log)
    list(logs.stream("Append", batch))
    leased = []
    while got := jobs.take():
        leased += got
    equal(jobs.counts(), (20000 - 1024, 1024, 0), "a full window")
    while leased:
        leased = list(jobs.work(256, release=leased).jobs)
    waiting, _, parked = jobs.counts()
    check(16384 <= parked < 16384 + 1024 and waiting == 20000 - parked, f"{parked} are parked")
    equal(len(jobs.listed()), parked, "the length of the list")
    equal(jobs("RetryJobs").retried, parked, "the retried jobs")
    finished = []
    while leased := list(jobs.work(256, done=leased).jobs):
        finished += seqs(leased)
    equal((len(finished), len(set(finished)), jobs.counts()), (20000, 20000, (0, 0, 0)), "the end")


def test_jobs_are_found_after_the_default_log_was_carried(t):
    c, logs, jobs = start(t, "", extra=SMALL_WAL)
    jobs.create(attempts=1)
    records = logs.fill("", 20)
    jobs.work(release=jobs.take(3))
    logs.create("busy", retain_bytes=10000)
    wait(lambda: logs.fill("busy", 100) and logs.wal_first_seq(c[1]) > records[-1], 3 * T, "CARRY")
    c[1].stop()
    c[1].start()
    jobs.logs = logs = Logs(t, c.leader())
    jobs("RetryJobs")
    got = []
    while len(got) < len(records):
        got += jobs.take(wait_ms=10000)
    equal(sorted(seqs(got)), records, "the jobs")
    jobs.work(done=got)
    end = logs.status().commit_seq
    logs("Truncate", upto=end)
    wait(lambda: jobs.info().next_seq > end, T, "the idle consumer is moved")
    equal((seq := logs.put("", b"k"), jobs.counts()), (seq, (1, 0, 0)), "the counts")
    equal(jobs.one().record.seq, seq, "the next job")


@in_both_logs
def test_a_seek_or_a_deletion_ends_all_leases(t, log):
    _, logs, jobs = start(t, log)
    jobs.create()
    records = logs.fill(log, 3, 12)
    old = jobs.take()
    jobs.work(done=old[:1])
    jobs.create()
    equal(lost(jobs.work(renew=old[1:])), [], "after a repeated creation")
    logs("CommitPosition", log=log, name="w", next_seq=records[0], seek=True)
    equal((jobs.counts(), jobs.listed()), ((3, 0, 0), []), "after the seek")
    new = jobs.take()
    equal(seqs(new), records, "the jobs after the seek")
    equal(len(jobs.work(done=old).lost), 3, "the old leases")
    logs("DeleteConsumer", log=log, name="w")
    fails(lambda: jobs.work(done=new), "NOT_FOUND", "there is no consumer w")
    fails(lambda: logs.put(log, b"r", job=jobs.lease(new[0])), "ABORTED", "lease")
    equal(seqs(jobs.create().take()), records, "the jobs of a new consumer")


def test_wrong_requests_get_clear_errors(t):
    _, logs, jobs = start(t, "", 3)
    pb = logs.pb
    lease = pb.JobLease(seq=1, token=1, consumer="w")
    fails(lambda: logs.put("", b"k", job=lease), "ABORTED", "the lease of the job has ended")
    fails(jobs.take, "NOT_FOUND", "there is no consumer w in the default log")
    for settings, word in (({"lease_ms": 99}, "100 to"), ({"attempts": 10 ** 7}, "limit"),
                           ({"hold_limit_bytes": 1}, "hold limit")):
        fails(lambda s=settings: jobs.create(**s), "INVALID_ARGUMENT", word)
    fails(lambda: logs("CreateConsumer", consumer=pb.Consumer(name="w", ordered=True)),
          "INVALID_ARGUMENT", "shared")
    old = logs.channel.unary_unary("/replog.v1.Log/CreateConsumer")
    request = pb.CreateConsumerRequest(consumer=pb.Consumer(name="w", shared=True))
    fails(lambda: old(request.SerializeToString(), timeout=T), "INVALID_ARGUMENT", "replog.v1.Logs")
    fails(lambda: logs.stub.Append(logs.stub.batch([(b"k", b"v")], job=lease), timeout=T),
          "INVALID_ARGUMENT", "replog.v1.Logs")
    jobs.create(lease_ms=5000)
    logs("CreateConsumer", consumer=pb.Consumer(name="plain"))
    plain = Jobs(logs, "", "plain")
    for call in (plain.take, plain.listed, lambda: plain("RetryJobs")):
        fails(call, "FAILED_PRECONDITION", "not shared")
    fails(plain.create, "ALREADY_EXISTS", "not shared")
    fails(lambda: jobs.create(ordered=True), "ALREADY_EXISTS", "lease 5000 ms")
    fails(lambda: logs("CreateConsumer", consumer=pb.Consumer(name="w")), "ALREADY_EXISTS")
    fails(lambda: logs.read("", consumer="w"), "FAILED_PRECONDITION", "is shared")
    fails(lambda: logs("CommitPosition", name="w", next_seq=2), "FAILED_PRECONDITION", "is shared")
    fails(lambda: jobs.take(257), "INVALID_ARGUMENT", "limit 256")
    fails(lambda: jobs.take(1, 60001), "INVALID_ARGUMENT", "limit 60000")
    fails(lambda: jobs("Work", done=[pb.Lease(seq=1)]), "INVALID_ARGUMENT", "token")
    fails(lambda: jobs("Work", done=[pb.Lease(seq=1, token=1)] * 1025), "INVALID_ARGUMENT", "1024")
    fails(lambda: jobs("Work", cluster_id=1), "FAILED_PRECONDITION", "cluster")
    fails(lambda: logs.put("", b"k", job=lease, ack=pb.LEADER), "INVALID_ARGUMENT", "QUORUM")
    fails(lambda: logs.put("", b"k", job=pb.JobLease(seq=1)), "INVALID_ARGUMENT", "token")
    equal(logs.seqs("", key_prefix=b"k"), [], "the records")


def test_a_member_without_a_cluster_does_not_refuse_leases_for_good(t):
    node = t.cluster(1, start=False)[1].start()
    wait(lambda: "serving" in node.log(), 20 * SLOW, "the member serves")
    fails(lambda: Jobs(Logs(t, node), "")("Work", cluster_id=1), "UNAVAILABLE")


def test_a_cluster_has_a_limit_of_shared_consumers(t):
    _, logs, _ = start(t, "q")
    for i in range(1024):
        Jobs(logs, "q" * (i % 2), f"w{i}").create()
    fails(Jobs(logs, "q", "more").create, "RESOURCE_EXHAUSTED", "1024 shared consumers")
    Jobs(logs, "q", "w1").create()
    seq = logs.put("q", b"k")
    equal(Jobs(logs, "q", "w1023").one().record.seq, seq, "a job of the last one")
