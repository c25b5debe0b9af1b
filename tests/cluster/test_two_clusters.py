"""Tests that a cluster and its successor, or its copy, never pass for one."""

import os
import re
import shutil

from harness import Cluster, check, equal, wait
from log_events import check_unlogged
from operations import health, restored


def test_the_old_members_stop_when_they_meet_their_successor(t):
    c = t.cluster(3, http=True)
    c.append("k", "old", ack="all")
    old_id = c.status()["cluster_id"]
    check(old_id.encode() in t.run(t.replog, "-e", c.endpoints, "status").out, "the id is shown")
    t.run(t.replog, "recover", c[1].dir).fails("stop replogd first")
    c.stop()
    t.run(t.replog, "recover", c[1].dir).ok()
    c[1].start()
    c.append("k", "new", at=c[1])
    for _ in range(2):  # the second time without the successor
        for node in (c[2], c[3]):
            node.start()
        for node in (c[2], c[3]):
            wait(lambda n=node: "'replog recover' has replaced" in health(n)[1], 10, "it stops")
        old = f"{c[2].address},{c[3].address}"
        c.cli("append", "k", "lost", at=old, call_ms=1000).fails("'replog recover' has replaced")
        c.cli("get", "k", "--stale", at=old, call_ms=500).fails("'replog recover' has replaced")
        if c[1].alive():
            for i in range(6):
                c.append(f"x{i}", "v")
            equal(len(c.read("--prefix", "x", at=c[1])), 6, "the new keys")
            c.cli("--cluster-id", old_id, "get", "k", at=c[1]).fails("is for cluster")
        check("cluster_superseded" in c[2].log(), "the log has the reason")
        c.stop()


def test_copies_for_a_rehearsal_never_stop_the_original(t):
    """Each copy gets the address of a member, so that the others meet it."""
    c = t.cluster(3)
    backup, copy = os.path.join(t.dir, "backup"), os.path.join(t.dir, "copy")
    c.cli("backup", backup).ok()
    c[1].stop()
    shutil.copytree(c[1].dir, copy)
    equal(t.run(t.replog, "--json", "recover", copy).ok().json[0]["supersedes"], False, "a copy")
    rehearsal, _ = restored(t, backup, "restored")
    rehearsal.stop()
    original = Cluster(t, [c[2], c[3]])
    c.set_members()
    for directory in (copy, rehearsal[1].dir):
        original.stop()  # a new process logs its first refusal
        c[1].dir, before = directory, len(c[2].log())
        c.start()
        wait(lambda n=before: re.search("peer=1 status=(FAILED_PRECONDITION|NOT_FOUND)",
                                        c[2].log()[n:]), 10, "they meet")
        original.append("k", directory)
        c[1].stop()
    check_unlogged([c[2], c[3]], "cluster_superseded")
