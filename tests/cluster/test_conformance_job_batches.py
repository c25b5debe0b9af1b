"""Describes batches of jobs in each client library: the runner, loops, and the time limit. See
test_conformance.py."""

import time
from collections.abc import Sequence

from driven_queue import (BRIEF_MS, DELAYED, LEASED, PARKED, RENEWED_MS, Connect, Queue,
                          for_each_client)
from harness import Test, check, equal, wait
from log_events import check_unlogged
from record_options import HOUR_MS, appended, put
from work_relay import WorkRelay


def fill(q: Queue, values: Sequence[object], log: str = "q", **settings: object) -> list[int]:
    """Creates jobs that come in one batch. The leader reads only one job of an idle consumer."""
    q.create(1, log, **settings)
    q.take()
    q.call("done")
    q.new_worker()
    first = appended(q, *(put(b"k", str(value).encode()) for value in values))
    return list(range(first, first + len(values)))


def ran(rows: list[tuple]) -> list[int]:
    return [row[-1] for row in rows]


def unfinished(q: Queue) -> dict[int, int]:
    """Returns the attempts of each job. None may be leased."""
    check(all(job.state != "LEASED" for job in q.jobs()), f"leases remain: {q.jobs()}")
    return {job.seq: job.attempts for job in q.jobs()}


# ---- The runner


@for_each_client
def a_runner_ends_each_job_as_its_handler_does(t: Test, connect: Connect) -> None:
    q = connect(t.cluster(1).endpoints)
    seqs = fill(q, [0, "fail", "done", 0, "term", 0, 0], attempts=1)
    equal(ran(q.rows("run", "w", 10)), seqs[:5], "the jobs that ran")
    equal(unfinished(q), {seqs[1]: 1, seqs[5]: 0, seqs[6]: 0}, "the other jobs")
    check(b"bad job" in q.jobs()[0].reason, f"the reason: {q.jobs()}")
    q.refuses("no-consumer", "run", "missing", 10)
    q.refuses("INVALID_ARGUMENT", "run", "w", 257)


@for_each_client
def a_runner_needs_few_calls_and_stops_while_idle(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    relay = WorkRelay(t, c[1])
    q, other = connect(relay.address, fixed=1), connect(c.endpoints)
    seqs = fill(other, [0] * 500)
    q.join().send("run", "w", 100)
    wait(lambda: other.counts() == (0, 0), 20, "all jobs end")
    q.process.terminate()
    equal(ran(q.answer()), seqs, "the jobs that ran")
    check(len(relay.requests) < 25, f"{len(relay.requests)} calls")


@for_each_client
def a_hung_handler_keeps_its_batch_only_for_its_time_limits(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    q, other = connect(c.endpoints), connect(c.endpoints).join()
    seqs = fill(q, [0, HOUR_MS, "fail"], time_limit_ms=RENEWED_MS, attempts=1)
    q.send("run", "w", 3)
    other.await_states(dict.fromkeys(seqs[1:], LEASED))
    other.await_states(dict.fromkeys(seqs[1:], PARKED))
    equal(other.jobs()[0].reason, b"the time limit has passed", "the reason")
    q.process.kill()


# ---- The time limit


@for_each_client
def a_batch_of_a_runner_outlasts_one_time_limit(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    q = connect(c.endpoints)
    seqs = fill(q, [BRIEF_MS // 5] * 15 + ["term"], time_limit_ms=BRIEF_MS, attempts=1)
    equal(ran(q.rows("run", "w", 16)), seqs, "the jobs that ran")
    equal(q.counts(), (0, 0), "the jobs")
    check_unlogged([c[1]], "job_parked")


@for_each_client
def a_batch_keeps_its_time_limits_with_a_new_leader(t: Test, connect: Connect) -> None:
    c = t.cluster(3)
    q = connect(c.endpoints)
    seqs = fill(q, [0] * 60, time_limit_ms=BRIEF_MS, attempts=1)
    q.takes_batch(seqs)
    with q.frozen():  # like a blocked event loop
        time.sleep(2 * BRIEF_MS / 1000)
    c.leader().kill()
    q.call("done", index=59)
    time.sleep(2 * BRIEF_MS / 1000)
    equal(q.states(), dict.fromkeys(seqs[:59], LEASED), "the rest of the batch")
    equal((q.rows("finish"), q.counts()), ([], (0, 0)), "lost and remaining jobs")
    check_unlogged(c.nodes, "job_parked")


# ---- Loops of the program


@for_each_client
def a_batch_finishes_only_the_listed_jobs(t: Test, connect: Connect) -> None:
    q = connect(t.cluster(1).endpoints)
    seqs = fill(q, [0] * 5)
    q.takes_batch(seqs)
    q.call("finish", only="3,0")
    q.call("finish", only="4")
    equal(q.states(), dict.fromkeys(seqs[1:3], LEASED), "the open jobs")
    q.call("finish")
    equal(q.counts(), (0, 0), "the jobs")


@for_each_client
def a_batch_that_ends_with_open_jobs_finishes_none_of_them(t: Test, connect: Connect) -> None:
    q = connect(t.cluster(1, extra=["--sync", "none"]).endpoints)
    is_c, left = q.language == "c", [("take", 5, 0), ("worker", "w")]
    for n, end in enumerate(left + [("leave", "done"), ("leave", "block")] * (not is_c)):
        seqs = fill(q, [0] * 5, f"q{n}", backoff=HOUR_MS)
        q.takes_batch(seqs)
        q.call("finish", only="1")
        q.call("done", index=3)
        if is_c:  # releases them like a single job
            q.call(*end)
            equal(q.states(), dict.fromkeys(seqs[::2], DELAYED), f"the jobs after {end}")
            continue
        text = q.refuses("FAILED_PRECONDITION", *end)
        check("3 open jobs" in text and "log.run" in text, text)
        equal(unfinished(q), dict.fromkeys(seqs[::2], 0), f"the jobs after {end}")
        if end[0] == "leave":
            check("log.run" in q.refuses("FAILED_PRECONDITION", *left[0]), "the worker has ended")


@for_each_client
def a_stop_gives_back_the_open_jobs_of_a_batch(t: Test, connect: Connect) -> None:
    q = connect(t.cluster(1).endpoints)
    for attempts, state in ((2, "PENDING"), (1, "PARKED")):  # an open job may have run
        seqs = fill(q, [0] * 3, f"q{attempts}", attempts=attempts)
        q.takes_batch(seqs)
        q.call("done")
        q.call("stop")
        q.new_worker()
        equal([job[:3] for job in q.jobs()], [(seq, state, 2 - attempts) for seq in seqs[1:]],
              "the open jobs")
