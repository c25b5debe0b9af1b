"""Compares the log library with the write-ahead logs of RocksDB and SQLite."""

import argparse
import math
import os
import tempfile

from figures import Figure, Figures, checked
from install import c_program
from processes import Group

RECORD_BYTES = "256"
LOGS = {"replog/wal.h": ("replog", "sync"), "RocksDB, `sync=1`": ("rocksdb", "sync"),
        "SQLite, WAL mode, `synchronous=FULL`": ("sqlite",),
        "replog/wal.h, no fsync": ("replog", "none"), "RocksDB, no fsync": ("rocksdb", "none")}


def rate(o: argparse.Namespace, threads: str, program: str, *sync: str) -> float:
    seconds = str(math.ceil(2 * o.scale))
    os.sync()
    with tempfile.TemporaryDirectory(dir=o.data) as directory:
        if program == "replog":
            command = [f"{o.bin}/replog", "--json", "wal", "bench", "--dir", directory, "--threads",
                       threads, "--size", RECORD_BYTES, "--sync", *sync, "--seconds", seconds,
                       "--warmup", "1"]
        else:
            command = [c_program(program), directory, threads, "1", RECORD_BYTES, seconds, "1",
                       *sync]
        return checked(Group(directory).output("load", command, 100))["records_per_s"]


def wal(o: argparse.Namespace) -> Figures:
    """Each append, put or INSERT is a call of its own. RocksDB also inserts into its table in
    memory."""
    for column in ("1 thread", "16 threads", "64 threads") * math.ceil(3 * o.scale):
        for row, log in LOGS.items():
            yield Figure("wal", row, rate(o, column.split()[0], *log), "/s", column)


GROUPS = [wal]
