"""Sends the appends of the window exactly once. The rules are those of client/lib/stream.c."""

import re
import threading
from collections.abc import Iterator
from time import monotonic

from . import replog_pb2 as pb
from ._errors import REFUSALS, ConditionFailed, ReplogError, SessionTakenOver, closed_error
from ._members import Call, Members, backoff_s
from ._types import Appended, Session
from ._window import Append, Window

OPEN_S = 10.0  # timeout of one OpenSession
LAST_MOMENT_S = 0.1  # a later attempt on a full disk would only make the outcome unknown
# Only the text distinguishes a message that is too large from a full disk.
TOO_LARGE = re.compile(r", limit (\d+) \(max_message_bytes\)")


class Sender:
    """A thread that opens a session, and has one AppendStream at a time.

    The append at index i of the window has the number `_acked_below` + i. Appends that may be in
    the log are at the front, so removing any other one does not change their numbers. The lock of
    the window guards all fields.
    """

    def __init__(self, members: Members, window: Window, name: str | None) -> None:
        self._members, self._window, self._name = members, window, name
        self._changed = window.changed
        self._session: pb.OpenSessionReply | None = None
        self._session_waiters = 0
        self._open_refusal: ReplogError | None = None
        self._taken_over: SessionTakenOver | None = None
        self._acked_below = 1
        self._in_flight = 0
        self._call: Call | None = None
        self._attempt = 0  # identifies the current call
        self._failures = 0
        self._thread = threading.Thread(target=self._run, name="replog-sender", daemon=True)
        self._thread.start()

    def session(self, timeout_s: float) -> Session:
        """Waits until the named session is open."""
        if not self._name:
            raise ReplogError("FAILED_PRECONDITION", "client has no session_name")
        with self._changed:
            self._open_refusal = None
            self._session_waiters += 1
            self._changed.notify_all()
            try:
                self._changed.wait_for(
                    lambda: self._session or self._open_refusal or self._window.closed, timeout_s)
            finally:
                self._session_waiters -= 1
            if self._window.closed:
                raise closed_error()
            if self._taken_over:
                raise self._taken_over.with_traceback(None)
            if opened := self._session:
                return Session(opened.session, opened.last_sequence, opened.last_seq)
            text = self._window.explain_locked(f"session was not opened within {timeout_s:g} s")
            raise self._open_refusal or ReplogError("DEADLINE_EXCEEDED", text, "unknown")

    def join(self) -> None:
        """Waits for the thread, which ends when the window and the connections are closed."""
        self._thread.join()

    def _run(self) -> None:
        while self._wait_for_work():
            failure = None
            try:
                if self._session:
                    self._stream(self._session)
                else:
                    self._open()
            except ReplogError as error:
                failure = error
            with self._changed:
                self._call_ended_locked(failure)
            if failure:
                self._failures += 1
                self._members.closed.wait(backoff_s(self._failures))

    def _wait_for_work(self) -> bool:
        window = self._window
        with self._changed:
            while not window.closed:
                window.expire_locked()
                if self._taken_over:
                    window.fail_locked(list(window.appends), self._taken_over)
                elif window.appends and not self._is_last_moment_locked():
                    return True
                elif self._session_waiters and not self._session:
                    return True
                self._changed.wait()
            return False

    def _is_last_moment_locked(self) -> bool:
        first, failure = self._window.appends[0], self._window.last_failure
        return (failure is not None and failure.status == "RESOURCE_EXHAUSTED"
                and not first.in_doubt
                and first.deadline - monotonic() < min(LAST_MOMENT_S, first.timeout_s / 2))

    def _open(self) -> None:
        request = pb.OpenSessionRequest(name=self._name)
        opened = self._members.attempt("OpenSession", request, pb.OpenSessionReply, OPEN_S)
        with self._changed:
            self._session, self._acked_below = opened, opened.last_sequence + 1
            self._window.last_failure = None

    def _stream(self, session: pb.OpenSessionReply) -> None:
        forward = self._members.forwards()
        requests = self._requests(session, self._attempt, forward)
        call = self._call = self._members.start("AppendStream", requests, forward)
        try:
            while (reply := call.receive()) is not None:
                with self._changed:
                    self._answer_locked(pb.AppendReply.FromString(reply))
        finally:
            call.cancel()

    def _requests(self, session: pb.OpenSessionReply, attempt: int,
                  forward: bool) -> Iterator[bytes]:
        """Yields the requests of one call, on a thread of gRPC."""
        appends = self._window.appends
        while True:
            with self._changed:
                self._changed.wait_for(
                    lambda: attempt != self._attempt or self._in_flight < len(appends))
                if attempt != self._attempt or (forward and not self._members.forwards()):
                    return
                append = appends[self._in_flight]
                append.request.MergeFrom(pb.AppendRequest(
                    session=session.session, cluster_id=session.cluster_id,
                    sequence=self._acked_below + self._in_flight, acked_below=self._acked_below))
                append.in_flight = True
                self._in_flight += 1
                message = append.request.SerializeToString()
            yield message

    def _answer_locked(self, reply: pb.AppendReply) -> None:
        if self._window.closed or not self._in_flight or reply.sequence != self._acked_below:
            raise ReplogError("INTERNAL", "reply does not belong to an append in flight")
        append = self._window.appends[0]
        self._in_flight -= 1
        self._acked_below += 1
        self._failures, self._window.last_failure = 0, None
        if reply.failed_condition:
            key = append.request.conditions[reply.failed_condition - 1].key
            self._window.finish_locked(append, ConditionFailed(key, reply.actual_seq))
        else:
            self._window.finish_locked(append, Appended(reply.first_seq, reply.last_seq))

    def _find_rejected_locked(self, failure: ReplogError) -> Append | None:
        """Returns the append that the member has rejected, if the failure proves that."""
        sent = [append for append in self._window.appends if append.in_flight]
        if limit := TOO_LARGE.search(failure.text):
            return next((a for a in sent if a.request.ByteSize() > int(limit[1])), None)
        return sent[0] if sent and self._call and self._call.is_rejected else None

    def _call_ended_locked(self, failure: ReplogError | None) -> None:
        # After a rejected append, the server accepts no higher number of the session.
        rejected = self._find_rejected_locked(failure) if failure else None
        is_before = True
        for append in self._window.appends:
            is_before &= append is not rejected
            append.in_doubt |= append.in_flight and is_before
            append.in_flight = False
        self._call, self._in_flight = None, 0
        self._attempt += 1
        self._window.last_failure = failure
        if failure and (failure.status in REFUSALS or rejected and TOO_LARGE.search(failure.text)):
            self._refused_locked(failure, rejected)
        self._changed.notify_all()

    def _refused_locked(self, refusal: ReplogError, rejected: Append | None) -> None:
        appends = list(self._window.appends)
        in_doubt = [append for append in appends if append.in_doubt]
        refused = [rejected] if rejected else appends[:1]
        is_lost = refusal.status == "FAILED_PRECONDITION"
        if is_lost and self._name:
            # Opening the name again would take it back from the successor.
            self._taken_over = self._open_refusal = SessionTakenOver(
                refusal.status, f"session {self._name} was taken over by another client, or has "
                                f"ended: stop appending ({refusal.text})")
        elif not self._session:
            self._open_refusal = refusal
            self._window.fail_locked(appends, refusal)
        elif not is_lost and not any(append.in_doubt for append in refused):
            self._window.fail_locked(refused, refusal)
            self._failures = 0
        elif not self._name:
            # A refusal proves nothing about earlier attempts, so their numbers cannot be reused.
            # A named session cannot be replaced, and repeats them until they are answered.
            self._window.fail_locked(in_doubt, refusal)
            self._session = None
