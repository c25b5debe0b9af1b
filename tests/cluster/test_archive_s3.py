"""Tests the archive in S3 with a mock, for the replies that real servers do not give."""

import collections
import itertools
import os
import random
import re
import threading
import time

import pytest

from archives import (archiving, await_backup, await_moves, await_status, check_is_sound,
                      first_in_use, load, place, restore, restored, write_credentials)
from harness import Test, check, equal, sound, wait
from http_port import fetch
from log_events import check_unlogged
from many_logs import check_content, content
from named_logs import Logs
from s3_mock import BUCKET, KEY_ID, REGION, SECRET, MockS3, error, isolate


@pytest.fixture(autouse=True)
def clean_environment(t):
    isolate(t)


def test_the_variables_of_aws_name_the_service_and_the_credentials(t):
    mock = MockS3()
    mock.token = "a/session+token=="
    os.environ.update(AWS_ENDPOINT_URL=mock.endpoint, AWS_ACCESS_KEY_ID=KEY_ID, AWS_REGION=REGION,
                      AWS_SECRET_ACCESS_KEY=SECRET, AWS_SESSION_TOKEN=mock.token)
    c = archiving(t, where := ["--archive", f"s3://{BUCKET}/a/b.c"])
    equal(mock.keys("a/b.c/"), mock.keys(), "the prefix")
    equal(restored(t, where, "restored").lines(), c.lines(), "the records")


def test_short_pages_slow_downs_bad_replies_and_redirects_are_no_errors(t):
    front = MockS3()
    behind = MockS3(front.objects)
    front.page_keys = behind.page_keys = 2
    turns = collections.defaultdict(lambda: itertools.cycle(("slow", "xml", "timeout", "redirect")))
    dice = random.Random(1)

    def fault(request):
        """Each connection is served at the latest by its fourth request."""
        to = behind.endpoint + request.path
        if request.command not in {r.command for r in behind.requests}:
            return error(307, "TemporaryRedirect", Location=to)
        return None if dice.random() < 0.7 else {
            "slow": error(503, "SlowDown"), "timeout": error(400, "RequestTimeout"),
            "redirect": error(307, "TemporaryRedirect", Location=to),
            "xml": (200, b"<ListBucketResult><Con", {}) if request.query else None,
        }[next(turns[request.client_address])]

    front.fault = fault
    c = archiving(t, where := place(t, front.location), keep_ms=3600000)
    wanted = content(load(t, c))
    await_backup(c)
    check_is_sound(c)
    check_content(t, restored(t, where, "restored")[1], wanted)
    check_unlogged([c[1]], "archive_failed")
    check({r.command for r in behind.requests} >= {"GET", "PUT"}, "both kinds were redirected")
    check(any("continuation-token" in r.query for r in front.requests), "a list had several pages")


def test_a_failover_during_several_moves_and_uploads_loses_nothing(t):
    mock, goes_on = MockS3(), threading.Event()
    c = archiving(t, where := place(t, mock.location), 3, keep_ms=3600000)
    logs = Logs(t, c.leader())
    logs.create("old")

    def fault(request):
        if request.command == "PUT" and ("/logs/" in request.key or "/wal/" in request.key):
            goes_on.wait(60)

    mock.fault = fault
    logs.fill("old", 6000)
    wait(lambda: len({r.key for r in mock.requests if "/logs/" in r.key}) == 5, 20, "five moves")
    (leader := c.leader()).kill()
    goes_on.set()
    leader.start()
    wanted = content(logs := Logs(t, c.leader()))
    equal([record.value for record in logs.read("old")], [b"%06d" % i * 166 for i in range(6000)],
          "the records")
    await_status(c, "the moves", lambda s: s["archived_bytes"] and s["local_bytes"] <= 1 << 20, 40)
    await_backup(c)
    check_is_sound(c)
    check_content(t, restored(t, where, "restored")[1], wanted)


def test_each_refusal_is_named_with_its_remedy_and_without_credentials(t):
    mock = MockS3()
    c = archiving(t, place(t, mock.location), keep_ms=3000)

    def fails_until_corrected(words, **changes):
        before = {name: getattr(mock, name) for name in changes}
        vars(mock).update(changes)
        c.append("k", "v")
        await_status(c, words, lambda s: s["condition"] == "failing" and words in s["problem"])
        vars(mock).update(before)
        await_backup(c)

    fails_until_corrected("clock is 3", ahead_s=3500)
    fails_until_corrected("check the credentials", secret="other")
    for words, reply in (
            ("create the bucket", error(404, "NoSuchBucket")),
            ("rights to get, put", error(403, "AccessDenied")),
            ("limits the rate", error(503, "SlowDown")),
            ("AWS_REGION=us-west-2",
             error(301, "PermanentRedirect", x_amz_bucket_region="us-west-2")),
            ("HTTP 404", (404, b"<html>\x1b[31m", {}))):
        fails_until_corrected(words, fault=lambda _, reply=reply: reply)
    mock.token = "NEW_TOKEN"
    c.append("k", "v")
    await_status(c, "expired", lambda s: "have expired: renew them" in s["problem"])
    write_credentials(t, token=mock.token)
    await_backup(c)
    shown = c[1].log() + fetch(c[1], "/status.json").decode() + fetch(c[1], "/metrics").decode()
    check(not any(word in shown for word in (KEY_ID, SECRET, mock.token)), "credentials are shown")


def test_a_service_that_hangs_delays_neither_appends_nor_a_stop(t):
    mock, goes_on = MockS3(), threading.Event()
    c = archiving(t, where := place(t, mock.location))
    logs = load(t, c)
    mock.fault = lambda _: goes_on.wait() and None
    cold, n = logs.open("Read", log="old"), len(mock.requests)
    seq = logs.fill("old", 3000)[-1]
    wait(lambda: len(mock.requests) >= n + 3, 10, "the reader, the uploader and the mover wait")
    equal(logs.seqs("old", from_seq=seq), [seq], "a local record")
    cold.cancel()
    equal(c[1].stop(), 0, "the exit status")
    check_unlogged([c[1]], "stop_timed_out")
    c[1].start()
    c.ready()
    logs = Logs(t, c[1])  # the old channel may not have noticed the restart
    time.sleep(1)
    goes_on.set()  # the requests of the first process take effect late
    await_moves(c, logs)
    await_backup(c)
    check_is_sound(c)
    check_content(t, restored(t, where, "restored")[1], content(logs))


def test_a_full_bucket_is_freed_although_no_base_fits(t):
    mock = MockS3()
    c = archiving(t, place(t, mock.location), keep_ms=2000)
    logs = load(t, c)
    for i in range(16):  # so that a base has several parts, however short the WAL is
        logs.put("", b"large%d" % i, bytes(128 << 10))
    wait(lambda: len(mock.keys("/bases/")) > 1, 10, "a second base")
    fits = re.compile("/parts/.*-0{15}1-|/bases/")  # the next test lets the last write fail
    mock.fault = lambda r: (error(403, "QuotaExceeded")
                            if r.command == "PUT" and not fits.search(r.place) else None)
    c.append("k", "v")
    wait(lambda: len(mock.keys("/bases/")) == 1, 15, "the old bases are deleted")
    wait(lambda: any(r.command == "DELETE" and "/parts/" in r.place and r.place.split("/")[-1][:33]
                     > mock.keys("/bases/")[0].split("/")[-1][:33] for r in list(mock.requests)),
         15, "the part of a base that has failed is deleted")


def test_bases_whose_last_write_fails_do_not_fill_the_bucket(t):
    def attempts():
        return [r.place for r in list(mock.requests)[before:]
                if r.command == "PUT" and "/bases/" in r.place]

    mock = MockS3()
    c = archiving(t, where := place(t, mock.location), keep_ms=1000)
    mock.fault = lambda r: r.command == "PUT" and "/bases/" in r.place and error(403, "Denied")
    before = len(mock.requests)
    c.append("k", "v")
    wait(lambda: len(attempts()) > 40, 30, "three times as many attempts as one round has")
    equal(len(set(attempts())), 1, "the bases that were begun")
    mock.fault = lambda _: None
    wait(lambda: any(attempts()[0].endswith(key) for key in mock.keys("/bases/")), 10, "that base")
    seq = await_backup(c)["last_seq"]
    c[1].kill()
    sound(restore(t, where, "restored")[0].ok().json[0]["last_seq"] >= seq, "all is restored")


def test_an_unreadable_object_is_a_fault_and_the_check_goes_on(t):
    mock = MockS3()
    c = archiving(t, place(t, mock.location), keep_ms=3000)
    load(t, c)
    key = first_in_use({key: mock.objects[key] for key in mock.keys("/logs/")})
    mock.fault = lambda r: error(403, "InvalidObjectState") if r.place.endswith(key) else None
    report = c.cli("archive", "check").fails().json[0]
    check(report["faults"] == 1 and "InvalidObjectState" in report["findings"][0], str(report))


def test_the_lag_survives_a_restart_and_a_restore_survives_an_outage(t):
    mock = MockS3()
    c = archiving(t, where := place(t, mock.location))
    logs = load(t, c)
    await_backup(c)
    mock.fault = lambda r: error(503, "SlowDown") if r.command == "PUT" else None
    seq = logs.put("", b"late")
    time.sleep(4)
    c[1].kill()
    c[1].start()
    first = await_status(c, "the end of the backup", lambda s: s["last_seq"])
    check(first["lag_ms"] >= 4000 and first["last_seq"] < seq, str(first))
    mock.fault = lambda _: None
    await_backup(c)
    c[1].kill()
    refusals = iter(range(7))
    mock.fault = lambda r: ("/wal/" in r.place and next(refusals, None) is not None
                            and error(503, "SlowDown"))
    result = restore(t, where, "restored")[0].ok()
    check("trying again" in result.text and result.json[0]["last_seq"] >= seq, str(result))


@pytest.mark.parametrize("methods, page", [("PUT", b"<html>"), ("PUT GET", b"")],
                         ids=["put", "all"])
def test_the_success_of_a_proxy_is_no_upload(t, methods, page):
    mock = MockS3()
    c = archiving(t, where := place(t, mock.location))
    mock.fault = lambda request: (200, page, {}) if request.command in methods else None
    c.append("k", "v")
    await_status(c, "the upload fails", lambda s: s["condition"] == "failing")
    mock.fault = lambda request: None
    await_backup(c)
    equal(restored(t, where, "restored").lines(), c.lines(), "the records")


def test_a_restored_cluster_adopts_old_records_although_missing_keys_are_denied(t: Test) -> None:
    mock = MockS3()
    mock.fault = lambda r: (r.command == "GET" and r.key and r.key not in mock.objects
                            and error(403, "AccessDenied"))
    c = archiving(t, where := place(t, mock.location))
    wanted = content(load(t, c))
    await_backup(c)
    c[1].kill()
    r = restored(t, where, "restored")
    r.cli("archive", "enable").ok()
    check_content(t, r[1], wanted)
    await_status(r, "the copy", lambda s: s["condition"] == "ok" and not s["inherited_clusters"])
    check_is_sound(r)
