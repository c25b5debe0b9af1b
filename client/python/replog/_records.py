"""Converts records to and from messages. This runs for each record, and sets the client's speed."""

from collections import deque
from collections.abc import Iterable, Sequence
from typing import Any

from . import replog_pb2 as pb
from ._types import Appended, Record, set_offset

KEPT_LENGTHS = 8192


class Encoded(bytes):
    """An AppendRequest with one record. `encode_records` takes it as a key with the value None."""


class _Heads(dict[int, bytes]):
    """For the length of a field, its tag and that length as a varint. Empty fields have none."""

    def __init__(self, field: int, prefix: bytes = b"") -> None:
        super().__init__({0: prefix})
        self._start = prefix + bytes([field << 3 | 2])

    def __missing__(self, length: int) -> bytes:
        digits = [length >> shift & 127 | 128 for shift in range(0, length.bit_length(), 7)]
        digits[-1] &= 127
        head = self._start + bytes(digits)
        if length < KEPT_LENGTHS:
            self[length] = head
        return head


_RECORD = _Heads(pb.AppendRequest.RECORDS_FIELD_NUMBER)
_VALUE = _Heads(pb.WriteRecord.VALUE_FIELD_NUMBER)
_PUT, _DELETE = (_Heads(pb.WriteRecord.KEY_FIELD_NUMBER, pb.WriteRecord(op=op).SerializeToString())
                 for op in (pb.PUT, pb.DELETE))


def encode_records(records: Iterable[tuple[bytes, bytes | None]]) -> bytes:
    """Returns an AppendRequest with only these keys and values. The value None is a delete."""
    parts: list[bytes] = []
    for key, value in records:
        if value is None:
            if type(key) is Encoded:
                parts.append(key)
                continue
            key_head, value = _DELETE[len(key)], b""
        else:
            key_head = _PUT[len(key)]
        value_head = _VALUE[len(value)]
        parts += (_RECORD[len(key_head) + len(key) + len(value_head) + len(value)], key_head, key,
                  value_head, value)
    return b"".join(parts)


def encode_put(key: bytes, value: bytes) -> bytes:
    """Is `encode_records` for a single put."""
    fields = _PUT[len(key)] + key + _VALUE[len(value)]
    return b"".join((_RECORD[len(fields) + len(value)], fields, value))


def decode_appended(seqs: Sequence[int]) -> list[Appended]:
    """Returns the results for pairs of a first and a last seq, without the slow constructor."""
    results, new = [], object.__new__
    for first_seq, last_seq in zip(seqs[::2], seqs[1::2]):
        result = new(Appended)
        fields = result.__dict__
        fields["first_seq"], fields["last_seq"] = first_seq, last_seq
        results.append(result)
    return results


def decode_records(reply: pb.ReadReply) -> list[Record]:
    """Returns the records of a reply without markers."""
    found = reply.records
    if not (found and found[0].HasField("offset")):
        return _decode_plain(found)
    offsets: Sequence[int] = range(found[0].offset, found[-1].offset + 1)
    if len(offsets) == len(found):
        records = _decode_consecutive(found)
    elif not found[-1].HasField("offset"):  # see Record.offset in replog.proto
        shift = found[0].offset - found[0].seq
        records, offsets = _decode_plain(found), [r.seq + shift for r in found]
    else:
        records, offsets = _decode_plain(found), [r.offset for r in found]
    deque(map(set_offset, records, offsets), 0)  # is faster than a loop
    if reply.extras:
        for record, r in zip(records, found):
            decode_extras(r, record.__dict__)
    return records


def decode_extras(r: pb.Record, attributes: dict[str, Any]) -> None:
    """Adds the headers, the event time and the TTL to a record or job, if it has them."""
    if headers := r.headers:
        attributes["headers"] = tuple([(h.name, None if h.null_value else h.value)
                                       for h in headers])
    if r.HasField("event_time_ms"):
        attributes["event_time_ms"] = r.event_time_ms
    if ttl_ms := r.ttl_ms:
        attributes["ttl_ms"] = ttl_ms


def _decode_consecutive(found: Iterable[pb.Record]) -> list[Record]:
    """Is `_decode_plain` with fewer reads of fields: a batch has one time, and consecutive seqs."""
    records, new, delete = [], object.__new__, pb.DELETE
    ends_batch, seq, time_us = True, 0, 0
    for r in found:
        if ends_batch:
            seq, time_us = r.seq, r.time_us
        else:
            seq += 1
        record, value = new(Record), r.value
        fields = record.__dict__
        fields["seq"] = seq
        fields["op"] = "PUT" if value or r.op != delete else "DELETE"
        fields["key"] = r.key
        fields["value"] = value
        fields["time_us"] = time_us
        fields["ends_batch"] = ends_batch = r.ends_batch
        records.append(record)
    return records


def _decode_plain(found: Iterable[pb.Record]) -> list[Record]:
    """Avoids the constructor of the frozen class, which would double the cost of reading."""
    records, new, delete = [], object.__new__, pb.DELETE
    for r in found:
        record = new(Record)
        fields = record.__dict__
        fields["seq"] = r.seq
        fields["op"] = "DELETE" if r.op == delete else "PUT"
        fields["key"] = r.key
        fields["value"] = r.value
        fields["time_us"] = r.time_us
        fields["ends_batch"] = r.ends_batch
        records.append(record)
    return records
