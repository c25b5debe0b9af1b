"""Describes the behaviour of a client library once. Each description becomes a test for each
language. tests/conformance/README.md explains the drivers."""

import itertools
import os
import random

from certificates import Certificates
from client_driver import for_each_language
from faulty_proxy import FaultyProxy
from harness import check, checkpoint_of, equal, paused, sound, wait
from operations import restored
from proxy import Proxy
from small_disks import SMALL, fill, small_disk

MIB = 1 << 20
REFUSED = ("INVALID_ARGUMENT", "not-applied", 0)
# What a proxy may answer after the member has processed a call.
PROXY_FAULTS = [*({"http": status} for status in (401, 403, 404, 413, 502, 503, 504)),
                {"http": 502, "pageBytes": 40000}, *({"grpc": code} for code in range(1, 17)),
                *({"reset": code} for code in (2, 8, 11, 12))]


def numbered(n):
    return ("put", b"n%d" % n, b"v")


def submit(client, numbers):
    for n in numbers:
        client.call("submit", numbered(n))


def logged(c):
    """Returns (seq, number) for the numbered records in the log, according to the command line."""
    return [(r["seq"], int(r["key"][1:])) for r in c.read("--prefix", "n")]


def check_once(c, results, count):
    equal(logged(c), [(result[0], n) for n, result in enumerate(results)], "the log")
    equal(len(results), count, "results")


def follow(client):
    client.call("open", prefix=b"n", follow=1)
    return client


def check_next(reader, numbers):
    equal([row[2] for row in reader.rows("next", len(numbers))], [b"n%d" % n for n in numbers],
          "keys that the reader returns")


def behind_a_proxy(t):
    c = t.cluster(1, start=False)
    proxy = Proxy(c[1])
    c.start().ready()
    return c, proxy, proxy.address


@for_each_language
def batches_keep_their_bytes_in_the_log_and_the_store(t, connect):
    client = connect(t.cluster(1).endpoints)
    key, value, large = b"k\0\xff", bytes(range(256)), random.randbytes(MIB)
    seq, last = client.append(("put", key, value), ("put", b"k", b""), ("put", b"", b"plain"),
                              ("delete", b"ka"))
    equal(last, seq + 4, "the seq of the COMMIT record")
    client.call("open", **{"from": seq})
    equal(client.rows("next", 9),
          [(seq, "put", key, value, 0), (seq + 1, "put", b"k", b"", 0),
           (seq + 2, "put", b"", b"plain", 0), (seq + 3, "delete", b"ka", b"", 1)], "records")
    equal(client.value("get", key), (value, seq), "a value")
    equal(client.value("get", b"k"), (b"", seq + 1), "an empty value")
    equal(client.status("get", b"ka"), "NOT_FOUND", "a deleted key")
    first, last = client.append(("put", b"l1", large), ("put", b"l2", large))
    equal(client.rows("scan", b"k"), [(b"k", b"", seq + 1), (key, value, seq)], "a scan")
    equal(client.rows("scan", b"l"), [(b"l1", large, first), (b"l2", large, first + 1)], "large")
    pairs, (as_of,) = client.call("scan", b"none")
    sound(not pairs and as_of >= last, f"an empty scan has a seq: {pairs}, {as_of}")
    client.close()


@for_each_language
def a_refused_append_does_not_disturb_the_window(t, connect):
    c = t.cluster(1)
    client = connect(c.endpoints)
    seq, _ = client.append(("put", b"lock", b"a"), ("if", b"lock", 0))
    refused = [[("put", b"lock", b"b"), ("if", b"lock", 0)], [("put", b"k", bytes(MIB + 1))],
               [("delete", b"")], []]
    for n, items in enumerate(refused):
        client.call("submit", *items)
        client.call("submit", numbered(n), ("if", b"lock", seq))
    results = client.results()
    equal(results[::2], [("ABORTED", "not-applied", seq)] + [REFUSED] * 3, "refusals")
    check_once(c, results[1::2], len(refused))


@for_each_language
def a_queue_that_moves_outlasts_the_default_timeout(t, connect):
    c, proxy, address = behind_a_proxy(t)
    proxy.bytes_per_s = 200_000
    client = connect(address, timeout_ms=None)
    for n in range(120):  # 12 s on this link; the timeout is 10 s
        client.call("submit", ("put", b"n%d" % n, bytes(20_000)))
    check_once(c, client.results(), 120)


@for_each_language
def a_message_beyond_the_limit_of_a_member_fails_alone(t, connect):
    c = t.cluster(1, extra=["--max-message-bytes", "64K"])
    client = connect(c.endpoints)
    results = [client.append(numbered(0))]
    items = [*map(numbered, range(1, 21)), ("put", b"k", bytes(70000)), numbered(21)]
    for item in items:  # at once: the member ends the stream before it has replied to the others
        client.send("submit", item)
    for _ in items:
        client.receive()
    results += client.results()
    equal(results.pop(-2)[:2], ("RESOURCE_EXHAUSTED", "not-applied"), "the large append")
    check_once(c, results, 22)


@for_each_language
def an_invalid_append_does_not_block_a_named_session(t, connect):
    c = t.cluster(1)
    client = connect(c.endpoints, session="writer")
    results = [client.append(numbered(0))]
    c[1].pause()
    client.call("submit", ("delete", b""))
    submit(client, [1])
    c[1].kill()
    c[1].start()
    results += client.results()
    equal(results.pop(1), REFUSED, "the invalid append")
    check_once(c, results, 2)


@for_each_language
def a_full_disk_applies_nothing_and_uses_no_number(t, connect):
    disk = os.path.join(t.dir, "disk")
    small_disk(disk, 128)
    c = t.cluster(1, extra=[*SMALL, "--reserve-bytes", "48M"], start=False)
    c[1].dir = os.path.join(disk, "n1")
    c.start().ready()
    client = connect(c.endpoints, session="writer", timeout_ms=1000)
    wait(lambda: client.status("session") == "OK", 10, "the session")
    ballast = fill(disk, 24)
    keys = (b"k%d" % n for n in itertools.count())

    def find_refused():
        key = next(keys)
        return client.append(("put", key, b""))[:2] == ("RESOURCE_EXHAUSTED", "not-applied") and key

    refused = wait(find_refused, 10, "a refusal")
    os.unlink(ballast)
    seq, _ = wait(lambda: len(r := client.append(numbered(0))) == 2 and r, 10, "an append")
    equal(logged(c)[-1], (seq, 0), "the append after the refusal")
    c.cli("get", refused.decode()).fails("NOT_FOUND")


@for_each_language
def a_restored_cluster_continues_no_session_and_no_reader(t, connect):
    c, proxy, endpoints = behind_a_proxy(t)
    client, named = connect(endpoints), connect(endpoints, session="writer")
    results = [client.append(numbered(0)), named.append(numbered(1))]
    backup = os.path.join(t.dir, "backup")
    c.cli("backup", backup).ok()
    client.append(numbered(2))
    check_next(follow(client), range(3))
    c, _ = restored(t, backup, "restored")
    proxy.node = c[1]
    proxy.cut()
    equal(client.status("next", 1), "FAILED_PRECONDITION", "the reader")
    equal(named.append(numbered(99))[0], "FAILED_PRECONDITION", "the named session")
    client.append(numbered(98))  # its outcome is unknown if it is sent on the old connection
    equal(client.append(numbered(97))[0], "FAILED_PRECONDITION", "a client of the old cluster")
    equal(client.status("get", b"n0"), "FAILED_PRECONDITION", "its get")
    check_once(c, results + [connect(endpoints).append(numbered(2))], 3)


@for_each_language
def a_client_stays_with_one_cluster(t, connect):
    ours, theirs = t.cluster(1), t.cluster(1, name="other")
    both = f"{theirs.endpoints},{ours.endpoints}"
    given = connect(both, cluster=int(ours.status()["cluster_id"], 16))
    theirs[1].stop()
    learned = connect(both)
    results = [learned.append(numbered(0))]
    theirs[1].start()
    theirs.leader()
    results.append(given.append(numbered(1)))
    ours[1].stop()
    for client in (learned, given):
        client.send("get", b"n0")  # the other cluster would answer NOT_FOUND
    ours[1].start()
    for n, client in enumerate((learned, given), 2):
        equal(client.receive()[1][:2], ("ok", b"v"), "a get while the cluster is away")
        results.append(client.append(numbered(n)))
    check_once(ours, results, 4)
    equal(logged(theirs), [], "records in the other cluster")
    equal(connect(theirs.endpoints, cluster=1).status("get", b"n0"), "FAILED_PRECONDITION",
          "a get without an endpoint of the cluster")


@for_each_language
def a_killed_leader_loses_and_repeats_nothing(t, connect):
    c = t.cluster(3)
    client, reader = connect(c.endpoints), follow(connect(c.endpoints))
    for first in (0, 200):
        leader = c.leader()
        submit(client, range(first, first + 100))
        check_next(reader, range(first, first + 100))
        with paused(c.others(leader)):  # they receive these appends, which nobody acknowledges
            submit(client, range(first + 100, first + 150))
            leader.kill()
        submit(client, range(first + 150, first + 200))
        check_next(reader, range(first + 100, first + 200))
        leader.start()
        c.wait_equal()
    check_once(c, client.results(), 400)


@for_each_language
def a_paused_follower_or_leader_is_left(t, connect):
    c = t.cluster(3)
    follower = c.others(c.leader())[0]
    others = ",".join(node.address for node in c.others(follower))
    endpoints = f"{follower.address},{others}"
    client, reader = connect(endpoints), follow(connect(endpoints))
    submit(client, range(10))
    check_next(reader, range(10))
    with paused([follower]):
        newcomer = connect(endpoints)
        newcomer.send("get", b"n0")
        reader.send("next", 90)
        submit(client, range(10, 100))
        results = client.results()
        equal([row[3] for row in reader.receive()[0]], [b"n%d" % n for n in range(10, 100)], "keys")
        equal(newcomer.receive()[1][:2], ("ok", b"v"), "a client that begins with that member")
    c.wait_equal()
    with paused([c.leader()]):
        submit(client, range(100, 110))
        check_next(reader, range(100, 110))
        results += client.results()
    check_once(c, results, 110)


@for_each_language
def a_cut_connection_repeats_no_append_and_no_record(t, connect):
    c, proxy, endpoints = behind_a_proxy(t)
    client, reader = connect(endpoints, window=8), follow(connect(endpoints))
    results = [client.append(numbered(0), ("if", b"n0", 0))]
    check_next(reader, [0])
    for first in (1, 11, 21):
        proxy.lose_replies(until_cut=True)
        for n in range(first, first + 10):  # a second execution would fail the condition
            if n == first + 8:  # once a caller waits for space, the last few may wait for a reply
                wait(lambda: len(logged(c)) >= n, 10, "a whole window is sent without replies")
            client.send("submit", numbered(n), ("if", b"n%d" % n, 0))
        equal(len(logged(c)), first + 8, "no more than the window")
        proxy.cut()
        equal([client.receive()[1] for _ in range(10)], [("ok",)] * 10, "submissions")
        results += client.results()
        check_next(reader, range(first, first + 10))
    check_once(c, results, 31)


@for_each_language
def an_append_that_times_out_is_unknown_and_counts_once(t, connect):
    c = t.cluster(1)
    client = connect(c.endpoints, timeout_ms=1000)

    def is_connected():
        return len(client.append(("put", b"other", b""))) == 2

    wait(is_connected, 10, "a first append")
    with paused(c.nodes):
        equal(client.append(numbered(0)), ("DEADLINE_EXCEEDED", "unknown", 0), "without an answer")
    wait(is_connected, 10, "a later append")
    seq, _ = wait(lambda: len(r := client.append(("put", b"last", b"v"))) == 2 and r, 10, "one more")
    equal(c.cli("get", "last").ok().json[0]["seq"], seq, "replies belong to their appends")
    equal([n for _, n in logged(c)], [0], "the append that timed out")


@for_each_language
def a_session_that_was_taken_over_stays_fenced(t, connect):
    c = t.cluster(1)
    old = connect(c.endpoints, session="writer")
    equal(old.value("session"), (0, 0), "a new name")
    submit(old, range(3))
    results = old.results()
    new = connect(c.endpoints, session="writer")
    equal(new.value("session"), (3, results[-1][1]), "the state of the predecessor")
    for n in (3, 4):
        equal(old.append(numbered(99))[:2], ("FAILED_PRECONDITION", "not-applied"), "the old owner")
        results.append(new.append(numbered(n)))
        c[1].kill()
        c[1].start()
    old.close()
    results.append(new.append(numbered(5)))
    new.close()
    equal(connect(c.endpoints, session="writer").value("session"), (6, results[-1][1]),
          "a name outlives its clients")
    check_once(c, results, 6)


@for_each_language
def an_append_without_a_reply_is_not_denied_after_a_takeover(t, connect):
    c, proxy, endpoints = behind_a_proxy(t)
    old = connect(endpoints, session="writer")
    old.append(numbered(0))
    proxy.lose_replies()
    submit(old, [1])
    wait(lambda: len(logged(c)) == 2, 10, "it is in the log")
    equal(connect(endpoints, session="writer").value("session")[0], 2, "the successor sees it")
    proxy.cut()
    (result,) = old.results()
    sound(result[0] == logged(c)[1][0] or result[:2] == ("FAILED_PRECONDITION", "unknown"), result)


@for_each_language
def consumers_and_positions_continue_after_truncation(t, connect):
    c = t.cluster(1)
    client = connect(c.endpoints)
    client.call("create-consumer", "audit", 1)
    submit(client, range(10))
    results = client.results()
    client.call("open", consumer="audit", prefix=b"n")
    check_next(client, range(4))
    cluster, position = client.value("position")
    client.call("commit")
    client.call("create-consumer", "audit", 0)
    equal(client.rows("consumers"), [("audit", position, 1, results[-1][0] - position + 1)], "consumers")
    checkpoint_of(c, results[-1][1])
    c.cli("truncate", "--upto", results[-1][1]).ok()
    wait(lambda: c.status()["first_seq"] > results[0][1], 10, "truncation")
    for start in ({"consumer": "audit"}, {"from": position, "cluster": cluster}):
        client.call("open", **start)
        check_next(client, range(4, 10))
    client.call("delete-consumer", "audit")
    for start, status in (({"from": results[0][0]}, "OUT_OF_RANGE"),
                          ({"from": position, "cluster": cluster ^ 2}, "FAILED_PRECONDITION"),
                          ({"consumer": "audit"}, "FAILED_PRECONDITION")):
        client.call("open", **start)
        equal(client.status("next", 1), status, f"a read with {start}")


@for_each_language
def an_answer_of_a_proxy_denies_no_append(t, connect):
    c = t.cluster(1)
    proxy, results = FaultyProxy(c[1]), []
    for options in ({}, {"session": "writer"}):
        client = connect(proxy.address, fixed=1, **options)
        for fault in PROXY_FAULTS:
            proxy.plan({"method": "AppendStream", "after": 2, **fault})
            client.status("get", b"k")  # meanwhile the client sees the end of its stream
            submit(client, [len(results), len(results) + 1])
            results += client.results()
            check(all(len(r) == 2 or r[1] == "unknown" for r in results[-2:]),
                  f"after {fault}: {results[-2:]}")
            results.append(client.append(numbered(len(results))))
            equal(len(results[-1]), 2, f"the next append after {fault} is {results[-1]}; length")
            equal(proxy.plan(), 0, "faults that are left")
    log = logged(c)
    equal([n for _, n in log], list(range(len(results))), "the log")
    sound(all(len(r) > 2 or r[0] == seq for r, (seq, _) in zip(results, log)), (results, log))


@for_each_language
def an_answer_of_a_proxy_denies_no_other_change(t, connect):
    c = t.cluster(1)
    proxy = FaultyProxy(c[1])
    client = connect(proxy.address, fixed=1)

    def check_not_denied(client, method, fault, *command):
        preparation = [{"method": method, "passes": 2}] if method == "DeleteConsumer" else []
        # A retry is refused by a member, which proves nothing about the first attempt.
        proxy.plan(*preparation, {"method": method, "after": 1, **fault},
                   {"method": method, "grpc": 7, "outcome": "not-applied"})
        if client.status(*command) == "OK":
            # In C, closing a reader has no result, and a session is opened until that succeeds.
            check(connect.args[1] == "c" and method in ("CommitPosition", "OpenSession"),
                  f"{method} fails after {fault}")
        else:
            equal(client.value("outcome"), ("unknown",), f"outcome of {method} after {fault}")

    client.append(numbered(0))
    for fault in PROXY_FAULTS:
        check_not_denied(client, "CreateConsumer", fault, "create-consumer", "c", 0)
        client.call("open", consumer="c", prefix=b"n")
        check_next(client, [0])
        check_not_denied(client, "CommitPosition", fault, "commit")
        proxy.plan()
        client.status("open")  # closes the reader, which may report its failure again
        check_not_denied(client, "DeleteConsumer", fault, "delete-consumer", "c")
        equal(client.rows("consumers"), [], "consumers")
    named = connect(proxy.address, fixed=1, session="writer")
    for fault in ({"http": 403}, {"http": 502}, {"grpc": 9}, {"reset": 12}):
        check_not_denied(named, "OpenSession", fault, "session")
    proxy.plan()
    equal(named.value("session"), (0, 0), "the session opens afterwards")


@for_each_language
def a_refusal_after_replies_belongs_to_the_next_append(t, connect):
    c = t.cluster(1)
    proxy = FaultyProxy(c[1])
    client = connect(proxy.address, fixed=1)
    proxy.plan({"method": "AppendStream", "passes": 50, "grpc": 7, "outcome": "not-applied"})
    submit(client, range(50))
    check_once(c, client.results(), 50)


@for_each_language
def a_number_that_other_records_have_taken_ends_the_session(t, connect):
    c = t.cluster(1)
    proxy = FaultyProxy(c[1])
    for first, options in ((0, {}), (4, {"session": "writer"})):
        client = connect(proxy.address, fixed=1, **options)
        # The member appends other records with the first number, and the two later appends.
        proxy.plan({"method": "AppendStream", "after": 3, "replace": ["taken", "other"],
                    "grpc": 6, "outcome": "not-applied"})
        client.call("submit", ("put", b"taken", b""))
        submit(client, [first, first + 1])
        taken, *later = client.results()
        equal(taken, ("ALREADY_EXISTS", "not-applied", 0), "the append with that number")
        for n, result in enumerate(later, first):
            sound(result[1] == "unknown" or (result[0], n) in logged(c), f"in flight: {result}")
        last = client.append(numbered(first + 2))
        if options:
            equal(last, ("FAILED_PRECONDITION", "not-applied", 0), "a named session has ended")
        else:
            equal(logged(c)[-1], (last[0], 2), "an append in a new session")
    equal([n for _, n in logged(c)], [0, 1, 2, 4, 5], "the log")
    c.cli("get", "taken").fails("NOT_FOUND")


@for_each_language
def a_member_refuses_a_retry_whose_number_has_other_records(t, connect):
    c = t.cluster(1)
    proxy = FaultyProxy(c[1])
    results = []
    for outcome, end in (("not-applied", {"grpc": 8, "outcome": "not-applied"}),
                         ("unknown", {"grpc": 14})):
        client = connect(proxy.address, fixed=1)
        proxy.plan({"method": "AppendStream", "after": 1, "replace": ["taken", "other"], **end})
        equal(client.append(("put", b"taken", b"")), ("ALREADY_EXISTS", outcome, 0), f"after {end}")
        results.append(client.append(numbered(len(results))))
    check_once(c, results, 2)
    c.cli("get", "taken").fails("NOT_FOUND")


@for_each_language
def a_read_with_filters_may_begin_at_the_end_of_the_log(t, connect):
    client = connect(t.cluster(1).endpoints)
    _, last = client.append(numbered(0))
    client.call("open", prefix=b"n", **{"from": last + 1})
    equal(client.rows("next", 1), [], "records")


@for_each_language
def certificates_and_tokens_have_their_roles(t, connect):
    keys, strange = Certificates(t).for_cluster(), Certificates(t, "strange").for_cluster()
    token = t.run(t.replog, "--json", "tls", "token", "viewer", "--role", "read").ok().json[0]
    with open(os.path.join(t.dir, "access.conf"), "w", encoding="utf-8") as access:
        access.write(f"[tokens]\nviewer = read {token['sha256']}\n")
    c = t.cluster(1, tls=keys, extra=["--access", access.name])
    ca = keys.path("ca.crt")
    own = {"tls_cert": keys.path("client.crt"), "tls_key": keys.path("client.key")}
    seq, _ = connect(c.endpoints, tls_ca=ca, **own).append(numbered(0))
    viewer = connect(c.endpoints, tls_ca=ca, token=token["token"])
    equal(viewer.value("get", b"n0"), (b"v", seq), "a value")
    equal(viewer.append(numbered(1))[:2], ("PERMISSION_DENIED", "not-applied"), "the role read")
    equal(connect(c.endpoints, tls_ca=ca).status("get", b"n0"), "UNAUTHENTICATED", "no credentials")
    distrustful = connect(c.endpoints, tls_ca=strange.path("ca.crt"), timeout_ms=1000, **own)
    check(distrustful.status("get", b"n0") != "OK", "a member of another authority is refused")
