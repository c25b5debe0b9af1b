"""Tests the members of Kafka's groups that have joined under a release."""

from harness import Test, check, equal
from kafka_clusters import connect, restore_in_place
from kafka_consumers import Consumer, settle
from kafka_groups import NO_GROUP, OTHER_PROTOCOL, UNKNOWN_MEMBER, Group, assignment
from versions import Version, for_releases, upgrade_all


@for_releases(min_level=10)
def only_a_restore_removes_the_members_of(t: Test, old: Version) -> None:
    c, backup = old.cluster(1, kafka=True), f"{t.dir}/backup"
    g = Group(connect(c).create("a"), "old", "static").enter()
    equal(g.commit("a", {0: 3}), [0], "the commit")
    old.client_of(c).cli("backup", backup).ok()
    upgrade_all(c)
    g.k = connect(c)
    equal(g.heartbeat(), 0, "the heartbeat")
    g.k = restore_in_place(c, backup)
    equal((g.heartbeat(), g.offsets()), (UNKNOWN_MEMBER, {"a": 3}), "the restored group")


@for_releases(min_level=10)
def a_member_of_kip_848_takes_over_a_group_of(t: Test, old: Version) -> None:
    c = old.cluster(1, kafka=True)
    equal(Group(connect(c).create("a"), "g").commit("a", {0: 3}), [0], "the commit")
    upgrade_all(c)
    equal(settle(Consumer(k := connect(c), "g", "x", "a")), [1], "the first member")
    equal(Group(k, "g").offsets(), {"a": 3}, "the offsets")


@for_releases(min_level=16, max_level=16)
def protocols_mix_only_after_the_upgrade_of(t: Test, old: Version) -> None:
    c = old.cluster(1, kafka=True)
    g, x = Group(k := connect(c).create("a"), "g"), Consumer(k, "h", "x", "a")
    equal((g.join()[0], g.sync({g.id: assignment(a=[0])})[0], x.join()), (0, 0, 0), "the groups")
    upgrade_all(c)
    g.k = k = connect(c)
    y = Consumer(k, "g", "y", "a")
    equal((y.join(), Group(k, "h").join()[0]), (NO_GROUP, OTHER_PROTOCOL), "before the upgrade")
    check("replog upgrade" in y.reply.error_message, "the advice is missing")
    c.cli("upgrade").ok()
    equal((y.join(), y.owned(), Group(k, "h").join()[0], g.commit("a", {0: 3})), (0, set(), 0, [0]),
          "afterwards")
    equal([row["state"] for row in old.client_of(c).cli("group", "list").ok().json],
          ["Reconciling"] * 2, "the groups for the command line of the release")
