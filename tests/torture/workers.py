"""The faults of kill_loop.py, while workers are killed, stopped and paused, too. Each job must have
exactly one result, and those of an ordered consumer must be in the order of their keys' jobs.
That consumer's settings keep changing, and its bad jobs have a dead letter as their result.
"""
import concurrent.futures
import os
import random
import signal
import sys
import time

import kill_loop
from common import check, check_said, equal, sound, timed, wait
from documents import ROOT
from harness import spawn
from python_client import MODULE, PYTHON

sys.path.insert(0, MODULE)
PATIENCE_S = 180
LEASE_MS, BATCH, KEYS = 1000, 100, 200
# log: whether its consumer is ordered. "" is the default log.
LOGS = {"": False, "ordered": True}
STEP = 1000  # results between two rounds of faults, which bounds the number of rounds
BAD_EVERY = 23  # jobs of the ordered log
PROCESSES = 2  # for each log
# A test has a minimum for each of these counts. The first two are those of members.
FAULTS = ("kills", "pauses", "workers killed", "workers paused")


class Workers(kill_loop.KillLoop):
    def __init__(self, t, n_jobs, min_faults):
        super().__init__(t, "sync")
        import replog  # only in the process of this test, because it starts threads
        self.lib, self.n_jobs, self.is_running = replog, n_jobs, True
        self.min_faults, self.n_produced = min_faults, 0
        self.output = os.path.join(t.dir, "workers.out")
        self.counts.update(dict.fromkeys(
            ("results", "workers killed", "workers stopped", "workers paused", "leases lost",
             "settings", "dead letters"), 0))

    def connect(self):
        return self.lib.Client(self.cluster.endpoints, timeout=PATIENCE_S)

    def jobs_of(self, name):
        """Returns the keys and values of the jobs of a log."""
        return [(f"{name}/{i % KEYS}".encode(),
                 f"{name} {i}{' bad' * (LOGS[name] and i % BAD_EVERY == 0)}".encode())
                for i in range(self.n_jobs // len(LOGS))]

    def fewest_faults(self):
        return min(self.counts[name] for name in FAULTS)

    def produce(self, _):
        """Keeps pace with the faults, so that a fast machine cannot finish before them."""
        jobs = {name: self.jobs_of(name) for name in LOGS}
        with self.connect() as client:
            for at in range(0, self.n_jobs // len(LOGS), BATCH):
                due = self.min_faults * (at + BATCH) * len(LOGS) // self.n_jobs
                while self.is_running and self.fewest_faults() < due:
                    time.sleep(0.05)
                for name in LOGS:
                    log = client.log(name) if name else client
                    log.append(*(self.lib.put(*job) for job in jobs[name][at:at + BATCH]))
                    self.n_produced += BATCH

    def start_worker(self, name):
        script = f"{ROOT}/tests/lib/job_worker.py"
        with open(self.output, "ab") as out:
            return spawn([*PYTHON, script, self.cluster.endpoints, name, "w"], stdout=out,
                         stderr=out)

    def disturb(self, rng):
        """Runs the workers, and ends or pauses one of them every second or so."""
        names = [name for name in LOGS for _ in range(PROCESSES)]
        processes = [self.start_worker(name) for name in names]
        try:
            while self.is_running:
                time.sleep(rng.uniform(0.5, 2))
                i = rng.randrange(len(names))
                check(processes[i].poll() is None, f"a worker has ended: see {self.output}")
                what = rng.choice(("killed", "stopped", "paused", "paused"))
                self.counts[f"workers {what}"] += 1
                if what == "paused":
                    processes[i].send_signal(signal.SIGSTOP)
                    time.sleep(rng.uniform(0, 2.5 * LEASE_MS / 1000))
                    processes[i].send_signal(signal.SIGCONT)
                    continue
                processes[i].send_signal(signal.SIGKILL if what == "killed" else signal.SIGTERM)
                processes[i].wait(2 * PATIENCE_S)
                processes[i] = self.start_worker(names[i])
        finally:
            for process in processes:
                process.kill()
                process.wait()

    def configure(self, rng):
        with self.connect() as client:
            log = client.log("ordered")
            while self.is_running:
                log.set_consumer("w", attempts=rng.randrange(1000, 2000),
                                 lease_ms=rng.randint(LEASE_MS // 2, LEASE_MS),
                                 time_limit=rng.choice((2, 60)), backoff=[rng.uniform(0.01, 0.5)],
                                 dead_letter=rng.choice(("", "results", "results")))
                log.pause_consumer("w")
                time.sleep(rng.uniform(0, 0.1))
                log.resume_consumer("w")
                self.counts["settings"] += 1
                time.sleep(rng.uniform(0.2, 1))

    def truncate(self):
        """The consumers must protect their jobs."""
        status = self.cluster.status(call_ms=500)
        for log in ([], ["--log", "ordered"]) if status else ():
            self.replog(*log, "truncate", "--upto", max(status["commit_seq"], 1))
            self.counts["truncations"] += 1

    def look(self):
        """The results are checked at the end."""

    def count_results(self, client):
        self.counts["results"] = client.logs("results")[0].records
        return self.counts["results"]

    def compare(self, client):
        records = list(client.log("results").read(1))
        results = [(r.key, r.value) for r in records]
        dead = [(r.value, dict(r.headers)["replog-dead-reason"]) for r in records if r.headers]
        equal(dead, [(v, v) for _, v in results if v.endswith(b"bad")], "the dead letters")
        self.counts["dead letters"] = len(dead)
        for name, is_ordered in LOGS.items():
            got = [r for r in results if r[0].startswith(f"{name}/".encode())]
            order = (lambda job: job[0]) if is_ordered else None
            sound(sorted(got, key=order) == sorted(self.jobs_of(name), key=order),
                  f"the {len(got)} results of log {name!r} differ from its jobs")
            log = client.log(name) if name else client
            equal(list(log.jobs("w")), [], f"the open jobs of log {name!r}")
        wait(lambda: self.cluster.cli("verify").rc == 0, 60, "the stores are equal", 1)

    def run(self):
        self.start(self.cluster.nodes)
        self.cluster.ready()
        with self.connect() as client, concurrent.futures.ThreadPoolExecutor(3) as pool:
            for name in ("ordered", "results"):
                client.create_log(name, no_kv=True)
            for name, is_ordered in LOGS.items():
                log = client.log(name) if name else client
                end = log.append(self.lib.put("", "")).last_seq  # the record of `ready` is no job
                log.create_consumer("w", next_seq=end + 1, shared=True, ordered=is_ordered,
                                    lease_ms=LEASE_MS, attempts=1000)
            client.log("ordered").set_consumer("w", dead_letter="results")
            loads = [pool.submit(load, random.Random(self.rng.random()))
                     for load in (self.produce, self.disturb, self.configure)]
            try:
                while (n := self.count_results(client)) < self.n_jobs and not loads[1].done():
                    for load in loads:
                        if load.done():
                            load.result()
                    self.faults(3)
                    is_paced = self.fewest_faults() < self.min_faults
                    goal = min(n + STEP, self.n_produced if is_paced else self.n_jobs)
                    wait(lambda: self.count_results(client) >= goal or loads[1].done(), PATIENCE_S,
                         "the workers go on without help", 0.2)
                n_faults = self.fewest_faults()
                time.sleep(2 * LEASE_MS / 1000)  # a job that returns would get another result
            finally:
                self.is_running = False
            for load in loads:
                load.result()
            self.compare(client)
        with open(self.output) as f:
            lines = f.read().split()
        self.counts["leases lost"] = lines.count("lost")
        equal([line for line in lines if line.replace("lost", "")], [], "errors of workers")
        print(f"{self.events} events: {self.counts}")
        check(n_faults >= self.min_faults, f"fewer than {self.min_faults} of one of {FAULTS}")
        check_said(self.cluster.nodes)


TESTS = {"some_jobs": timed(lambda t: Workers(t, 3000, 1).run(), short_s=8),
         "many_jobs": timed(lambda t: Workers(t, 100_000, 20).run(), short_s=600, share=12,
                            long_only=True)}
