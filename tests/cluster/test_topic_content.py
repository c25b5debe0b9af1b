"""Tests that every kind of reader gets what Kafka's consumers get with read_committed."""

import collections
import random
import time

import pytest

import kafka_wire as wire
from comparison import broker
from harness import becomes, equal, sound, wait
from kafka_clusters import connect, kafka_cluster
from kafka_epochs import one
from kafka_messages import call
from kafka_transactions import Producer, read_isolated
from kafka_wire import EARLIEST, Record
from named_logs import Logs

POLICIES = ("delete", "compact", "compact,delete")
COMPACTS_AT_ONCE = {"cleanup_policy": "compact", "max_compaction_lag_ms": 1}


def on(c, *args, log="a"):
    return c.cli("--log", log, *args)


def offsets(c, *args):
    return [r["offset"] for r in on(c, "read", *args).ok().json]


def ten_records(t):
    """Returns a cluster, a connection, and the seqs of two batches with a gap between them."""
    k = connect(c := kafka_cluster(t)).create("a")
    k.write("a", [Record(b"k", b"v", offset=i) for i in range(4)])
    c.append("another", "log")
    k.write("a", [Record(b"k", b"v", offset=i) for i in range(4, 10)])
    return c, k, [r["seq"] for r in on(c, "read").ok().json]


def test_no_reader_gets_deleted_records(t):
    c, k, seqs = ten_records(t)
    on(c, "consumer", "create", "early").ok()
    equal(k.cut("a", 7), (0, 7), "DeleteRecords")
    for _ in "before", "after":  # the trim of the first batch
        (info,) = c.cli("log", "list", "a").ok().json
        equal((info["first_seq"], info["records"]), (seqs[7], 3), "the list")
        for args in [], ["--from", seqs[7]], ["--from-offset", 7], ["--node"], ["--since", "1h"]:
            equal(offsets(c, *args), [7, 8, 9], f"a read with {args}")
        equal(offsets(c, "--to", seqs[6]), [], "a read up to a deleted record")
        for args in ["--from", seqs[6]], ["--from-offset", 6], ["--consumer", "early"]:
            on(c, "read", *args).fails("OUT_OF_RANGE")
        equal(on(c, "consumer", "list").ok().json[0]["lost"], True, "the early consumer")
        on(c, "consumer", "seek", "early", seqs[6]).fails("OUT_OF_RANGE")
        on(c, "consumer", "create", "late", "--from", seqs[6]).fails("OUT_OF_RANGE")
        wait(lambda: c.cli("log", "list", "a").ok().json[0]["bytes"] < info["appended_bytes"], 30,
             "the trim")
    on(c, "consumer", "create", "new", "--hold").ok()
    equal(offsets(c, "--consumer", "new"), [7, 8, 9], "the records of a new consumer")
    equal(jobs(t, c, "a", "queue"), [7, 8, 9], "the jobs of a new queue")
    on(c, "consumer", "delete", "early").ok()
    c.cli("log", "copy", "b", "--from", c.endpoints, "--from-log", "a").ok()
    equal([r["offset"] for r in on(c, "read", log="b").ok().json], [7, 8, 9], "the copy")


def jobs(t, c, log, name, *args):
    """Creates a queue, finishes its jobs, and returns their offsets."""
    on(c, "consumer", "create", name, "--shared", *args, log=log).ok()
    logs, found, done = Logs(t, c.leader()), [], []
    while (leased := logs("Work", log=log, consumer=name, take=100, done=done).jobs):
        found += [job.record.offset for job in leased]
        done = [logs.pb.Lease(seq=job.record.seq, token=job.token) for job in leased]
    return found


def test_holds_and_jobs_keep_their_records_from_deletion(t):
    c, k, seqs = ten_records(t)
    on(c, "consumer", "create", "holder", "--hold").ok()
    equal(k.cut("a", 1), (wire.POLICY, -1), "DeleteRecords of a held record")
    equal(offsets(c, "--consumer", "holder", "--count", 4), [0, 1, 2, 3], "the first batch")
    equal([k.cut("a", 5), k.cut("a", 4)], [(wire.POLICY, -1), (0, 4)], "DeleteRecords after it")
    on(c, "consumer", "delete", "holder").ok()
    on(c, "consumer", "create", "queue", "--shared", "--from", seqs[9]).ok()
    equal([k.cut("a", -1), k.cut("a", 9)], [(wire.POLICY, -1), (0, 9)], "DeleteRecords of a job")
    equal(jobs(t, c, "a", "queue"), [9], "the job")
    equal(k.cut("a", -1), (0, 10), "DeleteRecords of a finished job")


def test_a_client_that_has_not_asked_for_kept_records_gets_an_error(t):
    k = connect(c := kafka_cluster(t)).create("a", **COMPACTS_AT_ONCE)
    k.write("a", [Record(b"k", b"v", offset=0)])
    becomes(lambda: c.cli("log", "list", "a").ok().json[0]["records"], 0, 20, "the trim")
    logs = Logs(t, c[1])
    for fields in {}, {"since_us": 1}:
        with pytest.raises(Exception, match="kept records: read from offset 0"):
            logs.read("a", **fields)
    later_us = time.time_ns() // 1000
    equal(logs.read("a", since_us=later_us + 10**7), [], "a read since a later time")


def test_a_time_is_that_of_the_append_also_among_kept_records(t):
    k = connect(c := kafka_cluster(t)).create("a", **COMPACTS_AT_ONCE)
    k.write("a", [Record(b"early", b"v", offset=0)])
    time.sleep(3)  # a member notes the age of its records once a second
    since_us = time.time_ns() // 1000
    k.write("a", [Record(b"late", b"v", offset=1)])  # with an event time of long ago
    becomes(lambda: c.cli("log", "list", "a").ok().json[0]["records"], 0, 20, "the trim")
    equal(offsets(c, "--since", since_us), [1], "the records since then")


def test_views_and_copies_lack_the_records_of_a_cut_batch(t):
    k = connect(c := kafka_cluster(t)).create("a", cleanup_policy="compact")
    c.cli("log", "create", "plain").ok()
    k.create("viewless", cleanup_policy="compact,delete")
    equal(k.set("a", cleanup_policy="compact,delete"), 0, "the change")
    equal(k.set("viewless", replog_kv_view="true"), wire.INVALID_CONFIG, "a view that is not built")

    def keys(log):
        return [x["key"] for x in on(c, "scan", log=log).ok().json[:-1]]

    for name in "a", "viewless", "plain":
        k.write(name, [Record(b"k%d" % i, b"v", offset=i) for i in range(4)])
        k.write(name, [Record(b"k4", b"v", offset=4)])
        equal(k.cut(name, 2), (0, 2), "DeleteRecords")
        becomes(lambda: keys("a"), ["k2", "k3", "k4"], 20, "the keys")
        c.cli("topic", "copy", f"{name}2", "--from", c.endpoints, "--from-topic", name,
              timeout=90).ok()
        equal([(r["offset"], r["key"]) for r in on(c, "read", log=f"{name}2").ok().json],
              [(2, "k2"), (3, "k3"), (4, "k4")], f"the copy of {name}")
    equal(keys("a2"), ["k2", "k3", "k4"], "the keys of the copy")


def test_a_deleted_dead_letter_does_not_return(t):
    k = connect(c := kafka_cluster(t)).create("a").create("dead")
    on(c, "consumer", "create", "queue", "--shared", "--attempts", 1, "--dead-letter", "dead").ok()
    k.write("a", [Record(b"k", b"v", offset=i) for i in range(3)])
    logs = Logs(t, c[1])
    failed = [logs.pb.Lease(seq=job.record.seq, token=job.token)
              for job in logs("Work", log="a", consumer="queue", take=3, wait_ms=5000).jobs]
    logs("Work", log="a", consumer="queue", release=failed)
    becomes(lambda: k.offset("dead"), (0, 3), 20, "the letters")
    equal(k.cut("dead", 2), (0, 2), "DeleteRecords")
    on(c, "consumer", "retry", "queue", "--dead-letters").ok()
    equal(len(logs("Work", log="a", consumer="queue", take=3, wait_ms=5000).jobs), 1, "the jobs")


# ---- Random histories


class Topic:
    """The same topic in one server. Offsets differ, because Kafka's markers take some."""

    def __init__(self, k, name):
        self.k, self.name, self.offsets = k, name, []
        created = call(k, "CreateTopics", 4, timeout_ms=60_000, topics=[{
            "name": name, "num_partitions": 1, "replication_factor": 1,
            "configs": [{"name": "retention.ms", "value": "-1"}]}])
        equal(created.topics[0].error_code, 0, "the creation")
        wait(lambda: k.offset(name)[0] == 0, 30, "the new topic")
        self.producer = Producer(k, name, timeout_ms=600_000)
        wait(lambda: call(k, "FindCoordinator", 2, key=name, key_type=1).error_code == 0
             and self.producer.try_init() == 0, 60, "the producer")

    def write(self, records, commits):
        """`commits` is None without a transaction."""
        end = self.k.offset(self.name)[1]
        self.offsets += range(end, end + len(records))
        if commits is None:
            return self.k.produce(self.name, wire.batch(records))[0]
        wait(lambda: self.producer.try_produce(self.name, records) == 0, 30, "the write")
        error = self.producer.try_end(commits)
        wait(lambda: self.stable_offset() > end, 30, "the end of the transaction")
        return error

    def stable_offset(self):
        return call(self.k, "ListOffsets", 2, replica_id=-1, isolation_level=1,
                    topics=one(self.name, timestamp=wire.LATEST)).topics[0].partitions[0].offset

    def cut(self, index):
        reply = call(self.k, "DeleteRecords", 1, timeout_ms=60_000,
                     topics=one(self.name, offset=self.offsets[index]))
        return reply.topics[0].partitions[0].error_code

    def set(self, policy):
        """Repeats the change, which replog refuses until deleted batches are dropped."""
        becomes(lambda: self.k.set(self.name, cleanup_policy=policy, max_compaction_lag_ms=1), 0,
                30, f"the change to {policy}")
        becomes(self.policy, policy, 30, "the policy")

    def policy(self):
        reply = call(self.k, "DescribeConfigs", 2, resources=[{
            "resource_type": wire.TOPIC, "resource_name": self.name,
            "configuration_keys": ["cleanup.policy"]}])
        return reply.results[0].configs[0].value


def check_readers(t, c, name, wanted, is_whole, positions):
    """`wanted` has the keys and values that Kafka's consumer gets. Compaction may still run."""
    def check(pairs, who):
        rest = iter(wanted)
        sound(all(pair in rest for pair in pairs), f"{who} of {name} gets others than Kafka's")
        equal(dict(pairs), dict(wanted), f"the last records for {who} of {name}")
        sound(pairs == wanted or not is_whole, f"{who} of {name} misses records")

    def pairs_of(records):
        return [(r["key"], r.get("value")) for r in records]

    k = connect(c)
    fetched = read_isolated(k, name, offset=k.offset(name, EARLIEST)[1])
    check([(r.key.decode(), r.value and r.value.decode()) for r in fetched], "a Kafka consumer")
    records = on(c, "read", log=name).ok().json
    check(pairs_of(records), "a reader")
    check(pairs_of(on(c, "read", "--since", "2000-01-01T00:00:00Z", log=name).ok().json), "a time")
    check(pairs_of(c.cli("topic", "consume", name).ok().json), "topic consume")
    start = k.offset(name, EARLIEST)[1]
    for offset, seq in positions:  # each one is after a record that an earlier read has returned
        resumed = on(c, "read", "--from", seq + 1, log=name)
        if resumed.rc:
            sound(start > 0 and b"OUT_OF_RANGE" in resumed.err, f"the position fails: {resumed}")
            continue
        sound(offset + 1 >= start or not any(offset < o < start for o in positions.seen),
              f"a position of {name} skips deleted records")
        later = [r for r in records if r["offset"] > offset]
        equal(dict(pairs_of(r for r in resumed.json if r["offset"] > offset)),
              dict(pairs_of(later)), f"the records of {name} after offset {offset}")
    created = on(c, "consumer", "create", "reads", "--hold", log=name)
    if created.rc:
        sound(b"is compacted" in created.err and not is_whole, f"no consumer: {created}")
    else:
        got = on(c, "read", "--consumer", "reads", log=name).ok().json
        if got:  # it holds the records for the queue
            on(c, "consumer", "seek", "reads", got[0]["seq"], log=name).ok()
        check(pairs_of(got), "a consumer")
        equal(jobs(t, c, name, "works"), [r["offset"] for r in got], f"the jobs of {name}")
        for consumer in "reads", "works":
            on(c, "consumer", "delete", consumer, log=name).ok()
    positions.note(records)


class Positions(list):
    """The offsets and seqs of some records that readers have got."""

    def __init__(self):
        super().__init__()
        self.seen = set()

    def note(self, records):
        self.seen.update(r["offset"] for r in records)
        plain = [(r["offset"], r["seq"]) for r in records if r["seq"]]
        self[:] = [*self[-3:], *random.sample(plain, min(len(plain), 1))]


def run_history(t, c, real, name, counts):
    ours, theirs = topics = Topic(connect(c), name), Topic(real.k, name)
    policy, is_whole, positions = "delete", True, Positions()
    for step in range(30):
        kind = random.choices(["write", "cut", "set", "compact", "read"], [5, 1, 1, 1, 2])[0]
        if kind == "write" or not ours.offsets:
            records = [Record(b"k%d" % random.randrange(8),
                              random.choice([None, *3 * [b"%d.%d" % (step, i)]]))
                       for i in range(random.randint(1, 6))]
            commits = random.choice([None, None, True, False])
            equal([topic.write(records, commits) for topic in topics], [0, 0], "a write")
        elif kind == "cut":
            index = random.randrange(len(ours.offsets))
            equal(ours.cut(index), theirs.cut(index), f"DeleteRecords with {policy}")
        elif kind == "set":
            policy = random.choice(POLICIES)
            for topic in topics:
                topic.set(policy)
            is_whole &= policy == "delete"
        elif kind == "compact" and policy != "delete":
            becomes(lambda: c.cli("log", "list", name).ok().json[0]["records"], 0, 30, "the trim")
        elif kind == "read":
            check_readers(t, c, name, real.consume(name), is_whole, positions)
        counts[kind] += 1
    check_readers(t, c, name, real.consume(name), is_whole, positions)


class Kafka:
    def __init__(self, t):
        self.t, self.port = t, broker.start(t)[0]
        self.k = wire.Connection(self.port)

    def consume(self, topic):
        lines = self.t.run("kcat", "-b", f"127.0.0.1:{self.port}", "-C", "-e", "-t", topic, "-X",
                           "isolation.level=read_committed", "-X", "fetch.wait.max.ms=10", "-f",
                           "%k:%s\n").ok().out.decode().split()
        return [(key, value or None) for key, value in (line.split(":") for line in lines)]


@pytest.mark.long
@pytest.mark.timeout(1200)
def test_after_random_changes_all_readers_agree_with_a_real_broker(t):
    real, c, counts = Kafka(t), kafka_cluster(t), collections.Counter()
    for i in range(12):
        run_history(t, c, real, f"t{i}", counts)
    print(dict(counts))
