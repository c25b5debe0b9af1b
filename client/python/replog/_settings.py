"""The settings of a shared consumer: their checks and their encoding."""

from collections.abc import Sequence
from typing import Any, NamedTuple

from . import replog_pb2 as pb
from ._batch import Handle, name_of
from ._checks import checked_number, shown
from ._errors import ReplogError
from ._extras import MAX_POLICY_TIME, Duration, duration_ms

MAX_BACKOFF_STEPS = 16


class Settings(NamedTuple):
    """The arguments of the program. None: it has not given one."""

    lease_ms: int | None = None
    attempts: int | None = None
    time_limit: Duration | None = None
    backoff: Sequence[Duration] | None = None
    dead_letter: str | Handle | None = None
    paused: bool | None = None

    def fields(self, core: object) -> dict[str, Any]:
        """Returns the given ones as fields of a Consumer or a SetConsumerRequest."""
        fields: dict[str, Any] = {} if self.paused is None else {"paused": self.paused}
        for name, number in ("lease_ms", self.lease_ms), ("attempts", self.attempts):
            if number is not None:
                fields[name] = checked_number(name, number, bits=32)
        if self.time_limit is not None:
            fields["time_limit_ms"] = duration_ms("time_limit", self.time_limit, MAX_POLICY_TIME)
        if self.backoff is not None:
            fields["backoff"] = _backoff(self.backoff)
        if self.dead_letter is not None:
            is_empty = self.dead_letter == ""
            fields["dead_letter"] = "" if is_empty else name_of(self.dead_letter, core)
        return fields


def _backoff(steps: object) -> pb.Backoff:
    if isinstance(steps, str | bytes) or not isinstance(steps, Sequence):
        raise TypeError(f"backoff is {shown(steps)}: pass a list of seconds or timedeltas")
    if len(steps) > MAX_BACKOFF_STEPS:
        raise ReplogError("INVALID_ARGUMENT", f"backoff has {len(steps)} steps, limit "
                          f"{MAX_BACKOFF_STEPS}: remove some, because the last one repeats")
    return pb.Backoff(delays_ms=[duration_ms("a step of backoff", step, MAX_POLICY_TIME)
                                 for step in steps])
