"""Tests `replog top --by`, and the method ListCallers behind it."""

import base64
import struct

from harness import check, equal, paused, wait
from kafka_clusters import connect, kafka_cluster
from kafka_wire import numbered, pack
from log_events import lines_of
from stock_grpc import T, Stub
from test_tenants import Shop

ONCE = ("top", "--count", "1", "--interval", "100", "--by")
RATE = struct.unpack(">q", struct.pack(">d", 10240))[0]  # the bits of a double


def top(c, by, **options):
    return c.cli(*ONCE, by, **options).ok().json[0]


def rows(report):
    return {row.get("name"): row for row in report["callers"]}


def text(c, by):
    return c.test.run(c.test.replog, "-e", c.endpoints, *ONCE, by).ok().out.decode()


def named(client):
    return [("replog-client", client)]


def greet(k, client):
    """Sends ApiVersions with a client id of any bytes."""
    k.n_sent += 1
    k.socket.sendall(pack("y", pack("hhih", 18, 0, k.n_sent, len(client)) + client))
    k.receive_body()


def test_the_sums_cover_all_members_and_both_ports(t):
    c = kafka_cluster(t, 3, calm=True)
    k, stubs = connect(c), [Stub(t, node) for node in c.nodes]
    k.create("orders")

    def has_sums():
        k.write("orders", numbered(1, size=100))
        for stub in stubs:
            stub.Append(stub.batch([(b"k", bytes(10000))]), timeout=T, metadata=named("writer"))
            stub.Get(stub.pb.GetRequest(key=b"k"), timeout=T, metadata=named("reader"))
        got = rows(top(c, "client"))
        writer, reader = got["writer"]["produce"], got["reader"]["consume"]
        equal(got["writer"]["consume"]["bytes_per_s"], 0, "the writer consumes")
        equal((writer["quota"], writer["throttled_ms_per_s"]), (None, 0), "its quota")
        check(list(got).index("tests") > 1, f"the busiest come first: {list(got)}")
        check(got["tests"]["produce"]["bytes_per_s"], "Kafka's port counts")
        # Each member has served a third of the gets, and the leader all appends.
        return (0.9 < reader["bytes_per_s"] / writer["bytes_per_s"] < 1.1
                and 9500 < writer["bytes_per_s"] / writer["requests_per_s"] < 10500)

    wait(has_sums, 30, "the reader has the rate of the writer")
    report = top(c, "user")
    equal((list(rows(report)), report["missing"], report["own_user_only"]),
          (["ANONYMOUS"], [], False), "the users")
    check(text(c, "user").rstrip().endswith("0.00 s  ANONYMOUS"), "the row for people")
    equal(c.cli(*ONCE, "topic").rc, 2, "the exit status for another word")


def test_a_throttled_caller_has_its_quota(t):
    c = kafka_cluster(t)
    stub = Stub(t, c[1])
    entity = [([("client-id", "slow")], [("producer_byte_rate", RATE, 0)])]
    connect(c).send(49, 0, pack("[[ss][sqb]]b", entity, 0)).receive_body()

    def is_throttled():
        stub.Append(stub.batch([(b"k", bytes(4000))]), timeout=T, metadata=named("slow"))
        return rows(top(c, "client"))["slow"]["produce"]["throttled_ms_per_s"] > 100

    wait(is_throttled, 30, "top shows the throttled time")
    slow = rows(top(c, "client"))["slow"]
    equal([(slow[x]["quota"], slow[x]["quota_of"]) for x in ("produce", "consume")],
          [(10240, "client"), (None, None)], "the quotas")
    check(" 10K  " in text(c, "client") and " 10K* " in text(c, "user"), "the quota for people")


def test_a_member_without_a_reply_is_named(t):
    c = t.cluster(3, calm=True)
    dead, frozen = c.others(c.leader())
    dead.kill()
    equal([m["id"] for m in top(c, "user")["missing"]], [dead.id], "the missing members")
    check(f"Missing  member {dead.id}: " in text(c, "user"), "the line for people")
    dead.start()
    c.ready()
    with paused([frozen]):
        equal([m["id"] for m in top(c, "user")["missing"]], [frozen.id], "the missing members")
    c.stop()
    report = c.cli(*ONCE, "user", call_ms=100).fails().json[0]
    equal((report["health"]["state"], report["callers"]), ("unreachable", []), "the report")


def test_a_tenant_sees_only_its_own_user(t):
    shop = Shop(t, 1)
    c, admin = shop.c, shop.c.cli_options
    shop.admin.create("ann/1")
    shop.admin.create("bob/1")
    log = c[1].log()
    for name in "ann", "bob":
        append = shop.caller(name, c[1]).channel.unary_unary("/replog.v1.Logs/Append")
        request = shop.admin.pb.AppendRequest(log=f"{name}/1", records=[{"value": b"v"}])
        append(request.SerializeToString(), timeout=T, metadata=named(f"of-{name}"))
    c.cli_options = shop.keys.options("ann")
    report = top(c, "user")
    equal((list(rows(report)), report["own_user_only"]), (["ann"], True), "the users")
    equal(set(rows(top(c, "client"))) - {""}, {"of-ann"}, "the client ids")
    c.cli_options = admin
    check({"ann", "bob"} < set(rows(top(c, "user"))), "the administrator sees all")
    calls = lines_of(c[1].log()[len(log):], "admin_call")
    equal([line for line in calls if "ListCallers" in line], [], "logged polls")


def test_names_stay_text(t):
    c = kafka_cluster(t)
    k, names = connect(c), ["a\x1b[2J\n\"b\x7f\x9b", "é" * 127]
    for client in (*(name.encode() for name in names), b"\xff\xfe"):
        greet(k, client)
    got = rows(top(c, "client"))
    check(set(names) < set(got), f"JSON has the exact names: {list(got)}")
    equal(base64.b64decode(got[None]["name_b64"]), b"\xff\xfe", "the name that is not UTF-8")
    lines = text(c, "client").split("\n")
    check(all(line.isprintable() for line in lines), f"control characters in {lines}")
    check(any(line.endswith("\\xff\\xfe") for line in lines), f"the escaped name in {lines}")


def test_the_bound_hides_no_user_with_many_client_ids(t):
    c = kafka_cluster(t)
    k, stub = connect(c), Stub(t, c[1])
    for i in range(1500):
        greet(k, b"%0250d" % i)
    stub.Append(stub.batch([(b"k", bytes(1000))]), timeout=T, metadata=named("zebra"))
    clients, users = top(c, "client"), top(c, "user")
    equal((len(clients["callers"]), clients["callers"][0]["name"]), (1000, "zebra"), "the rows")
    check(clients["omitted"] > 500 and not users["omitted"], "the omitted rows")
    listed = sum(row["other_requests_per_s"] for row in clients["callers"])
    check(rows(users)["ANONYMOUS"]["other_requests_per_s"] > listed, "the user has all requests")
