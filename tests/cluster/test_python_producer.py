"""Tests the producers of client/python with threads, signals, tasks and the end of a program."""

import re

import pytest
from harness import Test, check, equal, free_port
from npm import CLIENTS
from python_client import PYTHON

EXIT = [*PYTHON, CLIENTS / "python_exit.py"]


@pytest.mark.parametrize("kind", ["Threads", "Signals", "Tasks"], ids=str.lower)
def test_producers_and_lists(t: Test, kind: str) -> None:
    c = t.cluster(1, extra=["--sync", "none"])
    ended = t.run(*PYTHON, CLIENTS / "python_producer.py", c.endpoints, f"127.0.0.1:{free_port()}",
                  kind)
    during, is_ok, after = ended.text.partition("\nOK")
    check(is_ok and not re.search("Traceback|never|destroyed|replog:", during), ended)
    # One test of Threads leaves the failures of two producers unreceived.
    status, text = (120, r"replog: .* no log none.*1 more\)") if kind == "Threads" else (0, "")
    check(ended.rc == status and re.fullmatch(text, after.strip()), ended)


def test_an_exit_delivers_gathered_records(t: Test) -> None:
    c = t.cluster(1)
    for scenario in ("dropped", "exit_in_with", "thread", "handler", "process", "forked"):
        ended = t.run(*EXIT, c.endpoints, scenario, 60, "producer").ok()
        equal([r["key"] for r in c.read("--prefix", scenario)],
              [f"{scenario}/{n}" for n in range(100)], "the log")
        check("replog:" not in ended.text, ended)


def test_an_exit_reports_lost_records_once(t: Test) -> None:
    for scenario in ("dropped", "forked", "cancelled_loop", "stopped_loop"):
        ended = t.run(*EXIT, f"127.0.0.1:{free_port()}", scenario, 0.2, "producer")
        equal(ended.rc, 120, str(ended))
        equal(re.findall(r"replog: producer: (\d+) records", ended.text), ["100"], str(ended))
        check("Traceback" not in ended.text, ended)
