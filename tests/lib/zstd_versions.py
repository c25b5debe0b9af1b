"""The two kinds of libzstd that members may have, and damaged frames that tell them apart."""

import ctypes
import functools
import pathlib
import random
import shutil
import subprocess

import kafka_wire as wire
from harness import Failure, needs
from kafka_codecs import MOST_BYTES, ZSTD, compress
from npm import CACHE, cached

# Debian 12 has 1.5.4, and Debian 13 has 1.5.7. The one that the system lacks is from conda-forge.
OLD, NEW = "zstd>=1.5.4,<1.5.6", "zstd=1.5.7"
NAME = "libzstd.so.1"


@functools.cache
def folder(version):
    """Returns a folder with only that library, or None for the library of the system."""
    def install(directory):
        needs(shutil.which("micromamba"), f"neither {version} nor micromamba")
        done = subprocess.run(["micromamba", "create", "-y", "-p", directory / "env", "-c",
                               "conda-forge", version], capture_output=True, text=True,
                              timeout=600, check=False)
        needs(done.returncode == 0, f"micromamba cannot install {version}: {done.stderr[-200:]!r}")
        shutil.copy(directory / "env/lib" / NAME, directory)
        shutil.rmtree(directory / "env")
    if (ctypes.CDLL(NAME).ZSTD_versionNumber() < 10506) == (version == OLD):
        return None
    return cached(CACHE, [], install, "zstd-old" if version == OLD else "zstd-new")


def give(node, version, program=None):
    """Lets a member that is stopped use that library, with this build or another `replogd`."""
    script = pathlib.Path(f"{node.dir}-replogd")
    script.write_text(f"#!/bin/sh\nLD_LIBRARY_PATH='{folder(version) or ''}' "
                      f"exec '{program or node.test.replogd}' \"$@\"\n")
    script.chmod(0o755)
    node.program = str(script)


@functools.cache
def library(version):
    path = folder(version) / NAME if folder(version) else NAME
    return ctypes.CDLL(str(path), mode=ctypes.RTLD_LOCAL | 8)  # 8: RTLD_DEEPBIND


def decoded(version, frame, out=ctypes.create_string_buffer(MOST_BYTES)):
    """Returns the bytes that a library finds; none after an error."""
    n = library(version).ZSTD_decompress(out, ctypes.c_size_t(len(out)), frame,
                                         ctypes.c_size_t(len(frame)))
    return ctypes.string_at(out, max(n, 0))


def meaning(version, frame, count):
    """Returns the records that a library finds, or None unless all are whole and have keys."""
    plain = decoded(version, frame)
    try:
        records = wire.records_of(wire.sealed(plain, count), 0) if plain else []
    except (Failure, AttributeError, IndexError, OverflowError, TypeError, ValueError):
        return None
    is_whole = records and all(r.key for r in records) and wire.encoded(records) == plain
    return records if is_whole else None


def texts(count):
    """Returns records whose keys and values are compressed with Huffman's code."""
    def text(size):
        return "".join(random.choices("etaoinshrdlu", range(12, 0, -1), k=size)).encode()
    return [wire.Record(text(30), text(60) + b"." * 20, (), wire.PAST, i) for i in range(count)]


def flips(records):
    """Yields the frame of these records with each single bit flipped, in a random order."""
    frame = compress(ZSTD, wire.encoded(records))
    for bit in random.sample(range(8 * len(frame)), 8 * len(frame)):
        yield frame[:bit // 8] + bytes([frame[bit // 8] ^ 1 << bit % 8]) + frame[bit // 8 + 1:]
