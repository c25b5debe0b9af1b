"""Tests that a program can start on full disks, and process the backlog that fills them."""

import os
import random

from harness import Cluster, Test, equal, wait
from jobs import Jobs
from named_logs import Logs
from small_disks import SMALL, fill, small_disk
from stock_grpc import fails

RESERVE_MIB = 128  # a compaction of the backlog takes less than half of it
LOGS = ("", "jobs")


def begin(logs: Logs) -> None:
    """Makes the calls with which a program starts."""
    logs.create("jobs", no_kv=True, retain_bytes=1 << 20)
    for log in LOGS:
        logs("CreateConsumer", log=log, consumer=logs.pb.Consumer(name="reader", hold=True))
        Jobs(logs, log).create()


def with_backlog(t: Test, n_records: int, free_mib: int) -> tuple[Cluster, Logs]:
    """Returns a cluster that refuses appends."""
    t.data_dir = os.path.join(t.dir, "disk")
    small_disk(t.data_dir, 400)
    c = t.cluster(1, [*SMALL, "--reserve-bytes", f"{RESERVE_MIB}M"])
    c.cli("consumer", "create", "w", "--shared").ok()
    logs = Logs(t, c.leader())
    begin(logs)
    for _ in range(n_records):
        logs.put("jobs", b"", random.randbytes(100000))
    c.cli("checkpoint").ok()

    def is_full() -> bool:  # the member may still be freeing segments and tables
        os.rename(fill(t.data_dir, free_mib), f"{t.data_dir}/{len(os.listdir(t.data_dir))}")
        return bool(logs.status().members[0].figures.disk_free_bytes >> 20 <= free_mib
                    and "no disk space" in c.cli("append", "", "v", call_ms=300).text)

    wait(is_full, 20, "appends are refused")
    return c, logs


def test_what_exists_can_be_created_again_without_disk_space(t: Test) -> None:
    c, logs = with_backlog(t, 1, RESERVE_MIB // 8)
    seq = c.status()["last_seq"]
    for _ in range(10):
        begin(logs)
    equal((c.status()["last_seq"] - seq) // 10, 0, "records for each start")
    fails(lambda: logs.create("jobs"), "ALREADY_EXISTS")
    fails(Jobs(logs, "jobs", "reader").create, "ALREADY_EXISTS")
    for call in (lambda: logs.create("new"), Jobs(logs, "jobs", "new").create,
                 Jobs(logs, "jobs").take):
        fails(call, "RESOURCE_EXHAUSTED", "no disk space")
    c.cli("--log", "jobs", "read", "--consumer", "reader").ok()


def test_results_that_full_disks_refuse_cost_no_attempt(t: Test) -> None:
    _, logs = with_backlog(t, 1, RESERVE_MIB - 4)
    for attempts, after in ((2, ("PENDING", 0)), (1, ("PARKED", 1))):
        jobs = Jobs(logs, "jobs", f"w{attempts}").create(attempts=attempts)
        job = jobs.one()
        fails(lambda: logs.put("", b"result", job=jobs.lease(job)), "RESOURCE_EXHAUSTED")
        jobs.work(release=[job])
        equal(jobs.listed(), [(job.record.seq, *after)], f"the job with {attempts} attempts")
    jobs = Jobs(logs, "jobs", "w2")
    jobs.work(release=[jobs.one()])
    equal(jobs.listed()[0][2], 1, "the attempts after another kind of failure")


def test_a_backlog_is_processed_within_the_reserve(t: Test) -> None:
    c, logs = with_backlog(t, 400, RESERVE_MIB - 4)
    begin(logs)
    logs.channel.unary_unary("/replog.v1.Log/OpenSession")(
        logs.pb.OpenSessionRequest(name="worker").SerializeToString(), timeout=20)
    c.cli("append", "--delete", "k").ok()
    c.cli("--log", "jobs", "consumer", "create", "new").ok()
    jobs = Jobs(logs, "jobs")
    for _ in range(400):
        jobs.work(done=[jobs.one()])
    c.cli("--log", "jobs", "read", "--consumer", "reader").ok()
    wait(lambda: c.cli("append", "", "v", call_ms=500).rc == 0, 60, "appends resume")
