"""Follows docs/use/fencing.md through restores that lose records."""

import contextlib
import re
import shutil
import sqlite3
import subprocess

import pytest
from documents import blocks_of
from harness import Cluster, Test, check, equal, spawn
from npm import CLIENTS
from python_client import PYTHON

SET_UP, FENCE, SWITCH = blocks_of("docs/use/fencing.md", "sql")


class Owner:
    """A process that takes over from the previous owner."""

    def __init__(self, c: Cluster, kind: str) -> None:
        if kind == "job":
            c.cli("consumer", "seek", "w", "1").ok()  # ends the lease
        self.process = spawn(
            [*PYTHON, f"{CLIENTS}/python_owner.py", c.endpoints, f"{c.test.dir}/db", FENCE, kind],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.token = int(self.process.stdout.readline())

    def tries(self, step: str) -> str:
        print(step, file=self.process.stdin, flush=True)
        return self.process.stdout.readline().strip()


def enter_id(c: Cluster, statements: str) -> None:
    shown = c.test.run(c.test.replog, "-e", c.endpoints, "status").out.decode()
    cluster = re.findall(r"cluster ([0-9a-f]{16})", shown)[0]
    with contextlib.closing(sqlite3.connect(f"{c.test.dir}/db")) as database, database:
        for statement in statements.splitlines():
            database.execute(statement, {"cluster": cluster})


def check_only_the_last_writes(owners: list[Owner]) -> None:
    *earlier, last = owners
    equal([owner.tries("write") for owner in (last, *earlier, last)],
          ["accepted", *["rejected"] * len(earlier), "accepted"], "the writes")


@pytest.mark.parametrize("kind", ["lock", "session", "job"])
def test_only_the_newest_owner_writes_after_a_restore(t: Test, kind: str) -> None:
    c, file = t.cluster(1), f"{t.dir}/backup"
    c.append("lock", "of a dead owner")
    c.cli("consumer", "create", "w", "--shared").ok()
    enter_id(c, SET_UP)
    owners = [Owner(c, kind)]
    c.cli("backup", file).ok()
    c.append_lines(["lost"] * 100, batch=100)
    owners.append(lost := Owner(c, kind))
    check_only_the_last_writes(owners)
    for _ in range(2):
        c[1].kill()
        shutil.rmtree(c[1].dir)
        t.run(t.replog, "restore", file, "--dir", c[1].dir, "--id", "1").ok()
        c.start().leader()
        enter_id(c, SWITCH)
        equal(owners[-1].tries("write"), "rejected", "a write before there is a new owner")
        # The restored log has the token of the first owner.
        equal(owners[0].tries("append"), "FAILED_PRECONDITION", "an append of an old owner")
        owners.append(Owner(c, kind))
        check(owners[-1].token < lost.token, "the tokens have fallen")
        check_only_the_last_writes(owners)
    equal(owners[-1].tries("append"), "accepted", "an append of the new owner")
    equal(len(c.read("--prefix", "result")), 1, "the number of results")
