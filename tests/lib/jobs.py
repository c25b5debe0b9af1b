"""Works on the jobs of a shared consumer with grpcio."""

from harness import SLOW
from links import Links


class Jobs:
    """One shared consumer, through a named_logs.Logs."""

    def __init__(self, logs, log, name="w", first_seq=0):
        self.logs, self.pb, self.log, self.name = logs, logs.pb, log, name
        self.first_seq = first_seq

    def create(self, **settings):
        consumer = self.pb.Consumer(name=self.name, shared=True, next_seq=self.first_seq,
                                    **settings)
        self.logs("CreateConsumer", log=self.log, consumer=consumer)
        return self

    def __call__(self, method, **fields):
        return self.logs(method, log=self.log, consumer=self.name, **fields)

    def work(self, take=0, wait_ms=0, **uses):
        """`uses` are lists of jobs, such as done=[job]."""
        leases = {use: [self.pb.Lease(seq=j.record.seq, token=j.token) for j in jobs]
                  for use, jobs in uses.items()}
        return self("Work", take=take, wait_ms=wait_ms, **leases)

    def take(self, n=256, wait_ms=0):
        """Returns n jobs, or all that can be leased. One reply may have fewer."""
        jobs = []
        while len(jobs) < n and (got := self.work(n - len(jobs), 0 if jobs else wait_ms).jobs):
            jobs += got
        return jobs

    def one(self):
        (job,) = self.take(1, int(20000 * SLOW))
        return job

    def lease(self, job):
        """Returns the field `job` of an append."""
        return self.pb.JobLease(seq=job.record.seq, token=job.token, consumer=self.name,
                                log=self.log)

    def info(self):
        return next(c for c in self.logs("ListConsumers", log=self.log).consumers
                    if c.name == self.name)

    def counts(self):
        jobs = self.info().jobs
        return jobs.waiting, jobs.open, jobs.parked

    def listed(self):
        """Returns (seq, state, attempts) of all open and parked jobs."""
        found, seq = [], 1
        while seq:
            reply = self("ListJobs", from_seq=seq)
            found += [(j.seq, self.pb.JobState.Name(j.state), j.attempts) for j in reply.jobs]
            seq = reply.next_seq
        return found


def linked_member(t):
    """Returns a cluster of one member on a host of its own, and the links."""
    links, c = Links(t.dir), t.cluster(1, start=False)
    links.place(c[1])
    c.set_members()
    c.start().ready()
    return c, links


def seqs(jobs):
    return [job.record.seq for job in jobs]
