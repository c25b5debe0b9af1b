"""The parts of an append, and their limits."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import Literal, NamedTuple

from . import replog_pb2 as pb
from ._checks import message, shown
from ._errors import ReplogError
from ._records import encode_records

Ack = Literal["leader", "quorum", "all"]
ACKS = {"leader": pb.LEADER, "quorum": pb.QUORUM, "all": pb.ALL}
MAX_KEY_BYTES, MAX_VALUE_BYTES, MAX_BATCH_BYTES = 64 << 10, 1 << 20, 3 << 20
MAX_RECORDS = 65535


@dataclass(frozen=True)
class Write:
    """A record to append, from `put` or `delete`. The value of a delete is None."""

    key: bytes
    value: bytes | None


@dataclass(frozen=True)
class Condition:
    """Holds if the last record that wrote `key` has `seq`; with 0, if the key does not exist.

    With an empty key, it holds if the last put or delete in the whole log has `seq`.
    """

    key: bytes | str
    seq: int


class Options(NamedTuple):
    """The fields of an append, except for its records and its session."""

    encoded: bytes
    log: str
    is_numbered: bool  # it belongs to a session, and so can be repeated
    is_named: bool  # it needs the service Logs
    has_conditions: bool


def put(key: bytes | str, value: bytes | str) -> Write:
    """Returns a write that sets a key. With an empty key, it enters the log but not the store."""
    return Write(to_bytes(key), to_bytes(value))


def delete(key: bytes | str) -> Write:
    """Returns a write that removes a key from the store, if it exists."""
    return Write(to_bytes(key), None)


def to_bytes(data: bytes | str, what: str = "a key or value") -> bytes:
    """Encodes text as UTF-8. Raises TypeError for None and numbers."""
    if type(data) is bytes:
        return data
    try:
        return data.encode() if isinstance(data, str) else bytes(memoryview(data))
    except TypeError:
        raise TypeError(f"{what} must be str or bytes, not {type(data).__name__}: "
                        "convert it, for example with json.dumps") from None


def check_size(name: str, size: int, unit: str, limit: int) -> None:
    """Raises "INVALID_ARGUMENT" if a limit is exceeded."""
    if size > limit:
        raise ReplogError("INVALID_ARGUMENT", f"{name} has {size} {unit}, limit {limit}: split it")


def check_record(key: bytes, value: bytes | None) -> int:
    """Returns the size of a key and its value, or raises "INVALID_ARGUMENT"."""
    if value is None and not key:
        raise ReplogError("INVALID_ARGUMENT", "a delete needs a key")
    key_bytes, value_bytes = len(key), len(value or b"")
    if key_bytes > MAX_KEY_BYTES or value_bytes > MAX_VALUE_BYTES:
        check_size("key", key_bytes, "bytes", MAX_KEY_BYTES)
        check_size("value", value_bytes, "bytes", MAX_VALUE_BYTES)
    return key_bytes + value_bytes


def _guard(condition: Condition) -> pb.Condition:
    if not isinstance(condition, Condition) or condition.seq is None:
        raise TypeError(f"condition is {condition!r}: pass Condition(key, seq), with the seq "
                        "from get, or 0 for a new key")
    return message(pb.Condition, key=to_bytes(condition.key), seq=condition.seq)


def encode(log: str, writes: Sequence[Write], conditions: Sequence[Condition], ack: Ack,
           job: pb.JobLease | None) -> tuple[Options, bytes]:
    """Returns the options and the encoded records of a batch, or raises "INVALID_ARGUMENT".

    The server has the same checks. However, its refusal of a repeated append proves nothing about
    the first attempt, so an invalid append could end a named session.
    """
    if not writes:
        raise ReplogError("INVALID_ARGUMENT", "batch is empty: add a put or a delete")
    records, size_bytes = [], 0
    for write in writes:
        if not isinstance(write, Write):
            raise TypeError("each argument must be a write: pass put(key, value), or *writes of a "
                            "list")
        key, value = write.key, write.value
        if type(key) is not bytes or type(value) is not bytes:  # `len` may not count bytes
            key, value = to_bytes(key), None if value is None else to_bytes(value)
        size_bytes += check_record(key, value) + 8
        records.append((key, value))
    if conditions == () and ack == "quorum" and job is None:
        options = plain_options(log)
    else:
        guards = _guards(conditions, ack)
        size_bytes += sum(check_record(guard.key, b"") for guard in guards)
        options = _options(log, guards, ack, job)
    if len(writes) > MAX_RECORDS or size_bytes > MAX_BATCH_BYTES:
        check_size("batch", len(writes), "records", MAX_RECORDS)
        check_size("batch", size_bytes, "bytes", MAX_BATCH_BYTES)
    return options, encode_records(records)


@lru_cache(maxsize=1024)
def plain_options(log: str) -> Options:
    """Returns the options of an append that has only records."""
    return _options(log, [], "quorum", None)


def _options(log: str, guards: list[pb.Condition], ack: Ack, job: pb.JobLease | None) -> Options:
    request = pb.AppendRequest(batch=True, log=log, conditions=guards, ack=ACKS[ack], job=job)
    return Options(request.SerializeToString(), log, ack != "leader", bool(log or job),
                   bool(guards))


def _guards(conditions: Sequence[Condition], ack: Ack) -> list[pb.Condition]:
    if not isinstance(conditions, Iterable):
        raise TypeError(f"conditions must be a list, not {type(conditions).__name__}: pass "
                        "[Condition(key, seq)]")
    guards = [_guard(c) for c in conditions]
    if not isinstance(ack, str) or ack not in ACKS:
        raise ReplogError("INVALID_ARGUMENT",
                          f'ack is {shown(ack, str)}: use "leader", "quorum" or "all"')
    if guards and ack == "leader":
        raise ReplogError("INVALID_ARGUMENT", 'conditions need the ack "quorum" or "all"')
    check_size("batch", len(guards), "conditions", 64)
    return guards
