"""Tests scans of the store, and that a Read from the next seq continues them without a gap."""

import subprocess
import threading
import time

from harness import SLOW, Appender, check, checkpoint_of, equal, needs, sound, spawn, wait
from http_port import metric
from stock_grpc import T, Stub, fails, grpc

VALUE = "v" * 200


def scan(c, *args, **kwargs):
    """Returns {key: value} and the seq as of which the scan shows the store."""
    lines = c.cli("scan", *args, timeout=60, **kwargs).ok().json
    keys = [line["key"] for line in lines[:-1]]
    equal(keys, sorted(set(keys)), "the order of the keys")
    return {line["key"]: line["value"] for line in lines[:-1]}, lines[-1]["as_of_seq"]


def replay(state, records):
    for r in records:
        if r["op"] == "DELETE":
            state.pop(r["key"], None)
        elif r["key"]:
            state[r["key"]] = r["value"]
    return state


def fill(c, n=100000):
    return c.append_lines([f"k{i:06}\t{VALUE}{i}" for i in range(n)], batch=1000)[-1]["last_seq"]


def test_a_scan_returns_a_prefix_or_a_range(t):
    c = t.cluster(3)
    for node in c.nodes:
        equal(scan(c, at=node)[0], {}, "an empty store")
    last = c.append_lines([f"{k}\t{k}!" for k in ("a", "a/1", "a/2", "b", "c/1")], batch=5)[0]["last_seq"]
    for node in c.nodes:
        state, as_of = scan(c, at=node)
        equal(list(state), ["a", "a/1", "a/2", "b", "c/1"], "everything")
        sound(as_of >= last, f"as of {as_of}, after seq {last} was acknowledged")
    equal(scan(c, "--prefix", "a/")[0], {"a/1": "a/1!", "a/2": "a/2!"}, "a prefix")
    equal(list(scan(c, "--from", "a/2", "--to", "c/1")[0]), ["a/2", "b"], "a range")
    equal(list(scan(c, "--prefix", "a", "--from", "a/1", "--to", "a/2")[0]), ["a/1"], "both")
    equal(list(scan(c, "--prefix", "a", "--to", "b")[0]), ["a", "a/1", "a/2"], "an end after the prefix")
    equal(scan(c, "--prefix", "x")[0], {}, "no such prefix")
    c.cli("scan", "--from", "b", "--to", "a").fails("INVALID_ARGUMENT", "after")
    text = t.run(t.replog, "-e", c.endpoints, "scan", "--prefix", "a/").ok()
    equal(text.out, b"a/1\ta/1!\na/2\ta/2!\n", "for people")
    check(f"as of seq {as_of}" in text.text, f"which seq: {text}")


def test_a_stale_scan_needs_no_leader(t):
    c = t.cluster(3)
    c.append("key", "value")
    c.wait_equal()
    for node in c.nodes[1:]:
        node.kill()
    equal(scan(c, "--stale", at=c[1])[0], {"key": "value"}, "without a majority")
    c.cli("scan", at=c[1], call_ms=3000).fails("UNAVAILABLE|DEADLINE_EXCEEDED")


def test_a_read_from_the_next_seq_continues_a_scan(t):
    c = t.cluster(3)
    fill(c, 20000)
    load = Appender(c, batch=5, prefix="k0")
    thread = threading.Thread(target=load.feed_until_told)
    thread.start()
    scans = [scan(c, at=node) for node in c.nodes]
    load.told = True
    thread.join()
    load.finish()
    c.append_lines([f"k{i:06}\tnew" for i in range(0, 20000, 7)], batch=100)
    whole, _ = scan(c)
    for state, as_of in scans:
        equal(replay(state, c.read("--from", str(as_of + 1))) == whole, True,
              f"the scan as of {as_of}, and all later records, are the store")


def test_a_big_store_is_scanned_in_order(t):
    c = t.cluster(1)
    fill(c)
    before = c[1].memory_kib()
    state, _ = scan(c)
    equal(len(state), 100000, "keys")
    equal(state["k054321"], f"{VALUE}54321", "a value")
    grown = c[1].memory_kib() - before
    check(grown < 60 << 10, f"the server needed {grown} KiB for it")


def test_truncation_waits_for_a_scan_and_the_read_after_it(t):
    c = t.cluster(3, calm=True)
    fill(c, 30000)
    c.wait_equal()
    follower = Stub(t, c.others(c.leader())[0])
    replies = follower.Scan(follower.pb.ScanRequest(), timeout=10 * T)
    as_of, keys = 0, 0
    for reply in replies:
        if not as_of:  # all of this happens after the snapshot, and during the scan
            as_of = reply.as_of_seq
            last = c.append_lines([f"k{i:06}\tnew" for i in range(1000)], batch=10)[-1]["last_seq"]
            checkpoint_of(c, as_of)
            c.cli("truncate", "--upto", str(last), call_ms=3000, timeout=40)
        equal(reply.as_of_seq, as_of, "the seq of each reply")
        sound(all(p.value != b"new" for p in reply.pairs), "a later value")
        keys += len(reply.pairs)
    equal(keys, 30000, "keys")
    for node in c.nodes:
        records = c.read("--from", str(as_of + 1), at=node)
        equal((records[0]["key"], len(records)), ("k000000", 1000), f"records from node {node.id}")
    wait(lambda: c.status()["first_seq"] > as_of + 1, 30, "truncation goes on after ten seconds")


def test_a_scan_ends_if_its_member_fails(t):
    c = t.cluster(3)
    fill(c)
    process = spawn([t.replog, "-e", c.endpoints, "--json", "scan"], stdout=subprocess.PIPE,
                    stderr=subprocess.PIPE)
    process.stdout.readline()
    for node in c.nodes:  # one of them sends the scan, as fast as this test reads it
        node.kill()
    for node in c.nodes:
        node.start()
    out, err = process.communicate(timeout=60 * SLOW)
    equal(process.returncode, 1, f"exit status ({err})")
    check(b"UNAVAILABLE" in err and b"start again" in err, err)
    sound(b"as_of_seq" not in out, "an incomplete scan has no end")


def test_a_client_that_reads_nothing_for_a_minute_is_turned_away(t):
    needs(grpc, "no python3-grpcio")
    c = t.cluster(1, http=True)
    fill(c)
    options = [("grpc.http2.bdp_probe", 0)]  # otherwise the client's buffers grow
    s = Stub(t, channel=grpc.insecure_channel(c[1].address, options))
    request = s.pb.ScanRequest()
    slow, *others = [s.Scan(request, timeout=300 * SLOW) for _ in range(64)]
    for call in (slow, *others):
        next(call)
    fails(lambda: s.Scan(request, timeout=T), "RESOURCE_EXHAUSTED", "64 scans")
    for call in others:
        call.cancel()
    equal(len(scan(c, "--prefix", "k00001")[0]), 10, "keys, when there is room again")
    begin = time.monotonic()
    wait(lambda: metric(c[1], "scans_open") == 0, 70, "the scan is given up")
    check(time.monotonic() - begin > 30, "too early")
    fails(lambda: slow, "ABORTED", "60 s")


def test_any_number_of_short_scans_is_possible(t):
    """Each of them keeps the log for ten seconds, and a member has a limited number of holds."""
    c = t.cluster(3)
    c.append_lines([f"k{i}\tv{i}" for i in range(10)])
    s = Stub(t, c.others(c.leader())[0])
    for i in range(300):
        replies = list(s.Scan(s.pb.ScanRequest(prefix=b"k5"), timeout=T))
        equal([p.value for r in replies for p in r.pairs], [b"v5"], f"scan {i}")


def test_requests_that_can_never_succeed(t):
    s = Stub(t, t.cluster(1)[1])
    long = b"k" * 65537
    for request in (s.pb.ScanRequest(prefix=long), s.pb.ScanRequest(from_key=long),
                    s.pb.ScanRequest(to_key=long)):
        fails(lambda q=request: s.Scan(q, timeout=T), "INVALID_ARGUMENT", "65537", "65536")
    fails(lambda: s.Scan(s.pb.ScanRequest(from_key=b"b", to_key=b"a"), timeout=T), "INVALID_ARGUMENT")
    s.Append(s.batch([(b"a", b"1"), (b"\xff", b"2"), (b"\xff\xff", b"3")], batch=True), timeout=T)
    replies = list(s.Scan(s.pb.ScanRequest(prefix=b"\xff"), timeout=T))
    equal([p.key for r in replies for p in r.pairs], [b"\xff", b"\xff\xff"], "the highest prefix")
    replies = list(s.Scan(s.pb.ScanRequest(prefix=b"b"), timeout=T))
    equal([(len(r.pairs), r.as_of_seq > 0) for r in replies], [(0, True)], "an empty result")
