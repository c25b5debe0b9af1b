"""Measures the archive against its goals. README.md has the method."""

import argparse
import base64
import contextlib
import json
import os
import re
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time
import zlib
from collections.abc import Iterator
from typing import Any

from cluster import MIB
from logs import GIB, Row, cluster_of, main, ratio
from processes import Failed
from steps import ROOT
from systems import NODES

sys.path.append(os.path.join(ROOT, "tests", "lib"))
from s3_mock import BUCKET, KEY_ID, REGION, SECRET  # noqa: E402
from s3_servers import S3Server, request  # noqa: E402

LOCAL_MIB, VALUE_BYTES, ROUNDS = 128, 8192, 5
HISTORY_MIB_PER_S = 20  # about half of the top rate of a named log on two cores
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


@contextlib.contextmanager
def archiving(o: argparse.Namespace, ids: tuple[int, ...], relayed: bool = False,
              is_apart: bool = False) -> Iterator[Any]:
    """Yields a cluster whose archive is not enabled yet. Its `s3` is a Relay or the server."""
    os.environ.update(AWS_ACCESS_KEY_ID=KEY_ID, AWS_SECRET_ACCESS_KEY=SECRET, AWS_REGION=REGION)
    directory = tempfile.mkdtemp(dir="/dev/shm" if is_apart else o.data)
    server = S3Server(directory, "minio", priority=19 * is_apart)
    s3 = Relay(server.port) if relayed else server
    try:
        with cluster_of(o, ids, "--archive", f"{s3.endpoint}/{BUCKET}/replog", "--local-bytes",
                        f"{LOCAL_MIB}M") as c:
            c.s3 = s3
            yield c
    finally:
        server.process.kill()
        server.process.wait()
        shutil.rmtree(directory)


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
    checksum = 0
    for _ in range(max(int(size_bytes) // (16 * MIB), 1)):
        text = base64.b64encode(os.urandom(12 * MIB))
        checksum = zlib.crc32(text, checksum)
        writer.stdin.write(b"".join(text[i:i + VALUE_BYTES] + b"\n"
                                    for i in range(0, len(text), VALUE_BYTES)))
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


def levels_off(what: str, samples: list[int]) -> Row:
    half = len(samples) // 2
    first, second = max(samples[:half]) / MIB, max(samples[half:]) / MIB
    return (f"{what}: the peak of the second half against the first", "at most 120 %",
            ratio(second, first, " MiB"), second <= 1.2 * first)


def history(o: argparse.Namespace) -> Iterator[Row]:
    size_bytes = 20 * LOCAL_MIB * MIB * o.scale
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
            is_equal = read_checksum(c, log) == written
            for_reads = requests(c) - before - for_writes
            time.sleep(15)
            before = requests(c)
            time.sleep(30 * o.scale)
            idle = requests(c) - before
        what = f"{size_bytes / MIB:,.0f} MiB in {name}"
        yield f"{what}: read back", "the same bytes", "equal" if is_equal else "different", is_equal
        yield levels_off(f"{what}, disk", disk)
        yield levels_off(f"{what}, memory", memory)
        writes, reads = (n * GIB / size_bytes for n in (for_writes, for_reads))
        yield (f"{what}: requests for a GiB", "under 500",
               f"{writes:.0f} to write it, {reads:.0f} to read it", max(writes, reads) < 500)
        yield f"{what}: requests in {30 * o.scale:g} idle seconds", "0", str(idle), idle == 0


def appends(o: argparse.Namespace) -> Iterator[Row]:
    seconds = max(round(20 * o.scale), 1)
    with cluster_of(o, NODES) as c:
        rate = round(c.bench("top", seconds // 2 + 1)["records_per_s"] / 2)
    runs: dict[bool, list[dict[str, Any]]] = {False: [], True: []}
    for _ in range(3):
        for is_enabled, figures in runs.items():
            with archiving(o, NODES, is_apart=True) as c:
                if is_enabled:
                    enable(c)
                figures.append(c.bench("half", seconds, "--rate", str(rate), "--warmup", "10"))
                figures[-1]["lag_ms"] = status(c)["lag_ms"]
    (rate_off, p99_off), (rate_on, p99_on) = (
        [statistics.median(f[key] for f in figures) for key in ("records_per_s", "p99_us")]
        for figures in runs.values())
    what = "appends at half of the top rate, with the archive against without"
    yield f"{what}: rate", "99 %", ratio(rate_on, rate_off, "/s"), rate_on >= 0.99 * rate_off
    yield (f"{what}: p99", "at most 200 %", ratio(p99_on / 1000, p99_off / 1000, " ms", 1),
           p99_on <= 2 * p99_off)
    lag_s = max(f["lag_ms"] for f in runs[True]) / 1000
    yield "the lag of the backup at the end of these", "at most 10 s", f"{lag_s:.1f} s", lag_s <= 10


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


def reads(o: argparse.Namespace) -> Iterator[Row]:
    with archiving(o, (1,), relayed=True) as c:
        enable(c)
        fill(c, log := LOGS["a named log"], max(2 * GIB * o.scale, 2 * LOCAL_MIB * MIB))
        catch_up(c)
        c.rest()
        for c.s3.delay_s in (0, 0.03):
            own, curl = [], []
            for _ in range(ROUNDS):
                own.append(c.run(*log, "bench", "--read", "--seconds", 600)[-1]["mib_per_s"])
                curl.append(curl_mib_per_s(c))
            a, b = statistics.median(own), statistics.median(curl)
            yield (f"cold reads against curl, with {1000 * c.s3.delay_s:.0f} ms for each request",
                   "70 %", ratio(a, b, " MiB/s"), a >= 0.7 * b)
        time.sleep(7)  # the cache empties
        before = requests(c)
        seq = c.run("log", "list", "old")[0]["first_seq"]
        c.run(*log, "read", "--from", seq + 5000, "--to", seq + 5001)
        n = requests(c) - before
        yield "requests for the first record", "at most 3", str(n), n <= 3


if __name__ == "__main__":
    sys.exit(main("archive", __doc__, {f.__name__: f for f in (history, appends, reads)}))
