"""A file system with the limits of a cloud volume. Needs root, /dev/fuse and Linux 6.2.

It is ext4 on a loop device, whose file a process of ours serves through FUSE. So the limits also
bind the journal and the write-back of the page cache. Reads and writes share them."""

import collections
import contextlib
import ctypes
import errno
import multiprocessing
import os
import pathlib
import select
import signal
import struct
import subprocess
import tempfile
import time
from collections.abc import Iterator
from typing import NamedTuple

from cluster import GIB, MIB
from processes import LIBC, Failed, die_with_parent

SIZE_BYTES, REQUEST_BYTES, DIRTY_BYTES = 24 * GIB, 256 << 10, 64 * MIB
BURST_S = 0.1  # that an idle volume saves
# From <linux/fuse.h>.
FORGET, GETATTR, OPEN, READ, WRITE, STATFS, RELEASE, FSYNC = 2, 3, 14, 15, 16, 17, 18, 20
FLUSH, INIT, INTERRUPT, DESTROY, BATCH_FORGET = 25, 26, 36, 38, 42
ASYNC_READ, BIG_WRITES, ASYNC_DIO, MAX_PAGES = 1, 1 << 5, 1 << 15, 1 << 22
DIRECT_IO, PARALLEL_DIRECT_WRITES = 1, 1 << 6
HEADER_BYTES, WRITE_HEADER_BYTES = 40, 80
FIXED_REPLIES = {
    INIT: struct.pack("=4I2H2I2H32x", 7, 38, 0, ASYNC_READ | BIG_WRITES | ASYNC_DIO | MAX_PAGES, 64,
                      64, REQUEST_BYTES, 1, REQUEST_BYTES // 4096, 0),
    GETATTR: struct.pack("=Q8x6Q10I", GIB, 1, SIZE_BYTES, *[0] * 7, 0o100600, 1, 0, 0, 0, 4096, 0),
    OPEN: struct.pack("=QI4x", 1, DIRECT_IO | PARALLEL_DIRECT_WRITES),
    STATFS: struct.pack("=40x3I28x", 4096, 255, 4096),
    **dict.fromkeys((RELEASE, FSYNC, FLUSH, DESTROY), b"")}


class Limits(NamedTuple):
    mib_per_s: float = 30
    requests_per_s: float = 720
    latency_ms: float = 1


class Meter(ctypes.Structure):
    """Is shared with the serving process."""

    _fields_ = [("is_limited", ctypes.c_bool), ("read_bytes", ctypes.c_int64),
                ("written_bytes", ctypes.c_int64)]


def transfer(image: int, request: memoryview, meter: Meter) -> tuple[int, bytes]:
    """Carries out a READ or a WRITE. Returns its size and its reply."""
    operation, offset, size = struct.unpack_from(f"=4xI{HEADER_BYTES}xQI", request)
    if operation == READ:
        meter.read_bytes += size
        return size, os.pread(image, size, offset)
    meter.written_bytes += os.pwrite(image, request[WRITE_HEADER_BYTES:][:size], offset)
    return size, struct.pack("=I4x", size)


def serve(fuse: int, image: int, limits: Limits, meter: Meter) -> None:
    def reply(number: int, body: bytes = b"", error: int = 0) -> None:
        with contextlib.suppress(FileNotFoundError):  # the request was interrupted
            os.writev(fuse, [struct.pack("=IiQ", 16 + len(body), -error, number), body])

    die_with_parent()
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the unmounting needs this process
    request = memoryview(bytearray(2 * REQUEST_BYTES))
    delayed: collections.deque[tuple[float, int, bytes]] = collections.deque()
    bytes_free_at = requests_free_at = 0.0
    while True:
        while delayed and delayed[0][0] <= time.monotonic():
            reply(*delayed.popleft()[1:])
        select.select([fuse], [], [], max(delayed[0][0] - time.monotonic(), 0) if delayed else None)
        try:
            os.readv(fuse, [request])
        except (BlockingIOError, FileNotFoundError):
            continue
        except OSError:  # unmounted
            return
        operation, number = struct.unpack_from("=4xIQ", request)
        if operation in (READ, WRITE):
            (size, body), now = transfer(image, request, meter), time.monotonic()
            if meter.is_limited:
                bytes_free_at = max(bytes_free_at, now - BURST_S) + size / MIB / limits.mib_per_s
                requests_free_at = max(requests_free_at, now - BURST_S) + 1 / limits.requests_per_s
                now = max(bytes_free_at, requests_free_at, now + limits.latency_ms / 1000)
            delayed.append((now, number, body))
        elif operation in FIXED_REPLIES:
            reply(number, FIXED_REPLIES[operation])
        elif operation not in (FORGET, BATCH_FORGET, INTERRUPT):
            reply(number, error=errno.ENOSYS)


def run(*command: object) -> str:
    done = subprocess.run([*map(str, command)], capture_output=True, text=True, check=False,
                          env={"PATH": f"{os.environ['PATH']}:/usr/sbin"})
    if done.returncode:
        raise Failed(f"{command[0]}: {done.stderr.strip()}")
    return done.stdout.strip()


def configure(device: str, undo: contextlib.ExitStack) -> None:
    """Like a cloud volume, the device has no volatile cache. Its settings outlast its file."""
    for name, value in (("queue/max_sectors_kb", REQUEST_BYTES >> 10),
                        ("queue/write_cache", "write through"), ("bdi/strict_limit", 1)):
        path = pathlib.Path("/sys/block", os.path.basename(device), name)
        undo.callback(path.write_text, path.read_text())
        path.write_text(str(value))
    bdi = pathlib.Path("/sys/block", os.path.basename(device), "bdi")
    undo.callback((bdi / "max_ratio").write_text, (bdi / "max_ratio").read_text())
    (bdi / "max_bytes").write_text(str(DIRTY_BYTES))


@contextlib.contextmanager
def mounted(parent: str, limits: Limits) -> Iterator[tuple[str, Meter]]:
    """Yields the directory of a new volume in `parent`. It is unlimited until its meter is set."""
    context = multiprocessing.get_context("fork")
    with contextlib.ExitStack() as undo:
        top = pathlib.Path(undo.enter_context(tempfile.TemporaryDirectory(dir=parent)))
        (file := top / "file").touch()
        (directory := top / "mounted").mkdir()
        image, meter = undo.enter_context(tempfile.TemporaryFile(dir=top)), context.RawValue(Meter)
        image.truncate(SIZE_BYTES)
        fuse = os.open("/dev/fuse", os.O_RDWR | os.O_NONBLOCK)
        undo.callback(os.close, fuse)
        if LIBC.mount(b"volume", bytes(file), b"fuse", 0,
                      b"fd=%d,rootmode=100000,user_id=0,group_id=0" % fuse):
            raise Failed("cannot mount a file with FUSE")
        server = context.Process(target=serve, args=(fuse, image.fileno(), limits, meter))
        server.start()
        undo.callback(server.join)
        undo.callback(server.kill)
        undo.callback(run, "umount", "--lazy", file)
        device = run("losetup", "--find", "--show", "--direct-io=on", "--sector-size", 4096, file)
        undo.callback(run, "losetup", "--detach", device)
        configure(device, undo)
        run("mkfs.ext4", "-q", "-m0", "-E", "nodiscard,assume_storage_prezeroed=1", device)
        run("mount", "-o", "noatime", device, directory)
        undo.callback(run, "umount", directory)
        undo.callback(setattr, meter, "is_limited", False)
        yield str(directory), meter
