"""Tests transactions in logs with keys: plain logs, full disks, and the errors of reads."""

import os
import time

import pytest
from harness import becomes, check, equal, wait
from kafka_clusters import add_port, connect, kafka_cluster
from kafka_transactions import Producer
from kafka_wire import INVALID_RECORD, STORAGE, Record, batch
from named_logs import Logs
from small_disks import SMALL, fill, free_mib, small_disk
from test_kafka_access import Shop
from test_kafka_transactions import words


def view(c, log="a"):
    return {r["key"]: r["value"] for r in c.cli("--log", log, "scan").ok().json[:-1]}


def create_log(c, name):
    c.cli("log", "create", name).ok()
    c.cli("topic", "set", name, "--config", "replog.transactions=true").ok()


def test_a_log_of_log_create_takes_transactions_if_it_asks(t):
    c = kafka_cluster(t)
    create_log(c, "a")
    c.cli("--log", "a", "append", "ann", "ordered").ok()
    p = Producer(connect(c)).init().write("a", "ann=paid bob=ordered")
    equal(view(c), {"ann": "ordered"}, "the keys while it is open")
    p.commit().write("a", "ann=lost bob").abort()
    c.cli("--log", "a", "append", "cy", "ordered").ok()
    wanted = {"ann": "paid", "bob": "ordered", "cy": "ordered"}
    equal((words(p.k), view(c)), ("0:ann 1:ann 2:bob 5:cy", wanted), "the records and keys")
    c.cli("log", "copy", "b", "--from", c.endpoints, "--from-log", "a").ok()
    equal((words(p.k, "b"), view(c, "b")), (words(p.k), wanted), "the copy")
    c.cli("--log", "a", "truncate", "--upto", c.status()["commit_seq"], "--yes").ok()
    c.cli("log", "copy", "c", "--from", c.endpoints, "--from-log", "a").ok()
    c[1].kill()
    c.start().ready()
    equal([view(c), view(c, "c")], [wanted] * 2, "the keys after a truncation and a crash")
    c.cli("backup", os.path.join(t.dir, "backup")).ok()


def test_a_log_takes_transactions_when_its_ttls_have_ended(t):
    c = kafka_cluster(t)
    create_log(c, "a")
    p = Producer(connect(c)).init()
    c.cli("--log", "a", "append", "brief", "v", "--ttl", "2s").ok()
    equal(p.try_produce("a", "k=v"), INVALID_RECORD, "the error")
    wait(lambda: "wait until they end" in c[1].log(), 5, "the advice")
    becomes(lambda: p.try_produce("a", "k=v"), 0, 20, "the error after the TTL")
    p.commit()
    equal(view(c), {"k": "v"}, "the keys")


def commit_on_a_full_disk(t, leave_mib, n_large):
    """Returns the cluster and its ballast, after the commit of k=2 and of records of 500 kB."""
    c = t.cluster(1, [*SMALL, "--reserve-bytes", "64M"], start=False)
    small_disk(disk := os.path.join(t.dir, "disk"), 300)
    add_port(c[1]).dir = os.path.join(disk, "data")
    c.start().ready()
    k = connect(c).create("a", cleanup_policy="compact").create("b")
    p = Producer(connect(c)).init().write("a", "k=1 other=1").commit()
    for i in range(n_large):
        p.write("a", [Record(b"large%d" % i, os.urandom(250_000).hex().encode())])
    p.write("a", "k=2")
    c.cli("checkpoint").ok()
    ballasts = []
    while len(ballasts) < 2 or free_mib(disk) > leave_mib:  # the member frees its segments
        ballasts.append(os.path.join(disk, f"ballast{len(ballasts)}"))
        os.rename(fill(disk, leave_mib), ballasts[-1])
        time.sleep(2)
    wait(lambda: k.produce("b", batch([Record(None, b"v")]))[0] == STORAGE, 20, "a refusal")
    c.cli("--log", "a", "append", "--delete", "none", call_ms=1000).fails("RESOURCE_EXHAUSTED")
    p.commit()
    return c, ballasts


def value(c, key, *options):
    return c.cli("--log", "a", "get", key, *options).ok().json[0]["value"]


@pytest.mark.parametrize("leave_mib, n_large", [(24, 4), (3, 0)])
def test_full_disks_settle_from_the_reserve(t, leave_mib, n_large):
    c, _ = commit_on_a_full_disk(t, leave_mib, n_large)
    equal([value(c, "other"), value(c, "k"), len(view(c))], ["1", "2", 2 + n_large], "the keys")


def test_full_disks_fail_a_get_whose_keys_do_not_fit(t):
    c, ballasts = commit_on_a_full_disk(t, 3, 1)
    c.cli("--log", "a", "get", "k", call_ms=5000).fails("RESOURCE_EXHAUSTED", "free some space")
    equal(value(c, "k", "--stale"), "1", "the stale value")
    for ballast in ballasts:
        os.remove(ballast)
    becomes(lambda: c.cli("--log", "a", "get", "k").rc, 0, 20, "the status of a get with space")
    equal(value(c, "k"), "2", "the value")


def test_a_timeout_names_only_a_permitted_id(t):
    shop = Shop(t, ann="read topic seen, read topic hidden, read tx/seen")
    for name in ("seen", "hidden"):
        k = shop.admin.create(name, cleanup_policy="compact")
        Producer(k, f"tx/{name}").init().write(name, "k=1")
        k.write(name, [Record(b"l", b"2", offset=1)])
    shop.c.cli_options = shop.keys.options("ann")
    for command in ("--log N read", "--log N scan", "--log N get k", "--log N get k l",
                    "topic consume N", "topic get N k"):
        shop.c.cli(*command.replace("N", "seen").split(), call_ms=500).fails('"tx/seen" holds')
        result = shop.c.cli(*command.replace("N", "hidden").split(), call_ms=500)
        result.fails("an open transaction holds back the records from offset 0 on")
        check("tx/" not in result.text, f"{command} reveals the id: {result}")


def test_a_get_at_a_follower_shortens_the_pause_between_rounds(t):
    """Without a read, each round would wait for a second."""
    c = kafka_cluster(t, 3)
    create_log(c, "a")
    p, logs = Producer(connect(c)).init(), Logs(t, c.others(c.leader())[0])
    waits = []
    for n in range(9):
        p.write("a", f"ann={n}").commit()
        began = time.monotonic()
        equal(logs("Get", log="a", key=b"ann").value, b"%d" % n, "the committed value")
        waits.append(time.monotonic() - began)
    check(min(waits[1:]) < 0.5, f"each get has waited for a whole pause: {waits}")
