"""Iterators over the log and over the store."""

from collections.abc import Callable, Sequence
from math import inf
from time import monotonic
from typing import NamedTuple, Self

from . import replog_pb2 as pb
from ._errors import ReplogError
from ._features import filters_of
from ._members import Members
from ._receiver import Receiver
from ._types import Pair, Position, Record

COMMIT_EVERY_S = 1.0
HEARTBEAT_S = 3.0  # with `follow`, a member sends an empty reply at this interval


class _Progress(NamedTuple):
    """The state of a reader. It is replaced as a whole, so no signal or thread sees a mixture."""

    position: Position  # after the last record that was returned or skipped
    returned_seq: int  # of the last record that was returned
    records: Sequence[pb.Record]  # of the last reply
    n_returned: int  # of these
    received: Position  # after the last reply


class Reader:
    """An iterator over committed records, from `Client.read`. For one thread at a time.

    Returns each record once and in order, also if members fail, and after a KeyboardInterrupt.
    Other threads and signal handlers may call `commit` and `close`. Iterating raises ReplogError:

        UNAVAILABLE, DEADLINE_EXCEEDED  no member replied in time; the reader stays usable
        OUT_OF_RANGE                    the position was truncated, or the consumer is lost
        FAILED_PRECONDITION             the position is of another cluster, or the consumer does
                                        not exist, or no member supports the filters
    """

    def __init__(self, members: Members, request: pb.ReadRequest, timeout_s: float,
                 commit: Callable[[str, Position], object]) -> None:
        self._request, self._commit, self._owner = request, commit, members.owner
        self._receiver = Receiver(members, "Read", request.follow and not request.to_seq)
        self._timeout_s = timeout_s + (HEARTBEAT_S if request.follow else 0)
        self._waited_s = 0.0  # since the last reply
        start = Position(request.cluster_id, request.from_seq)
        self._progress = _Progress(start, 0, (), 0, start)
        self._processed = self._progress  # as of the last `commit`
        self._sent_seq = request.from_seq
        self._is_closed = False
        self._commit_at = monotonic() + COMMIT_EVERY_S

    @property
    def position(self) -> Position:
        """The position after the last record that was returned or skipped.

        Save it after a record with `ends_batch`, and pass it to `Client.read` to continue there.
        """
        return self._progress.position

    def poll(self, timeout: float) -> Record | None:
        """Returns the next record, or None after `timeout` seconds and at the end of the read."""
        return self._take() if self._fill(monotonic() + timeout) else None

    def commit(self) -> None:
        """Marks all returned records as processed by the consumer. Does not wait.

        The reader sends the position once a second while it is being read, and in `close`. After
        a crash, the consumer therefore receives its last records again.
        """
        self._owner.check()
        if not self._request.consumer:
            raise ReplogError("FAILED_PRECONDITION", "reader has no consumer: pass one to read")
        self._processed = self._progress

    def close(self) -> None:
        """Ends the read, and sends the committed position. Raises ReplogError if that fails."""
        if self._owner.is_other():
            return
        self._is_closed = True
        self._receiver.close()
        self._send_position()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Record:
        if self._fill(inf):
            return self._take()
        self.close()
        raise StopIteration

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def _fill(self, deadline: float) -> bool:
        """Waits for a record to return. Returns false at the deadline and at the end."""
        self._owner.check()
        is_late = False
        while not self._is_closed:
            if monotonic() >= self._commit_at:
                self._send_position()
            progress = self._progress
            if progress.n_returned < len(progress.records):
                return True
            if self._receiver.ended or is_late or self._is_complete():
                break
            has_unsent = self._processed.position.next_seq > self._sent_seq
            self._receive(min(deadline, self._commit_at if has_unsent else inf))
            is_late = monotonic() >= deadline
        return False

    def _is_complete(self) -> bool:
        request = self._request
        return max(request.from_seq, 1) <= request.to_seq < self._progress.received.next_seq

    def _remainder(self) -> pb.ReadRequest:
        """Returns the part of the program's request that no reply has covered."""
        request, next_seq = self._request, self._progress.received.next_seq
        if next_seq == request.from_seq:
            return request
        return pb.ReadRequest(from_seq=next_seq, cluster_id=request.cluster_id,
                              to_seq=request.to_seq, follow=request.follow,
                              key_prefix=request.key_prefix)

    def _next_request(self) -> bytes:
        cluster = pb.ReadRequest(cluster_id=self._progress.received.cluster_id)
        return bytes(self._remainder().SerializeToString() + cluster.SerializeToString())

    def _ignored(self, first_reply: bytes | None) -> str:
        request = self._remainder()
        if not (filters := filters_of(request)):
            return ""
        if first_reply is None:  # no version replies to a from_seq at the end of the log
            is_supported = request.from_seq
        else:
            is_supported = pb.ReadReply.FromString(first_reply).cluster_id
        return "" if is_supported else f"reads with {' and '.join(filters)}"

    def _receive(self, deadline: float) -> None:
        began = monotonic()
        deadline = min(deadline, began + self._timeout_s - self._waited_s)
        try:
            has_reply = self._receiver.receive(self._next_request, self._accept, deadline,
                                               self._ignored)
        except ReplogError as error:
            if error.status == "NOT_FOUND":
                error.status = "FAILED_PRECONDITION"  # as in the other client libraries
            raise
        if has_reply:
            self._waited_s = 0
        elif not self._receiver.ended:
            self._waited_s += monotonic() - began
            if self._waited_s >= self._timeout_s:
                self._waited_s = 0
                raise self._receiver.overdue(self._timeout_s)

    def _accept(self, message: bytes) -> None:
        reply, old = pb.ReadReply.FromString(message), self._progress
        before, to_seq = old.received, self._request.to_seq or 1 << 64
        records = [r for r in reply.records if before.next_seq <= r.seq <= to_seq]
        # If to_seq lies inside a batch, next_seq of the reply is after the whole batch.
        received = Position(reply.cluster_id or before.cluster_id,
                            max(min(reply.next_seq, to_seq + 1), before.next_seq))
        self._progress = _Progress(old.position if records else received, old.returned_seq,
                                   records, 0, received)
        if received.next_seq > to_seq:
            self._receiver.close()
        # Otherwise a consumer with a rare prefix would hold the whole log.
        if self._request.consumer and self._processed.returned_seq == old.returned_seq:
            self._processed = self._progress

    def _take(self) -> Record:
        _, _, records, index, received = self._progress
        r, is_last = records[index], index + 1 == len(records)
        record = Record(r.seq, "DELETE" if r.op == pb.DELETE else "PUT", r.key, r.value, r.time_us,
                        r.ends_batch)
        after = _Progress(received if is_last else Position(received.cluster_id, r.seq + 1), r.seq,
                          records, index + 1, received)
        # Python runs signal handlers and other threads only at calls, loops and, with a debugger,
        # at new lines. None of these may lie between this assignment and the program.
        self._progress = after; return record  # noqa: E702

    def _send_position(self) -> None:
        position = self._processed.position
        if position.next_seq > self._sent_seq:
            self._commit(self._request.consumer, position)
            self._sent_seq, self._commit_at = position.next_seq, monotonic() + COMMIT_EVERY_S


class Scan:
    """An iterator over the store as of one seq, from `Client.scan`. For one thread at a time.

    Iterating raises "UNAVAILABLE" if the member fails during the scan: start a new one. A member
    also ends a scan that is not read for a minute.
    """

    def __init__(self, members: Members, request: pb.ScanRequest, timeout_s: float) -> None:
        self._request, self._timeout_s, self._owner = request, timeout_s, members.owner
        self._receiver = Receiver(members, "Scan")
        self._pairs: list[pb.GetReply] = []  # of the last reply
        self._n_returned = 0  # of these
        self._is_closed = False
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
        if not self._owner.is_other():
            self._is_closed = True
            self._receiver.close()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Pair:
        self._owner.check()
        while self._n_returned == len(self._pairs) and not self._receiver.ended:
            self._receive()
        if self._is_closed or self._n_returned == len(self._pairs):
            raise StopIteration
        found = self._pairs[self._n_returned]
        pair = Pair(found.key, found.value, found.seq)
        self._n_returned += 1; return pair  # noqa: E702 (see Reader._take)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def _next_request(self) -> bytes:
        if self._has_begun:
            cause = failure.text if (failure := self._receiver.failure) else "scan was interrupted"
            raise ReplogError("UNAVAILABLE", f"{cause}; another member would continue from a "
                                             "different state: start again")
        return bytes(self._request.SerializeToString())

    def _receive(self) -> None:
        deadline = monotonic() + self._timeout_s
        has_reply = self._receiver.receive(self._next_request, self._accept, deadline)
        if not has_reply and not self._receiver.ended:
            raise self._receiver.overdue(self._timeout_s)

    def _accept(self, message: bytes) -> None:
        reply = pb.ScanReply.FromString(message)
        self._has_begun, self._as_of_seq = True, reply.as_of_seq
        self._pairs, self._n_returned = list(reply.pairs), 0
