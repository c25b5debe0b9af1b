"""Tests bundles of appends on the wire, at the leader and through a follower."""

from bundles import Bundles
from harness import SLOW, check, equal
from named_logs import Logs
from stock_grpc import fails, trailers_of


def members(t):
    c = t.cluster(3, calm=True, extra=["--stall-ms", str(int(2000 * SLOW))])
    leader = c.leader()
    both = [Logs(t, leader), Logs(t, c.others(leader)[0])]
    both[0].create("a")
    return both


def test_each_append_has_its_own_result_also_when_it_is_repeated(t):
    for logs in members(t):
        for log in ("a", ""):
            stream = Bundles(logs, log)
            equal(stream.offer, 65536, "the offered size")
            entries = [stream.entry(b"%d" % i) for i in range(600)]
            for i in (0, 7, 8, 599):
                entries[i] = stream.entry(b"never", conditions=[{"key": b"first", "seq": 0}])
            stream.send(entries)
            seqs = stream.seqs(600)
            check(stream.n_replies < 30, f"{stream.n_replies} replies")
            equal([i for i, seq in enumerate(seqs) if not seq], [0, 7, 8, 599], "the rejected ones")
            stream.sent = stream.answered = 1
            stream.send(entries)
            equal(stream.seqs(600), seqs, "the results of the repetition")
            equal([(r.seq, r.key) for r in logs.read(log, from_seq=seqs[1])],
                  [(seq, b"%d" % i) for i, seq in enumerate(seqs) if seq], "the log")


def test_a_reply_does_not_wait_for_a_later_append_that_needs_an_absent_member(t):
    c = t.cluster(3, calm=True)
    leader = c.leader()
    follower, absent = c.others(leader)
    absent.kill()
    for node in (leader, follower):
        logs = Logs(t, node)
        stream = Bundles(logs, "")
        stream.send([stream.entry(b"k", ack=ack) for ack in ("QUORUM", "QUORUM", "ALL")])
        seqs = stream.seqs(2)
        equal(logs.seqs("", from_seq=seqs[0])[:2], seqs, "the answered appends")
        check(stream.call.is_active(), "the last append still waits")


def check_refused(stream):
    error = fails(lambda: stream.seqs(1), "INVALID_ARGUMENT")
    equal(trailers_of(error)["replog-outcome"], "not-applied", "the outcome")


def test_an_error_follows_the_replies_to_all_earlier_appends(t):
    for logs in members(t):
        good = logs.stub.batch([(b"k", b"v")], log="a").SerializeToString()
        nested = logs.pb.AppendRequest(bundle=[good]).SerializeToString()
        for bad in (b"", good[:-1], good + b"\xf8\x01\x01", nested, good + nested):
            stream = Bundles(logs, "a")
            stream.send([good, good, bad, good])
            seqs = stream.seqs(2)
            check_refused(stream)
            equal(logs.seqs("a", from_seq=seqs[0]), seqs, "the log")
        for wish, entries, fields in ((None, [good], {}), ("no", [good], {}),
                                      ("65536", [good] * 1025, {}), ("65536", [good], {"log": "a"}),
                                      ("65536", [stream.entry(b"k" * 40000)] * 2, {})):
            stream = Bundles(logs, "a", wish)
            equal(stream.offer, 65536 if wish == "65536" else 0, "the offered size")
            stream.send(entries, **fields)
            check_refused(stream)
            equal(logs.read("a")[-1].key, b"first", "the last record")


def test_a_paused_stream_continues_within_its_bundle(t):
    """Without a session, nothing hides a repeated append, and no window stops the client."""
    for logs in members(t):
        stream = Bundles(logs, "a")
        keys = [b"%d" % i for i in range(30000)]
        bundles = [logs.pb.AppendRequest(bundle=[stream.entry(k) for k in keys[i:i + 1000]])
                   .SerializeToString() for i in range(0, len(keys), 1000)]
        for message in (*bundles, None):
            stream.requests.put(message)
        seqs = [seq for r in stream.call for seq in (r.first_seq, *r.further_seqs[::2])]
        equal([(r.seq, r.key) for r in logs.read("a", from_seq=seqs[0])],
              list(zip(seqs, keys, strict=True)), "the log")
