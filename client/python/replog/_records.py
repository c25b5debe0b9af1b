"""Converts records to and from messages. This runs for each record, and sets the client's speed."""

from collections.abc import Iterable

from . import replog_pb2 as pb
from ._types import Record

KEPT_LENGTHS = 8192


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
            key_head, value = _DELETE[len(key)], b""
        else:
            key_head = _PUT[len(key)]
        value_head = _VALUE[len(value)]
        parts += (_RECORD[len(key_head) + len(key) + len(value_head) + len(value)], key_head, key,
                  value_head, value)
    return b"".join(parts)


def decode_records(found: Iterable[pb.Record]) -> list[Record]:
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
