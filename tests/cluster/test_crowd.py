"""Tests a member with thousands of clients. They count work and memory, and measure no times."""

import json
import queue
import resource
import struct
import subprocess
import time

from harness import check, equal, needs, sound, spawn, wait
from http_port import metric, scrape
from log_events import check_unlogged
from named_logs import Logs
from raw_http2 import DATA, HEADERS, HELLO, connect, frame, request_headers
from stock_grpc import Stub, fails, grpc, messages_of


def follow(node, pb, **fields):
    """Opens a connection whose call follows the log. The caller need not read the replies."""
    request = pb.ReadRequest(follow=True, **fields).SerializeToString()
    sock = connect(node)
    sock.sendall(HELLO + frame(HEADERS, 4, 1, request_headers(b"/replog.v1.Log/Read")) +
                 frame(DATA, 1, 1, struct.pack(">BI", 0, len(request)) + request))
    return sock


def receive_until(sock, wanted):
    data = b""
    while wanted not in data:
        more = sock.recv(65536)
        check(more, f"the connection ended before {wanted!r}")
        data += more
    return data


def test_ten_thousand_readers_cost_little_memory_and_nothing_for_a_commit(t):
    n, hard = 10000, resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    needs(hard >= 16384, "the limit of open files is below 16384")
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    c = t.cluster(1, http=True)
    node, pb = c[1], messages_of(t, "replog")
    c.append("first", "record")
    before_kib = node.memory_kib("RssAnon")
    socks = [follow(node, pb, from_end=True, key_prefix=b"user/%d/" % i) for i in range(n)]
    wait(lambda: metric(node, "reads_open") == n, 30, "all reads are open")
    wait(lambda: metric(node, "read_replies_total") >= n, 30, "each reader has its position")
    each_kib = (node.memory_kib("RssAnon") - before_kib) / n
    check(each_kib < 64, f"a connection with a reader needs {each_kib:.0f} KiB")

    before, began = scrape(node), time.monotonic()
    c.append_lines([f"other/{i}\tvalue" for i in range(200)] + ["user/77/a\tlast"])
    sound(b"other/" not in receive_until(socks[77], b"user/77/a"), "records of other keys")
    after, seconds = scrape(node), time.monotonic() - began
    replies, searched = (after[name] - before[name] for name in (
        "replog_read_replies_total", "replog_read_searched_bytes_total"))
    # Each reader gets its position every 2 s.
    check(replies <= 1 + n * (1 + seconds / 1.4), f"{replies} replies in {seconds:.1f} s")
    check(searched < 100000, f"{searched} bytes of the log were read for 201 small records")
    for sock in socks:
        sock.close()
    wait(lambda: metric(node, "reads_open") == 0, 30, "the reads end")


def take(stream, n):
    got = []
    while len(got) < n:
        got += next(stream).records
    return got


def test_readers_at_the_end_get_the_same_as_later_ones(t):
    c = t.cluster(1, http=True)
    logs, names = Logs(t, c[1]), ("", "x", "y")
    logs.create("x")
    logs.create("y")
    first = logs.put("", b"start") + 1
    asks = [dict(from_seq=first, key_prefix=prefix, markers=markers)
            for prefix in (b"", b"a", b"a/", b"a/1", b"a/1", b"b/") for markers in (False, True)]
    for seq in (first + 24, first + 32, first + 40):  # begins a batch of each log
        asks += [dict(from_seq=first, to_seq=seq), dict(from_seq=seq + 2, local=True)]
    asks = [dict(ask, log=log) for ask in asks for log in names]
    streams = [logs.open("Read", follow=True, **ask) for ask in asks]
    wait(lambda: metric(c[1], "reads_open") == len(asks), 20, "all readers wait")
    records = [(b"%c/%d" % (b"ab"[i % 3 == 0], i), b"%d" % i) for i in range(300)]
    list(logs.stream("AppendStream", *(logs.stub.batch(records[i:i + 7], log=log, batch=True)
                                       for i in range(0, 300, 7) for log in names)))
    for ask, stream in zip(asks, streams):
        due = logs.read(**ask)
        check(due, f"{ask} has records")
        equal(take(stream, len(due))[:len(due)], due, f"the records of {ask}")
        stream.cancel()


def test_the_readers_of_a_named_log_share_its_blocks_until_it_is_deleted(t):
    c = t.cluster(1, http=True)
    logs = Logs(t, c[1])
    logs.create("busy")
    for _ in range(2):  # the second log has the name of the first
        logs.create("a")
        streams = [logs.open("Read", log="a", follow=True) for _ in range(50)]
        for stream in streams:
            next(stream)
        before = metric(c[1], "read_searched_bytes_total")
        for _ in range(5):
            logs.fill("busy", 200)
            seq = logs.put("a", b"k", bytes(10_000))
            equal([[r.seq for r in take(s, 1)] for s in streams], [[seq]] * 50, "the records")
        searched = metric(c[1], "read_searched_bytes_total") - before
        check(searched < 200_000, f"{searched} bytes were read for 50 kB of records")
        logs("DeleteLog", log="a")
        for stream in streams:
            fails(lambda s=stream: take(s, 1), "NOT_FOUND", "there is no log a")


def test_a_slow_reader_of_a_named_log_catches_up_or_learns_of_its_loss(t):
    c = t.cluster(1)
    logs = Logs(t, c[1])
    logs.create("a")
    narrow = Logs(t, channel=grpc.insecure_channel(c[1].address, [("grpc.http2.bdp_probe", 0)]))
    fast, slow, lost = (via.open("Read", log="a", follow=True) for via in (logs, narrow, narrow))
    quiet = logs.open("Read", log="a", follow=True, key_prefix=b"last")
    for stream in (fast, slow, lost, quiet):
        next(stream)
    seqs = logs.fill("a", 800, size=20_000)
    for stream in (fast, slow):
        equal([r.seq for r in take(stream, 800)], seqs, "the records")
    last = logs.put("a", b"last")
    for stream in (fast, slow, quiet):
        equal([r.seq for r in take(stream, 1)], [last], "the record before the truncation")
    logs("Truncate", log="a", upto=last)
    wait(lambda: logs.info("a").records == 0, 20, "the log is empty")
    last = logs.put("a", b"last")
    for stream in (fast, slow, quiet):
        equal([r.seq for r in take(stream, 1)], [last], "the record after it")
    got = []
    fails(lambda: got.extend(r.seq for reply in lost for r in reply.records), "OUT_OF_RANGE")
    equal(got, seqs[:len(got)], "the records before the loss")


def test_the_records_of_other_logs_end_a_followed_range(t):
    logs = Logs(t, t.cluster(1)[1])
    stream = logs.open("Read", log="a", follow=True, to_seq=logs.create("a").id + 20)
    next(stream)
    logs.fill("", 30)
    equal([r for reply in stream for r in reply.records], [], "the records")


def test_a_reader_with_a_prefix_can_ask_for_markers(t):
    c = t.cluster(1)
    c.append_lines(["a\t1", "b\t2", "a\t3"], batch=3)
    entries = c.read("--prefix", "a", "--markers")
    equal([e["value"] for e in entries if e["op"] == "PUT"], ["1", "3"], "values")
    equal(entries[-1]["op"], "COMMIT", "the last record")


def test_a_position_announces_the_gap_before_a_record_with_markers(t):
    c = t.cluster(1, http=True)
    c.append("first", "record")
    stub = Stub(t, c[1])
    stream = stub.Read(stub.pb.ReadRequest(follow=True, from_end=True, key_prefix=b"a",
                                           markers=True), timeout=60)
    reply = next(stream)
    for _ in range(3):
        stub.Append(stub.pb.AppendRequest(records=[stub.pb.WriteRecord(key=b"b")]), timeout=20)
        time.sleep(0.1)  # so that the next record is in another round
        stub.Append(stub.pb.AppendRequest(records=[stub.pb.WriteRecord(key=b"a")]), timeout=20)
        before, reply = reply, next(stream)
        while not reply.records:
            before, reply = reply, next(stream)
        equal(reply.records[0].seq, before.next_seq, "the seq that a client of 0.3 expects")
    stream.cancel()


def test_a_reader_that_waits_for_a_time_gets_only_later_records(t):
    c = t.cluster(1, http=True)
    since = time.time() + 1
    reader = spawn([t.replog, "-e", c.endpoints, "--json", "read", "--follow", "--since",
                    f"{since:.3f}"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
    while time.time() < since + 0.3:
        c.append("key", "value")
    c.append("key", "value")
    due = c.read("--since", f"{since:.3f}")
    equal([json.loads(reader.stdout.readline()) for _ in due], due, "the records")
    reader.terminate()
    reader.wait(60)


def test_readers_do_not_lock_out_writers(t):
    c = t.cluster(1, http=True, extra=["--max-connections", "16"])
    node, pb = c[1], messages_of(t, "replog")
    socks = [follow(node, pb)]
    wait(lambda: metric(node, "reads_open") == 1, 20, "the first reader has a place")
    socks += [follow(node, pb) for _ in range(40)]
    wait(lambda: metric(node, "reads_open") == 14, 20, "readers take all places that they may")
    stub = Stub(t, node)
    fails(lambda: list(stub.Read(pb.ReadRequest(), timeout=20)), "RESOURCE_EXHAUSTED",
          "max_connections", "readers")
    c.append("still", "possible")
    receive_until(socks[0], b"possible")
    c.cli("status").ok()


def test_the_default_limits_follow_the_limit_of_open_files(t):
    c = t.cluster(1, http=True, start=False)
    resource.setrlimit(resource.RLIMIT_NOFILE, (1024, 2048))
    c.start()
    node, pb = c[1], messages_of(t, "replog")
    socks = [follow(node, pb) for _ in range(400)]
    wait(lambda: "limit=max_readers value=360" in node.log(), 20, "readers reach their limit")
    c.append("still", "possible")
    equal(metric(node, "reads_open"), 360, f"reads of {len(socks)} clients")
    check_unlogged([node], "file_limit_low")


def test_a_large_record_for_many_slow_readers_counts_once(t):
    n, hard = 700, resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    c = t.cluster(1, http=True, extra=["--max-connections", "1000"])
    node, pb = c[1], messages_of(t, "replog")
    c.append("first", "record")
    socks = [follow(node, pb) for _ in range(n)]  # each has a window of 64 KiB
    for sock in socks:
        receive_until(sock, b"first")
    c.append_lines(["large\t" + "x" * 1000000])
    for sock in socks:
        receive_until(sock, b"xxxx")
    time.sleep(2.5)  # the member checks its queues
    equal(metric(node, "reads_open"), n, "open reads")
    check_unlogged([node], "limit_reached", text="_memory")


def test_forwarded_streams_use_no_memory_for_answered_appends(t):
    c = t.cluster(3)
    leader = c.leader()
    stub = Stub(t, next(c[i] for i in (1, 2, 3) if c[i] is not leader))
    request = stub.pb.AppendRequest(records=[stub.pb.WriteRecord(value=bytes(400_000))])
    queues = [queue.SimpleQueue() for _ in range(100)]  # 40 MB together; the limit is 32 MiB
    streams = [stub.AppendStream(iter(requests.get, None), timeout=120) for requests in queues]
    for requests, stream in zip(queues, streams):
        for message in (stub.pb.AppendRequest(records=[stub.pb.WriteRecord(value=b"x")]), request):
            requests.put(message)
            check(next(stream).last_seq, "the append has a seq")
    for requests in queues:
        requests.put(None)


def test_bench_ends_if_the_member_refuses_some_of_its_clients(t):
    c = t.cluster(1, extra=["--max-connections", "8"])
    result = c.cli("--json", "--timeout", "1000", "bench", "--clients", "20", "--seconds", "600",
                   "--used-log")
    equal(result.rc, 1, "the exit status")
    check(json.loads(result.out)["ended_early"], "the run has ended early")
    check("max_connections" in result.text, f"the error names the limit: {result.text}")


def test_a_status_call_does_not_free_a_client_from_its_limits(t):
    c = t.cluster(1, http=True, extra=["--max-connections", "8", "--max-message-bytes", "128K"])
    node, pb = c[1], messages_of(t, "replog")
    stub = Stub(t, node)
    stub.Status(pb.StatusRequest(), timeout=20)
    large = pb.AppendRequest(records=[pb.WriteRecord(value=bytes(500_000))])
    fails(lambda: stub.Append(large, timeout=20), "RESOURCE_EXHAUSTED", "max_message_bytes")

    socks = [connect(node) for _ in range(8)]
    for sock in socks:
        sock.sendall(HELLO + frame(HEADERS, 4, 1, request_headers(b"/replog.v1.Log/AppendStream")))
    wait(lambda: metric(node, "rpc_calls_open") == 8, 20, "the member is full")
    c.cli("health").ok()
    stub = Stub(t, node)
    wait(lambda: stub.Status(pb.StatusRequest(), timeout=20, wait_for_ready=True), 20, "a status")
    fails(lambda: list(stub.Read(pb.ReadRequest(), timeout=20)), "RESOURCE_EXHAUSTED",
          "max_connections")
