"""Describes the leases of each client library while workers, members or links fail. See
test_conformance.py."""

import time

from driven_queue import BRIEF_MS, LEASED, PARKED, RENEWED_MS, Connect, Queue, for_each_client
from faulty_proxy import FaultyProxy
from harness import SLOW, Test, becomes, check, equal, wait
from jobs import linked_member
from links import CLIENT
from log_events import check_unlogged
from record_options import HOUR_MS, WAIT_MS, put
from work_relay import WorkRelay

PLAIN, WITH_RESULT = ("done",), ("done", put(b"result"), "log=out")
TIMEOUT_MS = int(2000 * SLOW)  # of a client whose timeout passes
DEFAULT_TIMEOUT_MS = 10_000


def lost_reply(method: str) -> dict[str, object]:
    return {"method": method, "grpc": 14, "after": 1}


def ignored_timeout_ms(q: Queue) -> int | None:
    """Returns a timeout of the client that does not limit `done`. In C, each one does."""
    return None if q.language == "c" else TIMEOUT_MS


# ---- Renewals


@for_each_client
def a_lease_is_renewed_until_it_is_lost(t: Test, connect: Connect) -> None:
    q = connect(t.cluster(1).endpoints)
    seqs = q.create(4, lease_ms=RENEWED_MS, attempts=1)
    q.takes_batch(seqs[:3])
    q.refuses("condition-failed", "done", put(), ("if", b"k", 1), index=2)
    for n in (1, 2):
        q.call("skip", "w", seqs[n - 1])
        q.await_loss(*seqs[:n])
    time.sleep(1.2 * RENEWED_MS / 1000)
    equal([(job.seq, job.state, job.reason) for job in q.jobs() if job.attempts],
          [(seqs[2], "LEASED", b"")], "the rest of the batch")
    q.refuses("lease-lost", "finish")
    equal((q.value("lost"), q.counts()), (tuple(seqs[:2]), (1, 0)), "the end of the batch")
    q.takes(seqs[3])
    q.call("delete-consumer", "w")
    q.await_loss(seqs[3])
    q.refuses("no-consumer", "take", "one", WAIT_MS)


@for_each_client
def a_denied_renewal_marks_the_job_as_lost(t: Test, connect: Connect) -> None:
    proxy = FaultyProxy(t.cluster(1)[1])
    q = connect(proxy.address, fixed=1)
    (seq,) = q.create(1, lease_ms=RENEWED_MS)
    q.takes(seq)
    proxy.plan({"method": "Work", "always": True, "grpc": 7, "outcome": "not-applied"})
    q.await_loss(seq)
    proxy.plan()
    q.call("done")
    equal(q.counts(), (0, 0), "the jobs")


@for_each_client
def a_large_result_on_a_slow_link_keeps_its_lease(t: Test, connect: Connect) -> None:
    c, links = linked_member(t)
    links.join(CLIENT, [1], round_trip_ms=20, mbit=3)
    q = connect(c.endpoints)
    q.takes(*q.create(1, lease_ms=2000, attempts=1))
    q.call("done", put(b"k", bytes(1 << 20)), log="out")
    equal(q.counts(), (0, 0), "the jobs")
    check_unlogged([c[1]], "job_parked")


@for_each_client
def a_job_beyond_its_time_limit_can_only_be_finished(t: Test, connect: Connect) -> None:
    q = connect(t.cluster(1).endpoints)
    q.create(0, time_limit_ms=RENEWED_MS, attempts=1)
    for size, end in (("one", PLAIN), ("one", WITH_RESULT), (2, ("finish",))):
        seqs = q.add(1 if size == "one" else 2)
        equal(q.take(size), [(seq, 1) for seq in seqs], "the jobs")
        if size == "one":
            q.await_loss(*seqs)
        else:  # the program does not learn of the loss
            q.await_states(dict.fromkeys(seqs, PARKED))
            time.sleep(RENEWED_MS / 2000)
        equal({(job.state, job.reason) for job in q.jobs()},
              {("PARKED", b"the time limit has passed")}, "the jobs after the limit")
        q.call(*end)
        equal(q.counts(), (0, 0), f"the jobs after {end}")
    equal(q.result_keys(), [b"result"], "the results")
    q.call("set-queue", "w", attempts=3, backoff=1)
    (seq,) = q.add(1)
    q.takes(seq)
    q.await_loss(seq)
    q.loses("give-back")
    q.takes(seq, 2)


@for_each_client
def a_batch_does_not_finish_a_job_that_was_seen_lost(t: Test, connect: Connect) -> None:
    q = connect(t.cluster(1).endpoints)
    seqs = q.create(2, time_limit_ms=RENEWED_MS, attempts=1)
    q.takes_batch(seqs)
    q.await_loss(*seqs)
    q.call("done", index=1)
    for _ in range(2):
        q.refuses("lease-lost", "finish")
    q.new_worker()
    equal(q.states(), {seqs[0]: PARKED}, "the jobs")


# ---- Workers that are frozen or killed


@for_each_client
def a_late_done_counts_until_another_worker_has_the_job(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    q, other = connect(c.endpoints), connect(c.endpoints).join()
    q.create(0, lease_ms=BRIEF_MS, attempts=1)
    for end in (PLAIN, WITH_RESULT):
        (seq,) = q.add(1)
        q.takes(seq)
        with q.frozen():
            other.await_states({seq: PARKED})
            q.send(*end)
        q.answer()
        equal(q.counts(), (0, 0), f"the jobs after {end}")
    q.call("set-queue", "w", attempts=5, backoff=1)
    for end in (PLAIN, WITH_RESULT):
        (seq,) = q.add(1)
        q.takes(seq)
        with q.frozen():
            equal(other.take()[0][0], seq, "the job of the other worker")
        q.call("stop")
        q.loses(*end)
        q.new_worker()
        other.call("done", put(b"other"), log="out")
    equal((q.result_keys(), q.counts()), ([b"result", b"other", b"other"], (0, 0)), "the results")


@for_each_client
def a_lease_that_has_passed_continues_with_a_renewal(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    q, other = connect(c.endpoints), connect(c.endpoints).join()
    (seq,) = q.create(1, lease_ms=BRIEF_MS, attempts=1)
    q.takes(seq)
    with q.frozen():
        other.await_states({seq: PARKED})
    other.await_states({seq: LEASED})
    equal(q.value("lost"), (), "lost jobs")


@for_each_client
def a_frozen_idle_process_costs_no_attempt(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    relay = WorkRelay(t, c[1])
    q, other = connect(relay.address, fixed=1), connect(c.endpoints)
    other.create(0, lease_ms=BRIEF_MS, attempts=2, backoff=1)
    q.join().send("take", "one", WAIT_MS)
    wait(lambda: any(request.wait_ms for request in relay.requests), 10, "the worker waits")
    with q.frozen():
        time.sleep(0.6 * SLOW)  # the leader trusts a call of less than 250 ms
        (seq,) = other.add(1)
        wait(lambda: any(job.worker for job in other.jobs()), 10, "the frozen worker has the job")
        other.takes(seq)
        other.call("done")
    equal(other.counts(), (0, 0), "the jobs")


@for_each_client
def a_job_that_kills_its_process_is_parked_alone(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    q, first = connect(c.endpoints), connect(c.endpoints).join()
    seqs = q.create(3, lease_ms=RENEWED_MS, attempts=2, backoff=1)
    first.takes(seqs[0])
    first.call("worker", "w", keep=1)
    first.takes_batch(seqs[1:])
    first.process.kill()
    q.await_states({})
    q.call("set-queue", "w", lease_ms=BRIEF_MS)
    finished, attempts = [], []
    while 2 not in attempts:
        worker = connect(c.endpoints).join()
        while seqs[2] not in (batch := dict(worker.take(3))):
            finished += batch.items()
            worker.call("finish")
        worker.process.kill()
        attempts.append(batch[seqs[2]])
        check(len(attempts) <= 5, f"the attempts do not rise: {attempts}")
    q.await_states({seqs[2]: ("PARKED", 2)})
    while q.counts()[0]:
        finished += q.take()
        q.call("done")
    equal(sorted(finished), [(seq, 1) for seq in seqs[:2]], "the other jobs and their attempts")


# ---- Lost replies and outages


@for_each_client
def a_change_with_a_lost_reply_happens_once(t: Test, connect: Connect) -> None:
    proxy = FaultyProxy(t.cluster(1)[1])
    q = connect(proxy.address, fixed=1)
    seqs = q.create(7, backoff=HOUR_MS)
    proxy.plan({"method": "Work", "grpc": 14}, {"method": "Work", "grpc": 8})
    for seq, end, methods in zip(seqs, [("fail", b"", "retry=0"), WITH_RESULT, PLAIN],
                                 [["Work"], ["AppendStream"], ["Work", "Work"]]):
        q.takes(seq)
        equal(proxy.plan(*map(lost_reply, methods)), 0, "the faults that have not happened")
        q.call(*end)
    equal({seqs[3]: LEASED, **q.states()}, {seqs[0]: PARKED, seqs[3]: LEASED},
          "at most one job was leased ahead")
    q.new_worker()
    equal(proxy.plan(*map(lost_reply, ["RetryJobs", "SkipJob", "SetConsumer"])), 0, "other faults")
    equal(q.value("retry", "w", seqs[0]), (1,), "the retried jobs")
    q.call("skip", "w", seqs[0])
    q.call("pause", "w")
    equal((q.counts(), q.result_keys()), ((4, 0), [b"result"]), "the jobs and the results")
    equal(proxy.plan(), 0, "the last faults")


@for_each_client
def a_lease_and_a_wait_outlast_the_leader(t: Test, connect: Connect) -> None:
    c = t.cluster(3)
    q, other = connect(c.endpoints), connect(c.endpoints).join()
    q.takes(*q.create(1, lease_ms=4 * RENEWED_MS))
    other.send("take", "one", WAIT_MS)
    c.leader().kill()
    q.call(*WITH_RESULT)
    (seq,) = q.add(1)
    equal((other.answer(), q.result_keys()), ([("job", seq, b"k0", b"v", 1)], [b"result"]),
          "the next job, and the results")


@for_each_client
def a_done_waits_through_an_outage(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    q = connect(c.endpoints)
    timeouts = {None, ignored_timeout_ms(q)}
    ends = [(end, ms) for end in (PLAIN, WITH_RESULT, ("finish",)) for ms in timeouts]
    seqs = q.create(len(ends), lease_ms=RENEWED_MS, attempts=1)
    workers = [connect(c.endpoints, timeout_ms=ms).join() for _, ms in ends]
    for worker, seq in zip(workers, seqs):
        worker.takes_batch([seq])
    c[1].kill()
    for worker, (end, _) in zip(workers, ends):
        worker.send(*end)
    time.sleep(max(DEFAULT_TIMEOUT_MS, TIMEOUT_MS) / 1000 + 1)
    c[1].start()
    equal([worker.answer() for worker in workers], [[]] * len(ends), "lost jobs")
    equal((q.counts(), q.result_keys()), ((0, 0), [b"result"] * len(timeouts)), "the results")


@for_each_client
def a_done_that_was_applied_before_an_outage_succeeds(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    proxy, other = FaultyProxy(c[1]), connect(c.endpoints)
    other.create(0)
    q = connect(proxy.address, fixed=1, timeout_ms=ignored_timeout_ms(other)).join()
    for end, method in ((PLAIN, "Work"), (WITH_RESULT, "AppendStream")):
        q.takes(*other.add(1))
        proxy.plan(lost_reply(method), {"method": method, "grpc": 14, "always": True})
        q.send(*end)
        becomes(other.counts, (0, 0), 10, "the jobs")
        time.sleep((ignored_timeout_ms(q) or DEFAULT_TIMEOUT_MS) / 1000 + 1)
        proxy.plan()
        q.answer()
    equal(other.result_keys(), [b"result"], "the results")


@for_each_client
def a_done_that_gives_up_is_repeated_unless_it_had_results(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    proxy, other = FaultyProxy(c[1]), connect(c.endpoints)
    other.create(0, attempts=1)
    q = connect(proxy.address, fixed=1, timeout_ms=TIMEOUT_MS).join()
    for end, method, n_parked in ((PLAIN, "Work", 0), (WITH_RESULT, "AppendStream", 1)):
        for stops in (False, True):
            q.takes(*other.add(1))
            proxy.plan({"method": method, "grpc": 14, "always": True, "outcome": "not-applied"})
            if stops:
                q.call("stop")
            status = q.status(*end, *([] if stops else ["timeout_ms=200"]))
            check(status in ("UNAVAILABLE", "DEADLINE_EXCEEDED"), f"{end}: {status}")
            if end == PLAIN:  # results might still arrive
                proxy.plan()
            q.call(*(("worker", "w") if stops else ("take", "one", 0)))
            equal((other.counts(), other.result_keys()), ((0, n_parked), []),
                  f"the jobs after {end} and a {'stop' if stops else 'timeout'}")
            other.call("skip", "w", "parked")
