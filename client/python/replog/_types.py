"""Results of calls."""

import builtins
import re
from dataclasses import KW_ONLY, InitVar, dataclass, field
from typing import TYPE_CHECKING, Annotated, Any, Literal, Self, TypeVar

from ._checks import shown
from ._errors import ReplogError

HeaderPairs = tuple[tuple[str, bytes | None], ...]

# An attribute that `replace` keeps, but that does not change `asdict`, `astuple` and `==`.
if TYPE_CHECKING:
    _T = TypeVar("_T")
    _Added = Annotated[_T, None]
else:
    _Added = InitVar


@dataclass(frozen=True)
class Appended:
    """The place of a committed batch in the log.

    Attributes:
        first_seq: The seq of the first write. Write number i, from 0, has first_seq + i.
        last_seq: The seq of the COMMIT record, which follows the writes.

    Writes for several logs or times are first grouped into parts, in the order of their first
    writes. Each part ends with a COMMIT, which has a seq of its own.
    """

    first_seq: int
    last_seq: int


@dataclass(frozen=True)
class Session:
    """A named session, as its previous owner has left it.

    Attributes:
        id: Higher for each new owner: a fencing token for other systems.
        last_sequence: The number of appends under this name, including failed conditions.
        last_seq: The end of the last one in the log; 0 if the name is new.
    """

    id: int
    last_sequence: int
    last_seq: int


@dataclass(frozen=True)
class Pair:
    """A key of the store with its value, and the seq of the record that wrote it.

    Attributes:
        expires_us: The end of its TTL by the cluster's time, in microseconds since 1970. None: it
            has no TTL, or was stored in the format of a version before 0.7.
    """

    key: bytes
    value: bytes
    seq: int
    _: KW_ONLY
    expires_us: _Added[int | None] = None

    def __post_init__(self, *added: Any) -> None:
        if added[0]:
            object.__setattr__(self, "expires_us", added[0])


class Pairs(list[Pair | None]):
    """The result of `Log.get_many`: for each key, its pair or None.

    Attributes:
        as_of_seq: The values include all records up to this seq, and no later one.
    """

    as_of_seq = 0


class _WithOffset:
    """Keeps the offset of a record in a slot, so that `vars` has the same keys in all logs."""

    __slots__ = ("_offset",)

    @property
    def offset(self) -> int | None:
        return getattr(self, "_offset", None)

    @offset.setter
    def offset(self, offset: int | None) -> None:
        set_offset(self, offset)

    def __getstate__(self) -> dict[str, Any]:
        return {**vars(self), "offset": self.offset}

    def __setstate__(self, state: dict[str, Any]) -> None:
        for name, value in state.items():
            object.__setattr__(self, name, value)


set_offset = vars(_WithOffset)["_offset"].__set__


@dataclass(frozen=True)
class Record(_WithOffset):
    """A committed write at `seq` in the log. The value of a "DELETE" is empty.

    Attributes:
        time_us: The time of the append, in microseconds since 1970. It never decreases.
        ends_batch: True if the reader returns no further record of the same batch.
        offset: The number of earlier records that its log has ever had. None in the default log.
        headers: Pairs of a name and a value, in their order.
        event_time_ms: The time that its writer has given it, or None.
        ttl_ms: The TTL that its writer has given it, or None.

    The last four are no fields of the dataclass, so `==`, `repr` and `asdict` leave them out.
    """

    seq: int
    op: Literal["PUT", "DELETE"]
    key: bytes
    value: bytes
    time_us: int
    ends_batch: bool
    _: KW_ONLY
    offset: _Added[int | None] = None
    headers: _Added[HeaderPairs] = ()
    event_time_ms: _Added[int | None] = None
    ttl_ms: _Added[int | None] = None

    def __post_init__(self, *added: Any) -> None:
        for name, value in zip(("offset", "headers", "event_time_ms", "ttl_ms"), added):
            if value not in (None, ()):
                object.__setattr__(self, name, value)

    def header(self, name: str) -> bytes | None:
        """Returns the value of the last header with this name, or None."""
        return last_header(self.headers, name)


delattr(Record, "offset")  # the default of the argument would hide the property


def last_header(headers: HeaderPairs, name: str) -> bytes | None:
    """Is `header` of records and jobs."""
    if not isinstance(name, str):
        raise TypeError(f"name is {shown(name)}: pass a str")
    return dict(headers).get(name)


@dataclass(frozen=True)
class Timer:
    """Records for later, or the end of a TTL. From `Log.timers`.

    Attributes:
        seq: The seq that its first record has got from the append.
        due_us: In microseconds since 1970.
        kind: "outdated" is an expiry without an effect, because its key was written again.
        records: The number of its puts and deletes.
        key: The key of the first one.
        bytes: Its share of `LogInfo.timer_bytes`.
    """

    seq: int
    due_us: int
    kind: Literal["records", "expiry", "outdated"]
    records: int
    bytes: int
    key: builtins.bytes


@dataclass(frozen=True)
class Position:
    """The first unread seq, and the cluster in which it is valid (0: any). Save `to_text()`."""

    cluster_id: int
    next_seq: int

    def to_text(self) -> str:
        """Returns the form that all clients read, such as "00c0ffee00c0ffee:42"."""
        if not all(isinstance(n, int) and 0 <= n < 2**64 for n in (self.cluster_id, self.next_seq)):
            raise ReplogError("INVALID_ARGUMENT", f"{self} needs integers from 0 to 2**64 - 1")
        return f"{self.cluster_id:016x}:{self.next_seq}"

    @classmethod
    def from_text(cls, text: str) -> Self:
        """Returns the position for a result of `to_text`, or raises "INVALID_ARGUMENT"."""
        found = isinstance(text, str) and re.fullmatch("([0-9a-fA-F]{16}):0*([0-9]{1,20})", text)
        if not found or int(found[2]) >= 1 << 64:
            raise ReplogError("INVALID_ARGUMENT", f"position is {shown(text, str)}: pass 16 "
                              "hexadecimal digits, a colon and a seq, as in 00c0ffee00c0ffee:42")
        return cls(int(found[1], 16), int(found[2]))


@dataclass(frozen=True)
class JobCounts:
    """The unfinished jobs of a shared consumer.

    Attributes:
        waiting: Records that no worker was offered yet.
        open: Jobs that are leased, or wait for their delay or their key.
        parked: Jobs that have used up their attempts.
        oldest_ms: The age of the oldest job that is waiting or open.
        dead_letters: Jobs that have become dead letters so far.
    """

    waiting: int
    open: int
    parked: int
    oldest_ms: int
    _: KW_ONLY
    dead_letters: _Added[int] = 0

    def __post_init__(self, *added: Any) -> None:
        if added[0]:
            object.__setattr__(self, "dead_letters", added[0])


@dataclass(frozen=True)
class JobInfo:
    """An open or parked job. `seq` and `time_us` are those of its record.

    Attributes:
        state: "PENDING" if it waits for a worker, its delay, or an earlier job of its key.
        attempts: The number of its failures, and a running lease.
        worker: The process of its present or last lease. Like the next three, it is empty or 0
            in the default log.
        reason: Of its last failure.
        due_us: The end of the delay of a pending job, in microseconds since 1970.
        leased_us: The start of the lease of a leased job.
    """

    seq: int
    state: Literal["PENDING", "LEASED", "PARKED"]
    attempts: int
    time_us: int
    worker: str = field(default="", compare=False)
    reason: str = field(default="", compare=False)
    due_us: int = field(default=0, compare=False)
    leased_us: int = field(default=0, compare=False)


@dataclass(frozen=True)
class Consumer:
    """A named position that the cluster stores.

    Attributes:
        next_seq: The first record that it has not processed.
        hold: True if truncation waits for it.
        hold_limit_bytes: The size of the log that it may hold back; 0: no limit.
        lost: True if unprocessed records were given up. Reading then fails with "OUT_OF_RANGE".
        lag: The number of seqs from `next_seq` up to the last put or delete; in a named log, the
            number of its records. None except from `list_consumers`.
        shared: True if workers share it. Each of its records is then a job; see `Log.work`.
        ordered: True if a job waits until all earlier ones with its key have ended.
        lease_ms: A job returns if its worker is silent for this time; 0 unless `shared`.
        attempts: A job is parked after this number of failures; 0 unless `shared`.
        jobs: None except for a shared consumer from `list_consumers`.
        time_limit_ms: An attempt fails after this time, despite renewals; 0: no limit.
        backoff_ms: The delays after the first, second, ... failure; the last one repeats.
        dead_letter: The log to which parked jobs move, or "".
        paused: True if it leases no jobs.
    """

    name: str
    next_seq: int
    hold: bool
    hold_limit_bytes: int
    lost: bool
    lag: int | None = field(default=None, compare=False)
    shared: bool = False
    ordered: bool = False
    lease_ms: int = 0
    attempts: int = 0
    jobs: JobCounts | None = field(default=None, compare=False)
    time_limit_ms: int = 0
    backoff_ms: tuple[int, ...] = ()
    dead_letter: str = ""
    paused: bool = False


@dataclass(frozen=True)
class Holder:
    """A member or a consumer for which truncation waits.

    Attributes:
        member: The id of the member; 0 for a consumer.
        consumer: The name of the consumer; empty for a member.
        checkpoint_seq: It needs no record up to this seq.
    """

    member: int
    consumer: str
    checkpoint_seq: int


@dataclass(frozen=True)
class Truncation:
    """The progress of a truncation.

    Attributes:
        requested: The seq up to which records will be dropped.
        first_seq: The log now has no record before this seq.
        held_by: The members and consumers that still need some of these records.
    """

    requested: int
    first_seq: int
    held_by: tuple[Holder, ...]


@dataclass(frozen=True)
class LogInfo:
    """The settings and the size of a named log.

    Attributes:
        id: The seq at which it was created. A later log with the same name has another id.
        retain_ms: The age at which records are dropped; 0: no limit.
        retain_bytes: Records are dropped when newer ones have this size; 0: no limit.
        no_kv: True if it keeps no keys, so that `get`, `scan` and conditions with a key fail.
        first_seq: It has no record before this seq.
        last_seq: Of its last put or delete, which may have been dropped; 0: there was none.
        records: The number of puts and deletes that it has.
        bytes: Their size with headers. A compressed batch counts as stored.
        appended_records: Since its creation, like `appended_bytes`.
        records_per_s: In the last 5 to 10 seconds, like `bytes_per_s`.
        consumers: The number of its consumers.
        lag: The largest lag of its consumers that are not lost; 0 except from `Client.logs`.
        lost_consumers: The number of its consumers that are lost.
        key_bytes: An estimate of the disk space of its keys and values, in addition to `bytes`.
            Like the next two, it is 0 except from `Client.logs`.
        held_bytes: The part of `bytes` that consumers hold back from retention or truncation.
        archived_bytes: The part of `bytes` that is in the archive, and not on the disks.
        timers: The number of its waiting timers. Like the next two, it is 0 except from
            `Client.logs`.
        timer_bytes: Their size, in addition to `bytes`.
        timer_late_ms: The time for which the first one has been due.
        compression: "lz4" or "zstd": the leader compresses new batches. "none": it stores them as
            they arrive. "uncompressed": it also decompresses those of Kafka's producers.
        max_value_bytes: The limit of a value. `max_message_bytes` raises it, up to 10 MiB.
    """

    name: str
    id: int
    retain_ms: int
    retain_bytes: int
    no_kv: bool
    first_seq: int
    last_seq: int
    records: int
    bytes: int
    appended_records: int
    appended_bytes: int
    records_per_s: int
    bytes_per_s: int
    consumers: int
    lag: int
    lost_consumers: int
    key_bytes: int = 0
    held_bytes: int = 0
    archived_bytes: int = 0
    timers: int = 0
    timer_bytes: int = 0
    timer_late_ms: int = 0
    compression: str = "none"
    max_value_bytes: int = 1 << 20
