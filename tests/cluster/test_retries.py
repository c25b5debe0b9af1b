"""Tests that a number of a session is acknowledged again only for the same records."""

import multiprocessing
import shutil

from harness import checkpoint_of, die_with_parent, equal, wait
from stock_grpc import grpc, messages_of


def call(address, method, requests):
    """Returns the first reply, or the status and the outcome of a failure."""
    with grpc.insecure_channel(address) as channel:
        try:
            return list(channel.stream_stream("/replog.v1.Log/" + method)(iter(requests), 20))[0]
        except grpc.RpcError as e:
            return e.code().name, dict(e.trailing_metadata()).get("replog-outcome")


class Session:
    """Sends plain gRPC requests with any number. Another process makes the calls, because grpcio
    may abort in one that forks as often as a test."""

    def __init__(self, t, c):
        self.c, self.pb = c, messages_of(t, "replog")
        self.caller = multiprocessing.Pool(1, die_with_parent)
        self.id = self.pb.OpenSessionReply.FromString(self.call("OpenSession", [b""])).session

    def call(self, method, requests, node=None):
        def attempt():
            found = self.caller.apply(call, ((node or self.c.leader()).address, method, requests))
            return None if found[:1] == ("UNAVAILABLE",) else [found]  # a reply may be empty

        return wait(attempt, 20, "an answer of a leader")[0]

    def request(self, number, values, absent=None):
        return self.pb.AppendRequest(
            session=self.id, sequence=number, conditions=[{"key": absent}] if absent else [],
            records=[{"key": b"key", "value": v} for v in values]).SerializeToString()

    def send(self, number, values, absent=None):
        """Returns the first seq, or the status and the outcome of a failure."""
        found = self.call("Append", [self.request(number, values, absent)])
        return found if type(found) is tuple else self.pb.AppendReply.FromString(found).first_seq


TAKEN, REJECTED = ("ALREADY_EXISTS", "not-applied"), ("ABORTED", "not-applied")


def begin(t, c):
    """Returns a session with three used numbers, and a function that checks their retries."""
    s = Session(t, c)
    single, batch = s.send(1, [b"one"]), s.send(2, [b"a", b"b"])
    equal(s.send(3, [b"no"], absent=b"key"), REJECTED, "a condition that fails")

    def check_retries(when, knows_rejected=True):
        equal(s.send(1, [b"one"]), single, f"a retry {when}")
        equal(s.send(2, [b"a", b"b"]), batch, f"the retry of a batch {when}")
        equal(s.send(3, [b"no"], absent=b"key"), REJECTED, f"the retry of a rejection {when}")
        for number, values in ((1, [b"two"]), (1, [b"one", b"one"]), (1, [b"one "]),
                               (2, [b"b", b"a"]), (2, [b"a"]), (3, [b"no"])):
            equal(s.send(number, values), TAKEN, f"{values} with number {number} {when}")
        equal(s.send(3, [b"other"], absent=b"key"), TAKEN if knows_rejected else REJECTED,
              f"other records in place of rejected ones {when}")

    return s, check_retries


def restart(c):
    c.stop()
    c.start()
    c.ready()


def test_other_records_are_refused_after_failover_truncation_restart_and_seeding(t):
    c = t.cluster(3)
    _, check_retries = begin(t, c)
    check_retries("at once")
    old = c.leader()
    old.kill()
    check_retries("after a failover")
    old.start()

    last_seq = c.append("", "end")["last_seq"]
    checkpoint_of(c, last_seq)
    c.cli("truncate", "--upto", str(last_seq)).ok()
    for node in c.nodes:
        wait(lambda: t.verify(node).json[0]["first_seq"] > last_seq, 10, "the truncation")
    restart(c)
    check_retries("after a truncation and a restart")

    for node in c.nodes:
        node.stop()
        shutil.rmtree(node.dir)
        node.start()
        wait(lambda: c.members()["waiting"], 10, f"member {node.id} waits")
        c.cli("member", "replace", str(node.id), "--wait", timeout=60).ok()
    check_retries("after all members were seeded")
    equal(c.cli("get", "key").ok().json[0]["value"], "b", "the last acknowledged value")
    c.cli("verify").ok()


def test_a_stream_appends_nothing_after_a_number_that_is_taken(t):
    c = t.cluster(3, calm=True)
    s = Session(t, c)
    s.send(1, [b"first"])
    for node in (c.leader(), c.others(c.leader())[0]):
        found = s.call("AppendStream", [s.request(n, [b"second"]) for n in range(1, 200)], node)
        equal(found, TAKEN, f"the end of the stream at member {node.id}")
    c.append("", "end")
    equal([r["value"] for r in c.read("--prefix", "key")], ["first"], "the log")


def test_a_dump_shows_sessions_and_rejections_like_a_read(t):
    def shown(records):
        return [(r["seq"], r.get("session"), r.get("actual_seq")) for r in records
                if r["op"] in ("SESSION", "REJECTED") and r["seq"] >= s.id]

    c = t.cluster(1)
    s, _ = begin(t, c)
    s.call("CloseSession", [s.pb.CloseSessionRequest(session=s.id).SerializeToString()])
    read = shown(c.read("--markers"))
    equal([(session, bool(actual)) for _, session, actual in read],
          [(s.id, False), (None, True), (s.id, False)], "the records")
    equal(shown(t.run(t.replog, "--json", "wal", "dump", c[1].dir).ok().json), read, "the dump")


def test_a_limit_on_the_size_hides_no_session_while_the_default_log_is_alone(t):
    c = t.cluster(1, ["--retain-bytes", "1G"])
    session = Session(t, c).id
    equal([r["op"] for r in c.read("--markers", "--from", session, "--to", session)], ["SESSION"],
          "the record")
