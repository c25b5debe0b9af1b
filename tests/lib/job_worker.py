"""A process with several workers, for torture/workers.py. Arguments: ENDPOINTS LOG NAME

The result of a job is a record in the log "results", with its key and its value. A bad job fails
for good, with its value as the reason."""

import logging
import random
import signal
import sys
import threading

import replog

WORKERS = 4


def work(client, worker):
    results = client.log("results")
    with worker:
        for job in worker:
            try:
                if random.random() < 0.001:
                    job.release()
                elif job.value.endswith(b"bad"):
                    job.fail(job.value.decode(), retry=False)
                else:
                    job.done(replog.put(job.key, job.value), log=results)
            except replog.LeaseLost:
                print("lost", flush=True)


def main(endpoints, log_name, name):
    logging.getLogger("replog").addFilter(lambda r: "and are repeated" not in r.msg)  # outages
    with replog.Client(endpoints, timeout=180) as client:
        log = client.log(log_name) if log_name else client
        workers = [log.work(name) for _ in range(WORKERS)]
        signal.signal(signal.SIGTERM, lambda *_: [worker.stop() for worker in workers])
        threads = [threading.Thread(target=work, args=(client, worker)) for worker in workers]
        for thread in threads:
            thread.start()
        for thread in threads:
            while thread.is_alive():  # an endless wait can miss a signal: see SIGNAL_S in _io.py
                thread.join(0.5)


if __name__ == "__main__":
    main(*sys.argv[1:])
