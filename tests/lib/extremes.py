"""Batches and names at the limits of include/replog/limits.h, and clusters with high seqs."""

import base64
import ctypes
import pathlib
import random
import struct
import time

from harness import Cluster, shorten, sound

KEY_BYTES, VALUE_BYTES, BATCH_BYTES, BATCH_RECORDS = 1 << 16, 1 << 20, 3 << 20, 65535
RECORD_BYTES, NAME_BYTES = 8, 128
BEGIN, ENTRIES, STORE, END = range(1, 5)  # items of a backup
CHECKPOINT, TERM = 17, 18


def longest_name(start):
    return str(start).ljust(NAME_BYTES, "#")


def hashed(content):
    xxh3 = ctypes.CDLL("libxxhash.so.0").XXH3_64bits
    xxh3.restype, xxh3.argtypes = ctypes.c_uint64, [ctypes.c_char_p, ctypes.c_size_t]
    return struct.pack("<Q", xxh3(content, len(content))) + content


def empty_backup(seq, term):
    """Returns a backup (src/backup/format.h) without data, whose log was truncated before `seq`."""
    def item(kind, content):
        return hashed(struct.pack("<4sHHI", b"RLK1", 1, kind, 20 + len(content)) + content)

    def control_block(at, chain, op, value):
        return hashed(struct.pack("<4sHHII6Q8sII", b"RLB1", 1, 4, 88 + len(value), 1, at, term,
                                  now_us, 0, 0, 0, chain, op, len(value)) + value)

    def position(at, chain):
        return struct.pack("<2Q8s", at, term, chain)

    now_us, chain = time.time_ns() // 1000, b"anything"
    first = control_block(seq, chain, TERM, b"")
    last = control_block(seq + 1, first[:8], CHECKPOINT, struct.pack("<2Q", seq, seq - 1))
    return (item(BEGIN, struct.pack("<2Q", 1, now_us) + position(seq - 1, chain)) + first
            + item(ENTRIES, b"") + item(STORE, position(seq, first[:8]) + bytes(16)) + last
            + item(END, position(seq + 1, last[:8])))


def restored_cluster(t, backup, name, extra=()):
    node = t.node(1, name)
    node.members, node.extra = f"1={node.address}", ["--election-ms", "2500", *extra]
    t.run(t.replog, "restore", backup, "--dir", node.dir, "--id", "1").ok()
    c = Cluster(t, [node.start()])
    c.created = True
    c.leader()
    return c


def cluster_from(t, seq, extra=()):
    """Returns a cluster of one member without records, whose seqs are above `seq`."""
    backup = pathlib.Path(t.dir, "empty.backup")
    backup.write_bytes(empty_backup(seq, term=2 + (seq >> 32)))
    return restored_cluster(t, backup, "first", extra)


# A batch is a list of keys with their values. The value None makes a DELETE.

def full_batch(count, key_bytes):
    """Returns `count` records that have exactly the size of the largest batch."""
    each, rest = divmod(BATCH_BYTES - count * (RECORD_BYTES + key_bytes), count)
    return [(random.randbytes(key_bytes), random.randbytes(each + (i < rest)))
            for i in range(count)]


def fullest_batch():
    """Returns the batch that is largest in a reply."""
    return full_batch(BATCH_RECORDS, 8)


def lead_in():
    """Returns a batch that nearly fills a usual reply."""
    return [(b"lead", random.randbytes(random.randrange(200_000, 260_000)))]


def extreme_batches():
    """Returns a batch at each limit, and a full one of a random shape, in a random order."""
    count = int(3 * (BATCH_RECORDS / 3) ** random.random())
    long_keys = full_batch(47, KEY_BYTES)
    batches = [fullest_batch(), full_batch(3, KEY_BYTES), long_keys,
               full_batch(count, random.randrange(min(KEY_BYTES, BATCH_BYTES // count - 8))),
               [(key, None) for key, _ in long_keys[7:]], [(b"", b"")] * BATCH_RECORDS,
               [(b"\xff" * KEY_BYTES, bytes(VALUE_BYTES))],
               [(bytes(KEY_BYTES), b"\1" * VALUE_BYTES)]]
    random.shuffle(batches)
    return [b for batch in batches for b in (lead_in(), batch)]


def append_all(logs, log, batches, **fields):
    """Appends with a named_logs.Logs. Returns (seq, key, value, ends_batch) for each record."""
    records = []
    for batch in batches:
        writes = [logs.pb.WriteRecord(op="PUT" if value is not None else "DELETE", key=key,
                                      value=value) for key, value in batch]
        first = logs("Append", log=log, records=writes, **fields).first_seq
        records += [(first + i, key, value, i + 1 == len(batch))
                    for i, (key, value) in enumerate(batch)]
    return records


def pairs_of(records):
    """Returns (key, value, seq) for each key that these records leave in the store."""
    last = {key: (key, value, seq) for seq, key, value, _ in records if key}
    return sorted(pair for pair in last.values() if pair[1] is not None)


def from_grpc(records):
    return [(r.seq, r.key, None if r.op == 2 else r.value, r.ends_batch) for r in records]


def from_driver(rows):
    return [(seq, key, None if op == "delete" else value, bool(ends))
            for seq, op, key, value, ends in rows]


def from_json(lines):
    def part(line, name):
        return line[name].encode() if name in line else base64.b64decode(line[f"{name}_b64"])

    return [(line["seq"], part(line, "key"),
             None if line["op"] == "DELETE" else part(line, "value"), line.get("ends_batch"))
            for line in lines]


def same(got, wanted, what):
    """Compares long lists, and reports their first difference."""
    for i, (one, other) in enumerate(zip(got, wanted)):
        if one != other:
            sound(False, f"{what}, item {i}: got {shorten(one)}, wanted {shorten(other)}")
    sound(len(got) == len(wanted), f"{what}: got {len(got)} items, wanted {len(wanted)}")
