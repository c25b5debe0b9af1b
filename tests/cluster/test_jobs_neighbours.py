"""Two shared consumers of one log. The simulator has only one in each log."""

import pytest
from harness import SLOW, Loss, equal, wait
from jobs import Jobs, seqs
from named_logs import Logs

T = 20 * SLOW
in_both_logs = pytest.mark.parametrize("log", ["", "q"], ids=["default", "named"])


def start(t, log):
    """Returns a cluster, two consumers with other settings, and the seqs of four records."""
    c = t.cluster(1, calm=True)
    logs = Logs(t, c[1])
    if log:
        logs.create(log)
    first_seq = 0 if log else logs.seqs("")[-1] + 1
    a = Jobs(logs, log, "a", first_seq).create(attempts=1)
    b = Jobs(logs, log, "b", first_seq).create(ordered=True)
    return c, a, b, [logs.put(log, key) for key in (b"x", b"y", b"z", b"x")]


def restart(t, c, *consumers):
    """Makes the leader read the jobs from its store."""
    c[1].stop()
    c[1].start()
    logs = Logs(t, c.leader())
    for jobs in consumers:
        jobs.logs = logs
    return logs


@in_both_logs
def test_each_shared_consumer_has_its_own_jobs(t, log):
    c, a, b, records = start(t, log)
    of_a, of_b = a.take(), b.take()
    equal((seqs(of_a), seqs(of_b)), (records, records[:3]), "the jobs")
    equal(len(a.work(done=of_b).lost), 3, "the leases of the other consumer")
    a.work(release=of_a[:1], done=of_a[1:2])
    a.logs.put(log, b"result", job=a.lease(of_a[2]))
    logs = restart(t, c, a, b)
    equal(a.listed(), [(records[0], "PARKED", 1), (records[3], "LEASED", 1)], "the jobs of a")
    equal(b.listed(), [(seq, "LEASED", 1) for seq in records[:3]] + [(records[3], "PENDING", 0)],
          "the jobs of b")
    logs("CommitPosition", log=log, name="a", next_seq=records[1], seek=True)
    equal(len(b.work(done=of_b).lost), 0, "the lost leases of b, after a seek of a")
    equal((a.counts(), b.counts()), ((4, 0, 0), (1, 1, 0)), "the counts, with the result")


@in_both_logs
def test_the_slower_consumer_holds_the_log_until_it_is_deleted(t, log):
    c, a, b, records = start(t, log)
    of_a, of_b = a.take(), b.take()
    a.work(done=of_a[:1])
    b.work(done=of_b[1:2], release=of_b[2:])
    b.work(done=of_b[:1])
    logs = a.logs

    def kept():
        return sorted(set(logs.seqs(log)) & set(records))

    logs("Truncate", log=log, upto=records[-1])
    wait(lambda: kept() == records[1:], T, "the log begins with the first job of a", error=Loss)
    logs("DeleteConsumer", log=log, name="a")
    wait(lambda: kept() == records[2:], T, "the log begins with the first job of b", error=Loss)
    restart(t, c, b)
    equal(sorted(seqs([b.one(), b.one()])), records[2:], "the jobs of b")
