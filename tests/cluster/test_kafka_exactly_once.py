"""Tests the transactional producers of five clients against three members."""

import os
import re
import threading
import time

import pytest

import clients
from bank import PARTITIONS, TELLERS, Bank
from drivers import start
from flows import Program
from harness import equal, sound, wait
from kafka_clusters import bootstrap, connect, kafka_cluster
from kafka_groups import Group
from kafka_messages import call
from kafka_transactions import Producer, read_isolated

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


def test_librdkafka_sends_its_offsets_after_outages(t):
    """Each producer races with the cluster's return, at another moment."""
    def send(i, offset):
        time.sleep(i / 12)
        producers[i].send_offsets_to_transaction([k.TopicPartition("a", 0, offset)], group, 60)
        sent.add((i, offset))

    c, client = start(t)
    client.create("a")
    k, sent = client.module, set()
    producers = [k.Producer(client.options(transactional_id=f"t{i}", transaction_timeout_ms=300000))
                 for i in range(24)]
    group = k.Consumer(client.options(group_id="g")).consumer_group_metadata()
    for p in producers:
        p.init_transactions()
    for offset in range(4):  # in the first round, they learn the coordinator of the group
        for p in producers:
            p.begin_transaction()
            p.produce("a", b"x")
        for p in producers:
            p.flush()
        for node in c.nodes if offset else ():
            node.kill()
        for i in range(24):
            threading.Thread(target=send, args=(i, offset), daemon=True).start()
        if offset:
            time.sleep(2)
            c.start().ready()
        wait(lambda offset=offset: len(sent) == 24 * (offset + 1), 45, "the offsets")
        for p in producers:
            p.commit_transaction()


def test_connections_close_until_the_offsets_arrive(t):
    def greeted(software="librdkafka"):
        call(k := connect(c), "ApiVersions", 3, client_software_name=software,
             client_software_version="2.12.0")
        return k

    c = kafka_cluster(t)
    connect(c).create("a")
    p = Producer(greeted(), modern=False).init().offset("g", "a", 1)
    early = greeted()
    time.sleep(3.5)
    p.commit()
    equal(call(early, "ApiVersions", 0).error_code, 0, "the error while nobody is stuck")
    p.k = greeted("confluent-kafka-go")
    p.must(p.call("AddOffsetsToTxn", 0, group_id="g").error_code).must(p.try_add("a"))
    equal(p.k.rest(), b"", "the bytes before the end, if no offsets follow")
    equal(greeted().rest(), b"", "the bytes before the end of the next connection")
    c[1].kill()
    c.start().ready()
    spared = [greeted("kgo"), greeted().create("b")]
    for _ in range(2):
        equal(greeted().rest(), b"", "the bytes before the end, at the next leader")
    p.k = connect(c)
    wait(lambda: p.try_offset("g", "a", 2) == 0, 5, "the offsets")
    spared.append(greeted())
    time.sleep(3.5)
    for k in spared:
        equal(call(k, "ApiVersions", 0).error_code, 0, "the error in another connection")


@pytest.mark.parametrize("client_id, faults", [
    ("orders-kafkajs", "cut lead cut none lead lead"), ("orders", "lead"),
    ("orders", "none none cut")])
def test_kafkajs_commits_on_new_connections(t, client_id, faults):
    c = kafka_cluster(t, 3, calm=True)
    connect(c).create("a")
    program = Program(t, "kafkajs", [*clients.kafkajs(clients.HERE / "tellers/pauser.cjs"),
                                     bootstrap(c), client_id])
    for fault in faults.split():
        os.write(program.process.stdin.fileno(), b"send\n")
        equal(wait(program.new_lines, PATIENCE_S, "the batch"), [["sent"]], "the output")
        if fault == "lead":
            c.cli("member", "lead", c.others(c.leader())[0].id).ok()
            time.sleep(1)  # until all members name the new coordinator
        os.write(program.process.stdin.fileno(), f"{fault}\n".encode())
        equal(wait(program.new_lines, PATIENCE_S, "the commit"), [["committed"]], fault)
    equal(len(read_isolated(connect(c), "a")), len(faults.split()), "the records")
