"""Tests the grant for a topic with all its partitions."""

import kafka_groups as groups
from harness import Test, check, equal, wait
from kafka_groups import Group
from kafka_messages import call
from kafka_transactions import Producer
from kafka_wire import DENIED, batch, numbered
from test_kafka_access import TOKEN, Shop

TRANSACTIONAL_ID_DENIED = 53


def test_it_covers_all_partitions_on_both_ports_and_nothing_else(t: Test) -> None:
    shop = Shop(t, ann="admin topic orders, read readers")
    ann, data = shop.connect("ann"), batch(numbered(1))
    replog = (t.replog, "-e", shop.c.endpoints, "--json", *shop.keys.options("ann"))
    equal(ann.grow("orders", 3), 0, "a further partition")
    equal([ann.produce("orders", data, p) for p in range(3)], [(0, 0)] * 3, "the appends")
    equal(len(t.run(*replog, "--log", "orders#2", "read").ok().json), 1, "the records")
    for log in ("orders2", "orders#00", "orders#1x", "orders#x"):
        shop.c.cli("log", "create", log).ok()
        t.run(*replog, "--log", log, "read").fails(f'needs the grant "read {log}";')
    equal([log["name"] for log in t.run(*replog, "log", "list").ok().json],
          ["orders", "orders#1", "orders#2"], "the listed logs")
    equal(ann.topics(), {"orders": (0, 3)}, "the listed topics")
    t.run(*replog, "topic", "set", "orders", "--config", "retention.ms=86400000").ok()
    t.run(*replog, "topic", "create", "new").fails('"admin topic new"')
    equal(ann.try_create("new", 2), (DENIED, 'this needs the grant "admin topic new"'), "a refusal")

    for name in ("orders", "orders#1"):
        equal([Group(k, name).commit("orders", {0: 1}) for k in (shop.admin, ann)],
              [[0], [groups.GROUP_DENIED]], f"the commits of the group {name}")
    equal(Group(ann, "readers").commit("orders", {0: 1, 2: 1}), [0, 0], "a group with a grant")
    equal(groups.listed(ann), ["readers"], "the listed groups")
    equal(Producer(ann, "orders").try_init(), TRANSACTIONAL_ID_DENIED, "a transactional id")

    shop.reload(TOKEN, ann="read topic orders, admin topic readers, read readers")
    equal((ann.produce("orders", data, 2)[0], ann.fetch("orders", 0, 2).error), (DENIED, 0),
          "an open connection after the reload")
    t.run(*replog, "--log", "orders#2", "append", "k", "v").fails('or "append topic orders"')
    reply = call(ann, "DescribeGroups", 5, groups=["readers"], include_authorized_operations=1)
    equal([reply.groups[0].authorized_operations >> bit & 1 for bit in (3, 6)], [1, 0],
          "the rights to read and to delete the group")


def test_a_wrong_topic_fails_the_reload_and_the_start(t: Test) -> None:
    shop = Shop(t, ann="read topic orders")
    node = shop.c[1]
    shop.write(TOKEN, {"ann": "read topic orders*"})
    wait(lambda: "is no topic" in node.log(), 10, "the reason in the log")
    equal(shop.connect("ann").fetch("orders", 0, 1).error, 0, "a fetch under the old rules")
    node.stop()
    got = t.run(*node.argv())
    check(got.rc != 0 and "access.conf:4:" in got.text and "is no topic" in got.text, got)
