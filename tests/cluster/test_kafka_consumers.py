"""Tests the groups of KIP-848, and the flexible requests of classic groups, on the wire."""

import json

import pytest

import kafka_consumers as consumers
import kafka_groups as groups
from harness import becomes, check, equal
from http_port import fetch
from kafka_clusters import connect, kafka_cluster, restore_in_place
from kafka_consumers import FENCED_EPOCH, STALE_EPOCH, Consumer, described, settle
from kafka_groups import UNKNOWN_MEMBER, Group, assignment
from kafka_messages import call
from kafka_wire import DENIED, numbered
from operations import change
from test_kafka_access import TOKEN, Shop, is_closed

UNSUPPORTED_VERSION, INVALID_REQUEST = 35, 42


def listed(k, **filters):
    return {g.group_id: (g.group_type, g.group_state)
            for g in call(k, "ListGroups", 5, **filters).groups}


def topics_of(member):
    settle(member)
    (m,) = described(member.k, member.group).members
    return [t.topic_name for t in m.assignment.topic_partitions]


def test_a_partition_moves_after_its_owner_has_given_it_up(t):
    k = connect(c := kafka_cluster(t)).create("a", 4)
    x, y = (Consumer(k, "g", name, "a") for name in "xy")
    equal(settle(x), [4], "the first member")
    first = x.epoch
    equal((y.join(), x.beat(), y.beat(), x.epoch, len(x.owned()), y.owned(), x.commit("a", 3, 1)),
          (0, 0, 0, first, 2, set(), 0), "before the confirmation")
    equal((x.send(), settle(x, y)), (0, [2, 2]), "after a lost reply")
    equal([x.commit("a", 0, 1, first), x.commit("a", 3, 2, first), x.commit("a", 0, 2, x.epoch + 1),
           x.send(member_epoch=x.epoch + 1), *Group(k, "g").commit("a", {0: 2})],
          [0, STALE_EPOCH, STALE_EPOCH, FENCED_EPOCH, UNKNOWN_MEMBER], "other epochs")
    asked = [{"group_id": "g", "member_id": name, "member_epoch": epoch}
             for name, epoch in (("x", x.epoch), ("x", first), ("z", first), (None, -1))]
    equal([(g.error_code, len(g.topics)) for g in call(k, "OffsetFetch", 9, groups=asked).groups],
          [(0, 1), (STALE_EPOCH, 0), (UNKNOWN_MEMBER, 0), (0, 1)], "OffsetFetch")
    before = c.cli("--log", "#kafka", "scan").ok().out
    equal((settle(x, y), x.reply.assignment, c.cli("--log", "#kafka", "scan").ok().out),
          ([2, 2], None, before), "unchanged heartbeats")
    equal((x.send(member_epoch=-1), x.send(), settle(y)), (0, UNKNOWN_MEMBER, [4]), "leaving")
    equal((x.join(), y.beat(rebalance_timeout_ms=100)), (0, 0), "the next revocation")
    becomes(lambda: y.send(topic_partitions=None), UNKNOWN_MEMBER, 10, "a member that is late")
    equal(settle(x), [4], "the remaining member")


def test_members_follow_their_topics(t):
    k = connect(kafka_cluster(t))
    x, y = (Consumer(k, "g", name, "ab", server_assignor="range") for name in "xy")
    equal(settle(x, y), [0, 0], "without topics")
    k.create("a", 3).create("b", 3)
    equal((settle(x, y), k.grow("a", 6), settle(x, y)), ([4, 2], 0, [5, 4]), "ranges")
    equal((k.delete("b"), settle(x, y)), (0, [3, 3]), "without b")
    old = x.owned()
    equal((k.delete("a"), k.try_create("a", 2)[0], x.beat(), x.beat(), x.beat(), x.owned()),
          (0, 0, 0, 0, 0, set()), "while y has a part of the earlier topic")
    equal((settle(x, y), x.owned() & old), ([1, 1], set()), "the new topic")


def test_a_static_member_keeps_its_partitions_for_its_successor(t):
    k = connect(kafka_cluster(t)).create("a", 4)
    old, new, other = (Consumer(k, "g", name, "a", i) for name, i in zip("xzy", "iij"))
    settle(old, other)
    equal((new.join(), old.send(member_epoch=-2), other.beat(), len(other.owned()), new.join()),
          (consumers.UNRELEASED_INSTANCE, 0, 0, 2, 0), "the restart")
    equal((new.epoch, new.owned(), old.send()), (old.epoch, old.owned(), groups.FENCED_INSTANCE),
          "the successor")
    (left,) = call(k, "LeaveGroup", 5, group_id="g", members=[{"group_instance_id": "i"}]).members
    equal((left.error_code, settle(other)), (0, [4]), "after a tool has removed it")


def test_bad_heartbeats_are_explained_and_leave_no_group(t):
    k = connect(kafka_cluster(t)).create("a" * 100)
    for error, fields in (
            (INVALID_REQUEST, {"member_id": "x" * 256}), (INVALID_REQUEST, {"member_epoch": -2}),
            (INVALID_REQUEST, {"topic_partitions": None}),
            (consumers.UNSUPPORTED_ASSIGNOR, {"server_assignor": "sticky"}),
            (groups.GROUP_FULL, {"subscribed_topic_names": [str(i) for i in range(4097)]}),
            (groups.GROUP_FULL, {"subscribed_topic_names": [f"{i:0100}" for i in range(2000)]}),
            *((consumers.INVALID_PATTERN, {"subscribed_topic_regex": pattern})
              for pattern in ("(", "(?=a).*", "a++", "(((a|b){99}){99}){99}",
                              "[^" + r"\p{Lu}" * 1000 + "]"))):
        x = Consumer(k, "g", "x", **fields)
        equal((x.join(), bool(x.reply.error_message), listed(k)), (error, True, {}), [*fields][0])


def test_a_member_gets_only_the_topics_that_it_may_read(t):
    shop = Shop(t, ann="read g, read a1, read a3, read a1x")
    shop.admin.create("a1").create("a2").create("a1x")
    k = shop.connect("ann")
    equal([Consumer(k, "h", "x").join(), described(k, "h").error_code,
           Consumer(k, "g", "x", ["a1", "a2"]).join()], [groups.GROUP_DENIED] * 2 + [DENIED],
          "the refusals")
    equal(topics_of(x := Consumer(k, "g", "x", subscribed_topic_regex=r"a\d")), ["a1"], "matches")
    shop.admin.create("a3")
    equal(topics_of(x), ["a1", "a3"], "with a new topic")
    shop.reload(TOKEN, ann="read g, read a2")
    equal((described(k, "g").error_code, topics_of(x)), (DENIED, ["a2"]), "with other rights")
    equal((x.beat(subscribed_topic_regex=""), topics_of(x)), (0, []), "without the pattern")
    equal([described(client, "g", include_authorized_operations=1).authorized_operations >> 6 & 1
           for client in (k, shop.admin)], [0, 1], "the right to delete")


def test_an_empty_group_takes_either_protocol(t):
    k = connect(c := kafka_cluster(t)).create("a")
    g, x = Group(k, "g").enter(), Consumer(k, "g", "x", "a")
    equal((g.commit("a", {0: 5}), described(k, "g").error_code), ([0], groups.NO_GROUP),
          "a classic group")
    equal((g.leave(), settle(x), g.offsets(), listed(k)),
          (0, [1], {"a": 5}, {"g": ("consumer", "Stable")}), "its successor")
    equal((x.send(member_epoch=-1), Group(k, "g").enter().offsets()), (0, {"a": 5}), "the way back")
    c.stop()
    equal(listed(connect(c.start())), {"g": ("classic", "Stable")}, "after a restart")


def test_tools_and_figures_know_the_members(t):
    k = connect(c := kafka_cluster(t, http=True)).create("a", 2)
    k.write("a", numbered(10))
    x, y, z = (Consumer(k, group, name, "a") for group, name in zip(("g", "gg", "gg"), "xyz"))
    equal([x.join(), y.join(), z.join(), x.commit("a", 0, 4), *Group(k, "f").commit("a", {0: 9})],
          [0] * 5, "the preparations")
    equal([[*g.values()][:4] for g in c.cli("group", "list").ok().json],
          [["f", "Empty", 0, 1], ["g", "Stable", 1, 6], ["gg", "Reconciling", 2, 10]], "the list")
    equal([line.get("member", line.get("lag")) for line in c.cli("group", "show", "g").ok().json],
          ["x", 6, 0], "one group")
    equal([[*listed(k, states_filter=["EMPTY", "stable"])], [*listed(k, types_filter=["Consumer"])],
           [*listed(k, types_filter=["share"])]], [["f", "g"], ["g", "gg"], []], "the filters")
    becomes(lambda: [json.loads(fetch(c[1], "/status.json")).get("kafka_groups", {}).get(name)
                     for name in ("count", "members", "lag")], [3, 3, 17], 20, "status.json")
    g = Group(k, "g")
    equal((g.describe(), g.forget("a"), g.delete()),
          ((0, "Stable", {"x": assignment(a=[0, 1])}), (0, [groups.SUBSCRIBED]), groups.NOT_EMPTY),
          "the classic requests")
    equal((x.send(member_epoch=-1), g.forget("a"), g.delete()), (0, (0, [0]), 0), "when empty")
    c.stop()
    equal([*listed(connect(c.start()))], ["f", "gg"], "the groups after a restart")


def test_a_change_of_leader_rebalances_nobody(t):
    k = connect(c := kafka_cluster(t, 3)).create("a", 7)
    settle(x := Consumer(k, "g", "x", "a"), y := Consumer(k, "g", "y", subscribed_topic_regex="."))
    before = described(k, "g")
    change(c, "lead", str(c.others(c.leader())[0].id))
    equal(x.send(), groups.NOT_COORDINATOR, "the earlier leader")
    x.k = y.k = connect(c)
    equal((settle(x, y), described(x.k, "g")), ([4, 3], before), "the group")


@pytest.mark.parametrize("way", ["restore", "recover"])
def test_a_new_cluster_fences_the_old_members(t, way):
    k = connect(c := kafka_cluster(t)).create("a")
    equal((settle(x := Consumer(k, "g", "x", "a", "i")), x.commit("a", 0, 3)), ([1], 0), "before")
    c.cli("backup", backup := f"{t.dir}/backup").ok()
    settle(later := Consumer(k, "later", "y", "a"))
    if way == "restore":
        restore_in_place(c, backup)
    else:
        c.stop()
        t.run(t.replog, "recover", c[1].dir).ok()
        c.start().ready()
    k = x.k = later.k = connect(c)
    equal([x.send(), x.commit("a", 0, 9), *Group(k, "g").commit("a", {0: 9}), later.send(),
           later.commit("a", 0, 9)], [UNKNOWN_MEMBER] * 5, "old members, also as outsiders")
    equal((x.join(), len(x.owned()), Group(k, "g").offsets()), (0, 1, {"a": 3}), "joining again")


def test_a_resumed_classic_leader_skips_the_assignment(t):
    g = Group(k := connect(kafka_cluster(t)), "g", "i").enter()
    own = {"group_id": "g", "group_instance_id": "i", "protocol_type": "consumer"}
    r = call(k, "JoinGroup", 9, session_timeout_ms=groups.LONG_MS, protocols=[{"name": "range"}],
             **own)
    equal((r.skip_assignment, r.leader, len(r.members), r.generation_id, r.protocol_type),
          (1, r.member_id, 1, g.generation, "consumer"), "JoinGroup")
    replies = [call(k, "SyncGroup", 5, generation_id=g.generation, member_id=r.member_id,
                    protocol_name=name, **own) for name in ("other", "range")]
    equal([(s.error_code, s.protocol_name, s.assignment) for s in replies],
          [(groups.OTHER_PROTOCOL, None, b""), (0, "range", b"all")], "SyncGroup")


def test_the_limit_of_partitions_covers_all_groups_of_a_request(t):
    k = connect(kafka_cluster(t))
    group = {"group_id": "g", "topics": [{"name": "a", "partitions": [0] * 7000}]}
    check(is_closed(lambda: call(k, "OffsetFetch", 8, groups=[group] * 3)), "it was answered")
