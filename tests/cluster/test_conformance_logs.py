"""Describes how each client library uses and manages named logs."""

import signal
import time
from collections.abc import Callable

from client_driver import Driver, for_each_language
from faulty_proxy import FaultyProxy
from harness import Test, check, checkpoint_of, equal, paused, sound, wait

Connect = Callable[..., Driver]
DEFAULT = "-"
NO_LOG = "there is no log"
# A library whose NOT_FOUND means a missing key, or the end of a read, uses the second one.
MISSING = ("NOT_FOUND", "FAILED_PRECONDITION")


def create(client: Driver, name: str, **settings: object) -> int:
    return client.call("create-log", name, **settings)[1][0]


def submit(client: Driver, log: str, key: bytes, *conditions: tuple, **options: str) -> None:
    client.call("use", log)
    client.call("submit", ("put", key, log.encode()), *conditions, **options)


def append(client: Driver, log: str, key: bytes, *conditions: tuple) -> tuple:
    submit(client, log, key, *conditions)
    return client.results()[0]


def records(client: Driver, log: str, **options: object) -> list[tuple[int, bytes]]:
    """Returns the seq and the key of each record. The harness has appended one without a key."""
    client.call("use", log)
    client.call("open", **options)
    return [(row[0], row[2]) for row in client.rows("next", 1000) if row[2]]


def listed(client: Driver, *prefix: str) -> dict[str, tuple]:
    """Returns ID RETAIN_MS RETAIN_BYTES NO_KV FIRST_SEQ LAST_SEQ RECORDS LAG by name."""
    return {row[0]: row[1:] for row in client.rows("logs", *prefix)}


def check_fails(client: Driver, statuses: tuple, text: str, *words: object) -> None:
    client.send(*words)
    data, last = client.receive()
    check(not data and last[0] == "error" and last[1] in statuses
          and text in " ".join(map(str, last)), f"{words}: {data}, {last}")


@for_each_language
def each_log_has_its_own_records_keys_and_consumers(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    client, logs = connect(c.endpoints), (DEFAULT, "red", "red/dark")
    for log in logs[1:]:
        create(client, log)
    first = {log: append(client, log, b"k", ("if", b"k", 0))[0] for log in logs}
    for log in logs:
        equal(append(client, log, b"k", ("if", b"k", 0)), ("ABORTED", "not-applied", first[log]),
              f"a condition in {log}")
    own = {log: (append(client, log, b"in " + log.encode(), ("if", b"", first[log]))[0],
                 b"in " + log.encode()) for log in logs}
    for log in logs:
        equal(records(client, log), [(first[log], b"k"), own[log]], f"records of {log}")
        equal(client.value("get", b"k"), (log.encode(), first[log]), f"the key in {log}")
        equal([row[0] for row in client.rows("scan", b"")], [own[log][1], b"k"], f"keys of {log}")
        client.send("get", b"absent")
        last = client.receive()[1]
        check(last[1] == "NOT_FOUND" and NO_LOG not in " ".join(map(str, last)), f"{last}")
        client.call("create-consumer", "mailer", 0)
    equal([r["seq"] for r in c.read("--prefix", "k")], [first[DEFAULT]], "for the command line")

    equal(records(client, "red", consumer="mailer", count=1), [(first["red"], b"k")], "a consumer")
    client.call("use", "red/dark")  # the reader stays with its log
    client.call("commit")
    for log in logs:
        equal(records(client, log, consumer="mailer", prefix=b"k"),
              [] if log == "red" else [(first[log], b"k")], f"the consumer of {log}")
    client.call("delete-consumer", "mailer")
    for log in logs:
        client.call("use", log)
        equal(len(client.rows("consumers")), int(log != "red/dark"), f"consumers of {log}")
    acked = []
    for ack in ("leader", "all"):
        submit(client, "red", b"ack", ack=ack)
        acked.append((client.results()[0][0], b"ack"))
    equal(records(client, "red", prefix=b"ack"), acked, "records with other levels")

    create(client, "events", no_kv=1)
    submit(client, "events", b"k")
    submit(client, "events", b"refused", ("if", b"k", 0))
    submit(client, "events", b"k")
    before, refused, after = client.rows("results")
    check(refused[:2] == ("FAILED_PRECONDITION", "not-applied") and "events" in str(refused),
          f"a condition without keys: {refused}")
    equal(records(client, "events"), [(before[0], b"k"), (after[0], b"k")], "records without keys")
    for command in ("get", "scan"):
        check_fails(client, ("FAILED_PRECONDITION",), "", command, b"k")


@for_each_language
def appends_to_several_logs_outlast_a_killed_leader(t: Test, connect: Connect) -> None:
    c = t.cluster(3)
    client, reader, logs = connect(c.endpoints), connect(c.endpoints), (DEFAULT, "red", "blue")
    for log in logs[1:]:
        create(client, log)
    reader.call("use", "red")
    reader.call("open", follow=1)

    def submit_all(numbers: range) -> None:
        for n in numbers:
            submit(client, logs[n % 3], b"n%d" % n)

    leader = c.leader()
    submit_all(range(30))
    followed = reader.rows("next", 10)
    with paused(c.others(leader)):  # they receive these appends, which nobody acknowledges
        submit_all(range(30, 60))
        leader.kill()
    submit_all(range(60, 90))
    followed += reader.rows("next", 20)
    results = client.results()
    check(all(len(result) == 2 for result in results), f"results: {results}")
    equal(results, sorted(set(results)), "the order of the results")
    appended = [(result[0], b"n%d" % n) for n, result in enumerate(results)]
    for i, log in enumerate(logs):
        equal(records(client, log, prefix=b"n"), appended[i::3], f"records of {log}")
    equal([(row[0], row[2]) for row in followed], appended[1::3], "the followed records")


@for_each_language
def a_missing_log_or_right_fails_only_its_own_calls(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    proxy, other = FaultyProxy(c[1]), connect(c.endpoints)
    appended: dict[str, list] = {DEFAULT: [], "red": []}

    def check_appends(client: Driver, logs: tuple, status: str) -> None:
        with paused(c.nodes):
            for log in logs:
                submit(client, log, b"n")
        for log, result in zip(logs, client.rows("results"), strict=True):
            if log in appended:
                equal(len(result), 2, f"an append to {log} gets {result}; length")
                appended[log].append((result[0], b"n"))
            else:
                equal(result[:2], (status, "not-applied"), f"an append to {log}")
                check(status != "NOT_FOUND" or log in str(result), f"no name in {result}")

    clients = [connect(proxy.address, fixed=1, session=session) for session in (None, "writer")]
    for present in (DEFAULT, "red"):  # before and after the first log of the cluster
        if present != DEFAULT:
            create(other, present)
        for client in clients:
            check_appends(client, (DEFAULT, "absent", present, "absent", "lost", present, DEFAULT),
                          "NOT_FOUND")
        other.call("use", "absent")
        for command in (("get", b"n"), ("scan", b""), ("consumers",), ("truncate", 1),
                        ("create-consumer", "mailer", 0), ("delete-consumer", "mailer"),
                        ("set-log", "absent", "retain_ms=1"), ("delete-log", "absent")):
            check_fails(other, MISSING, NO_LOG, *command)
        for follow in (0, 1):
            other.call("open", follow=follow)
            check_fails(other, MISSING, NO_LOG, "next", 1)
    for session in (None, "tenant"):
        proxy.plan({"method": "AppendStream", "grpc": 7, "outcome": "not-applied"})
        check_appends(connect(proxy.address, fixed=1, session=session),
                      ("foreign", "red", DEFAULT), "PERMISSION_DENIED")
    proxy.plan({"method": "DeleteLog", "grpc": 7, "outcome": "not-applied"})
    check_fails(clients[0], ("PERMISSION_DENIED",), "", "delete-log", "foreign")
    for log, wanted in appended.items():
        equal(records(other, log, prefix=b"n"), wanted, f"records of {log}")
    equal(list(listed(other)), ["red"], "the logs")
    # Appends that were refused have used their numbers.
    equal(connect(c.endpoints, session="writer").value("session")[0], 2 * 7, "the last number")


@for_each_language
def a_reader_ends_with_its_log(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    client, reader = connect(c.endpoints), connect(c.endpoints)

    def create_with_record() -> int:
        create(client, "red")
        seq = append(client, "red", b"k")[0]
        client.call("create-consumer", "mailer", 0)
        return seq

    def follow(seq: int, **options: str) -> None:
        reader.call("use", "red")
        reader.call("open", follow=1, **options)
        equal(reader.rows("next", 1)[0][0], seq, "the seq of the record")

    follow(create_with_record())
    client.call("delete-log", "red")
    check_fails(reader, MISSING, NO_LOG, "next", 1)

    follow(create_with_record(), consumer="mailer")
    saved_seq = reader.value("position")[1]
    reader.process.send_signal(signal.SIGSTOP)  # its next call finds another log with the name
    try:
        c[1].kill()
        c.start().ready()
        client.call("delete-log", "red")
        seq = create_with_record()
    finally:
        reader.process.send_signal(signal.SIGCONT)
    check_fails(reader, ("OUT_OF_RANGE", *MISSING), "", "next", 1)
    reader.status("commit")
    equal(records(client, "red", consumer="mailer"), [(seq, b"k")], "the consumer of the new log")
    client.call("open", **{"from": saved_seq})
    check_fails(client, ("OUT_OF_RANGE",), "", "next", 1)


@for_each_language
def a_reader_ends_with_its_log_before_its_first_record(t: Test, connect: Connect) -> None:
    """Such a reader asks for its time again, and not for a seq that would give the new log away."""
    c = t.cluster(1)
    client, reader = connect(c.endpoints), connect(c.endpoints, timeout_ms=1000)
    create(client, "red")
    reader.call("use", "red")
    reader.call("open", follow=1, since=time.time_ns() // 1000)
    check(reader.status("next", 1) != "OK", "there is no record yet")
    reader.process.send_signal(signal.SIGSTOP)
    try:
        c[1].kill()
        c.start().ready()
        client.call("delete-log", "red")
        create(client, "red")
        append(client, "red", b"k")
    finally:
        reader.process.send_signal(signal.SIGCONT)
    check_fails(reader, MISSING, NO_LOG, "next", 1)


@for_each_language
def truncation_concerns_one_log(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    client, logs = connect(c.endpoints), ("red", DEFAULT, "blue")
    for log in ("red", "blue"):
        create(client, log)
    old, new = ({log: append(client, log, key) for log in logs} for key in (b"n-old", b"n-new"))
    checkpoint_of(c, new["blue"][1])
    upto = old["blue"][1]
    for n, log in enumerate(logs[:2]):
        client.call("use", log)
        first_seq = wait(lambda log=log: (seq := client.value("truncate", upto)[0]) > old[log][1]
                         and seq, 10, f"truncation of {log}")
        sound(first_seq <= new[log][0], f"{log} begins at {first_seq}, after {new[log]}")
        client.call("open", **{"from": old[log][0]})
        check_fails(client, ("OUT_OF_RANGE",), "", "next", 1)
        equal(client.value("get", b"n-old")[1], old[log][0], "the key of a truncated record")
        check_fails(client, ("OUT_OF_RANGE",), "", "truncate", 1 << 40)
        equal([len(records(client, other, prefix=b"n")) for other in logs],
              [1 if i <= n else 2 for i in range(3)], f"records after the truncation of {log}")


@for_each_language
def logs_are_created_changed_listed_and_deleted(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    proxy = FaultyProxy(c[1])
    client = connect(proxy.address, fixed=1)
    day_ms, size_bytes, longest = 86400000, 1 << 40, "z" * 118 + ".-_:/@+=#9"
    equal(listed(client), {}, "a new cluster")
    for wrong in ("a!b", "grün", longest + "z"):
        for command in (("use", wrong), ("create-log", wrong), ("delete-log", wrong),
                        ("set-log", wrong, "retain_ms=1")):
            check_fails(client, ("INVALID_ARGUMENT",), "128", *command)
    proxy.plan({"method": "CreateLog", "after": 1, "grpc": 14})
    a_id = create(client, "a", retain_ms=day_ms, retain_bytes=size_bytes)
    equal(create(client, "a", retain_ms=day_ms, retain_bytes=size_bytes), a_id, "the same settings")
    check_fails(client, ("ALREADY_EXISTS",), "", "create-log", "a")
    ids = {name: create(client, name, no_kv=1) for name in (longest, "b", "ab")}
    equal([(name, *info[:4]) for name, info in listed(client).items()],
          [("a", a_id, day_ms, size_bytes, 0), *((n, ids[n], 0, 0, 1) for n in sorted(ids))],
          "the list")
    equal([list(listed(client, prefix)) for prefix in ("a", "ab", "c")], [["a", "ab"], ["ab"], []],
          "lists with a prefix")
    for settings, wanted in (({"retain_ms": 2 * day_ms}, (2 * day_ms, size_bytes)),
                             ({"retain_bytes": 0}, (2 * day_ms, 0)), ({"retain_ms": 0}, (0, 0))):
        client.call("set-log", "a", **settings)
        equal(listed(client)["a"][1:3], wanted, f"the retention after {settings}")

    seqs = [append(client, "a", b"k")[0] for _ in range(3)]
    client.call("create-consumer", "mailer", 1)
    first_seq, *counts = listed(client)["a"][4:]
    sound(a_id < first_seq <= seqs[0], f"log {a_id} begins at {first_seq}, and has {seqs}")
    equal(counts, [seqs[-1], 3, 3], "the last seq, the records and the lag")

    page = {"method": "ListLogs", "grpc": 0, "reply": "0a060a0261621001"}  # has "ab" with the id 1
    proxy.plan({**page, "reply": page["reply"] + "1001"})  # and `more`
    equal(list(listed(client)), ["ab", "b", longest], "a list of two pages")
    proxy.plan(page)
    check_fails(client, MISSING, NO_LOG, "delete-log", "ab")  # a newer log has the name
    check_fails(client, ("FAILED_PRECONDITION",), "mailer", "delete-log", "a")
    client.call("delete-log", "a", force=1)
    check_fails(client, MISSING, NO_LOG, "delete-log", "a")  # although "ab" has this prefix
    proxy.plan({"method": "DeleteLog", "after": 1, "grpc": 14})
    client.call("delete-log", "b")
    equal(proxy.plan(), 0, "unused faults")
    equal(list(listed(client)), ["ab", longest], "the remaining logs")
    sound(create(client, "a") > seqs[-1], "a new log has an old id")
    equal((records(client, "a"), client.rows("consumers"), client.status("get", b"k")),
          ([], [], "NOT_FOUND"), "a new log with an old name")


@for_each_language
def the_compression_of_a_log_is_set_and_shown(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    client = connect(c.endpoints)

    def expect(codec: str) -> None:
        equal(client.call("log-compression", "a")[1][0], codec, "the compression")
        equal(c.cli("log", "list").ok().json[0]["compression"], codec, "for the command line")

    log_id = create(client, "a", compression="zstd")
    equal([create(client, "a"), create(client, "a", compression="zstd")], [log_id] * 2, "the ids")
    check_fails(client, ("ALREADY_EXISTS",), "", "create-log", "a", "compression=none")
    for command in ("create-log", "set-log"):
        check_fails(client, ("INVALID_ARGUMENT",), "lz4, zstd", command, "a", "compression=gzip")
    check_fails(client, ("NOT_FOUND",), NO_LOG, "set-log", "b", "compression=lz4")
    client.call("set-log", "a", retain_ms=3600_000)
    expect("zstd")
    for codec in ("lz4", "uncompressed", "none"):
        client.call("set-log", "a", compression=codec)
        expect(codec)
