"""Each orderly end of a program delivers its records, or fails with a message. None hangs.

The programs tests/conformance/ending.* take ENDPOINTS LOG WAY KIND TIMEOUT_MS. They write the keys
WAY/KIND/0 to 19 with a producer or with appends, print "written", and end in that way. An exit
handler prints "cleaned up". In C, which has no exceptions, they print "received" for each error.
"""

import contextlib
import re
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import product
from pathlib import Path

from client_driver import for_each_language
from client_programs import Find, Program
from harness import Cluster, Result, Test, equal, free_port, paused, sound, wait

# These ways wait for the cluster.
WAITING = {
    "c": "flush close-in-handler handled",
    "python": "return exit block exit-in-block status-7 generator open-generator thread "
              "late-thread fork spawn late-thread-in-child write-in-handler close-in-handler "
              "sigterm handled",
    "aio": "block exit-in-block status-7 generator handled",
    "node": "return block flush thread before-exit handled",
}
# These may fail even with a healthy cluster.
ABRUPT = {
    "c": "return exit status-7 close-client write-in-handler sigterm",
    "python": "close-client open-in-handler ctrl-c caught-ctrl-c",
    "aio": "return exit abandoned-task stopped-loop fork sigterm ctrl-c",
    "node": "exit status-7 close-client close-without-await exit-in-thread write-in-handler "
            "close-in-handler sigterm",
}
OWN_STATUS = {"status-7": 7, "ctrl-c": -signal.SIGINT, "handled": 0}
AT_ONCE = 4
Case = tuple[str, str]
for_each_program = partial(for_each_language, kind=Program)


def run_cases(t: Test, c: Cluster, program: Program, state: str, cases: list[Case]) -> list[Result]:
    # With two endpoints, a client first looks for a member that serves.
    endpoints = f"{c.endpoints},127.0.0.1:{free_port()}"
    log, timeout_ms = "none" if state == "refusing" else "red", 300 if state == "down" else 60000
    outputs = [Path(t.dir, "-".join(case)) for case in cases]
    with ThreadPoolExecutor(AT_ONCE) as threads, contextlib.ExitStack() as outage:
        if state in ("down", "returning"):
            outage.enter_context(paused(c.nodes))
        runs = [threads.submit(t.run, "sh", "-c", 'exec "$@" >"$0"', output, *program.argv,
                               endpoints, log, *case, timeout_ms)
                for case, output in zip(cases, outputs)]
        if state == "returning":
            wait(lambda: all(o.exists() and o.read_bytes() for o in outputs), 30, "the writes")
            time.sleep(0.3)
            outage.close()
        results = [run.result() for run in runs]
    for result, output in zip(results, outputs):
        result.out = output.read_bytes()
    return results


def check_end(way: str, ended: Result, is_delivered: bool) -> None:
    sound(b"cleaned up" in ended.out, f"an exit handler or its output is missing: {ended}")
    # An early refusal is an exception of `send`, and the program does not reach its way to end.
    if way in OWN_STATUS and b"written" in ended.out:
        equal(ended.rc, OWN_STATUS[way], f"the status of {ended}")
    elif not (is_delivered or way == "handled" or b"received" in ended.out):
        sound(ended.rc in (1, 120), f"records are lost, but the status is that of {ended}")
    if not (is_delivered or way == "handled" or b"received" in ended.out):
        sound(re.search(b"replog: |ReplogError", ended.err), f"no message: {ended}")


def check_ways(t: Test, program: Program, state: str, ways: list[str] | None = None) -> None:
    c, waiting = t.cluster(1), WAITING[program.language].split()
    c.cli("log", "create", "red").ok()
    cases = list(product(ways or waiting + ABRUPT[program.language].split(),
                         ("producer", "appends")))
    results = [result for at in range(0, len(cases), AT_ONCE)
               for result in run_cases(t, c, program, state, cases[at:at + AT_ONCE])]
    keys = [record["key"] for record in c.read("--log", "red")]
    for (way, kind), ended in zip(cases, results):
        found = [key for key in keys if key.startswith(f"{way}/{kind}/")]
        is_delivered = found == [f"{way}/{kind}/{n}" for n in range(20)]
        check_end(way, ended, is_delivered)
        if way in waiting and state in ("healthy", "returning"):
            sound(is_delivered and ended.rc == OWN_STATUS.get(way, 0)
                  and not re.search(b"replog: |Traceback", ended.err), f"{found} from {ended}")


@for_each_program
def exit_with_status_0_hides_no_refusal(t: Test, find: Find) -> None:
    program = find("ending")
    way = "exit-in-block" if program.language in ("python", "aio") else "exit"
    check_ways(t, program, "refusing", [way])


@for_each_program
def each_end_with_a_healthy_cluster(t: Test, find: Find) -> None:
    check_ways(t, find("ending"), "healthy")


@for_each_program
def each_end_in_an_outage_that_ends(t: Test, find: Find) -> None:
    check_ways(t, find("ending"), "returning")


@for_each_program
def each_end_in_a_lasting_outage(t: Test, find: Find) -> None:
    check_ways(t, find("ending"), "down")


@for_each_program
def each_end_with_refused_records(t: Test, find: Find) -> None:
    check_ways(t, find("ending"), "refusing")


def test_python_keeps_its_status_after_a_handled_error(t: Test) -> None:
    c, program = t.cluster(1), Program(t, "python", "ending")
    cases = [("handled-block", "producer"), *product(["handled-timeout"], ("producer", "appends"))]
    for ended in run_cases(t, c, program, "down", cases):
        ended.ok()
