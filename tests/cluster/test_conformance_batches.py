"""Describes how each client library takes many records, jobs or keys in one call. See
test_conformance.py."""

import time
from collections.abc import Callable

from bulk_calls import DEFAULT, keys, use_new_log
from client_driver import TIMEOUT_S, Driver, for_each_language
from faulty_proxy import FaultyProxy
from harness import SLOW, Cluster, Test, becomes, check, equal, sound, wait
from jobs import Jobs
from named_logs import Logs

Connect = Callable[..., Driver]
MIB = 1 << 20
WAIT_MS = int(1000 * TIMEOUT_S)


def fill(client: Driver, n: int, prefix: bytes = b"n", size: int = 1) -> list[tuple]:
    """Appends one batch. Returns its records as a reader has them."""
    items = [("put", key, key.ljust(size)) for key in keys(prefix, n)]
    first = client.append(*items)[0]
    return [(first + i, *item, int(i == n - 1)) for i, item in enumerate(items)]


def read_lists(client: Driver, n_records: int, limit: int) -> list[tuple]:
    records: list[tuple] = []
    while len(records) < n_records:
        rows = client.rows("next-batch", limit)
        sound(0 < len(rows) <= limit, f"a list of {len(rows)} records after {len(records)}")
        records += rows
    return records


def queue(t: Test, c: Cluster, client: Driver, n: int, **settings: int) -> tuple[Jobs, list[int]]:
    """Opens a worker for n new jobs. Returns their consumer and their seqs."""
    seqs = [record[0] for record in fill(use_new_log(client, "jobs"), n)]
    jobs = Jobs(Logs(t, c.leader()), "jobs").create(**settings)
    client.call("worker", "w")
    return jobs, seqs


def take(client: Driver, n: int) -> list[tuple[int, int]]:
    """Returns the seq and the attempt of each job."""
    return [(row[0], row[3]) for row in client.rows("take", n, WAIT_MS)]


def attempts(seqs: list[int], attempt: int = 1) -> list[tuple[int, int]]:
    return [(seq, attempt) for seq in seqs]


@for_each_language
def records_jobs_and_keys_come_in_lists(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    client = use_new_log(connect(c.endpoints), "red")
    records = fill(client, 20)
    client.call("create-consumer", "mailer", 0)
    client.call("open", consumer="mailer")
    equal(client.rows("next-batch", 7), records[:7], "the first list")
    equal(client.value("position")[1], records[7][0], "the position")
    client.call("commit", wait=1)
    client.call("open", consumer="mailer")
    equal([client.rows(*command) for command in (("next", 1), *[("next-batch", 99)] * 2)],
          [records[7:8], records[8:], []], "the records after the commit")

    jobs = Jobs(Logs(t, c[1]), "red").create()
    wait(lambda: jobs.info().jobs.oldest_ms, 20, "the leader's read of only the oldest job")
    client.call("worker", "w")
    for part in (records[:16], records[16:]):
        equal(client.rows("take", 16, WAIT_MS), [(r[0], r[2], r[3], 1) for r in part], "jobs")
        client.call("finish")
    equal((jobs.counts(), client.rows("take", 16, 20)), ((0, 0, 0), []), "unfinished jobs")

    seq, last_seq = client.append(("put", b"\0\xff", b""), ("delete", b"n1"))
    rows, (as_of_seq,) = client.call("get-many", b"n9", b"n1", b"\0\xff", b"never", b"n9")
    n9 = ("value", b"n9", records[9][0])
    equal(rows, [n9, ("absent",), ("value", b"", seq), ("absent",), n9], "the values")
    sound(as_of_seq >= last_seq, f"values as of {as_of_seq}, after an append at {last_seq}")
    client.close()


# ---- Records


@for_each_language
def a_read_continues_at_the_position_of_any_list(t: Test, connect: Connect) -> None:
    client = connect(t.cluster(1).endpoints)
    client.call("create-log", "red")
    for log in (DEFAULT, "red"):
        client.call("use", log)
        records = []
        for n, size in ((1, 1), (300, 1), (40, 30_000), (2, 1), (300, 1)):
            records += fill(client, n, size=size)
            fill(client, 3, b"other")
        client.call("open", prefix=b"n")
        got = []
        for limit in (1, 300, 7, 100, 1, 50):
            got += read_lists(client, 1, limit)
            client.call("open", prefix=b"n", at=client.value("position", "text=1")[0])
        equal(got + read_lists(client, len(records) - len(got), 1000), records, f"records of {log}")
        equal(client.rows("next-batch", 1000), [], "the end")
        client.call("open", prefix=b"n", count=10)
        equal((read_lists(client, 10, 8), client.rows("next-batch", 8)), (records[:10], []),
              "a read with a count")


@for_each_language
def a_follower_gets_short_lists_through_a_restart(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    client = use_new_log(connect(c.endpoints), "red")
    client.call("open", follow=1)
    equal(fill(client, 3), read_lists(client, 3, 1000), "the first records")
    records = fill(client, 100)
    got = read_lists(client, 1, 10)
    c[1].kill()
    c[1].start()
    records += fill(client, 100)
    equal(got + read_lists(client, 200 - len(got), 64), records, "the records")
    client.call("delete-log", "red")
    check(client.status("next-batch", 9) in ("NOT_FOUND", "FAILED_PRECONDITION"), "the deletion")


@for_each_language
def a_poll_batch_without_records_loses_none(t: Test, connect: Connect) -> None:
    client = use_new_log(connect(t.cluster(1).endpoints), "red")
    client.call("open", follow=1)
    for wait_ms in (0, 50):
        equal(client.rows("poll-batch", 4, wait_ms), [], "a list without new records")
        records = fill(client, 10)
        while records:
            rows = client.rows("poll-batch", 4, WAIT_MS)
            sound(0 < len(rows) <= 4, f"a list of {len(rows)} records")
            equal(rows, records[:len(rows)], "the list")
            if records := records[len(rows):]:
                equal(client.value("position")[1], records[0][0], "the position")


# ---- Jobs


@for_each_language
def a_batch_of_jobs_takes_one_call(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    proxy = FaultyProxy(c[1])
    client = connect(proxy.address, fixed=1)
    jobs, seqs = queue(t, c, client, 3 * 256, lease_ms=3_600_000)
    for n in (0, 257):
        equal(client.status("take", n, 10), "INVALID_ARGUMENT", f"a batch of {n}")
    got, n_batches = [], 0
    while len(got) < len(seqs):
        got += take(client, 256)
        client.call("finish")
        n_batches += 1
    equal((got, jobs.counts()), (attempts(seqs), (0, 0, 0)), "the jobs")
    n_calls = proxy.forwarded("Work")
    check(n_batches < 10 and n_calls <= n_batches + 2, f"{n_batches} batches in {n_calls} calls")


@for_each_language
def a_released_or_unused_job_of_a_batch_returns(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    client = connect(c.endpoints)
    jobs, seqs = queue(t, c, client, 24, lease_ms=3_600_000)
    equal(take(client, 8), attempts(seqs[:8]), "the first batch")
    client.call("finish")
    client.call("worker", "w")
    equal(take(client, 8), attempts(seqs[8:16]), "the jobs that were leased ahead")
    client.call("finish", release="0,5")
    got: list[tuple[int, int]] = []
    while len(got) < 10:
        batch = take(client, 3)
        sound(0 < len(batch) <= 3, f"a smaller batch has {batch}")
        got += batch
        client.call("finish")
    equal(sorted(got), attempts([seqs[8], seqs[13]], 2) + attempts(seqs[16:]), "the other jobs")
    equal(jobs.counts(), (0, 0, 0), "unfinished jobs")


@for_each_language
def a_lost_lease_spares_the_rest_of_its_batch(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    client = connect(c.endpoints)
    jobs, seqs = queue(t, c, client, 12)
    equal(take(client, 8), attempts(seqs[:8]), "the first batch")
    for seq in seqs[2:4]:
        jobs("SkipJob", seq=seq)
    client.send("finish")
    lost, last = client.receive()
    equal((lost, last[:2], client.value("cause")),
          ([("lost", seq) for seq in seqs[2:4]], ("error", "ABORTED"), ("lease-lost",)), "its end")
    equal(take(client, 8), attempts(seqs[8:]), "the next batch")
    client.call("finish")
    equal(jobs.counts(), (0, 0, 0), "unfinished jobs")


@for_each_language
def a_batch_keeps_its_leases_and_outlasts_a_lost_reply(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    proxy, lease_s = FaultyProxy(c[1]), 3 * SLOW
    client = connect(proxy.address, fixed=1)
    jobs, seqs = queue(t, c, client, 100, lease_ms=int(1000 * lease_s))
    take(client, 50)
    client.call("finish")
    time.sleep(0.7 * lease_s)
    equal(take(client, 50), attempts(seqs[50:]), "the jobs that were leased ahead")
    time.sleep(1.3 * lease_s)
    listed = jobs.listed()
    check(listed == [(seq, "LEASED", 1) for seq in seqs[50:]], f"the leases: {listed}")
    check(proxy.forwarded("Work") < 50, "one call renews all leases")
    proxy.plan(*[{"method": "Work", "after": 1, "grpc": 14}] * 2)
    equal(client.rows("finish"), [], "lost jobs")
    becomes(jobs.counts, (0, 0, 0), 10, "unfinished jobs")


# ---- Keys


@for_each_language
def many_keys_have_one_seq_while_batches_change_them(t: Test, connect: Connect) -> None:
    c = t.cluster(3, calm=True)
    writer = use_new_log(connect(c.endpoints, window=2), "red")
    reader = use_new_log(connect(c.others(c.leader())[0].address, fixed=1), "red")
    names, seen = keys(b"k", 50), []
    for n in range(200):
        writer.send("submit", *(("put", name, b"%d" % n) for name in names))
        if n % 4 == 3:
            seen.append(reader.call("get-many", *names))
    equal({writer.receive()[1] for _ in range(200)}, {("ok",)}, "the submissions")
    batches = writer.results()
    seen.append(reader.call("get-many", *names))
    sound(seen[-1][1][0] >= batches[-1][1], "the last get lacks an acknowledged batch")
    for rows, (as_of_seq,) in seen:
        n = sum(last_seq <= as_of_seq for _, last_seq in batches) - 1
        equal(rows, [("value", b"%d" % n, batches[n][0] + i) if n >= 0 else ("absent",)
                     for i in range(len(names))], f"the values as of {as_of_seq}")


@for_each_language
def many_keys_have_limits_and_need_their_log(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    client = use_new_log(connect(c.endpoints), "red")
    seq = client.append(("put", b"k9999", b"v"), ("put", b"large", bytes(MIB)))[0]
    equal(client.rows("get-many"), [], "no keys")
    equal(client.rows("get-many", *keys(b"k", 10_000)), [()] * 9999 + [(b"v", seq)], "most keys")
    equal(client.rows("get-many", *[b"large"] * 3), [(bytes(MIB), seq + 1)] * 3, "most bytes")
    for what, names in (("too many keys", keys(b"k", 10_001)), ("large values", [b"large"] * 4),
                        ("large keys", [b"k" * 65536] * 49), ("a long key", [b"k" * 65537])):
        equal(client.status("get-many", *names), "INVALID_ARGUMENT", what)
    client.call("create-log", "events", no_kv=1)
    for log, key in (("events", b"k"), ("absent", b"k"), ("red", b"")):
        client.call("use", log)
        equal(*((client.status(command, key), client.value("cause"))
                for command in ("get-many", "get")), f"the error for {key} in {log}")


@for_each_language
def a_stale_get_of_many_keys_needs_no_majority(t: Test, connect: Connect) -> None:
    c = t.cluster(3)
    ((seq, *_),) = fill(use_new_log(connect(c.endpoints), "red"), 1)
    node = c.others(c.leader())[0]
    wait(lambda: c.member(node.id)["applied_seq"] >= seq, 10, "the follower has the key")
    for other in c.others(node):
        other.kill()
    client, hasty = connect(node.address), connect(node.address, timeout_ms=500)
    for each in (client, hasty):
        each.call("use", "red")
    equal(client.rows("get-many", b"n0", b"n1", "stale=1"), [(b"n0", seq), ()], "the values")
    sound(hasty.status("get-many", b"n0") != "OK", "a current value without a majority")


@for_each_language
def a_reply_that_lacks_keys_is_no_answer(t: Test, connect: Connect) -> None:
    proxy = FaultyProxy(t.cluster(1)[1])
    client = use_new_log(connect(proxy.address, fixed=1), "red")
    wanted = [("value", record[3], record[0]) for record in fill(client, 2)]
    proxy.plan({"method": "GetMany", "after": 1, "grpc": 14})
    equal(client.call("get-many", b"n0", b"n1")[0], wanted, "the values after a lost reply")
    for n_values, n_seqs in ((0, 0), (1, 1), (2, 1), (1, 2), (3, 3)):
        reply = "0a0176" * n_values + f"12{n_seqs:02x}" + "05" * n_seqs + "1809"
        proxy.plan({"method": "GetMany", "grpc": 0, "reply": reply})
        client.send("get-many", b"n0", b"n1")
        rows, last = client.receive()
        equal(rows, wanted if last[0] == "ok" else [], f"after {n_values} values, {n_seqs} seqs")
