"""Tests changes of the members, and directories that are copies."""

import re
import shutil
import threading
import time

from harness import SLOW, Appender, Loss, check, check_once, equal, free_port, put_back, wait
from log_events import lines_of
from operations import change, health, join, waits_at
from proxy import Proxy


def test_a_cluster_grows_shrinks_and_replaces_members_while_clients_append(t):
    c = t.cluster(1)
    new = [t.node(node_id) for node_id in (2, 3, 4, 5)]
    c.nodes += new  # clients know all addresses from the beginning
    load = Appender(c, prefix="g")
    del c.nodes[1:]
    thread = threading.Thread(target=load.feed_until_told)
    thread.start()
    try:
        join(c, new[0])
        join(c, new[1])
        change(c, "add", "2")
        time.sleep(1)  # a person types the next command
        change(c, "add", "3", "--wait")
        changes = "\n".join(lines_of(c[1].log(), "members_changed"))
        check('members="1, 2, 3"' in changes, changes)
        check(not re.search(r'members="1, \d( incoming)?"', changes), "two never vote alone")
        for node in new[2:]:
            join(c, node)
            change(c, "add", str(node.id), "--wait")
        equal({m["role"] for m in c.members()["members"]}, {"voter"}, "the roles of five members")
        for node_id in (1, 2, 3):  # number 1 has been the leader so far
            lost = c[node_id]
            lost.kill()
            shutil.rmtree(lost.dir)
            c.nodes.remove(lost)
            c.leader()
            join(c, lost)
            change(c, "replace", str(node_id), "--wait")
        for node_id in (4, 5):
            removed = c[node_id]
            wait(lambda i=node_id: c.cli("member", "remove", str(i)).rc == 0, 20, "it is removed")
            c.nodes.remove(removed)
            wait(lambda n=removed: "was removed from the cluster" in n.log(), 20, "it is told")
    finally:
        load.told = True
        thread.join()
    acks = load.finish()
    check(len(acks) > 100, f"clients could append all the time: {len(acks)} acknowledged")
    c.wait_equal()
    for node in c.nodes:
        check_once(c, load, acks, at=node, local=True)


def test_a_removal_that_would_stop_the_cluster_is_refused(t):
    c = t.cluster(3, calm=True)
    leader = c.leader()
    dead, alive = c.others(leader)
    dead.kill()
    wait(lambda: not c.member(dead.id, c.status(at=leader))["online"], 10, "it is absent")
    wait(lambda: "would be absent" in c.cli("member", "remove", str(alive.id)).text, 10,
         "the wrong member is not removed")
    c.append("k", "the cluster goes on")
    change(c, "remove", str(dead.id))
    equal(len(c.members()["members"]), 2, "the number of members")


def test_a_released_member_holds_nothing_back_and_receives_everything_again(t):
    c = t.cluster(3, extra=["--segment-bytes", "64K"])
    absent = c.others(c.leader())[0]
    c.append_lines([f"k{i}\tv" for i in range(50)], batch=10)
    c.wait_equal()
    c.cli("member", "release", str(absent.id)).fails("FAILED_PRECONDITION.*is connected")
    absent.kill()
    rest = c.others(absent)
    c.append_lines([f"k{i}\t{'w' * 3000}" for i in range(400)], batch=50)
    last = c.status()["last_seq"]
    got = c.cli("truncate", "--upto", str(last)).ok().json[0]
    equal([h["id"] for h in got["held_by"]], [absent.id], "who holds the log back")
    wait(lambda: c.cli("member", "release", str(absent.id)).rc == 0, 10, "it is released")
    wait(lambda: c.status()["first_seq"] > last, 20, "the log is truncated")
    equal(c.member(absent.id)["state"], "released", "the state of the absent member")
    absent.start()
    c.wait_equal(40)
    check("starting_again" in absent.log(), f"it began again: {absent.log()[-600:]}")
    with open(f"/proc/{absent.pid}/comm", encoding="ascii") as f:
        equal(f.read(), "replogd\n", "the name of the process")
    equal(c.cli("get", "k7", at=absent).ok().json[0]["value"], "w" * 3000, "its store")
    rest[0].kill()
    c.append("k", "the member counts again", call_ms=20000)


def test_a_released_member_still_replaces_a_lost_one(t):
    """Only one member has everything when the released one returns. Together they are a majority."""
    c = t.cluster(3, extra=["--segment-bytes", "64K"])
    kept = c.leader()
    absent, lost = c.others(kept)
    absent.kill()
    c.append_lines([f"k{i}\t{'w' * 3000}" for i in range(200)], batch=50)
    last = c.status()["last_seq"]
    wait(lambda: c.cli("member", "release", str(absent.id)).rc == 0, 10, "it is released")
    c.cli("truncate", "--upto", str(last)).ok()
    wait(lambda: c.status()["first_seq"] > last, 20, "the log is truncated")
    lost.kill()
    shutil.rmtree(lost.dir)
    absent.start()
    c.append("k", "the cluster goes on", call_ms=30000)
    wait(lambda: c.cli("get", "k7", at=absent).json[0].get("value") == "w" * 3000, 20, "its store",
         error=Loss)
    join(c, lost)
    change(c, "replace", str(lost.id), "--wait")
    c.wait_equal(40)


def test_a_member_that_joins_never_creates_a_cluster(t):
    c = t.cluster(3, start=False)
    node = t.node(4)
    node.members = f"4={node.address}"
    node.extra = ["--join", c.endpoints]
    node.start()
    address = c.nodes[0].address
    wait(lambda: f"address_unreachable address={address}" in node.log(), 10, "it names the address")
    c.start()
    c.nodes.append(node)
    waits_at(c, 4)
    change(c, "add", "4", "--wait")
    equal(len(c.members()["members"]), 4, "the number of members")


def test_two_directories_with_one_number(t):
    c = t.cluster(3)
    join(c, t.node(4))
    join(c, t.node(4, "another"))
    waiting = wait(lambda: len(w := c.members()["waiting"]) == 2 and w, 10, "both wait")
    refused = c.cli("member", "add", "4")
    check(refused.rc == 2 and "several directories wait as member 4" in refused.text, refused.text)
    chosen, other = waiting
    change(c, "add", "4", "--incarnation", chosen["incarnation"], "--wait")
    members = c.members()
    equal([m["incarnation"] for m in members["members"] if m["id"] == 4], [chosen["incarnation"]],
          "the directory that was taken in")
    equal([w["incarnation"] for w in members["waiting"]], [other["incarnation"]], "the other waits")
    c.append("k", "nobody is disturbed")


def test_an_absent_member_is_released_at_the_limit(t):
    c = t.cluster(3, extra=["--segment-bytes", "64K", "--retain-bytes", "100K",
                            "--absent-limit", "500K"])
    absent = c.others(c.leader())[0]
    absent.kill()

    def is_released():
        c.append_lines([f"k{i}\t{'w' * 3000}" for i in range(100)], batch=10)
        return c.member(absent.id)["state"] == "released"

    wait(is_released, 20, "it is released")
    wait(lambda: c.status()["first_seq"] > 100, 20, "the log is truncated")
    absent.start()
    c.wait_equal(40)


def test_a_member_that_was_set_back_to_an_older_state_is_refused(t):
    c = t.cluster(3, http=True)
    victim = c.others(c.leader())[0]
    c.append_lines([f"k{i}\tv" for i in range(50)], batch=10)
    c.wait_equal()
    victim.kill()
    saved = t.copy(victim, "saved")
    victim.start()
    c.append_lines([f"k{i}\tw" for i in range(50)], batch=10)
    c.wait_equal()
    victim.kill()
    put_back(saved, victim.dir)
    victim.start()
    wait(lambda: "set back to an older state" in victim.log(), 20, "the member knows why")
    code, text = wait(lambda: health(victim)[0] == 503 and health(victim), 10, "its health fails")
    check("older state" in text, f"/health says why: {code} {text}")
    status = c.status(at=c.leader())
    check(c.member(victim.id, status)["match_seq"] < status["last_seq"], "it seems complete")
    check("older state" in c.member(victim.id, status)["problem"], "the status says why")
    victim.kill()
    shutil.rmtree(victim.dir)
    victim.start()
    waits_at(c, victim.id)
    change(c, "replace", str(victim.id), "--wait")
    c.wait_equal()


def test_a_clone_is_refused_and_the_original_stays(t):
    c = t.cluster(3, http=True)
    c.append("k", "v")
    c.wait_equal()
    original = c.others(c.leader())[0]
    original.kill()
    clone = t.node(original.id, "clone")
    shutil.copytree(original.dir, clone.dir)
    t.run(t.replog, "moved", clone.dir).ok()  # the operator's mistake
    original.start()
    c.wait_equal()
    clone.http_port = free_port()
    clone.members = re.sub(rf"{original.id}=[^,]*", f"{clone.id}={clone.address}", original.members)
    clone.start()
    wait(lambda: "two processes use the identity" in clone.log(), 40, "the clone knows why")
    wait(lambda: health(clone)[0] == 503, 10, "its health fails")
    c.append("k", "w", call_ms=20000)
    wait(lambda: health(original)[0] == 200, 20, "the original is well")
    clone.kill()
    c.wait_equal()


def test_a_clone_that_was_dialled_first_is_given_up(t):
    """The others cannot reach the original when the clone appears."""
    c = t.cluster(3, http=True)
    c.wait_equal()
    original = c.others(c.leader())[0]
    original.kill()
    clone = t.node(original.id, "clone")
    shutil.copytree(original.dir, clone.dir)
    t.run(t.replog, "moved", clone.dir).ok()
    old, original.port = original.address, free_port()
    door = Proxy(original)
    door.rewrite = lambda data: b""
    clone.members = original.members.replace(old, clone.address)
    original.members = original.members.replace(old, door.address)
    original.start()
    wait(lambda: len(door.sockets) >= 2, 20, "the others dial the original")
    clone.start()
    wait(lambda: "two processes use the identity" in clone.log(), 60, "the clone is refused")
    door.rewrite = lambda data: data
    door.cut()
    seq = c.append("k", "v", call_ms=20000)["last_seq"]
    wait(lambda: t.run(t.replog, "-e", original.address, "get", "--stale", "k").rc == 0, 30,
         f"the original has seq {seq}")


def test_members_that_move_one_after_the_other_find_each_other(t):
    """Each one knows its own new address, and the old ones of the others. The leader writes new
    addresses to the log."""
    c = t.cluster(3)
    c.append("k", "before")
    for node in [*c.others(c.leader()), c.leader()]:
        node.stop()
        old, node.port = node.address, free_port()
        node.members = node.members.replace(old, node.address)
        node.start()
        wait(lambda: c.member(node.id)["state"] in ("leader", "follower"), 30, "it is back")
        time.sleep(4 * SLOW)  # a new address is written after two seconds
    c.append("k", "after")
    for node in c.nodes:
        node.stop()
    for node in c.nodes:
        node.start()
    c.ready()
    equal(c.cli("get", "k").ok().json[0]["value"], "after", "the value")
