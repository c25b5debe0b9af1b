"""Runs the recipes with a restored member in a cluster with TLS, as install.md builds it."""

import os
import re
import textwrap

from certificates import Certificates
from documents import commands_of
from harness import check, equal, free_port
from topic_commands import consume

BACKUPS = "docs/operate/backups.md"


def secured(t):
    """Returns the cluster, and a function that runs a recipe with the variables of a profile."""
    keys = Certificates(t).for_cluster()
    c = t.cluster(1, tls=keys)
    env = dict(os.environ, PATH=f"{os.path.dirname(t.replog)}:{os.environ['PATH']}",
               REPLOG_ENDPOINTS=c.endpoints, REPLOG_CLUSTER_ID=c.status()["cluster_id"],
               REPLOG_TLS_CA=keys.path("ca.crt"), REPLOG_TLS_CERT=keys.path("client.crt"),
               REPLOG_TLS_KEY=keys.path("client.key"))

    def run(block):
        script = "trap 'kill $!' ERR\n" + block.replace(":7501", f":{free_port()}") + "wait $!"
        return t.run("timeout", "50", "bash", "-ec", script, env=env, cwd=t.dir, timeout=60).ok()

    return c, run


def test_the_help_brings_a_topic_and_its_groups_back(t):
    c, run = secured(t)
    c.cli("topic", "create", "orders", "--partitions", 2).ok()
    for key in "abcde":
        c.cli("topic", "produce", "orders", key, "v").ok()
    c.cli("group", "seek", "billing", "--topic", "orders", "--to", "end").ok()

    def view():
        return consume(c, "orders"), c.cli("group", "describe", "billing").ok().json

    before = view()
    c.cli("backup", f"{t.dir}/replog.backup").ok()
    c.cli("topic", "delete", "orders").ok()
    text = t.run(t.replog, "topic", "copy", "--help").ok().out.decode()
    (block,) = re.findall(r"\n\n((?:    \S.*\n)+)", text)
    check(b"offsets of 1 groups" in run(textwrap.dedent(block)).out, "the result")
    equal(view(), before, "the topic and its group")


def test_the_manual_brings_a_log_back(t):
    c, run = secured(t)
    c.cli("log", "create", "orders", "--retain-ms", "7d").ok()
    c.cli("--log", "orders", "append", "k", "v").ok()
    c.cli("backup", f"{t.dir}/replog.backup").ok()
    c.cli("log", "delete", "orders").ok()
    (block,) = commands_of(BACKUPS, "Get back a single log")
    (hold,) = commands_of(BACKUPS, "Continue a copy")
    run(block.replace("replog log copy", hold + "replog log copy"))
    equal([r["value"] for r in c.read("--log", "orders")], ["v"], "the log")
