"""Tests what stops replog-import, and that `plan` foretells it. Another replog is the source."""

import json
import os
import re

import pytest

from harness import Cluster, Test, check, equal
from importing import Import, findings, refusals
from kafka_clusters import LOGINS, add_port, bootstrap, connect, kafka_cluster
from kafka_groups import Group, subscription
from kafka_wire import Record, numbered
from user_sites import Site, token_of

GZIP = 1


def begin(t: Test, *topics: str, extra: tuple[str, ...] = (),
          target: Cluster | None = None) -> tuple[Cluster, Import]:
    old = kafka_cluster(t, 1, [*LOGINS, *extra], name="source")
    for topic in topics:
        connect(old).create(topic).write(topic, numbered(3))
    return old, Import(t, None, target or kafka_cluster(t, 1, LOGINS), "--bootstrap-server",
                       bootstrap(old))


def acl(c: Cluster, *rules: str) -> None:
    for rule in rules:
        c.cli("acl", "add", *rule.split()).ok()


def may_read(c: Cluster, user: str, kind: str, name: str) -> bool:
    return bool(c.cli("acl", "check", user, "read", kind, name).rc == 0)


def test_a_setting_for_one_topic_reaches_no_other(t: Test) -> None:
    old, imp = begin(t, "ledger")
    k = connect(old).create("lines", retention_bytes=1 << 20)
    k.write("lines", numbered(9, size=100_000))
    check("--config lines:retention.bytes=SIZE"
          in findings(imp.call("plan").fails(), "refused")["lines"], "the advice of the plan")
    for setting in ("retention.bytes=4M", "retention.ms=1h", "cleanup.policy=compact"):
        check("could drop its records" in refusals(imp, "--config", setting)["ledger"], setting)
    equal(list(refusals(imp, "--config", "line:retention.bytes=4M", "--topics", "ledger")),
          ["line"], "a wrong name")
    lower = refusals(imp, "--config", "lines:retention.bytes=500K")
    check("drop records at once" in lower["lines"], "the check of a given limit")
    imp.call("finish", "--config", "lines:retention.bytes=4M", "--config", "retention.ms=30d",
             "--config", "lines:retention.ms=1d").ok()
    got = [connect(imp.c).settings(topic)[1] for topic in ("lines", "ledger")]
    equal([(s.get("retention.bytes"), s["retention.ms"]) for s in got],
          [(str(4 << 20), "86400000"), (None, "2592000000")], "the limits")


def test_a_deny_precedes_the_records_or_stops_its_topic(t: Test) -> None:
    old, imp = begin(t, "shop.cards", "shop.notes")
    Group(connect(old), "billing").commit("shop.cards", {0: 1})
    acl(old, "bob --topic shop.cards --operation read --deny",
        "* --topic shop.c* --operation write --deny", "bob --group billing --operation read --deny",
        "bob --topic shop.n* --operation read --deny")
    acl(imp.c, "bob --topic shop.* --group * --operation read")
    imp.c.cli("topic", "create", "shop.news").ok()
    wide = "DENY User:bob READ on TOPIC shop.n*"
    equal(len(refusals(imp, "--acls", "none")), 4, "the DENYs that --acls none would drop")
    equal(list(refusals(imp)), [wide], "the DENY that also covers a topic of replog")
    equal(imp.start().await_copied(3).stop(), 1, "the status of `run`")
    equal([may_read(imp.c, "bob", "topic", name) for name in ("shop.cards", "shop.news")],
          [False, True], "bob's rights during the copy")
    equal(imp.c.cli("log", "list", "shop.notes").ok().json, [], "the copy without its DENY")
    check(wide in findings(imp.call("plan", "--without", f"acl:{wide}").ok(), "omitted"), "by name")
    imp.call("finish", "--acls", "all").ok()
    equal([may_read(imp.c, "bob", "topic", "shop.notes"),
           may_read(imp.c, "bob", "group", "billing")],
          [False, False], "bob's rights after the move")
    equal(len(imp.c.cli("acl", "list", "--deny").ok().json), 4, "the DENYs")


@pytest.mark.long
def test_users_get_their_passwords_before_the_downtime(t: Test) -> None:
    old, imp = begin(t, "orders")
    acl(old, "ann --topic orders --operation read", "bob --topic orders --operation read")
    imp.c.cli("user", "set", "bob", stdin=b"another caller's").ok()
    equal(imp.start().await_copied(3).stop(), 0, "the status of `run`")
    equal([row["subject"] for row in imp.said("password")], ["ann"], "the new users")
    imp.c.cli("user", "set", "ann", stdin=b"the same as in Kafka").ok()
    equal(findings(imp.call("finish").ok(), "password"), {}, "the missing passwords")
    equal([may_read(imp.c, user, "topic", "orders") for user in ("ann", "bob")], [True, False],
          "the rights")


def test_missing_and_omitted_topics_are_named(t: Test) -> None:
    _, imp = begin(t, "shop.orders", "shop.tmp", "other", "__own")
    selected = ("--topics", r"shop\.(orders|payments|tmp)|logs-.*")
    equal(sorted(refusals(imp, *selected)), ["logs-.*", "shop.payments"], "the missing topics")
    plan = imp.call("plan", *selected, "--without", "topic:shop.payments", "--without",
                    "topic:logs-.*", "--without", "topic:shop.t*").ok()
    equal(list(findings(plan, "topic")), ["shop.orders"], "the planned topics")
    equal(sorted(findings(plan, "omitted")),
          ["__own", "logs-.*", "other", "shop.payments", "shop.tmp"], "the omitted topics")
    equal(list(findings(imp.call("plan").ok(), "omitted")), ["__own"], "those of the default")
    for value in ("orders", "topic:", "group:*", "topics:a"):
        equal(imp.call("plan", "--without", value).rc, 2, f"the status for --without {value}")


@pytest.mark.long
def test_groups_that_cannot_move_are_foretold(t: Test) -> None:
    old, imp = begin(t, "a", "b")
    imp.options += ["--topics", "a"]
    for name, topic in (("reader", "a"), ("elsewhere", "b")):  # neither has a position
        member = Group(connect(old), name)
        equal((member.join(subscription(topic))[0], member.sync({member.id: b""})[0]), (0, 0), name)
    note = "v1\0" + "state " * 300
    equal(Group(connect(old), "moved").commit("a", {0: 2}, note), [0], "the commit")
    earlier = Group(connect(imp.c), "moved").enter()
    equal(sorted(findings(imp.call("plan").ok(), "running")), ["moved", "reader"], "the plan")
    refused = findings(imp.call("finish").fails(), "refused")
    equal({name: re.findall(r"members in (\w+)", text) for name, text in refused.items()},
          {"reader": ["Kafka"], "moved": ["replog"]}, "the running groups")
    earlier.leave()
    imp.call("finish", "--without", "group:reader").ok()
    equal(Group(connect(imp.c), "moved").fetch(), (0, {"a": (2, note, 0)}), "the position")


@pytest.mark.long
def test_the_members_need_a_port_and_get_advice_on_their_defaults(t: Test) -> None:
    defaults = "num.partitions=6, offsets.retention.minutes=30m, retention.ms=-1"
    _, imp = begin(t, "a", extra=("--topic-defaults", defaults), target=t.cluster(1))
    check("kafka_listen" in refusals(imp)["kafka-port"], "the missing port")
    (advice,) = findings(imp.call("plan", "--without", "kafka-port").ok(), "defaults").values()
    equal(advice, f"topic_defaults = {defaults}\n", "the advice")
    imp.c.stop()
    add_port(imp.c[1]).extra += ["--topic-defaults", defaults]
    imp.c.start().ready()
    plan = imp.call("plan").ok()
    check("topic_defaults" not in json.dumps(plan.json), f"the plan: {plan}")


@pytest.mark.long
def test_the_plan_estimates_each_partition_with_its_compression(t: Test) -> None:
    old, imp = begin(t)
    k = connect(old).create("lines", 2, retention_bytes=600_000)
    k.write("lines", numbered(100))
    for offset in range(72):
        k.write("lines", [Record(None, b"x" * 10_000, offset=offset, partition=1)], codec=GZIP)
    imp.call("plan").ok()
    refused = refusals(imp, "--config", "lines:compression.type=uncompressed")
    check("partition 1: it takes" in refused["lines"], f"the refusal: {refused}")


@pytest.mark.long
def test_the_plan_fails_for_a_caller_that_could_not_finish(t: Test) -> None:
    site = Site(t).start()
    site.add("viewer", "--operation describe --operation describe-configs --topic * --cluster")
    _, imp = begin(t, "a", target=site.c)
    imp.call("plan").ok()
    site.c.cli_options = site.keys.options(None)
    imp.env = os.environ | {"REPLOG_TOKEN": token_of("viewer")}
    for verb in ("plan", "finish"):
        imp.call(verb).fails("PERMISSION_DENIED")
