"""Tests the rules and settings of jobs with the members, workers and backups of 0.5."""

import pathlib
import signal
import subprocess

import pytest

from client_driver import LANGUAGES, Driver
from harness import Cluster, Test, becomes, equal, spawn, wait
from http_port import metric
from jobs import HOUR_MS, Jobs, lost, new_queue, seqs
from operations import change, restored, takes_part
from record_options import WAIT_MS, put
from stock_grpc import fails
from test_bulk_calls import OLD, mixed
from test_programs import old_node_modules
from versions import Version, current, for_releases, install, lines_of, release

WORK_LEVEL, LEVEL = 6, 8
# Each takes three jobs, prints their keys and attempts, and fails those with the key "bad".
PYTHON = """import itertools, sys
from replog import Client
with Client(sys.argv[1]) as client, client.log(sys.argv[2]).work("w") as worker:
    for job in itertools.islice(worker, 3):
        print(job.key.decode(), job.attempt)
        job.release() if job.key == b"bad" else job.done()
"""
NODE = """import { Client } from "replog";
const client = new Client(process.argv[2]);
let left = 3;
for await (const job of client.log(process.argv[3]).work("w")) {
  console.log(`${job.key} ${job.attempt}`);
  await (`${job.key}` === "bad" ? job.release() : job.done());
  if (--left === 0) break;
}
await client.close();
"""
SHELL = 'echo "$REPLOG_JOB_KEY $REPLOG_JOB_ATTEMPT"; [ "$REPLOG_JOB_KEY" != bad ]'


def lead(c: Cluster, node_id: int, *queues: Jobs) -> None:
    change(c, "lead", str(node_id))
    for jobs in queues:
        jobs.follow(c)


@for_releases(min_level=WORK_LEVEL, max_level=LEVEL - 1)
def new_settings_apply_to_the_jobs_of(t: Test, old: Version) -> None:
    c = old.cluster(1)
    jobs = new_queue(c, attempts=2, ordered=True)
    parked, blocked = jobs.add(2, b"k")
    jobs.fail(2)
    _, delayed, skipped, waiting = jobs.add(4)
    leased = jobs.one()
    jobs.fail(1)
    before = jobs.details(), jobs.counts()
    install(c[1], current(t))
    equal((jobs.follow(c).details(), jobs.counts()), before, "the jobs after the upgrade")
    jobs("SkipJob", seq=skipped)
    jobs.logs.create("dead")
    jobs.set(dead_letter="dead", time_limit_ms=HOUR_MS)
    equal(sorted(jobs.finish(3)), [blocked, delayed, waiting], "the other jobs")
    equal((lost(jobs.work(renew=[leased])), lost(jobs.work(done=[leased])), jobs.counts()),
          ([], [], (0, 0, 0)), "the old lease")
    equal([int(h.value) for r in jobs.logs.read("dead") for h in r.headers
           if h.name in ("replog-dead-seq", "replog-dead-attempts")], [parked, 2], "dead letters")
    c.cli("verify").ok()


@for_releases(min_level=WORK_LEVEL, max_level=LEVEL - 1, is_long=True)
def new_members_and_settings_serve_the_workers_of(t: Test, old: Version) -> None:
    c = current(t).cluster(1)
    main = pathlib.Path(t.dir, "main.mjs")
    main.write_text(NODE)
    main.with_name("node_modules").symlink_to(old_node_modules(t, old))
    workers = [lambda log: old.python(PYTHON, c.endpoints, log),
               lambda log: lines_of(t.run("node", main, c.endpoints, log)),
               lambda log: old.client_of(c).cli("--log", log, "work", "w", "--until-empty", "--",
                                                "sh", "-c", SHELL).out.decode().splitlines()]
    policy = {"backoff": {"delays_ms": [1]}, "time_limit_ms": 600_000}
    for level, settings in ((WORK_LEVEL, {}), (LEVEL, policy), (12, {"dead_letter": "dead"})):
        for i, work in enumerate(workers):
            jobs = new_queue(c, log := f"q{level}-{i}", attempts=2, **settings)
            jobs.add(1, b"good")
            jobs.add(1, b"bad")
            equal(work(log), ["good 1", "bad 1", "bad 2"], f"the jobs of {log}")
            n_parked = int("dead_letter" not in settings)
            becomes(jobs.counts, (0, 0, n_parked), 20, f"the counts of {log}")
            listed = old.client_of(c).cli("--log", log, "consumer", "jobs", "w").ok().json
            equal(len(listed), n_parked, "the list of the release")
            old.client_of(c).cli("--log", log, "consumer", "create", "w", "--shared").ok()
        equal(metric(c[1], "feature_level"), level, "the level")
    equal([r["key"] for r in old.client_of(c).read("--log", "dead")], ["bad"] * 3, "dead letters")


@for_releases(min_level=WORK_LEVEL, max_level=LEVEL - 1, is_long=True)
def settings_and_details_are_in_the_backups_of(t: Test, old: Version) -> None:
    c = current(t).cluster(1)
    jobs, old_c = new_queue(c).named("host:1"), old.client_of(c)
    followed, whole = f"{t.dir}/followed", f"{t.dir}/whole"
    follower = spawn([old.replog, "-e", c.endpoints, "backup", followed, "--follow"],
                     stdout=subprocess.DEVNULL)

    def await_file() -> None:
        seq = c.append("", "mark")["last_seq"]
        wait(lambda: any(s["store_seq"] and s["last_seq"] >= seq for s in
                         old_c.cli("backup", "verify", followed).json), 10, f"seq {seq} is saved")

    await_file()
    records = jobs.add(5)
    jobs.set(backoff={"delays_ms": [HOUR_MS]}, time_limit_ms=HOUR_MS)
    jobs.fail(1, reason="later")
    jobs.fail(1, reason="never", no_retry=True)
    jobs.one()
    jobs("SkipJob", seq=records[4])
    Jobs(jobs.logs, "q", "second").create(time_limit_ms=HOUR_MS)
    wanted = jobs.details(), jobs.info().backoff
    equal(([job.reason for job in wanted[0]], metric(c[1], "feature_level")),
          (["later", "never", ""], LEVEL), "the reasons and the level")
    await_file()
    follower.terminate()
    equal(follower.wait(WAIT_MS / 1000), 0, "the exit status of the backup")
    old_c.cli("backup", whole).ok()
    for i, path in enumerate((whole, followed)):
        old_c.cli("backup", "verify", path).ok()
        copy = restored(t, path, f"copy{i}")[0]
        equal((jobs.follow(copy).details(), jobs.info().backoff), wanted, path)
        equal((jobs.finish(1), jobs.take()), ([records[3]], []), "the waiting jobs")
        copy.cli("verify").ok()
        copy.stop()
        copy[1].dir += "-unstarted"  # a start adds a pledge
        t.run(t.replog, "restore", path, "--dir", copy[1].dir, "--id", 1).ok()
        t.run(old.replogd, *copy[1].argv()[1:]).fails(f"feature level {LEVEL}")


@pytest.mark.long
def test_old_and_new_leaders_take_over_each_others_jobs(t: Test) -> None:
    c = mixed(t, 2)
    lead(c, 1)
    many, short = new_queue(c, "many", ordered=True), new_queue(c, "short", lease_ms=100)
    blocked, new = many.add(1130, b"k"), many.add(1)
    head = many.named("host:1").one()
    equal(many.finish(1), new, "the job after the blocked ones")
    short.add(3)
    leases, replies = {}, short.named("host:1").batches(30)
    while len(leases) < 3:  # one reply may have fewer
        leases |= {job.record.seq: job for job in next(replies)}
    passed = [*leases.values()]
    short.await_expiry()
    fails(lambda: many.set(paused=True), "FAILED_PRECONDITION")
    many.named("host:1").release([head], reason="is not stored")
    before = many.listed(), short.listed()

    lead(c, 3, many, short)
    equal((many.listed(), short.listed()), before, "the jobs of the old leader")
    equal(len(short.work(done=passed).lost), 3, "the passed leases at the old leader")
    again = short.one()
    short.await_expiry()
    new = many.add(1)
    equal(many.finish(50), blocked[:50], "the first blocked jobs")

    lead(c, 2, many, short)
    equal(lost(short.work(done=passed)), [(again.record.seq, False)], "the passed leases")
    equal(short.finish(1), seqs([again]), "the job that the old leader has leased")
    finished = many.finish(50)
    equal(sorted(finished), blocked[50:99] + new, "the jobs of the new leader")
    lead(c, 3, many, short)
    new = many.add(1)
    equal(sorted(many.finish(50)), blocked[99:148] + new, "the jobs below the old limit")
    equal((many.counts(), short.counts()), ((0, len(blocked) - 148, 0), (0, 0, 0)), "the counts")
    equal({metric(node, "feature_level") for node in c.nodes}, {WORK_LEVEL}, "the level")
    c.wait_equal()
    c.cli("verify").ok()
    install(c[1], release(t, OLD))
    takes_part(c, c[1])


def new_worker(t: Test, language: str, endpoints: str, log: str) -> Driver:
    client = Driver(t, language, endpoints)
    client.call("use", log)
    client.call("worker", "w")
    return client


def take(client: Driver) -> tuple[int, int]:
    """Returns the seq and the attempt of the next job."""
    (row,) = client.rows("take", 1, WAIT_MS)
    return row[0], row[3]


@pytest.mark.long
@pytest.mark.parametrize("language", LANGUAGES)
def test_an_old_member_serves_a_new_worker(t: Test, language: str) -> None:
    c = release(t, OLD).cluster(1)
    jobs, client = new_queue(c), new_worker(t, language, c.endpoints, "q")
    (seq,) = jobs.add(1)
    for attempt, command in enumerate([("fail", b"why"), ("give-back",), ("finish",)], 1):
        equal(take(client), (seq, attempt), "the job")
        client.call(*command)
    client.close()
    jobs.add(1, value=b"text\n")
    equal(lines_of(c.cli("--log", "q", "work", "w", "--until-empty", "--", "cat")), ["text"],
          "the job of the command line")
    equal(jobs.counts(), (0, 0, 0), "the counts")


@pytest.mark.long
@pytest.mark.parametrize("language", LANGUAGES)
def test_a_new_worker_follows_the_leader_of_a_mixed_cluster(t: Test, language: str) -> None:
    c = mixed(t, 2)
    lead(c, 1)
    jobs, short = new_queue(c), new_queue(c, "short", lease_ms=300, attempts=1)
    client, frozen = (new_worker(t, language, c.endpoints, log) for log in ("q", "short"))
    equal((*short.add(1), 1), take(frozen), "the job of the frozen worker")
    frozen.process.send_signal(signal.SIGSTOP)
    short.await_expiry()
    for leader in (3, 2):
        equal((*jobs.add(1), 1), take(client), "the job")
        lead(c, leader, jobs, short)
        client.call("done", put(b"result"))
        take(client)  # the result is a job, too
        client.call("finish")
    frozen.process.send_signal(signal.SIGCONT)
    frozen.call("finish")
    equal((jobs.counts(), short.counts(), len(jobs.logs.seqs("q", key_prefix=b"result"))),
          ((0, 0, 0), (0, 0, 0), 2), "the jobs and their results")
    c.wait_equal()
    c.cli("verify").ok()
