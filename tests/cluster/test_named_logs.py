"""Named logs, through grpcio."""

import time

from faulty_system import FaultySystem
from harness import SLOW, Loss, check, checkpoint_of, equal, sound, wait
from named_logs import SMALL_WAL, Logs
from stock_grpc import fails, grpc, trailers_of

T = 20 * SLOW


def alone(t, extra=()):
    c = t.cluster(1, extra=extra)
    return c, Logs(t, c[1])


def test_logs_have_their_own_records_keys_and_conditions(t):
    c = t.cluster(3, calm=True)
    logs = Logs(t, c.others(c.leader())[0])
    fails(lambda: logs.put("a", b"k"), "NOT_FOUND", "there is no log")
    ids = [logs.create(name).id for name in "ab"]
    seqs = {name: logs.put(name, b"k", name.encode()) for name in ("a", "", "b")}
    for name, seq in seqs.items():
        equal(logs("Get", log=name, key=b"k").seq, seq, f"the key in {name!r}")
        equal([(p.key, p.seq) for m in logs.open("Scan", log=name) for p in m.pairs],
              [(b"k", seq)], f"the scan of {name!r}")
        equal(logs.seqs(name, key_prefix=b"k"), [seq], f"the records of {name!r}")
    for key in (b"k", b""):
        for name in seqs:
            other = logs.pb.Condition(key=key, seq=seqs["b" if name != "b" else "a"])
            error = fails(lambda n=name, o=other: logs.put(n, b"k", conditions=[o]), "ABORTED")
            equal(int(trailers_of(error)["replog-actual-seq"]), seqs[name], "the actual seq")
            seqs[name] = logs.put(name, b"k",
                                  conditions=[logs.pb.Condition(key=key, seq=seqs[name])])
    equal([(i.name, i.id, i.records, i.last_seq) for i in logs("ListLogs").logs],
          [("a", ids[0], 3, seqs["a"]), ("b", ids[1], 3, seqs["b"])], "the list")
    markers = {r.op for r in logs.read("", markers=True, from_seq=ids[0])}
    equal(markers, {logs.pb.PUT, logs.pb.REJECTED}, "the records in the default log")
    equal(len([r for r in logs.read("", markers=True) if r.op == logs.pb.REJECTED]), 2, "REJECTED")
    c.cli("verify").ok()


def test_a_reader_with_markers_that_pauses_at_a_gap_misses_nothing(t):
    c, logs = alone(t)
    logs.create("a")
    seqs = []
    for _ in range(60):
        seqs.append(logs.put("", b"", bytes(100_000)))
        logs.put("a", b"")
    small_window = grpc.insecure_channel(c[1].address, options=[("grpc.http2.bdp_probe", 0)])
    replies = Logs(t, channel=small_window).open("Read", log="", from_seq=seqs[0], markers=True)
    records = list(next(replies).records)
    time.sleep(7)  # a member frees the buffers of a reader that has been idle for 5 s
    records += [r for reply in replies for r in reply.records]
    equal([r.seq for r in records if r.op == logs.pb.PUT], seqs, "the records")


def test_a_read_without_a_position_begins_again_until_its_first_reply(t):
    """The prefix delays that reply, so that truncations overtake the reads."""
    c, logs = alone(t, ["--segment-bytes", "1M"])
    logs.create("a")
    for log in ("", "a"):
        seqs = logs.fill(log, 300, size=100_000)
        wanted = [logs.put(log, b"wanted")]
        checkpoint_of(c, wanted[0])
        for upto in seqs[99::100]:
            calls = [logs.open("Read", log=log, key_prefix=b"wanted") for _ in range(60)]
            logs("Truncate", log=log, upto=upto + 1)
            for call in calls:
                equal([r.seq for reply in call for r in reply.records], wanted, "the records")


def test_a_new_log_has_nothing_of_a_deleted_one(t):
    _, logs = alone(t)
    old = logs.create("a")
    session = logs.stub.OpenSession(logs.pb.OpenSessionRequest(), timeout=T).session
    seq = logs.put("a", b"k", session=session, sequence=1)
    logs("CreateConsumer", log="a", consumer=logs.pb.Consumer(name="c", hold=True))
    follower = logs.open("Read", log="a", follow=True)
    first = next(follower)
    equal(([r.seq for r in first.records], first.log_id), ([seq], old.id), "the followed read")
    fails(lambda: logs("DeleteLog", log="a"), "FAILED_PRECONDITION", "consumer c", "force")
    logs("DeleteLog", log="a", id=old.id, force=True)
    fails(lambda: list(follower), "NOT_FOUND", "there is no log a")
    late = logs.stub.batch([(b"k", b"late")], log="a", session=session, sequence=2)
    equal([(r.no_log, r.first_seq) for r in logs.stream("AppendStream", late)], [(True, 0)], "late")

    check(logs.create("a").id > old.id, "the id is new")
    equal(logs.put("a", b"k", session=session, sequence=1), seq, "the retry of an append")
    fails(lambda: logs.stream("Append", late), "NOT_FOUND", "there is no log")
    fails(lambda: logs.put("", b"k", session=session, sequence=1), "ALREADY_EXISTS")
    fails(lambda: logs("DeleteLog", log="a", id=old.id), "NOT_FOUND")
    fails(lambda: logs("Get", log="a", key=b"k"), "NOT_FOUND", "the key")
    fails(lambda: logs.read("a", from_seq=seq + 1), "OUT_OF_RANGE", "before the creation")
    fails(lambda: logs.read("a", since_us=1, log_id=old.id), "NOT_FOUND", "there is no log")
    equal(list(logs("ListConsumers", log="a").consumers), [], "the consumers")
    absent = [logs.pb.Condition(key=key, seq=0) for key in (b"k", b"")]
    equal([logs.put("a", b"k", conditions=absent)], logs.seqs("a", from_seq=1), "the records")


def test_bad_requests_change_nothing(t):
    c = t.cluster(3, calm=True)
    leader = c.leader()
    Logs(t, leader).create("a", no_kv=True)
    for logs in (Logs(t, leader), Logs(t, c.others(leader)[0])):
        good = logs.stub.batch([(b"k", b"v")], log="a").SerializeToString()
        before = len(logs.read("a")), len(logs.read(""))
        for bad, words in ((good + b"\x7a\x01a", "two logs"),
                           (good + b"\x68\x01", "unknown field 13"),
                           (good + b"\x32\x02\x70\x01", "WriteRecord has the unknown field 14"),
                           (good[:-1] + b" ", "invalid name"),
                           (good[:-3] + b"\x78\x01", "invalid name")):
            fails(lambda b=bad: logs.stream("Append", b), "INVALID_ARGUMENT", words)
            call = logs.stream("AppendStream", good, bad)
            check(next(call).first_seq, "the request before the bad one is answered")
            fails(lambda c=call: c, "INVALID_ARGUMENT", words)
        equal((len(logs.read("a")), len(logs.read(""))), (before[0] + 5, before[1]), "the records")
        fails(lambda: logs.stub.Append(logs.pb.AppendRequest.FromString(good)), "INVALID_ARGUMENT",
              "field 15")
        fails(lambda: logs.create(""), "INVALID_ARGUMENT", "name")
        fails(lambda: logs.create("x" * 129), "INVALID_ARGUMENT", "128")
        fails(lambda: logs.create("a"), "ALREADY_EXISTS", "other settings")
        check(not logs("CreateLog", log="a", no_kv=True).created, "the same settings")
        for name, fields in (("Get", {"key": b"k"}), ("Scan", {}), ("Read", {}), ("SetLog", {}),
                             ("DeleteLog", {}), ("Truncate", {"upto": 1}), ("ListConsumers", {}),
                             ("CreateConsumer", {"consumer": {"name": "c"}}),
                             ("CommitPosition", {"name": "c", "next_seq": 1}),
                             ("DeleteConsumer", {"name": "c"})):
            fails(lambda n=name, f=fields: logs.open(n, log="b", **f), "NOT_FOUND",
                  "there is no log")
        fails(lambda: logs("Get", log="a", key=b"k"), "FAILED_PRECONDITION", "no_kv")
        fails(lambda: logs.open("Scan", log="a"), "FAILED_PRECONDITION", "no_kv")
        fails(lambda: logs.put("a", b"k", conditions=[{"key": b"k"}]), "FAILED_PRECONDITION",
              "no_kv")
        logs.put("a", b"k", conditions=[{"seq": logs.info("a").last_seq}])


def test_the_list_has_pages(t):
    _, logs = alone(t)
    for name in ("a", "a/1", "a/2", "a/3", "b"):
        logs.create(name)

    def page(**fields):
        reply = logs("ListLogs", **fields)
        return [i.name for i in reply.logs], reply.more

    equal(page(prefix="a/", limit=2), (["a/1", "a/2"], True), "the first page")
    equal(page(prefix="a/", limit=1, after="a/2"), (["a/3"], False), "the last page")
    equal(page(after="a/25"), (["a/3", "b"], False), "after a name that no log has")


def test_lists_that_wait_for_the_disk_are_bounded_and_delay_no_get(t):
    c = t.cluster(1, extra=["--stall-ms", "1m", "--scrub", "off"], start=False)
    system = FaultySystem.of(c[1])
    c.start().ready()
    logs = Logs(t, c[1])
    for first in range(0, 1000, 100):
        for call in [logs.open("CreateLog", log=str(i)) for i in range(first, first + 100)]:
            list(call)
    logs("CreateConsumer", log="0", consumer={"name": "c"})
    logs.fill("0", 100)
    c.cli("checkpoint").ok()  # the lag has to be counted in a file
    seq = logs.put("1", b"k")
    equal(logs("Get", log="1", key=b"k").seq, seq, "a key in memory")
    list_logs = logs.channel.unary_unary("/replog.v1.Logs/ListLogs")
    with system.having("read"):
        calls = [list_logs.future(b"", timeout=6 * T) for _ in range(200)]  # about 100 MiB
        refused = wait(lambda: [call for call in calls if call.done()], T, "a list is refused")
        fails(refused[0].result, "RESOURCE_EXHAUSTED", "too many reads")
        equal(logs("Get", log="1", key=b"k").seq, seq, "a get meanwhile")
    check(sum(not call.exception() for call in calls) > 50, "the admitted lists are answered")
    equal(len(logs("ListLogs").logs), 1000, "the next list")


def test_truncation_waits_for_consumers_and_members(t):
    c = t.cluster(3, calm=True)
    leader = c.leader()
    logs = Logs(t, leader)
    for name in "ab":
        logs.create(name)
    logs.put("a", b"k")
    a, b = logs.fill("a", 30), logs.fill("b", 30)
    logs("CreateConsumer", log="a", consumer={"name": "c", "hold": True, "next_seq": a[13]})
    equal([x.lag for x in logs("ListConsumers", log="a").consumers], [17], "the lag")
    equal(logs.info("a").lag, 17, "the lag of the log")
    reply = logs("Truncate", log="a", upto=b[-1])
    equal((reply.first_seq, [h.consumer for h in reply.held_by]), (a[10], ["c"]), "the reply")
    equal((logs.seqs("a"), logs.seqs("b")), (a[10:], b), "the records")
    equal(logs.seqs("a", from_seq=a[9] + 1), a[10:], "a position after the last dropped record")
    fails(lambda: logs.read("a", from_seq=a[9]), "OUT_OF_RANGE", str(a[10]))
    equal(logs("Get", log="a", key=b"k").value, b"v", "the key of a dropped record")

    absent = c.others(leader)[0]
    absent.kill()
    late = logs.fill("a", 10)
    logs("DeleteConsumer", log="a", name="c")
    logs("SetLog", log="a", retain_ms=1)
    wait(lambda: logs.seqs("a") == late, T, "only what the absent member has is dropped",
         error=Loss)
    wait(lambda: [h.id for h in logs.status().held_by] == [absent.id], T, "the status names it")
    equal(logs.seqs("a"), late, "the records")
    absent.start()
    wait(lambda: not logs.seqs("a"), T, "the rest is dropped")


def test_each_log_has_its_own_retention(t):
    _, logs = alone(t)
    for name, settings in (("kept", {}), ("old", {"retain_ms": 1000}),
                           ("big", {"retain_bytes": 25000})):
        logs.create(name, **settings)
    logs("CreateConsumer", log="big",
         consumer={"name": "stuck", "hold": True, "hold_limit_bytes": 30000})
    seqs = {name: logs.fill(name, 100) for name in ("kept", "old", "big")}
    wait(lambda: logs.seqs("big") == seqs["big"][70:], T, "three batches are left", error=Loss)
    wait(lambda: not logs.seqs("old"), T, "the old records are gone")
    equal(logs.seqs("kept"), seqs["kept"], "the log without retention")
    equal([x.lost for x in logs("ListConsumers", log="big").consumers], [True], "the consumer")
    check(logs("CreateConsumer", log="big", consumer={"name": "stuck"}).consumer.lost, "lost")
    changed = logs("SetLog", log="big", retain_ms=7).info
    equal((changed.retain_ms, changed.retain_bytes), (7, 25000), "the settings")


def test_the_hold_limit_of_a_new_consumer_applies_to_an_idle_log(t):
    """The leader has found nothing to trim before, at the same position."""
    c, logs = alone(t)
    logs.create("idle", retain_bytes=25000)
    logs("CreateConsumer", log="idle", consumer={"name": "first", "hold": True})
    logs.fill("idle", 100)
    c.cli("checkpoint").ok()
    wait(lambda: logs.info("idle").held_bytes, T, "the first consumer holds records")
    time.sleep(2.5)  # two rounds of the trimmer
    [first] = logs("ListConsumers", log="idle").consumers
    logs("CreateConsumer", log="idle", consumer={
        "name": "second", "hold": True, "hold_limit_bytes": 1000, "next_seq": first.next_seq})
    wait(lambda: [x.lost for x in logs("ListConsumers", log="idle").consumers] == [False, True], T,
         "only the second consumer is given up")


def test_a_busy_neighbour_leaves_the_default_log_alone(t):
    """The WAL is trimmed, although the default log keeps all its records."""
    c = t.cluster(3, extra=[*SMALL_WAL, "--retain-bytes", "200K"], calm=True)
    logs = Logs(t, c.leader())
    logs.create("busy", no_kv=True)
    own = logs.seqs("") + logs.fill("", 20)
    logs("CreateConsumer", consumer={"name": "idle", "next_seq": own[-1] + 1})
    for _ in range(3):
        own.append(logs.put("", b"k"))
        busy = logs.fill("busy", 400)
    times = {r.seq: r.time_us for r in logs.read("")}
    for node in c.nodes:
        wait(lambda n=node: logs.wal_first_seq(n) > own[-1], T, f"member {node.id} trims its WAL")
    c.leader().kill()
    for node in c.nodes:
        if node.alive():
            node.stop()
    c.start()
    c.leader()
    for logs in (Logs(t, node) for node in c.nodes):
        equal(logs.seqs(""), own, "the default log")
        equal(logs.seqs("", consumer="idle"), own[-3:], "what the consumer has left")
        equal(logs.seqs("", since_us=times[own[-2]]), own[-2:], "the records since a time")
        equal(logs.seqs("busy")[-400:], busy, "the named log")
    c.cli("verify").ok()
    own.append(logs.put("", b"k", conditions=[{"seq": own[-1]}]))

    reply = logs("Truncate", upto=own[-3])
    equal(logs.seqs(""), own[-2:], f"the default log after {reply}")
    equal(logs.seqs("", from_seq=own[-3] + 1), own[-2:], "a position after the dropped records")
    fails(lambda: logs.read("", from_seq=own[-3]), "OUT_OF_RANGE")
    own += logs.fill("", 400)
    wait(lambda: logs.seqs("")[0] > own[-400], T, "its own size makes it drop records")
    sound(len(logs.seqs("")) >= 150, "it keeps retain_bytes")


def test_the_largest_batch_is_carried(t):
    c, logs = alone(t, SMALL_WAL)
    name = "n" * 128
    logs.create(name)
    pairs = [(b"", bytes([k]) * ((1 << 20) - 8)) for k in range(3)]
    (first,) = logs.stream("Append", logs.stub.batch(pairs))
    for _ in range(3):
        list(logs.stream("Append", logs.stub.batch(pairs, log=name)))
    wait(lambda: logs.wal_first_seq(c[1]) > first.last_seq, T, "the WAL is trimmed")
    equal([r.value for r in logs.read("", from_seq=first.first_seq)], [v for _, v in pairs],
          "values")
    equal(len(logs.read(name)), 9, "the records of the named log")
