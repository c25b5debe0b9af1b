"""Tests roles of callers: certificates, tokens, and the access file."""

import hashlib
import os
import time

from certificates import Certificates
from harness import check, equal, needs, wait
from small_disks import healthy_disk
from stock_grpc import T, grpc, messages_of, outcome, tls_channel

ROLES = ["none", "logs", "read", "append", "admin", "member"]
# The methods that need less than admin. All others of the services Log, Logs and Admin need that.
LOGS = ["Status", "Kafka", "ListLogs", "CreateTopic", "ListCallers"]
READ = ["Get", "GetMany", "Read", "Scan", "CommitPosition", "ListConsumers",
        "Work", "ListJobs", "RetryJobs", "SkipJob", "ListTimers", "ExportKept",
        "RetryDelayedJobs", "RetryDeadLetters", "CountPartitions"]
APPEND = ["Append", "AppendStream", "OpenSession", "CloseSession", "ListSessions",
          "CreateConsumer", "SetConsumer", "DeleteConsumer", "CancelTimer"]
DENIED = ("PERMISSION_DENIED", "UNAUTHENTICATED")
TOKEN = "correct horse battery staple"


def role_of(service, method):
    if service == "Peer":
        return "member"
    if method in LOGS:
        return "logs"
    return "read" if method in READ else "append" if method in APPEND else "admin"


def keys_of(t):
    """Returns the certificates of a cluster, and of a client for each role."""
    needs(grpc, "no python3-grpcio")
    keys = Certificates(t).for_cluster()
    for role in ("logs", "read", "append", "admin"):
        keys.tls("client", f"{role}er", "--role", role).ok()
    return keys


def methods(t):
    for file in ("replog", "peer"):
        for service in messages_of(t, file).DESCRIPTOR.services_by_name.values():
            for method in service.methods:
                yield service.name, method.name, f"/{service.full_name}/{method.name}"


def test_each_method_needs_its_role(t):
    keys = keys_of(t)
    c = t.cluster(3, calm=True, tls=keys)
    leader = c.leader()
    for node in (leader, c.others(leader)[0]):
        for role, name in (("none", None), ("logs", "logser"), ("read", "reader"),
                           ("append", "appender"), ("admin", "adminer")):
            channel = tls_channel(keys, node, name)
            for service, method, path in methods(t):
                needed = role_of(service, method)
                code, text = outcome(channel, path)
                if ROLES.index(role) >= ROLES.index(needed):
                    check(code not in DENIED, f"{role} may call {path}, got {code}: {text}")
                elif not name:
                    check(code == "UNAUTHENTICATED", f"{path} without credentials: {code} {text}")
                else:
                    check(code == "PERMISSION_DENIED" and f"{method} needs the role {needed}" in text
                          and f'"{name}" has {role}' in text, f"{role} calls {path}: {code} {text}")
                if name:
                    code, text = outcome(channel, path, [("replog-forwarded", "1")])
                    check(code == "PERMISSION_DENIED", f"forged header, {path}: {code} {text}")
            code, text = outcome(channel, "/grpc.health.v1.Health/Check")
            check(code == "OK", f"a health check by {role}: {code} {text}")
            channel.close()


def test_administrative_calls_are_logged_with_their_caller(t):
    keys = keys_of(t)
    c = t.cluster(3, calm=True, tls=keys)
    leader = c.leader()
    follower = c.others(leader)[0]
    code, text = outcome(tls_channel(keys, follower, "adminer"), "/replog.v1.Log/Checkpoint")
    check(code == "OK", f"a checkpoint through a follower: {code} {text}")
    line = "admin_call method=Checkpoint caller=adminer"
    check(line in follower.log(), f"the follower did not log {line}")
    forwarded = [entry for entry in leader.log().splitlines() if line in entry]
    check(forwarded and f"forwarded_by={follower.id}" in forwarded[0],
          f"the leader did not log who forwarded the call: {forwarded}")


def test_readers_cannot_release_the_log_of_others(t):
    keys = keys_of(t)
    c = t.cluster(3, calm=True, tls=keys)
    for name in ("mailer", "reader/1"):
        c.cli("consumer", "create", name, "--hold").ok()
    c.cli("consumer", "create", "plain").ok()
    pb = messages_of(t, "replog")
    for node in c.nodes:
        channel = tls_channel(keys, node, "reader")
        for name, code in (("mailer", "PERMISSION_DENIED"), ("reader/1", "OK"),
                           ("plain", "PERMISSION_DENIED")):
            request = pb.CommitPositionRequest(name=name, next_seq=2).SerializeToString()
            equal(outcome(channel, "/replog.v1.Log/CommitPosition", request=request)[0], code,
                  f"the code for {name} on member {node.id}")
    c.append("k", "v")
    t.run(c.replog, "-e", c.endpoints, *keys.options("reader"), "read", "--consumer",
          "mailer").fails("PERMISSION_DENIED")


def test_the_access_file_is_read_again(t):
    keys = keys_of(t)
    access = os.path.join(t.dir, "access.conf")
    digest = hashlib.sha256(TOKEN.encode()).hexdigest()

    def write(text):
        with open(access + ".new", "w") as f:
            f.write(text)
        os.rename(access + ".new", access)

    write(f"[tokens]\ndashboard = read {digest}\n")
    healthy_disk(t)
    c = t.cluster(1, extra=["--access", access], calm=True, tls=keys)
    status, append = "/replog.v1.Log/Status", "/replog.v1.Log/Append"
    anybody, reader = tls_channel(keys, c[1]), tls_channel(keys, c[1], "reader")
    token = [("authorization", f"Bearer {TOKEN}")]
    check(outcome(anybody, status, token)[0] == "OK", "status with a token")
    code, text = outcome(anybody, append, token)
    check(code == "PERMISSION_DENIED" and '"token:dashboard" has read' in text, f"{code} {text}")
    check(outcome(anybody, status, [("authorization", "Bearer x")])[0] == "UNAUTHENTICATED",
          "a wrong token")

    check(outcome(reader, status)[0] == "OK", "status with a certificate")
    write("[certificates]\nreader = none\n")
    wait(lambda: outcome(reader, status)[0] == "PERMISSION_DENIED", 10, "a blocked certificate")
    check(outcome(anybody, status, token)[0] == "UNAUTHENTICATED", "a token without a rule")
    write("[certificates]\nreader = everything\n")
    wait(lambda: "access_file_invalid" in c[1].log(), 10, "the log names the wrong line")
    check(outcome(reader, status)[0] == "PERMISSION_DENIED", "the old rules stay in force")
    wait(lambda: c.status()["health"]["state"] == "access_file", 10, "the health has a warning")
    write("[certificates]\nreader = read\n")
    wait(lambda: c.status()["health"]["state"] == "healthy", 10, "the warning ends")


def test_a_standard_client_without_tls_fails_at_once(t):
    c = t.cluster(1, calm=True, tls=keys_of(t))
    begin = time.monotonic()
    code, text = outcome(grpc.insecure_channel(c[1].address), "/replog.v1.Log/Status")
    check(code == "UNAVAILABLE", f"{code} {text}")
    check(time.monotonic() - begin < T / 2, "it waited for its deadline")


def test_callers_without_credentials_are_trusted_during_the_transition(t):
    keys = keys_of(t)
    c = t.cluster(1, extra=["--insecure"], calm=True, tls=keys)
    checkpoint = "/replog.v1.Log/Checkpoint"
    for channel in (grpc.insecure_channel(c[1].address), tls_channel(keys, c[1])):
        code, text = outcome(channel, checkpoint)
        check(code == "OK", f"a checkpoint without credentials: {code} {text}")
    check("anonymous_call address=127.0.0.1" in c[1].log(), "the log names the caller")
    code, text = outcome(tls_channel(keys, c[1], "reader"), checkpoint)
    check(code == "PERMISSION_DENIED", f"a checkpoint with the role read: {code} {text}")
