"""The client for replog, a replicated write-ahead log. Begin with `Client`.

    with replog.Client("127.0.0.1:7401,127.0.0.1:7402") as client:
        client.append(replog.put("greeting", "hello"))

`replog.aio` has the client for asyncio.
"""

from ._batch import Ack, Condition, Write, delete, put
from ._client import Client, Log, Topic
from ._errors import (CompactedWarning, ConditionFailed, LeaseLost, Outcome, ReplogError,
                      SessionTakenOver, Status, TruncatedWarning)
from ._producer import Producer
from ._reader import Reader, Scan
from ._tls import Tls
from ._types import (Appended, Consumer, Holder, JobCounts, JobInfo, LogInfo, Pair, Pairs,
                     Position, Record, Session, Timer, Truncation)
from ._worker import Job, JobBatch, Worker

__all__ = [
    "Ack", "Appended", "Client", "CompactedWarning", "Condition", "ConditionFailed", "Consumer",
    "Holder", "Job", "JobBatch", "JobCounts", "JobInfo", "LeaseLost", "Log", "LogInfo", "Outcome",
    "Pair", "Pairs", "Position", "Producer", "Reader", "Record", "ReplogError", "Scan", "Session",
    "SessionTakenOver", "Status", "Timer", "Tls", "Topic", "TruncatedWarning", "Truncation",
    "Worker", "Write", "delete", "put",
]
