"""A job queue with exactly one result for each job. Start as many workers as you need.

    python3 job_queue.py ENDPOINTS add '{"text": "two words"}'
    python3 job_queue.py ENDPOINTS work
    replog --log results read
"""

import json
import signal
import sys

from replog import Client, put

if sys.argv[2:] != ["work"] and sys.argv[2:-1] != ["add"]:
    sys.exit(__doc__)
with Client(sys.argv[1]) as client:
    for name in {"jobs", "results"} - {log.name for log in client.logs()}:
        client.create_log(name)  # keeps all records, until `replog log set` gives it a retention
    jobs, results = client.log("jobs"), client.log("results")
    jobs.create_consumer("workers", shared=True)
    if sys.argv[2] == "add":
        print(jobs.append(put("", sys.argv[3])).first_seq)
        sys.exit()
    with jobs.work("workers") as worker:
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, lambda *_: worker.stop())  # after the present job
        for job in worker:
            try:
                with job:  # an exception releases it: it returns later, and is parked in the end
                    text = json.loads(job.value)["text"].upper()  # put your work here
                    job.done(put(str(job.seq), text), log=results)  # one atomic step
            except Exception as error:
                print(f"job {job.seq}, attempt {job.attempt}: {error!r}", file=sys.stderr)
