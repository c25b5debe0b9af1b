"""Tests what users and ACLs permit on replog's own port, and what members show of them."""

import base64
import hashlib
import hmac
import pathlib

import pytest

from certificates import Certificates
from client_driver import for_each_language
from harness import becomes, check, equal, wait
from http_port import fetch, scrape
from kafka_clusters import LOGINS
from kafka_groups import Group
from kafka_messages import Codec, call, served_apis
from named_logs import Logs
from stock_grpc import fails, outcome
from test_roles import methods
from user_sites import (
    CLUSTER_DENIED,
    PASSWORD,
    WRONG_LOGIN,
    Site,
    acl_fields,
    or_closed,
    token_of,
)

DENIED, SECURITY_DISABLED = "PERMISSION_DENIED", 54
EVERYTHING = "--operation all --topic * --group * --transactional-id * --cluster"


@for_each_language
def a_user_has_its_acls_through_a_follower(t, connect):
    site = Site(t, 3).start("orders", "other")
    site.add("ann", "--producer --topic orders")
    site.add("bob", "--consumer --topic ord* --group bob")
    follower = site.c.others(site.c.leader())[0]
    site.set_user("bob", phrase := "two words").ok()
    site.await_get(token_of("bob", phrase), "OK")
    ann, bob, stranger = (
        connect(follower.address, fixed=1, tls_ca=site.keys.path("ca.crt"), token=token)
        for token in (token_of("ann"), token_of("bob", phrase), token_of("bob", "wrong")))
    for client in (ann, bob, stranger):
        client.call("use", "orders")
    seq, _ = ann.append(("put", b"a", b"1"))
    equal(bob.value("get", b"a"), (b"1", seq), "the value")
    equal([row[0] for row in bob.rows("logs")], ["orders"], "the listed logs")
    equal((ann.status("get", b"a"), bob.append(("put", b"a", b"2"))[:2]),
          (DENIED, (DENIED, "not-applied")), "the refusals")
    equal(stranger.status("get", b"a"), "UNAUTHENTICATED", "the status of a wrong password")


@pytest.mark.long
def test_each_command_needs_its_operations(t):
    site = Site(t, 3).start("orders", "other")
    site.c.cli("--log", "orders", "consumer", "create", "old", "--hold").ok()
    users = {"writer": ["write"], "reader": ["read"], "both": ["read", "write"],
             "setter": ["alter-configs"], "creator": ["create"], "deleter": ["delete"]}
    for name, operations in users.items():
        site.add(name, "--topic ord* " + " ".join(f"--operation {op}" for op in operations))
    site.await_get(token_of("deleter"), DENIED)
    follower = site.c.others(site.c.leader())[0]
    for command, permitted in {
            "append k v": "writer both", "get k": "reader both", "read": "reader both",
            "scan": "reader both", "timer list": "reader both", "consumer list": "reader both",
            "consumer create new --hold": "both", "read --consumer old": "both",
            "consumer delete old": "both", "log set orders --retain-ms 9d": "setter",
            "log create orders2": "creator", "log create orders#1": "",
            "truncate --upto 1": "deleter",
            "log delete orders2": "deleter"}.items():
        for name in users:
            args = [*([] if command.startswith("log") else ["--log", "orders"]), *command.split()]
            got = site.cli(token_of(name), *args, at=follower)
            got.ok() if name in permitted.split() else got.fails(DENIED)
    site.cli(token_of("both"), "--log", "other", "get", "k").fails(DENIED, "READ", "other")

    site.c.cli("--log", "orders", "consumer", "create", "reader/1", "--hold").ok()
    for node in site.c.nodes:
        reader = site.logs(node, token_of("reader"))
        reader("CommitPosition", log="orders", name="reader/1", next_seq=1)
        fails(lambda: reader("CommitPosition", log="orders", name="new", next_seq=1), DENIED)
        writer = site.logs(node, token_of("writer"))
        writer.put("orders", b"k")
        for method in ("Read", "Scan", "ExportKept", "GetMany", "ListTimers", "Work", "ListJobs"):
            fails(lambda: writer(method, log="orders"), DENIED)
        equal([log.name for log in writer("ListLogs").logs], ["orders"], "the listed logs")


def test_no_acl_gives_the_role_admin_or_the_reserved_logs(t):
    site = Site(t, 3).start("orders")
    leader = site.c.leader()
    equal(Group(site.connect(leader, "client"), "g").commit("orders", {0: 1}), [0], "a commit")
    site.add("admin", EVERYTHING)
    site.await_get(token := token_of("admin"), "OK")
    for node in (leader, site.c.others(leader)[0]):
        channel, metadata = site.channel(node), [("authorization", f"Bearer {token}")]
        for service, method, path in methods(t):
            is_open = (method in ("Status", "Kafka", "ListLogs", "ListCallers")
                       or "Session" in method)
            if service == "Peer" or not is_open:  # an empty request is for the default log
                code, text = outcome(channel, path, metadata)
                check(code == DENIED or service == "Logs" and code == "INVALID_ARGUMENT",
                      f"{path}: {code}: {text}")
        equal(outcome(channel, "/replog.v1.Logs/ListLogs",
                      [*metadata, ("replog-forwarded", "1"), ("replog-grants", "admin *")])[0],
              DENIED, "a call that claims to be forwarded")
        for log in ("", "#kafka"):
            for command in ("read", "scan", "append k v", "truncate --upto 1"):
                got = site.cli(token, *(["--log", log] if log else []), *command.split(), at=node)
                got.fails(DENIED)
        site.cli(token, "log", "delete", "#kafka", at=node).fails(DENIED)
        equal([log["name"] for log in site.cli(token, "log", "list", at=node).ok().json],
              ["orders"], "the listed logs")
        site.cli(token, "user", "set", "bob", stdin=b"secret", at=node).ok()
        site.cli(token, "acl", "confirm", "--yes", at=node).fails(DENIED, "role admin")
        for command in ("user list", "acl list", "acl check bob read topic orders",
                        "acl add bob --producer --topic a", "acl delete admin --all",
                        "user delete admin"):
            site.cli(token_of("bob", "secret"), *command.split(), at=node).fails(DENIED)


def test_the_access_file_keeps_its_meaning(t):
    access, token = pathlib.Path(t.dir, "access.conf"), token_of("ann", "of-the-file")
    access.write_text(f"[tokens]\nold = logs {hashlib.sha256(token.encode()).hexdigest()}\n"
                      "[certificates]\nblocked = none\n"
                      "[logs]\nold = read other\nann = read other\n")
    site = Site(t, extra=["--access", str(access)])
    for name in ("ann", "blocked"):
        site.keys.tls("client", name, "--role", "logs").ok()
    path = site.keys.path
    t.run("openssl", "req", "-new", "-key", path("ann.key"), "-subj", "/O=Shop/CN=bare", "-out",
          path("bare.csr")).ok()
    t.run("openssl", "x509", "-req", "-in", path("bare.csr"), "-set_serial", "1", "-CA",
          path("ca.crt"), "-CAkey", path("ca.key"), "-out", path("bare.crt")).ok()
    pathlib.Path(path("bare.key")).write_bytes(site.keys.read("ann.key"))
    node = site.start("orders", "other").c[1]

    def readable():
        callers = {"user": (token_of("ann"), None), "token": (token, None),
                   **{name: (None, name) for name in ("ann", "blocked", "bare")}}
        return {f"{name} {log}" for name, (bearer, own) in callers.items()
                for log in ("orders", "other")
                if site.get(node, bearer, log, certificate=own) == "OK"}

    equal(readable(), rights := {"token other", "ann other"}, "the rights before the first user")
    site.set_user("ann").ok()
    equal(readable(), rights, "the rights with a user")
    site.acl("add ann --deny --operation all --topic other").ok()
    rights.remove("ann other")
    site.acl("add blocked --operation read --topic other").ok()
    site.acl("add * --operation read --topic orders").ok()
    rights |= {"user orders", "token orders", "ann orders"}
    equal(readable(), rights, "the rights with ACLs")
    site.acl("add CN=bare,O=Shop --operation read --topic other").ok()
    equal(readable(), rights | {"bare orders", "bare other"}, "the rights with a subject")
    equal(site.get(node, None), "UNAUTHENTICATED", "a caller without credentials")


def test_the_host_of_an_acl_is_that_of_the_client(t):
    site = Site(t, 3).start("near", "far")
    site.add("ann", "--operation read --topic far --host 10.0.0.0/8")
    site.acl("add ann --operation read --topic near --host 127.0.0.1").ok()
    site.await_get(token_of("ann"), "OK", "near")
    site.await_get(token_of("ann"), DENIED, "far")
    for node in site.c.nodes:
        topics = site.cli(token_of("ann"), "topic", "list", at=node).ok().json
        equal([row["name"] for row in topics], ["near"], "the listed topics")


@pytest.mark.long
def test_anonymous_entries_count_under_tls_after_a_confirmation(t):
    site = Site(t, 3, LOGINS, None).start("orders", "other")
    site.add("ann", "--operation read --topic orders")
    site.acl("add * --operation read --topic other").ok()
    site.acl("confirm --yes").fails("TLS")
    site.c.stop()
    site.keys = keys = Certificates(t).for_cluster()
    for node in site.c.nodes:
        node.extra += [*keys.options("127.0.0.1"), "--insecure"]
    site.c.start()
    site.acl("add ann --producer --topic orders").fails(DENIED, "anonymous")
    site.c.cli_options = keys.options("client")
    site.set_user("bob").ok()
    site.await_get(token_of("ann"), "UNAUTHENTICATED")
    site.await_get(token_of("bob"), DENIED, "other")
    equal(site.login(site.c[1], "ann"), WRONG_LOGIN, "the login")
    equal(scrape(site.c[1], keys)["replog_rights_unconfirmed"], 4, "the metric")
    check("rights_unconfirmed" in site.c[1].log(), "no warning in the log")
    check("acl confirm" in site.acl("list").ok().text, "no warning of the command")
    equal(len(site.acl("confirm").fails("--yes").json), 4, "the listed entries")
    site.acl("delete * --all").ok()
    equal(len(site.acl("confirm --yes").ok().json), 3, "the confirmed entries")
    for _ in range(2):
        site.await_get(token_of("ann"), "OK")
        site.await_get(token_of("bob"), DENIED, "other")
        site.c.stop()
        site.c.start().leader()
    equal(site.acl("confirm").ok().json, [], "the unconfirmed entries")


def test_anonymous_callers_change_nothing_under_tls(t):
    site = Site(t, 3, ["--insecure"]).start("orders")
    site.add("ann", "--operation read --topic orders")
    api = served_apis()["CreateAcls"]
    body = Codec(api.request, 1).encode(api.request.fields, {"creations": [acl_fields("x", "a")]})
    request = Logs(t, site.c[1]).pb.KafkaRequest(api_key=api.key, api_version=1, body=body)
    claim = [("replog-caller", "admin"), ("replog-role", "admin")]
    for node in site.c.nodes:
        for options in ([], site.keys.options(None)):
            for command in ("user set bob", "user delete ann", "acl delete ann --all",
                            "acl add bob --producer --topic a", "acl confirm --yes"):
                t.run(t.replog, "-e", node.address, *options, *command.split(),
                      stdin=b"secret").fails(DENIED, "anonymous")
        for plain in (True, False):
            equal(call(site.connect(node, plain=plain), api, 1, creations=[acl_fields("x", "a")]
                       ).results[0].error_code, CLUSTER_DENIED, "Kafka's error")
        for headers in (claim, [*claim, ("replog-forwarded", "1")]):
            outcome(site.channel(node, plain=True), "/replog.v1.Admin/Kafka", headers,
                    request.SerializeToString())
        equal(site.get(node, token_of("ann"), plain=True), "UNAUTHENTICATED", "a plain password")
    equal((site.users(), [row["principal"] for row in site.acl("list").ok().json]),
          (["ann"], ["User:ann"]), "the users and ACLs")


def test_only_named_ports_take_passwords_without_tls(t):
    token = "of-the-file"
    (access := pathlib.Path(t.dir, "access.conf")).write_text(
        f"[tokens]\nold = admin {hashlib.sha256(token.encode()).hexdigest()}\n")
    site = Site(t, extra=["--access", str(access)]).start("orders", "other")
    site.add("ann", "--operation read --topic orders")
    node, usual = site.c[1], site.c[1].extra
    for ports in ("listen", "kafka_listen", "listen, kafka_listen"):
        site.c.stop()
        node.extra = [*usual, "--plaintext-logins", ports]
        site.c.start().leader()
        native = [site.get(node, bearer, log, plain=True) for bearer, log in (
            (token_of("ann"), "orders"), (token_of("ann"), "other"),
            (token_of("ann", "x"), "orders"), (token, "orders"), (None, "orders"))]
        equal(native, ["UNAVAILABLE"] * 5 if ports == "kafka_listen" else
              ["OK", DENIED, *["UNAUTHENTICATED"] * 3], f"the native calls with {ports}")
        equal([site.login(node, "ann", word, plain=True) == 0 for word in (PASSWORD, token)],
              ["kafka" in ports, False], f"the logins with {ports}")
        equal(or_closed(site.connect(node, plain=True).topics), "closed", "an anonymous client")
    site.c.stop()
    node.extra = [*usual, "--plaintext-logins", "inside"]
    got = t.run(*node.argv())
    check(got.rc != 0 and "names no port" in got.text, got)


def test_a_listener_with_passwords_serves_nobody_without_one(t):
    site = Site(t, 3, ["--plaintext-logins", "kafka_listen"], None).start("orders", "other")
    site.add("ann", "--operation read --topic orders")
    for node in site.c.nodes:
        equal(site.kafka(node, "ann").topics(), {"orders": (0, 1)}, "the topics of the user")
        equal(or_closed(site.connect(node).topics), "closed", "an anonymous client")
    site.acl("check ANONYMOUS read topic orders").ok()
    site.acl("add ANONYMOUS --deny --operation all --topic orders").fails("without credentials")
    site.c.stop()
    node, keys = site.c[1], Certificates(t).for_cluster()
    for tls in ([], [*keys.options("127.0.0.1"), "--insecure"]):
        node.extra = [*tls, "--plaintext-logins", "listen"]
        t.run(*node.argv()).fails("would serve callers without a password")


def test_a_member_that_enforces_no_acl_accepts_none(t):
    site = Site(t, keys=None).start("orders")
    for rights in ("ann --producer", "* --deny --operation all"):
        site.acl(f"add {rights} --topic orders").fails("no port", "TLS")
    equal(call(site.connect(site.c[1]), "CreateAcls", 1, creations=[acl_fields("ann", "a")]
               ).results[0].error_code, SECURITY_DISABLED, "Kafka's error")
    equal(site.acl("list").ok().json, [], "the ACLs")
    site.acl("check ann read topic orders").ok()


def test_logins_and_changes_are_logged_and_counted_without_secrets(t):
    def counters():
        values = scrape(node, site.keys)
        return [values[f"replog_{name}"] for name in (
            "users", "acls", "rights_changes_total", "logins_total", "logins_refused_total",
            "logins_unavailable_total", "denials_total", "rights_doubtful")]

    site = Site(t, extra=["--log-level", "debug", "--http-log-names", "on"]).start("orders")
    node = site.c[1]
    salted = hashlib.pbkdf2_hmac("sha256", PASSWORD.encode(), salt := b"some-salt", 4096)
    call(k := site.connect(node, "client"), "AlterUserScramCredentials", 0, upsertions=[
        {"name": "bob", "mechanism": 1, "iterations": 4096, "salt": salt,
         "salted_password": salted}])
    site.add("ann", "--operation read --topic orders")
    equal([site.get(node, token) for token in (
        token_of("ann"), token_of("ann"), token_of("bob"), token_of("ann", PASSWORD + "x"),
        token_of(PASSWORD[:9], "ann"))],
        ["OK", "OK", DENIED, *["UNAUTHENTICATED"] * 2], "the calls")
    equal([site.login(node, *words) for words in (["ann"], [PASSWORD, "ann"])], [0, WRONG_LOGIN],
          "the logins")
    becomes(counters, [2, 1, 4, 3, 3, 0, 1, 0], 5, "the counters")
    for words in ("login user=ann", "login_refused", "set SCRAM-SHA-512 of ann",
                  "ALLOW User:ann READ on TOPIC orders", "call_denied"):
        wait(lambda: words in node.log(), 5, f"{words} in the log")

    shown = [fetch(node, path, site.keys)
             for path in ("/", "/status.json", "/inventory.json", "/metrics")]
    shown += [repr(call(k, "DescribeUserScramCredentials", 0)).encode()]
    shown += [site.c.cli(*command.split()).ok().out for command in (
        "user list", "status", "read --markers", "scan", "--log orders read --markers")]
    site.c.stop()
    for form in ([], ["--json"]):
        shown += [t.run(t.replog, *form, "wal", "dump", node.dir).ok().out]
        check(b"access" in shown[-1], "the dump lacks the changes")
    text = b"".join(shown) + node.log().encode()
    for secret in (PASSWORD[:9].encode(), salt, salted,
                   hmac.digest(salted, b"Server Key", "sha256"),
                   hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest()):
        forms = [secret, secret.hex().encode(), repr(secret)[2:-1].encode(),
                 *(base64.b64encode(secret[i:i + 6]) for i in range(3))]
        check(not any(form in text for form in forms), f"{secret} is shown")
    for path in filter(pathlib.Path.is_file, pathlib.Path(node.dir).rglob("*")):
        check(not any(secret in path.read_bytes() for secret in (PASSWORD.encode(), salted)), path)
