"""The clients of this version refuse members before 0.8, and work with those of 0.8."""

import time
from collections.abc import Callable

import pytest

from client_driver import Driver, for_each_language
from harness import SLOW, Cluster, Test, check, equal
from record_options import FIRST_USES, appended, put, read, two_logs
from versions import install, release

Connect = Callable[..., Driver]
PUT = ("put", b"k", b"v")


def cluster_of(t: Test, name: str, size: int) -> Cluster:
    """Starts a cluster of a release. Its `cli` is the command line of that release."""
    old, c = release(t, name), t.cluster(size, start=False)
    for node in c.nodes:
        node.program = old.replogd
    c.replog, c.created = old.replog, old.is_0_1
    c.start().ready()
    return c


def is_refusal(c: Cluster, words: tuple[object, ...]) -> bool:
    return any(f"the member at {node.address} runs a version before 0.8: upgrade the cluster, or "
               "use the client of its version" in " ".join(map(str, words)) for node in c.nodes)


def check_refused(c: Cluster, client: Driver, *command: object) -> None:
    began = time.monotonic()
    client.send(*command)
    rows, last = client.receive()
    check(not rows and last[1] == "FAILED_PRECONDITION" and is_refusal(c, last), (command, last))
    equal(client.value("cause"), ("old-members",), f"the cause for {command}")
    if client.language != "c":  # it has outcomes only for appends
        equal(client.value("outcome"), ("not-applied",), f"the outcome of {command}")
    check(time.monotonic() - began < 10 * SLOW, f"{command} has waited for its timeout")


def check_append_refused(c: Cluster, client: Driver, *items: object) -> None:
    client.call("submit", *items)
    [row] = client.rows("results")
    check(row[:2] == ("FAILED_PRECONDITION", "not-applied") and is_refusal(c, row), (items, row))
    equal(client.value("cause"), ("old-members",), "the cause")


@for_each_language
@pytest.mark.long
def version_0_1_gets_no_condition_that_it_would_ignore(t: Test, connect: Connect) -> None:
    c = cluster_of(t, "0_1", 1)
    for session in None, "writer":
        check_append_refused(c, connect(c.endpoints, session=session), PUT, ("if", b"k", 0))
    c.cli("get", "k").fails("NOT_FOUND")


@for_each_language
@pytest.mark.long
def version_0_3_gets_no_scan_that_it_would_not_reverse(t: Test, connect: Connect) -> None:
    c = cluster_of(t, "0_3", 1)
    for key in "a", "b":
        c.append(key, "v")
    check_refused(c, connect(c.endpoints), "scan", b"", "reverse=1")


@for_each_language
@pytest.mark.long
def version_0_7_gets_no_call_until_its_upgrade(t: Test, connect: Connect) -> None:
    c = cluster_of(t, "0_7", 3)
    client = connect(c.endpoints)
    for ack in "quorum", "leader", "all":
        check_append_refused(c, client, PUT, f"ack={ack}")
    for command in ("get", b"k"), ("create-log", "a"), ("create-consumer", "w", 0):
        check_refused(c, client, *command)
    client.call("open", follow=1)
    check_refused(c, client, "next", 1)
    client.call("worker", "w")
    check_refused(c, client, "take", "one", 60000)
    c.cli("get", "k").fails("NOT_FOUND")
    for node in c.nodes:
        install(node, release(t, "0_8"))
    seq = appended(client, PUT)
    equal((client.value("get", b"k"), client.rows("logs"), client.rows("consumers")),
          ((b"v", seq), [], []), "the content after the upgrade")


@for_each_language
def a_feature_that_0_8_refuses_spares_other_appends(t: Test, connect: Connect) -> None:
    version = release(t, "0_8")
    c = version.cluster(1, ["--feature-level", "8"])
    clients = [two_logs(connect(c.endpoints, session=session)) for session in (None, "writer")]
    seqs = []
    for client in clients:
        for what, items in FIRST_USES.items():
            for batch in ([put()], items, [put()]):
                client.call("submit", *batch)
            before, failed, after = client.rows("results")
            equal(failed[:2], ("FAILED_PRECONDITION", "not-applied"), what)
            equal(client.value("cause"), ("old-members",), f"the cause for {what}")
            seqs += [before[0], after[0]]
    install(c[1], version, extra=[])
    seqs += [appended(client, put(time=1)) for client in clients]
    equal([(row[5], row[0]) for row in read(client)], list(enumerate(seqs)), "the records")
