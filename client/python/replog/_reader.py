"""Iterators over the log and over the store."""

from collections import deque
from collections.abc import Callable
from math import inf
from time import monotonic
from typing import Self

from . import replog_pb2 as pb
from ._errors import ReplogError
from ._members import Members
from ._receiver import Receiver
from ._types import Pair, Position, Record

COMMIT_EVERY_S = 1.0
HEARTBEAT_S = 3.0  # with `follow`, a member sends an empty reply at this interval


class Reader:
    """An iterator over committed records, from `Client.read`. For one thread at a time.

    Returns each record once and in order, also if members fail. Iterating raises ReplogError:

        UNAVAILABLE, DEADLINE_EXCEEDED  no member replied in time; the reader stays usable
        OUT_OF_RANGE                    the position was truncated, or the consumer is lost
        FAILED_PRECONDITION             the position is of another cluster, or the consumer does
                                        not exist
    """

    def __init__(self, members: Members, request: pb.ReadRequest, timeout_s: float,
                 commit: Callable[[str, Position], object]) -> None:
        self._request, self._commit = request, commit
        self._receiver = Receiver(members, "Read", request.follow and not request.to_seq)
        self._timeout_s = timeout_s + (HEARTBEAT_S if request.follow else 0)
        self._waited_s = 0.0  # since the last reply
        self._records: deque[pb.Record] = deque()
        self._received = self._position = Position(request.cluster_id, request.from_seq)
        self._all_processed = True
        self._unsent: Position | None = None
        self._commit_at = monotonic() + COMMIT_EVERY_S

    @property
    def position(self) -> Position:
        """The position after the last record that was returned or skipped.

        Save it after a record with `ends_batch`, and pass it to `Client.read` to continue there.
        """
        return self._position

    def poll(self, timeout: float) -> Record | None:
        """Returns the next record, or None after `timeout` seconds and at the end of the read."""
        deadline = monotonic() + timeout
        while True:
            if monotonic() >= self._commit_at:
                self._send_position()
            if not self._records:
                self._receive(min(deadline, self._commit_at if self._unsent else inf))
            if self._records:
                return self._take()
            if self._receiver.ended or monotonic() >= deadline:
                return None

    def commit(self) -> None:
        """Marks all returned records as processed by the consumer. Does not wait.

        The reader sends the position once a second while it is being read, and in `close`. After
        a crash, the consumer therefore receives its last records again.
        """
        if not self._request.consumer:
            raise ReplogError("FAILED_PRECONDITION", "reader has no consumer: pass one to read")
        if not self._all_processed:
            self._all_processed, self._unsent = True, self._position

    def close(self) -> None:
        """Ends the read, and sends the committed position. Raises ReplogError if that fails."""
        self._receiver.close()
        self._records.clear()
        self._send_position()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Record:
        if record := self.poll(inf):
            return record
        self.close()
        raise StopIteration

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def _next_request(self) -> bytes:
        request = self._request
        if self._received.next_seq != request.from_seq:
            request = pb.ReadRequest(
                from_seq=self._received.next_seq, cluster_id=self._received.cluster_id,
                to_seq=request.to_seq, follow=request.follow, key_prefix=request.key_prefix)
        return bytes(request.SerializeToString())

    def _receive(self, deadline: float) -> None:
        began = monotonic()
        deadline = min(deadline, began + self._timeout_s - self._waited_s)
        try:
            reply = self._receiver.receive(self._next_request, deadline)
        except ReplogError as error:
            if error.status == "NOT_FOUND":
                error.status = "FAILED_PRECONDITION"  # as in the other client libraries
            raise
        if reply is not None:
            self._waited_s = 0
            self._accept(pb.ReadReply.FromString(reply))
        elif not self._receiver.ended:
            self._waited_s += monotonic() - began
            if self._waited_s >= self._timeout_s:
                self._waited_s = 0
                raise self._receiver.overdue(self._timeout_s)

    def _accept(self, reply: pb.ReadReply) -> None:
        before, to_seq = self._received, self._request.to_seq or 1 << 64
        self._records.extend(r for r in reply.records if before.next_seq <= r.seq <= to_seq)
        # If to_seq lies inside a batch, next_seq of the reply is after the whole batch.
        self._received = Position(reply.cluster_id or before.cluster_id,
                                  max(min(reply.next_seq, to_seq + 1), before.next_seq))
        if self._received.next_seq > to_seq:
            self._receiver.close()
        if not self._records and self._received != before:
            self._position = self._received
            # Otherwise a consumer with a rare prefix would hold the whole log.
            if self._request.consumer and self._all_processed:
                self._unsent = self._position

    def _take(self) -> Record:
        r = self._records.popleft()
        self._all_processed = False
        self._position = (Position(self._received.cluster_id, r.seq + 1) if self._records
                          else self._received)
        return Record(r.seq, "DELETE" if r.op == pb.DELETE else "PUT", r.key, r.value, r.time_us,
                      r.ends_batch)

    def _send_position(self) -> None:
        if self._unsent:
            self._commit(self._request.consumer, self._unsent)
            self._unsent, self._commit_at = None, monotonic() + COMMIT_EVERY_S


class Scan:
    """An iterator over the store as of one seq, from `Client.scan`. For one thread at a time.

    Iterating raises "UNAVAILABLE" if the member fails during the scan: start a new one. A member
    also ends a scan that is not read for a minute.
    """

    def __init__(self, members: Members, request: pb.ScanRequest, timeout_s: float) -> None:
        self._request, self._timeout_s = request, timeout_s
        self._receiver = Receiver(members, "Scan")
        self._pairs: deque[pb.GetReply] = deque()
        self._has_begun, self._as_of_seq = False, 0
        try:
            self._receive()
        except BaseException:
            self.close()
            raise

    @property
    def as_of_seq(self) -> int:
        """The seq of the state. A read from the next seq returns all later changes."""
        return self._as_of_seq

    def close(self) -> None:
        """Ends the scan. Only needed if it was not read to its end."""
        self._receiver.close()
        self._pairs.clear()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Pair:
        while not self._pairs:
            if self._receiver.ended:
                raise StopIteration
            self._receive()
        pair = self._pairs.popleft()
        return Pair(pair.key, pair.value, pair.seq)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def _next_request(self) -> bytes:
        if self._has_begun and (failure := self._receiver.failure):
            raise ReplogError("UNAVAILABLE", f"{failure.text}; another member would continue from "
                                             "a different state: start again")
        return bytes(self._request.SerializeToString())

    def _receive(self) -> None:
        message = self._receiver.receive(self._next_request, monotonic() + self._timeout_s)
        if message is not None:
            reply = pb.ScanReply.FromString(message)
            self._has_begun, self._as_of_seq = True, reply.as_of_seq
            self._pairs.extend(reply.pairs)
        elif not self._receiver.ended:
            raise self._receiver.overdue(self._timeout_s)
