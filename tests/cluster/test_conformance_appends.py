"""Describes how each client library handles refused appends, acknowledgement levels, and wrong
endpoints and credentials."""

import contextlib
import re
import shutil
from collections.abc import Callable
from pathlib import Path

from certificates import Certificates
from client_driver import Driver, for_each_language
from faulty_proxy import FaultyProxy
from harness import SLOW, Cluster, Test, check, equal, needs, paused, wait

Connect = Callable[..., Driver]
LIMIT = ["--max-message-bytes", "64K"]
LARGE = ("put", b"large", bytes(70000))
ENDED = ("FAILED_PRECONDITION", "not-applied", 0)


def numbered(n: int) -> tuple:
    return ("put", b"n%d" % n, b"v")


def logged(c: Cluster) -> list[tuple[int, int]]:
    """Returns (number, seq) for the numbered records in the log."""
    return [(int(r["key"][1:]), r["seq"]) for r in c.read("--prefix", "n")]


def check_truthful(c: Cluster, results: dict[int, tuple]) -> None:
    """Checks that the log agrees with the result of each numbered append."""
    log = logged(c)
    equal([n for n, _ in log], sorted(dict(log)), "records in their order, and once")
    for n, result in results.items():
        if result[1] != "unknown":
            equal(dict(log).get(n), result[0] if len(result) == 2 else None, f"{n}: {result}; seq")


def first_error(client: Driver) -> str:
    """Returns the error of opening the client, or else of its first call; "ok ..." without one."""
    with contextlib.suppress(BrokenPipeError):
        client.send("consumers")
    line = client.receive()[1]
    with contextlib.suppress(BrokenPipeError):
        client.process.stdin.close()
    return " ".join(map(str, line))


@for_each_language
def a_refusal_after_an_unknown_outcome_blocks_nothing(t: Test, connect: Connect) -> None:
    c = t.cluster(1, extra=LIMIT)
    proxy = FaultyProxy(c[1])
    lost = {"method": "AppendStream", "grpc": 14}
    invalid = {"method": "AppendStream", "grpc": 3, "outcome": "not-applied"}
    results: dict[int, tuple] = {}
    for session in (None, "writer"):
        # In the second case, the first attempt is in the log, and has used its number.
        for item, faults, status in ((LARGE, [lost], "RESOURCE_EXHAUSTED"),
                                     (("put", b"k", b""), [{**lost, "after": 1}, invalid],
                                      "INVALID_ARGUMENT")):
            proxy.plan(*faults)
            client = connect(proxy.address, fixed=1, session=session)
            refused = client.append(item)
            check(refused[0] == status or (session and refused[0] == ENDED[0]), f"{refused}")
            equal(refused[1], "unknown", "the outcome of the refused append")
            for n in (len(results), len(results) + 1):
                results[n] = client.append(numbered(n))
                check(results[n] == ENDED if session else len(results[n]) == 2,
                      f"after {status} in session {session}: {results[n]}")
            client.close()
    results[99] = connect(c.endpoints, session="writer").append(numbered(99))
    equal(len(results[99]), 2, f"a new client with the name gets {results[99]}; length")
    check_truthful(c, results)


@for_each_language
def a_large_append_in_a_crash_spares_its_neighbours(t: Test, connect: Connect) -> None:
    c = t.cluster(1, extra=LIMIT)
    results: dict[int, tuple] = {}
    for first, session in ((0, None), (10, "writer")):
        client = connect(c.endpoints, session=session)
        results[first] = client.append(numbered(first))
        c[1].pause()
        for n in range(first + 1, first + 7):
            client.call("submit", LARGE if n == first + 4 else numbered(n))
        c[1].kill()
        c[1].start()
        results.update(enumerate(client.results(), first + 1))
        results[first + 7] = last = client.append(numbered(first + 7))
        check(all(len(results[first + n]) == 2 for n in range(4)), f"earlier appends: {results}")
        check(results[first + 4][0] in ("RESOURCE_EXHAUSTED", ENDED[0]), f"the large: {results}")
        for later in (results[first + 5], results[first + 6]):
            check(len(later) == 2 or (later[1] == "unknown" and later[0] != "DEADLINE_EXCEEDED")
                  or (session and later == ENDED), f"appends in flight: {results}")
        check(len(last) == 2 or (session and last == ENDED), f"a later append: {last}")
    check_truthful(c, results)


@for_each_language
def acknowledgement_levels_wait_for_their_members(t: Test, connect: Connect) -> None:
    c = t.cluster(3, calm=True)
    leader = c.leader()
    results: dict[int, tuple] = {}

    def append(client: Driver, ack: str, *conditions: tuple) -> tuple:
        n = len(results)
        client.call("submit", numbered(n), *conditions, ack=ack)
        results[n] = client.results()[0]
        return results[n]

    named, client = connect(c.endpoints, session="writer"), connect(c.endpoints)
    for ack in ("leader", "quorum", "all"):
        check(len(append(named, ack)) == len(append(client, ack)) == 2, f"{ack}: {results}")
    equal(connect(c.endpoints, session="writer").value("session")[0], 2, "appends in the session")
    equal(append(client, "leader", ("if", b"k", 0))[:2], ("INVALID_ARGUMENT", "not-applied"),
          "a condition with the level leader")
    equal(append(client, "all", ("if", b"n0", 0)), ("ABORTED", "not-applied", results[0][0]),
          "a condition with the level all")
    with paused(c.others(leader)):
        equal(len(append(client, "leader")), 2, f"without a majority: {results}; length")
    equal(len(append(client, "all")), 2, f"after the pause: {results}; length")
    check_truthful(c, results)

    hasty = connect(c.endpoints, timeout_ms=int(1500 * SLOW))
    wait(lambda: len(hasty.append(("put", b"k", b""))) == 2, 10, "a first append")
    c.others(c.leader())[0].kill()
    hasty.call("submit", ("put", b"all", b""), ack="all")
    hasty.call("submit", ("put", b"quorum", b""), ack="quorum")
    waiting, other = hasty.results()
    check(waiting[0] == "DEADLINE_EXCEEDED" and waiting[1] != "not-applied", f"all: {waiting}")
    equal(len(other), 2, f"an append after one that waits for all is {other}; length")


@for_each_language
def endpoints_may_have_spaces_and_empty_entries(t: Test, connect: Connect) -> None:
    address = t.cluster(1).endpoints
    for endpoints in (f"{address}, {address}", f" ,\t{address} ,,\r\n"):
        equal(first_error(connect(endpoints)), "ok", f"a call with {endpoints!r}")
    for wrong, cause in (("127.0.0.1:0", "65535"), ("127.0.0.1:65536", "65535"),
                         ("127.0.0.1", "port"), (f"http://{address}", "scheme|://"),
                         ("::1:7401", "bracket"), ("", "endpoint")):
        error = first_error(connect(f"{address}, {wrong}" if wrong else " , "))
        check(error.startswith("error INVALID_ARGUMENT") and wrong in error
              and re.search(cause, error.replace(wrong, "", 1), re.I), f"{wrong!r}: {error}")


@for_each_language
def a_named_session_outlasts_a_missing_right_but_no_size_limit(t: Test, connect: Connect) -> None:
    c = t.cluster(1)
    proxy = FaultyProxy(c[1])
    client = connect(proxy.address, fixed=1, session="writer", timeout_ms=int(1500 * SLOW))
    proxy.plan({"method": "AppendStream", "after": 1, "grpc": 14},
               {"method": "AppendStream", "grpc": 7, "outcome": "not-applied"})
    check(isinstance(client.append(("put", b"k", b"1"))[0], int), "the append is repeated")
    equal(len(c.read("--prefix", "k")), 1, "records")
    proxy.plan({"method": "AppendStream", "always": True, "http": 413})
    wait(lambda: client.append(("put", b"k", b"2"))[0] == "FAILED_PRECONDITION", 10, "its end")


@for_each_language
def wrong_credentials_are_named_and_never_shown(t: Test, connect: Connect) -> None:
    needs(shutil.which("openssl"), "no openssl")
    keys = Certificates(t).for_cluster()
    keys.add_expired()
    c = t.cluster(1, tls=keys)
    good = {"tls_ca": keys.path("ca.crt"), "tls_cert": keys.path("client.crt"),
            "tls_key": keys.path("client.key")}
    key, token = keys.read("client.key"), "0123secret4567secret"
    encrypted = t.run("openssl", "pkey", "-in", good["tls_key"], "-aes128", "-passout",
                      "pass:word").ok().out
    errors = []

    def check_refused(cause: str, names: list[str], **options: str | None) -> None:
        errors.append(first_error(connect(c.endpoints, **{**good, **options})))
        text = errors[-1].replace(t.dir, "")  # the name of the test is no cause
        check(text.startswith("error") and any(name in text for name in names)
              and re.search(cause, text, re.I), f"expected {names} and {cause}: {text}")

    missing = "no such|not exist|not found|ENOENT"
    for n, (option, content, cause) in enumerate((
            ("tls_ca", None, missing), ("tls_key", None, missing), ("tls_cert", "/", "directory"),
            ("tls_ca", b"", "empty"), ("tls_key", b"", "empty"), ("tls_cert", b"text\n", "PEM"),
            ("tls_ca", key, "PEM|private key"), ("tls_key", encrypted, "encrypted|pass"),
            ("tls_key", keys.read("ca.key"), "match|belong"),
            ("tls_cert", keys.read("expired.crt"), "expired"))):
        file = Path(t.dir, f"file{n}")
        if isinstance(content, bytes):
            file.write_bytes(content)
        elif content:
            file.mkdir()
        check_refused(cause, [file.name], **{option: str(file)})
    check_refused("swap|private key", ["client.key", "client.crt"],
                  tls_cert=good["tls_key"], tls_key=good["tls_cert"])
    for option in ("tls_key", "tls_cert"):
        check_refused("name|path", ["key", "cert"], **{option: key.decode()})
    for wrong in (token, f"{token}\n{token}"):
        check_refused("token", [""], tls_cert=None, tls_key=None, token=wrong)
    shown = "".join(errors) + Path(t.dir, "driver.err").read_text("utf-8") + c[1].log()
    for secret in (token, key.decode().splitlines()[1], encrypted.decode().splitlines()[1]):
        check(secret not in shown, f"a secret is shown: {shown}")
