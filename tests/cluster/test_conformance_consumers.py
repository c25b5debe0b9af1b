"""Describes changes of consumers whose replies are lost. See test_conformance.py."""

import contextlib

from client_driver import for_each_language
from faulty_proxy import FaultyProxy
from harness import equal, wait
from jobs import Jobs, seqs
from named_logs import Logs


@contextlib.contextmanager
def reply_lost(proxy, method):
    """Drops the reply to a change, and holds its repetitions back until the end of the block."""
    refusal = {"method": method, "grpc": 14}
    proxy.plan({"method": method, "passes": 2}, {**refusal, "after": 1},
               {**refusal, "always": True})
    yield
    equal(proxy.plan(), 1, "the faults that are left")


@for_each_language
def a_repeated_seek_or_deletion_brings_no_job_back(t, connect):
    c = t.cluster(1, extra=["--sync", "none"])
    logs, proxy = Logs(t, c[1]), FaultyProxy(c[1])
    client = connect(proxy.address, fixed=1)
    logs.create("jobs")
    for log in ("", "jobs"):
        records, jobs = logs.fill(log, 4), Jobs(logs, log).create()
        client.call("use", log or "-")
        with reply_lost(proxy, "CommitPosition"):
            client.send("seek", "w", records[2])
            wait(lambda: jobs.info().next_seq == records[2], 20, "the seek")
            jobs.work(done=[jobs.one(), jobs.one()])
        equal((client.receive()[1], jobs.take()), (("ok",), []), "after the repetition")
        client.call("seek", "w", records[2])
        equal(seqs(jobs.take()), records[2:], "the jobs after another seek")

        with reply_lost(proxy, "DeleteConsumer"):
            client.send("delete-consumer", "w")
            wait(lambda: not logs("ListConsumers", log=log).consumers, 20, "the deletion")
            jobs.work(done=jobs.create().take())
        equal((client.receive()[1][:2], client.value("outcome"), jobs.create().take()),
              (("error", "FAILED_PRECONDITION"), ("unknown",), []), "after the repetition")
        client.call("delete-consumer", "w")
        equal(client.status("seek", "w", records[0]), "NOT_FOUND", "a seek without the consumer")


def test_a_seek_ignores_the_state_of_a_reader(t):
    logs = Logs(t, t.cluster(1)[1])
    records, jobs = logs.fill("", 2), Jobs(logs, "").create()
    logs("CommitPosition", name="w", next_seq=records[1], seek=True, consumer_as_of_seq=1)
    equal(jobs.info().next_seq, records[1], "the position")
