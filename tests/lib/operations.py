"""Steps of an operator that several tests take: restoring, joining and upgrading."""

import contextlib
import glob
import os
import pathlib
import shutil
import subprocess
import urllib.error
import urllib.request

from harness import Cluster, needs, spawn, wait

LEVEL = 17  # the feature level of this version (src/record/levels.h)


def restored(t, path, name, *options):
    """Restores a backup, and starts the new cluster. Returns it, and what `restore` printed. The
    new cluster has more records after that."""
    node = t.node(1, name)
    node.members = f"1={node.address}"
    got = t.run(t.replog, "--json", "restore", path, "--dir", node.dir, "--id", "1",
                *options).ok().json[0]
    node.start()
    c = Cluster(t, [node])
    c.ready()
    return c, got


@contextlib.contextmanager
def stopped_store(c, node=None):
    """Stops the apply thread of an idle member in its sleep, where it holds no lock."""
    node = node or c[1]

    def is_idle():
        status = c.cli("status").ok().json[0]
        return c.member(node.id, status)["applied_seq"] == status["last_seq"] > 0

    needs(shutil.which("strace"), "no strace")
    thread = next(task for task in map(pathlib.Path, glob.glob(f"/proc/{node.pid}/task/*"))
                  if (task / "comm").read_text() == "apply\n")
    wait(is_idle, 10, "the store is idle")
    tracer = spawn(["strace", "-o", os.devnull, "-p", thread.name, "-e", "futex",
                    "-e", "inject=futex:delay_enter=600s"], stderr=subprocess.PIPE)
    try:
        needs(b"attached" in tracer.stderr.readline(), "strace cannot attach")
        wait(lambda: "tracing stop" in (thread / "status").read_text(), 10, "the thread stops")
        yield
    finally:
        tracer.kill()


def join(c, node):
    """Starts a member with an empty directory that waits to be taken in."""
    node.members = f"{node.id}={node.address}"
    node.extra = ["--join", c.endpoints]
    node.start()
    c.nodes.append(node)
    waits_at(c, node.id)


def health(node, path="/health"):
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{node.http_port}{path}", timeout=5) as r:
            return r.status, r.read().decode()
    except urllib.error.HTTPError as e:
        return e.code, e.read().decode()


def waits_at(c, node_id):
    return wait(lambda: any(w["id"] == node_id for w in c.members()["waiting"]), 10,
                f"directory {node_id} waits")


def change(c, *args):
    c.cli("member", *args, call_ms=30000, timeout=90).ok()


def takes_part(c, node):
    def is_back():
        status = c.status()
        member = c.member(node.id, status)
        return (status["leader"] and member["online"]
                and member["match_seq"] + 2000 > status["commit_seq"])

    wait(is_back, 20, f"member {node.id} takes part")
