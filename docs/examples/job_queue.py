"""A job queue with exactly one result for each job. Start as many workers as you need.

    python3 job_queue.py ENDPOINTS add '{"text": "two words"}'
    python3 job_queue.py ENDPOINTS work
    replog --log results read
"""

import json
import sys

from replog import Client, Job, put


def work(job: Job) -> None:
    """An exception fails the job: it returns later, and is parked in the end."""
    text = json.loads(job.value)["text"].upper()  # put your work here
    job.done(put(str(job.seq), text), log=results)  # one atomic step


if sys.argv[2:] != ["work"] and sys.argv[2:-1] != ["add"]:
    sys.exit(__doc__)
with Client(sys.argv[1]) as client:
    for name in {"jobs", "results"} - {log.name for log in client.logs()}:
        client.create_log(name)  # keeps all records, until `replog log set` gives it a retention
    jobs, results = client.log("jobs"), client.log("results")
    jobs.create_consumer("workers", shared=True)
    if sys.argv[2] == "add":
        print(jobs.append(put("", sys.argv[3])).first_seq)
    else:
        jobs.run("workers", work)  # until SIGTERM or Ctrl-C
