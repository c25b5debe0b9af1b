"""Tests replog's own readers, consumers, jobs and keys on logs with Kafka's transactions."""

import time

from client_driver import for_each_language
from harness import SLOW, becomes, check, equal, sound
from kafka_clusters import connect, kafka_cluster
from kafka_codecs import LZ4
from kafka_transactions import Producer
from named_logs import Logs
from stock_grpc import fails

NAMED = 'the open transaction "late" holds back the records from offset 2 on'


def held(t, size=1, **settings):
    """Returns a cluster whose topic a has a committed, an aborted, an open and a committed record,
    the producer of the open one, and another producer."""
    c = kafka_cluster(t, size, calm=size > 1)
    k = connect(c).create("a", **settings)
    p = Producer(k).init().write("a", "k=0").commit().write("a", "k=1", codec=LZ4).abort()
    late = Producer(k, "late").init().write("a", "l=2")
    return c, late, p.write("a", "m=3").commit()


def offsets(result):
    return [r["offset"] for r in result.json]


def followed(call, n):
    got = []
    while len(got) < n:
        got += [r.offset for r in next(call).records]
    return got


def test_reads_stop_before_an_open_transaction_and_name_it(t):
    c, late, p = held(t, cleanup_policy="compact")
    logs = Logs(t, c[1])
    whole, new = (logs.open("Read", log="a", follow=True, from_end=new) for new in (False, True))
    equal((followed(whole, 1), list(next(new).records)), ([0], []), "the followed records")
    equal(offsets(c.cli("--log", "a", "read", "--node").ok()), [0], "a local read")
    equal(offsets(c.cli("--log", "a", "read", call_ms=700).fails("DEADLINE_EXCEEDED", NAMED)), [0],
          "the records before the timeout")
    late.commit()
    p.write("a", "k=4 k=5").abort().write("a", "n=6").commit().write("a", "k=7")
    equal((followed(whole, 3), followed(new, 3)), ([2, 3, 6],) * 2, "the followed records")
    for start in range(9):
        equal([r.offset for r in logs.read("a", from_offset=start)],
              [offset for offset in (0, 2, 3, 6) if offset >= start], f"a read from {start}")
    for options in ({"markers": True}, {"since_us": 1}):
        equal([r.value for r in logs.read("a", **options) if r.key], [b"0", b"2", b"3", b"6"],
              f"a read with {options}")
    equal([r["value"] for r in c.cli("--log", "a", "scan").ok().json[:-1]], [*"0236"], "the view")


def test_a_waiting_reader_gets_no_records_that_were_deleted_meanwhile(t):
    c = kafka_cluster(t)
    k = connect(c).create("a")
    late = Producer(k).init().write("a", "k=0 k=1 k=2")
    call = Logs(t, c[1]).open("Read", log="a", follow=True)
    equal(list(next(call).records), [], "the records before the commit")
    equal(k.cut("a", 2), (0, 2), "the deletion")
    late.commit()
    fails(lambda: followed(call, 1), "OUT_OF_RANGE")


def test_each_command_names_the_transaction_at_a_follower(t):
    c, _, _ = held(t, 3, cleanup_policy="compact")
    node, end = c.others(c.leader())[0], c.status()["commit_seq"]
    for command in ("read --since 50s", "read --from-offset 3", f"read --node --to {end}", "scan",
                    "read --since 50s --prefix m", "get k", "get k l"):
        c.cli("--log", "a", *command.split(), at=node, call_ms=1000).fails("DEADLINE_EX", NAMED)
    equal([r["value"] for r in c.cli("--log", "a", "scan", "--stale").ok().json[:-1]], ["0"],
          "a stale scan")
    logs = Logs(t, node)
    for name in ("Read", "Scan"):
        call = logs.channel.unary_stream(f"/replog.v1.Logs/{name}")
        request = getattr(logs.pb, f"{name}Request")(log="a").SerializeToString()
        error = fails(lambda: list(call(request, timeout=SLOW)), "DEADLINE_EXCEEDED")
        check(NAMED in error.details(), f"the error of a {name} with a deadline: {error}")


CALLS = [("next", 9), ("scan", b""), ("get", b"l"), ("get-many", b"k", b"l")]


@for_each_language
def a_timeout_names_the_transaction(t, open_client):
    since_us = int((time.time() - 1) * 1e6)
    c, _, _ = held(t, cleanup_policy="compact")
    client = open_client(c.endpoints, timeout_ms=int(1500 * SLOW))
    client.call("use", "a")
    client.call("open", since=since_us, prefix=b"m")
    for call in CALLS:
        began = time.monotonic()
        client.send(*call)
        text = " ".join(map(str, client.receive()[1]))
        check(text.startswith("error DEADLINE_EXCEEDED") and NAMED in text, f"{call}: {text}")
        check(1 < (time.monotonic() - began) / SLOW < 6, f"{call} ignores its timeout")
        equal(client.value("cause"), ("open-transaction",), "the cause")
    for items in ([("put", b"k", b"v"), ("if", b"k", 0)], ["put:x6b:x,ttl=9000"]):
        client.call("submit", *items)
        (result,) = client.rows("results")
        check(result[0] == "FAILED_PRECONDITION" and "transactions," in result, f"{result}")


@for_each_language
def a_long_timeout_awaits_only_earlier_transactions(t, open_client):
    c, late, p = held(t, cleanup_policy="compact")
    clients = [open_client(c.endpoints, timeout_ms=60_000) for _ in CALLS]
    for client, call in zip(clients, CALLS):
        client.call("use", "a")
        client.call("open")
        client.send(*call)
    time.sleep(4 * SLOW)
    Producer(p.k, "later").init().write("a", "l=4")
    p.write("a", "l=5").commit()
    time.sleep(7)  # past the default deadline of a member
    late.commit()
    for client, wanted in zip(clients, (b"k0l2m3", b"k0l2m3", b"2", b"02")):
        rows, last = client.receive()
        got = b"".join(word for row in (*rows, last) for word in row if isinstance(word, bytes))
        equal((last[0], got), ("ok", wanted), f"the result {last}")


@for_each_language
def consumers_and_workers_pass_aborted_records(t, open_client):
    c, late, p = held(t)
    client = open_client(c.endpoints)

    def work(*wanted):
        for value in wanted:
            equal([job[2] for job in client.rows("take", 1, 10_000)], [value], "the job")
            client.call("finish")
        equal(client.rows("take", 1, 500), [], "further jobs")

    for command in ("use a", "create-consumer reader 1", "create-queue jobs", "worker jobs"):
        client.call(command)
    work(b"0")
    late.abort()
    work(b"3")
    for wanted in ([b"0", b"3"], []):
        p.write("a", "k=no k=no").abort()
        client.call("open", consumer="reader")
        equal([record[3] for record in client.rows("next", 9)], wanted, "the records")
        client.call("commit", wait=1)
        work()
        becomes(lambda: [row[3] for row in client.rows("consumers")], [0, 0], 10, "the lags")
        equal(client.value("queue", "jobs")[:3], (0, 0, 0), "the numbers of jobs")
    client.call("truncate", c.status()["commit_seq"])
    becomes(lambda: Logs(t, c[1]).info("a").records, 0, 10, "the held records")


def test_consumers_and_letters_after_an_open_transaction_wait_for_it(t):
    c, late, p = held(t)
    logs, end = Logs(t, c[1]), c.status()["commit_seq"] + 1
    logs.create("source")
    logs.put("source", b"letter")
    c.cli("--log", "a", "consumer", "create", "reader", "--from", end).ok()
    c.cli("--log", "a", "consumer", "create", "jobs", "--shared", "--from", end).ok()
    c.cli("--log", "source", "consumer", "create", "q", "--attempts", 1, "--lease-ms", 1000,
          "--dead-letter", "a").ok()
    late.write("a", "l=4")
    logs("Work", log="source", consumer="q", take=1, wait_ms=5000)
    becomes(lambda: logs.info("a").records, 6, 10, "the records with the dead letter")
    equal(list(logs("Work", log="a", consumer="jobs", take=9, wait_ms=300).jobs), [], "early jobs")
    retry = ("--log", "source", "consumer", "retry", "q", "--dead-letters")
    c.cli(*retry, call_ms=1000).fails(NAMED)
    late.commit()
    p.write("a", "k=no").abort()
    c.cli(*retry).ok()
    equal(len(logs("Work", log="source", consumer="q", take=9, wait_ms=5000).jobs), 1, "returned")
    equal(len(logs("Work", log="a", consumer="jobs", take=9, wait_ms=5000).jobs), 2, "the jobs")
    equal(offsets(c.cli("--log", "a", "read", "--consumer", "reader").ok()), [4, 5], "the records")
    equal(logs("ListConsumers", log="a").consumers[1].lag, 0, "the lag of the reader")


def test_a_truncation_waits_for_an_open_transaction(t):
    c, late, _ = held(t)
    logs = Logs(t, c[1])
    done = c.cli("--log", "a", "truncate", "--upto", c.status()["commit_seq"]).ok()
    check("open transaction" in done.text, f"no warning: {done}")
    equal(logs.info("a").records, 2, "the remaining records")
    late.abort()
    becomes(lambda: logs.info("a").records, 0, 10, "the records after the abort")
    c.cli("verify").ok()


def test_a_scan_holds_the_records_that_its_view_lacks(t):
    c, late, _ = held(t, cleanup_policy="compact")
    logs = Logs(t, c[1])
    becomes(lambda: c.cli("--log", "a", "get", "k", "--stale").rc, 0, 10, "the first key")
    seq = logs("Scan", log="a", stale=True).as_of_seq
    late.commit()
    logs("Get", log="a", key=b"m")
    logs("Truncate", log="a", upto=c.status()["commit_seq"])
    sound([r.offset for r in logs.read("a", from_seq=seq + 1)] == [2, 3], "the later records")
    becomes(lambda: logs.info("a").records, 0, 30, "the records after the hold")
