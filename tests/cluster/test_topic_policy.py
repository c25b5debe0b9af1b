"""Tests the policy compact,delete, and the changes between the policies of a topic."""

import concurrent.futures
import itertools
import os

import pytest

import archives
import kafka_wire as wire
from harness import becomes, check, equal, wait
from kafka_clusters import add_port, connect, consumed, kafka_cluster, kcat
from kafka_transactions import Producer, read_isolated
from kafka_wire import EARLIEST, INVALID_CONFIG, Record
from small_disks import MIB, SMALL, free_mib, small_disk
from test_kafka_no_view import copy, offsets, trim, write

COMPACT = ("--config", "cleanup.policy=compact")
WEEK_MS = 604_800_000
POLICIES = ("delete", "compact", "compact,delete")


def pairs(c, log):
    return {x["key"]: x["value"] for x in c.cli("--log", log, "scan").ok().json[:-1]}


def last_values_stay(t, view):
    c, n = kafka_cluster(t, 3, ["--election-ms", "300"]), 3000
    connect(c).create("a", max_compaction_lag_ms=1, delete_retention_ms=1)
    for turn, codec in enumerate(["none", "zstd", "lz4"]):
        kcat(c, "-P", "-t", "a", "-K", ":", "-Z", "-z", codec, "-X", "enable.idempotence=true",
             stdin="".join(f"{i}:{turn if turn < 2 or i % 2 else ''}\n" for i in range(n))).ok()
    k = connect(c)
    Producer(k, "aborts").init().write("a", [Record(b"1", b"aborted")]).abort()
    late = Producer(k, "late").init().write("a", [Record(b"3", b"late")])
    equal(k.set("a", cleanup_policy="compact", replog_kv_view=view), 0, "the change")
    (leader := c.leader()).kill()
    leader.start()
    late.k = connect(c)
    becomes(lambda: late.try_end(True), 0, 20, "the commit")
    wanted = {**{str(i): "2" for i in range(1, n, 2)}, "3": "late"}
    if view == "true":
        equal(pairs(c, "a"), wanted, "the view")
    else:
        c.cli("--log", "a", "scan").fails("FAILED_PRECONDITION", "replog.kv.view=false")
    becomes(lambda: sorted(consumed(c, "a", "-f", "%k:%s ").split()),
            sorted(f"{key}:{value}" for key, value in wanted.items()), 60, "the records")
    equal(connect(c).set("a", delete_retention_ms=5), 0, "a later change")
    equal(c.cli("log", "list", "a").ok().json[0]["no_kv"], view == "false", "no_kv")
    c.cli("verify").ok()


def test_the_last_values_stay_and_enter_a_new_view(t):
    last_values_stay(t, "true")


def test_the_last_values_stay_without_a_view(t):
    last_values_stay(t, "false")


def test_dropped_records_stay_deleted_also_in_a_copy(t):
    c = kafka_cluster(t)
    k = connect(c).create("a", retention_ms=-1)
    write(k, "a", "old=1 a=1")
    trim(c, "a")
    write(k, "a", "=1 a=2 b=1 a=3")
    k.write("a", [Record(None, b"no key", offset=6), Record(b"c", b"1")])
    c.cli("topic", "set", "a", *COMPACT).ok()
    equal(pairs(c, "a"), {"a": "3", "b": "1", "c": "1"}, "the view")
    equal(k.produce("a", wire.batch([Record(None, b"x")]))[0], wire.INVALID_RECORD, "no key")
    trim(c, "a")
    copy(c, "b").ok()
    for topic in "a", "b":
        equal((k.offset(topic, EARLIEST), k.fetch(topic, 1).error), ((0, 2), wire.OUT_OF_RANGE),
              f"the start of {topic}")
        equal([r.offset for r in read_isolated(k, topic, offset=2)], [2, 4, 5, 7], "the records")


def test_deleted_records_go_before_the_change(t):
    c = kafka_cluster(t, 3, calm=True)
    k = connect(c).create("a")
    write(k, "a", "old=1")
    k.write("a", [Record(b"new", b"1", offset=1)])
    (absent := c.others(c.leader())[0]).kill()  # it holds back the truncation
    equal(k.cut("a", 1), (0, 1), "DeleteRecords")
    c.cli("topic", "set", "a", *COMPACT).fails("deleted records")
    absent.start()
    wait(lambda: c.cli("topic", "set", "a", *COMPACT).rc == 0, 30, "the change", 0.5)
    equal(pairs(c, "a"), {"new": "1"}, "the view")


def test_a_log_keeps_its_view_unless_that_has_keys_of_dropped_records(t):
    c = kafka_cluster(t)
    k = connect(c)
    for log in "whole", "cut":
        c.cli("log", "create", log).ok()
        write(k, log, "=1 a=1 a=2 z=1")
    trim(c, "cut")
    for options in (), ("--dry-run",):
        c.cli("topic", "set", "cut", *COMPACT, *options).fails("has dropped records")
    c.cli("topic", "set", "whole", *COMPACT, "--config", "replog.kv.view=false").fails("has a view")
    c.cli("topic", "set", "whole", *COMPACT).ok()
    trim(c, "whole")
    equal((offsets(k, "whole"), pairs(c, "whole")), ([0, 2, 3], {"a": "2", "z": "1"}), "the log")


def test_a_repetition_completes_an_interrupted_change(t):
    c = kafka_cluster(t)
    k = connect(c).create("a", 3).create("b", 2, cleanup_policy="compact")
    c.cli("log", "delete", "a#1").ok()
    c.cli("log", "copy", "a#1", "--from", c.endpoints, "--from-log", "b#1").ok()
    equal(k.set("a", retention_ms=1), INVALID_CONFIG, "another change of the mixed topic")
    equal(k.set("a", cleanup_policy="compact"), 0, "the repetition")
    equal(k.settings("a")[1]["cleanup.policy"], "compact", "the policy")
    equal({(x["retain_ms"], x["no_kv"]) for x in c.cli("log", "list", "a").ok().json},
          {(3_600_000, False)}, "the partitions")


@pytest.mark.long
def test_no_concurrent_change_makes_the_history_a_retention(t):
    """The retention of a log with the policy compact only decides when its compaction begins."""
    c = kafka_cluster(t)
    races = (("delete", {"cleanup_policy": "compact"}),
             ("compact", {"max_compaction_lag_ms": 9000}))
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        for i in range(30):
            policy, change = races[i % 2]
            ks = connect(c).create(str(i), 4, cleanup_policy=policy), connect(c)
            errors = [pool.submit(k.set, str(i), **edit)
                      for k, edit in zip(ks, (change, {"cleanup_policy": "delete"}))]
            check(0 in [error.result() for error in errors], "both changes have failed")
    equal({x["retain_ms"] for x in c.cli("log", "list").ok().json if not x["compacted"]}
          | {WEEK_MS}, {WEEK_MS}, "the retention of the partitions that delete")


def test_one_archived_partition_keeps_the_whole_topic_unchanged(t):
    c = kafka_cluster(t, 1, archives.options(archives.place(t)))
    k = connect(c).create("a", 3)
    c.cli("archive", "enable").ok()
    for i in range(8):
        k.write("a", wire.numbered(1, i, size=500_000))
    wait(lambda: c.cli("log", "list", "a").ok().json[0]["archived_bytes"], 30, "the move")
    c.cli("topic", "set", "a", *COMPACT).fails("in the archive")
    equal(k.settings("a"), (0, {}), "the settings")


def test_a_view_needs_room(t):
    c = t.cluster(1, [*SMALL, "--reserve-bytes", "8M", "--pool-segments", "1"], start=False)
    small_disk(disk := c[1].dir, 160)
    c[1].dir += "/data"
    add_port(c[1])
    c.start().ready()
    k = connect(c).create("a")
    for i in range(24):
        k.write("a", [Record(b"key", os.urandom(MIB), offset=i)])
    c.cli("checkpoint").ok()
    c.stop()  # it frees no more segments, and a new process must measure the disk first
    with open(f"{disk}/ballast", "wb") as ballast:
        ballast.write(bytes((free_mib(disk) - 28) * MIB))
    c.start().ready()
    c.cli("topic", "set", "a", *COMPACT).fails("may need", "replog.kv.view=false")
    c.cli("topic", "set", "a", *COMPACT, "--config", "replog.kv.view=false").ok()


def test_the_first_request_to_a_new_leader_may_add_a_view(t):
    """The change is sent once, so a refusal that asks for a retry fails the test."""
    c = kafka_cluster(t)
    for topic in "abcdef":
        connect(c).create(topic).write(topic, [Record(b"key", b"value", offset=0)])
        c.stop()
        c.start().ready()
        equal(connect(c).set(topic, cleanup_policy="compact"), 0, f"the change of {topic}")


def kept(c, log):
    return [r["offset"] for r in c.cli("--log", log, "read", "--kept").ok().json if "offset" in r]


def test_both_policies_compact_and_drop_kept_records_by_age(t):
    c = kafka_cluster(t)
    k = connect(c).create("a", cleanup_policy="compact,delete", max_compaction_lag_ms=1)
    write(k, "a", "ann=4111 bob=1 ann= cy=1")
    becomes(lambda: offsets(k, "a"), [1, 2, 3], 20, "the records after the compaction")
    equal(k.set("a", retention_ms=1), 0, "the change")
    becomes(lambda: k.offset("a", EARLIEST), (0, 4), 20, "the start")
    equal((k.fetch("a", 3).error, kept(c, "a")), (wire.OUT_OF_RANGE, []), "the expired records")


@pytest.mark.long
def test_both_policies_drop_kept_records_by_size(t):
    c = kafka_cluster(t)
    k = connect(c).create("a", cleanup_policy="compact,delete", max_compaction_lag_ms=1)
    for i in range(20):
        k.write("a", [Record(b"%d" % i, os.urandom(100_000), offset=i)])
    trim(c, "a")
    equal(k.set("a", retention_bytes=MIB), 0, "the limit")
    becomes(lambda: k.offset("a", EARLIEST), (0, 9), 20, "the start")
    for i in range(20, 24):
        k.write("a", [Record(b"%d" % i, os.urandom(100_000), offset=i)])
    becomes(lambda: k.offset("a", EARLIEST)[1] > 10, True, 20, "the start after further records")
    check(k.offset("a", EARLIEST)[1] <= 13, "less than the limit is left")


@pytest.mark.long
@pytest.mark.parametrize("first", POLICIES)
def test_no_change_of_the_policy_drops_a_record(t, first):
    c = kafka_cluster(t)
    k = connect(c).create("a", cleanup_policy=first, max_compaction_lag_ms=1)
    changes = list(itertools.chain(*itertools.permutations(POLICIES, 2)))
    for n, policy in enumerate(changes, 1):
        equal(k.set("a", cleanup_policy=policy), 0, f"the change to {policy}")
        write(k, "a", f"k{n}=1")
        if n % 3 == 0 and policy != "delete":
            trim(c, "a")
        equal((offsets(k, "a"), k.settings("a")[1]["cleanup.policy"]), ([*range(n)], policy),
              f"the records with {policy}")
    equal(k.set("a", cleanup_policy="delete"), 0, "the last change")
    c[1].kill()
    c.start().ready()
    copy(c, "b").ok()
    k, wanted = connect(c), [*range(len(changes))]
    for topic in "a", "b":
        equal((offsets(k, topic), kept(c, topic)), (wanted, wanted), f"the records of {topic}")
    equal(c.cli("log", "list", "a").ok().json[0]["retain_ms"], WEEK_MS, "the retention")
    write(k, "a", "late=1")
    equal(k.set("a", retention_ms=1), 0, "a short retention")
    becomes(lambda: k.offset("a", EARLIEST), (0, len(changes) + 1), 30, "the start")


@pytest.mark.long
@pytest.mark.parametrize("policy", ("delete", "compact,delete"))
def test_the_keys_of_a_view_go_with_their_records(t, policy):
    c = kafka_cluster(t)
    k = connect(c).create("a", cleanup_policy="compact")
    write(k, "a", "old=1 again=1 stays=1")
    trim(c, "a")
    write(k, "a", "again=2")
    equal((k.set("a", cleanup_policy=policy), k.cut("a", 2)), (0, (0, 2)), "DeleteRecords")
    becomes(lambda: pairs(c, "a"), {"again": "2", "stays": "1"}, 20, "the view")
    equal(kept(c, "a"), [2, 3], "the records")
    equal(k.set("a", retention_ms=1), 0, "a short retention")
    becomes(lambda: pairs(c, "a"), {}, 30, "the view after the retention")
    equal(k.set("a", cleanup_policy="compact"), 0, "the way back")
    c.cli("--log", "a", "append", "old", "2", "--if-absent").ok()
    equal(pairs(c, "a"), {"old": "2"}, "the view at the end")


def test_the_deleted_part_of_a_batch_enters_no_view_and_conditions_begin(t):
    c = kafka_cluster(t)
    k = connect(c).create("a").create("empty")
    write(k, "a", "secret=1 stays=1")
    equal(k.cut("a", 1), (0, 1), "DeleteRecords")
    for topic in "a", "empty":
        wait(lambda topic=topic: k.set(topic, cleanup_policy="compact") == 0, 20, "the change")
        c.cli("--log", topic, "append", "lock", "me", "--if-absent", "--ttl", "1h").ok()
        c.cli("--log", topic, "append", "lock", "you", "--if-absent").fails("ABORTED")
    equal(pairs(c, "a"), {"stays": "1", "lock": "me"}, "the view")
    trim(c, "a")
    equal(kept(c, "a"), [1, 2], "the kept records")


def test_a_truncation_says_that_both_policies_keep_the_last_records(t):
    c = kafka_cluster(t)
    c.cli("topic", "create", "a", "--config", "cleanup.policy=compact,delete").ok()
    seq = c.cli("--log", "a", "append", "k", "v").ok().json[0]["last_seq"]
    text = c.cli("--log", "a", "truncate", "--upto", seq, "--yes").ok().text
    check("still get the last record of each key" in text, text)
