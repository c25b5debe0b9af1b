"""Delivers webhooks, with retries for about 20 hours. Start as many workers as you need.

    python3 webhooks.py ENDPOINTS send https://shop.example/hook '{"paid": 17}' [TRACE_ID]
    python3 webhooks.py ENDPOINTS work
    replog --log webhooks consumer jobs senders    # the due time and the reason of each retry
    replog --log webhooks/dead --json read         # webhooks that have failed for good

It calls any URL. If customers choose them, keep the workers away from your internal network.
"""

import http.client
import logging
import sys
import uuid
from contextlib import closing
from urllib.parse import urlsplit

from replog import Client, Job, put

BACKOFF_S = [5, 60, 600, 3600, 3 * 3600, 6 * 3600, 10 * 3600]
CONNECTIONS = {"http": http.client.HTTPConnection, "https": http.client.HTTPSConnection}


def deliver(job: Job) -> None:
    """Makes one attempt. After an exception, such as a timeout, the job returns later."""
    url, trace_id = urlsplit(job.key.decode()), (job.header("trace-id") or b"").decode()
    if url.scheme not in CONNECTIONS or not url.hostname:
        return job.fail("the key is no http or https URL", retry=False)
    with closing(CONNECTIONS[url.scheme](url.netloc, timeout=10)) as connection:
        connection.request("POST", (url.path or "/") + (url.query and f"?{url.query}"), job.value, {
            "Content-Type": "application/json",
            # The receiver can drop duplicates, also those of a dead letter that was sent back.
            "Idempotency-Key": (job.header("replog-dead-id") or b"").decode() or job.id,
            "X-Trace-Id": trace_id,
        })
        reply = connection.getresponse()
    logging.info("trace %r, attempt %d: HTTP %d", trace_id, job.attempt, reply.status)
    if reply.status >= 500 or reply.status in (408, 429):
        after = reply.getheader("Retry-After", "")
        job.fail(f"HTTP {reply.status}", delay=min(int(after), 3600) if after.isdecimal() else None)
    elif reply.status >= 300:
        job.fail(f"HTTP {reply.status}", retry=False)  # to the dead letters, with its trace id


if sys.argv[2:] != ["work"] and not (sys.argv[2:3] == ["send"] and len(sys.argv) in (5, 6)):
    sys.exit(__doc__)
logging.basicConfig(level=logging.INFO)
with Client(sys.argv[1]) as client:
    for name in {"webhooks", "webhooks/dead"} - {log.name for log in client.logs("webhooks")}:
        client.create_log(name, no_kv=True, retain_ms=30 * 86_400_000)
    webhooks = client.log("webhooks")
    webhooks.create_consumer("senders", attempts=len(BACKOFF_S) + 1, backoff=BACKOFF_S,
                             time_limit=60, dead_letter="webhooks/dead")
    if sys.argv[2] == "send":
        trace = sys.argv[5] if sys.argv[5:] else uuid.uuid4().hex
        webhooks.append(put(sys.argv[3], sys.argv[4], headers={"trace-id": trace}))
        print(trace)
    else:
        webhooks.run("senders", deliver, concurrency=16)  # until SIGTERM or Ctrl-C
