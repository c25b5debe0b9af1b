"""Describes offsets, headers, event times and batches over several logs in each client library.
See test_conformance.py."""

from collections.abc import Callable

from bulk_calls import DEFAULT, flushed, keys, logged
from client_driver import Driver, for_each_language
from faulty_proxy import FaultyProxy
from harness import Test, check, equal, paused, wait
from jobs import Jobs
from named_logs import Logs
from record_options import (FIRST_USES, HOUR_MS, WAIT_MS, Extras, appended, extras_of, item,
                            numbered, offsets, put, read, refused, two_logs)

Connect = Callable[..., Driver]
MIB = 1 << 20
HEADERS = ((b"id", b"1"), (b"", b""), ("\ufeffü\0😀".encode(), bytes(range(256))), (b"null", None),
           (b"__proto__", b"p"), (b"id", b"2"))


@for_each_language
def extras_parts_and_timers_reach_readers_and_workers(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    client = two_logs(connect(c.endpoints))
    seq = appended(client, put(b"a", b"1", HEADERS, time=-1, ttl=HOUR_MS), put(b"b", log="blue"),
                   item("delete", b"c", time=0), put(b"never", delay=2 * HOUR_MS))
    first = Extras(0, HEADERS, -1, HOUR_MS)
    equal([(*row[:5], extras_of(row[5:])) for row in read(client)],
          [(seq, "put", b"a", b"1", 0, first),
           (seq + 1, "delete", b"c", b"", 1, Extras(1, time=0))], "the records")
    equal(logged(c, "blue", b"b"), [(seq + 3, b"b")], "the other log")
    equal([(row[0], row[2], row[5]) for row in client.rows("timers")],
          [(seq, "expiry", b"a"), (seq + 5, "records", b"never")], "the timers")
    equal([client.value("cancel-timer", seq + 5) for _ in range(2)], [(1,), (0,)], "cancellations")

    Jobs(Logs(t, c[1]), "red").create()
    client.call("worker", "w")
    equal([extras_of(row[4:]) for row in client.rows("take", 1, WAIT_MS)], [first], "the job")
    client.call("done", put(b"soon", log="red", delay=1, ttl=1))
    client.call("open", offset=2, follow=1)
    equal([(*row[1:3], extras_of(row[5:])) for row in client.rows("next", 2)],
          [("put", b"soon", Extras(2, ttl=1)), ("delete", b"soon", Extras(3))], "its result")
    client.close()


# ---- Headers and times


@for_each_language
def a_record_has_only_its_own_extras(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    client = two_logs(connect(c.endpoints))
    shapes: list[dict] = [{"headers": HEADERS}, {}, {"time": 2**53 - 1}, {"ttl": HOUR_MS + 1}, {},
                          {"time": 1 - 2**53, "headers": ((b"", None),)}, {"time": 0}]
    items = [*(put(**shape) for shape in shapes), item("delete", b"k", headers=HEADERS),
             put(b"", b"", HEADERS)]
    appended(client, *items)
    for one in items:
        client.call("submit", one)
    client.results()
    client.call("producer")
    client.call("send", *items)
    client.call("flush")
    wanted = [Extras(i, **shape) for i, shape in enumerate([*shapes, shapes[0], shapes[0]] * 3)]
    equal([extras_of(row[5:]) for row in read(client)], wanted, "single records")
    client.call("open")
    equal([extras_of(row[5:]) for rows in iter(lambda: client.rows("next-batch", 8), [])
           for row in rows], wanted, "lists of records")
    Jobs(Logs(t, c[1]), "red").create()
    client.call("worker", "w")
    got: list[Extras] = []
    while len(got) < len(wanted):
        got += [extras_of(row[4:]) for row in client.rows("take", 8, WAIT_MS)]
        client.call("finish")
    equal(got, wanted, "jobs")

    client.call("open")
    names = (b"id", b"", b"null", b"ID", b"__proto__", b"toString")
    for values in ([b"2", b"", "-", "-", b"p", "-"], ["-"] * len(names)):
        client.call("next", 1)
        equal([client.value("header", name)[0] for name in names], values, "headers by name")


@for_each_language
def a_header_beyond_a_limit_is_never_sent(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    client = two_logs(connect(c.endpoints))
    client.call("producer")
    name = "ü".encode() * 512
    with paused(c.nodes):
        for limit, headers in (("1024", [(b"", None)] * 1025), ("1024", [(name + b"n", b"")]),
                               ("65536", [(b"a", bytes(32761)), (b"b", bytes(32762))])):
            text = refused(client, "INVALID_ARGUMENT", "headers", put(), put(headers=headers))
            check(limit in text.replace(",", "") or "KiB" in text, f"no limit in: {text}")
            equal(client.status("send", put(headers=headers)), "INVALID_ARGUMENT", "the producer")
    largest = [((b"", None),) * 1024, ((name, b""),), ((b"a", bytes(32761)),) * 2]
    appended(client, *(put(headers=headers) for headers in largest))
    client.call("send", put(b"k" * 65536, bytes(MIB), largest[2]))
    client.call("flush")
    equal([extras_of(row[5:]).headers for row in read(client)], [*largest, largest[2]], "headers")


@for_each_language
def a_batch_counts_its_extras(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    client = two_logs(connect(c.endpoints))
    large, long_name = put(b"n", b"", [(b"h", bytes(65000))]), "n" * 120
    appended(client, *[large] * 47)
    client.call("create-log", long_name)
    with paused(c.nodes):
        refused(client, "INVALID_ARGUMENT", "over 3 MiB of headers", *[large] * 49)
        refused(client, "INVALID_ARGUMENT", "over 4 MiB with the names of logs", put(),
                *[put(b"", bytes(MIB - 99_000))] * 3, *[put(b"", b"", log=long_name)] * 12_000)
        client.call("producer", batch_bytes=3 * MIB)
        client.call("send", large, count=120)
    flushed(client, keys(b"n", 120))
    equal(client.rows("logs", "red")[0][7], 47 + 120, "records")


@for_each_language
def a_default_log_has_none_of_these(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    client = two_logs(connect(c.endpoints))
    client.call("use", DEFAULT)
    client.call("producer")
    with paused(c.nodes):
        for what, items in {
                **FIRST_USES, "a named condition": [put(), item("if", b"k", 0, log="red")],
                "a condition without a log": [put(log="red"), item("if", b"k", 0)]}.items():
            refused(client, "INVALID_ARGUMENT", what, *items)
        equal(client.status("send", put(time=1)), "INVALID_ARGUMENT", "the producer")
    for command in (("timers",), ("cancel-timer", 1)):
        equal(client.status(*command), "INVALID_ARGUMENT", command[0])
    equal(read_status(client, "offset=0"), "INVALID_ARGUMENT", "an offset")
    equal([extras_of(row[5:]) for row in read(client)], [Extras()], "the record of the start")
    seq = appended(client, put(log="red"), put(log="blue"), item("if", b"k", 0, log="blue"))
    equal([logged(c, log, b"k") for log in ("red", "blue", DEFAULT)],
          [[(seq, b"k")], [(seq + 2, b"k")], []], "a batch that names all its logs")


# ---- Offsets


def read_status(client: Driver, *options: str) -> str:
    status = client.status("open", *options)
    return str(client.status("next", 1) if status == "OK" else status)


@for_each_language
def a_read_begins_at_any_offset(t: Test, connect: Connect) -> None:
    client = two_logs(connect(t.cluster(1).endpoints))
    equal(read(client, offset=0), [], "an empty log")
    names, seqs = keys(b"n", 12), []
    for part in (names[:4], names[4:5], names[5:]):
        seqs.append(appended(client, *map(put, part)))
        appended(client, put(log="blue"))
        refused(client, "ABORTED", "a failed condition", put(), ("if", b"n0", 0))
    wanted = numbered(names)
    for offset in range(13):
        equal(offsets(read(client, offset=offset)), wanted[offset:], f"from offset {offset}")
    equal(offsets(read(client, offset=1, prefix=b"n1", count=2)), [wanted[1], wanted[10]],
          "with a prefix and a count")
    equal(offsets(read(client, at=client.value("position", "text=1")[0])), wanted[11:], "the rest")
    for other in (f"from={seqs[0]}", "since=1", "end=1"):
        equal(read_status(client, "offset=0", other), "INVALID_ARGUMENT", f"an offset and {other}")
    client.call("truncate", seqs[1] - 1)
    wait(lambda: client.rows("logs", "red")[0][7] == 8, 20, "the truncation")
    equal([offsets(read(client, offset=n)) for n in (None, 4)], [wanted[4:]] * 2, "after it")
    for offset in (0, 3, 13):
        equal(read_status(client, f"offset={offset}"), "OUT_OF_RANGE", f"offset {offset}")


@for_each_language
def a_reader_from_an_offset_outlasts_restarts(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    client, names = two_logs(connect(c.endpoints)), keys(b"n", 9)
    appended(client, *map(put, names[:3]))
    client.call("open", offset=3, follow=1)
    got = client.rows("poll", 200)
    for part, n in ((names[3:6], 2), (names[6:], 4)):
        c[1].kill()
        c[1].start()
        appended(client, *map(put, part))
        got += client.rows("next", n)
    equal(offsets(got), numbered(names)[3:], "the records")


# ---- Several logs


@for_each_language
def a_batch_over_several_logs_fails_as_a_whole(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    client = two_logs(connect(c.endpoints))
    client.call("create-log", "events", no_kv=1)
    lock = appended(client, put(b"lock", log="blue"))
    batch = [put(), put(log="blue"), put(delay=HOUR_MS), ("if", b"lock", 0)]
    for key in (b"lock", b""):
        equal(client.append(*batch, item("if", key, 0, log="blue")),
              ("ABORTED", "not-applied", lock), f"a condition on {key!r} of the other log")
    for status, cause, bad in (("NOT_FOUND", "no-log", put(log="absent")),
                               ("NOT_FOUND", "no-log", item("if", b"k", 0, log="absent")),
                               ("FAILED_PRECONDITION", "no-kv", item("if", b"k", 0, log="events")),
                               ("FAILED_PRECONDITION", "no-kv", put(log="events", ttl=1)),
                               ("INVALID_ARGUMENT", "-", put(log="n" * 300))):
        text = refused(client, status, bad, *batch, bad)
        equal(client.value("cause"), (cause,), f"the cause for {bad}")
        check(cause != "no-log" or "absent" in text or "red" not in text, f"a wrong log: {text}")
    equal(client.rows("timers"), [], "timers of failed batches")
    seq = appended(client, *batch, item("if", b"lock", lock, log="blue"))
    equal([logged(c, log, b"k") for log in ("red", "blue")], [[(seq, b"k")], [(seq + 2, b"k")]],
          "the logs")

    parts = [put(), put(log="red"), *(put(delay=HOUR_MS + i) for i in range(63))]
    appended(client, *parts * 2)
    text = refused(client, "INVALID_ARGUMENT", "65 parts", *parts, put(log="blue"))
    check("64" in text, f"no limit in: {text}")
    equal(client.value("log-timers", "red")[0], 1 + 63, "timers")


@for_each_language
def a_job_has_results_in_several_logs_or_none(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    proxy = FaultyProxy(c[1])
    client = two_logs(connect(proxy.address, fixed=1))
    client.call("create-log", "green")
    jobs = Jobs(Logs(t, c[1]), "red").create(lease_ms=HOUR_MS)
    results = [put(headers=HEADERS, log="blue"), put(log="green"), put(log="red", delay=HOUR_MS)]
    client.call("worker", "w")
    for status in ("ABORTED", "OK"):
        seq = appended(client, put(time=1))
        client.call("take", 1, WAIT_MS)
        if status == "ABORTED":
            jobs("SkipJob", seq=seq)
        proxy.plan({"method": "AppendStream", "after": 1, "grpc": 14})
        equal(client.status("done", *results), status, "the end of the job")
        equal(proxy.plan(), 0, "replies that were not lost")
    equal((jobs.counts(), len(client.rows("timers"))), ((0, 0, 0), 1), "jobs and timers")
    for log, wanted in (("blue", Extras(0, HEADERS)), ("green", Extras(0))):
        client.call("use", log)
        equal([extras_of(row[5:]) for row in read(client)], [wanted], f"the results in {log}")


@for_each_language
def a_killed_leader_divides_and_repeats_no_batch(t: Test, connect: Connect) -> None:
    c = t.cluster(3)
    client, names = two_logs(connect(c.endpoints)), keys(b"n", 90)

    def submit(part: list[bytes]) -> None:
        for name in part:
            client.call("submit", put(name, headers=HEADERS), put(name, log="blue"),
                        put(name, delay=HOUR_MS), item("if", name, 0, log="blue"))

    submit(names[:30])
    results, leader = client.results(), c.leader()
    with paused(c.others(leader)):
        submit(names[30:60])
        leader.kill()
    submit(names[60:])
    results += client.results()
    equal([result for result in results if len(result) > 2], [], "failed appends")
    equal([row[0] for row in client.rows("timers")], [seq + 4 for seq, _ in results], "the timers")
    for log, distance in (("red", 0), ("blue", 2)):
        client.call("use", log)
        rows = read(client)
        equal(offsets(rows), numbered(names), f"the records of {log}")
        equal([row[0] - distance for row in rows], [seq for seq, _ in results], "their seqs")
