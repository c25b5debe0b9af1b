"""Tests the producer and the bundles of client/node, where the conformance tests cannot."""

import pytest
from harness import Test, check, equal
from node_client import ROOT, copy_of
from npm import CLIENTS


def scenario(t: Test, endpoints: str, name: str) -> list[str]:
    return ["node", copy_of(t, CLIENTS / "module_producer.mjs"), endpoints, name]


def test_unawaited_sends_and_disposal_lose_nothing(t: Test) -> None:
    done = t.run(*scenario(t, t.cluster(1).endpoints, "unawaited+disposal")).ok()
    equal(done.err, b"", "warnings")


@pytest.mark.parametrize("name", ["mistakes+failures+callbacks+closing", "turns+resending+encoding",
                                  "bound", "largeValues"])
def test_a_scenario_holds(t: Test, name: str) -> None:
    equal(t.run(*scenario(t, t.cluster(1).endpoints, name)).ok().err, b"", "warnings")


def test_no_end_of_the_process_hides_a_loss(t: Test) -> None:
    c = t.cluster(1)
    for name, status, text in (
            ("dropped", 0, b""), ("exitInLastCallback", 7, b""),
            ("exit", 7, b"with 30 unacknowledged records"),
            ("unreported", 1, b"30 records of a producer for log missing failed"),
            ("unhandledSend", 1, b"value must be"), ("unhandledAppend", 1, b"there is no log")):
        done = t.run(*scenario(t, c.endpoints, name))
        check(done.rc == status and (text in done.err if text else not done.err), done)
    equal(len(c.read("--prefix", "dropped")), 30, "records of a dropped producer")


def test_bundles_keep_their_numbers_through_scripted_failures(t: Test) -> None:
    t.run("node", copy_of(t, CLIENTS / "module_bundles.mjs"), ROOT / "proto/replog.proto").ok()
