"""Tests the names `a`, `a#0` and `a#*` in the calls of a topic `a`."""

import random
import threading
import time

import pytest

from harness import becomes, check, equal
from kafka_clusters import connect, kafka_cluster
from kafka_transactions import Producer
from kafka_wire import PAST, Record
from named_logs import Logs
from stock_grpc import fails, grpc, tls_channel, trailers_of
from test_kafka_access import TOKEN, Shop
from topic_commands import JAVA, compact, fetch_all

NO_LOG = {"ListLogs", "CreateTopic", "CountPartitions"}


def is_whole_topic(call, what):
    error = fails(call, "INVALID_ARGUMENT", "a is a topic with", "a#0")
    equal(trailers_of(error)["replog-cause"], "whole-topic", what)


def topic_of(t, c, n=1, at=None, **settings):
    """Creates the topic "a", by default a compacted one."""
    logs = Logs(t, at or c.leader())
    given = [{"name": name.replace("_", "."), "value": value}
             for name, value in ({"cleanup_policy": "compact"} | settings).items()]
    check(logs("CreateTopic", topic="a", partitions=n, settings=given).created, "the creation")
    return logs


def test_every_call_for_one_log_refuses_the_bare_name(t):
    c = kafka_cluster(t, 3, calm=True)
    logs = topic_of(t, c, 2, at=c.others(c.leader())[0])
    logs("CreateConsumer", log="a#0", consumer={"name": "w", "shared": True})
    record, of_jobs = {"key": b"k", "value": b"v"}, {"consumer": "w", "seq": 1}
    requests = {
        "Append": {"records": [record]}, "Get": {"key": b"k"}, "GetMany": {"keys": [b"k"]},
        "SetLog": {"retain_ms": 1}, "Truncate": {"upto": 1}, "CancelTimer": {"seq": 1},
        "CreateConsumer": {"consumer": {"name": "c"}}, "DeleteConsumer": {"name": "w"},
        "CommitPosition": {"name": "w", "next_seq": 1}, "SetConsumer": {"name": "w", "attempts": 1},
        "Work": {"consumer": "w", "take": 1}, "ListJobs": {"consumer": "w"}, "SkipJob": of_jobs,
        "RetryJobs": of_jobs, "RetryDelayedJobs": of_jobs, "RetryDeadLetters": {"consumer": "w"},
        "ImportKept": {"id": logs.info("a").id, "end_offset": 1}}
    for method in logs.pb.DESCRIPTOR.services_by_name["Logs"].methods:
        if method.name not in NO_LOG:
            kind = method.input_type.name
            request = getattr(logs.pb, kind)(log="a", **requests.get(kind[:-len("Request")], {}))
            is_whole_topic(lambda: logs.stream(method.name, request), method.name)
    is_whole_topic(lambda: logs("Get", log="a", key=b"k", stale=True), "a stale get")
    fails(lambda: logs.read("a#*"), "INVALID_ARGUMENT", "one of its partitions")

    logs.create("b")
    logs.put("a#0", b"job")
    (job,) = logs("Work", log="a#0", consumer="w", take=1, wait_ms=5000).jobs

    def append(part="a#0", condition="a#0", job_log="a#0", log="b"):
        lease = {"seq": job.record.seq, "token": job.token, "consumer": "w", "log": job_log}
        conditions = [{"key": b"job", "seq": job.record.seq, "log": condition}] if log else []
        return logs("Append", log=log, records=[record, record | {"log": part} if log else record],
                    conditions=conditions, job=lease)

    for place in {"part": "a"}, {"condition": "a"}, {"job_log": "a"}, {"job_log": "a", "log": ""}:
        is_whole_topic(lambda: append(**place), str(place))
    append()
    equal([r.key for r in connect(c).read("a")], [b"job", b"k"], "partition 0 on the Kafka port")
    equal([x.name for x in logs("ListLogs").logs], ["a", "a#1", "b"], "the logs")


def test_a_dead_letter_log_keeps_its_meaning(t):
    c = kafka_cluster(t)
    logs = topic_of(t, c, cleanup_policy="delete")
    logs.create("jobs")

    def create(name, dead_letter, log="jobs"):
        return logs("CreateConsumer", log=log, consumer={
            "name": name, "shared": True, "attempts": 1, "dead_letter": dead_letter})

    create("w", "a")
    fails(lambda: create("w", "a#0", log="a"), "INVALID_ARGUMENT", "own log")
    equal(connect(c).grow("a", 2), 0, "the widening")
    is_whole_topic(lambda: create("new", "a"), "a new reference")
    is_whole_topic(lambda: logs("SetConsumer", log="jobs", name="w", dead_letter="a"), "a change")
    create("w", "a#0")
    logs.put("jobs", b"k")
    (job,) = logs("Work", log="jobs", consumer="w", take=1, wait_ms=5000).jobs
    logs("Work", log="jobs", consumer="w", release=[{"seq": job.record.seq, "token": job.token}])
    becomes(lambda: [r.key for r in logs.read("a#0")], [b"k"], 10, "the dead letter")
    equal(logs("RetryDeadLetters", log="jobs", consumer="w").retried, 1, "the retried letters")


def test_a_retry_after_a_widening_gets_its_first_result(t):
    c = kafka_cluster(t)
    logs = topic_of(t, c, cleanup_policy="delete")
    session = logs.stub.OpenSession(logs.pb.OpenSessionRequest()).session
    batches = [("a", [b"bare"]), ("a#*", [key.encode() for key in JAVA]), ("a#*", [b"", b""]),
               ("a#*", [b"%d" % i for i in range(500)])]

    def append(sequence, log, keys):
        (reply,) = logs.stream("Append", logs.stub.batch(
            [(key, b"v") for key in keys], log=log, session=session, sequence=sequence))
        return reply.first_seq, reply.last_seq

    first = [append(i, *batch) for i, batch in enumerate(batches, 1)]
    for n in 7, 100:
        equal(connect(c).grow("a", n), 0, "the widening")
        equal([append(i, *batch) for i, batch in enumerate(batches, 1)], first, "the retries")
    fails(lambda: append(2, "a#*", [b"other", *batches[1][1][1:]]), "ALREADY_EXISTS")
    is_whole_topic(lambda: append(5, *batches[0]), "a new append")
    equal(connect(c).grow("a", 1100), 0, "the widening")
    fails(lambda: append(5, "a#*", [b"%d" % i for i in range(9000)]), "INVALID_ARGUMENT",
          "more than 1024 parts")
    equal(len(fetch_all(connect(c), "a")), sum(len(keys) for _, keys in batches), "the records")
    for sequence in 5, 6:
        append(sequence, *batches[2])
    places = [r.partition for r in fetch_all(connect(c), "a") if r.key is None][2:]
    equal([places.count(p) for p in set(places)], [2, 2], "the partitions of records without a key")


@pytest.mark.long
def test_both_gets_find_the_last_of_random_records(t):
    c = kafka_cluster(t)
    k, logs, keys = connect(c), Logs(t, c[1]), [key.encode() for key in list(JAVA)[:7]]
    for name in "compact", "delete":
        k.create(name, 3, cleanup_policy=name)
        last, ends = {key: {} for key in keys}, [0] * 3
        for i in range(24):
            p, key = random.randrange(3), random.choice(keys)
            last[key][p] = r = Record(key, random.choice([None, b"%d" % i, b"v%d" % i]), (),
                                      PAST + i, ends[p], p)
            k.write(name, [r])
            ends[p] += 1
        for _ in range(2 if name == "compact" else 1):
            for key, places in last.items():
                check_gets(c, logs, name, key, [places[p] for p in sorted(places)])
            if name == "compact":
                compact(c, name)


def test_an_append_to_the_partition_of_its_key_prevails_over_a_fast_clock(t):
    c = kafka_cluster(t)
    logs = topic_of(t, c)
    logs("Append", log="a", records=[
        {"key": key, "value": b"old", "event_time_ms": int(time.time() * 1000) + 600_000}
        for key in (b"a", b"abc")])
    equal(connect(c).grow("a", 7), 0, "the widening")
    logs("Append", log="a#*", records=[{"key": b"a", "value": b"new"},
                                       {"key": b"abc", "op": "DELETE", "event_time_ms": 1}])
    shown = c.cli("topic", "get", "a", "a").ok().json[0]
    equal((logs("Get", log="a#*", key=b"a").value, shown["value"], shown["partition"]),
          (b"new", "new", JAVA["a"]), "the value")
    fails(lambda: logs("Get", log="a#*", key=b"abc"), "FAILED_PRECONDITION", "later tombstone")
    c.cli("topic", "get", "a", "abc").fails("later tombstone")
    c.cli("topic", "produce", "a", "--delete", "abc").ok()
    fails(lambda: logs("Get", log="a#*", key=b"abc"), "NOT_FOUND")


def test_a_get_finds_a_tombstone_behind_many_records(t):
    c = kafka_cluster(t)
    logs = topic_of(t, c, 2)
    logs("Append", log="a#*", records=[{"key": key, "value": b"v"} for key in (b"k", b"stays")])
    other = f"a#{1 - c.cli('topic', 'get', 'a', 'k').ok().json[0]['partition']}"

    def fill():
        for _ in range(12):
            logs("Append", log=other, records=[{"key": b"filler", "value": b"v"}] * 1000)

    fill()
    equal(logs("Get", log="a#*", key=b"k").value, b"v", "the value")
    logs("Append", log=other, records=[{"key": b"k", "op": "DELETE"}])
    fill()
    for _ in range(2):
        fails(lambda: logs("Get", log="a#*", key=b"k"), "FAILED_PRECONDITION", "later tombstone")
        c.cli("topic", "get", "a", "k").fails("later tombstone")
        equal(logs("Get", log="a#*", key=b"stays").value, b"v", "another value")


def check_gets(c, logs, topic, key, records):
    def get():
        return logs("Get", log=f"{topic}#*", key=key)

    shell = c.cli("topic", "get", topic, key.decode())
    best = max((r for r in records if r.value), key=lambda r: r.time, default=None)
    later = [r.partition for r in records if best and not r.value and r.time > best.time]
    if not best:
        fails(get, "NOT_FOUND")
        shell.fails("NOT_FOUND")
    elif later:
        text = f"value in partition {best.partition}, and a later tombstone in partition {later[0]}"
        fails(get, "FAILED_PRECONDITION", text)
        shell.fails("FAILED_PRECONDITION", text)
    else:
        equal((get().value, shell.ok().json[0]["value"].encode()), (best.value,) * 2, str(records))


def test_a_get_finds_no_record_before_the_start_offset(t):
    c = kafka_cluster(t)
    logs, k = topic_of(t, c, cleanup_policy="delete"), connect(c)
    k.write("a", [Record(key, b"v", offset=i) for i, key in enumerate([b"gone", b"stays"])])
    equal(k.cut("a", 1), (0, 1), "DeleteRecords")
    fails(lambda: logs("Get", log="a#*", key=b"gone"), "NOT_FOUND")
    equal(logs("Get", log="a#*", key=b"stays").value, b"v", "the rest of the batch")


def test_a_get_has_each_committed_transaction_and_no_other(t):
    c = kafka_cluster(t)
    logs = Logs(t, c[1])
    for name in "compact", "delete":
        def get():
            return logs("Get", log=f"{name}#*", key=b"k").value

        p = Producer(connect(c).create(name, 2, cleanup_policy=name), name).init()
        p.write(name, "k=0").commit().write(name, "k=1").abort().write(name, "k=2")
        equal(get(), b"0", "the value during a transaction")
        logs.put(f"{name}#0", b"k", b"3")
        ending = threading.Timer(0.3, p.commit)
        ending.start()
        equal(get(), b"3", "an acknowledged value behind the open transaction")
        ending.join()


def test_rights_follow_the_partition_and_not_its_name(t):
    shop = Shop(t, ann="append orders")
    logs = Logs(t, channel=tls_channel(shop.keys, shop.c[1], "ann"))

    def may_append(log):
        try:
            return bool(logs.put(log, b"k"))
        except grpc.RpcError as error:
            equal(error.code().name, "PERMISSION_DENIED", f"the refusal for {log}")
            return False

    for grants, wanted in (("append orders", [1, 0, 0]), ("append orders#0", [1, 0, 0]),
                           ("append orders#*", [0, 1, 0]),
                           ("append orders, append orders#1", [1, 1, 0]),
                           ("append topic orders", [1, 1, 1]), ("append ord*", [1, 1, 1])):
        shop.reload(TOKEN, ann=grants)
        equal([may_append(f"orders#{end}") for end in "01*"], wanted, grants)
    fails(lambda: logs("CreateTopic", topic="order"), "PERMISSION_DENIED", "admin topic order")
    shop.c.cli("acl", "add", "ann", "--deny", "--operation", "write", "--topic", "orders").ok()
    becomes(lambda: [may_append(f"orders#{end}") for end in "01*"], [0, 0, 0], 10, "with a DENY")
