"""Calls every method of replog.proto on a follower, with grpcio."""

import concurrent.futures

from harness import SLOW, check, checkpoint_of, equal, wait
from operations import join, waits_at
from standbys import add_standbys
from stock_grpc import Stub, fails, trailers_of

T = 20 * SLOW


class Caller:
    """Calls the methods of one member by name, and records which ones have succeeded.
    With a log, these are the methods of the service Logs, and without one all others."""

    def __init__(self, t, node, log=None):
        stub = Stub(t, node)
        self.pb, self.channel = stub.pb, stub.channel
        self.methods = {method.name: method
                        for service in self.pb.DESCRIPTOR.services_by_name.values()
                        for method in service.methods if (service.name == "Logs") == bool(log)}
        self.log = log
        self.succeeded, self.forwarded = set(), set()

    def stream(self, method_name, /, metadata=(), **fields):
        """Sends one request, and returns all replies. Every kind of method can be called so."""
        method = self.methods[method_name]
        request, reply = (getattr(self.pb, m.name) for m in (method.input_type, method.output_type))
        if self.log and method_name not in ("ListLogs", "CreateTopic"):
            fields.setdefault("log", self.log)
        call = self.channel.unary_stream(
            f"/{method.containing_service.full_name}/{method_name}", request.SerializeToString,
            reply.FromString)(request(**fields), timeout=T, metadata=metadata)
        replies = list(call)
        self.succeeded.add(method_name)
        if "replog-leader" in trailers_of(call):
            self.forwarded.add(method_name)
        return replies

    def __call__(self, method_name, /, **fields):
        (reply,) = self.stream(method_name, **fields)
        return reply


def use_sessions(call):
    session = call("OpenSession", name="writer").session
    wait(lambda: [s.name for s in call("ListSessions").sessions] == ["writer"], T, "the session")
    call("CloseSession", session=session)
    wait(lambda: not call("ListSessions").sessions, T, "the session is closed")


def use_records(call):
    """Returns the last seq."""
    def put(key):
        return [call.pb.WriteRecord(op=call.pb.PUT, key=key, value=b"v")]

    first = call("Append", records=put(b"a")).last_seq
    last = call("AppendStream", records=put(b"b")).last_seq
    check(0 < first < last, f"seqs of the appends: {first}, {last}")
    equal(call("Get", key=b"b").value, b"v", "Get")
    records = [r for m in call.stream("Read", from_seq=first) for r in m.records]
    equal([r.key for r in records], [b"a", b"b"], "Read")
    equal([p.key for m in call.stream("Scan") for p in m.pairs], [b"a", b"b"], "Scan")
    return last


def use_consumers(call, seq):
    def positions():
        return [(c.name, c.next_seq) for c in call("ListConsumers").consumers]

    call("CreateConsumer", consumer=call.pb.Consumer(name="reader"))
    call("CommitPosition", name="reader", next_seq=seq)
    wait(lambda: positions() == [("reader", seq)], T, "the position")
    call("DeleteConsumer", name="reader")
    wait(lambda: not positions(), T, "the consumer is deleted")


def use_jobs(call):
    """The log has two records."""
    def jobs():
        return [(j.seq, j.state) for j in call("ListJobs", consumer="workers").jobs]

    call("CreateConsumer", consumer=call.pb.Consumer(name="workers", shared=True, attempts=1))
    taken = [j for _ in range(2)
             for j in call("Work", consumer="workers", take=1, wait_ms=5000).jobs]
    leases = [call.pb.Lease(seq=j.record.seq, token=j.token) for j in taken]
    equal([j.record.key for j in taken], [b"a", b"b"], "Work")
    call("Work", consumer="workers", release=leases)
    wait(lambda: jobs() == [(x.seq, call.pb.PARKED) for x in leases], T, "the jobs are parked")
    call("SkipJob", consumer="workers", seq=leases[0].seq)
    equal(call("RetryJobs", consumer="workers").retried, 1, "RetryJobs")
    wait(lambda: jobs() == [(leases[1].seq, call.pb.PENDING)], T, "one job waits")
    equal(call("SetConsumer", name="workers", attempts=9).consumer.attempts, 9, "SetConsumer")
    equal(call("RetryDelayedJobs", consumer="workers").retried, 0, "RetryDelayedJobs")
    call("CreateLog", log="letters")
    call("SetConsumer", name="workers", dead_letter="letters")
    equal(call("RetryDeadLetters", consumer="workers").retried, 0, "RetryDeadLetters")
    call("DeleteConsumer", name="workers")
    call("DeleteLog", log="letters")


def check_hashes(reply, n_members):
    equal([m.error for m in reply.members], [""] * n_members, "errors of Verify")
    equal(len({(m.chain, m.store) for m in reply.members}), 1, "different hashes")


def administer(t, c, call, seq):
    equal(call("InitCluster").cluster_id, call("Status").cluster_id, "the cluster")
    check_hashes(call("Verify"), 3)
    check(call.stream("Backup"), "Backup has replies")
    call("SetLogLevel", level="info")
    equal([x.name for x in call("ListCallers").callers], [b"ANONYMOUS"], "the users")
    equal(call("Upgrade").level, call("Upgrade", dry_run=True).previous_level, "the level")
    wait(lambda: call("Status").clocks_agree, T, "the leader has compared the clocks")
    check(not call("AlignTime", dry_run=True).is_slow, "the time has its full speed")
    check(not call("AcceptGap", log="whole", end_offset=1).has_gap, "no log has a gap")
    check(call("Erase").seq, "a round of erasure has begun")
    equal(call("Archive").condition, 0, "the archive is off")
    equal(call("Kafka", api_key=16).body, bytes(6), "ListGroups has no error, and no group")
    call("MoveLeader", id=call("Status").leader)
    check(call("Checkpoint").seq > seq, "Checkpoint appends a record")
    equal(call("Truncate", upto=seq).requested, seq, "Truncate")
    add_standbys(c, 1)
    c.wait_equal()
    check(call("Promote").old_cluster_runs, "no promotion is needed")
    join(c, t.node(5))
    wait(lambda: waits_at(c, 5), T, "the new directory waits")
    check(call("ChangeMember", change=call.pb.ADD, id=5, learner=True).config_seq > seq, "ADD")


def test_a_follower_accepts_every_method(t):
    c = t.cluster(3, calm=True)
    leader = c.leader()
    call = Caller(t, c.others(leader)[0])
    use_sessions(call)
    seq = use_records(call)
    use_consumers(call, seq)
    administer(t, c, call, seq)
    equal(call("Status").leader, leader.id, "the leader")
    equal(set(call.methods) - call.succeeded, set(), "methods that this test must also call")
    check({"Append", "Verify"} <= call.forwarded, f"forwarded: {call.forwarded}")
    check(not {"Get", "Backup", "SetLogLevel", "ListCallers"} & call.forwarded,
          f"forwarded: {call.forwarded}")


def test_a_follower_accepts_every_method_for_a_named_log(t):
    c = t.cluster(3, calm=True)
    call = Caller(t, c.others(c.leader())[0], "orders")
    call("CreateLog")
    seq = use_records(call)
    equal(list(call("GetMany", keys=[b"b", b"c"]).seqs), [seq, 0], "GetMany")
    use_consumers(call, seq)
    use_jobs(call)
    later = call("Append", records=[{"value": b"v", "delay_ms": 1 << 30}]).first_seq
    equal([timer.seq for timer in call("ListTimers").timers], [later], "ListTimers")
    call("CancelTimer", seq=later)
    call("PreviewSetLog", retain_bytes=1)
    call("SetLog", retain_bytes=1 << 30)
    equal([(x.name, x.retain_bytes) for x in call("ListLogs").logs], [("orders", 1 << 30)], "logs")
    call("Truncate", upto=seq)
    call("DeleteLog")
    compacted = call("CreateLog", topic_settings=[0, 0, 1]).info.id
    call("ImportKept", id=compacted, end_offset=5)
    equal(call("ExportKept", id=compacted).end_offset, 5, "ExportKept")
    call("CreateTopic", topic="wide", partitions=2)
    equal(call("CountPartitions", log="wide#*").partitions, 2, "CountPartitions")
    equal(set(call.methods) - call.succeeded, set(), "methods that this test must also call")
    check({"CreateLog", "Append"} <= call.forwarded and "Get" not in call.forwarded,
          f"forwarded: {call.forwarded}")


def test_verify_is_not_forwarded_on_request(t):
    c = t.cluster(3, calm=True)
    leader = c.leader()
    call = Caller(t, c.others(leader)[0])
    error = fails(lambda: call("Verify", metadata=[("replog-forward", "no")]), "UNAVAILABLE")
    equal(trailers_of(error)["replog-leader"], f"{leader.id} {leader.address}", "the leader")
    equal(trailers_of(error)["replog-outcome"], "not-applied", "the outcome")


def test_verify_waits_for_the_next_leader(t):
    """One of the two remaining members processes its waiting call, and the other forwards it.
    Both compare only logs, because a member keeps one snapshot of its store at a time."""
    c = t.cluster(3)
    leader = c.leader()
    callers = [Caller(t, node) for node in c.others(leader)]
    leader.kill()
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        for reply in pool.map(lambda call: call("Verify", seq=1), callers):
            equal([m.id for m in reply.members if m.error], [leader.id], "members without a hash")


def test_a_verify_that_fails_after_it_has_begun_has_an_outcome(t):
    """A member that forwards a call takes an error without an outcome for a lost call."""
    c = t.cluster(3)
    last_seq = c.append_lines([f"k{i}\tv" for i in range(10)], batch=1)[-1]["last_seq"]
    checkpoint_of(c, last_seq)
    c.cli("truncate", "--upto", str(last_seq)).ok()
    leader = c.leader()
    wait(lambda: c.status()["first_seq"] > last_seq, T, "the log is truncated")
    error = fails(lambda: Caller(t, leader)("Verify", seq=1), "OUT_OF_RANGE")
    equal(trailers_of(error).get("replog-outcome"), "unknown", "the outcome")
