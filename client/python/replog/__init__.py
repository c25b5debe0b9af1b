"""The client for replog, a replicated write-ahead log. Begin with `Client`.

    with replog.Client("127.0.0.1:7401,127.0.0.1:7402") as client:
        client.append(replog.put("greeting", "hello"))
"""

from ._batch import Condition, Write, delete, put
from ._client import Client
from ._errors import ConditionFailed, Outcome, ReplogError, SessionTakenOver, Status
from ._reader import Reader, Scan
from ._types import Appended, Consumer, Pair, Position, Record, Session, Tls

__all__ = [
    "Appended", "Client", "Condition", "ConditionFailed", "Consumer", "Outcome", "Pair", "Position",
    "Reader", "Record", "ReplogError", "Scan", "Session", "SessionTakenOver", "Status", "Tls",
    "Write", "delete", "put",
]
