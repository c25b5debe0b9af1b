"""Tests members that run but cannot serve. They report it, and everybody uses the others."""

import contextlib
import os
import shutil
import signal
import socket
import subprocess

from client_driver import Driver
from faulty_system import FaultySystem
from harness import Appender, check, check_once, equal, paused, spawn, wait
from operations import change, health, stopped_store
from small_disks import healthy_disk

LANGUAGES = ("c", "python", "node")
CALL_MS = 20000


def faulty_cluster(t):
    healthy_disk(t)
    c = t.cluster(3, http=True, start=False, extra=["--segment-bytes", "1M"])
    systems = {node: FaultySystem.of(node) for node in c.nodes}
    c.start().ready()
    return c, systems


def first(c, node):
    return ",".join(n.address for n in (node, *c.others(node)))


class Backup:
    """A `backup --follow` that begins at one member."""

    def __init__(self, c, node):
        self.t, self.path = c.test, os.path.join(c.test.dir, "backup")
        self.process = spawn([c.replog, "-e", first(c, node), "backup", self.path, "--follow"],
                             stdout=subprocess.DEVNULL)
        self.reaches(c.append("backed", "up")["last_seq"])

    def reaches(self, seq):
        def has():
            result = self.t.run(self.t.replog, "--json", "backup", "verify", self.path)
            return result.out and result.json[0].get("last_seq", 0) >= seq

        wait(has, 10, f"the backup has seq {seq}", 0.2)


@contextlib.contextmanager
def going_on(c, node, fault):
    """Runs clients of each language and a backup that know `node` first, through a fault."""
    c.append("n0", "v", ack="all")
    clients = [Driver(c.test, language, first(c, node), timeout_ms=CALL_MS)
               for language in LANGUAGES * 2]
    for client in clients:
        client.call("open", prefix=b"n", follow=1)
        equal(client.rows("next", 1)[0][2], b"n0", "the first record")
    backup = Backup(c, node)
    with fault:
        seq = c.append("n1", "late", at=first(c, node), call_ms=CALL_MS)["last_seq"]
        for command in (("get", b"n1"), ("next", 1), ("scan", b"n1")):
            for client in clients:
                client.send(*command)
            for client, language in zip(clients, LANGUAGES * 2):
                data, last = client.receive()
                check(last[0] == "ok" and b"late" in (*last, *(data or [()])[0]),
                      f"{command[0]} in {language}: {data} {last}")
        backup.reaches(seq)
        c.cli("checkpoint", call_ms=CALL_MS).ok()
        yield
    backup.process.send_signal(signal.SIGINT)
    equal(backup.process.wait(30), 0, "exit status of the backup")


def check_reported(c, node, finding):
    wait(lambda: health(node)[0] == health(node, "/ready")[0] == 503, 5, "the probes fail")
    equal(health(node, "/live")[0], 200, "/live")
    c.cli("health", at=node).fails("not serving")
    equal(c.status()["health"]["state"], finding, "the health of the cluster")


def check_recovers(c, node):
    wait(lambda: health(node, "/ready")[0] == 200, 10, "the member is ready again")
    wait(lambda: c.status()["health"]["state"] == "healthy", 10, "the cluster is healthy")
    equal(c.cli("get", "n1", at=node).ok().json[0]["value"], "late", "its value")


def test_a_follower_whose_disk_hangs_is_left(t):
    c, systems = faulty_cluster(t)
    node = c.others(c.leader())[0]
    with going_on(c, node, systems[node].having("sync")):
        check_reported(c, node, "disk_stalled")
    check_recovers(c, node)


def test_a_leader_whose_store_hangs_is_left(t):
    c, _ = faulty_cluster(t)
    node = c.leader()
    with going_on(c, node, stopped_store(c, node)):
        check_reported(c, node, "disk_stalled")
        check(c.leader() is not node, "another member leads")
    check_recovers(c, node)


def test_a_frozen_member_is_left(t):
    c, _ = faulty_cluster(t)
    node = c.others(c.leader())[0]
    with going_on(c, node, paused([node])):
        equal(c.status()["health"]["state"], "member_away", "the health of the cluster")
    check_recovers(c, node)


@contextlib.contextmanager
def removed(c, node):
    change(c, "remove", str(node.id))
    yield


def test_a_removed_or_empty_member_is_left(t):
    c, _ = faulty_cluster(t)
    node = c.others(c.leader())[0]
    with going_on(c, node, removed(c, node)):
        pass
    commands = (("get", "n0", "--stale"), ("scan", "--stale"), ("backup", f"{t.dir}/b", "--stale"))
    for command in commands:
        c.cli(*command, at=node, call_ms=500).fails("was removed")
    node.stop()
    shutil.rmtree(node.dir)
    node.start()
    wait(lambda: "no cluster yet" in health(node, "/ready")[1], 10, "it has started")
    for command in commands:
        c.cli(*command, at=node, call_ms=500).fails("no cluster yet")
    c.cli("get", "n0", "--stale", at=first(c, node)).ok()


def test_a_member_whose_reads_hang_is_left(t):
    c, systems = faulty_cluster(t)
    c.append_lines([f"n{i}\tlate" for i in range(5000)], batch=1000)
    node = c.others(c.leader())[0]
    c.cli("checkpoint").ok()  # the keys are in a file, which the member has not read yet
    with systems[node].having("read"):
        c.cli("get", "n2500", at=node, call_ms=CALL_MS).ok()  # the member names the leader
        check_reported(c, node, "disk_stalled")
    check_recovers(c, node)


def test_a_blocked_stderr_stops_nothing(t):
    c = t.cluster(1, http=True, start=False, extra=["--log-level", "debug"])
    c[1].process = spawn(c[1].argv(), stderr=subprocess.PIPE)
    open(c[1].log_path, "w").close()
    c.ready()
    for _ in range(5000):  # each one is logged
        with socket.create_connection((c[1].host, c[1].port)) as s:
            s.sendall(b"no preface of HTTP/2 at all\r\n")
            s.recv(100)
    c.append("k", "v")
    equal(health(c[1], "/ready")[0], 200, "/ready")
    c[1].signal(signal.SIGTERM)
    check(b"log_lines_dropped" in c[1].process.stderr.read(), "the log reports the gap")
    equal(c[1].wait_end(), 0, "exit status")


def test_ready_means_that_another_member_may_stop(t):
    """One follower still has the old address of the other one in its cache."""
    c = t.cluster(3, http=True, start=False, calm=True)
    systems = {node: FaultySystem.of(node) for node in c.nodes}
    for node in c.nodes:
        node.members = ",".join(f"{n.id}=pod{n.id}:{n.port}" for n in c.nodes)
        node.extra += ["--advertise", node.address]
        for other in c.nodes:
            systems[node].point(f"pod{other.id}", "127.0.0.1")
    leader = c.start().ready()
    moved, stale = c.others(leader)
    moved.stop()
    systems[stale].point(f"pod{moved.id}", "127.0.0.2")
    moved.start()
    c.append("k", "v", ack="all", call_ms=CALL_MS)
    for node in (moved, stale):
        wait(lambda n=node: "both directions" in health(n, "/ready")[1], 10, "it is not ready")
    systems[stale].point(f"pod{moved.id}", "127.0.0.1")
    wait(lambda: all(health(node, "/ready")[0] == 200 for node in c.nodes), 20, "all are ready")
    leader.kill()
    c.append("k", "v", call_ms=CALL_MS)


def test_status_does_not_wait_for_an_endpoint_that_refuses(t):
    """The wait for a connection would make every attempt last a second."""
    c = t.cluster(3)
    c.others(c.leader())[0].stop()
    wait(lambda: c.status()["health"]["state"] == "member_away", 10, "the member is missed")
    wait(lambda: c.cli("status").ok().seconds < 0.8, 5, "a prompt status")


def test_leadership_moves_on_request_without_a_failed_append(t):
    c = t.cluster(3)
    appender = Appender(c, batch=5)
    with appender.feeding():
        for node in c.nodes * 2:
            equal(c.cli("member", "lead", str(node.id)).ok().json,
                  [{"leader": node.id, "undone_by": 0}], "output")
            check(c.leader() is node, f"member {node.id} leads")
    check_once(c, appender, appender.finish())
    c.cli("member", "lead", "9").fails("there is no member 9")
    c[1].stop()
    wait(lambda: "does not answer" in c.cli("member", "lead", "1").fails().text, 10, "a refusal")
    c.append("k", "v")
