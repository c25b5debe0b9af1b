"""Works on the jobs of a shared consumer with grpcio."""

from harness import equal, wait
from links import Links
from named_logs import Logs

HOUR_MS = 3_600_000


class Jobs:
    """One shared consumer, through a named_logs.Logs."""

    def __init__(self, logs, log, name="w", first_seq=0, worker=""):
        self.logs, self.pb, self.log, self.name = logs, logs.pb, log, name
        self.first_seq, self.worker = first_seq, worker

    def named(self, worker):
        """Returns the same consumer for the process with this name."""
        return Jobs(self.logs, self.log, self.name, worker=worker)

    def follow(self, c):
        """Sends further calls to the present leader of a cluster."""
        self.logs = Logs(c.test, c.leader())
        return self

    def create(self, **settings):
        consumer = self.pb.Consumer(name=self.name, shared=True, next_seq=self.first_seq,
                                    **settings)
        self.logs("CreateConsumer", log=self.log, consumer=consumer)
        return self

    def set(self, **settings):
        return self.logs("SetConsumer", log=self.log, name=self.name, **settings).consumer

    def add(self, n, key=b"", value=b"x"):
        """Appends n equal records, and returns their seqs."""
        sizes = [min(1000, n - i) for i in range(0, n, 1000)]
        batches = [self.logs.stub.batch([(key, value)] * k, log=self.log) for k in sizes]
        return [reply.first_seq + i
                for reply, k in zip(list(self.logs.stream("AppendStream", *batches)), sizes)
                for i in range(k)]

    def __call__(self, method, **fields):
        return self.logs(method, log=self.log, consumer=self.name, **fields)

    def work(self, take=0, wait_ms=0, **uses):
        """`uses` are lists of jobs, such as done=[job]."""
        leases = {use: [self.pb.Lease(seq=j.record.seq, token=j.token) for j in jobs]
                  for use, jobs in uses.items()}
        return self("Work", take=take, wait_ms=wait_ms, worker=self.worker, **leases)

    def release(self, jobs, **fields):
        """Releases jobs with further fields of a Lease. None of them may be lost."""
        leases = [self.pb.Lease(seq=j.record.seq, token=j.token, **fields) for j in jobs]
        equal(lost(self("Work", release=leases, worker=self.worker)), [], "the lost leases")

    def batches(self, n):
        """Yields lists of jobs until it has leased n."""
        while n:
            got = wait(lambda: self.work(min(n, 256), 1000).jobs, 20, f"{n} further jobs")
            n -= len(got)
            yield list(got)

    def fail(self, n, **fields):
        """Leases and releases n jobs."""
        for batch in self.batches(n):
            self.release(batch, **fields)

    def finish(self, n):
        """Leases and finishes n jobs, and returns their seqs."""
        finished = []
        for batch in self.batches(n):
            equal(lost(self.work(done=batch)), [], "the lost leases")
            finished += seqs(batch)
        return finished

    def take(self, n=256, wait_ms=0):
        """Returns n jobs, or all that can be leased. One reply may have fewer."""
        jobs = []
        while len(jobs) < n and (got := self.work(n - len(jobs), 0 if jobs else wait_ms).jobs):
            jobs += got
        return jobs

    def one(self):
        ((job,),) = self.batches(1)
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

    def details(self):
        """Returns the JobInfo of all open and parked jobs."""
        found, seq = [], 1
        while seq:
            reply = self("ListJobs", from_seq=seq)
            found += reply.jobs
            seq = reply.next_seq
        return found

    def listed(self):
        return [(j.seq, self.pb.JobState.Name(j.state), j.attempts) for j in self.details()]

    def await_expiry(self):
        wait(lambda: all(job[1] != "LEASED" for job in self.listed()), 20, "the leases pass")


def new_queue(c, log="q", **settings):
    """Creates a log with the shared consumer "w", and its dead-letter log."""
    logs = Logs(c.test, c.leader())
    for name in filter(None, (log, settings.get("dead_letter"))):
        logs.create(name)
    return Jobs(logs, log).create(**{"lease_ms": HOUR_MS, **settings})


def fail_over(c, jobs):
    """Kills the leader, and starts it again after the election."""
    leader = c.leader()
    leader.kill()
    jobs.follow(c)
    leader.start()


def linked_member(t):
    """Returns a cluster of one member on a host of its own, and the links."""
    links, c = Links(t.dir), t.cluster(1, start=False)
    links.place(c[1])
    c.set_members()
    c.start().ready()
    return c, links


def lost(reply):
    return [(lease.seq, lease.finished) for lease in reply.lost]


def seqs(jobs):
    return [job.record.seq for job in jobs]
