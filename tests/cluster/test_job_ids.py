"""Tests that the id of a job stays with its record, and is not reused after a restore."""

import pytest
from archives import archiving, await_backup, await_moves, place, restore, restored
from clocks import set_clock
from harness import Cluster, Node, Test, check, equal, sound
from jobs import Jobs
from named_logs import Logs
from node_client import program
from python_client import PYTHON

THREADS = """import sys, replog
with replog.Client(sys.argv[1]) as client, client.log("q").work("w") as worker:
    print(next(worker).id)"""
TASKS = """import asyncio, sys, replog.aio
async def main():
    async with replog.aio.Client(sys.argv[1]) as client, client.log("q").work("w") as worker:
        print((await anext(worker)).id)
asyncio.run(main())"""
NODE = """import { Client } from "replog";
const client = new Client(process.argv[2]);
for await (const job of client.log("q").work("w")) { console.log(job.id); break; }
await client.close();"""


def queue(c: Cluster, **settings: int) -> Jobs:
    """Creates the log q with one job."""
    logs = Logs(c.test, c.leader())
    logs.create("q")
    logs.put("q", b"first")
    return Jobs(logs, "q").create(**settings)


def take_id(jobs: Jobs) -> str:
    """Leases a job with stock gRPC, and applies the formula of docs/use/jobs.md."""
    record = jobs.one().record
    return f"{record.seq}-{record.time_us}"


def work(c: Cluster) -> dict[str, str]:
    """Finishes all jobs, and returns their ids by their seqs."""
    done = c.test.run(c.test.replog, "-e", c.endpoints, "--log", "q", "work", "w", "--until-empty",
                      "--", "sh", "-c", "echo $REPLOG_JOB_SEQ $REPLOG_JOB_ID").ok()
    return dict(line.split() for line in done.out.decode().splitlines())


def add_and_work(c: Cluster) -> dict[str, str]:
    c.cli("--log", "q", "append", "--file", "-", "--batch", "30", stdin=b"same\n" * 30).ok()
    return work(c)


def test_all_clients_have_the_same_id(t: Test) -> None:
    c = t.cluster(1)
    wanted = take_id(queue(c))
    for argv in ([*PYTHON, "-c", THREADS], [*PYTHON, "-c", TASKS],
                 ["node", program(t, "id.mjs", NODE)]):
        c.cli("--log", "q", "consumer", "seek", "w", "1").ok()
        equal(t.run(*argv, c.endpoints).ok().out.decode(), wanted + "\n", f"the id from {argv}")
    c.cli("--log", "q", "consumer", "seek", "w", "1").ok()
    equal(list(work(c).values()), [wanted], "the id from C")


def test_an_id_outlasts_attempts_failovers_and_moves(t: Test) -> None:
    c = archiving(t, where := place(t), 3)
    jobs = queue(c, lease_ms=1000)
    wanted = take_id(jobs)
    equal(take_id(jobs), wanted, "the id in the second attempt")
    jobs.logs.fill("q", 3000)
    await_moves(c, jobs.logs)
    await_backup(c)
    c.leader().kill()
    for cluster in (c, restored(t, where, "restored")):
        jobs = Jobs(Logs(t, cluster.leader()), "q", "again").create()
        equal(take_id(jobs), wanted, "the id of the archived record")


@pytest.mark.parametrize("clock", ["right", "behind"])
@pytest.mark.parametrize("way", ["file", "archive", "recover"])
def test_only_restored_jobs_have_known_ids(t: Test, way: str, clock: str) -> None:
    c = archiving(t, place(t)) if way == "archive" else t.cluster(1)
    queue(c)
    last_seq, file = c.status()["commit_seq"], f"{t.dir}/backup"
    names = ["once", "twice"]
    c.cli("backup", file).ok()
    c.stop()
    copies = {name: t.copy(c[1], f"copy-{name}") for name in names}
    c.start().leader()
    histories = [add_and_work(c)]
    if way == "archive":
        await_backup(c)
    c[1].kill()

    def bring_back(name: str) -> Node:
        if way == "archive":
            result, node = restore(t, place(t), name, "--to-seq", last_seq)
        elif way == "file":
            node = t.node(1, name)
            result = t.run(t.replog, "restore", file, "--dir", node.dir, "--id", "1")
        else:
            node = t.node(1, name)
            node.dir = copies[name]
            result = t.run(t.replog, "recover", node.dir)
        result.ok()
        if clock == "behind":
            set_clock(node, -86400)
        return node

    kept = next(iter(histories[0].values()))
    for name in names:
        new = Cluster(t, [bring_back(name)])
        new.start().leader()
        ids = add_and_work(new)
        for earlier in histories:
            check(len(ids.keys() & earlier.keys()) > 10, "seqs are used again")
            equal(set(ids.values()) & set(earlier.values()), {kept}, "the ids of both clusters")
        histories.append(ids)
        new.append("a", "v")
        new.append("b", "v")
        times = [record["time_us"] for record in new.read("--markers")]
        sound(times == sorted(times), "timestamps never decrease")
        sound(times[-1] > times[-3], "the time runs")
        equal(new.status()["clocks_offset_ms"] < -80_000_000, clock == "behind",
              "whether the time is ahead of the clock")
