"""Kafka itself decides what is right on its port. tests/kafka/comparison/differences.txt lists the
exceptions. A failed comparison of replies leaves all requests in oracle.out."""

import re

import pytest

import clients
from comparison import (accepted, admin, broker, groups, layouts, logins, matrix, quotas, records,
                        rights, schemas, shares, transactions)
from comparison.pair import Pair
from harness import check, equal
from kafka_clusters import LOGINS, bootstrap, kafka_cluster
from kafka_messages import served_apis

SEQUENCES = {records.Records: 12, records.Batches: 20, records.Producers: 6, admin.Tools: 2,
             admin.Topics: 16, admin.Settings: 24, groups.Offsets: 6, groups.Classic: 20,
             groups.Silent: 1, groups.Consumers: 12, groups.Moves: 4, groups.Mixed: 4,
             groups.Patterns: 1, transactions.Transactions: 16, transactions.Timeouts: 1,
             transactions.OfClassic: 4, transactions.OfConsumers: 4, transactions.Overtaken: 1,
             transactions.Inspected: 3, rights.Acls: 8, rights.Users: 8, quotas.Quotas: 3,
             shares.Shares: 3}


def expect_none(differences):
    lines = list(dict.fromkeys(differences))
    equal(len(lines), 0, "\n".join([*lines[:40], "the number of differences"]))


def test_layouts_and_errors_are_those_of_the_java_client(t):
    found = [*layouts.of_messages(), *layouts.of_errors(schemas.error_names(t))]
    expect_none(line for line in found if not accepted.is_accepted(line))


@pytest.mark.long
def test_franz_go_takes_the_port_for_a_recent_kafka(t):
    program = clients.franz(clients.HERE / "comparison/version.go")
    guess = t.run(*program, bootstrap(kafka_cluster(t))).ok().out.decode()
    check([*map(int, re.search(r"v(\d+)\.(\d+)", guess).groups())] >= [2, 8], guess)


@pytest.mark.timeout(1200)
def test_random_requests_get_the_replies_of_a_real_broker(t):
    with open(f"{t.dir}/oracle.out", "w", buffering=1) as trace:
        pair = Pair(broker.start(t)[0], kafka_cluster(t, 1, LOGINS, calm=True)[1].kafka_port, trace)
        equal(set(pair.offered), set(served_apis()), "the offered APIs")
        for sequence, count in SEQUENCES.items():
            for _ in range(count):
                sequence(pair).run()
    expect_none(pair.unaccepted)
    equal(pair.never_compared(), [], "the offered versions without a comparison")


@pytest.mark.long
@pytest.mark.timeout(600)
def test_kafka_configs_prints_the_quotas_as_with_a_real_broker(t):
    def tool(port, text):
        done = t.run(*clients.java(), "org.apache.kafka.tools.ConfigCommand", "--bootstrap-server",
                     f"127.0.0.1:{port}", *text.split(), timeout=120)
        return done.rc, sorted(sorted(re.split(",? ", s)) for s in done.out.decode().splitlines())

    ports = broker.start(t)[0], kafka_cluster(t)[1].kafka_port
    both = "--add-config producer_byte_rate=1024,consumer_byte_rate=2048"
    for text, status in ((f"--alter --user ann {both}", 0),
                         (f"--alter --user ann --client-defaults {both}", 0),
                         (f"--alter --client app {both}", 0),
                         ("--alter --client app --delete-config producer_byte_rate", 0),
                         ("--alter --user ann --add-config producer_byte_rate=0", 1),
                         ("--describe --entity-type users", 0), ("--describe --client app", 0),
                         ("--describe --entity-type users --entity-type clients", 0)):
        kafka, replog = (tool(port, text) for port in ports)
        equal(replog, kafka, text)
        check(replog[0] == status and (status or replog[1]), f"{text}: {replog}")


@pytest.mark.long
@pytest.mark.timeout(1200)
def test_logins_and_acls_have_the_effect_that_they_have_in_a_real_broker(t):
    with open(f"{t.dir}/oracle.out", "w", buffering=1) as trace:
        port, sasl_port = broker.start(t)
        node = kafka_cluster(t, 1, LOGINS, calm=True)[1]
        pair, ports = Pair(port, node.kafka_port, trace), (sasl_port, node.users_port)
        logins.compare(pair, ports)
        refused = matrix.Matrix(pair, ports).run()
    expect_none(pair.unaccepted)
    equal(pair.never_compared(), [], "the offered versions without a comparison")
    equal(set(pair.offered) - refused, matrix.NEED_NO_RIGHT, "the APIs that no row has refused")
