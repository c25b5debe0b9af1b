"""Submits 100 appends, and ends without waiting for them. Arguments: ENDPOINTS SCENARIO TIMEOUT.

With the further argument "producer", it sends 100 records instead.
"""

import asyncio
import atexit
import gc
import multiprocessing
import os
import sys
import threading

import replog.aio
from replog import Client, put

ENDPOINTS, SCENARIO, TIMEOUT_S = sys.argv[1], sys.argv[2], float(sys.argv[3])
PRODUCES = sys.argv[4:] == ["producer"]
WRITES = [put(f"{SCENARIO}/{n}", "") for n in range(100)]


def submit() -> Client:
    client = Client(ENDPOINTS, timeout=TIMEOUT_S)
    producer = client.producer() if PRODUCES else None
    for write in WRITES:
        if producer:
            producer.send(write.key, write.value)
        else:
            client.submit(write)
    return client


def dropped() -> None:
    submit()
    gc.collect()


def exit_in_with() -> None:
    with submit():
        sys.exit(0)


def thread() -> None:
    threading.Thread(target=lambda: (threading.main_thread().join(), submit())).start()


def handler() -> None:
    atexit.register(submit)


def process() -> None:
    child = multiprocessing.get_context("fork").Process(target=submit)
    child.start()
    child.join()


def forked() -> None:
    """The child neither delivers nor reports the appends of its parent."""
    submit()
    if pid := os.fork():
        assert os.waitpid(pid, 0)[1] == 0, "the child has failed"


async def submit_in_loop() -> None:
    client = replog.aio.Client(ENDPOINTS, timeout=TIMEOUT_S)
    producer = client.producer() if PRODUCES else None
    for write in WRITES:
        if producer:
            await producer.send(write.key, write.value)
        else:
            await client.submit(write)


def cancelled_loop() -> None:
    asyncio.run(submit_in_loop())


def stopped_loop() -> None:
    asyncio.new_event_loop().run_until_complete(submit_in_loop())


globals()[SCENARIO]()
