"""The public interface of a client."""

import atexit
import re
from collections.abc import Sequence
from concurrent.futures import Future
from typing import Self

from . import replog_pb2 as pb
from ._batch import Condition, Write, encode, to_bytes
from ._errors import ReplogError
from ._members import Members
from ._reader import Reader, Scan
from ._sender import Sender
from ._types import Appended, Consumer, Pair, Position, Session, Tls
from ._window import Window


class Client:
    """A connection to a cluster, which finds the leader and retries without duplicates.

    Threads may share a client. In a forked child, `close` does nothing, and all other calls raise
    "FAILED_PRECONDITION". Keys and values of type str are encoded as UTF-8. All methods raise
    ReplogError. Their `timeout` replaces that of the client.

    Args:
        endpoints: Any members, as a list of "HOST:PORT" or separated by commas. The constructor
            does not connect.
        session_name: Continues the session of the last client with this name, whose appends fail
            from then on. The first append does that, or `session`.
        window: The limit of unanswered appends, at most 1024.
        window_bytes: The limit of their total size. A larger append is sent alone.
        timeout: The limit of a call in seconds, including its retries. The default is 10, and
            starts again for an append or a flush whenever an earlier append is answered.
        fixed_endpoints: Uses only `endpoints`, such as a load balancer, and never the address of
            the leader.
        tls: Encrypts the connections.
        token: A bearer token, instead of a certificate. Needs `tls`.
        cluster_id: Uses only this cluster. The default is the first one that replies. If all
            endpoints belong to other clusters, calls raise "FAILED_PRECONDITION".
    """

    def __init__(self, endpoints: str | Sequence[str], *, session_name: str | None = None,
                 window: int = 256, window_bytes: int = 16 << 20, timeout: float | None = None,
                 fixed_endpoints: bool = False, tls: Tls | None = None,
                 token: str | None = None, cluster_id: int = 0) -> None:
        if not 1 <= window <= 1024:
            raise ReplogError("INVALID_ARGUMENT", f"window is {window}: use 1 to 1024")
        if session_name is not None and not re.fullmatch(r"(?a)[\w.:/@+=#-]{1,128}", session_name):
            raise ReplogError("INVALID_ARGUMENT", f"session_name is {session_name!r}: use 1 to 128 "
                                                  "letters, digits, and .-_:/@+=#")
        addresses = endpoints.split(",") if isinstance(endpoints, str) else endpoints
        addresses = [address.strip() for address in addresses or ()]
        if tls and not isinstance(tls, Tls):
            raise TypeError('tls must be a Tls: pass Tls(ca="ca.crt")')
        self._timeout_s = 10.0 if timeout is None else _checked_s(timeout)
        self._is_patient = timeout is None
        self._members = Members(addresses, fixed_endpoints, tls, token, cluster_id)
        self._window = Window(window, window_bytes)
        self._sender = Sender(self._members, self._window, session_name)
        atexit.register(self.close)  # open calls can block gRPC while the interpreter ends

    def append(self, *writes: Write, conditions: Sequence[Condition] = (),
               timeout: float | None = None) -> Appended:
        """Appends one atomic batch exactly once, and waits until it is durable on a majority.

        Raises:
            ConditionFailed: One of `conditions` does not hold.
            SessionTakenOver: Another client has opened `session_name`.
            ReplogError: "INVALID_ARGUMENT" if a limit is exceeded, "RESOURCE_EXHAUSTED" if the disk
                or the window stayed full, or "DEADLINE_EXCEEDED". Check `outcome` before a retry.
        """
        self._members.owner.check()
        self._window.check_may_wait("append")
        return self.submit(*writes, conditions=conditions, timeout=timeout).result()

    def submit(self, *writes: Write, conditions: Sequence[Condition] = (),
               timeout: float | None = None) -> Future[Appended]:
        """Begins an `append`, and waits only for space in the window.

        Batches enter the log in the order of the calls. A failed one does not stop later ones.
        An invalid batch, a window that stays full and a closed client raise an error here. The
        future has all other errors, and cannot be cancelled. Its callbacks run on a thread of the
        client and must not block. They may call `submit`, which then does not wait for space.
        """
        return self._window.add(encode(writes, conditions), self._limit_s(timeout),
                                self._is_patient and timeout is None)

    def flush(self, *, timeout: float | None = None) -> None:
        """Waits until all earlier appends have succeeded or failed. Their futures have the errors.

        Raises "DEADLINE_EXCEEDED" after the timeout, and the appends continue.
        """
        self._members.owner.check()
        self._window.check_may_wait("flush")
        self._window.flush(self._limit_s(timeout), self._is_patient and timeout is None)

    def session(self, *, timeout: float | None = None) -> Session:
        """Takes over `session_name` once, and returns the state in which its last owner left it."""
        return self._sender.session(self._limit_s(timeout))

    def get(self, key: bytes | str, *, stale: bool = False,
            timeout: float | None = None) -> Pair | None:
        """Returns the value of a key with its seq, or None if the key does not exist.

        The read is linearizable. With `stale`, any member replies from its store, which may lag.
        """
        request = pb.GetRequest(key=to_bytes(key), stale=stale)
        try:
            reply = self._members.call("Get", request, pb.GetReply, self._limit_s(timeout))
        except ReplogError as error:
            if error.status == "NOT_FOUND":
                return None
            raise
        return Pair(request.key, reply.value, reply.seq)

    def scan(self, prefix: bytes | str = b"", *, from_key: bytes | str = b"",
             to_key: bytes | str = b"", stale: bool = False, timeout: float | None = None) -> Scan:
        """Returns the pairs whose keys begin with `prefix`, in the order of the keys.

        The scan includes `from_key` and excludes `to_key`. `stale` is as in `get`. Waits for the
        first reply; the timeout applies to each one.
        """
        request = pb.ScanRequest(prefix=to_bytes(prefix), from_key=to_bytes(from_key),
                                 to_key=to_bytes(to_key), stale=stale)
        return Scan(self._members, request, self._limit_s(timeout))

    def read(self, start: int | Position = 0, *, consumer: str | None = None, since_us: int = 0,
             from_end: bool = False, to_seq: int = 0, prefix: bytes | str = b"",
             follow: bool = False, timeout: float | None = None) -> Reader:
        """Returns a reader of the log, which connects when it is first read.

        Args:
            start: The first seq, or a saved position; 0: the beginning of the log.
            consumer: Begins at the position of this existing consumer instead.
            since_us: Begins at this time instead, in microseconds since 1970.
            from_end: Begins with the records that are appended after it has connected instead.
            to_seq: The last seq; 0: the present end of the log, or no end with `follow`.
            prefix: Returns only records whose keys begin with it.
            follow: Waits for new records, as long as a member is reachable.
            timeout: The limit for each reply of a member; 3 seconds more with `follow`.
        """
        at = _position(start)
        if sum(map(bool, (at.next_seq, consumer, since_us, from_end))) > 1:
            raise ReplogError("INVALID_ARGUMENT",
                              "only one of start, consumer, since_us and from_end can be set")
        request = pb.ReadRequest(
            from_seq=at.next_seq, cluster_id=at.cluster_id, consumer=consumer, since_us=since_us,
            from_end=from_end, to_seq=to_seq, key_prefix=to_bytes(prefix), follow=follow)
        return Reader(self._members, request, self._limit_s(timeout), self.commit_position)

    def create_consumer(self, name: str, *, next_seq: int = 0, hold: bool = False,
                        hold_limit_bytes: int = 0, timeout: float | None = None) -> Consumer:
        """Creates a `Consumer`, or returns the existing one unchanged.

        `next_seq` 0 is the beginning of the log. Raises "OUT_OF_RANGE" if it is not in the log.
        """
        request = pb.CreateConsumerRequest(consumer=pb.Consumer(
            name=name, next_seq=next_seq, hold=hold, hold_limit_bytes=hold_limit_bytes))
        return _consumer(self._members.call("CreateConsumer", request, pb.CreateConsumerReply,
                                            self._limit_s(timeout), writes=True).consumer)

    def commit_position(self, name: str, position: int | Position, *, seek: bool = False,
                        timeout: float | None = None) -> Consumer:
        """Moves a consumer to its first unprocessed seq; backwards only with `seek`.

        Costs a record in the log. Raises "NOT_FOUND" if the consumer does not exist.
        """
        at = _position(position)
        request = pb.CommitPositionRequest(name=name, next_seq=at.next_seq,
                                           cluster_id=at.cluster_id, seek=seek)
        return _consumer(self._members.call("CommitPosition", request, pb.CommitPositionReply,
                                            self._limit_s(timeout), writes=True).consumer)

    def list_consumers(self, *, timeout: float | None = None) -> list[Consumer]:
        """Returns all consumers in the order of their names."""
        reply = self._members.call("ListConsumers", pb.ListConsumersRequest(),
                                   pb.ListConsumersReply, self._limit_s(timeout))
        return [_consumer(consumer) for consumer in reply.consumers]

    def delete_consumer(self, name: str, *, timeout: float | None = None) -> None:
        """Deletes a consumer, so that it no longer holds back truncation."""
        self._members.call("DeleteConsumer", pb.DeleteConsumerRequest(name=name),
                           pb.DeleteConsumerReply, self._limit_s(timeout), writes=True)

    def close(self) -> None:
        """Ends incomplete appends, reads and calls of other threads with "CANCELLED".

        A `with` block that ends without an exception calls `flush` first.
        """
        if self._members.owner.is_other():
            return
        self._window.check_may_wait("close")
        atexit.unregister(self.close)
        self._members.close()
        self._window.close()
        self._sender.join()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, exception_type: object, *details: object) -> None:
        try:
            if exception_type is None and not self._members.owner.is_other():
                self._window.check_may_wait("flush")
                self._window.flush(self._timeout_s, self._is_patient)
        finally:
            self.close()

    def _limit_s(self, timeout: float | None) -> float:
        """Returns the timeout of a call, or raises an error if this process can make none."""
        self._members.owner.check()
        return self._timeout_s if timeout is None else _checked_s(timeout)


def _checked_s(timeout: float) -> float:
    if not 0 < timeout <= 1e6:
        raise ReplogError("INVALID_ARGUMENT",
                          f"timeout is {timeout}: use more than 0, up to a million seconds")
    return timeout


def _position(at: int | Position) -> Position:
    if isinstance(at, str | bytes):
        raise TypeError(f"position is {at!r}: pass a seq or a Position; prefix= selects keys")
    return at if isinstance(at, Position) else Position(0, at)


def _consumer(c: pb.Consumer) -> Consumer:
    return Consumer(c.name, c.next_seq, c.hold, c.hold_limit_bytes, c.lost)
