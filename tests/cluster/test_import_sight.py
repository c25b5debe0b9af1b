"""Tests that replog-import takes no empty answer of a real broker for a proof, and names what it
cannot carry from there."""

import glob
import os
import pathlib
import struct
import types

import pytest

import clients
from drivers import Confluent, background, finish
from harness import Test, becomes, check, equal, free_port, wait
from importing import Broker, Import, commit, findings, refusals
from kafka_clusters import LOGINS, connect, kafka_cluster
from kafka_groups import Group, listed
from kafka_messages import call
from kafka_wire import Connection, Record, numbered

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]
TOPIC, GROUP, CLUSTER = 2, 3, 4
READ, DESCRIBE, DESCRIBE_CONFIGS, ALL = 3, 8, 10, 2
DENY, ALLOW = 2, 3


def secured(t: Test, *settings: str) -> tuple[Confluent, Import]:
    """Returns a client with all rights, and an import whose user has none."""
    port, login = free_port(), "org.apache.kafka.common.security.plain.PlainLoginModule required"
    old = Confluent(types.SimpleNamespace(nodes=[Broker(
        t, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:ANONYMOUS", "sasl.enabled.mechanisms=PLAIN",
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,"
        "SASL_PLAINTEXT:SASL_PLAINTEXT",
        f'listener.name.sasl_plaintext.plain.sasl.jaas.config={login} user_mover="pw";', *settings,
        listeners=f",SASL_PLAINTEXT://127.0.0.1:{port}")]))
    (file := pathlib.Path(t.dir, "kafka.properties")).write_text(
        f"bootstrap.servers=127.0.0.1:{port}\nsecurity.protocol=SASL_PLAINTEXT\n"
        "sasl.mechanism=PLAIN\nsasl.username=mover\nsasl.password=pw\n", encoding="ascii")
    return old, Import(t, old, kafka_cluster(t, 1, LOGINS), "--from", str(file))


def wire(old: Confluent) -> Connection:
    return Connection(old.c.nodes[0].kafka_port)


def add(old: Confluent, kind: int, name: str, *operations: int, permission: int = ALLOW) -> None:
    """Gives the importer ACLs, and waits until the broker has them. A final * marks a prefix."""
    k, is_prefix = wire(old), len(name) > 1 and name.endswith("*")

    def count() -> int:
        return sum(len(r.acls) for r in call(
            k, "DescribeAcls", 2, resource_type_filter=1, pattern_type_filter=1, operation=1,
            permission_type=1).resources)

    n_before = count()
    call(k, "CreateAcls", 2, creations=[
        {"resource_type": kind, "resource_name": name[:-1] if is_prefix else name,
         "resource_pattern_type": 3 + is_prefix, "principal": "User:mover", "host": "*",
         "operation": operation, "permission_type": permission} for operation in operations])
    becomes(count, n_before + len(operations), 30, "the ACLs")


def test_each_missing_right_is_refused(t: Test) -> None:
    old, imp = secured(t)
    for topic in ("orders", "orders-eu", "orders-secret", "orders-vault-1"):
        old.write(old.create(topic), numbered(3), enable_idempotence=True)
    for group in ("billing", "secret"):
        commit(old, group, "orders", 2)
    one = ("--topics", "orders", "--acls", "none")
    add(old, TOPIC, "orders", READ, DESCRIBE_CONFIGS)
    equal(sorted(refusals(imp, *one)), ["ACLs", "groups", "hidden-quotas"], "without any right")
    imp.call("run", *one).fails("PERMISSION_DENIED")
    add(old, CLUSTER, "kafka-cluster", DESCRIBE_CONFIGS)
    add(old, TOPIC, "__consumer_offsets", DESCRIBE)
    equal(sorted(refusals(imp, *one)), ["ACLs", "groups"], "with the settings of the cluster")
    add(old, CLUSTER, "kafka-cluster", DESCRIBE)
    check("on all groups" in refusals(imp, *one)["groups"], "without the groups")
    add(old, GROUP, "*", DESCRIBE)
    imp.call("plan", *one).ok()
    equal(list(refusals(imp)), ["topics"], "all topics")
    add(old, TOPIC, "ordersa*", DESCRIBE)  # it must not answer for the whole prefix
    hidden = refusals(imp, "--topics", "orders.*", "--without", "topic:ordersb*")
    equal(list(hidden), ["orders*"], "a hidden prefix")
    check("--without" not in hidden["orders*"], "the advice would leave out a visible topic")
    equal(list(refusals(imp, "--topics", "orders|orders-eu")), ["orders-eu"], "a hidden name")
    add(old, TOPIC, "*", READ, DESCRIBE_CONFIGS)
    for kind, name in ((TOPIC, "orders-secret"), (TOPIC, "orders-vault*"), (TOPIC, "other"),
                       (GROUP, "secret")):
        add(old, kind, name, ALL, permission=DENY)
    equal(sorted(refusals(imp, "--topics", "orders.*")),
          ["orders-secret", "orders-vault*", "secret"], "what the DENYs hide")
    done = imp.call("finish", "--topics", "orders.*", "--without", "topic:orders-secret",
                    "--without", "topic:orders-vault*", "--without", "group:secret").ok()
    equal(sorted(findings(done, "proved")), ["orders", "orders-eu"], "the topics")
    equal(listed(connect(imp.c)), ["billing"], "the groups")


def test_finish_waits_for_groups_that_are_offline(t: Test) -> None:
    old, imp = secured(t, f"log.dirs={t.dir}/kafka,{t.dir}/second",
                       "offsets.topic.num.partitions=1", f"metadata.log.dir={t.dir}/metadata",
                       "replica.high.watermark.checkpoint.interval.ms=500")
    old.write(old.create("orders"), numbered(3), enable_idempotence=True)
    commit(old, "billing", "orders", 2)
    for kind, name in ((TOPIC, "*"), (GROUP, "*"), (CLUSTER, "kafka-cluster")):
        add(old, kind, name, ALL)
    failing = os.path.dirname(glob.glob(f"{t.dir}/*/__consumer_offsets-0")[0])
    check(not os.path.exists(f"{failing}/orders-0"), "the topic has another directory")
    os.rename(failing, f"{t.dir}/gone")
    pathlib.Path(failing).touch()
    becomes(lambda: call(wire(old), "ListGroups", 2), {"throttle_time_ms": 0, "error_code": 0,
                                                       "groups": []}, 60, "the empty answer")
    imp.call("plan").fails("UNAVAILABLE", "a part of its groups")
    imp.start(verb="finish")
    wait(lambda: imp.said("waiting") or imp.process.poll() is not None, 60, "a message")
    equal((imp.process.poll(), imp.stop()), (None, 1), "the status of a command that waits")


def test_groups_of_all_types_quotas_and_defaults_are_named(t: Test) -> None:
    old = Confluent(types.SimpleNamespace(nodes=[Broker(
        t, "share.coordinator.state.topic.replication.factor=1", "num.partitions=6",
        "share.coordinator.state.topic.min.isr=1", "share.coordinator.state.topic.num.partitions=1",
        "auto.create.topics.enable=false", "offset.metadata.max.bytes=8000")]))
    imp = Import(t, old, kafka_cluster(t))
    for topic in ("lines", "counts", "other"):
        old.write(old.create(topic), [Record(b"k", b"a word")], enable_idempotence=True)
    streams = background(t, "streams", *clients.java(clients.HERE / "WordCount.java"),
                         f"bootstrap.servers={imp.options[1]}", "application.id=words",
                         "state.dir=state", "group.protocol=streams", "commit.interval.ms=9000000")
    member = old.member("lines", "modern", group_protocol="consumer", enable_auto_commit=False)
    old.take(member, 1)
    sharer = old.module.ShareConsumer(old.options(group_id="senders"))
    sharer.subscribe(["lines"])

    def plan_names_all() -> bool:
        sharer.poll(1)
        plan = imp.call("plan", "--topics", "lines")
        return sorted(findings(plan, "running")) == ["modern", "senders", "words"]

    wait(plan_names_all, 180, "the groups in the plan")
    equal(sorted(findings(imp.call("finish", "--topics", "lines").fails(), "refused")),
          ["modern", "senders", "words"], "the groups that stop finish")
    done = imp.call("finish", "--topics", "other").ok()
    equal(list(findings(done, "defaults").values()),
          ["topic_defaults = num.partitions=6, auto.create.topics.enable=false, retention.ms=-1, "
           "max.message.bytes=1048588\n"], "the defaults")
    finish(streams)
    member.close()
    sharer.close()

    imp.options += ["--topics", "lines", "--without", "group:words"]
    for name, note in (("g" * 300, ""), ("", ""), ("chatty", "x" * 5000), ("fine", "a\0b")):
        equal(Group(wire(old), name).commit("lines", {0: 1}, note), [0], "the commit")
    rate = {"value": struct.unpack("q", struct.pack("d", 1024))[0]}
    for entity, key in (({"user": "ann", "client-id": None}, "producer_byte_rate"),
                        ({"user": "ann", "client-id": None}, "request_percentage"),
                        ({"ip": "10.0.0.7"}, "connection_creation_rate")):
        call(wire(old), "AlterClientQuotas", 1, entries=[{
            "entity": [{"entity_type": k, "entity_name": v} for k, v in entity.items()],
            "ops": [{"key": key, **rate}]}])
    quotas = ["ip=10.0.0.7", "user=ann,client-id=<default>,request_percentage"]
    groups = ["", "chatty", "g" * 300]
    becomes(lambda: sorted(findings(imp.call("plan"), "refused")),
            sorted([*quotas, *groups]), 60, "the refusals of the plan")
    check("request_percentage=1024" in refusals(imp)[quotas[1]], "the value of a quota")
    names = [*(f"quota:{q}" for q in quotas), *(f"group:{g}" for g in groups)]
    imp.call("finish", *(word for name in names for word in ("--without", name))).ok()
    equal(Group(connect(imp.c), "fine").fetch(), (0, {"lines": (1, "a\0b", 0)}), "the position")
    equal(imp.c.cli("quota", "list").ok().json,
          [{"user": "ann", "client": "<default>", "produce": 1024, "consume": None}], "the quotas")
