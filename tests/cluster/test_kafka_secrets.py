"""Tests that no reply shows a tenant a name for which it has no grant, and the advised grants."""

import re

import kafka_groups as groups
from harness import check, equal
from kafka_consumers import Consumer, described, settle
from kafka_groups import Group, assignment, subscription
from kafka_messages import call
from kafka_transactions import Producer
from kafka_wire import DENIED, pack
from stock_grpc import tls_channel
from test_kafka_access import TOKEN, Shop
from test_topic_admin import carrier

UNKNOWN_TOPIC_ID = 100
METADATA, DELETE_TOPICS, CONSUMER_GROUP_DESCRIBE = 3, 20, 69


def id_of(k, topic):
    return call(k, "Metadata", 12, topics=[{"name": topic}]).topics[0].topic_id


def carried(t, shop):
    """Returns a function with which ann sends a request through gRPC."""
    send = carrier(t, tls_channel(shop.keys, shop.c[1], "ann"))
    return lambda key, version, body: send(api_key=key, api_version=version, body=body)


def test_an_id_does_not_reveal_whether_its_topic_exists(t):
    shop = Shop(t, ann="read topic orders")
    k, send = shop.connect("ann"), carried(t, shop)
    secret = id_of(shop.admin.create("payroll"), "payroll")

    def ask(topic_id):
        topics = [{"topic_id": topic_id, "name": None}]
        return [call(k, "Metadata", 12, topics=topics).topics[0],
                call(k, "DeleteTopics", 6, topics=topics).responses[0],
                send(METADATA, 12, b"\2" + topic_id + bytes(5)),
                send(DELETE_TOPICS, 6, b"\2\0" + topic_id + bytes(6))]

    before = ask(secret)
    equal(shop.admin.delete("payroll"), 0, "the deletion")
    equal(before, ask(secret), "the replies while the topic exists, and afterwards")
    equal([reply.error_code for reply in before[:2]], [UNKNOWN_TOPIC_ID] * 2, "the errors")
    equal([(reply.name, reply.error_code) for reply in ask(id_of(k, "orders"))[:2]],
          [("orders", 0), ("orders", DENIED)], "a topic that ann may read")


def test_a_group_shows_only_the_topics_that_its_reader_may_read(t):
    shop = Shop(t, ann="read topic orders, read classic, read new, read idle")
    k, admin = shop.connect("ann"), shop.admin.create("payroll")
    settle(Consumer(admin, "new", "m", ["orders", "payroll"]))
    settle(Consumer(admin, "idle", "m", ["orders", "planned"]))
    both = pack("h[s[i]]y", 0, [("orders", [0, 1]), ("payroll", [0])], b"payroll")
    g = Group(admin, "classic")
    equal((g.join(subscription("orders", "payroll"))[0], g.sync({g.id: both})[0]), (0, 0), "a join")

    def view(client, group):
        (m,) = call(client, "DescribeGroups", 5, groups=[group]).groups[0].members
        return m.member_metadata, m.member_assignment

    for group in ("classic", "new", "idle"):
        equal(view(k, group), (subscription("orders"), assignment(orders=[0, 1])), group)
    equal(view(admin, "classic"), (subscription("orders", "payroll"), both), "for an administrator")
    for group, secret in (("new", b"payroll"), ("idle", b"planned")):
        equal(described(k, group).error_code, DENIED, f"ConsumerGroupDescribe of {group}")
        body = bytes([2, len(group) + 1]) + group.encode() + bytes(2)
        reply = carried(t, shop)(CONSUMER_GROUP_DESCRIBE, 1, body)
        check(group.encode() in reply.body and secret not in reply.SerializeToString(), str(reply))


def test_a_tenant_does_not_see_the_data_directory(t):
    shop = Shop(t, ann="read topic orders")
    found = [call(k, "DescribeLogDirs", 4, topics=None).results[0]
             for k in (shop.admin, shop.connect("ann"))]
    equal([(each.log_dir, len(each.topics)) for each in found],
          [(shop.c[1].dir, 1), ("/replog", 1)], "the paths")


def test_the_advised_grant_admits_any_group_and_transactional_id(t):
    names = ["Order Service", "b\u00fcro", "#a, b ;c*", "100%", "n" * 255, "\u00fc" * 127]
    shop = Shop(t, ann="read topic orders")
    ann, advised = shop.keys.options("ann"), []
    for name in names:
        refusal = t.run(t.replog, "-e", shop.c[1].address, *ann, "group", "describe", name)
        advised += re.findall(r'needs the grant "(read .*?)" for', refusal.fails("DENIED").text)
    shop.reload(TOKEN, ann=", ".join(["read topic orders", *advised, "append tx%201"]))
    k = shop.connect("ann")
    equal([Group(k, name).commit("orders", {0: 1})[0] for name in [*names, "Order Services"]],
          [0] * len(names) + [groups.GROUP_DENIED], "the commits")
    equal([not Producer(k, name).try_init() for name in ("tx 1", "tx%201")], [True, False],
          "the transactional ids")
