"""Tests members and clients on links with a delay and a rate."""

import contextlib
import os
import random
import threading
import time

import node_client
import python_client
from client_driver import Driver
from faulty_system import FaultySystem
from harness import Appender, check, check_once, checkpoint_of, equal, sound, wait
from http_port import metric
from links import CLIENT, Links
from small_disks import healthy_disk
from stock_grpc import Stub, T, grpc, messages_of

LANGUAGES = ("c", "python", "node")
MEMBERS = (1, 2, 3)
VALUE = "v" * 1000


def linked_cluster(t, extra=()):
    healthy_disk(t)
    for client in (node_client, python_client):
        client.driver(t)  # may install packages, which the hosts cannot reach
    links = Links(t.dir)
    c = t.cluster(3, start=False, extra=extra, http=True)
    for node in c.nodes:
        links.place(node)
        links.join(node.id, MEMBERS, round_trip_ms=2)
    c.set_members()
    c.start().ready()
    return c, links


def fill(c, megabytes, keyed=False):
    lines = (f"k{i}\t{random.randbytes(500).hex()}" if keyed else VALUE
             for i in range(megabytes * 1000))
    return c.append_lines(lines, batch=20)[-1]["last_seq"]


def test_a_member_that_is_behind_forwards_reads(t):
    c, links = linked_cluster(t)
    leader = c.leader()
    node = c.others(leader)[0]
    c.append("key", "old", ack="all")
    node.kill()
    fill(c, 30)
    seq = c.append("key", "new")["last_seq"]
    links.join(node.id, MEMBERS, mbit=2)
    node.start()
    wait(lambda: c.member(node.id)["online"] and c.status(at=node)["leader"], 10, "it is back")
    for language in LANGUAGES:
        client = Driver(t, language, node.address, fixed=1)
        sound(b"new" in client.value("get", b"key"), f"the value in {language}")
        sound(b"new" in client.rows("scan", b"key")[0], f"the scan in {language}")
        client.call("open", follow=1, **{"from": seq})
        sound(b"new" in client.rows("next", 1)[0], f"the record in {language}")
    s = Stub(t, node)
    equal(s.Get(s.pb.GetRequest(key=b"key"), timeout=T).value, b"new", "the value for grpcio")
    reply = next(s.Read(s.pb.ReadRequest(from_seq=seq, follow=True), timeout=T))
    equal(reply.records[0].value, b"new", "the record for grpcio")
    equal(c.cli("get", "key", "--stale", at=node).ok().json[0]["value"], "old", "its own value")
    # With a second endpoint, long streams avoid the link, on which they would take two minutes.
    both = f"{node.address},{leader.address}"
    backup = c.cli("-e", both, "backup", os.path.join(t.dir, "backup"), timeout=60).ok().json[0]
    sound(backup["last_seq"] >= seq, "the end of the backup")
    for _ in range(4):  # a client begins with a random endpoint
        client = Driver(t, "c", both, fixed=1)
        client.call("open", **{"from": seq - 10000})
        equal(len(client.rows("next", 9000)), 9000, "the records")
    check(c.member(node.id)["match_seq"] < seq, "the member is still behind")


def test_an_open_stream_moves_to_the_leader_and_back(t):
    c, links = linked_cluster(t)
    leader = c.leader()
    node, other = c.others(leader)
    s = Stub(t, node)
    replies = s.Read(s.pb.ReadRequest(from_end=True, follow=True, key_prefix=b"key"), timeout=120)
    next(replies)
    values = (record.value for reply in replies for record in reply.records)

    def check_next(value):
        seq = c.append("key", value)["last_seq"]
        equal(next(values), value.encode(), "the next record")
        return seq

    check_next("here")
    links.join(node.id, MEMBERS, mbit=2)
    fill(c, 30)
    check_next("at the leader")
    equal(c.status()["health"]["state"], "lagging", "the health")
    c.cli("member", "lead", str(other.id)).ok()
    leader.kill()
    leader.start()
    seq = check_next("at the next leader")
    check(c.member(node.id)["match_seq"] < seq, "the member is still behind")
    links.join(node.id, MEMBERS, mbit=0)
    wait(lambda: metric(other, "reads_open") == 0, 30, "the stream has returned")
    check_next("here again")
    equal([metric(n, "reads_open") for n in (node, leader, other)], [1, 0, 0], "open reads")


def test_forwarded_readers_that_stall_do_not_disturb_other_calls(t):
    c = t.cluster(3, start=False, http=True)
    systems = {node: FaultySystem.of(node) for node in c.nodes}
    c.start().ready()
    leader = c.leader()
    node = c.others(leader)[0]
    s = Stub(t, node)
    with systems[node].having("sync"):
        c.append("unsynced", "there")
        wait(lambda: c.member(node.id)["problem"], 10, "the member has stalled")
        request = s.pb.ReadRequest(from_end=True, follow=True)
        readers = [Stub(t, node).Read(request) for _ in range(30)]
        wait(lambda: metric(leader, "reads_open") == len(readers), 10, "they are forwarded")
        fill(c, 10)
        for n in range(20):
            s.Append(s.batch([(b"key", b"%d" % n * 100000)]), timeout=T)
            sound(s.Get(s.pb.GetRequest(key=b"key"), timeout=T).value == b"%d" % n * 100000, "get")
        for reader in readers:
            sound(any(r.key == b"key" for reply in reader for r in reply.records), "the last key")


def test_a_member_that_loses_large_packets_keeps_nobody_waiting(t):
    c, links = linked_cluster(t)
    node = c.others(c.leader())[0]
    clients = [Driver(t, language, f"{node.address},{c.endpoints}") for language in LANGUAGES]
    for client in clients:
        client.call("open", prefix=b"key", follow=1)
    for other in c.others(node):
        links.set(other.id, node.id, "mtu", 1400)
    for n in range(3):
        fill(c, 1)
        c.append("key", str(n))
        for client in clients:
            sound(b"%d" % n in client.value("get", b"key"), "the value")
            sound(b"%d" % n in client.rows("next", 1)[0], "the record")
    s = Stub(t, node)
    wait(lambda: "do not reach" in c.member(node.id)["problem"], 20, "the member reports it")
    for _ in range(20):
        reply = s.Check(s.health_pb.HealthCheckRequest(), timeout=T)
        equal(reply.status, reply.NOT_SERVING, "the health check")
        time.sleep(0.2)


def test_a_link_that_becomes_slow_keeps_nobody_waiting(t):
    c, links = linked_cluster(t)
    node = c.others(c.leader())[0]
    s = Stub(t, node)
    fill(c, 30)  # widens the window
    c.wait_equal()
    links.join(node.id, MEMBERS, mbit=1)
    c.append_lines((VALUE * 20 for _ in range(100)), batch=1)
    seq = c.append("key", "new")["last_seq"]
    equal(s.Get(s.pb.GetRequest(key=b"key"), timeout=T).value, b"new", "the value")
    check(c.member(node.id)["match_seq"] < seq, "the get has waited for the catch-up")


def test_a_preferred_member_that_keeps_crashing_stops_taking_over(t):
    c = t.cluster(3, start=False)
    preferred = c[1]
    preferred.extra += ["--leader-priority", "90"]
    c.start().ready()
    for _ in range(2):
        wait(lambda: c.leader() is preferred, 15, "the preferred member leads")
        c.append("key", "value", ack="all")
        preferred.kill()
        leader = c.leader(among=c.others(preferred))
        preferred.start()
    time.sleep(12)
    check(c.leader() is leader, "the leader has changed again")


def test_a_large_batch_on_slow_links_does_not_discredit_the_leader(t):
    c, links = linked_cluster(t)
    leader, term = c.leader(), c.status()["term"]
    links.join(leader.id, MEMBERS, mbit=4)
    client = Driver(t, "c", c.others(leader)[0].address, timeout_ms=1500)
    client.call("submit", ("put", b"large", b"v" * 1000000), ("put", b"more", b"v" * 1000000))
    result = " ".join(map(str, client.rows("results")[0]))
    check("not answered within" in result and "does not answer" not in result, result)
    c.append("after", "the large block", call_ms=60000)
    equal(c.status(at=leader)["term"], term, "the term")


def test_a_large_forwarded_batch_does_not_depose_the_leader(t):
    c, links = linked_cluster(t)
    leader, term = c.leader(), c.status()["term"]
    follower, absent = c.others(leader)
    absent.kill()  # the leader now needs the answers that share a link with the batch
    links.join(leader.id, MEMBERS, mbit=4)
    s = Stub(t, follower)
    s.Append(s.batch([(b"large", b"v" * 1000000)] * 2), timeout=60)
    equal(c.status(at=leader)["term"], term, "the term")


def test_catch_up_on_a_slow_link_needs_no_election(t):
    c, links = linked_cluster(t)
    leader, term = c.leader(), c.status()["term"]
    slow, fast = c.others(leader)
    links.join(slow.id, MEMBERS, mbit=5)
    fill(c, 8)
    fast.kill()
    c.append("after", "all", call_ms=120000)
    equal(c.status(at=leader)["term"], term, "the term")


def test_seeding_continues_after_resets(t):
    c, links = linked_cluster(t, ["--segment-bytes", "1M"])
    seq = fill(c, 20, keyed=True)
    checkpoint_of(c, seq)
    c.cli("truncate", "--upto", str(seq)).ok()
    new = t.node(4)
    links.place(new)
    links.join(new.id, MEMBERS, mbit=20)
    new.argv = lambda: [new.program, "--id", "4", "--listen", new.address, "--dir", new.dir,
                        "--join", c.endpoints, *new.extra]
    new.start()
    c.cli("member", "add", "4").ok()

    def sent_bytes():
        return sum(links.carried_bytes(member, new.id) for member in MEMBERS)

    for limit in (6e6, 11e6, 16e6):
        wait(lambda limit=limit: sent_bytes() > limit, 20, f"{limit} bytes were sent")
        for member in MEMBERS:
            links.set(member, new.id, "reset", 200)
    wait(lambda: c.member(4)["role"] == "voter", 30, "it votes")
    check(20e6 < sent_bytes() < 1.3 * 21e6, f"{sent_bytes()} bytes were sent for 21 MB")
    c.cli("verify", call_ms=60000).ok()


def test_a_far_leader_is_pointed_out_and_gives_way(t):
    c, links = linked_cluster(t)
    far = c.leader()
    links.join(far.id, MEMBERS, round_trip_ms=80)
    wait(lambda: "leader_priority" in c.status()["health"]["advice"], 10, "the advice")
    for node in c.others(far):
        wait(lambda n=node: 80000 <= c.member(n.id)["round_trip_us"] < 160000, 5, "the round trip")
    near = c.others(far)[0]
    appender = Appender(c)
    with appender.feeding():
        near.stop()
        near.extra += ["--leader-priority", "51"]
        near.start()
        wait(lambda: c.leader() is near, 15, "the preferred member leads")
        equal(c.member(near.id)["leader_priority"], 51, "its priority")
        moved = c.cli("member", "lead", str(far.id)).ok().json[0]
        equal(moved, {"leader": far.id, "undone_by": near.id}, "the result of member lead")
        wait(lambda: c.leader() is near, 15, "the preferred member leads again")
    check_once(c, appender, appender.finish())
    near.kill()
    c.append("without", "the preferred member", call_ms=30000)


def test_new_clients_use_near_members(t):
    c, links = linked_cluster(t)
    c.append("key", VALUE * 100, ack="all")
    far = c.others(c.leader())[0]
    links.join(CLIENT, [far.id], round_trip_ms=900)
    endpoints = ",".join(n.address for n in (far, *c.others(far)))
    before = {node.id: links.carried_bytes(node.id, CLIENT) for node in c.nodes}

    def sent_bytes(node):
        return links.carried_bytes(node.id, CLIENT) - before[node.id]

    for language in LANGUAGES:
        for _ in range(8):
            client = Driver(t, language, endpoints)
            client.call("get", b"key")
            client.close()
        check(sent_bytes(far) < 100000, f"{language} has used the far member")
    for node in c.others(far):
        check(sent_bytes(node) > 100000, f"nobody has used member {node.id}")


def test_a_client_far_from_all_members_is_served(t):
    c, links = linked_cluster(t)
    links.join(CLIENT, MEMBERS, round_trip_ms=1200)
    equal(c.status(call_ms=30000)["health"]["state"], "healthy", "the health")
    c.append("key", "value", call_ms=30000)


class Worker(threading.Thread):
    """Repeats a step with the numbers from 0 on, and keeps its first error."""

    def __init__(self, name, step):
        super().__init__(name=name, daemon=True)
        self.step, self.n, self.error, self.goes_on = step, 0, None, True
        self.start()

    def run(self):
        try:
            while self.goes_on:
                self.step(self.n)
                self.n += 1
                time.sleep(0.05)
        except Exception as error:  # noqa: BLE001
            self.error = error

    def finish(self):
        self.goes_on = False
        self.join()
        check(not self.error and self.n > 0, f"{self.name}, after {self.n} steps: {self.error}")


def library_step(t, c, language):
    client, key = Driver(t, language, c.endpoints, timeout_ms=10000), language.encode()
    client.call("open", prefix=key, follow=1)

    def step(n):
        value = b"%d" % n
        result = client.append(("put", key, value))
        check(isinstance(result[0], int), f"the append: {result}")
        sound(value in client.value("get", key), "the value")
        sound(value in client.rows("next", 1)[0], "the record")

    return step


class StockClient:
    """Has grpcio's own failover and retries. As any such program must, it opens its Read again
    when the member stops."""

    def __init__(self, t, c):
        config = ('{"methodConfig": [{"name": [{}], "waitForReady": true, "retryPolicy": {'
                  '"maxAttempts": 5, "initialBackoff": "0.2s", "maxBackoff": "2s", '
                  '"backoffMultiplier": 2, "retryableStatusCodes": ["UNAVAILABLE"]}}], '
                  '"loadBalancingConfig": [{"round_robin": {}}]}')
        self.s = Stub(t, channel=grpc.insecure_channel(f"ipv4:{c.endpoints}",
                                                       [("grpc.service_config", config)]))
        self.session = self.s.OpenSession(self.s.pb.OpenSessionRequest(), timeout=T).session
        self.records = self.follow()

    def follow(self):
        seq = 1
        for _ in range(20):
            request = self.s.pb.ReadRequest(from_seq=seq, follow=True, key_prefix=b"stock")
            try:
                for record in (r for reply in self.s.Read(request) for r in reply.records):
                    seq = record.seq + 1
                    if record.key:
                        yield record.value
            except grpc.RpcError as error:
                equal(error.code().name, "UNAVAILABLE", error.details())

    def step(self, n):
        s, value = self.s, b"%d" % n
        s.Append(s.batch([(b"stock", value)], session=self.session, sequence=n + 1,
                         acked_below=n + 1), timeout=T)
        equal(s.Get(s.pb.GetRequest(key=b"stock"), timeout=T).value, value, "the value")
        equal(next(self.records), value, "the record")


def test_restarts_in_turn_are_not_noticed(t):
    messages_of(t, "replog")
    c, links = linked_cluster(t)
    for node in c.nodes:
        links.join(node.id, MEMBERS, mbit=20)
    with contextlib.ExitStack() as stack:
        for language in LANGUAGES:
            stack.callback(Worker(language, library_step(t, c, language)).finish)
        stack.callback(Worker("grpcio", StockClient(t, c).step).finish)
        bulk = Driver(t, "c", c.endpoints, timeout_ms=10000)
        stack.callback(Worker("bulk", lambda _: check(
            isinstance(bulk.append(("put", b"bulk", b"v" * 40000))[0], int), "append")).finish)
        for node in c.nodes:
            equal(node.stop(), 0, "exit status")
            time.sleep(20)
            behind_seq = c.status()["commit_seq"]
            node.start()
            wait(lambda n=node, seq=behind_seq: c.member(n.id)["match_seq"] > seq
                 and c.status()["health"]["state"] == "healthy", 30, "it has caught up", 0.5)
