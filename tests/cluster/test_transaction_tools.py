"""Tests the requests, commands and figures that show open transactions."""

import time

import pytest
from browser import browser
from harness import becomes, check, equal, wait
from http_port import fetch, inventory, metric
from kafka_clusters import connect, kafka_cluster
from kafka_groups import Group
from kafka_messages import call, send
from kafka_transactions import PRODUCER_FENCED, Producer, read_isolated
from kafka_wire import NOT_LEADER, Connection, batch, numbered

NOT_COORDINATOR, POLICY_VIOLATION, NOT_FOUND = 16, 44, 105


def held(t, size=1, names="on"):
    """`stuck` holds back partition 1 of `a` from offset 1 on, and two further partitions."""
    c = kafka_cluster(t, size, ["--http-log-names", names], http=True)
    k = connect(c).create("a", 3).create("a-b")
    Producer(k, "done").init().write("a", "x", 1).commit()
    p = Producer(k, "stuck").init().write("a", "y z", 1).write("a-b", "y").write("a", "y")
    return c, k, p


def listed(k, **filters):
    reply = call(k, "ListTransactions", 1, **filters)
    return reply.error_code or {x.transactional_id: x.transaction_state
                                for x in reply.transaction_states}


def described(k, name):
    return call(k, "DescribeTransactions", 0, transactional_ids=[name]).transaction_states[0]


def producers(k):
    (found,) = call(k, "DescribeProducers", 0,
                    topics=[{"name": "a", "partitions": [1]}]).topics[0].partitions
    return found.error_code or sorted((x.last_sequence, x.current_txn_start_offset)
                                      for x in found.active_producers)


def ends(node, outcome):
    return metric(node, f'transactions_ended_total{{outcome="{outcome}"}}')


def test_requests_describe_ids_and_producers(t):
    _, k, p = held(t)
    Producer(k, "again", modern=False).init().write("a", "x").commit().init()
    Producer(k, "undone").init().write("a", "x").abort()
    k.produce("a", batch(numbered(3), producer=(7, 0, 0)), partition=1)
    equal(listed(k), {"stuck": "Ongoing", "done": "CompleteCommit", "again": "Empty",
                      "undone": "CompleteAbort"}, "all ids")
    equal([[*listed(k, state_filters=["Ongoing", "odd"])], [*listed(k, state_filters=["odd"])],
           [*listed(k, producer_id_filters=[-1, p.pair[0], 1])],
           [*listed(k, duration_filter=600_000)]], [["stuck"], [], ["stuck"], ["again"]], "filters")
    x = described(k, "stuck")
    equal(((x.producer_id, x.producer_epoch), [(y.name, y.partitions) for y in x.topics]),
          (p.pair, [("a", [0, 1]), ("a-b", [0])]), "the description")
    check(abs(x.transaction_start_time_ms / 1000 - time.time()) < 600, "its beginning")
    equal(producers(k), [(0, -1), (1, 1), (2, -1)], "the last sequences and the first offsets")


def test_the_commands_find_and_abort_a_transaction(t):
    c, k, p = held(t)
    equal(Group(k, "g").commit("a", {1: 1}), [0], "a commit")
    for words in (("topic", "describe", "a"), ("group", "describe", "g")):
        equal(c.cli(*words).ok().json[0]["held"],
              [{"topic": "a", "partition": i, "offset": i} for i in (0, 1)], "held partitions")
    equal([(x["id"], x["logs"]) for x in c.cli("transaction", "list").ok().json],
          [("stuck", "a,a#1,a-b")], "the list")
    c.cli("transaction", "abort", "done").fails("FAILED_PRECONDITION", "no open transaction")
    c.cli("transaction", "abort", "stuck").ok()
    equal([p.try_end(True), p.try_end(False), p.try_init()], [PRODUCER_FENCED] * 3, "the producer")
    equal(([r.key for r in read_isolated(k, "a", 1)], listed(k)["stuck"], ends(c[1], "fenced")),
          ([b"x"], "CompleteAbort", 1), "the effects")
    check("held" not in c.cli("topic", "describe", "a").ok().json[0], "nothing is held")


def test_an_unknown_id_changes_nothing(t):
    c = kafka_cluster(t)
    k = connect(c)
    before = call(k, "ApiVersions", 3).finalized_features
    c.cli("transaction", "abort", "nobody").fails("NOT_FOUND", "transaction list")
    equal((c.cli("transaction", "list").ok().out, listed(k), described(k, "nobody").error_code,
           call(k, "ApiVersions", 3).finalized_features), (b"", {}, NOT_FOUND, before), "the state")


def test_a_new_leader_answers_and_followers_refuse(t):
    c, _, _ = held(t, 3)
    (old := c.leader()).kill()
    becomes(lambda: producers(connect(c)), [(0, -1), (1, 1)], 20, "the producers")
    follower = next(node for node in c.others(c.leader()) if node is not old)
    k = Connection(follower.kafka_port)
    equal((listed(k), described(k, "stuck").error_code, producers(k)),
          ({}, NOT_COORDINATOR, NOT_LEADER), "the answers of a follower")
    becomes(lambda: metric(follower, "transactions_open"), 1, 10, "its metric")
    c.cli("transaction", "abort", "stuck", at=follower.address).ok()
    becomes(lambda: metric(follower, "transactions_oldest_seconds"), 0, 10, "the age")


def test_a_leader_without_the_port_times_out_and_hides_names(t):
    c, k, _ = held(t, names="off")
    Producer(k, "my secret", timeout_ms=3000).init().write("a", "x", 2)
    c[1].kill()
    c[1].extra = c[1].extra[:-2]
    c.start().ready()
    becomes(lambda: ends(c[1], "timed_out"), 1, 20, "the timeout")
    wait(lambda: 'transactional_id="my secret"' in c[1].log(), 10, "the log line")
    becomes(lambda: [(x.get("name"), x.get("topic"), x["partitions"], x["lag"])
                     for x in inventory(c[1]).get("transactions", {}).get("rows", [])],
            [(None, None, 3, 4)], 10, "the page's list")
    age_s = metric(c[1], "transactions_oldest_seconds")
    wait(lambda: metric(c[1], "transactions_oldest_seconds") > age_s + 2, 10, "the age grows")
    c.cli("transaction", "abort", "stuck").ok()
    status = fetch(c[1], "/status.json").decode()
    equal([word in status for word in ("transaction_timed_out", "secret", "stuck")],
          [True, False, False], "the events of the page")


def test_the_page_names_a_transaction_in_a_browser(t):
    c, _, _ = held(t)
    with browser(t, f"http://127.0.0.1:{c[1].http_port}/") as page:
        page.shows("#transactions tbody tr", "stuck")
        page.shows("#transactions tbody .lag", "4")
        page.check_layout("transactions")


@pytest.mark.timeout(600)
def test_many_ids_are_listed_and_skipped(t):
    c, k, _ = held(t)
    equal(Group(k, "g").commit("a", {1: 1}), [0], "a commit")
    connections = [connect(c) for _ in range(400)]
    for i in range(300):
        for receive in [send(each, "InitProducerId", 0, transactional_id=f"{i}-{n}".ljust(255, "x"),
                             transaction_timeout_ms=1) for n, each in enumerate(connections)]:
            equal(receive().error_code, 0, "a new id")
        if i == 199:
            equal(len(listed(k)), 80_002, "a list beyond the usual memory of a request")
    equal((listed(k), listed(k, state_filters=["Ongoing"])),
          (POLICY_VIOLATION, {"stuck": "Ongoing"}), "the lists")
    equal([g["name"] for g in c.cli("group", "list").ok().json], ["g"], "the groups")
    equal(Group(k, "h").commit("a", {1: 1}), [0], "a commit")
    becomes(lambda: inventory(c[1])["groups"]["count"], 2, 10, "the groups of the page")
