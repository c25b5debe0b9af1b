"""Tests what the history of named logs writes, and how its space and its bytes leave the disk."""

import contextlib
import os
import pathlib
import random
import re

from harness import check, equal, wait
from many_logs import carry
from named_logs import SMALL_WAL, Logs
from small_disks import fill, small_disk


def each_file(node, measure):
    for path in pathlib.Path(node.dir, "store").rglob("*"):
        if path.suffix in (".sst", ".run"):
            with contextlib.suppress(FileNotFoundError):
                yield measure(path)


def store_mib(node):
    return sum(each_file(node, lambda path: path.stat().st_blocks)) / 2048


def written_bytes(node):
    text = pathlib.Path(f"/proc/{node.process.pid}/io").read_text()
    return int(re.search(r"wchar: (\d+)", text)[1])


def test_logs_with_retention_are_written_once_after_the_wal(t):
    c = t.cluster(1, ["--store-write-buffer-bytes", "1M", "--segment-bytes", "2M"])
    logs, rng = Logs(t, c[1]), random.Random(1)
    logs.create("kept")
    for n in range(10):
        logs.create(f"{n}", retain_bytes=1 << 20)
    before, kept = written_bytes(c[1]), []
    for _ in range(100):
        kept.append(logs.put("kept", b"", rng.randbytes(5000)))
        for n in range(10):
            logs.put(f"{n}", b"", rng.randbytes(100000))
    wait(lambda: store_mib(c[1]) < 20, 60, "the space of dropped records returns")
    times = (written_bytes(c[1]) - before) / 100e6
    check(times < 3, f"each byte was written {times:.1f} times")
    c[1].kill()
    c[1].start()
    c.ready()
    equal(Logs(t, c[1]).seqs("kept"), kept, "the log without retention")


def test_deleted_records_and_keys_leave_the_files_despite_a_restart(t):
    c = t.cluster(1, SMALL_WAL)
    logs, rng = Logs(t, c[1]), random.Random(2)
    values = {"small": rng.randbytes(40), "large": rng.randbytes(9000), "cut": rng.randbytes(9000)}
    for log in ("busy", *values):
        logs.create(log)
    seqs = {log: logs.put(log, b"" if log == "cut" else b"k", v) for log, v in values.items()}
    last_seq = logs.put("cut", b"", b"stays")
    carry(logs, c[1], last_seq)

    def stored():
        files = b"".join(each_file(c[1], pathlib.Path.read_bytes))
        return {log for log, value in values.items() if value[10:30] in files}

    wait(lambda: stored() == set(values), 10, "the files have all values")
    logs("DeleteLog", log="small")
    logs("DeleteLog", log="large")
    logs("Truncate", log="cut", upto=seqs["cut"])
    c.stop()
    c[1].start()
    c.ready()
    wait(lambda: not stored(), 90, "the values leave the files", 0.5)
    equal(Logs(t, c[1]).seqs("cut"), [last_seq], "the rest of the truncated log")


def deleting_needs_no_room(t, old=None, *options, no_kv):
    """The program `old` writes the log, with these options."""
    t.data_dir = os.path.join(t.dir, "disk")
    small_disk(t.data_dir, 1500)
    sizes = ["--segment-bytes", "4M", "--store-write-buffer-bytes", "4M"]
    c = t.cluster(1, [*sizes, *options], start=False)
    c[1].program = old
    c.start().ready()
    logs = Logs(t, c[1])
    logs.create("big", no_kv=no_kv)
    c.cli("--log", "big", "bench", "--fill", 150000, call_ms=60000).ok()
    c.cli("checkpoint").ok()
    check(store_mib(c[1]) > 140, "the store has the log")
    if old:
        c.stop()
        c[1].program, c[1].extra = None, sizes
        logs = Logs(t, c.start().leader())
    fill(t.data_dir, 10)
    wait(lambda: "disk_space_low" in c[1].log(), 10, "the disk is full")
    logs("DeleteLog", log="big")
    wait(lambda: store_mib(c[1]) < 20, 60, "the space returns")
    wait(lambda: c.cli("append", "k", "v").rc == 0, 30, "appends resume")


def test_deleting_records_needs_no_room(t):
    deleting_needs_no_room(t, no_kv=True)


def test_deleting_keys_needs_no_room(t):
    deleting_needs_no_room(t, no_kv=False)
