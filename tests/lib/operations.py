"""Steps of an operator that several tests take: restoring, joining and upgrading."""

import urllib.error
import urllib.request

from harness import Cluster, wait

LEVEL = 3  # the highest feature level of this version (src/record/levels.h)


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
