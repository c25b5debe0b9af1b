"""Tests that no request is misread while a member of version 0.1 leads. It skips the fields that
it does not know."""

import queue

import pytest

from client_driver import Driver
from harness import SLOW, check, equal, paused, sound, wait
from stock_grpc import RESERVED, Stub, check_rejected, fails, keys, trailers_of
from versions import current, install, release

pytestmark = pytest.mark.long  # these tests build older releases
T = 10 * SLOW
REFUSAL_S = 10 + T  # a refused request waits 10 seconds for the upgrade


def mixed(t):
    """Returns a cluster that has the keys "lock" and "other", its old leader, and a new member."""
    c = release(t, "0_1").cluster(3, calm=True)
    leader = c.leader()
    new = c.others(leader)[0]
    install(new, current(t), ["--election-ms", "60000"])
    c.append("lock", "first")
    c.append("other", "v", ack="all")
    return c, leader, new


def check_unchanged(c, leader):
    equal([r["value"] for r in c.read() if r["key"] == "lock"], ["first"], "the records of the key")
    equal(c.leader().id, leader.id, "the leader")


def conditional(s):
    return s.batch([(b"lock", b"second")], conditions=[s.pb.Condition(key=b"lock")])


def check_refused(call, feature, status="UNAVAILABLE"):
    error = fails(call, status, feature, "finish the upgrade")
    equal(trailers_of(error).get("replog-outcome"), "not-applied", "the outcome")


def test_a_new_member_forwards_only_what_the_leader_understands(t):
    c, leader, new = mixed(t)
    s, cluster_id = Stub(t, new), int(c.status()["cluster_id"], 16)
    append = s.Append.future(conditional(s), timeout=REFUSAL_S)
    session = s.OpenSession.future(s.pb.OpenSessionRequest(name="n"), timeout=REFUSAL_S)
    check_refused(lambda: s.AppendStream(iter([conditional(s)]), timeout=REFUSAL_S), "conditions")
    check_refused(append.result, "conditions")
    check_refused(session.result, "sessions with a name")
    check_refused(lambda: s.channel.unary_unary("/replog.v1.Log/CloseSession")(b"", timeout=T),
                  "without this method", "UNIMPLEMENTED")
    request = s.batch([(b"lock", b"second")], cluster_id=cluster_id ^ 2)
    fails(lambda: s.Append(request, timeout=T), "FAILED_PRECONDITION", "is for cluster")
    request = s.batch([(b"lock", b"second")])
    request.MergeFromString(RESERVED[0])
    check_rejected(lambda: s.Append(request, timeout=T), "an append with the reserved field")
    check_unchanged(c, leader)
    session = s.OpenSession(s.pb.OpenSessionRequest(), timeout=T).session
    s.Append(s.batch([(b"plain", b"v")], session=session, sequence=1, cluster_id=cluster_id),
             timeout=T)
    equal(keys(s, b"plain"), [b"plain"], "a plain append")


def test_a_relayed_stream_ends_before_a_condition(t):
    c, leader, new = mixed(t)
    s, requests = Stub(t, new), queue.Queue()
    names = [b"plain%d" % i for i in range(10)]
    first, *later = (s.batch([(name, b"v")], ack=s.pb.ALL) for name in names)
    replies = s.AppendStream(iter(requests.get, None), timeout=6 * T)
    requests.put(first)
    next(replies)
    with paused(set(c.nodes) - {leader, new}):  # delays the replies
        for request in (*later, conditional(s), s.batch([(b"plain after", b"v")]), None):
            requests.put(request)
    for _ in later:
        next(replies)
    check_refused(lambda: next(replies), "conditions")
    equal(keys(s, b"plain"), names, "the log")
    check_unchanged(c, leader)


def test_an_open_stream_accepts_conditions_after_the_upgrade(t):
    c = release(t, "0_1").cluster(3, calm=True)
    last = c.others(c.leader())[0]
    last.kill()
    for node in c.others(last):
        install(node, current(t))
    leader = c.ready()
    s, requests = Stub(t, next(n for n in c.others(leader) if n is not last)), queue.Queue()
    replies = s.AppendStream(iter(requests.get, None), timeout=6 * T)
    requests.put(s.batch([(b"lock", b"first")]))
    next(replies)
    install(last, current(t))
    fails(lambda: s.Append(conditional(s), timeout=T), "ABORTED")  # waits for the feature level
    requests.put(conditional(s))
    requests.put(None)
    equal([reply.failed_condition for reply in replies], [1], "the replies")


def test_the_command_line_refuses(t):
    c, leader, new = mixed(t)
    for node in (leader, new):
        for condition in (["--if-absent"], ["--if-seq", "1"]):
            c.cli("append", *condition, "lock", "second", at=node, call_ms=1500).fails("condition")
        for option in (["--prefix", "none"], ["--since", "2200-01-01T00:00:00Z"]):
            got = c.cli("read", *option, at=node, call_ms=1500)
            check(not got.out and (got.rc == 0 or node is leader), f"no record matches: {got}")
        c.append("plain", "v", at=node)
    check_unchanged(c, leader)


def check_library(t, language):
    c, leader, new = mixed(t)
    timeout_ms = int(3000 * SLOW)
    for node in (leader, new):
        client = Driver(t, language, node.address, timeout_ms=timeout_ms)
        wait(lambda: isinstance(client.append(("put", b"plain", b"v"))[0], int), 20, "an append")
        result = client.append(("put", b"lock", b"second"), ("if", b"lock", 0))
        equal(result[1], "not-applied", f"the outcome of a conditional append, {result}")
        client.call("open", prefix=b"other")
        client.send("next", 9)
        rows, last = client.receive()
        sound([row[3] for row in rows] == [b"other"] if last[0] == "ok" else not rows,
              f"the read has its filter, or fails: {rows} {last}")
        named = Driver(t, language, node.address, timeout_ms=timeout_ms, session="writer")
        equal(named.append(("put", b"lock", b"second"))[1], "not-applied", "a named session")
    check_unchanged(c, leader)


def test_the_c_library_refuses(t):
    check_library(t, "c")


def test_the_python_module_refuses(t):
    check_library(t, "python")


def test_the_node_module_refuses(t):
    check_library(t, "node")
