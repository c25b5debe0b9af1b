"""Tests when the members of Kafka's groups must join again, and what others see of them."""

import json
import os
import time

import pytest

import kafka_groups as groups
import kafka_wire as wire
from harness import becomes, check, equal, wait
from http_port import fetch
from kafka_clusters import add_port, connect, kafka_cluster, restore_in_place
from kafka_groups import UNKNOWN_MEMBER, Group, assignment, subscription
from kafka_wire import batch, numbered, pack
from operations import change, join, restored
from small_disks import SMALL, fill, small_disk
from test_kafka_access import TOKEN, Shop


def stays_stable(*members):
    """The leader compares the groups with the topics once a second."""
    time.sleep(1.3)
    equal([g.heartbeat() for g in members], [0] * len(members), "the heartbeats")


@pytest.mark.parametrize("way", ["restore", "recover"])
def test_a_new_cluster_takes_no_position_from_an_old_member(t, way):
    c = kafka_cluster(t)
    g = Group(connect(c).create("a"), "g", "static").enter()
    equal(g.commit("a", {0: 3}), [0], "the commit")
    c.cli("backup", backup := f"{t.dir}/backup").ok()
    later = Group(g.k, "later").enter()
    if way == "restore":
        restore_in_place(c, backup)
    else:
        c.stop()
        t.run(t.replog, "recover", c[1].dir).ok()
        c.start().ready()
    k = g.k = later.k = connect(c)
    equal([*Group(k, "g").commit("a", {0: 9}), g.heartbeat(), *g.commit("a", {0: 9}),
           later.heartbeat(), *Group(k, "later").commit("a", {0: 9})], [UNKNOWN_MEMBER] * 5,
          "old members, also as outsiders")
    equal((g.join()[0], g.sync(), g.commit("a", {0: 9}), g.join()[0], g.describe()),
          (0, (0, assignment()), [UNKNOWN_MEMBER], UNKNOWN_MEMBER, (0, "Empty", {})),
          "an old member that joins at once")
    new = Group(k, "g", "static").enter()
    c.stop()
    new.k = connect(c.start())
    equal((new.heartbeat(), new.offsets(), new.leave(), Group(new.k, "g").commit("a", {0: 1})),
          (0, {"a": 3}, 0, [0]), "a new member after a restart")


def test_a_later_leader_knows_of_the_restore(t):
    c = kafka_cluster(t)
    g = Group(connect(c).create("a"), "g").enter()
    g.k.write("a", numbered(1), producer=(7, 0, 0))
    c.cli("backup", backup := f"{t.dir}/backup").ok()
    c = restored(t, backup, "first")[0]  # has no port, and so stores nothing about groups
    join(c, second := t.node(2, "second"))
    second.stop()
    add_port(second).start()
    change(c, "add", "2", "--wait")
    change(c, "lead", "2")
    g.k = connect(c)
    equal([g.k.produce("a", batch(numbered(1), producer=(7, 0, n)))[0] for n in (5, 5, 9, 9)],
          [wire.REPEAT_OLDEST, 0, wire.GAP, wire.GAP], "the batches of an old producer")
    equal((g.heartbeat(), g.describe()), (UNKNOWN_MEMBER, (0, "Empty", {})), "an old member")


def test_groups_use_the_reserve_up_to_a_limit(t):
    c = t.cluster(1, SMALL, start=False)
    small_disk(disk := os.path.join(t.dir, "disk"), 240)
    add_port(c[1]).dir = os.path.join(disk, "data")
    c.start().ready()
    other = Group(connect(c).create("a"), "other")
    equal(other.commit("a", {0: 7}), [0], "the first commit")

    def is_full():
        os.rename(fill(disk, 2), os.path.join(disk, f"ballast{len(os.listdir(disk))}"))
        return c.cli("--log", "a", "consumer", "create", f"c{len(os.listdir(disk))}",
                     call_ms=500).rc != 0

    wait(is_full, 30, "less than half of the reserve")
    g = Group(connect(c), "g").enter()
    equal((g.commit("a", {0: 1}), g.offsets()), ([0], {"a": 1}), "a commit")
    wait(lambda: is_full() and Group(g.k, f"large{time.monotonic()}").join(bytes(300_000))[0]
         == groups.UNAVAILABLE, 30, "the refusal of a large group")
    equal((other.offsets(), other.describe()[1], g.heartbeat(), "other" in groups.listed(g.k)),
          ({"a": 7}, "Empty", 0, True), "reads while that group waits")


def start_static(k, name, topics, **partitions):
    g = Group(k, name, "one")
    equal((g.join(subscription(*topics))[0], g.sync({g.id: assignment(**partitions)})[0]), (0, 0),
          "joining")
    return g


def test_a_static_member_resumes_unless_a_partition_would_stay_unread(t):
    k = connect(kafka_cluster(t)).create("a").create("b").create("c")
    for topics in ("ab", "ba", "abx"):
        equal((g := start_static(k, "g", topics, a=[0], b=[0])).generation, 1, "the generation")
    stays_stable(g)
    (g := Group(k, "g", "one")).join(subscription(*"abc"))
    g.await_rebalance()


def test_the_coordinator_watches_the_topics_for_a_resumed_leader(t):
    k = connect(c := kafka_cluster(t)).create("a").create("b")
    for _ in range(2):
        grows, appears = start_static(k, "g", "a", a=[0]), start_static(k, "h", "bc", b=[0])
    watches = start_static(k, "watches", "a", a=[0])
    equal(k.grow("a", 2), 0, "growing")
    grows.await_rebalance()
    equal((watches.heartbeat(), appears.heartbeat()), (0, 0), "the other groups")
    c.stop()
    appears.k = connect(c.start())
    equal(appears.heartbeat(), 0, "a group after the restart")
    appears.k.create("c")
    appears.await_rebalance()


def test_the_lag_includes_assigned_partitions_without_a_commit(t):
    k = connect(c := kafka_cluster(t, http=True)).create("a", 4)
    for p in range(4):
        equal(k.produce("a", batch(numbered(10)), p), (0, 0), "a batch")
    g = start_static(k, "g", "a", a=[2, 1, 0, 1, -1, 9], absent=[0], **{"a#3": [0]})
    equal((g.commit("a", {0: 9, 2: -1}), k.cut("a", 4, 1)), ([0, 0], (0, 4)), "the preparations")
    equal([(p["log"], p["offset"], p["lag"]) for p in c.cli("group", "show", "g").ok().json[1:]],
          [("a", 9, 1), ("a#2", -1, 10), ("a#1", -1, 6)], "the partitions")
    equal(c.cli("group", "list").ok().json[0]["lag"], 17, "the lag")
    becomes(lambda: json.loads(fetch(c[1], "/status.json")).get("kafka_groups", {}).get("lag"), 17,
            20, "the lag in status.json")
    equal((g.leave(), c.cli("group", "list").ok().json[0]["lag"]), (0, 1), "without members")


def test_others_receive_the_texts_of_a_member_as_utf8(t):
    k = connect(kafka_cluster(t)).create("a")
    odd, shown = "gr\udcfcn", "gr\ufffdn"
    k.client, g = odd + "\xe4" * 200, Group(k, odd, odd)
    _, error, g.generation, _, _, g.id, members = k.send(groups.JOIN, 5, pack(
        "siisss[sy]", odd, 60000, 60000, "", odd, odd, [(odd, b"")])).receive("ihisss[ssy]")
    equal((error, members[0][1], g.sync()[0], g.commit("a", {0: 1}, odd), g.fetch()),
          (0, shown, 0, [0], (0, {"a": (1, shown, 0)})), "the instance and the metadata")
    (found,) = k.send(groups.DESCRIBE, 4, pack("[s]b", [odd], 0)).receive("i[hssss[ssssyy]i]")[1]
    equal((*found[3:5], *found[5][0][1:3]), (shown, shown, shown, shown + "\xe4" * 124),
          "the description")
    equal(Group(k, "\udcff" * 255).commit("a", {0: 1}, "\xe4" * 4096), [0], "the longest texts")
    equal(k.send(groups.LIST, 2).receive("ih[ss]")[2], [(shown, shown), ("\ufffd" * 85, "")],
          "the list")


def test_a_waiting_member_is_removed_when_its_token_is_revoked(t):
    shop = Shop(t, bob="read g")
    first, bob = Group(shop.admin, "g").enter(), Group(shop.connect(), "g")
    equal(bob.k.log_in(TOKEN), 0, "the login")
    bob.send_join()
    first.await_rebalance()
    shop.reload("another token", bob="read g")
    equal((first.leave(), bob.joined(), first.describe()),
          (0, (groups.GROUP_DENIED, "", {}), (0, "Empty", {})), "the group")


def test_the_log_explains_each_refusal(t):
    k = connect(c := kafka_cluster(t)).create("a")
    for request, text in (
            (lambda: Group(k, "g").commit("a", {0: 1}, "n" * 4097), "4096 characters"),
            (Group(k, "g", "i" * 256).join, "group.instance.id"),
            (Group(k, "g" * 256).join, "the name of a group"),
            (lambda: Group(k, "g").join(protocol=""), "assignors"),
            (lambda: Group(k, "g").join(bytes(1 << 20)), "2048 members")):
        check(request()[0] != 0, f"the refusal for {text}")
        wait(lambda text=text: text in c[1].log(), 10, f"the line about {text}")
