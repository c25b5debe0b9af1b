"""Tests that copies keep their offsets across aborted records, and the appends for these gaps."""

from harness import becomes, check, equal
from kafka_clusters import connect, kafka_cluster
from kafka_transactions import Producer, read_isolated
from kafka_wire import PAST, Record
from named_logs import Logs
from operations import takes_part
from stock_grpc import fails
from test_transaction_readers import NAMED, held


def copy(source, target, name="b", log="a", **options):
    return target.cli("log", "copy", name, "--from", source.endpoints, "--from-log", log, **options)


def check_copy(source, target, end, name="b", partition=0):
    k, wanted = connect(target), read_isolated(connect(source), "a", partition)
    for committed in (True, False):
        equal(read_isolated(k, name, partition, committed), wanted, "the copied records")
    equal((k.offset(name, partition=partition)[1], k.offset(name, PAST, partition)[1]),
          (end, wanted[0].offset if wanted else -1), "the end and the first record of the copy")


def check_each_gap(t, size, **settings):
    c, target = kafka_cluster(t), kafka_cluster(t, size, name="target")
    p = Producer(connect(c).create("a", **settings)).init()

    def continues(end, found, records):
        (done,) = (result := copy(c, target).ok()).json
        equal((done["found_records"], done["records"], done["same_offsets"]),
              (found, records, True), "the result")
        check_copy(c, target, end)
        return result.text

    p.write("a", "k=0").abort()
    continues(1, 0, 0)
    p.write("a", "k=1").abort().write("a", "k=2 l=3").commit().write("a", "k l=5").abort()
    p.write("a", "m=6").commit().write("a", "m=7").abort().write("a", "n=8")
    for found in (0, 3):
        check("ends before offset 8" in continues(8, found, 3), "no warning of the transaction")
    p.commit().write("a", [Record(b"k", b"")] * 20_000).abort()
    check("transaction" not in continues(20_009, 3, 4), "a warning without a cause")
    copy(target, target, "c", "b").ok()
    target[1].kill()
    takes_part(target, target[1].start())
    target.wait_equal()
    check_copy(c, target, 20_009, "c")
    target.cli("verify").ok()


def test_a_copy_continues_across_each_kind_of_gap(t):
    check_each_gap(t, 1)


def test_a_compacted_copy_continues_across_each_kind_of_gap(t):
    check_each_gap(t, 3, cleanup_policy="compact")


def test_a_copy_waits_for_later_commits_and_refuses_other_gaps(t):
    c, late, p = held(t)
    copy(c, c, call_ms=2000).fails("DEADLINE_EXCEEDED", NAMED, "again")
    late.abort()
    copy(c, c).ok()
    check_copy(c, c, 4)
    for i, steps in enumerate(("k=0 k=1", "k=0 - m=3", "k=0 - - -", "k=0 - - m=3 -", "- k=0")):
        p.k.create(name := f"other{i}")
        for step in steps.split():
            p.must(p.write(name, step).try_end(step != "-"))
        copy(c, c, name).fails("not the beginning of a copy")


def test_a_topic_keeps_its_offsets_through_compaction_in_both_clusters(t):
    for i, policy in enumerate(("compact", "compact,delete", "delete")):
        c = kafka_cluster(t, name=f"c{i}")
        p = Producer(connect(c).create("a", 3, cleanup_policy=policy)).init()
        logs = Logs(t, c[1])

        def compact(topic):
            for name in (f"{topic}#0", f"{topic}#1", f"{topic}#2"):
                logs("Truncate", log=name, upto=c.status()["commit_seq"])
                becomes(lambda: logs.info(name).records, 0, 30, f"the records of {name}")

        p.write("a", "k=0").write("a", "k=0", 1).commit()
        p.write("a", "k=1").write("a", "k", 1).write("a", "k=0 k=1", 2).abort()
        compact("a")
        p.write("a", "k=2").abort().write("a", "l=3").commit().write("a", "l=4").abort()
        c.cli("topic", "copy", "b", "--from", c.endpoints, "--from-topic", "a", timeout=90).ok()
        equal([(r.offset, r.value) for r in logs.read("b#0", kept=False)], [(3, b"3")],
              "the new records")
        equal([p.k.offset("b", partition=i)[1] for i in range(3)], [5, 2, 2], "the ends")
        if policy == "compact":
            compact("b")
            for partition, end in enumerate((5, 2, 2)):
                check_copy(c, c, end, "b", partition)
        c.stop()


def test_hidden_records_are_checked_and_appended_once(t):
    logs = Logs(t, t.cluster(1)[1])
    logs.create("a")
    gap = {"log": "a", "hidden": True, "records": [{}, {}]}
    for wrong in ({"log": ""}, {"records": []}, *({"records": [{}, record]} for record in (
            {"value": b"v"}, {"key": b"k"}, {"delay_ms": 1}, {"null_value": True}))):
        fails(lambda: logs("Append", **gap | wrong), "INVALID_ARGUMENT")
    fails(lambda: logs("Append", **gap | {"log": "missing"}), "NOT_FOUND")
    session = logs.stub.OpenSession(logs.pb.OpenSessionRequest()).session
    gap |= {"session": session, "sequence": 1}
    equal(logs("Append", **gap).first_seq, logs("Append", **gap).first_seq, "a repetition")
    fails(lambda: logs("Append", **gap | {"hidden": False}), "ALREADY_EXISTS")
    logs.put("a", b"k", conditions=[{"key": b"k"}])
    equal([r.offset for r in logs.read("a", markers=True)], [2], "the records")
