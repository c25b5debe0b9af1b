"""Tests Kafka's clients and tools with the passwords of users, and with ACLs."""

import concurrent.futures
import re
import time

import pytest

from certificates import Certificates
from drivers import Confluent, Franz, Java, KafkaJS, KafkaPython, Kcat, Login, Sarama
from flows import Flow, flowing
from harness import Loss, becomes, check, equal, paused, sound
from kafka_clusters import LOGINS, connect, kafka_cluster
from kafka_groups import Group
from kafka_wire import Record
from log_events import check_unlogged

pytestmark = pytest.mark.timeout(900)  # the first test of a client installs it
MECHANISMS = "SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN"
PASSWORD = "correct=horse,battery staple"
OUTAGE_S = 7  # a member uses its users and ACLs for less time without a majority
# How each client reports a wrong password.
REFUSALS = {Java: "SaslAuthenticationException", Confluent: "_AUTHENTICATION",
            Kcat: "SASL authentication error", Franz: "SASL_AUTHENTICATION_FAILED",
            Sarama: "SASL Authentication failed", KafkaJS: "KafkaJSSASLAuthenticationError",
            KafkaPython: "SaslAuthenticationFailed"}
each_client = pytest.mark.parametrize("kind", REFUSALS)


class Secured:
    """A cluster with TLS, whose administrator has a certificate."""

    def __init__(self, t, size=3):
        self.keys = Certificates(t).for_cluster()
        self.c = kafka_cluster(t, size, tls=self.keys, calm=True)

    def add(self, user, *rights):
        return add_user(self.c, user, *rights)

    def client(self, kind, user, mechanism="SCRAM-SHA-512", password=PASSWORD):
        return kind(self.c, Login(mechanism, user, password, self.keys.path("ca.crt")))

    def admin(self):
        context = self.keys.client_context("client")
        context.set_alpn_protocols([])
        return connect(self.c, context)


def add_user(c, user, *rights):
    c.cli("user", "set", user, stdin=PASSWORD.encode() + b"\n").ok()
    c.cli("acl", "add", user, *rights).ok()


def records(*values):
    return [Record(None, value.encode()) for value in values]


def values_of(found):
    return [r.value.decode() for r in found]


def error_of(action):
    """Returns the text of the error that a client raises or prints, or None."""
    try:
        action()
    except Loss:
        raise
    except Exception as error:
        return f"{error!r} {error}"
    return None


def refused(action, words):
    error = error_of(action)
    sound(error, "the client was not refused")
    check(re.search(words, error), f"the error lacks {words!r}: {error}")


@each_client
def test_each_mechanism_writes_and_reads_with_the_usual_acls(t, kind):
    s = Secured(t)
    s.add("writer", "--producer", "--topic", "orders")
    s.add("reader", "--consumer", "--topic", "ord*", "--group", "billing-*")
    s.admin().create("orders")
    for n, mechanism in enumerate(MECHANISMS, 1):
        s.client(kind, "writer", mechanism).write("orders", records(mechanism))
        group = f"billing-{n}"
        equal(values_of(s.client(kind, "reader", mechanism).read("orders", n, group=group)),
              list(MECHANISMS[:n]), f"the records, with {mechanism}")
        becomes(lambda g=group: [*Group(s.admin(), g).offsets().values()], [n], 10, "the offset")
    refused(lambda: s.client(kind, "reader").write("orders", records("forbidden")),
            "(?i)authoriz")
    equal(values_of(s.admin().read("orders")), list(MECHANISMS), "the stored records")


@each_client
def test_a_wrong_password_is_reported_as_such(t, kind):
    s = Secured(t, 1)
    s.add("writer", "--producer", "--topic", "orders")
    for user, mechanism in (*(("writer", m) for m in MECHANISMS), ("nobody", MECHANISMS[0])):
        client = s.client(kind, user, mechanism, "a wrong guess")
        refused(lambda c=client: c.try_login("orders"), REFUSALS[kind])
    sound("a wrong guess" not in s.c[1].log(), "the log has the password")


def fail_over(c):
    """Kills the leader, and leaves the others without a majority for a while."""
    old = c.leader()
    with paused(c.others(old)[:1]):
        old.kill()
        time.sleep(OUTAGE_S)
        old.start()
        c.leader(30, c.others(c.others(old)[0]))


def check_no_refusals(c):
    check_unlogged(c.nodes, "login_refused")


@each_client
def test_an_outage_never_looks_like_a_wrong_password(t, kind):
    """Producers and members start again and again. They may give up, but only for other reasons."""
    def write(mechanism):
        while not outage.done():
            errors.append(error_of(lambda: s.client(kind, "app", mechanism).write(
                "noise", records("x"))))
            time.sleep(0.3)

    def read():
        return s.client(kind, "app").read("orders", 2, group="billing")

    s, errors = Secured(t), []
    s.add("app", "--producer", "--consumer", "--topic", "*", "--group", "billing*")
    s.admin().create("orders").create("noise")
    s.client(kind, "app").write("orders", records("before"))
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        member = pool.submit(lambda: errors.append(error_of(read)))
        becomes(lambda: len(Group(s.admin(), "billing").describe()[2]), 1, 60, "the members")
        outage = pool.submit(fail_over, s.c)
        for task in (outage, *[pool.submit(write, m) for m in MECHANISMS[1:]]):
            task.result()
        s.client(kind, "app").write("orders", records("after"))
        member.result()
    equal([e for e in errors if e and re.search(f"{REFUSALS[kind]}|(?i:authoriz)", e)], [],
          "the errors")
    equal(values_of(s.client(kind, "app").read("orders", 2, group="billing-2")),
          ["before", "after"], "the records")
    check_no_refusals(s.c)


def test_running_clients_go_on_after_an_outage(t):
    c = kafka_cluster(t, 3, LOGINS, calm=True)
    add_user(c, "app", "--producer", "--consumer", "--topic", "*", "--group", "*")
    flows = [Flow(c, "Java", False, Login("SCRAM-SHA-512", "app", PASSWORD, None).for_java()),
             Flow(c, "librdkafka", False, Login("PLAIN", "app", PASSWORD, None).for_librdkafka())]
    with flowing(flows) as await_progress:
        await_progress()
        fail_over(c)
    check_no_refusals(c)


# ---- Tools


def operator(s, kind):
    s.add("operator", "--cluster", "--operation", "alter")
    return s.client(kind, "operator")


def acls_of(c, user):
    return sorted((a["permission"], a["operation"], a["type"], a["pattern"], a["name"], a["host"])
                  for a in c.cli("acl", "list", user).ok().json)


def test_kafka_acls_makes_the_same_acls_as_replog(t):
    def tool(*args):
        return java.run("org.apache.kafka.tools.AclCommand", *args).ok().out.decode()

    java = operator(s := Secured(t), Java)
    tool("--add", "--allow-principal", "User:a", "--producer", "--topic", "orders",
         "--transactional-id", "tx")
    tool("--add", "--allow-principal", "User:a", "--consumer", "--topic", "pay", "--group", "pay",
         "--resource-pattern-type", "prefixed")
    tool("--add", "--deny-principal", "User:a", "--deny-host", "10.0.0.1", "--operation", "Read",
         "--topic", "payroll")
    for rights in ("--producer --topic orders --transactional-id tx",
                   "--consumer --topic pay* --group pay*",
                   "--deny --host 10.0.0.1 --operation read --topic payroll"):
        s.c.cli("acl", "add", "b", *rights.split()).ok()
    equal((acls_of(s.c, "a"), len(acls_of(s.c, "a"))), (acls_of(s.c, "b"), 9), "the ACLs")
    listed = tool("--list", "--topic", "payroll", "--resource-pattern-type", "match")
    equal(sorted(re.findall(r"User:b, host=(\S+), operation=(\w+), permissionType=(\w+)", listed)),
          [("*", "DESCRIBE", "ALLOW"), ("*", "READ", "ALLOW"), ("10.0.0.1", "READ", "DENY")],
          "the ACLs that match")
    tool("--remove", "--force", "--allow-principal", "User:a", "--producer", "--topic", "orders")
    equal(acls_of(s.c, "a"), [a for a in acls_of(s.c, "b") if "orders" not in a], "the rest")


def test_kafka_configs_manages_users(t):
    def tool(*args):
        return java.run("org.apache.kafka.tools.ConfigCommand", "--entity-type", "users",
                        *args).ok().out.decode()

    def write(mechanism, password):
        s.client(Franz, "app", mechanism, password).write("orders", records(password))

    java = operator(s := Secured(t), Java)
    s.c.cli("acl", "add", "operator", "--cluster", "--operation", "describe-configs").ok()
    s.c.cli("acl", "add", "app", "--producer", "--topic", "orders").ok()
    s.admin().create("orders")
    tool("--alter", "--entity-name", "app", "--add-config",
         "SCRAM-SHA-256=[iterations=8192,password=one],SCRAM-SHA-512=[password=two]")
    for login in ("SCRAM-SHA-256", "one"), ("SCRAM-SHA-512", "two"), ("PLAIN", "two"):
        write(*login)
    for name in (), ("--entity-name", "app"):
        equal(re.findall(r"'app' are (.*)", tool("--describe", *name)),
              ["SCRAM-SHA-256=iterations=8192, SCRAM-SHA-512=iterations=4096"], "the description")
    tool("--alter", "--entity-name", "app", "--add-config", "SCRAM-SHA-256=[password=three]")
    refused(lambda: s.client(Franz, "app", password="two").try_login("orders"), REFUSALS[Franz])
    tool("--alter", "--entity-name", "app", "--add-config", "SCRAM-SHA-512=[password=four]")
    tool("--alter", "--entity-name", "app", "--delete-config", "SCRAM-SHA-512")
    refused(lambda: s.client(Franz, "app", password="four").try_login("orders"), REFUSALS[Franz])
    write("PLAIN", "three")


def test_the_requests_of_terraforms_provider_work(t):
    """sarama.go imitates the provider. Neither it nor Terraform runs here."""
    def step(name):
        return sarama.run("ord", step=name, user="app").ok().json[0]

    sarama = operator(s := Secured(t), Sarama)
    s.admin().create("orders")
    own, not_found = ["User:operator", "*", "Alter", "Literal", "kafka-cluster"], 91
    equal(step("plan"), [not_found, own], "the state at first")
    for _ in range(2):
        equal(step("apply"), [0, ["SCRAM-SHA-512", 8192],
                              ["User:app", "*", "Write", "Prefixed", "ord"], own], "the state")
    s.client(Sarama, "app", password="app").write("orders", records("tea"))
    equal(step("destroy"), [not_found, own], "the state at the end")
