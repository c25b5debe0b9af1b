"""Measures the archive."""

import argparse
import base64
import contextlib
import http.server
import itertools
import json
import math
import os
import re
import socket
import statistics
import subprocess
import tempfile
import threading
import time
import urllib.parse
import zlib
from collections.abc import Callable, Iterator
from typing import Any

from cluster import GIB, MIB, NODES, Members, cluster_of
from figures import AGAINST, MEASURED, Figure, Figures, compared, peaks
from machine import processor_seconds
from processes import Failed
from s3_mock import BUCKET, KEY_ID, REGION, SECRET
from s3_servers import S3Server, request

LOCAL_MIB, VALUE_BYTES, ROUNDS = 128, 8192, 5
HISTORY_MIB_PER_S = 12  # below the rate of the moves on two slow cores
DELAY_S, CONNECTION_MIB_PER_S = 0.03, 80  # of the imitated S3
LOGS = {"the default log": (), "a named log": ("--log", "old")}


class Relay:
    """Passes connections on to a port, and delays each GET by delay_s."""

    def __init__(self, port: int) -> None:
        self.delay_s = 0.0
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.endpoint = f"http://127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, args=(port,), daemon=True).start()

    def accept(self, port: int) -> None:
        while True:
            ends = self.listener.accept()[0], socket.create_connection(("127.0.0.1", port))
            for source, target in (ends, ends[::-1]):
                target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                threading.Thread(target=self.copy, args=(source, target), daemon=True).start()

    def copy(self, source: socket.socket, target: socket.socket) -> None:
        view = memoryview(bytearray(MIB))
        with contextlib.suppress(OSError):
            while n := source.recv_into(view):
                if view[:5] == b"GET /":
                    time.sleep(self.delay_s)
                target.sendall(view[:n])
            target.shutdown(socket.SHUT_WR)


class Imitation(http.server.BaseHTTPRequestHandler):
    """S3 in a directory, with a delay for each request, and a rate for each connection. The delay
    follows the request's last byte. Objects of the WAL keep only their names."""

    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):  # the members are killed at the end
            super().handle()

    def wait(self, began: float, size_bytes: int) -> None:
        seconds = size_bytes / MIB / CONNECTION_MIB_PER_S * self.server.slowness
        time.sleep(max(began + seconds - time.monotonic(), 0))

    def reply(self, status: int, size_bytes: int = 0, body: bytes = b"", **headers: str) -> None:
        time.sleep(DELAY_S * self.server.slowness)
        self.wait(time.monotonic(), size_bytes)
        self.send_response_only(status)
        for name, value in {"Content_Length": size_bytes or len(body), **headers}.items():
            self.send_header(name.replace("_", "-"), value)
        self.end_headers()
        self.wfile.write(body)

    def file(self) -> str:
        return os.path.join(self.server.directory, self.path[len(BUCKET) + 2:].replace("/", "+"))

    def do_PUT(self) -> None:
        began, size_bytes = time.monotonic(), int(self.headers["Content-Length"])
        body = self.rfile.read(size_bytes)
        if len(body) == size_bytes:
            with open(self.file(), "wb") as file:
                file.write(b"" if "/wal/" in self.path else body)
            self.wait(began, size_bytes)
            self.reply(200)

    def do_DELETE(self) -> None:
        with contextlib.suppress(FileNotFoundError):
            os.remove(self.file())
        self.reply(204)

    def do_GET(self) -> None:
        if query := dict(urllib.parse.parse_qsl(self.path.partition("?")[2])):
            keys = sorted(name.replace("+", "/") for name in os.listdir(self.server.directory))
            page = "".join(f"<Contents><Key>{k}</Key></Contents>" for k in keys
                           if k.startswith(query["prefix"]) and k > query.get("start-after", ""))
            return self.reply(200, body=f"<ListBucketResult>{page}</ListBucketResult>".encode())
        if not os.path.exists(self.file()):
            return self.reply(404, body=b"<Error><Code>NoSuchKey</Code></Error>")
        with open(self.file(), "rb") as file:
            size = os.fstat(file.fileno()).st_size
            first, last = map(int, re.findall(r"\d+", self.headers["Range"] or f"0-{size}"))
            last = min(last, size - 1)
            self.reply(206 if self.headers["Range"] else 200, last + 1 - first,
                       Content_Range=f"bytes {first}-{last}/{size}")
            self.connection.sendfile(file, first, last + 1 - first)


@contextlib.contextmanager
def imitated(o: argparse.Namespace, ids: tuple[int, ...], slowness: float) -> Iterator[Any]:
    """Yields a cluster with an Imitation. The last flag is its local_bytes."""
    os.environ.update(AWS_ACCESS_KEY_ID=KEY_ID, AWS_SECRET_ACCESS_KEY=SECRET, AWS_REGION=REGION)
    with tempfile.TemporaryDirectory(dir="/dev/shm") as directory, \
            http.server.ThreadingHTTPServer(("127.0.0.1", 0), Imitation, False) as server:
        server.directory, server.slowness, server.request_queue_size = directory, slowness, 128
        server.server_bind()
        server.server_activate()
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            with cluster_of(o, ids, "--election-ms", f"{1000 * slowness:.0f}", "--archive",
                            f"http://127.0.0.1:{server.server_port}/{BUCKET}/replog",
                            "--local-bytes", "100G") as c:
                c.run("archive", "enable")
                c.run("log", "create", "old", "--no-kv")
                catch_up(c)
                yield c
        finally:
            server.shutdown()


@contextlib.contextmanager
def archiving(o: argparse.Namespace, ids: tuple[int, ...], relayed: bool = False,
              is_apart: bool = False) -> Iterator[Any]:
    """Yields a cluster whose archive is not enabled yet. Its `s3` is a Relay or the server."""
    os.environ.update(AWS_ACCESS_KEY_ID=KEY_ID, AWS_SECRET_ACCESS_KEY=SECRET, AWS_REGION=REGION)
    with tempfile.TemporaryDirectory(dir="/dev/shm" if is_apart else o.data) as directory:
        server = S3Server(directory, "minio", priority=19 * is_apart)
        try:
            s3 = Relay(server.port) if relayed else server
            with cluster_of(o, ids, "--archive", f"{s3.endpoint}/{BUCKET}/replog", "--local-bytes",
                            f"{LOCAL_MIB}M") as c:
                c.s3 = s3
                yield c
        finally:
            server.process.kill()
            server.process.wait()


def status(c: Any) -> dict[str, Any]:
    return dict(json.loads(subprocess.run(c.program("archive", "status"), capture_output=True,
                                          check=False).stdout))


def catch_up(c: Any) -> None:
    def is_done() -> bool:
        s = status(c)
        return (s["condition"] == "ok" and s["local_bytes"] <= LOCAL_MIB * MIB
                and s["last_seq"] >= seq)

    seq = c.status()["commit_seq"]
    c.group.wait_for("the archive to catch up", is_done, 600)


def enable(c: Any) -> None:
    c.run("archive", "enable")
    c.run("log", "create", "old")
    catch_up(c)


def requests(c: Any) -> int:
    return int(sum(c.metrics(i)["archive_requests_total"] for i in c.ids))


def fill(c: Any, log: tuple[str, ...], size_bytes: float, watch: Any = lambda: None) -> int:
    """Appends random values, and returns their checksum. Calls `watch` every 16 MiB."""
    writer = subprocess.Popen(c.program(*log, "append", "--file", "-", "--batch", "16"),
                              stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
    checksum, pool = 0, memoryview(base64.b64encode(os.urandom(13 * MIB)))
    for step in range(max(int(size_bytes) // (16 * MIB), 1)):
        text = pool[step:step + 16 * MIB]  # new random bytes would take a tenth of the processors
        checksum = zlib.crc32(text, checksum)
        writer.stdin.write(b"\n".join([*(text[i:i + VALUE_BYTES]
                                         for i in range(0, len(text), VALUE_BYTES)), b""]))
        watch()
    writer.stdin.close()
    if writer.wait():
        raise Failed("replog append has failed")
    return checksum


def read_checksum(c: Any, log: tuple[str, ...]) -> int:
    checksum = 0
    with subprocess.Popen([c.program()[0], "-e", c.endpoints, *log, "read"], bufsize=MIB,
                          stdout=subprocess.PIPE) as reader:
        for line in reader.stdout:
            checksum = zlib.crc32(line[line.rindex(b"\t") + 1:-1], checksum)
    return checksum if reader.returncode == 0 else -1


def archive_history(o: argparse.Namespace) -> Figures:
    """Appends random values, which `replog read` must return with the same checksum."""
    size_bytes = max(20 * o.scale, 2) * LOCAL_MIB * MIB
    for name, log in LOGS.items():
        disk: list[int] = []
        memory: list[int] = []

        def watch() -> None:
            time.sleep(max(began + 16 * len(disk) / HISTORY_MIB_PER_S - time.monotonic(), 0))
            disk.append(c.disk_bytes())
            memory.append(max(map(c.memory_bytes, NODES)))

        with archiving(o, NODES) as c:
            enable(c)
            before, began = requests(c), time.monotonic()
            written = fill(c, log, size_bytes, watch)
            catch_up(c)
            for_writes = requests(c) - before
            if read_checksum(c, log) != written:
                raise Failed(f"{name} has not returned the bytes that were appended")
            for_reads = requests(c) - before - for_writes
            time.sleep(15)
            before = requests(c)
            time.sleep(30 * o.scale)
            idle = requests(c) - before
        what = f"{size_bytes / MIB:,.0f} MiB in {name}"
        yield from peaks("archive", f"{what}, disk", disk)
        yield from peaks("archive", f"{what}, memory", memory)
        for verb, n in (("write", for_writes), ("read", for_reads)):
            yield Figure("archive", f"{what}: requests to {verb} a GiB", n * GIB / size_bytes)
        yield Figure("archive", f"{what}: requests in {30 * o.scale:g} idle seconds", idle, least=0)


def archive_appends(o: argparse.Namespace) -> Figures:
    """MinIO has the lowest priority, and its data in memory, because a real service shares neither
    processor nor disk with the members."""
    what = "appends at half of the top rate, with the archive against without"
    with cluster_of(o, NODES) as c:
        rate = round(c.load("", 10 * o.scale)["records_per_s"] / 2)
    for column in (AGAINST, MEASURED) * math.ceil(3 * o.scale):
        with archiving(o, NODES, is_apart=True) as c:
            if column == MEASURED:
                enable(c)
            report = c.load("", 20 * o.scale, "--rate", rate, "--warmup", 10)
            yield Figure("archive", f"{what}: rate", report["records_per_s"], "/s", column)
            yield Figure("archive", f"{what}: p99", report["p99_us"] / 1000, " ms", column)
            if column == MEASURED:
                yield Figure("archive", "the lag of the backup at the end of these",
                             status(c)["lag_ms"] / 1000, " s", least=0)


def curl_mib_per_s(c: Any) -> float:
    """Fetches all objects with old records, one after the other on one connection."""
    bucket = f"{c.s3.endpoint}/{BUCKET}"
    keys = re.findall(r"<Key>([^<]*/logs/[^<]*)</Key>",
                      subprocess.check_output(request(f"{bucket}?list-type=2"), text=True))
    more = [word for key in keys[1:] for word in (f"{bucket}/{key}", "--output", os.devnull)]
    began = time.monotonic()
    sizes = subprocess.check_output([*request(f"{bucket}/{keys[0]}", "--output", os.devnull,
                                              "--write-out", "%{size_download}\n"), *more])
    return sum(map(int, sizes.split())) / MIB / (time.monotonic() - began)


def archive_reads(o: argparse.Namespace) -> Figures:
    """Times the moves of records that are appended at full speed, and then reads them. All requests
    pass a relay, which adds the delay."""
    with archiving(o, (1,), relayed=True) as c:
        enable(c)
        began = time.monotonic()
        size_mib = max(16 * round(128 * o.scale), 2 * LOCAL_MIB)
        fill(c, log := LOGS["a named log"], size_mib * MIB)
        catch_up(c)
        yield Figure("archive", "the highest rate at which records move to the archive",
                     status(c)["archived_bytes"] / MIB / (time.monotonic() - began), " MiB/s")
        c.rest()
        for c.s3.delay_s in (0, 0.03):
            row = f"cold reads against curl, with {1000 * c.s3.delay_s:.0f} ms for each request"
            for _ in range(ROUNDS):
                own = c.run(*log, "bench", "--read", "--seconds", 600)[-1]
                if own["mib_per_s"] * own["seconds"] < 0.99 * size_mib:  # both are rounded
                    raise Failed(f"the reader lacks a part of {size_mib:g} MiB: {own}")
                yield from compared("archive", row, own["mib_per_s"], curl_mib_per_s(c), " MiB/s")
        time.sleep(7)  # the cache empties
        before = requests(c)
        seq = c.run("log", "list", "old")[0]["first_seq"]
        c.run(*log, "read", "--from", seq + 5000, "--to", seq + 5001)
        yield Figure("archive", "requests for the first record", requests(c) - before)


def processor_s(c: Any) -> float:
    """Returns the processor time of all members."""
    return sum(processor_seconds(process.pid) for process in c.nodes.values())


def follow(c: Any, goes_on: Callable[[dict[str, Any]], bool]) -> list[dict[str, Any]]:
    """Returns the statuses until `goes_on` is false, with their times."""
    seen: list[dict[str, Any]] = []
    while not seen or goes_on(seen[-1]):
        c.group.check()
        time.sleep(0.2)
        seen.append(status(c) | {"s": time.monotonic()})
        if seen[-1]["condition"] in ("failing", "damaged") or seen[-1]["s"] > seen[0]["s"] + 600:
            raise Failed(f"the archive does not work: {seen[-1]}")
    return seen


def moved_mib_per_s(seen: list[dict[str, Any]]) -> float:
    """Fits a line, because the objects arrive in bursts."""
    return statistics.linear_regression([s["s"] for s in seen],
                                        [s["archived_bytes"] / MIB for s in seen]).slope


def archive_moves(o: argparse.Namespace) -> Figures:
    """Moves records to an imitated S3: first a backlog, then during appends at the rate of one
    connection. A --scale below 1 slows down S3 and the appends, to at most a tenth. Three members
    share one disk and its processors, which may not suffice for these appends."""
    speed = min(max(o.scale, 0.1), 1)
    rate, seconds = CONNECTION_MIB_PER_S * speed, 30 * max(o.scale, 1)
    for ids, (name, log) in itertools.product(((1,), NODES), LOGS.items()):
        row = (f"{name} of {len(ids)} member{'s' * (len(ids) > 1)}, S3 with "
               f"{1000 * DELAY_S / speed:.0f} ms and {rate:.0f} MiB/s a connection")
        with imitated(o, ids, 1 / speed) as c:
            c.run(*log, "bench", "--size", VALUE_BYTES, "--batch", 16, "--fill",
                  round((LOCAL_MIB + 80 + rate * seconds / 2) * MIB / VALUE_BYTES))
            seq = c.status()["commit_seq"]
            follow(c, lambda s: s["last_seq"] < seq)
            c.checkpoint()
            c.kill(*ids)
            c.flags = (*c.flags[:-1], f"{LOCAL_MIB}M")
            Members.start(c)
            c.wait_whole()
            follow(c, lambda s: not s["archived_bytes"])
            seen = follow(c, lambda s: s["local_bytes"] > LOCAL_MIB * MIB)
            yield Figure("archive", f"{row}: moves alone", moved_mib_per_s(seen), " MiB/s")
            load = c.begin("appends", c.program(
                *log, "bench", "--size", VALUE_BYTES, "--batch", 16, "--warmup", 0, "--rate",
                round(rate * MIB / VALUE_BYTES / 16), "--seconds", math.ceil(1.5 * seconds),
                "--dir", c.directory))
            term = c.status()["term"]
            time.sleep(seconds / 2)
            began, before_s = time.monotonic(), processor_s(c)
            seen = follow(c, lambda s: load.process.poll() is None)
            terms = c.status()["term"] - term
            cores = (processor_s(c) - before_s) / (time.monotonic() - began)
            appended = load.finish(60)["records_per_s"] * VALUE_BYTES / MIB
            for what, value, unit in (
                    ("appends", appended, " MiB/s"),
                    ("moves", moved_mib_per_s(seen), " MiB/s"),
                    ("longest lag of the backup", max(s["lag_ms"] for s in seen) / 1000, " s"),
                    ("most local records", max(s["local_bytes"] for s in seen) / MIB, " MiB"),
                    ("memory of a member", max(map(c.memory_bytes, ids)) / MIB, " MiB"),
                    ("processors of all members", cores, ""),
                    ("elections", terms, "")):
                yield Figure("archive", f"{row}, during appends: {what}", value, unit, least=0)


GROUPS = [archive_history, archive_appends, archive_reads, archive_moves]
