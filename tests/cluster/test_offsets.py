"""Tests that readers and workers get offsets and extras, and reads from an offset, with grpcio."""

import itertools
import random
import shutil

from archives import archiving, await_backup, await_status, place, restored
from faulty_system import FaultySystem
from harness import check, equal, paused, sound, wait
from http_port import metric
from jobs import Jobs
from named_logs import SMALL_WAL, Logs
from stock_grpc import fails, grpc, trailers_of

FIRST = {"a": 0, "b": 1 << 40}  # the first offset of each log


def create(t, c):
    logs = Logs(t, c.leader())
    for log, offset in FIRST.items():
        logs.create(log, first_offset=offset)
    return logs


def write(logs, batches, size=1):
    """Appends batches to one log or both. The key and the extras of a record have its offset."""
    offsets = {log: itertools.count(logs.info(log).appended_records) for log in FIRST}

    def record(log):
        offset = next(offsets[log])
        return {"log": log, "key": b"%d/%d" % (offset % 2, offset), "event_time_ms": -offset,
                "headers": [{"name": "n", "value": b"%d" % offset}],
                **({"value": b"v" * size} if offset % 5 else {"op": "DELETE"})}

    names = [random.choices("ab", k=random.choice([1, 2, 9])) for _ in range(batches)]
    list(logs.stream("AppendStream", *(logs.pb.AppendRequest(log="a", records=map(record, batch))
                                       for batch in names)))


def check_records(records, offsets):
    equal([(r.HasField("offset"), r.offset, r.key, r.event_time_ms, r.headers[0].value)
           for r in records],
          [(True, n, b"%d/%d" % (n % 2, n), -n, b"%d" % n) for n in offsets], "the records")


def offsets_of(logs, log):
    info = logs.info(log)
    return range(info.appended_records - info.records, info.appended_records)


def check_reads(logs):
    for log in FIRST:
        offsets, records = offsets_of(logs, log), logs.read(log)
        check_records(records, offsets)
        for i in [0, 1, len(offsets) - 1, *random.choices(range(len(offsets)), k=12)]:
            check_records(logs.read(log, from_offset=offsets[i], to_seq=records[i:i + 3][-1].seq),
                          offsets[i:i + 3])
        equal(logs.read(log, from_offset=offsets.stop, markers=True), [], "a read from the end")
        for offset, cause in ((offsets.start - 1, "truncated"), (offsets.stop + 1, None)):
            if offset >= 0:
                error = fails(lambda log=log, n=offset: logs.read(log, from_offset=n),
                              "OUT_OF_RANGE", f"from {offsets.start} to {offsets.stop}")
                equal(trailers_of(error).get("replog-cause"), cause, "the cause")


def check_jobs(logs, log):
    jobs = Jobs(logs, log, first_seq=logs.seqs(log)[0]).create(attempts=3)
    offsets = offsets_of(logs, log)[:20]
    taken = [jobs.one() for _ in offsets]
    check_records([job.record for job in taken], offsets)
    jobs.work(unused=taken[-1:])  # the leader has to read it again
    again = wait(lambda: [j.record for j in jobs.take(9, 100) if j.record.offset in offsets], 20,
                 "the unused job")
    check_records(again, offsets[-1:])
    logs("DeleteConsumer", log=log, name=jobs.name)


def trim(logs, log, n):
    """Drops more than n records. In the archive, that divides a piece."""
    last = next(r for r in logs.read(log)[n:] if r.ends_batch)
    logs("Truncate", log=log, upto=last.seq)
    wait(lambda: offsets_of(logs, log).start > last.offset, 30, "the trim", 0.1)


def test_readers_and_workers_get_offsets_and_extras(t):
    logs = create(t, t.cluster(1))
    follower = logs.open("Read", log="b", from_offset=FIRST["b"], follow=True, key_prefix=b"1")
    position = next(follower).next_seq
    write(logs, 30)
    got, odd = [], offsets_of(logs, "b")[1::2]
    while len(got) < len(odd):
        reply = next(follower)
        equal(reply.extras, bool(reply.records), "the flag of a live reply")
        got += reply.records
    check_records(got, odd)
    check_records(logs.read("b", from_seq=position, key_prefix=b"1"), odd)
    check_jobs(logs, "b")
    trim(logs, "a", 15)
    check_reads(logs)
    for log in ("", "b"):
        (reply,) = logs.open("Read", log=log, from_seq=logs.put(log, b"1", batch=True),
                             markers=True)
        equal([r.HasField("offset") for r in reply.records[:2]], [bool(log), False], "offsets")
        equal(reply.extras, False, "the flag of a plain reply")
    equal(next(m for m in follower if m.records).extras, False, "the flag of a plain live reply")
    follower.cancel()
    fails(lambda: logs.read("", from_offset=0), "INVALID_ARGUMENT", "no offsets")
    fails(lambda: logs.read("c", from_offset=0), "NOT_FOUND")
    fails(lambda: logs.read("a", from_offset=2**64 - 1, local=True, follow=True), "OUT_OF_RANGE")


def test_offsets_survive_trims_kills_and_seeding(t):
    c = t.cluster(3, SMALL_WAL, calm=True)
    logs = create(t, c)
    write(logs, 200, 2000)
    trim(logs, "b", 50)
    c.cli("checkpoint").ok()
    wait(lambda: logs.wal_first_seq(c[3]) > 100, 20, "a short WAL")
    write(logs, 20)
    for node in c.nodes:
        node.kill()
    shutil.rmtree(f"{c[3].dir}/store")
    c.start().ready()
    write(Logs(t, c.leader()), 20)
    c.wait_equal()
    for node in c.nodes:
        check_reads(Logs(t, node))
    c.cli("verify").ok()


def test_offsets_are_exact_in_the_archive_and_after_a_restore(t):
    c = archiving(t, where := place(t))
    logs = create(t, c)
    write(logs, 1000, 2000)
    await_status(c, "old records have moved",
                 lambda s: s["archived_bytes"] and s["local_bytes"] <= 1 << 20, 40)
    check(all(logs.info(log).archived_bytes for log in FIRST), "both logs are in the archive")
    check_records(logs.read("a", from_offset=333), offsets_of(logs, "a")[333:])  # not cached
    check_jobs(logs, "a")
    trim(logs, "b", 1000)
    write(logs, 20)
    check_reads(logs)
    await_backup(c)
    c.stop()
    c = restored(t, where, "restored")
    logs = Logs(t, c.leader())
    write(logs, 20)
    check_reads(logs)
    c.cli("verify").ok()


def test_a_member_that_lags_rejects_no_offset_that_exists(t):
    c = t.cluster(3, calm=True)
    logs, node = create(t, c), c.others(c.leader())[0]
    lagging = Logs(t, node)
    for local in (True, False, True):
        lagging.read("b", from_end=True)
        with paused([node]):
            write(logs, 50, 2000)
            last = offsets_of(logs, "b")[-1]
            call = lagging.open("Read", log="b", from_offset=last, local=local, follow=True)
        try:
            check_records(next(m for m in call if m.records).records, [last])
        except grpc.RpcError as e:  # a local read is not forwarded
            sound(local and e.code().name == "UNAVAILABLE", f"the read has failed: {e.details()}")
        call.cancel()
        wait(lambda n=last: n in [r.offset for r in lagging.read("b", local=True)], 20, "its store")
    with paused(c.others(node)):
        check_records(lagging.read("b", from_offset=last, local=True), [last])
        fails(lambda: lagging.read("b", from_offset=last + 2, local=True), "UNAVAILABLE")


def test_a_forwarded_read_continues_after_its_last_record(t):
    c = t.cluster(3, start=False, http=True)
    systems = {node: FaultySystem.of(node) for node in c.nodes}
    c.start().ready()
    logs, leader = create(t, c), c.leader()
    node = c.others(leader)[0]
    with systems[node].having("sync"):
        write(logs, 10)
        wait(lambda: c.member(node.id)["problem"], 10, "the member has stalled")
        call = Logs(t, node).open("Read", log="a", from_offset=3, follow=True)
        got = list(next(call).records)
    wait(lambda: metric(leader, "reads_open") == 0, 30, "the stream has returned")
    write(logs, 10)
    offsets = offsets_of(logs, "a")[3:]
    while len(got) < len(offsets):
        got += next(call).records
    check_records(got, offsets)


def test_replies_with_the_most_extras_fit_into_a_grpc_message(t):
    logs = create(t, t.cluster(1))
    cases = {"large": (47, {"headers": [{"name": "n" * 1024, "value": b"v" * 64506}]}),
             "many": (510, {"headers": [{"null_value": True}] * 1024}),
             "split": (65535, {"event_time_ms": -1, "value": b"v" * 32, "empty_key": True})}
    for log, (n, fields) in cases.items():
        logs.create(log)
        sent = logs.pb.WriteRecord(**fields)
        for _ in range(2):
            logs("Append", log=log, records=[sent] * n)
        replies = list(logs.open("Read", log=log, from_offset=1))
        sound(all(m.extras for m in replies if m.records), "each reply has the flag")
        equal([r.offset for m in replies for r in m.records], list(range(1, 2 * n)), "the offsets")
        work = Jobs(logs, log, first_seq=1).create().work(256, 20000)
        sound(all(m.ByteSize() <= 4 << 20 for m in replies), "the limit of a reply")
        sound(work.ByteSize() < 5 << 18, "headers count for the size of jobs")
        for got in (replies[1].records[-1], work.jobs[-1].record):
            sound(all(getattr(got, name) == getattr(sent, name) for name in fields), "the extras")
