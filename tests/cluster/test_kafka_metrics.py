"""Tests the errors and latencies of the Kafka port in /metrics."""

import re
import time

from harness import becomes, check, equal
from http_port import metric, scrape
from kafka_clusters import connect, kafka_cluster
from kafka_groups import UNKNOWN_MEMBER, Group
from kafka_wire import FETCH, PRODUCE, Record, batch, fetch_body, numbered, produce_body


def errors(node):
    return {" ".join(re.findall(r'"(\w+)"', series)): n for series, n in scrape(node).items()
            if series.startswith("replog_kafka_errors_total")}


def test_errors_of_requests_and_partitions_are_counted_also_without_a_reply(t):
    c = kafka_cluster(t, http=True)
    k = connect(c).create("users", 3, cleanup_policy="compact")
    equal(errors(c[1]), {}, "the errors of a sound client")
    keyless = batch([Record(None, b"v")])
    batches = {0: batch([Record(b"k", b"v")]), 1: keyless, 2: keyless}
    connect(c).send(PRODUCE, 3, produce_body("users", batches)).produced()
    k.fetch("missing")
    equal(Group(k, "readers").heartbeat(), UNKNOWN_MEMBER, "the heartbeat of an outsider")
    wanted = {"Produce INVALID_RECORD": 2, "Fetch UNKNOWN_TOPIC_OR_PARTITION": 1,
              "Heartbeat UNKNOWN_MEMBER_ID": 1}
    equal(errors(c[1]), wanted, "the errors")
    k.send(PRODUCE, 3, produce_body("users", {0: keyless}, acks=0))
    becomes(lambda: errors(c[1]), wanted | {"Produce INVALID_RECORD": 3}, 10, "with acks=0")


def test_latency_excludes_the_wait_for_records_and_for_members(t):
    c = kafka_cluster(t, http=True)
    k = connect(c).create("a")
    first = Group(k, "readers").enter()
    before = scrape(c[1])
    reader = connect(c).send(FETCH, 5, fetch_body("a", {0: 0}, wait_ms=30000))
    second = Group(connect(c), "readers").send_join()
    first.await_rebalance()
    time.sleep(3)
    k.write("a", numbered(1))
    equal((len(reader.fetched()[0].records), first.join()[0], second.joined()[0]), (1, 0, 0),
          "the replies")
    for api, n in (("Produce", 1), ("Fetch", 1), ("JoinGroup", 3)):
        equal(metric(c[1], f'kafka_request_seconds_count{{api="{api}"}}'), n, f"count of {api}")
        series = f'replog_kafka_request_seconds_sum{{api="{api}"}}'
        seconds = scrape(c[1])[series] - before.get(series, 0)
        check(0 < seconds < 2.5, f"{api} took {seconds} s")
