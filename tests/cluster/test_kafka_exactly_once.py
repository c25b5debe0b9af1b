"""Tests the transactional producers of five clients against three members."""

import re
import time

import pytest

from bank import PARTITIONS, TELLERS, Bank
from drivers import start
from harness import equal, sound, wait
from kafka_clusters import bootstrap, connect, kafka_cluster
from kafka_groups import Group
from kafka_messages import call
from kafka_transactions import Producer
from kafka_wire import Connection

pytestmark = pytest.mark.timeout(900)  # the first test of a client installs it
PATIENCE_S = 90


@pytest.mark.parametrize("kind", TELLERS)
def test_transfers_are_booked_once_through_aborts_fencing_and_kills(t, kind):
    def interrupt(action):
        before = len(bank.update().attempts["committed"])
        bank.order(100)
        wait(lambda: len(bank.update().attempts["committed"]) > before, PATIENCE_S, "work", 0.01)
        action()
        bank.audit(PATIENCE_S)

    def replace_teller():
        teller.kill()
        bank.hire(kind)

    program, c = TELLERS[kind](), kafka_cluster(t, 3, calm=True)
    bank = Bank(c, bootstrap(c), connect(c), {kind: program})
    teller = bank.hire(kind)
    bank.order(30)
    bank.audit(PATIENCE_S)
    equal(teller.errors, [], "the errors without a fault")
    sound(sum(connect(c).offset("debits", partition=p)[1] for p in range(PARTITIONS)) > 30,
          "the books have aborted entries")

    equal(call(connect(c), "InitProducerId", 0, transactional_id=f"{kind}.0",
               transaction_timeout_ms=1000).error_code, 0, "the start of a rival")
    bank.order(10)
    bank.audit(PATIENCE_S)
    sound(re.search("(?i)fenced|epoch", str(teller.errors)), f"it was fenced: {teller.errors}")

    interrupt(replace_teller)
    interrupt((leader := c.leader()).kill)
    leader.start()
    c.wait_equal()
    c.leader().kill()  # between two transactions
    bank.order(10)
    bank.audit(PATIENCE_S)
    equal(sum(Group(connect(c), kind).offsets().values()), len(bank.transfers), "the offsets")


def test_librdkafka_finds_the_coordinator_of_each_group_after_failovers(t):
    def commit(offset):
        for consumer in consumers:
            producer.begin_transaction()
            producer.produce("a", b"x")
            producer.flush()
            producer.send_offsets_to_transaction([k.TopicPartition("a", 0, offset)],
                                                 consumer.consumer_group_metadata(), 30)
            producer.commit_transaction()
            time.sleep(4)  # until no connection changes any more

    c, client = start(t)
    client.create("a")
    k = client.module
    producer = k.Producer(client.options(transactional_id="t"))
    consumers = [k.Consumer(client.options(group_id=group)) for group in "ghi"]
    producer.init_transactions()
    commit(1)
    c.leader().kill()
    commit(2)
    equal([[*Group(connect(c), g).offsets().values()] for g in "ghi"], [[2]] * 3, "the offsets")


def test_only_a_producer_that_may_be_stuck_loses_its_connection(t):
    def seeker(node, software="librdkafka", key_type=1):
        call(k := Connection(node.kafka_port), "ApiVersions", 3, client_software_name=software,
             client_software_version="2.12.0")
        equal(call(k, "FindCoordinator", 2, key="t", key_type=key_type).error_code, 0, "the error")
        return k

    early = seeker((c := kafka_cluster(t))[1])
    time.sleep(3)
    equal(call(early, "ApiVersions", 0).error_code, 0, "the error before any failover")
    c.stop()
    c.start().ready()
    p = Producer(connect(c).create("a"), modern=False).init()
    p.k = seeker(c[1])
    spared = [p.offset("g", "a", 1).commit().k, seeker(c[1], "kgo"), seeker(c[1], key_type=0)]
    time.sleep(0.5)
    equal(seeker(c[1]).rest(), b"", "the bytes before the end")
    call(k := connect(c), "ApiVersions", 3, client_software_name="confluent-kafka-go",
         client_software_version="2.12.0")
    Producer(k, "u").init().call("AddOffsetsToTxn", 0, group_id="g")
    equal(k.rest(), b"", "the bytes before the end, if no offsets follow")
    for k in spared:
        equal(call(k, "ApiVersions", 0).error_code, 0, "the error in another connection")
