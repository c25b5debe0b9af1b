"""The causes of errors. proto/replog.proto lists their codes."""

import re
from collections.abc import Mapping

from ._errors import Status

# For members up to version 0.4: a copy of the frozen table in src/base/cause_phrases.c. A row has
# the code, the status (empty: any), the phrase, and the words before a number.
PHRASES: tuple[tuple[str, str, str, str], ...] = (
    ("no-log", "NOT_FOUND", "there is no log", ""),
    ("no-consumer", "NOT_FOUND", "there is no consumer", ""),
    ("no-key", "NOT_FOUND", "no such key", ""),
    ("no-key", "NOT_FOUND", "the key is not in the store", ""),
    ("no-job", "NOT_FOUND", "is no open or parked job", ""),
    ("no-kv", "FAILED_PRECONDITION", "was created with no_kv", ""),
    ("not-parked", "FAILED_PRECONDITION", "is not parked", ""),
    ("condition-failed", "ABORTED", " does not hold: ", ""),
    ("lease-lost", "ABORTED", "the lease of the job has ended", ""),
    ("consumer-moved", "ABORTED", "was moved after", ""),
    ("no-cluster", "FAILED_PRECONDITION", "this member belongs to none", ""),
    ("other-cluster", "FAILED_PRECONDITION", "the call is for cluster ", ""),
    ("foreign-position", "FAILED_PRECONDITION", ", and this is cluster ", ""),
    ("session-ended", "FAILED_PRECONDITION", "is unknown: it was evicted", ""),
    ("session-ended", "FAILED_PRECONDITION", "has ended: it was closed", ""),
    ("sequence-gap", "FAILED_PRECONDITION", "does not follow: ", " expects "),
    ("message-too-large", "RESOURCE_EXHAUSTED", " (max_message_bytes)", " limit "),
    ("too-many-readers", "RESOURCE_EXHAUSTED", "too many readers: ", " limit "),
    ("truncated", "OUT_OF_RANGE", "lies below the first seq", ""),
    ("truncated", "OUT_OF_RANGE", " is lost: it needs seq", ""),
    ("truncated", "OUT_OF_RANGE", " was dropped: the log begins", ""),
    ("unknown-field", "INVALID_ARGUMENT", "has the unknown field", ""),
    ("old-members", "", "not every member supports", ""),
    ("member-removed", "", "was removed from the cluster", ""),
    ("member-removed", "", "has replaced its cluster", ""),
)


def cause_of(status: Status, text: str, trailers: Mapping[str, str]) -> tuple[str | None, int]:
    """Returns the code of a failed call, and its number or 0."""
    if found := re.match(r"(\S+)(?: ([0-9]{1,20}))?", trailers.get("replog-cause", "")):
        return found[1], int(found[2] or 0)
    if status == "UNIMPLEMENTED" and text.startswith("no method /replog.v1.Logs/"):
        return "old-members", 0
    if "replog-no-cause" in trailers:
        return None, 0
    for code, its_status, phrase, before_number in PHRASES:
        if its_status in ("", status) and phrase in text:
            number = re.search(before_number + "([0-9]{1,20})", text) if before_number else None
            return code, int(number[1]) if number else 0
    return None, 0
