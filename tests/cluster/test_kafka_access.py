"""Tests TLS, tokens and grants on the port for Kafka's clients."""

import hashlib
import pathlib
import signal

import kafka_groups as groups
import kafka_wire as wire
from certificates import Certificates
from harness import check, equal, wait
from kafka_clusters import connect, consumed, kafka_cluster, kcat
from kafka_groups import Group
from kafka_messages import call
from kafka_transactions import Producer
from kafka_wire import DENIED, batch, numbered
from log_events import check_unlogged

TOKEN = "the-token-of-bob"


class Shop:
    """A member with TLS and the topic "orders". ann has a certificate, and bob has a token."""

    def __init__(self, t, **grants):
        self.keys, self.access = Certificates(t).for_cluster(), pathlib.Path(t.dir, "access.conf")
        self.keys.tls("client", "ann", "--role", "logs").ok()
        self.write(TOKEN, grants)
        self.c = kafka_cluster(t, 1, ["--access", str(self.access)], tls=self.keys)
        self.admin = self.connect("client").create("orders", 2)

    def write(self, token, grants):
        new = self.access.with_suffix(".new")
        new.write_text(f"[tokens]\nbob = logs {hashlib.sha256(token.encode()).hexdigest()}\n"
                       "[logs]\n" + "".join(f"{name} = {text}\n" for name, text in grants.items()))
        new.rename(self.access)

    def reload(self, token, **grants):
        before = self.c[1].log().count("access_rules_read")
        self.write(token, grants)
        wait(lambda: self.c[1].log().count("access_rules_read") > before, 10, "the new rules")

    def connect(self, name=None):
        context = self.keys.client_context(name)
        context.set_alpn_protocols([])
        return connect(self.c, context)


def is_closed(request):
    """Returns true if the member closes the connection, or TLS fails, instead of a reply."""
    try:
        request()
    except TimeoutError:
        raise
    except OSError:
        return True
    return False


def test_kcat_uses_a_certificate_or_a_token(t):
    shop = Shop(t, ann="append orders, append orders#*", bob="read orders, read orders#*")
    path = shop.keys.path

    def options(*settings):
        return [f"-X{text}" for text in (f"ssl.ca.location={path('ca.crt')}", *settings)]

    ann = options("security.protocol=SSL", f"ssl.certificate.location={path('ann.crt')}",
                  f"ssl.key.location={path('ann.key')}")
    bob = options("security.protocol=SASL_SSL", "sasl.mechanism=PLAIN", "sasl.username=any",
                  f"sasl.password={TOKEN}")
    kcat(shop.c, "-P", "-t", "orders", "-p", 1, *ann, stdin="tea\n").ok()
    kcat(shop.c, "-P", "-t", "orders", "-p", 0, *bob, stdin="milk\n").fails("authorization failed")
    equal(consumed(shop.c, "orders", *bob), "tea\n", "the records")
    check(TOKEN not in shop.c[1].log(), "the log has no token")


def test_a_plain_connection_to_a_member_with_tls_is_closed(t):
    c = kafka_cluster(t, tls=Certificates(t).for_cluster())
    check(b"127.0.0.1" not in connect(c).send(wire.METADATA, 0, bytes(4)).rest(), "no metadata")


def test_clients_follow_each_step_of_the_move_to_tls(t):
    shop = Shop(t, ann="append orders", bob="read orders")
    node, settings = shop.c[1], pathlib.Path(t.dir, "replogd.conf")
    node.stop()
    settings.write_text("[replogd]\ninsecure = on\n")
    node.extra = [*node.extra, "--config", str(settings)]
    node.start()
    ann, bob, data = shop.connect("ann"), shop.connect(), batch(numbered(1))
    equal((bob.log_in(TOKEN), bob.produce("orders", data), ann.produce("orders", data, 1)),
          (0, (DENIED, -1), (DENIED, -1)), "clients with credentials have only their own rights")
    wait(lambda: "Produce log=orders#1" in node.log(), 10, "the last refusal in the log")
    check_unlogged([node], "anonymous_call")
    plain, waiting = connect(shop.c), connect(shop.c)
    plain.write("orders", numbered(1, 0, 100_000))  # a first request may be large
    wait(lambda: "anonymous_call address=127.0.0.1:" in node.log(), 10, "the client in the log")
    equal(connect(shop.c).handshake("PLAIN"), (wire.NO_MECHANISM, []), "a token without TLS")
    waiting.create("other").send(wire.FETCH, 5, wire.fetch_body("orders", {0: 1}, 600_000))

    settings.write_text("[replogd]\n")
    node.signal(signal.SIGHUP)
    wait(lambda: "settings_reloaded" in node.log(), 10, "the reload")
    equal([is_closed(k.topics) for k in (plain, connect(shop.c), shop.connect())], [True] * 3,
          "old and new connections without credentials are closed")
    ann.write("orders", numbered(1, 1))
    equal(bob.read("orders", 1), numbered(1, 1), "the records of bob")
    is_closed(lambda: equal(waiting.fetched()[0].records, [], "the records for a waiting fetch"))
    wait(lambda: "needs a client certificate" in node.log(), 10, "the reason in the log")


def test_nothing_is_served_without_credentials(t):
    shop = Shop(t, bob="read orders")
    check(is_closed(shop.connect().topics), "a connection without credentials")
    shop.keys.add_expired()
    check(is_closed(lambda: shop.connect("expired").topics()), "an expired certificate")
    k = shop.connect()
    k.socket.sendall(wire.pack("i", 65537))
    equal(k.rest(), b"", "the reply to a large request without credentials")
    for mechanism in ("SCRAM-SHA-1", "GSSAPI", "OAUTHBEARER"):
        equal(shop.connect().handshake(mechanism),
              (wire.NO_MECHANISM, ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]), mechanism)
    for name, token in ((None, "wrong"), (None, ""), ("client", "wrong")):
        equal((k := shop.connect(name)).log_in(token), wire.WRONG_TOKEN, f"the token {token!r}")
        check(is_closed(k.topics), f"a request of {name} after the token {token!r}")
    equal(((k := shop.connect()).log_in(TOKEN), k.topics()), (0, {"orders": (0, 2)}), "the token")


def test_each_partition_needs_its_grant(t):
    shop = Shop(t, ann="append orders, read orders#*, admin own")
    shop.admin.create("secret")
    ann, data = shop.connect("ann"), batch(numbered(1))
    ann.send(wire.PRODUCE, 3, wire.produce_body("orders", {0: data, 1: data}))
    equal(ann.produced(), [(0, 0), (DENIED, -1)], "one request for both partitions")
    equal([ann.fetch("orders", 0, p).end for p in (0, 1)], [1, 0], "the ends")
    equal(ann.topics(), {"orders": (0, 2)}, "the listed topics")
    for topic in ("secret", "absent"):  # the answers do not reveal which one exists
        equal([ann.topics([topic], True)[topic], ann.produce(topic, data), ann.offset(topic),
               ann.fetch(topic)[::3], ann.settings(topic)],
              [(DENIED, 0), (DENIED, -1), (DENIED, -1), (DENIED, []), (DENIED, {})], topic)
    for topic in ("secret", "absent", "orders"):
        equal([ann.try_create(topic)[0], ann.grow(topic, 3), ann.set(topic, retention_ms=1),
               ann.cut(topic, 1)[0], ann.delete(topic)], [DENIED] * 5, f"changes of {topic}")
    equal((ann.try_create("own", 2)[0], ann.create("own").grow("own", 2)), (DENIED, DENIED),
          "further partitions")
    equal([log["name"] for log in shop.c.cli("log", "list").ok().json],
          ["orders", "orders#1", "own", "secret"], "the logs")


def test_a_transaction_needs_grants_for_its_id_and_all_it_touches(t):
    shop = Shop(t, ann="append orders, append ann-*, read secret")
    foreign, own = Producer(shop.admin, "secret").init(), Producer(shop.connect("ann"), "ann-1")
    foreign.k = own.init().k
    equal([foreign.try_init(), foreign.try_add("orders"), foreign.try_produce("orders", "x"),
           foreign.call("AddOffsetsToTxn", 3, group_id="ann-g").error_code,
           foreign.try_offset("ann-g", "orders", 1), foreign.try_end(False)],
          [wire.ID_DENIED] * 6, "the requests for another id")
    equal([own.try_add("orders", 1), own.try_produce("orders", "x", 1),
           own.try_offset("other", "orders", 1)], [DENIED, DENIED, groups.GROUP_DENIED],
          "another partition, and another group")
    own.write("orders", "x").offset("ann-g", "orders", 1).commit()
    check("append secret" in shop.c[1].log(), "the member's log names the grant")


def test_a_topic_on_first_use_needs_the_grant_admin(t):
    shop = Shop(t, ann="append new, admin own")
    ann = shop.connect("ann")
    equal(ann.topics(["new", "own"], True), {"new": (DENIED, 0), "own": (0, 1)}, "the topics")
    equal(ann.topics(["new"]), {"new": (wire.UNKNOWN_TOPIC, 0)}, "without the wish to create it")
    check("admin topic new" in shop.c[1].log(), "the member's log names the grant")


def test_a_group_and_its_partitions_need_the_right_to_read(t):
    shop = Shop(t, ann="read orders, read ann-*, admin ann-1")
    for name in ("ann-1", "ann-2", "secret"):
        equal(Group(shop.admin, name).commit("orders", {0: 1, 1: 2}), [0, 0], "the commits")
    ann = shop.connect("ann")
    for g in (Group(ann, "secret"), Group(ann, "absent")):
        equal([g.coordinator()[0], g.join()[0], g.sync()[0], g.heartbeat(), g.leave(),
               *g.commit("orders", {0: 9}), g.fetch()[0], g.forget("orders")[0], g.describe()[0],
               g.delete()], [groups.GROUP_DENIED] * 10, f"the requests for {g.name}")
    equal((groups.listed(ann), groups.listed(shop.admin)),
          (["ann-1", "ann-2"], ["ann-1", "ann-2", "secret"]), "the listed groups")
    g = Group(ann, "ann-2")
    equal((g.forget("orders")[0], g.delete(), g.offsets()),
          (groups.GROUP_DENIED, groups.GROUP_DENIED, {"orders": 1}), "deletions without admin")
    own = Group(ann, "ann-1")
    equal((own.commit("orders", {0: 5, 1: 6}), own.forget("orders", 1), own.offsets(),
           own.fetch("orders", 1)[1]),
          ([0, DENIED], (0, [DENIED]), {"orders": 5}, {"orders#1": (-1, "", DENIED)}),
          "a partition without a grant")
    equal([Group(shop.admin, name).offsets() for name in ("ann-1", "secret")],
          [{"orders": 5, "orders#1": 2}, {"orders": 1, "orders#1": 2}], "the offsets")
    t.run(t.replog, "-e", shop.c.endpoints, *shop.keys.options("ann"), "group", "list").fails(
        "read #kafka", "into quotes")
    shop.write(TOKEN, {"ann": "read orders, read #kafka"})
    wait(lambda: "into quotes" in shop.c[1].log().partition("access_file_invalid")[2], 10,
         "the advice for a grant that a comment has cut off")
    shop.reload(TOKEN, ann='"read orders, read #kafka"')
    t.run(t.replog, "-e", shop.c.endpoints, *shop.keys.options("ann"), "group", "list").ok()
    shop.reload(TOKEN, ann="read orders")
    equal(own.commit("orders", {0: 7}), [groups.GROUP_DENIED], "a commit after the revocation")


def test_open_connections_lose_revoked_rights(t):
    shop = Shop(t, ann="append orders, read orders#*", bob="read orders")
    ann, waiting, bob = shop.connect("ann"), shop.connect("ann"), shop.connect()
    ann.write("orders", numbered(1))
    equal((bob.log_in(TOKEN), bob.read("orders")), (0, numbered(1)), "the records of bob")
    equal(waiting.offset("orders"), (0, 1), "the end")
    waiting.send(wire.FETCH, 5, wire.fetch_body("orders", {0: 1}, 600_000))
    shop.reload("another token", ann="read orders#*", bob="read orders")
    equal((ann.produce("orders", batch(numbered(1))), ann.fetch("orders").error,
           ann.fetch("orders", 0, 1).error), ((DENIED, -1), DENIED, 0), "the requests of ann")
    check(is_closed(bob.topics), "the connection with the old token")
    shop.admin.write("orders", numbered(1, 1))
    equal(waiting.fetched()[0].records, [], "the records for a fetch that has waited meanwhile")


def test_transactions_show_only_permitted_ids_and_partitions(t):
    shop = Shop(t, ann="read orders, read seen")
    for name in ("seen", "foreign"):
        Producer(shop.admin.create(f"secret-{name}"), name).init().write("orders", "x").write(
            f"secret-{name}", "x")
    k = shop.connect("ann")
    equal([x.transactional_id for x in call(k, "ListTransactions", 1).transaction_states], ["seen"],
          "the list")
    found = call(k, "DescribeTransactions", 0, transactional_ids=["seen", "foreign", "missing"])
    equal([(x.error_code, [topic.name for topic in x.topics]) for x in found.transaction_states],
          [(0, ["orders"]), (53, []), (53, [])], "the descriptions")
    (got,) = call(k, "DescribeProducers", 0,
                  topics=[{"name": "secret-seen", "partitions": [0]}]).topics[0].partitions
    equal((got.error_code, got.active_producers), (DENIED, []), "the producers of a foreign topic")
    shop.c.cli_options = shop.keys.options("ann")
    shop.c.cli("transaction", "abort", "seen").fails("PERMISSION_DENIED", "append seen")
