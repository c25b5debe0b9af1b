"""Upgrades and downgrades loaded clusters member by member. build/tests/replogd-next is the same
source with one more feature level and record type, as the next version has."""

import contextlib
import os
import time

from harness import Appender, Loss, check, check_once, equal, needs, wait
from http_port import scrape
from operations import LEVEL, join, takes_part

NEW_RECORD = "?"  # the name of a record type that this version of the command line does not know


def next_version(t):
    program = os.path.join(os.path.dirname(os.path.dirname(t.replogd)), "tests", "replogd-next")
    needs(os.path.exists(program), "this build has no replogd-next")
    return program


@contextlib.contextmanager
def loaded(c):
    """Lets a client append all the time. Afterwards, every append must have been acknowledged, and
    be in the log of each member once."""
    load = Appender(c, prefix="u")
    with load.feeding():
        yield
    acks = load.finish()
    check(len(acks) > 100, f"a client could append all the time: {len(acks)} acknowledged")
    for node in c.nodes:
        wait(lambda n=node: n.alive() and c.read("--to", str(acks[-1]["last_seq"]), at=n, local=True),
             20, f"member {node.id} has everything", error=Loss)
        check_once(c, load, acks, at=node, local=True)
    c.cli("verify", call_ms=60000, timeout=90).ok()


def install(c, node, program):
    """Restarts a member with another program, and waits until it takes part again."""
    equal(node.stop(), 0, f"exit status of member {node.id}")
    node.program = program
    node.start()
    takes_part(c, node)


def level(node):
    return int(scrape(node)["replog_feature_level"])


def new_records(c):
    records = c.read("--markers", "--from", str(c.status()["first_seq"]))
    return [r for r in records if r["op"] == NEW_RECORD]


def test_a_loaded_cluster_is_upgraded_and_cannot_go_back(t):
    new = next_version(t)
    c = t.cluster(3, http=True)
    with loaded(c):
        absent = c[3]
        install(c, c[1], new)
        absent.kill()
        install(c, c[2], new)
        c.cli("upgrade").fails("FAILED_PRECONDITION", "member 3 is absent or older")
        absent.start()  # with the old version, although all others are new
        takes_part(c, absent)
        c.cli("member", "lead", "1").ok()
        c.cli("upgrade").fails("FAILED_PRECONDITION", "member 3 is absent or older")
        equal(new_records(c), [], "records that the old version cannot read")
        install(c, absent, new)
        c.cli("upgrade").ok()
        wait(lambda: all(level(n) == LEVEL + 1 for n in c.nodes), 10, "the level rises")
        wait(lambda: len(new_records(c)) > 2, 10, "records of the new type")

        t.nodes_may_end = True
        back = c.others(c.leader())[0]
        equal(back.stop(), 0, "exit status")
        back.program = None
        back.start()
        equal(back.wait_end(), 1, "exit status of the old version")
        check(f"has feature level {LEVEL + 1}" in back.last_word()
              and "use replog 99.0.0" in back.last_word(),
              f"it names the version that is necessary: {back.last_word()}")
        c.cli("wal", "verify", back.dir).fails("use replog 99.0.0 or later")
        c.cli("backup", os.path.join(t.dir, "backup")).fails("use replog 99.0.0 or later")
        back.program = new
        back.start()
        takes_part(c, back)
        older = t.node(4)
        join(c, older)
        c.nodes.remove(older)
        c.cli("member", "add", "4").fails(
            f"supports feature level {LEVEL}.*install replog 99.0.0")


def test_an_unfinished_upgrade_permits_the_way_back(t):
    new = next_version(t)
    c = t.cluster(3, http=True)
    with loaded(c):
        for node in c.nodes:
            install(c, node, new)
        time.sleep(1)
        equal({level(n) for n in c.nodes}, {LEVEL}, "the feature level")
        for node in c.nodes:
            install(c, node, None)
        equal(new_records(c), [], "records that the old version cannot read")
