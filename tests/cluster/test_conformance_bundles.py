"""Describes appends that share messages: each keeps its own result. See test_conformance.py."""

import random
import signal
from collections.abc import Callable
from pathlib import Path

from bulk_calls import Mixture
from certificates import Certificates
from client_driver import Driver, for_each_language
from faulty_proxy import FaultyProxy
from harness import Test, check, equal, paused

Connect = Callable[..., Driver]
LIMIT = ["--max-message-bytes", "64K"]  # below the size of a bundle


@for_each_language
def each_of_many_appends_has_its_own_result(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    proxy = FaultyProxy(c[1])
    mixture = Mixture(client := connect(proxy.address, fixed=1))
    proxy.process.send_signal(signal.SIGSTOP)
    mixture.submit_many(20)
    mixture.submit("red", size=140_000)  # exceeds a bundle, and the window of the paused proxy
    mixture.submit_many(220)
    mixture.wait_submitted()
    proxy.process.send_signal(signal.SIGCONT)
    mixture.check(c)
    n = proxy.forwarded("AppendStream")
    check(n < 100 or client.language == "c", f"over 240 appends took {n} messages")


@for_each_language
def a_follower_forwards_many_appends_within_both_limits(t: Test, connect: Connect) -> None:
    c = t.cluster(3, calm=True, start=False)
    c[1].extra += LIMIT
    c.start().ready()
    for leader, follower, session in ((1, 2, None), (2, 1, "writer")):
        c.cli("member", "lead", leader).ok()
        mixture = Mixture(connect(c[follower].address, fixed=1, session=session), b"n%d/" % leader)
        mixture.submit_many(300)
        mixture.submit_many(200, size=5000)
        mixture.check(c)


@for_each_language
def a_large_append_amid_many_fails_alone(t: Test, connect: Connect) -> None:
    c = t.cluster(1, extra=LIMIT)
    mixture = Mixture(connect(c.endpoints))
    for size in (1, 5000, 1):
        mixture.submit_many(80, size)
        mixture.submit("red", size=70_000, fails="RESOURCE_EXHAUSTED")
    mixture.submit_many(80)
    mixture.check(c)


@for_each_language
def a_forbidden_append_amid_many_fails_alone(t: Test, connect: Connect) -> None:
    keys, access = Certificates(t).for_cluster(), Path(t.dir, "access.conf")
    token = t.run(t.replog, "--json", "tls", "token", "bob", "--role", "logs").ok().json[0]
    access.write_text(f"[tokens]\nbob = logs {token['sha256']}\n"
                      "[logs]\nbob = admin red, admin events\n")
    c = t.cluster(3, calm=True, tls=keys, extra=["--access", str(access)])
    c.cli("log", "create", "foreign").ok()
    leader = c.leader()
    for node in (leader, c.others(leader)[0]):
        client = connect(node.address, fixed=1, tls_ca=keys.path("ca.crt"), token=token["token"])
        mixture = Mixture(client, b"n%d/" % node.id)
        for forbidden in ("foreign", "-", "foreign"):
            for _ in range(60):
                mixture.submit(random.choice(("red", "events")))
            mixture.submit(forbidden, fails="PERMISSION_DENIED")
            for _ in range(20):
                mixture.submit("red")
            mixture.check(c)
    equal(c.read("--log", "foreign"), [], "records of the forbidden log")


@for_each_language
def a_lost_reply_to_many_appends_changes_no_result(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    proxy = FaultyProxy(c[1])
    for session in (None, "writer"):
        mixture = Mixture(connect(proxy.address, fixed=1, session=session, window=64),
                          f"n{session}/".encode())
        # A failed append has a reply of its own, so these streams have enough replies.
        proxy.plan(*({"method": "AppendStream", "passes": passes, "after": after, **end}
                     for passes, after in ((1, 1), (70, 0), (70, 3))
                     for end in ({"grpc": 14}, {"reset": 2})))
        mixture.submit_many(2500)
        mixture.check(c)
        equal(proxy.plan(), 0, "unused faults")


@for_each_language
def a_killed_leader_changes_no_result_of_many_appends(t: Test, connect: Connect) -> None:
    c = t.cluster(3)
    leader = c.leader()
    mixtures = [Mixture(connect(c.endpoints), b"direct"),
                Mixture(connect(c.others(leader)[0].address, fixed=1), b"forwarded")]
    with paused(c.others(leader)):  # they receive appends which nobody acknowledges
        for mixture in mixtures:
            mixture.submit_many(200)
            mixture.wait_submitted()
        leader.kill()
    for mixture in mixtures:
        mixture.submit_many(200)
        mixture.check(c)
