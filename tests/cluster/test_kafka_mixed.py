"""Tests groups whose members change between the classic protocol and that of KIP-848."""

import pytest

import flows
import kafka_groups as groups
from harness import becomes, check, equal, wait
from kafka_clusters import connect, kafka_cluster, restore_in_place
from kafka_consumers import Consumer, described
from kafka_groups import (OLD_GENERATION, REBALANCING, UNKNOWN_MEMBER, Group, assignment,
                          subscription)
from kafka_messages import call
from kafka_transactions import Producer
from kafka_wire import DENIED, pack
from test_kafka_access import Shop
from test_kafka_consumers import listed
from test_kafka_running import hand_over, read_once, write

CLASSIC, CONSUMER = 0, 1  # types of members


def owning(*partitions):
    """Returns the subscription of a cooperative member."""
    return pack("h[s]y[s[i]]", 1, ["a"], None, [("a", partitions)])


def lead(k, instance=None, share=assignment(a=[0, 1]), **fields):
    g = Group(k, "g", instance)
    equal((g.join(**fields)[0], g.sync({g.id: share})), (0, (0, share)), "the classic member")
    return g


def rejoin(g, metadata=groups.SUBSCRIPTION):
    """Returns the assignment of a member that does not lead."""
    equal(g.join(metadata), (0, "", {}), "JoinGroup")
    error, share = g.sync()
    equal(error, 0, "SyncGroup")
    return share


def owned(x):
    equal(x.beat(), 0, "the heartbeat")
    return sorted(partition for _, partition in x.owned())


def test_a_cooperative_member_keeps_a_partition_until_it_gives_it_up(t):
    k = connect(c := kafka_cluster(t)).create("a", 2)
    g, x = lead(k), Consumer(k, "g", "x", "a")
    equal((owned(x), listed(k), g.heartbeat(), g.commit("a", {1: 5})),
          ([], {"g": ("consumer", "Reconciling")}, REBALANCING, [0]), "the upgrade")
    equal((rejoin(g, owning(0, 1)), owned(x), g.generation), (assignment(a=[0]), [], 1),
          "the revocation")
    c.stop()
    g.k = x.k = k = connect(c.start())
    equal((owned(x), g.heartbeat(), rejoin(g, owning(0)), owned(x), g.heartbeat()),
          ([], REBALANCING, assignment(a=[0]), [1], 0), "its end after a restart")
    equal(({m.member_id: m.member_type for m in described(k, "g").members}, g.describe()[1:]),
          ({g.id: CLASSIC, "x": CONSUMER},
           ("Stable", {g.id: assignment(a=[0]), "x": assignment(a=[1])})), "the descriptions")
    equal([[*row.values()][:3] for row in c.cli("group", "list").ok().json], [["g", "Stable", 2]],
          "`group list`")
    g.generation -= 1
    equal((g.commit("a", {0: 1}), g.commit("a", {1: 1}), g.heartbeat(), g.offsets()),
          ([0], [OLD_GENERATION], OLD_GENERATION, {"a": 1, "a#1": 5}), "the earlier generation")
    g.generation += 1
    equal((x.send(member_epoch=-1), listed(k), g.heartbeat(), g.commit("a", {0: 2})),
          (0, {"g": ("classic", "PreparingRebalance")}, REBALANCING, [0]), "the downgrade")
    equal(g.join(owning(0)), (0, g.id, {g.id: owning(0)}), "the new leader")


def test_an_upgrade_answers_the_requests_that_wait(t):
    """The first member still reads partition 1, which is in no assignment."""
    k = connect(c := kafka_cluster(t)).create("a", 3)
    g = lead(k, share=assignment(a=[0]), metadata=owning(0, 1))
    new = Group(connect(c), "g").send_join()
    g.await_rebalance()
    x = Consumer(k, "g", "x", "a")
    equal((owned(x), new.joined(), new.sync()[0]), ([2], (0, "", {}), 0), "the upgrade")
    equal((rejoin(new), new.heartbeat()), (assignment(), 0), "while the partition is read")
    equal((rejoin(g), new.heartbeat(), rejoin(new)),
          (assignment(a=[0]), REBALANCING, assignment(a=[1])), "afterwards")


def test_static_members_change_their_protocol_without_a_rebalance(t):
    k = connect(kafka_cluster(t)).create("a", 2)
    old, x = lead(k, "i"), Consumer(k, "g", "x", "a", "i")
    equal((owned(x), x.epoch, old.heartbeat()), ([0, 1], 1, groups.FENCED_INSTANCE), "the upgrade")
    g = Group(k, "g", "i")
    equal((x.send(member_epoch=-2), rejoin(g), g.generation, g.heartbeat(), listed(k)),
          (0, assignment(a=[0, 1]), 1, 0, {"g": ("classic", "Stable")}), "the downgrade")
    call(k, "CreatePartitions", 0, topics=[{"name": "a", "count": 3}], timeout_ms=10000)
    g.await_rebalance()


def test_a_classic_member_gets_new_partitions_while_the_others_are_silent(t):
    k = connect(kafka_cluster(t)).create("b")
    x, g = Consumer(k, "g", "x", "b"), Group(k, "g")
    equal((owned(x), rejoin(g), g.heartbeat()), ([0], assignment(), 0), "the missing topic")
    k.create("a")
    g.await_rebalance()
    equal(rejoin(g), assignment(a=[0]), "the new topic")
    equal(g.join(session_ms=1000)[0], 0, "a short session")
    becomes(lambda: [m.member_id for m in described(k, "g").members], ["x"], 10, "the members")


def test_a_transaction_commits_only_for_the_generation_of_a_classic_member(t):
    k = connect(kafka_cluster(t)).create("a", 2)
    g, p = lead(k), Producer(k, "t")
    equal((owned(Consumer(k, "g", "x", "a")), rejoin(g)), ([], assignment(a=[0])), "the group")
    equal(p.try_init(), 0, "InitProducerId")
    equal([p.try_offset("g", "a", 5, member_id=g.id, generation_id_or_member_epoch=n)
           for n in (g.generation + 1, g.generation)], [OLD_GENERATION, 0], "the commits")


def test_members_that_cannot_mix_are_refused(t):
    shop = Shop(t, ann="read g, read orders")
    k = shop.admin.create("a", 2)
    for share, protocol in (pack("h[s[i]]y", 0, [], b"tasks"), "stream"), (b"all", "range"):
        g, x = lead(k, share=share, protocol=protocol), Consumer(k, "g", "x", "a")
        equal((x.join(), g.heartbeat(), listed(k), g.leave()),
              (groups.NO_GROUP, 0, {"g": ("classic", "Stable")}, 0), f"the assignor {protocol}")
        check("assignor" in x.reply.error_message, "the reason is missing")
    equal((x.join(), Group(k, "g").join()[0]), (0, 0), "a mixed group")
    equal([Group(k, "g").join(**fields)[0] for fields in (
        {"protocol": "sticky"}, {"metadata": b"x"}, {"session_ms": 1})],
          [groups.OTHER_PROTOCOL] * 2 + [groups.INVALID_SESSION], "the refusals")
    impostor = Group(k, "g")
    impostor.id, impostor.generation = "x", x.epoch
    equal([impostor.heartbeat(), impostor.join()[0]], [UNKNOWN_MEMBER] * 2, "the id of the other")
    equal([Group(shop.connect("ann"), "g").join(subscription(topic))[0]
           for topic in ("a", "orders")], [DENIED, 0], "the rights to topics")


def test_a_restore_removes_both_kinds_of_members(t):
    k = connect(c := kafka_cluster(t)).create("a", 2)
    g, x = lead(k), Consumer(k, "g", "x", "a")
    equal((x.join(), g.commit("a", {0: 3})), (0, [0]), "the group")
    c.cli("backup", backup := f"{t.dir}/backup").ok()
    g.k = x.k = restore_in_place(c, backup)
    equal((g.heartbeat(), x.beat(), g.commit("a", {0: 9}), g.offsets()),
          (UNKNOWN_MEMBER, UNKNOWN_MEMBER, [UNKNOWN_MEMBER], {"a": 3}), "the restored group")


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.parametrize("kind, assignor, is_static", [
    ("librdkafka", "range", False), ("librdkafka", "cooperative-sticky", False),
    ("librdkafka", "range", True),
    ("Java", "org.apache.kafka.clients.consumer.CooperativeStickyAssignor", False)])
def test_a_rolling_restart_changes_the_protocol_in_both_directions(t, kind, assignor, is_static):
    def start(i, protocol):
        settings = {"partition_assignment_strategy": assignor} if protocol == "classic" else {}
        settings |= {"group_instance_id": f"i{i}"} if is_static else {}
        everyone.append(flows.Consumer(c, kind, len(everyone), "a", group_id="g",
                                       group_protocol=protocol, **settings))
        return everyone[-1]

    def read(group_type):
        wait(lambda: [len(m.update().owns) for m in running] == [2, 2]
             and listed(connect(c)) == {"g": (group_type, "Stable")}, flows.PATIENCE_S,
             f"even shares in a {group_type} group", 0.2)
        keys.update(write(connect(c), f"v{len(keys)}-", *[5] * 4))
        read_once(c, everyone, keys)

    connect(c := kafka_cluster(t, 3, calm=True)).create("a", 4)
    everyone, keys = [], set()
    running = [start(i, "classic") for i in range(2)]
    read("classic")
    for step, (protocol, group_type) in enumerate(
            [("consumer", "consumer")] * 2 + [("classic", "consumer"), ("classic", "classic")]):
        running[step % 2].close()
        running[step % 2] = start(step % 2, protocol)
        read(group_type)
        if step % 2 == 0:
            hand_over(c)
            read(group_type)
