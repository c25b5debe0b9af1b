"""Tests that any member accepts any call of grpcio, a standard gRPC client."""

import queue
import threading

from harness import check, equal, needs, paused, wait
from stock_grpc import T, Stub, fails, grpc, keys, trailers_of

APPENDS = 100


def any_member(t, c):
    """Returns a stub for all members. The round_robin policy sends each call to the next one."""
    needs(grpc, "no python3-grpcio")
    return Stub(t, channel=grpc.insecure_channel(
        "ipv4:" + ",".join(node.address for node in c.nodes),
        options=[("grpc.lb_policy_name", "round_robin"),
                 ("grpc.initial_reconnect_backoff_ms", 100),
                 ("grpc.max_reconnect_backoff_ms", 500)]))


def follower(t, c):
    return Stub(t, c.others(c.leader())[0])


def test_each_member_appends(t):
    c = t.cluster(3, calm=True)
    s = any_member(t, c)
    leaders = set()
    for i in range(APPENDS):
        reply, call = s.Append.with_call(s.batch([(b"k%03d" % i, b"v")]), timeout=T)
        check(reply.last_seq > 0, reply)
        leaders.add(dict(call.trailing_metadata() or ()).get("replog-leader"))
    leader = c.leader()
    equal(leaders, {None, f"{leader.id} {leader.address}"}, "members that did not lead name the leader")
    equal(keys(s, b"k"), [b"k%03d" % i for i in range(APPENDS)], "appends")


def keep_appending(s, session, replies, told):
    """Appends with a session until `told` is set. For a thread."""
    sequence = 1
    while not told.is_set():
        request = s.batch([(b"k%05d" % sequence, b"v")], session=session, sequence=sequence,
                          acked_below=sequence)
        try:
            replies.append(s.Append(request, timeout=6 * T).last_seq)
        except grpc.RpcError as e:
            replies.append(e)
            return
        sequence += 1


def test_appends_with_a_session_survive_killed_leaders(t):
    c = t.cluster(3)
    s = any_member(t, c)
    session = s.OpenSession(s.pb.OpenSessionRequest(), timeout=T).session
    replies, told = [], threading.Event()
    # A client cannot know whether the member that it has called was killed before it forwarded the
    # call. So the client calls a member that stays.
    leader = c.leader()
    stays = c.others(leader)[0]
    thread = threading.Thread(target=keep_appending, args=(Stub(t, stays), session, replies, told))
    thread.start()
    for _ in range(3):
        before = len(replies)
        wait(lambda: len(replies) > before + 20 or not thread.is_alive(), 20, "appends")
        leader = c.leader()
        if leader is stays:  # it forwards the calls that it has received as the leader
            with paused([stays]):
                leader = c.leader(among=c.others(stays))
        leader.kill()
        before = len(replies)
        wait(lambda: len(replies) > before + 20 or not thread.is_alive(), 20, "appends")
        leader.start()
        c.wait_equal()
    told.set()
    thread.join()
    check(all(isinstance(r, int) for r in replies), replies[-1])
    equal(keys(s, b"k"), [b"k%05d" % (i + 1) for i in range(len(replies))], "appends")


def test_appends_survive_graceful_transfers(t):
    c = t.cluster(3)
    s = any_member(t, c)
    failures, done, told = [], [], threading.Event()

    def append():
        while not told.is_set():
            try:
                s.Append(s.batch([(b"k%05d" % len(done), b"v")]), timeout=3 * T)
                done.append(1)
            except grpc.RpcError as e:
                failures.append(f"{e.code()}: {e.details()} {e.trailing_metadata()}")

    thread = threading.Thread(target=append)
    thread.start()
    for _ in range(4):
        before = len(done)
        wait(lambda: len(done) > before + 30, 20, "appends")
        leader = c.leader()
        equal(leader.stop(), 0, "exit status")
        before = len(done)
        wait(lambda: len(done) > before + 30, 20, "appends")
        leader.start()
        c.wait_equal()
    told.set()
    thread.join()
    equal(failures, [], "failures")
    equal(keys(s, b"k"), [b"k%05d" % i for i in range(len(done))], "appends")


def test_a_stream_through_a_follower(t):
    c = t.cluster(3, calm=True)
    s = follower(t, c)
    session = s.OpenSession(s.pb.OpenSessionRequest(), timeout=T).session
    replies = []

    def requests():
        for i in range(3000):
            yield s.batch([(b"k%04d" % i, b"v" * 3000)], session=session, sequence=i + 1,
                          acked_below=len(replies) + 1)
            if i % 500 == 499:  # the server keeps 1,024 results
                wait(lambda: len(replies) > i - 400, 20, "replies")

    call = s.AppendStream(requests(), timeout=6 * T)
    for reply in call:
        replies.append(reply.sequence)
    equal(replies, list(range(1, 3001)), "replies in order")
    equal(dict(call.trailing_metadata())["replog-leader"], f"{c.leader().id} {c.leader().address}",
          "the leader")
    equal(len(keys(s, b"k")), 3000, "appends")
    # The first request that fails ends the stream, with its outcome.
    bad = [s.batch([(b"x", b"")], session=session, sequence=n) for n in (3001, 3003)]
    got = []
    error = fails(lambda: got.extend(r.sequence for r in s.AppendStream(iter(bad), timeout=T)),
                  "FAILED_PRECONDITION")
    equal((got, trailers_of(error)["replog-outcome"]), ([3001], "not-applied"), "outcome")
    equal(list(s.AppendStream(iter([]), timeout=T)), [], "a stream without requests")


def test_a_stream_ends_with_its_leader(t):
    c = t.cluster(3)
    leader = c.leader()
    s = Stub(t, c.others(leader)[0])
    feed = queue.Queue()
    call = s.AppendStream(iter(feed.get, None))
    feed.put(s.batch([(b"a", b"1")]))
    check(next(call).last_seq > 0, "a reply")
    leader.kill()
    error = fails(lambda: next(call), "UNAVAILABLE")
    equal(trailers_of(error).get("replog-outcome"), "not-applied", "all requests have replies")
    feed.put(None)
    again = s.AppendStream(iter([s.batch([(b"a", b"2")])]), timeout=3 * T)
    equal(len(list(again)), 1, "a new stream waits for the next leader")


def test_other_writes_through_a_follower(t):
    c = t.cluster(3, calm=True)
    s = follower(t, c)
    last = s.Append(s.batch([(b"k", b"v")]), timeout=T).last_seq
    check(s.Checkpoint(s.pb.CheckpointRequest(), timeout=3 * T).seq > last, "checkpoint")
    equal(s.Truncate(s.pb.TruncateRequest(upto=last), timeout=3 * T).requested, last, "truncate")
    for call, code in ((lambda: s.Truncate(s.pb.TruncateRequest(upto=last + 99999), timeout=T),
                        "OUT_OF_RANGE"),
                       (lambda: s.Truncate(s.pb.TruncateRequest(), timeout=T), "INVALID_ARGUMENT"),
                       (lambda: s.Append(s.batch([]), timeout=T), "INVALID_ARGUMENT")):
        trailers = trailers_of(fails(call, code))
        equal((trailers.get("replog-outcome"), trailers.get("grpc-retry-pushback-ms")),
              ("not-applied", None), code)


def test_forwarding_can_be_switched_off(t):
    c = t.cluster(3, calm=True)
    leader, s = c.leader(), follower(t, c)
    for metadata in (("replog-forward", "no"), ("replog-forwarded", "3")):
        for call in (lambda: s.Append(s.batch([(b"k", b"v")]), timeout=T, metadata=[metadata]),
                     lambda: s.Checkpoint(s.pb.CheckpointRequest(), timeout=T, metadata=[metadata]),
                     lambda: s.AppendStream(iter([s.batch([(b"k", b"v")])]), timeout=T,
                                            metadata=[metadata])):
            trailers = trailers_of(fails(call, "UNAVAILABLE", "not the leader"))
            equal((trailers["replog-leader"], trailers["replog-outcome"]),
                  (f"{leader.id} {leader.address}", "not-applied"), metadata)


def test_a_call_waits_for_a_leader(t):
    c = t.cluster(3)
    leader = c.leader()
    others = c.others(leader)
    s = Stub(t, others[0])
    leader.kill()
    others[1].kill()
    error = fails(lambda: s.Append(s.batch([(b"a", b"")]), timeout=2), "UNAVAILABLE",
                  "no leader has accepted the call in time")
    equal(trailers_of(error)["replog-outcome"], "not-applied", "without a majority")
    future = s.Append.future(s.batch([(b"b", b"")]), timeout=6 * T)
    others[1].start()
    check(future.result().last_seq > 0, "it is appended when there is a leader")
    equal(keys(s, b"a"), [], "the first one is not")


def test_a_call_for_another_cluster(t):
    c = t.cluster(3, calm=True)
    s = Stub(t, c[1])
    own = f"{s.Status(s.pb.StatusRequest(), timeout=T).cluster_id:016x}"
    for node in c.nodes:
        s = Stub(t, node)
        calls = [lambda m: s.Append(s.batch([(b"k", b"v")]), timeout=T, metadata=m),
                 lambda m: list(s.AppendStream(iter([s.batch([(b"k", b"v")])]), timeout=T, metadata=m)),
                 lambda m: s.Get(s.pb.GetRequest(key=b"k"), timeout=T, metadata=m),
                 lambda m: list(s.Read(s.pb.ReadRequest(), timeout=T, metadata=m)),
                 lambda m: s.Status(s.pb.StatusRequest(), timeout=T, metadata=m)]
        for call in calls:
            call([("replog-cluster", own)])
            fails(lambda: call([("replog-cluster", "00000000000000ab")]), "FAILED_PRECONDITION",
                  "cluster 00000000000000ab", own)
            fails(lambda: call([("replog-cluster", "none")]), "INVALID_ARGUMENT")


def test_a_stream_that_an_earlier_leader_has_had_reports_no_lost_session(t):
    """After FAILED_PRECONDITION, a client would append the batch again in a new session. One of
    the followers becomes the leader, and the other one forwards the stream again."""
    c = t.cluster(3, calm=True)
    leader = c.leader()
    stubs = [Stub(t, node) for node in c.others(leader)]
    for s in stubs:
        s.Append(s.batch([(b"connect", b"v")]), timeout=T)
    with paused([leader]):
        streams = [s.AppendStream(iter([s.batch([(b"k", b"v")], session=1, sequence=1)]),
                                  timeout=3 * T) for s in stubs]
        for replies in streams:
            error = fails(lambda replies=replies: next(replies), "UNAVAILABLE")
            equal(trailers_of(error).get("replog-outcome"), "unknown", "the outcome")
