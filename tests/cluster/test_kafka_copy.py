"""Tests `replog log copy` of compacted partitions."""

from harness import becomes, check, equal
from kafka_clusters import connect, consumed, kafka_cluster, restart_with_port
from kafka_wire import PAST, Record
from log_events import lines_of
from named_logs import Logs
from operations import restored
from stock_grpc import fails


def write(k, topic, pairs):
    """Writes words such as `key=value`; one without a value is a tombstone."""
    parts = [word.partition("=") for word in pairs.split()]
    k.write(topic, [Record(key.encode(), value.encode() or None, (("h", b"%d" % i),), PAST + i, i)
                    for i, (key, _, value) in enumerate(parts, k.offset(topic)[1])])


def compact(c, log):
    c.cli("--log", log, "truncate", "--upto", c.status()["commit_seq"]).ok()
    becomes(lambda: c.cli("log", "list", log).ok().json[0]["records"], 0, 20, "the trim")


def compacted(c, topic, *batches):
    k = connect(c).create(topic, cleanup_policy="compact")
    for pairs in batches:
        write(k, topic, pairs)
    compact(c, topic)
    return k


def copy(c, name, log="a"):
    return c.cli("log", "copy", name, "--from", c.endpoints, "--from-log", log)


def view(c, topic):
    k = connect(c)
    return (k.read(topic), k.offset(topic), k.settings(topic),
            [(x["key"], x["value"]) for x in c.cli("--log", topic, "scan").ok().json if "key" in x])


def test_a_copy_has_the_order_the_offsets_and_the_tombstones(t):
    c = kafka_cluster(t)
    k = compacted(c, "a", "z=1 =1 =2 gone=1 a=1 gone a=secret")
    write(k, "a", "new=1 new=2")
    k.create("existing", cleanup_policy="compact")
    for name in ("b", "existing"):
        done = copy(c, name).ok()
        equal(([done.json[0][x] for x in ("kept_records", "records", "same_offsets")], done.text),
              ([4, 2, True], ""), "the result")
        equal(view(c, name), view(c, "a"), name)
    equal(consumed(c, "b", "-f", "%o "), "0 2 5 6 7 8 ", "the offsets")
    calls = "".join(line for line in lines_of(c[1].log(), "admin_call") if "ImportKept" in line)
    check(calls and "records=" not in calls, f"the logged imports: {calls}")
    write(k, "a", "later=1")
    equal(copy(c, "b").ok().json[0]["found_records"], 2, "the records of the first run")
    c.cli("--log", "b", "append", "--if-absent", "z", "2").fails("ABORTED")
    c.cli("backup", path := f"{t.dir}/backup").ok()
    c[1].kill()
    equal(view(c.start(), "b"), expected := view(c, "a"), "the copy after a crash")
    restart_with_port(other := restored(t, path, "restored")[0])
    equal(view(other, "b"), expected, "the copy after a restore")


def test_a_copy_goes_on_compacting(t):
    c = kafka_cluster(t)
    k = compacted(c, "a", "z=1 =1 a=1 b=1 b")
    copy(c, "b").ok()
    equal(consumed(c, "b", "-f", "%o "), "0 1 2 4 ", "a read up to the last tombstone")
    copy(c, "c", "b").ok()
    write(k, "c", "a=2 b=2")
    compact(c, "c")
    becomes(lambda: [r.offset for r in k.read("c")], [0, 1, 5, 6], 20, "the last records")


def test_a_target_that_cannot_hold_the_older_records_is_refused(t):
    c = kafka_cluster(t)
    k = compacted(c, "a", "a=1 b=1")
    compacted(c, "other", "a=1 b=2")
    c.cli("log", "create", "plain").ok()
    write(k.create("used", cleanup_policy="compact"), "used", "a=1")
    k.create("read", cleanup_policy="compact")
    c.cli("--log", "read", "consumer", "create", "c").ok()
    for name, text in {"plain": "cannot hold", "other": "older records differ",
                       "used": "not the beginning of a copy", "read": "consumers"}.items():
        before = view(c, name)
        copy(c, name).fails(text)
        equal(view(c, name), before, name)


def test_an_interrupted_copy_continues_with_another_leader(t):
    c = kafka_cluster(t, 3, ["--max-message-bytes", "450K"])
    k = compacted(c, "a", *(f"{i}=old {i}={'v' * 100_000}" for i in range(6)))
    k.create("b", cleanup_policy="compact")
    logs = Logs(t, leader := c.leader())
    copy(c, "whole").ok()
    page = logs("ExportKept", log="a", id=logs.info("a").id, max_bytes=250_000)
    equal(page.end_offset, 4, "the end of the first page")

    def send(log="b", **fields):
        logs("ImportKept", log=log, id=logs.info(log).id,
             **{"end_offset": 4, "records": page.records, **fields})

    for fields in ({"end_offset": 3}, {"from_offset": 2}, {"records": page.records[:-1]},
                   {"records": page.records * 2}, {"end_offset": 1 << 63}):
        fails(lambda: send(**fields), "INVALID_ARGUMENT")
    fails(lambda: send(from_offset=1), "FAILED_PRECONDITION")
    fails(lambda: send("a"), "FAILED_PRECONDITION")
    fails(lambda: logs("ExportKept", log="a", id=1), "NOT_FOUND")
    fails(lambda: logs("SetLog", log="b", id=logs.info("b").id, start_offset=1), "OUT_OF_RANGE")
    send()
    send()
    leader.kill()
    copy(c, "b").ok()
    equal(view(c, "b"), view(c, "a"), "the copy")
    leader.start()
    becomes(lambda: c.cli("verify").rc, 0, 20, "equal members")


def test_a_copy_keeps_the_append_times(t):
    c = kafka_cluster(t)
    write(connect(c).create("a", message_timestamp_type="LogAppendTime"), "a", "k=v")
    equal(copy(c, "b").ok().text, "", "the warnings")
    equal([r["event_time_ms"] for r in c.read("--log", "b")],
          [r["time_us"] // 1000 for r in c.read("--log", "a")], "the times")
