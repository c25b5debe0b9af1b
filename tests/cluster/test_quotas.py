"""Tests how both ports hold a caller to its quota. No test has an upper limit for a rate."""

import concurrent.futures
import contextlib
import pathlib
import random
import subprocess
import time

import pytest

import clients
import flows
import kafka_wire as wire
from certificates import Certificates
from harness import check, equal, spawn, wait
from kafka_clusters import connect, kafka_cluster, kcat_command
from kafka_wire import Record, batch
from named_logs import Logs
from stock_grpc import T, fails, grpc, tls_channel, trailers_of

KB, BURST_S = 1000, 0.5


def set_quota(c, *words):
    """Returns when each member uses the quota."""
    c.cli("quota", "set", *(f"{w}B" if isinstance(w, int) else w for w in words)).ok()
    c.wait_equal()
    time.sleep(0.1)  # a member takes it over in its next tick


@contextlib.contextmanager
def lasting(seconds):
    began = time.monotonic()
    yield
    passed = time.monotonic() - began
    check(passed >= seconds, f"it took {passed:.2f} s, and the quota needs {seconds:.2f} s")


class Caller(Logs):
    """Calls the service Logs with a client id."""

    def __init__(self, t, node=None, client="heavy", channel=None, **headers):
        super().__init__(t, node, channel)
        self.headers = [(f"replog-{k}", v) for k, v in {"client": client, **headers}.items()]
        self.timeout = 6 * T

    def stream(self, name, *requests):
        method = self.pb.DESCRIPTOR.services_by_name["Logs"].methods_by_name[name]
        call = self.channel.stream_stream(
            f"/replog.v1.Logs/{name}", lambda m: m.SerializeToString(),
            getattr(self.pb, method.output_type.name).FromString)
        return call(iter(requests), timeout=self.timeout, metadata=self.headers)

    def pour(self, n, size):
        return self.stream("AppendStream", *[self.stub.batch([(b"", b"v" * size)], log="a")] * n)


def kafka_caller(c, client="heavy"):
    k = connect(c)
    k.client = client
    return k


def send(k, size):
    return k.send(wire.PRODUCE, 3, wire.produce_body("a", {0: batch([Record(None, b"v" * size)])}))


def throttle_ms(k):
    ((_, ((_, error, _, _),)),), throttled = k.receive("[s[ihqq]]i")
    equal(error, 0, "the error of a Produce")
    return throttled


def test_a_producer_waits_for_the_time_in_its_reply_and_for_nothing_else(t):
    c = kafka_cluster(t)
    connect(c).create("a")
    set_quota(c, "--client", "heavy", "--produce", KB)
    k = kafka_caller(c)
    check(400_000 < throttle_ms(send(k, 500 * KB)) < 500_000, "the time of 500 KB")
    k.metadata()
    equal(throttle_ms(send(kafka_caller(c, "light"), 500 * KB)), 0, "the time of another caller")
    send(k, 10)
    time.sleep(0.5)
    equal(connect(c).offset("a"), (0, 2), "the end while a request is held")
    c.cli("quota", "delete", "--client", "heavy").ok()
    equal(throttle_ms(k), 0, "the time without a quota")


@pytest.mark.long
@pytest.mark.timeout(200)
def test_a_low_quota_causes_no_duplicates_without_idempotence(t):
    """librdkafka repeats a request after 60 s without an answer."""
    c = kafka_cluster(t)
    connect(c).create("a")
    set_quota(c, "--client", "rdkafka", "--produce", 10 * KB)
    values = [b"%04d" % i + b"." * 996 for i in range(5000)]
    (path := pathlib.Path(t.dir, "lines")).write_bytes(b"\n".join(values) + b"\n")
    producer = spawn(kcat_command(c, "-P", "-E", "-t", "a", "-l", path))
    time.sleep(70)
    (caller,) = [row for row in c.cli("top", "--by", "client", "--count", 1).ok().json[0]["callers"]
                 if row["name"] == "rdkafka"]
    check(0 < caller["produce"]["throttled_ms_per_s"] < 2000, f"top shows the wait: {caller}")
    c.cli("quota", "delete", "--client", "rdkafka").ok()
    equal(producer.wait(60), 0, "the status of kcat")
    equal(sorted(r.value for r in connect(c).read("a")), values, "the records")


def test_reconnecting_gains_nothing(t):
    c = kafka_cluster(t)
    connect(c).create("a")
    set_quota(c, "--default-client", "--produce", 200 * KB)
    with lasting(2 - BURST_S):
        for _ in range(5):
            throttle_ms(send(kafka_caller(c), 100 * KB))
    with lasting(2 - BURST_S):
        for _ in range(5):
            Caller(t, c[1], "other").put("a", b"", b"v" * 100 * KB)


def test_both_ports_and_all_members_share_one_quota(t):
    c = kafka_cluster(t, 3, calm=True)
    connect(c).create("a")
    set_quota(c, "--user", "ANONYMOUS", "--produce", 200 * KB)
    k, callers = kafka_caller(c), [Caller(t, node, f"at-{node.id}") for node in c.nodes]
    with lasting(3 - BURST_S - 0.2), concurrent.futures.ThreadPoolExecutor() as pool:
        streams = pool.map(lambda caller: list(caller.pour(15, 10 * KB)), callers)
        for _ in range(15):
            throttle_ms(send(k, 10 * KB))
        for replies in streams:
            seqs = [reply.first_seq for reply in replies]
            equal((len(seqs), seqs), (15, sorted(set(seqs))), "the replies of a stream")
    equal(k.offset("a"), (0, 60), "the end")


def test_a_held_call_learns_why(t):
    c = t.cluster(3, calm=True)
    Logs(t, c.leader()).create("a")
    for node in (c.leader(), c.others(c.leader())[0]):
        set_quota(c, "--client", name := f"at-{node.id}", "--produce", KB)
        stream = Caller(t, node, name, throttle="yes").pour(2, 500 * KB)
        check(any(reply.throttle_ms > 400_000 and not reply.first_seq for reply in stream),
              "the stream reports its wait")
        error = fails(lambda: Caller(t, node, name).put("a", b""), "RESOURCE_EXHAUSTED", "quota")
        equal(trailers_of(error)["replog-outcome"], "not-applied", "the outcome")
        stream.cancel()
    c.cli("quota", "delete", "--client", name).ok()
    Logs(t, c.leader()).put("a", b"")
    equal(len(Logs(t, c.leader()).read("a")), 3, "the records, without those of cancelled calls")


@pytest.mark.parametrize("is_forwarded", [False, True])
def test_held_streams_take_no_memory_of_others(t, is_forwarded):
    c = t.cluster(3, calm=True)
    node = c.others(c.leader())[0] if is_forwarded else c.leader()
    Logs(t, node).create("a")
    set_quota(c, "--client", "heavy", "--produce", KB)
    Caller(t, node).put("a", b"", b"v" * 500 * KB)
    streams = []
    for _ in range(40):  # their first requests exceed the memory for all waiting ones
        streams.append(Caller(t, node, throttle="yes").pour(2, 1000 * KB))
        check(next(streams[-1]).throttle_ms, "the stream is held")
    equal(len(list(Caller(t, node, "light").pour(3, 1000 * KB))), 3, "the appends of a neighbour")
    equal([stream.details() for stream in streams if stream.done()], [], "the ends of held streams")


def test_a_quota_binds_a_certificate_by_its_name_or_subject_but_no_administrator(t):
    keys = Certificates(t).for_cluster()
    for name in ("ann", "bob"):
        keys.tls("client", name, "--role", "append").ok()
    c = t.cluster(3, calm=True, tls=keys)
    node = c.others(c.leader())[0]
    set_quota(c, "--user", "ann", "--produce", KB)
    set_quota(c, "--user", "OU=append,CN=bob", "--produce", KB)
    set_quota(c, "--client", "three", "--produce", KB)
    set_quota(c, "--user", "bob", "--client", "free", "--produce", "1G")

    def append_twice(name, client):
        caller = Caller(t, client=client, channel=tls_channel(keys, node, name))
        for _ in range(2):
            caller.put("", b"", b"v" * 500 * KB)

    fails(lambda: append_twice("ann", "one"), "RESOURCE_EXHAUSTED", "quota")
    fails(lambda: append_twice("bob", "two"), "RESOURCE_EXHAUSTED", "quota")
    append_twice("bob", "free")
    append_twice("client", "three")


def filled(t):
    """Returns a cluster with 600 KB in a topic, of which a client may consume 300 KB a second."""
    c = kafka_cluster(t)
    logs = Logs(t, c[1])
    logs.create("a")
    for i in range(60):
        logs.put("a", b"k%02d" % i, random.randbytes(10 * KB))
    set_quota(c, "--default-client", "--consume", 300 * KB)
    return c


def test_each_way_of_reading_obeys_a_quota(t):
    c = filled(t)
    ways = {"fetch": lambda _: [kafka_caller(c, "fetch").read("a") for _ in range(2)][1],
            "read": lambda caller: caller.read("a") and caller.read("a"),
            "scan": lambda caller: [[p for m in caller.open("Scan", log="a") for p in m.pairs]
                                    for _ in range(2)][1],
            "get": lambda caller: [caller("Get", log="a", key=b"k%02d" % (i % 60))
                                   for i in range(120)][60:]}

    def read_twice(name, caller):
        with lasting(4 - BURST_S - 1):  # the last reply is not waited for
            equal(len(ways[name](caller)), 60, f"the records of {name}")

    with concurrent.futures.ThreadPoolExecutor(len(ways)) as pool:
        list(pool.map(read_twice, ways, [Caller(t, c[1], name) for name in ways]))


@pytest.mark.long
def test_a_fetch_that_would_wait_for_long_gets_an_empty_reply(t):
    c = filled(t)
    set_quota(c, "--client", "heavy", "--consume", 100)
    k = kafka_caller(c)
    equal(len(k.fetch("a").records), 1, "the records of the first fetch")
    throttled, ((_, ((_, error, end, *_, data),)),) = k.send(
        wire.FETCH, 5, wire.fetch_body("a", {0: 1})).receive("i[s[ihqqq[qq]y]]")
    equal((error, end, data or b"", throttled > 30_000), (0, 60, b"", True), "the second reply")


def test_commands_outlast_their_timeouts_and_obey_a_quota(t):
    c = filled(t)
    set_quota(c, "--default-client", "--produce", 20 * KB, "--consume", 60 * KB)
    lines = "".join(f"k{i}\t{'v' * 90 * KB}\n" for i in range(2)).encode()
    c.cli("log", "create", "b").ok()
    commands = {"import": ("--log", "b", "append", "--file", "-", "--batch", 1),
                "consume": ("topic", "consume", "a")}

    def run(name):
        with lasting(3.5):
            c.cli("--client-id", name, *commands[name], stdin=lines, call_ms=3000).ok()

    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(run, commands))


def test_a_signal_ends_a_held_read(t):
    c = filled(t)
    set_quota(c, "--client", "heavy", "--consume", 100)
    reader = spawn([t.replog, "-e", c.endpoints, "--client-id", "heavy", "--log", "a", "read"],
                   stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    reader.stdout.read(1)
    reader.terminate()
    check(b"interrupted" in reader.communicate(timeout=T)[1], "the read reports its end")


def test_short_deadlines_do_not_escape_a_quota(t):
    c = filled(t)
    set_quota(c, "--client", "heavy", "--consume", KB)
    caller, n_replies = Caller(t, c[1]), 0
    caller.timeout = 0.2
    while True:
        try:
            caller("Get", log="a", key=b"k00")
            n_replies += 1
        except grpc.RpcError as e:
            if e.code().name == "RESOURCE_EXHAUSTED":
                break
        check(n_replies < 30, "a minute of the quota is 6 replies")
    caller.timeout = T
    for name in ("Read", "Scan"):
        fails(lambda: caller.open(name, log="a"), "RESOURCE_EXHAUSTED", "quota")


@pytest.mark.long
def test_the_memory_of_held_calls_is_bounded(t):
    c = t.cluster(1)
    Logs(t, c[1]).create("a")
    set_quota(c, "--client", "heavy", "--produce", KB)
    heavy, calls = Caller(t, c[1]), []
    heavy.timeout, request = None, heavy.stub.batch([(b"", b"v" * 1000 * KB)] * 3, log="a")
    for _ in range(300):
        calls.append(heavy.stream("Append", request))
        time.sleep(0.03)
    check(c[1].memory_kib() < 650 << 10, f"the member has {c[1].memory_kib()} KiB")
    check(50 < sum(not call.done() for call in calls) < 100, "256 MiB of calls are held")
    equal(len(list(Caller(t, c[1], "light").pour(3, 1000 * KB))), 3, "the appends of a neighbour")


def test_a_forwarded_call_may_have_every_header(t):
    keys = Certificates(t).for_cluster()
    keys.tls("client", "ann", "--role", "logs").ok()
    (access := pathlib.Path(t.dir, "access.conf")).write_text("[logs]\nann = admin ann/*\n")
    c = t.cluster(3, ["--access", str(access)], calm=True, tls=keys)
    c.cli("acl", "add", "ann", "--operation", "read", "--topic", "other").ok()
    c.wait_equal()
    channel = tls_channel(keys, c.others(c.leader())[0], "ann")
    headers = {"awaited": "1", "large": "yes", "stored-names": "yes", "throttle": "yes",
               "quiet": "yes", "bundles": "1", "forward": "brief"}
    caller = Caller(t, channel=channel, **headers)
    method = channel.unary_unary("/replog.v1.Admin/Kafka")
    method(caller.pb.KafkaRequest(api_key=16).SerializeToString(), T, caller.headers)


def test_a_throttled_worker_renews_and_finishes_its_jobs_but_takes_none(t):
    c = filled(t)
    set_quota(c, "--client", "heavy", "--consume", 100)
    c.cli("--log", "a", "consumer", "create", "q", "--shared", "--lease", "10m").ok()
    worker = Caller(t, c[1])
    jobs = worker("Work", log="a", consumer="q", take=2, wait_ms=5000).jobs
    first, second = ({"seq": job.record.seq, "token": job.token} for job in jobs)
    reply = worker("Work", log="a", consumer="q", take=2, done=[first], renew=[second])
    equal((list(reply.lost), list(reply.jobs)), ([], []), "the lost leases, and the new jobs")
    equal(len(Caller(t, c[1], "light")("Work", log="a", consumer="q", take=2).jobs), 2,
          "the jobs of another caller")


@pytest.mark.long
def test_new_client_ids_neither_fill_the_memory_nor_escape_the_quota_of_their_user(t):
    c = kafka_cluster(t)
    k = connect(c).create("a")
    set_quota(c, "--user", "ANONYMOUS", "--produce", KB)
    throttle_ms(send(kafka_caller(c), 500 * KB))
    before_kib = c[1].memory_kib()
    for i in range(100_000):
        k.client = f"{i:0250}"
        k.send(wire.API_VERSIONS, 0).receive_body()
    check(c[1].memory_kib() - before_kib < 30_000, "the memory is bounded")
    fails(lambda: Caller(t, c[1], "new").put("a", b""), "RESOURCE_EXHAUSTED", "quota")


@pytest.mark.long
@pytest.mark.timeout(300)
@pytest.mark.parametrize("kind", clients.LOADS)
def test_kafkas_clients_obey_quotas_through_a_failover(t, kind):
    """Requests are served first, so each leader may take some of them before their time."""
    c, n, size, rate = kafka_cluster(t, 3, calm=True), 1200, 10 * KB, 500 * KB
    set_quota(c, "--default-user", "--produce", rate, "--consume", rate // 2)
    flow = flows.Flow(c, kind, has_loner=False)
    flow.keys = [str(i) for i in range(n)]

    def feed():
        with flow.producer.process.stdin as pipe:
            for i in range(n):
                pipe.write(b"%d %d %s\n" % (i % 3, i, random.randbytes(size // 2).hex().encode()))

    def stored_bytes():
        return c.cli("log", "list", kind).ok().json[0]["bytes"] * flow.PARTITIONS

    with concurrent.futures.ThreadPoolExecutor() as pool:
        began, fed = time.monotonic(), pool.submit(feed)
        wait(lambda: len(flow.consumers[0].update().keys) > n // 10, 60, "the first records")
        (old := c.leader()).kill()
        c.leader()
        old.start()
        fed.result()
        flow.producer.process.wait(120)
        produced_s, total = time.monotonic() - began, stored_bytes()
        flow.finish()
    check(produced_s > total / rate / 2, f"{total} bytes were produced in {produced_s:.1f} s")
    check(time.monotonic() - began > total / rate, "the consumer has needed twice as long")
