"""Tests the grant for a topic at a follower, whose leader may not know that form."""

import pathlib

import pytest

from certificates import Certificates
from harness import Test, check, equal, wait
from links import Links, address_of
from named_logs import Logs
from stock_grpc import fails, tls_channel
from versions import release


@pytest.mark.long
def test_an_old_leader_lists_no_log_for_the_grant_of_a_topic(t: Test) -> None:
    keys, access = Certificates(t), pathlib.Path(t.dir, "access.conf")
    keys.init("/".join(["127.0.0.1", *map(address_of, (1, 2, 3))]))
    keys.tls("client", "ann", "--role", "logs").ok()
    access.write_text("[logs]\nann = append topic a, read z\n")
    old = release(t, "0_6")
    c, links = t.cluster(3, calm=True, tls=keys, start=False), Links(t.dir)
    for node in c.nodes:
        node.program = old.replogd
        links.place(node)
    c.set_members()
    c.start().ready()
    for log in ("a", "a#1", "a#1x", "a#2", "a2", "topic", "z"):
        c.cli("log", "create", log).ok()
    follower, successor = c.others(leader := c.leader())
    follower.stop()
    follower.extra += ["--access", str(access)]
    got = t.run(*follower.argv())
    check(got.rc != 0 and "is no grant" in got.text, got)
    successor.stop()
    for node in (follower, successor):
        node.program = t.replogd
        links.place(node)
    successor.start()
    c.append_lines(("v" * 1000 for _ in range(30000)), batch=100)
    c.cli("member", "lead", str(leader.id)).ok()
    links.join(follower.id, (1, 2, 3), mbit=2)  # only a member that is behind forwards a list
    follower.start()
    wait(lambda: c.member(follower.id)["online"] and c.status(at=follower)["leader"], 10,
         "it is back")
    ann = Logs(t, channel=tls_channel(keys, follower, "ann"))

    def check_rights(listed: list[str]) -> None:
        equal([log.name for log in ann("ListLogs").logs], listed, "the listed logs")
        ann.put("a#2", b"k", b"v")
        fails(lambda: ann.put("a#1x", b"k", b"v"), "PERMISSION_DENIED")

    check_rights(["z"])
    c.cli("member", "lead", str(successor.id)).ok()
    check_rights(["a", "a#1", "a#2", "z"])
