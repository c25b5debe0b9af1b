"""Tests that a DENY denies, and that a right or a password ends when it is taken away."""

import hashlib
import pathlib

import pytest

import clients
from harness import Test, becomes, check, equal
from http_port import scrape
from kafka_messages import call
from stock_grpc import fails
from user_sites import PASSWORD, WRONG_LOGIN, Site, acl_fields, token_of

DENIED, TOPIC_DENIED, DENY = "PERMISSION_DENIED", 29, 2


def site_with(t: Test, rules: str, size: int = 1) -> Site:
    (access := pathlib.Path(t.dir, "access.conf")).write_text(rules)
    return Site(t, size, ["--access", str(access)])


def test_a_deny_prevails_over_a_grant(t: Test) -> None:
    site = site_with(t, "[certificates]\nboss = admin\n[logs]\napp = admin *\n", 3)
    site.keys.tls("client", "app", "--role", "append").ok()
    site.start("orders", "other", "gone")
    site.acl("add app --deny --operation read --operation delete --topic orders").ok()
    site.acl("add app --deny --operation describe --topic other").ok()
    site.await_get(None, DENIED, certificate="app")
    for node in site.c.nodes:
        app = [t.replog, "--json", "-e", node.address, *site.keys.options("app")]
        t.run(*app, "--log", "orders", "append", "k", "v").ok()
        for command in ("--log orders read", "--log orders consumer create c", "log delete orders",
                        "topic delete orders", "--log orders truncate --upto 1"):
            t.run(*app, *command.split()).fails(DENIED, "a DENY for")
        for kind in ("log", "topic"):
            equal([row["name"] for row in t.run(*app, kind, "list").ok().json], ["gone", "orders"],
                  f"the list of each {kind}")
    equal(site.connect(site.c.leader(), "app").fetch("orders").error, TOPIC_DENIED, "a fetch")
    check("DENY" in site.acl("check app read topic orders").fails().json[0]["reason"], "the reason")
    site.acl("check app write topic orders").ok()
    for name in ("boss", "admin"):
        site.acl(f"add {name} --deny --operation all --topic orders").fails("role admin")

    survivor, *others = site.c.nodes
    for node in others:
        node.kill()
    becomes(lambda: site.get(survivor, None, certificate="app"), "UNAVAILABLE", 20, "a denied get")
    equal(site.get(survivor, None, "gone", certificate="app"), "OK", "a grant without a majority")


def test_both_ports_and_the_check_agree_on_deletions(t: Test) -> None:
    site = Site(t).start("a", "b", "c", "d")
    site.add("ann", "--operation all --cluster")
    check("whole topic" in site.acl("check ann delete topic a").ok().json[0]["reason"], "reason")
    site.cli(token_of("ann"), "--log", "a", "truncate", "--upto", 1).fails(DENIED)
    site.logs(site.c[1], token_of("ann"))("DeleteLog", log="a")
    site.cli(token_of("ann"), "log", "delete", "d").ok()
    site.acl("add ann --deny --operation delete --topic b").ok()
    check("Kafka port" in site.acl("check ann delete topic b").fails().json[0]["reason"], "reason")
    fails(lambda: site.logs(site.c[1], token_of("ann"))("DeleteLog", log="b"), DENIED, "a DENY for")
    for kind in ("log", "topic"):
        site.cli(token_of("ann"), kind, "delete", "b").fails()
    equal(call(site.kafka(site.c[1], "ann"), "DeleteTopics", 3, topic_names=["b"], timeout_ms=9000
               ).responses[0].error_code, 0, "Kafka's error")
    equal([row["name"] for row in site.c.cli("log", "list").ok().json], ["c"], "the logs")


def test_a_deny_for_a_name_as_people_type_it_holds_or_fails(t: Test) -> None:
    site = site_with(t, "[logs]\nShop = read *\n").start("orders")
    site.add("alice", "--operation read --topic orders")
    deny = ("--deny", "--operation", "read", "--topic", "orders")
    for name in ("user:alice", "USER:alice", "User: alice", " alice\u00a0"):
        site.c.cli("acl", "add", name, *deny).ok()
        site.await_get(token_of("alice"), DENIED)
        site.c.cli("acl", "delete", name, *deny).ok()
    for name in ("Alice", "alice,bob", "bob alice", '"alice"', "ali*", "shop", "token:Shop",
                 "Shop.crt", "/O=Acme/CN=app", "CN=app, O=Acme", "C=DE,O=Acme,CN=app",
                 "CN=Shop"):
        site.c.cli("acl", "add", name, *deny).fails("would have no effect")
    site.acl("add alice --deny --operation read --topic a --topic Orders").fails("no topic has")
    refusal = site.acl("add alice --deny --operation read --topic orders#0")
    check(refusal.rc == 2 and b"covers all partitions" in refusal.err, f"a refusal: {refusal}")
    for topic in ("orders#*", "orders#1*", ".*", "Topic:orders", "Ord*"):
        site.acl(f"add alice --deny --operation read --topic {topic}").fails("would have no effect")
    equal(site.acl("list --deny").ok().json, [], "the denials")
    for name in ("Alice", "CN=Shop", "CN=app,O=Acme\\, Inc."):
        site.c.cli("acl", "add", name, "--operation", "write", "--topic", "orders").ok()
        site.c.cli("acl", "add", name, *deny).ok()
    site.c.cli("log", "create", "Topic:x").ok()
    site.acl("add carol --deny --operation read --topic Topic:x --topic ord* --topic new.*").ok()

    stored = acl_fields("alice ", "orders") | {"permission_type": DENY}
    call(site.connect(site.c[1], "client"), "CreateAcls", 1, creations=[stored])
    equal([row["principal"] for row in site.c.cli("acl", "delete", "alice ", "--all").ok().json],
          ["User:alice "], "the deleted ACLs")


def test_a_deny_for_a_subject_holds_or_fails(t: Test) -> None:
    site = site_with(t, "[logs]\neve = read *\n")
    site.keys.tls("client", "eve", "--role", "logs").ok()
    site.start("orders")
    deny = "--deny --operation read --topic orders"
    for name in ("CN=eve", "CN=eve,OU=logs", "OU=logs,CN=eve", "/CN=eve/OU=logs"):
        site.acl(f"add {name} {deny}").fails("the certificate's name, eve")
    site.await_get(None, "OK", certificate="eve")
    site.acl("add OU=logs,CN=eve --operation describe --topic orders").ok()
    site.acl(f"add OU=logs,CN=eve {deny}").ok()
    site.await_get(None, DENIED, certificate="eve")
    reason = site.acl("check eve read topic orders").fails().json[0]["reason"]
    check("DENY User:OU=logs,CN=eve" in reason, reason)
    site.acl("check eve read topic other").ok()


SUBJECTS = ("/O=Acme/CN=a/emailAddress=ops@example.com", "/serialNumber=12/CN=b",
            "/street=High St 1/postalCode=99/CN=c", "/CN=d=e#f/O=Acme, Inc.",
            "/DC=com/DC=shop/UID=7+CN=Jörg", "/C=DE/ST=x/L= y /CN=<g>;\"h\"")
PRINCIPAL = """public class Principal { public static void main(String[] files) throws Exception {
    for (String file : files) System.out.write((((java.security.cert.X509Certificate)
        java.security.cert.CertificateFactory.getInstance("X.509").generateCertificate(
            new java.io.FileInputStream(file))).getSubjectX500Principal().getName() + "\\n")
        .getBytes("UTF-8"));
    System.out.flush(); } }"""


@pytest.mark.long
def test_a_subject_has_the_spelling_of_java(t: Test) -> None:
    site = Site(t, 3).start("orders")
    path = site.keys.path
    for i, subject in enumerate(SUBJECTS):
        pathlib.Path(path(f"{i}.key")).write_bytes(site.keys.read("client.key"))
        t.run("openssl", "req", "-new", "-utf8", "-multivalue-rdn", "-key", path(f"{i}.key"),
              "-subj", subject, "-out", path("csr")).ok()
        t.run("openssl", "x509", "-req", "-in", path("csr"), "-set_serial", i + 1, "-CA",
              path("ca.crt"), "-CAkey", path("ca.key"), "-out", path(f"{i}.crt")).ok()
    (source := pathlib.Path(t.dir, "Principal.java")).write_text(PRINCIPAL)
    names = t.run(clients.java()[0], source, *(path(f"{i}.crt") for i in range(len(SUBJECTS))),
                  timeout=120).ok().out.decode().splitlines()
    equal(len(names), len(SUBJECTS), "the number of principals")
    for i, name in enumerate(names):
        site.c.cli("acl", "add", name, "--operation", "read", "--topic", "orders").ok()
        site.await_get(None, "OK", certificate=str(i))
        for node in site.c.nodes:  # the leader needs the subject for this command
            got = t.run(t.replog, "-e", node.address, *site.keys.options(str(i)), "topic", "list")
            check(b"orders" in got.ok().out, got)
        site.c.cli("acl", "add", name, "--deny", "--operation", "all", "--topic", "orders").ok()
        site.await_get(None, DENIED, certificate=str(i))


def test_a_change_of_one_mechanism_ends_the_password_of_both(t: Test) -> None:
    def alter(name: str, mechanism: int, password: str = "") -> None:
        change = {"name": name, "mechanism": mechanism}
        salted = hashlib.pbkdf2_hmac(f"sha{256 * mechanism}", password.encode(), b"salt", 4096)
        new = change | {"iterations": 4096, "salt": b"salt", "salted_password": salted}
        reply = call(site.connect(site.c[1], "client"), "AlterUserScramCredentials", 0,
                     **({"upsertions": [new]} if password else {"deletions": [change]}))
        equal(reply.results[0].error_code, 0, "the error")

    site = Site(t).start("orders")
    site.acl("add * --operation read --topic orders").ok()
    for mechanism in (1, 2):
        for password in ("new", ""):
            site.set_user("ann").ok()
            site.await_get(token_of("ann"), "OK")
            alter("ann", mechanism, password)
            site.await_get(token_of("ann"), "UNAUTHENTICATED")
            equal(site.login(site.c[1], "ann"), WRONG_LOGIN, "the login with the old password")
    alter("bob", 1, PASSWORD)  # as in Kafka, these two are independent
    alter("bob", 2, "other")
    alter("bob", 2)
    site.await_get(token_of("bob"), "OK")


def test_a_reader_moves_only_its_own_consumers(t: Test) -> None:
    site = Site(t, 3).start("orders")
    for words in (["mailer"], ["ann/1"], ["reports"], ["reports-held", "--hold"]):
        site.c.cli("--log", "orders", "consumer", "create", *words).ok()
    site.add("ann", "--consumer --topic orders --group reports*")
    site.await_get(token_of("ann"), "OK")
    for node in site.c.nodes:
        ann = site.logs(node, token_of("ann"))
        for name in ("ann/1", "reports"):
            ann("CommitPosition", log="orders", name=name, next_seq=1)
        for name in ("mailer", "reports-held"):
            fails(lambda: ann("CommitPosition", log="orders", name=name, next_seq=1), DENIED,
                  "only its owner")


def test_a_deny_for_a_group_covers_the_consumer_with_its_name(t: Test) -> None:
    site = site_with(t, "[logs]\napp = admin *\n", 3)
    site.keys.tls("client", "app", "--role", "append").ok()
    site.start("orders")
    for words in ("app", "app/jobs --shared", "kept", "free"):
        site.c.cli("--log", "orders", "consumer", "create", *words.split()).ok()
    site.acl("add app --deny --operation read --group app*").ok()
    site.acl("add app --deny --operation delete --group kept").ok()
    site.acl("add app --deny --operation read --topic last").ok()
    site.await_get(None, DENIED, "last", certificate="app")
    for node in site.c.nodes:
        app = [t.replog, "-e", node.address, *site.keys.options("app")]
        for command in ("read --consumer app", "consumer seek app 1", "consumer delete app",
                        "consumer create app/2", "consumer delete kept", "consumer pause app/jobs",
                        "consumer retry app/jobs", "consumer skip app/jobs --parked",
                        "work app/jobs -- true"):
            t.run(*app, "--log", "orders", *command.split()).fails(DENIED, "on GROUP")
        t.run(*app, "consumer", "create", "app").fails(DENIED, "on GROUP")
        for name in ("kept", "free"):
            t.run(*app, "--log", "orders", "read", "--consumer", name).ok()


def test_a_requested_hold_is_given_or_refused(t: Test) -> None:
    site = Site(t, keys=None).start("orders")
    holds = ([], ["--hold"], ["--hold-limit", "1G"], ["--hold-limit", "2G"])
    for log in ([], ["--log", "orders"]):
        for i, first in enumerate(holds):
            site.c.cli(*log, "consumer", "create", f"c{i}", *first).ok()
            for again in holds:
                got = site.c.cli(*log, "consumer", "create", f"c{i}", *again)
                got.ok() if again in ([], first) else got.fails("ALREADY_EXISTS", "hold")
    orders = ("--log", "orders")
    site.c.cli(*orders, "consumer", "create", "lazy").ok()
    for i in range(1, len(holds)):
        site.c.cli(*orders, "consumer", "delete", f"c{i}").ok()
    seq = site.c.cli(*orders, "append", "k", "w").ok().json[0]["last_seq"]
    site.c.cli(*orders, "truncate", "--upto", seq).ok()
    becomes(lambda: "is lost" in site.c.cli(*orders, "consumer", "create", "lazy", "--hold"
                                            ).fails("ALREADY_EXISTS").text, True, 10, "the advice")


def test_apply_revokes_only_what_it_has_listed(t: Test) -> None:
    def apply(*entries: str) -> list[str]:
        return [row["entry"] for row in site.c.cli("acl", "apply", "--yes", *entries).ok().json]

    site = Site(t).start("orders", "other")
    site.add("hand", "--operation read --topic orders")
    orders, other = (f"ann --operation read --topic {name}" for name in ("ord*", "other"))
    equal(apply(orders, other, "bob", "eve"), [], "the first revocations")
    for name in ("ann", "bob", "eve"):
        site.set_user(name).ok()
    site.c.cli("user", "delete", "eve").ok()
    site.set_user("eve").ok()
    for entry in ("ann --topic", "ann bob", "ann --producer", "", "ann --yes --cluster"):
        equal(site.c.cli("acl", "apply", "--yes", entry).rc, 2, f"the status of {entry!r}")
    site.await_get(token_of("ann"), "OK", "other")
    site.c.stop()
    site.c.start().leader()
    equal(apply(orders), ["ALLOW User:ann READ on TOPIC other", "user bob"], "the revocations")
    site.await_get(token_of("ann"), DENIED, "other")
    site.await_get(token_of("ann"), "OK")
    site.cli(token_of("ann"), "acl", "apply", "--yes").fails(DENIED)
    equal(len(apply()), 2, "the last revocations")
    equal((site.users(), [row["principal"] for row in site.acl("list").ok().json]),
          (["eve", "hand"], ["User:hand"]), "the users and ACLs")


def test_apply_checks_its_denials_and_keeps_those_of_others(t: Test) -> None:
    def apply(*entries: str) -> list[str]:
        return [row["entry"] for row in site.c.cli("acl", "apply", "--yes", *entries).ok().json]

    site = Site(t).start("orders")
    site.set_user("alice").ok()
    deny, allow = "--deny --operation read --topic", "ann --operation write --topic orders"
    for entries in ([f"Alice {deny} orders"], [f"CN=eve {deny} orders"], [f"admin {deny} orders"],
                    ["bob", f"Bob {deny} orders"], ["bob", f"bob {deny} Ord*"]):
        site.c.cli("acl", "apply", "--yes", *entries).fails("would have no effect")
    equal(site.acl("list").ok().json, [], "the ACLs")
    site.acl(f"add ann {deny} orders").ok()
    apply("Alice", f"Alice {deny} orders", f"ann {deny} orders", allow)
    equal(scrape(site.c[1], site.keys)["replog_users"], 1, "the number of users")
    site.acl(f"add {allow}").ok()
    site.c.cli("user", "delete", "Alice").ok()
    site.c.cli("user", "delete", "Alice").fails("NOT_FOUND")
    equal(apply(), ["DENY User:Alice READ on TOPIC orders", "ALLOW User:ann WRITE on TOPIC orders",
                    "user ann"], "the revocations")
    equal([row["permission"] for row in site.acl("list").ok().json], ["DENY"], "the ACLs")
