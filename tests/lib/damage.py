"""Damages the files of a member."""

import contextlib
import ctypes
import errno
import os
import pathlib

from harness import Failure, check, needs

PAGE = 4096


def hash64(data):
    """Returns the hash of src/base/hash.h, for forged blocks and files."""
    try:
        function = ctypes.CDLL("libxxhash.so.0").XXH3_64bits
    except OSError:
        function = None
    needs(function, "no libxxhash.so.0")
    function.restype, function.argtypes = ctypes.c_uint64, [ctypes.c_char_p, ctypes.c_size_t]
    return function(data, len(data))


def flip(path, offset, count=8):
    with open(path, "r+b") as f:
        f.seek(offset)
        data = f.read(count)
        f.seek(offset)
        f.write(bytes(b ^ 0xA5 for b in data))


def flip_a_record(node, files, value):
    """Damages a record with this value, and returns the file. It is in the first file that has such
    records, because earlier ones may have only control records. Takes the last one that starts in
    the first half of the used bytes, or the first one. Never damages the zeros after a group, which
    are not read."""
    for file in files:
        path = os.path.join(node.dir, file)
        with open(path, "rb") as f:
            data = f.read()
        at = data.rfind(value, 0, len(data.rstrip(b"\0")) // 2)
        at = at if at >= 0 else data.find(value)
        if at >= 0:
            flip(path, at)
            return file
    raise Failure(f"no record like {value[:8]}... in {files}")


def run_files(node):
    return sorted(pathlib.Path(node.dir, "store", "runs").glob("*.run"))


def flip_bit(path, offset):
    with open(path, "r+b") as f:
        f.seek(offset)
        byte = f.read(1)[0]
        f.seek(offset)
        f.write(bytes([byte ^ 1]))


def data_pages(fd):
    """Returns the numbers of the pages of a file that are no holes."""
    pages, end = [], 0
    try:
        while True:
            start = os.lseek(fd, end, os.SEEK_DATA)
            end = os.lseek(fd, start, os.SEEK_HOLE)
            pages += range(start // PAGE, (end + PAGE - 1) // PAGE)
    except OSError as e:
        if e.errno != errno.ENXIO:
            raise
    return pages


def flip_runs(node, shares):
    """Flips a bit at each share of a member's runs, and never in a hole. The first byte of a page
    is never padding. A member that runs may delete a file meanwhile."""
    pages = []
    for path in run_files(node):
        with contextlib.suppress(FileNotFoundError), path.open("rb") as file:
            pages += [(path, page * PAGE) for page in data_pages(file.fileno())]
    check(pages, f"member {node.id} has runs")
    for page in {pages[int(len(pages) * share)] for share in shares}:
        with contextlib.suppress(FileNotFoundError):
            flip_bit(*page)


def flip_table(node, share):
    """Flips a bit in a member's largest table, whose first 90 % are entries."""
    path = max(pathlib.Path(node.dir, "store").glob("*.sst"), key=lambda p: p.stat().st_size)
    flip_bit(path, int(path.stat().st_size * share))
