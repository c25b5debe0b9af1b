"""Tests which ACLs replog-import copies, and that nobody gains a right by surprise."""

import hashlib
import pathlib
import types

import pytest

from drivers import Confluent
from harness import check, equal, free_port, wait
from importing import Broker, Import, commit, findings, source_of
from kafka_clusters import LOGINS, bootstrap, kafka_cluster
from kafka_wire import numbered
from user_sites import PASSWORD, Site


def add(c, *rules):
    """Takes texts such as "ann read topic orders", which may end with options."""
    for name, operation, kind, *rest in map(str.split, rules):
        c.cli("acl", "add", name, "--operation", operation, f"--{kind}", *rest).ok()


def allow(client, user, operation, kind, name):
    acl = client.module.admin.AclBinding(kind, name, "LITERAL", f"User:{user}", "*", operation,
                                         "ALLOW")
    client.admin.create_acls([acl])[acl].result()


def acls(c):
    return sorted(" ".join((a["permission"], a["principal"], a["operation"], "on", a["type"],
                            a["name"] + "*" * (a["pattern"] == "PREFIXED")))
                  + f" from {a['host']}" * (a["host"] != "*")
                  for a in c.cli("acl", "list").ok().json)


def begin(t, *rules, target=None):
    """Imports the topics orders and orders-eu, but not other."""
    old = source_of(t, "replog", LOGINS)
    for topic in ("orders", "orders-eu", "other"):
        old.write(old.create(topic), numbered(3))
    add(old.c, *rules)
    return old, Import(t, old, target or kafka_cluster(t, 1, LOGINS), "--bootstrap-server",
                       bootstrap(old.c), "--topics", "orders.*")


def check_choice(imp, copied, withheld):
    """`withheld` has a part of the reason for each ACL."""
    before, plan = acls(imp.c), imp.call("plan").ok()
    equal(sorted(findings(plan, "acl")), sorted(copied), "the planned ACLs")
    equal(sorted(reasons := findings(plan, "withheld")), sorted(withheld), "the withheld ACLs")
    for acl, reason in withheld.items():
        check(reason in reasons[acl], f"{acl} is withheld because {reasons[acl]}")
    wide = imp.call("plan", "--acls", "all").ok()
    equal(sorted(findings(wide, "acl")), sorted([*copied, *withheld]), "the ACLs with --acls all")
    equal(acls(imp.c), before, "the ACLs after the plans")
    imp.call("finish").ok()
    equal(acls(imp.c), sorted(before + copied), "the ACLs after the import")
    return plan


def test_only_acls_within_the_import_are_copied(t):
    old, imp = begin(
        t, "ann read topic orders", "ann read group billing",
        "ann idempotent-write cluster", "ann alter cluster", "ann read group *",
        "ann read group local", "ann read topic other", "bob write topic orders* --host 10.0.0.7",
        "bob write topic orders-eu --deny", "cat read topic o*", "cat describe topic *",
        "* describe topic orders", "* read group public")
    commit(old, "billing", "orders", 2)
    commit(imp.new, "local", imp.new.create("mine"), 0)
    plan = check_choice(imp, [
        "ALLOW User:ann READ on TOPIC orders", "ALLOW User:ann READ on GROUP billing",
        "ALLOW User:ann IDEMPOTENT_WRITE on CLUSTER kafka-cluster",
        "ALLOW User:bob WRITE on TOPIC orders* from 10.0.0.7",
        "DENY User:bob WRITE on TOPIC orders-eu"], {
        "ALLOW User:ann ALTER on CLUSTER kafka-cluster": "the whole cluster",
        "ALLOW User:ann READ on GROUP *": "every name",
        "ALLOW User:ann READ on GROUP local": "local",
        "ALLOW User:cat READ on TOPIC o*": "other",
        "ALLOW User:cat DESCRIBE on TOPIC *": "every name",
        "ALLOW User:* DESCRIBE on TOPIC orders": "all callers",
        "ALLOW User:* READ on GROUP public": "all callers"})
    equal(sorted(findings(plan, "password")), ["ann", "bob", "cat"], "the users without passwords")


def test_a_prefix_reaches_no_other_log(t):
    old, imp = begin(t, "ann read topic orders*", "bob write topic k*", "cat read group others")
    old.create("keys")
    imp.options[-1] += "|keys"
    imp.c.cli("log", "create", "orders-audit").ok()
    check_choice(imp, [], {"ALLOW User:ann READ on TOPIC orders*": "orders-audit",
                           "ALLOW User:bob WRITE on TOPIC k*": "kafka:import"})


def test_existing_callers_gain_nothing(t):
    (access := pathlib.Path(t.dir, "access.conf")).write_text(
        f"[tokens]\ntoken = logs {hashlib.sha256(b'x').hexdigest()}\n"
        "[certificates]\ncertified = logs\n[logs]\ngranted = read mine\n")
    site = Site(t, extra=["--access", str(access)]).start("mine")
    site.set_user("user").ok()
    add(site.c, "holder read topic mine")
    known = ["token", "certified", "granted", "user", "holder", "CN=certified,O=Shop"]
    _, imp = begin(t, *(f"{name} read topic orders" for name in [*known, "new"]), target=site.c)
    plan = check_choice(imp, ["ALLOW User:new READ on TOPIC orders"], {
        f"ALLOW User:{name} READ on TOPIC orders": "a caller with this name" for name in known})
    equal(sorted(findings(plan, "password")), ["holder", "new"], "the users without passwords")
    check("no ACL permits it" in findings(plan, "differs")["orders-eu"], "a topic without ACLs")


DENIES = ("ann read topic orders*", "ann read topic orders-future --deny", "ann write topic orders",
          "bob all topic orders-eu", "* delete topic orders-eu --deny", "cat read topic *",
          "cat read topic other --deny", "* read group public", "dan read group public --deny")


def test_no_allow_is_copied_without_its_deny(t):
    _, imp = begin(t, *DENIES, "ann read topic other --deny")
    omitted = ["DENY User:ann READ on TOPIC orders-future", "DENY User:* DELETE on TOPIC orders-eu"]
    limited = ["ALLOW User:ann READ on TOPIC orders*", "ALLOW User:bob ALL on TOPIC orders-eu"]
    plan = imp.call("plan", *(f"--without=acl:{deny}" for deny in omitted)).ok()
    for allow_acl in limited:
        check("a DENY" in findings(plan, "withheld")[allow_acl], f"the reason for {allow_acl}")
    check_choice(imp, [*omitted, *limited, "ALLOW User:ann WRITE on TOPIC orders",
                       "DENY User:cat READ on TOPIC other", "DENY User:dan READ on GROUP public"],
                 {"ALLOW User:cat READ on TOPIC *": "every",
                  "ALLOW User:* READ on GROUP public": "all callers"})


def test_all_acls_come_with_their_denies_and_only_once(t):
    old, imp = begin(t, *DENIES)
    imp.call("finish", "--acls", "all").ok()
    equal(acls(imp.c), acls(old.c), "the ACLs of both sides")
    for name in ("ann", "*"):
        imp.c.cli("acl", "delete", name, "--all").ok()
    left = acls(imp.c)
    imp.call("finish", "--acls", "all").ok()
    equal(acls(imp.c), left, "the ACLs after a repetition")


def test_none_copies_no_acl(t):
    _, imp = begin(t, "ann read topic orders")
    equal(sorted(findings(imp.call("finish", "--acls", "none").ok(), "proved")),
          ["orders", "orders-eu"], "the topics")
    equal(acls(imp.c), [], "the ACLs")


def write_login(t, port, mechanism, *more):
    (file := pathlib.Path(t.dir, "kafka.properties")).write_text("\n".join([
        f"bootstrap.servers=127.0.0.1:{port}", f"sasl.mechanism={mechanism}", "sasl.username=mover",
        f"sasl.password={PASSWORD}", *more]))
    return "--from", str(file)


def test_a_target_that_would_enforce_no_acl_is_refused(t):
    _, imp = begin(t, "ann read topic orders", target=kafka_cluster(t))
    for verb in ("plan", "finish"):
        imp.call(verb).fails("no port of this member would enforce", "--acls none")
    imp.call("finish", "--acls", "none").ok()


def test_a_user_who_cannot_see_the_acls_is_refused(t):
    site = Site(t).start("orders")
    site.add("mover", "--operation all --topic * --group *")
    imp = Import(t, None, kafka_cluster(t, 1, LOGINS, name="target"), *write_login(
        t, site.c[1].kafka_port, "PLAIN", "security.protocol=SASL_SSL",
        f"ssl.ca.location={site.keys.path('ca.crt')}"))
    refused = findings(imp.call("finish").fails(), "refused")
    check("DESCRIBE on the cluster" in refused["ACLs"], f"the refusal: {refused}")
    add(site.c, "mover describe cluster", "mover describe-configs cluster")
    imp.call("finish").ok()


def test_acls_for_transactional_ids_are_copied(t):
    _, imp = begin(t, "ann write topic orders", "ann write transactional-id ann-*",
                   "ann write transactional-id loc*", "bob write transactional-id bob")
    imp.new.producer(transactional_id="local").init_transactions(30)
    check_choice(imp, ["ALLOW User:ann WRITE on TOPIC orders",
                       "ALLOW User:ann WRITE on TRANSACTIONAL_ID ann-*"],
                 {"ALLOW User:ann WRITE on TRANSACTIONAL_ID loc*": "local"})


@pytest.mark.timeout(900)
def test_a_real_broker_needs_the_right_to_describe(t):
    port = free_port()
    old = Confluent(types.SimpleNamespace(nodes=[Broker(
        t, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:ANONYMOUS", "sasl.enabled.mechanisms=SCRAM-SHA-512",
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,"
        "SASL_PLAINTEXT:SASL_PLAINTEXT",
        "listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config="
        "org.apache.kafka.common.security.scram.ScramLoginModule required;",
        listeners=f",SASL_PLAINTEXT://127.0.0.1:{port}")]))
    kinds = old.module.admin
    old.admin.alter_user_scram_credentials([kinds.UserScramCredentialUpsertion(
        "mover", kinds.ScramCredentialInfo(kinds.ScramMechanism.SCRAM_SHA_512, 4096),
        PASSWORD.encode())])["mover"].result()
    allow(old, "mover", "ALL", "TOPIC", old.create("orders"))
    imp = Import(t, old, kafka_cluster(t, 1, LOGINS),
                 *write_login(t, port, "SCRAM-SHA-512", "security.protocol=SASL_PLAINTEXT"))
    wait(lambda: "DESCRIBE on the cluster" in findings(imp.call("plan"), "refused").get("ACLs", ""),
         30, "the refusal")
    allow(old, "mover", "DESCRIBE", "BROKER", "kafka-cluster")
    allow(old, "mover", "DESCRIBE", "TOPIC", "*")
    wait(lambda: imp.call("finish", "--without", "hidden-quotas").rc == 0, 30, "the import")
    equal(acls(imp.c), ["ALLOW User:mover ALL on TOPIC orders"], "the ACLs")


def test_odd_names_stay_text(t):
    old, imp = begin(t)
    names = ["%s%n%999d", '"},{"kind":"proved', "a\nproved    orders: all",
             "\x1b[2J\u202e\xe4", "x" * 255]
    for name in names:
        allow(old, name, "READ", "TOPIC", "orders")
        allow(old, name, "READ", "GROUP", name)
    equal(sorted(findings(imp.call("plan").ok(), "password")), sorted(names), "the users")
    text = t.run(*(word for word in imp.argv("plan") if word != "--json")).ok().out
    check(b"\x1b" not in text and b"\nproved" not in text and b"%s%n%999d" in text,
          f"the plan: {text}")
    imp.call("finish").ok()
    equal(acls(imp.c), acls(old.c), "the ACLs of both sides")
