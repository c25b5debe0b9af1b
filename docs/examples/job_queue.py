"""A job queue with fencing. Each job gets one result, even if workers are killed or paused.

    python3 job_queue.py ENDPOINTS add ID TEXT        # adding an ID again has no effect
    python3 job_queue.py ENDPOINTS work NAME [LEASE_SECONDS]
    python3 job_queue.py ENDPOINTS results

A job is the key jobs/open/ID. A worker claims it by writing its name into the value. The seq of
that record is its fencing token: its next write has the condition that the key still has this seq.
The worker renews the claim after each step. If the seq stays the same for a whole lease, another
worker claims the job, and all later writes of the first one fail.

Clocks only determine when a job is taken over, never whose result counts. A step can run twice. If
it changes another system, send the token along, and let that system reject lower ones.
"""

import json
import sys
import time

from replog import Client, Condition, ConditionFailed, Pair, ReplogError, delete, put

OPEN, DONE = b"jobs/open/", b"jobs/done/"


def add(client: Client, job_id: bytes, text: str) -> None:
    """Adds a job, unless it is open or done. Safe to repeat after any failure."""
    try:
        client.append(put(OPEN + job_id, json.dumps({"text": text, "worker": None})),
                      conditions=[Condition(OPEN + job_id, 0), Condition(DONE + job_id, 0)])
    except ConditionFailed:
        print("exists", job_id.decode())


def step(word: str) -> str:
    """Does a part of a job. Put your work here, and keep it much shorter than the lease."""
    time.sleep(0.05)
    return word.upper()


def run(client: Client, worker: str, job: Pair) -> None:
    """Claims a job and completes it, unless another worker claims it before or meanwhile."""
    job_id, text = job.key.removeprefix(OPEN), json.loads(job.value)["text"]
    claim = put(job.key, json.dumps({"text": text, "worker": worker}))
    token, words = job.seq, []
    try:
        for word in text.split():
            token = client.append(claim, conditions=[Condition(job.key, token)]).first_seq
            words.append(step(word))
        # In one batch, so that a job is always either open or done.
        result = json.dumps({"text": " ".join(words), "worker": worker})
        client.append(delete(job.key), put(DONE + job_id, result),
                      conditions=[Condition(job.key, token)])
        print("done", job_id.decode(), flush=True)
    except ConditionFailed:
        if token != job.seq:
            print("fenced", job_id.decode(), flush=True)


def next_job(client: Client, lease_s: float, seen_at: dict[int, float]) -> Pair:
    """Waits for a job that is free, or whose claim was not renewed for a whole lease.

    `seen_at` has the time at which this worker first saw the seq of each claim.
    """
    while True:
        earlier = seen_at.copy()
        seen_at.clear()
        with client.scan(OPEN) as jobs:
            for job in jobs:
                seen_at[job.seq] = earlier.get(job.seq, time.monotonic())
                is_expired = time.monotonic() - seen_at[job.seq] > lease_s
                if is_expired or json.loads(job.value)["worker"] is None:
                    return job
        with client.read(jobs.as_of_seq + 1, prefix=OPEN, follow=True) as changes:
            changes.poll(lease_s / 2)


def work(client: Client, worker: str, lease_s: float = 10) -> None:
    """Runs jobs until the process is stopped."""
    seen_at: dict[int, float] = {}
    while True:
        try:
            run(client, worker, next_job(client, lease_s, seen_at))
        except ReplogError as error:
            if error.status in ("UNAUTHENTICATED", "PERMISSION_DENIED", "INVALID_ARGUMENT"):
                raise
            # An unknown outcome is harmless: the job is done, or its claim expires.
            print(error, file=sys.stderr)
            time.sleep(1)


def main(endpoints: str, *command: str) -> None:
    with Client(endpoints) as client:
        match list(command):
            case ["add", job_id, text]:
                add(client, job_id.encode(), text)
            case ["work", worker]:
                work(client, worker)
            case ["work", worker, lease_s]:
                work(client, worker, float(lease_s))
            case ["results"]:
                for pair in client.scan(DONE):
                    print(pair.key.removeprefix(DONE).decode(), json.loads(pair.value)["text"])
            case _:
                sys.exit(__doc__)


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
