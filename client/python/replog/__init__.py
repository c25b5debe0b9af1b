"""The client for replog, a replicated write-ahead log. Begin with `Client`.

    with replog.Client("127.0.0.1:7401,127.0.0.1:7402") as client:
        client.append(replog.put("greeting", "hello"))

`replog.aio` has the client for asyncio.
"""

from ._batch import Ack, Condition, Write, delete, put
from ._client import Client, Log
from ._errors import (ConditionFailed, LeaseLost, Outcome, ReplogError, SessionTakenOver, Status,
                      TruncatedWarning)
from ._reader import Reader, Scan
from ._tls import Tls
from ._types import (Appended, Consumer, Holder, JobCounts, JobInfo, LogInfo, Pair, Position,
                     Record, Session, Truncation)
from ._worker import Job, Worker

__all__ = [
    "Ack", "Appended", "Client", "Condition", "ConditionFailed", "Consumer", "Holder", "Job",
    "JobCounts", "JobInfo", "LeaseLost", "Log", "LogInfo", "Outcome", "Pair", "Position", "Reader",
    "Record", "ReplogError", "Scan", "Session", "SessionTakenOver", "Status", "Tls",
    "TruncatedWarning", "Truncation", "Worker", "Write", "delete", "put",
]
