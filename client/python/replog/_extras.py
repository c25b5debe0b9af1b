"""The options of a record in a named log: their checks, their size and their encoding."""

from collections.abc import Iterable, Mapping
from datetime import UTC, datetime, timedelta
from math import ceil
from numbers import Real
from typing import Any, NamedTuple

from . import replog_pb2 as pb
from ._checks import shown, to_bytes
from ._errors import ReplogError
from ._records import Encoded
from ._types import HeaderPairs

Headers = Mapping[str, bytes | str | None] | Iterable[tuple[str, bytes | str | None]]
Duration = float | timedelta  # a number is in seconds

MAX_HEADERS, MAX_NAME_BYTES, MAX_HEADERS_BYTES = 1024, 1024, 64 << 10
MAX_DELAY, MAX_JOB_DELAY = timedelta(days=3660), timedelta(hours=12)
MAX_POLICY_TIME = timedelta(days=7)  # of a time limit, and of a step of a backoff
MAX_DUE_MS = 253_402_300_799_999
EPOCH, MILLISECOND = datetime(1970, 1, 1, tzinfo=UTC), timedelta(milliseconds=1)


class Extras(NamedTuple):
    """The checked options of a record, except for its log."""

    headers: HeaderPairs = ()
    event_time_ms: int | None = None
    ttl_ms: int = 0
    delay_ms: int = 0
    at_ms: int = 0
    size_bytes: int = 0  # their share of the limit of a batch

    def encode(self, key: bytes, value: bytes | None, log: str = "") -> Encoded:
        """Returns a record with these options."""
        if self.ttl_ms and (value is None or not key):
            raise _invalid("a ttl needs a put with a key: other records end by the log's retention")
        request = pb.AppendRequest()
        record = request.records.add(
            op=pb.DELETE if value is None else pb.PUT, key=key, value=value, log=log,
            event_time_ms=self.event_time_ms, ttl_ms=self.ttl_ms, delay_ms=self.delay_ms,
            at_ms=self.at_ms)
        for name, content in self.headers:
            record.headers.add(name=name, value=content, null_value=content is None)
        return Encoded(request.SerializeToString())


NO_EXTRAS = Extras()


def checked_extras(headers: Headers | None, event_time_ms: int | None, ttl: Duration | None,
                   delay: Duration | None = None, at: datetime | None = None) -> Extras:
    """Converts the arguments of `put`. Raises TypeError or "INVALID_ARGUMENT"."""
    pairs, size_bytes = ((), 0) if headers is None else _checked_headers(headers)
    if event_time_ms is not None:
        if isinstance(event_time_ms, bool) or not (isinstance(event_time_ms, int)
                                                   and -1 << 63 <= event_time_ms < 1 << 63):
            raise _invalid(f"event_time_ms is {shown(event_time_ms, int)}: use an integer from "
                           "-2**63 to 2**63 - 1")
        size_bytes += 8
    ttl_ms = 0 if ttl is None else duration_ms("ttl", ttl, MAX_DELAY)
    if ttl is not None and not ttl_ms:
        raise _invalid("ttl is 0: use more, or None for a key that never expires")
    delay_ms = 0 if delay is None else duration_ms("delay", delay, MAX_DELAY)
    if delay_ms and at is not None:
        raise _invalid("a record has both delay and at: remove one")
    return Extras(pairs, event_time_ms, ttl_ms, delay_ms, 0 if at is None else _due_ms(at),
                  size_bytes + 8 * bool(ttl_ms))


def duration_ms(name: str, duration: object, limit: timedelta) -> int:
    """Returns a `Duration` in milliseconds, rounded up."""
    if isinstance(duration, bool) or not isinstance(duration, timedelta | Real):
        raise TypeError(f"{name} is {shown(duration)}: pass seconds or a timedelta")
    seconds: Any = duration.total_seconds() if isinstance(duration, timedelta) else duration
    if seconds < 0 or not seconds <= limit.total_seconds():
        words = f"{limit.days:,} days" if limit.days else f"{limit.seconds // 3600} hours"
        raise _invalid(f"{name} is {seconds!s:.40} seconds: use a positive time, limit {words}")
    # Without `round`, the float 2.007 would become 2,008 ms.
    return max(ceil(round(float(seconds) * 1000, 3)), 1) if seconds else 0


def _due_ms(at: datetime) -> int:
    if not isinstance(at, datetime):
        raise TypeError(f"at is {shown(at)}: pass a datetime, or use delay")
    if at.year < 1969:  # the earliest years have no local time
        return 1
    try:
        due_ms = -((EPOCH - at.astimezone(UTC)) // MILLISECOND)
    except (OverflowError, ValueError):
        due_ms = MAX_DUE_MS + 1
    if due_ms > MAX_DUE_MS:
        raise _invalid(f"at is {at}, limit the end of the year 9999 in UTC: use an earlier time")
    if due_ms < 10**10 and due_ms > datetime.now(UTC).timestamp():
        raise _invalid(f"at is {at}, which is a future time in seconds taken as milliseconds: "
                       "multiply its timestamp by 1000")
    return max(due_ms, 1)


def _checked_headers(headers: Headers) -> tuple[HeaderPairs, int]:
    if isinstance(headers, str | bytes) or not isinstance(headers, Iterable):
        raise TypeError(f"headers is {shown(headers)}: pass a dict, or a list of (name, value)")
    pairs: list[tuple[str, bytes | None]] = []
    size_bytes = 0
    for pair in headers.items() if isinstance(headers, Mapping) else headers:
        if not (isinstance(pair, (tuple, list)) and len(pair) == 2 and isinstance(pair[0], str)):
            raise TypeError(f"a header is {pair!r:.200}: pass (name, value), with a str as name")
        if len(pairs) == MAX_HEADERS:
            raise _invalid(f"record has more than {MAX_HEADERS} headers: move some into its value")
        name = pair[0]
        value = None if pair[1] is None else to_bytes(pair[1], "the value of a header")
        if (name_bytes := len(name.encode())) > MAX_NAME_BYTES:
            raise _invalid(f"the name of a header has {name_bytes} bytes, limit {MAX_NAME_BYTES}: "
                           "shorten it")
        size_bytes += 6 + name_bytes + len(value or b"")
        pairs.append((name, value))
    if size_bytes > MAX_HEADERS_BYTES:
        raise _invalid(f"the headers of a record have {size_bytes} bytes, limit "
                       f"{MAX_HEADERS_BYTES}: move some into its value")
    return tuple(pairs), size_bytes + 4 if pairs else 0


def _invalid(text: str) -> ReplogError:
    return ReplogError("INVALID_ARGUMENT", text)
