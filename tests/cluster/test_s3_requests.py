"""Tests the contract of src/archive/objects.h with services that differ from that of AWS."""

import base64
import hashlib
import os
import pathlib
import socket
import time
from typing import Any

from archives import restore, write_credentials
from harness import Test, equal, wait
from s3_driver import Store
from s3_mock import BUCKET, MockS3, Request, error, isolate


def start(t: Test) -> tuple[MockS3, Store]:
    isolate(t)
    mock = MockS3({"replog/f/a": b"0123456789"})
    return mock, Store(t, mock.location, write_credentials(t))


def answer_objects(mock: MockS3, reply: Any) -> None:
    mock.fault = lambda r: r.key and reply


def part(first: int, last: int, status: int = 206) -> Any:
    return status, b"0123456789"[first:last + 1], {"Content-Range": f"bytes {first}-{last}/10"}


def test_a_held_put_sends_all_but_its_last_byte(t: Test) -> None:
    isolate(t)
    listener = socket.create_server(("127.0.0.1", 0))
    listener.settimeout(20)
    store = Store(t, f"http://127.0.0.1:{listener.getsockname()[1]}/{BUCKET}/replog",
                  write_credentials(t))
    for end, rest, status in ("cancel", b"", "UNAVAILABLE"), ("release", b"9", "OK"):
        store.begin("hold f/a 0123456789")
        link, got = listener.accept()[0], b""
        link.settimeout(20)
        while b"012345678" not in got.partition(b"\r\n\r\n")[2]:
            got += link.recv(4096) or b"\r\n\r\n012345678 and an early end"
        equal(got.partition(b"\r\n\r\n")[2], b"012345678", "the content while it is held")
        store.begin(f"end {end}")
        equal(link.recv(4096), rest, f"the content after the {end}")
        if rest:
            link.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
        equal(store.result()[0], status, f"the put after the {end}")


def test_a_get_returns_exactly_the_range_or_fails(t: Test) -> None:
    mock, store = start(t)
    for reply, requests in ((None, 1), (part(2, 5, 200), 1), (part(1, 8), 1),
                            ((200, b"0123456789", {}), 1), ((200, b"2345", {}), 2),
                            ((206, b"0123", {}), 2), (part(3, 6), 2), (part(2, 4), 2),
                            ((206, b"0123456789", part(2, 5)[2]), 2), (error(416, "Range"), 2)):
        mock.fault = lambda r, reply=reply: r.headers["Range"] and reply
        mock.requests.clear()
        store.ok("get f/a 2 4", "2345")
        equal(len(mock.requests), requests, f"requests for {reply}")
    answer_objects(mock, None)
    store.ok("get f/a 8 4", "89")
    store.ok("get f/a 10 4")
    for reply in (part(0, 4, 200), part(1, 9), (204, b"", {})):
        answer_objects(mock, reply)
        store.fails("another range")


def test_missing_keys_differ_from_refused_objects_and_other_errors(t: Test) -> None:
    mock, store = start(t)
    mock.objects["replog/f/b-longer"] = b"x"
    for reply, status, words in ((error(403, "AccessDenied"), "REFUSED", "kms:Decrypt"),
                                 ((404, b"", {}), "UNAVAILABLE", "HTTP 404"),
                                 ((403, b"<html>", {}), "UNAVAILABLE", "HTTP 403"),
                                 (error(200, "NoSuchKey"), "UNAVAILABLE", "NoSuchKey"),
                                 (error(400, "Not\nThere"), "UNAVAILABLE", "Not?There")):
        answer_objects(mock, reply)
        store.fails(words, status=status)
        store.fails("", "get f/b 0 9", "NOT_FOUND")
        store.fails(words, "remove f/a")
        store.ok("remove f/b")
    for code, status in (("InvalidObjectState", "REFUSED"), ("KMS.NotFoundException", "REFUSED"),
                         ("ExpiredToken", "UNAVAILABLE"), ("InvalidAccessKeyId", "UNAVAILABLE")):
        answer_objects(mock, error(403, code))
        store.fails(code, status=status)
    mock.fault = lambda _: error(403, "AccessDenied")
    store.fails("AccessDenied", "get f/b 0 9")


def test_a_busy_service_refuses_no_object(t: Test) -> None:
    mock, store = start(t)
    for status, code in ((503, "SlowDown"), (403, "SlowDown"), (200, "SlowDown"),
                         (400, "KMS.ThrottlingException"), (429, "AccessDenied"),
                         (500, "KMS.NotFoundException")):
        answer_objects(mock, error(status, code))
        store.fails(f"HTTP {status} {code}")
    for length in (10, None):
        answer_objects(mock, (200, b"0123", {"Content-Length": length, "Connection": "close"}))
        store.fails("GET at")


def test_a_directory_refuses_only_an_unreadable_file(t: Test) -> None:
    store = Store(t, f"{t.dir}/archive")
    store.fails("cannot open")
    pathlib.Path(t.dir, "archive/f/a").mkdir(parents=True)
    pathlib.Path(t.dir, "archive/f/a/entry").touch()
    store.fails("cannot read", status="REFUSED")


def test_a_listing_is_in_order_or_fails(t: Test) -> None:
    mock, store = start(t)
    store.ok("put f/b x")
    store.ok("list . f/a", "f/b,")
    mock.page_keys = 1
    store.ok("list f", "a,...")
    equal(mock.requests[-1].query["continuation-token"][0], "+", "the token")
    for keys, words in (("f/d f/c", "in order"), ("f/a f/c", "in order"), ("g/c", "prefix"),
                        ("f/c f/c", "in order"), ("", "without a continuation")):
        page = "".join(f"<Contents><Key>replog/{key}</Key></Contents>" for key in keys.split())
        page = f"<ListBucketResult><IsTruncated>true</IsTruncated>{page}</ListBucketResult>"
        mock.fault = lambda _, page=page: (200, page.encode(), {})
        store.fails(words, "list f b")


def test_the_listings_of_a_service_without_order_are_sorted(t: Test) -> None:
    def page(r: Request) -> Any:
        at = int(r.query.get("continuation-token", 0))
        keys = "".join(f"<Key>replog/f/{i * 7 % 2500:04}</Key>" for i in range(at, at + 1000))
        more = f"<IsTruncated>true</IsTruncated><NextContinuationToken>{at + 1000}" \
            "</NextContinuationToken>"
        return 200, f"<ListBucketResult>{more * (at < 2000)}{keys}</ListBucketResult>".encode(), {}

    mock, store = start(t)
    mock.fault = page
    store.ok("list f 0099", "".join(f"{i:04}," for i in range(100, 1100)) + "...")
    store.ok("list f 1499", "".join(f"{i:04}," for i in range(1500, 2500)))


def test_a_bucket_with_object_lock_gets_checksums(t: Test) -> None:
    def fault(r: Request) -> Any:
        md5 = base64.b64encode(hashlib.md5(r.body).digest()).decode()
        return r.headers["Content-MD5"] != md5 and error(400, "InvalidRequest")

    mock, store = start(t)
    mock.fault = fault
    store.ok()
    store.ok()
    equal(len(mock.requests), 3, "requests")


def test_slow_replies_arrive_and_delay_no_stop(t: Test) -> None:
    mock, store = start(t)
    mock.fault = lambda _: time.sleep(20)
    store.begin("list f")
    store.begin("get f/a 0 2")
    equal({store.result(), store.result()}, {("OK", "a,"), ("OK", "01")}, "the results")
    mock.requests.clear()
    store.begin("list f")
    wait(lambda: mock.requests, 5, "the request")
    store.stop()


def test_a_proxy_and_a_missing_scheme_are_named(t: Test) -> None:
    mock, _ = start(t)
    proxy = MockS3()
    proxy.fault = lambda _: (407, b"", {})
    os.environ["http_proxy"] = f"http://user:SECRET_KEY@127.0.0.1:{proxy.port}"
    Store(t, mock.location, write_credentials(t)).fails("HTTP 407; http_proxy names a proxy")
    restore(t, ["--archive", f"127.0.0.1:{mock.port}/acme"], "new")[0].fails("write https://")
