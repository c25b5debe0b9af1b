"""Tests the members of Kafka's groups that have joined under a release."""

from harness import Test, equal
from kafka_clusters import connect, restart_with_port, restore_in_place
from kafka_consumers import Consumer, settle
from kafka_groups import UNKNOWN_MEMBER, Group
from versions import Version, current, for_releases, install


@for_releases(min_level=10)
def only_a_restore_removes_the_members_of(t: Test, old: Version) -> None:
    c, backup = old.cluster(1), f"{t.dir}/backup"
    members = [Group(restart_with_port(c).create("a"), "old", "static").enter()]
    equal(members[0].commit("a", {0: 3}), [0], "the commit")
    old.client_of(c).cli("backup", backup).ok()
    for i, version in enumerate((current(t), old, current(t))):
        install(c[1], version)
        for g in members:
            g.k = connect(c)
            equal(g.heartbeat(), 0, f"the heartbeat in the group {g.name}")
        members.append(Group(connect(c), f"g{i}").enter())
    g = members[0]
    g.k = restore_in_place(c, backup)
    equal((g.heartbeat(), g.offsets()), (UNKNOWN_MEMBER, {"a": 3}), "the restored group")


@for_releases(min_level=10)
def a_group_of_kip_848_is_read_by_the_commands_of(t: Test, old: Version) -> None:
    c, backup = old.cluster(1), f"{t.dir}/backup"
    equal(Group(restart_with_port(c).create("a"), "g").commit("a", {0: 3}), [0], "the commit")
    install(c[1], current(t))
    equal(settle(x := Consumer(connect(c), "g", "x", "a")), [1], "the first member")
    cli = old.client_of(c).cli
    equal(([g["name"] for g in cli("group", "list").ok().json],
           cli("group", "show", "g").ok().json[-1]["offset"]), (["g"], 3), "the group")
    cli("backup", backup).ok()
    x.k = restore_in_place(c, backup)
    equal((x.send(), Group(x.k, "g").offsets()), (UNKNOWN_MEMBER, {"a": 3}), "the restored group")
