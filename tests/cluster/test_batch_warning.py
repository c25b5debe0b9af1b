"""A loop over batches of jobs warns once if the library has to guess, and breaks no program."""

from harness import becomes, equal
from jobs import Jobs, new_queue
from node_client import program
from python_client import PYTHON

# Each loop ends after two batches. The value is true if the library has to guess.
PYTHON_LOOPS = {
    "with batch: [job.key for job in batch]": True,
    "with batch: list(zip([0], batch))": True,
    "batch.done()": True,
    "any(True for job in batch)": True,
    "any(True for job in batch); batch.release()": True,
    "with batch: [job.done() for job in batch]": False,
    "[job.key for job in batch]; batch.give_back()": False,
}
PYTHON_PROGRAM = """import itertools, sys, replog
with replog.Client(sys.argv[1]) as client, client.log("q").work(sys.argv[2]) as worker:
    for batch in itertools.islice(worker.batches(3), 2):
        %s
"""
NODE_LOOPS = {
    "batch.filter((job) => job.key); await batch.done();": True,
    "await batch.done();": True,
    "for (const job of batch) break;": True,
    "for (const job of batch) await job.done(); await batch.done();": False,
    "for (const job of batch); await batch.giveBack();": False,
}
NODE_PROGRAM = """import { Client } from "replog";
process.on("warning", (warning) => { throw warning; });
const client = new Client(process.argv[2]);
let n = 0;
for await (const batch of client.log("q").work(process.argv[3]).batches(3)) {
  %s
  if (++n === 2) break;
}
await client.close();
"""


def check_loops(t, loops, argv_of):
    c = t.cluster(1)
    logs = new_queue(c).logs
    Jobs(logs, "q").add(20)
    for i, (loop, guesses) in enumerate(loops.items()):
        jobs = Jobs(logs, "q", f"c{i}").create()
        jobs.work(done=[jobs.one()])  # the leader has only one job of an idle consumer
        becomes(jobs.counts, (19, 0, 0), 20, "the waiting jobs")
        lines = t.run(*argv_of(i, loop), c.endpoints, jobs.name).ok().text.splitlines()
        equal(["a loop over batches" in line and "log.run" in line for line in lines],
              [True] * guesses, f"the warnings of {loop!r} in {lines}")


def test_in_python(t):
    """Debian 13's protobuf causes a DeprecationWarning of its own."""
    strict = [*PYTHON, "-W", "error", "-W", "ignore::DeprecationWarning"]
    check_loops(t, PYTHON_LOOPS, lambda _, loop: [*strict, "-c", PYTHON_PROGRAM % loop])


def test_in_node(t):
    check_loops(t, NODE_LOOPS,
                lambda i, loop: ["node", program(t, f"{i}.mjs", NODE_PROGRAM % loop)])
