"""Tests users and ACLs with outages, lagging members, full disks, and new members and clusters."""

import os
import random
import signal
import socket
import time

import archives
import pytest

from certificates import Certificates
from harness import PATIENCE, SLOW, becomes, check, equal, paused, wait
from http_port import scrape
from kafka_clusters import add_port
from kafka_wire import DENIED as TOPIC_DENIED
from links import CLIENT, Links, address_of
from log_events import check_unlogged
from named_logs import SMALL_WAL
from operations import change, waits_at
from small_disks import SMALL, fill, small_disk
from stock_grpc import fails
from user_sites import CLOSED, WRONG_LOGIN, Site, or_closed, token_of, turn_over_wal

DENIED, UNKNOWN = "PERMISSION_DENIED", "UNAUTHENTICATED"
ANN, BOB = token_of("ann"), token_of("bob")
LIMIT_S = 5  # of a revocation
WARNING = "ACLs and quotas are back as of"


def with_readers(site):
    if not site.c.created:
        site.start("orders")
    for name in ("ann", "bob"):
        site.add(name, "--operation read --topic orders")
        site.await_get(token_of(name), "OK")
    return site


def revoke(site, at=None):
    """Deletes the user ann, and the ACL of bob. Returns the time after that."""
    site.c.cli("user", "delete", "ann", at=at).ok()
    site.acl("delete bob --all", at=at).ok()
    return time.monotonic()


def check_revoked(site, nodes=None):
    site.await_get(ANN, UNKNOWN, nodes=nodes)
    site.await_get(BOB, DENIED, nodes=nodes)


def follow(site, node, token):
    stream = site.logs(node, token).open("Read", log="orders", follow=True)
    next(stream)
    return stream


def test_a_revocation_ends_open_streams_and_connections(t):
    site = with_readers(Site(t, 3))
    site.add("eve", "--operation read --topic orders")
    site.await_get(token_of("eve"), "OK")
    streams = [[follow(site, node, token_of(name)) for name in ("ann", "bob", "eve")]
               for node in site.c.nodes]
    connections = [[site.kafka(node, name) for name in ("ann", "bob", "eve")]
                   for node in site.c.nodes]
    site.set_user("eve", "another").ok()
    revoke(site)
    site.set_user("ann").ok()
    for (ann, bob, eve), (k_ann, k_bob, k_eve) in zip(streams, connections):
        fails(lambda: ann, f"{UNKNOWN}|UNAVAILABLE")
        fails(lambda: bob, DENIED)
        fails(lambda: eve, "UNAVAILABLE")
        equal((or_closed(k_ann.topics), k_bob.topics(["orders"]), k_eve.topics()),
              (CLOSED, {"orders": (TOPIC_DENIED, 0)}, {"orders": (0, 1)}), "the open connections")
    site.await_get(token_of("eve"), UNKNOWN)


def test_an_open_stream_of_appends_loses_its_right(t):
    site = Site(t, 3).start("orders")
    site.add("ann", "--producer --topic orders")
    site.await_get(ANN, DENIED)
    logs = site.logs(site.c.others(site.c.leader())[0], ANN)

    def requests():
        yield logs.stub.batch([(b"before", b"v")], log="orders")
        wait(lambda: is_revoked, 20, "the revocation")
        yield logs.stub.batch([(b"after", b"v")], log="orders")

    is_revoked = False
    stream = logs.channel.stream_stream("/replog.v1.Logs/AppendStream")(
        (request.SerializeToString() for request in requests()), timeout=60)
    next(stream)
    site.acl("add ann --deny --operation write --topic ord*").ok()
    for node in site.c.nodes:
        becomes(lambda: scrape(node, site.keys)["replog_acls"], 4, 5, "the ACLs")
    is_revoked = True
    fails(lambda: stream, DENIED)
    records = site.c.cli("--log", "orders", "read").ok().json
    equal([r["key"] for r in records], ["k", "before"], "the keys")


def on_hosts(t):
    keys = Certificates(t)
    keys.init("/".join(["127.0.0.1", *map(address_of, (1, 2, 3))]))
    site, links = Site(t, 3, keys=keys), Links(t.dir)
    for node in site.c.nodes:
        node.extra[-1] = f"{address_of(node.id)}:{node.kafka_port}"
        links.place(node)
    site.c.set_members()
    return with_readers(site), links


def check_revocation_at(site, node, leader, disturb):
    """Revokes rights while a member does not learn of that."""
    streams = [follow(site, node, token) for token in (ANN, BOB)]
    connections = [site.kafka(node, name) for name in ("ann", "bob")]
    disturb()
    time.sleep(max(0, revoke(site, leader()) + LIMIT_S - time.monotonic()))
    equal([site.get(node, token) for token in (ANN, BOB)], ["UNAVAILABLE"] * 2, "the gets")
    equal([or_closed(k.topics) for k in connections], [CLOSED] * 2, "the open connections")
    for stream in streams:
        fails(lambda: stream, "UNAVAILABLE")
    equal(site.login(node, "bob"), CLOSED, "a login")
    equal(site.get(node, None, certificate="client"), "OK", "the get of an administrator")
    equal(scrape(node, site.keys)["replog_rights_doubtful"], 1, "the metric")


@pytest.mark.long
@pytest.mark.parametrize("role", ["follower", "leader"])
def test_a_revocation_reaches_a_member_that_is_cut_off(t, role):
    def set_mtu(size):
        for other in others:
            links.set(node.id, other.id, "mtu", size)
            links.set(other.id, node.id, "mtu", size)

    site, links = on_hosts(t)
    leader = site.c.leader()
    others = site.c.others(node := leader if role == "leader" else site.c.others(leader)[0])
    check_revocation_at(site, node, lambda: site.c.leader(among=others), lambda: set_mtu(1))
    set_mtu(0)
    wait(lambda: site.get(node, BOB) != "UNAVAILABLE", 20, "the member is back")
    check_revoked(site)


@pytest.mark.long
def test_a_revocation_reaches_a_member_that_lags(t):
    def make_backlog():
        links.join(node.id, (1, 2, 3), mbit=1)
        lines = (random.randbytes(500).hex() for _ in range(10000))
        site.c.append_lines(lines, batch=100, at=leader)

    site, links = on_hosts(t)
    node = site.c.others(leader := site.c.leader())[0]
    check_revocation_at(site, node, lambda: leader, make_backlog)
    links.join(node.id, (1, 2, 3, CLIENT), mbit=0)
    site.c.wait_equal()
    check_revoked(site)


@pytest.mark.long
def test_a_member_that_has_stood_still_or_restarts_uses_no_old_rights(t):
    site = with_readers(Site(t, 3))
    node = site.c.others(leader := site.c.leader())[0]
    k = site.kafka(node, "bob")
    with paused([node]):
        time.sleep(max(0, revoke(site, leader) + LIMIT_S - time.monotonic()))
        for other in site.c.others(node):
            other.kill()
    equal(or_closed(lambda: k.topics().get("orders", CLOSED)), CLOSED, "the open connection")
    for _ in range(2):
        check({site.get(node, token) for token in (ANN, BOB)} <= {"UNAVAILABLE", UNKNOWN, DENIED},
              "a revoked right is used")
        node.kill()
        node.start()
        wait(lambda: site.c.status(at=node), 10, "the member answers")


@pytest.mark.long
def test_an_outage_is_no_wrong_password(t):
    site = with_readers(Site(t, 3))
    site.add("eve", "--operation read --topic orders")
    survivor, *others = site.c.nodes
    eve = token_of("eve")
    for node in others:
        node.kill()
    for is_restarted in (False, True):
        becomes(lambda: site.get(survivor, ANN), "UNAVAILABLE", LIMIT_S, "the get of a known user")
        equal([site.get(survivor, token) for token in (eve, token_of("new"))] + [
            site.login(survivor, "eve")], ["UNAVAILABLE", "UNAVAILABLE", CLOSED], "further logins")
        check(UNKNOWN not in site.cli(eve, "--timeout", 1000, "--log", "orders", "get", "k")
              .fails().text, "the command reports a wrong password")
        if not is_restarted:
            survivor.stop()
            survivor.start()
            wait(lambda: site.c.status(at=survivor), 10, "the member answers")
    for node in others:
        node.start()
    site.cli(eve, "--timeout", int(20000 * SLOW * PATIENCE), "--log", "orders", "get", "k").ok()
    for node in site.c.nodes:
        check_unlogged([node], "login_refused", "call_denied")


def test_a_new_user_logs_in_at_once_at_each_member(t):
    site = Site(t, 3).start("orders")
    site.acl("add * --operation read --topic orders").ok()
    for i in range(3):
        site.set_user("ann", f"password {i}", at=site.c[1 + i]).ok()
        equal([(site.get(node, token_of("ann", f"password {i}")),
                site.login(node, "ann", f"password {i}"),
                site.login(node, "ann", f"password {i - 1}"))
               for node in site.c.nodes], [("OK", 0, WRONG_LOGIN)] * 3, "the logins")


def test_a_member_that_starts_refuses_no_right_password(t):
    site = with_readers(Site(t))
    node, statuses = site.c[1], set()
    for _ in range(3):
        node.stop()
        node.start()
        wait(lambda: statuses.add(got := site.get(node, ANN)) or got == "OK", 10, "the get", 0)
    check(statuses <= {"UNAVAILABLE", "OK"}, statuses)
    node.stop()
    with socket.create_server((node.host, node.port)):
        t.run(*node.argv()).fails("in use")


def test_a_member_stops_while_logins_wait(t):
    site = with_readers(Site(t))
    logs = site.logs(site.c[1], token_of("ann", "wrong"))
    fails(lambda: logs("Get", log="orders", key=b"k"), UNKNOWN)  # only a connection keeps an order
    calls = [logs.open("Get", log="orders", key=b"k") for _ in range(200)]
    fails(lambda: calls[0], UNKNOWN)
    for call in calls[1:100]:
        call.cancel()
    equal(site.get(site.c[1], ANN), "OK", "the get with a known password")
    site.c[1].signal(signal.SIGTERM)
    equal(site.c[1].wait_end(), 0, "the exit status")
    for call in calls[100:]:
        fails(lambda: call, f"{UNKNOWN}|UNAVAILABLE")


@pytest.mark.long
def test_a_revocation_works_on_full_disks(t):
    def is_full():
        line = b'{"op":"DELETE","key":"a"}\n'
        return "RESOURCE_EXHAUSTED" in site.c.cli("append", "--file", "-", "--format", "json",
                                                  stdin=line, call_ms=1000).text

    site = Site(t, 3, [*SMALL, "--reserve-bytes", "40M"])
    for node in site.c.nodes:
        small_disk(node.dir, 160)
        node.dir += "/data"
    with_readers(site)
    for node in site.c.nodes:
        fill(os.path.dirname(node.dir), 8)
    wait(is_full, 20, "full disks")
    revoke(site, site.c.others(site.c.leader())[0])
    check_revoked(site)
    equal([site.login(node, "bob") for node in site.c.nodes], [0] * 3, "the logins")
    check(is_full(), "the disks have space")


@pytest.mark.long
def test_users_survive_a_restart_and_reach_a_new_member(t):
    site = with_readers(Site(t, 3, SMALL_WAL))
    site.acl("delete bob --all").ok()
    turn_over_wal(site)
    for node in site.c.nodes:
        node.kill()
    site.c.start().leader()
    new = add_port(t.node(4))
    new.members = f"4={new.address}"
    new.extra += [*site.keys.options("127.0.0.1"), "--join", site.c.endpoints]
    waits_at(site.c, new.start().id)
    equal((site.get(new, ANN), site.login(new, "ann")), ("UNAVAILABLE", CLOSED), "an empty member")
    site.c.nodes.append(new)
    change(site.c, "add", 4, "--wait")
    change(site.c, "lead", 4)
    site.await_get(ANN, "OK")
    site.await_get(BOB, DENIED)
    site.c.cli("verify").ok()


@pytest.mark.parametrize("place", ["wal", "store"])
def test_a_restore_brings_users_back_and_warns(t, place):
    def restore(name):
        node = t.node(1, name)
        return node, t.run(t.replog, "restore", f"{t.dir}/{name}.backup", "--dir", node.dir,
                           "--id", 1).ok().text

    site = Site(t, extra=SMALL_WAL).start("orders")
    site.c.cli("backup", f"{t.dir}/early.backup").ok()
    with_readers(site)
    if place == "store":
        turn_over_wal(site)
    site.c.cli("backup", f"{t.dir}/late.backup").ok()
    site.c.cli("backup", "verify", f"{t.dir}/late.backup").ok()
    revoke(site)
    site.c.stop()
    check(WARNING not in restore("early")[1], "a warning without users")
    node, text = restore("late")
    check(WARNING in text, text)
    site.go_on_with(node)
    for token in (ANN, BOB):
        site.await_get(token, "OK")
    revoke(site)
    check_revoked(site)


@pytest.mark.long
def test_the_archive_has_users_and_revocations(t):
    where = archives.place(t)
    site = with_readers(Site(t, extra=archives.options(where)))
    site.c.cli("archive", "enable", "--keep-ms", "20s").ok()
    archives.await_backup(site.c)
    site.add("eve", "--operation read --topic orders")
    seq = site.c.status()["commit_seq"]
    revoke(site)
    archives.await_backup(site.c)
    archives.check_is_sound(site.c)
    site.c[1].kill()
    results = [archives.restore(t, where, *args)
               for args in (["last"], ["early", "--to-seq", seq])]
    for (result, node), statuses in zip(results, ([UNKNOWN, DENIED, "OK"], ["OK"] * 3)):
        check(WARNING in result.ok().text, result)
        site.go_on_with(node)
        for token, status in zip((ANN, BOB, token_of("eve")), statuses):
            site.await_get(token, status)
        site.c.stop()


def test_a_recovery_keeps_users_and_warns(t):
    site = with_readers(Site(t, 3))
    site.c.wait_equal()
    node = site.c.others(site.c.leader())[0]
    node.stop()
    revoke(site)
    for other in site.c.others(node):
        other.kill()
    check(WARNING in t.run(t.replog, "recover", node.dir).ok().text, "no warning")
    site.go_on_with(node)
    for token in (ANN, BOB):
        site.await_get(token, "OK")
