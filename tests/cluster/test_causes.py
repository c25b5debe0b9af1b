"""Tests that errors carry their causes."""

import hashlib
import pathlib
import re

import pytest

from certificates import Certificates
from documents import ROOT
from harness import check, equal, wait
from jobs import Jobs
from named_logs import Logs
from stock_grpc import T, grpc, tls_channel, trailers_of


def error_of(call):
    with pytest.raises(grpc.RpcError) as raised:
        list(call)
    return raised.value


def expect(cause, call):
    """Checks the trailer of a failed call."""
    error = error_of(call)
    equal(trailers_of(error).get("replog-cause"), cause, f"the cause of {error.details()!r}")


def raw(logs, method, request=b"", **metadata):
    return logs.channel.unary_stream(f"/replog.v1.{method}")(
        request if isinstance(request, bytes) else request.SerializeToString(), timeout=T,
        wait_for_ready=True, metadata=[(f"replog-{k}", v) for k, v in metadata.items()])


def append(logs, method="Append", value=b"v", **fields):
    return logs.stream(method, logs.stub.batch([(b"k", value)], **fields))


def test_node_has_the_causes_of_c(t):
    def source(path):
        return pathlib.Path(ROOT, path).read_text("utf-8")

    codes = re.search(r"CODES = \[(.*?)]", source("client/node/src/cause.ts"), re.S)[1]
    in_c = re.search(r"define REPLOG_CAUSE_TABLE.*?\n\n", source("include/replog/status.h"), re.S)
    equal(sorted(re.findall('"(.*?)"', codes)), sorted(re.findall('"(.+)"', in_c[0])), "codes")


def check_missing_things(logs):
    for method in ("Read", "Scan", "ListConsumers", "DeleteLog"):
        expect("no-log", logs.open(method, log="none"))
    for method in ("SetLog", "PreviewSetLog"):
        expect("no-log", logs.stream(method, logs.pb.SetLogRequest(log="none", retain_ms=60000)))
    expect("no-log", logs.open("Truncate", log="none", upto=1))
    expect("no-log", logs.open("Get", log="none", key=b"k"))
    expect("no-log", logs.open("Read", log="a", log_id=1))
    expect("no-log", append(logs, log="none"))
    for log, cause in (("none", "no-log"), ("a", "no-consumer"), ("", "no-consumer")):
        expect(cause, logs.open("Read", log=log, consumer="none"))
        expect(cause, logs.open("ListJobs", log=log, consumer="none"))
        expect(cause, logs.open("Work", log=log, consumer="none", take=1))
        expect(cause, logs.open("DeleteConsumer", log=log, name="none"))
    for log in ("", "a"):
        expect("no-key", logs.open("Get", log=log, key=b"there is no log"))
    expect("no-kv", logs.open("Get", log="plain", key=b"k"))
    expect("no-kv", logs.open("Scan", log="plain"))


def check_appends(logs):
    pb = logs.pb
    expect("message-too-large 65536", append(logs, value=bytes(70000)))
    conditions = [pb.Condition(key=b"none", seq=1)]
    expect("condition-failed", append(logs, conditions=conditions))
    expect("no-kv", append(logs, log="plain", conditions=conditions))
    fenced, session = (logs.stub.OpenSession(pb.OpenSessionRequest(name="s"), timeout=T).session
                       for _ in range(2))
    for method in ("Append", "AppendStream"):
        expect("sequence-gap 1", append(logs, method, session=session, sequence=5))
        expect("session-ended", append(logs, method, session=fenced, sequence=1))
        expect("session-ended", append(logs, method, session=1, sequence=1))
        expect("foreign-position", append(logs, method, cluster_id=1))
        expect("unknown-field", logs.stream(method, b"\xf8\x07\x01"))
    expect("unknown-field",
           logs.stream("AppendStream", logs.stub.batch([(b"k", b"v")]), b"\xf8\x07\x01"))


def check_positions(logs, dropped):
    expect("other-cluster", raw(logs, "Logs/ListLogs", cluster="1"))
    expect("foreign-position", logs.open("Read", from_seq=1, cluster_id=1))
    expect("foreign-position", logs.open("CommitPosition", name="c", next_seq=1, cluster_id=1))
    expect("foreign-position", raw(logs, "Admin/Backup", logs.pb.BackupRequest(cluster_id=1)))
    of_c = {"log": "plain", "name": "c", "next_seq": dropped}
    expect("consumer-moved", logs.open("CommitPosition", consumer_as_of_seq=1, **of_c))
    expect("truncated", logs.open("CommitPosition", seek=True, **of_c))
    expect("truncated", logs.open("Read", log="plain", from_seq=dropped))
    expect("truncated", logs.open("Read", log="plain", consumer="c"))


def check_requests(t, size):
    c = t.cluster(size, ["--max-message-bytes", "64K"], calm=size > 1)
    logs = Logs(t, c.leader())
    logs.create("a")
    logs.create("plain", no_kv=True)
    dropped = logs.put("plain", b"k")
    logs("CreateConsumer", log="plain", consumer=logs.pb.Consumer(name="c", next_seq=dropped))
    wait(lambda: logs("Truncate", log="plain", upto=dropped).first_seq > dropped, 20, "the trim")
    jobs = Jobs(logs, "a", first_seq=logs.put("a", b"k")).create()
    lease = jobs.lease(jobs.one())
    lease.token += 1
    for logs in (Logs(t, node) for node in c.nodes):
        check_appends(logs)  # first: the call of an administrator lifts max_message_bytes
        check_missing_things(logs)
        check_positions(logs, dropped)
        expect("lease-lost", append(logs, log="a", job=lease))
        expect("no-job", logs.open("SkipJob", log="a", consumer="w", seq=1))
        expect("not-parked", logs.open("RetryJobs", log="a", consumer="w", seq=lease.seq))


def test_refused_requests_have_causes(t):
    check_requests(t, 1)


def test_causes_pass_through_a_follower(t):
    check_requests(t, 2)


def test_the_state_of_a_member_has_causes(t):
    c = t.cluster(2, ["--max-readers", "1"], start=False, calm=True)
    expect("no-cluster", raw(Logs(t, c[1].start()), "Logs/ListLogs", cluster="1"))
    c[1].stop()
    c.start()
    c.ready()
    (follower,) = c.others(c.leader())
    logs = Logs(t, follower)
    logs.put("", b"k")
    reader = logs.open("Read", follow=True)
    next(reader)
    expect("too-many-readers 1", logs.open("Read"))
    t.nodes_may_end = True
    c.cli("member", "remove", str(follower.id)).ok()
    expect("member-removed", reader)


def test_a_phrase_in_the_text_of_a_caller_causes_nothing(t):
    name = "was removed from the cluster"
    keys, access = Certificates(t).for_cluster(), pathlib.Path(t.dir, "access.conf")
    access.write_text(f"[tokens]\n{name} = read {hashlib.sha256(b'secret').hexdigest()}\n")
    node = t.cluster(1, ["--access", str(access)], tls=keys)[1]
    denied = error_of(tls_channel(keys, node).unary_stream("/replog.v1.Log/Append")(
        b"", timeout=T, metadata=[("authorization", "Bearer secret")]))
    check(name in denied.details(), denied.details())
    logs = Logs(t, channel=tls_channel(keys, node, "client"))
    for error in (denied, error_of(logs.open("CreateLog", log="has the unknown field"))):
        trailers = trailers_of(error)
        check("replog-cause" not in trailers and "replog-no-cause" in trailers, trailers)
