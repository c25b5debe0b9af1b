"""The exceptions of the module."""

from typing import Literal

Status = Literal[
    "CANCELLED", "UNKNOWN", "INVALID_ARGUMENT", "DEADLINE_EXCEEDED", "NOT_FOUND", "ALREADY_EXISTS",
    "PERMISSION_DENIED", "RESOURCE_EXHAUSTED", "FAILED_PRECONDITION", "ABORTED", "OUT_OF_RANGE",
    "UNIMPLEMENTED", "INTERNAL", "UNAVAILABLE", "DATA_LOSS", "UNAUTHENTICATED",
]
Outcome = Literal["applied", "not-applied", "unknown"]

# With these statuses, a member has rejected the request itself. Another member would do the same.
REFUSALS: frozenset[Status] = frozenset({
    "INVALID_ARGUMENT", "NOT_FOUND", "ALREADY_EXISTS", "PERMISSION_DENIED", "FAILED_PRECONDITION",
    "OUT_OF_RANGE", "UNIMPLEMENTED", "UNAUTHENTICATED",
})
ALL_PARTITIONS = "#*"  # ends the name of a whole topic in a request


class ReplogError(Exception):
    """A call has failed.

    Attributes:
        status: The name of the gRPC status, such as "OUT_OF_RANGE".
        text: The explanation for people.
        outcome: "not-applied" if nothing was changed. "unknown" if the change may be in the log, or
            may still enter it. "applied" if a batch with ack="all" is committed, but a member
            lacks it.
        cause: A code that distinguishes errors with the same status, such as "no-log", or None.
        failed_records: The number of earlier records whose failure a `Producer` reports, or 0.
    """

    cause: str | None = None
    failed_records = 0
    _cause_number = 0

    def __init__(self, status: Status, text: str, outcome: Outcome = "not-applied",
                 cause: str | None = None) -> None:
        if cause:
            self.cause = cause
        self.status: Status = status
        self.text = text
        self.outcome: Outcome = outcome

    def __str__(self) -> str:
        doubt = " (outcome unknown)" if self.outcome == "unknown" else ""
        return f"{self.status}: {self.text}{doubt}"


class ConditionFailed(ReplogError):
    """A condition did not hold, and the batch was not appended. The status is "ABORTED".

    Attributes:
        key: The key of the first condition that did not hold.
        actual_seq: The seq that this condition would have needed; 0 if the key does not exist.
        log: The name of the log that this condition has named, or None.
    """

    cause = "condition-failed"
    log: str | None = None

    def __init__(self, key: bytes, actual_seq: int) -> None:
        super().__init__("ABORTED", f"condition does not hold: key {key[:100]!r} has seq "
                                    f"{actual_seq}; read it again")
        self.key = key
        self.actual_seq = actual_seq


class LeaseLost(ReplogError):
    """The lease of a job had ended, and the call has not changed it. The status is "ABORTED"."""

    cause = "lease-lost"


class SessionTakenOver(ReplogError):
    """The named session has ended, and this client can never append again.

    Another client has opened the name or used the session, or the session was deleted, or the
    cluster was restored, or an append with an unknown outcome was refused for good. The status
    is "FAILED_PRECONDITION".
    """

    cause = "session-ended"


class TruncatedWarning(UserWarning):
    """A read with `since_us` may miss records, because the log begins at a later time."""


class CompactedWarning(UserWarning):
    """A read without `kept` omits the older records that a compacted partition keeps."""


def no_log_error(name: str) -> ReplogError:
    """Returns the error for a named log that does not exist."""
    if name.endswith(ALL_PARTITIONS):
        return ReplogError("NOT_FOUND", f"there is no topic {name.removesuffix(ALL_PARTITIONS)}, "
                                        "or it lacks a partition: call create", cause="no-log")
    return ReplogError("NOT_FOUND", f"there is no log {name}: create it with create_log",
                       cause="no-log")


def lease_lost_error(seq: int) -> LeaseLost:
    """Returns the error for the end of a job whose lease has ended."""
    return LeaseLost("ABORTED", f"the lease of job {seq} has ended, and this call has changed "
                                "nothing: continue with the next job")


def copy_of(error: ReplogError, outcome: Outcome) -> ReplogError:
    """Returns the same error with another outcome."""
    copy = type(error)(error.status, error.text, outcome, error.cause)
    copy._cause_number = error._cause_number
    return copy


def closed_error(outcome: Outcome = "not-applied") -> ReplogError:
    """Returns the error for a call on a closed client."""
    return ReplogError("CANCELLED", "client was closed", outcome)
