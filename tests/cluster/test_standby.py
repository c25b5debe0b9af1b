"""Standbys, the switch and the promotion with real processes. The rules are checked in
tests/unit/test_replica_standby.c, and the clients among the crossings."""

import math
import shutil
import time
from concurrent.futures import ThreadPoolExecutor

import archives
from harness import Appender, Cluster, becomes, check, check_once, equal, free_port, paused, wait
from http_port import scrape
from kafka_clusters import connect, kafka_cluster
from kafka_wire import Connection
from log_events import check_unlogged
from operations import change, waits_at
from standbys import add_standbys, ids_with, new_node, standby, take_in


def text_of(c, *args, at=None):
    return c.test.run(c.replog, "-e", at.address if at else c.endpoints, *args,
                      timeout=60).out.decode()


def lag_s(at, node):
    return scrape(at)[f'replog_standby_lag_seconds{{peer="{node.id}"}}']


def lose(nodes):
    for node in nodes:
        node.kill()


def test_a_standby_follows_and_its_absence_is_a_finding_of_its_own(t):
    c = t.cluster(1, http=True)
    standby(c, "status").fails("has no standby")
    far, = add_standbys(c, 1)
    c.append("key", "value")
    becomes(lambda: standby(c, "status").json[0]["loss_ms"], 0, 10, "the loss")
    equal(c.read("--from", "1", at=far, local=True)[-1]["value"], "value", "the standby's record")
    check("Healthy" in text_of(c, "status"), text_of(c, "status"))
    equal(lag_s(c[1], far), 0, "the leader's metric")
    wait(lambda: math.isfinite(lag_s(far, far)), 10, "the standby's metric")

    with paused([far]):
        c.append("later", "value", ack="all")
        wait(lambda: "is a standby, and away" in text_of(c, "status", at=c[1]), 20, "the finding")
        check("member replace" not in text_of(c, "status"), text_of(c, "status"))
        wait(lambda: lag_s(c[1], far) > 1, 10, "the lag grows")
        equal(standby(c, "status", at=c[1]).ok().json[0]["loss_ms"], None, "the loss")
    wait(lambda: "Healthy" in text_of(c, "status"), 20, "health")


def test_a_pause_of_a_standby_counts_for_its_lag_at_once(t):
    c = t.cluster(1, http=True)
    far, = add_standbys(c, 1)
    wait(lambda: lag_s(far, far) < 1, 10, "the standby's metric")
    with ThreadPoolExecutor(1) as thread:
        with paused([far]):
            time.sleep(1)  # heartbeats wait in its socket
            lose([c[1]])
            first = thread.submit(lag_s, far, far)
            time.sleep(2)
        for lag in (first.result(), *(lag_s(far, far) for _ in range(20))):
            check(lag > 1.8, f"a lag of {lag} s, two seconds after the loss of the voter")
    check("No leader is known" in text_of(c, "standby", "status", at=far), "the sentence")


def test_a_member_that_is_to_join_creates_no_cluster(t):
    c = t.cluster(1, ["--join", f"127.0.0.1:{free_port()}"], start=False)
    c[1].start()
    c.cli("init", call_ms=10000).fails("has the setting join")


def test_a_standby_is_no_broker_until_it_votes(t):
    def brokers(node):
        return sorted(Connection(node.kafka_port).metadata([])[0])

    c = kafka_cluster(t, 1)
    far, = add_standbys(c, 1)
    for node in c.nodes:
        becomes(lambda node=node: brokers(node), [1], 10, f"the brokers of member {node.id}")
    standby(c, "switch").ok()
    for node in c.nodes:
        becomes(lambda node=node: brokers(node), [2], 10, f"the brokers of member {node.id}")
    equal(connect(c).metadata([])[1], far.id, "the controller")


def test_a_switch_there_and_back_loses_no_append(t):
    c = t.cluster(3)
    cluster_id = c.status()["cluster_id"]
    add_standbys(c)
    appender = Appender(c)
    with appender.feeding():
        for target, voters in ((4, [4, 5, 6]), (5, [4, 5, 6]), (1, [1, 2, 3])):
            done = standby(c, "switch", "--to", target).ok().json[0]
            equal((done["voters"], ids_with(c, "voter")), (voters, voters), "the voters")
            check(done["leader"] in voters, f"the leader: {done}")
    check_once(c, appender, appender.finish())
    equal(c.wait_equal()["cluster_id"], cluster_id, "the cluster")


def test_a_switch_names_what_prevents_it(t):
    c = t.cluster(3)
    far, = add_standbys(c, 1)
    standby(c, "switch").fails("1 instead of 3 voters", "--fewer-voters")
    standby(c, "switch", "--to", 9).fails("member 9 is no standby")
    c.cli("member", "promote", far.id).fails("a standby")
    far.kill()
    wait(lambda: not c.member(far.id)["online"], 10, "the absence")
    standby(c, "switch", "--fewer-voters").fails("member 4 does not answer")
    far.start()
    wait(lambda: c.member(far.id)["online"], 10, "the return")
    equal(standby(c, "switch", "--fewer-voters").ok().json[0]["standbys"], [1, 2, 3], "standbys")


def test_a_switch_without_voters_points_to_the_promotion(t):
    c = t.cluster(1)
    voter, = c.nodes
    far, = add_standbys(c, 1)
    voter.kill()
    wait(lambda: "No leader is known" in text_of(c, "standby", "status", at=far), 20, "the loss")
    c.cli("--timeout", "2s", "standby", "switch").fails("use 'replog standby promote'")


def test_a_promotion_keeps_the_records_and_old_members_return_as_standbys(t):
    c = t.cluster(3)
    near, far = list(c.nodes), add_standbys(c)
    c.append_lines([f"k{i}\tv{i}" for i in range(100)], 10)
    old_id, records = c.wait_equal()["cluster_id"], c.lines()
    rehearsal = standby(c, "promote", "--dry-run").ok().json[0]
    equal([rehearsal[k] for k in ("promoted", "old_cluster_runs", "members")],
          [False, True, [4, 5, 6]], "the rehearsal")
    standby(c, "promote", "--yes").fails("still runs")

    lose(near)
    standby(c, "promote").fails("nothing has changed")
    check("May be lost" in text_of(c, "standby", "promote", "--dry-run"), "the plan")
    done = standby(c, "promote", "--yes").ok().json[0]
    check(done["promoted"] and done["cluster"] != old_id, f"the new cluster: {done}")
    c.nodes = far
    equal((c.lines(), ids_with(c, "voter")), (records, [4, 5, 6]), "the new cluster")
    equal(standby(c, "promote", "--yes").ok().json[0]["cluster"], done["cluster"], "a repetition")
    c.append("new", "value", ack="all")

    for node in near:
        node.start()
    for node in near:
        wait(lambda node=node: "superseded" in node.log(), 20, f"member {node.id} stops serving")
    c.cli("append", "old", "value", at=near[0], call_ms=1000).fails()
    for node in near:
        equal(node.stop(), 0, "the exit status")
        shutil.rmtree(node.dir)
        node.members = f"{node.id}={node.address}"
    take_in(c, near)
    equal(standby(c, "switch").ok().json[0]["voters"], [1, 2, 3], "the voters")
    equal(c.lines(), [*records, "new\tvalue"], "the records")
    c.cli("verify").ok()


def test_a_copy_of_an_old_member_has_the_records_that_a_promotion_has_lost(t):
    c = t.cluster(1)
    far, = add_standbys(c, 1)
    c.cli("log", "create", "orders").ok()
    c.cli("--log", "orders", "append", "kept", "value").ok()
    c.wait_equal()
    far.kill()
    c.cli("--log", "orders", "append", "lost", "value").ok()
    lose([c[1]])
    far.start()
    wait(lambda: c.status(at=far), 10, "the standby")
    equal(standby(c, "status").ok().json[0]["loss_ms"], None, "the loss without a leader")
    last_seq = standby(c, "promote", "--yes").ok().json[0]["last_seq"]
    c[1].start()
    wait(lambda: "superseded" in c[1].log(), 20, "the old member stops serving")
    equal(c[1].stop(), 0, "the exit status")
    saved = t.node(1, "copy")
    t.run("cp", "-aL", c[1].dir, saved.dir).ok()
    t.run(t.replog, "recover", saved.dir, "--rehearsal").ok()
    alone = Cluster(t, [saved])
    saved.start()
    lost = alone.cli("--log", "orders", "read", "--from", last_seq + 1).ok().out
    c.cli("--log", "orders", "append", "--file", "-", "--format", "json", stdin=lost, at=far).ok()
    equal([r["key"] for r in Cluster(t, [far]).read("--log", "orders")], ["kept", "lost"],
          "the records")


def test_a_new_standby_reports_no_removal_to_another_cluster(t):
    """After a promotion, an empty directory meets old members as well as new ones."""
    old, new = t.cluster(1, name="old"), t.cluster(1, name="new")
    node = new_node(new, 2)
    node.extra += ["--join", f"{old.endpoints},{new.endpoints}"]
    node.start()
    for c in (old, new):
        waits_at(c, node.id)
    change(new, "add", node.id, "--standby", "--wait")
    wait(lambda: "refused_by_peer" in old[1].log(), 10, "the refusal")
    check_unlogged([old[1]], "refused_by_peer", text="was removed")


def test_a_promotion_needs_a_majority_and_names_who_is_left_out(t):
    c = t.cluster(1)
    far = add_standbys(c)
    c.wait_equal()
    lose([c[1], *far[1:]])
    standby(c, "promote", "--yes").fails("do not answer: 3, 4")
    far[1].start()
    wait(lambda: c.status(at=far[1]), 10, "the second standby")
    done = standby(c, "promote", "--yes").ok().json[0]
    equal((done["members"], done["left_out"]), ([2, 3], [4]), "the members")
    Cluster(t, far[:2]).append("key", "value", ack="all")


def test_a_promotion_refuses_to_drop_what_the_archive_has(t):
    c = archives.archiving(t, archives.place(t), keep_ms=2000)
    far, = add_standbys(c, 1)
    c.wait_equal()
    equal(far.stop(), 0, "the exit status")
    c.append("only", "in the archive")
    archives.await_backup(c)
    lose([c[1]])
    far.start()
    wait(lambda: c.status(at=far), 10, "the standby")
    standby(c, "promote", "--yes").fails("archive", "--accept-loss")
    check(standby(c, "promote", "--yes", "--accept-loss").ok().json[0]["promoted"], "promoted")
    c.append("key", "value")
