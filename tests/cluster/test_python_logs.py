"""Tests named logs in client/python. test_conformance_logs.py has the behaviour of all clients."""

from client_driver import Driver
from faulty_proxy import FaultyProxy
from harness import Test, equal, paused
from npm import CLIENTS
from python_client import PYTHON

DENIED = {"method": "AppendStream", "grpc": 7, "outcome": "not-applied"}


def test_handles_and_their_arguments(t: Test) -> None:
    t.run(*PYTHON, f"{CLIENTS}/python_logs.py", t.cluster(1).endpoints, timeout=55).ok()


def test_options_of_records(t: Test) -> None:
    t.run(*PYTHON, f"{CLIENTS}/python_records.py", t.cluster(1).endpoints, timeout=55).ok()


def test_a_refused_log_does_not_block_others(t: Test) -> None:
    c = t.cluster(1)
    proxy = FaultyProxy(c[1])
    client = Driver(t, "python", proxy.address, fixed=1, session="writer")
    client.call("create-log", "own")

    def outcomes(*logs: str, ack: str = "quorum") -> list[object]:
        with paused(c.nodes):
            for log in logs:
                client.call("use", log)
                client.call("submit", ("put", ack.encode(), b""), ack=ack)
        return [result[:2] if len(result) > 2 else "ok" for result in client.results()]

    denied = ("PERMISSION_DENIED", "not-applied")
    proxy.plan({**DENIED, "grpc": 14}, DENIED)
    equal(outcomes("foreign", "own", "-"), [denied, "ok", "ok"], "after a member that is no leader")
    proxy.plan({**DENIED, "passes": 1, "after": 1})
    equal(outcomes("own", "foreign", "own", ack="leader"), ["ok", denied, "ok"], "without numbers")
    client.append(("put", b"end", b""))  # commits the appends before it
    client.call("open")
    equal([row[2] for row in client.rows("next", 10)], [b"quorum", b"leader", b"leader", b"end"],
          "the records of the log")

    proxy.plan({"method": "AppendStream", "grpc": 14}, {**DENIED, "always": True})
    equal(outcomes("foreign"), [("PERMISSION_DENIED", "unknown")], "after an unknown outcome")
    equal(outcomes("own"), [("FAILED_PRECONDITION", "not-applied")], "in the ended session")
