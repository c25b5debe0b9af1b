"""Tests the members of Kafka's groups that have joined under a release."""

from harness import Test, equal
from kafka_clusters import connect, restore_in_place
from kafka_consumers import Consumer, settle
from kafka_groups import UNKNOWN_MEMBER, Group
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
