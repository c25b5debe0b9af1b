"""Sends the appends of the window exactly once. The rules are those of client/lib/stream.c."""

import re
import threading
from collections.abc import Iterator
from time import monotonic

from . import replog_pb2 as pb
from ._errors import REFUSALS, ConditionFailed, Outcome, ReplogError, SessionTakenOver, closed_error
from ._features import NO_SESSION, unsupported
from ._members import Members, backoff_s
from ._types import Appended, Session
from ._window import Append, Window

OPEN_S = 10.0  # timeout of one OpenSession or CloseSession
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
        self._is_opening = False
        self._open_outcome: Outcome = "not-applied"  # of all attempts to open the name
        self._has_conditions = False  # all members are known to support them
        self._tried: set[str] = set()  # for that proof, since one was of version 0.1
        self._taken_over: SessionTakenOver | None = None
        self._acked_below = 1
        self._in_flight = 0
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
            outcome = "unknown" if self._is_opening else self._open_outcome
            if self._window.closed:
                raise closed_error(outcome)
            if not self._taken_over and (opened := self._session):
                return Session(opened.session, opened.last_sequence, opened.last_seq)
            if refusal := self._taken_over or self._open_refusal:
                raise type(refusal)(refusal.status, refusal.text,
                                    "not-applied" if self._session else outcome)
            text = self._window.explain_locked(f"session was not opened within {timeout_s:g} s")
            raise ReplogError("DEADLINE_EXCEEDED", text, "unknown")

    def join(self) -> None:
        """Waits for the thread, which ends when the window and the connections are closed."""
        self._thread.join()

    def _run(self) -> None:
        while self._wait_for_work():
            try:
                if not self._session:
                    self._open()
                elif self._needs_proof():
                    self._prove_conditions()
                else:
                    self._stream(self._session)
            except ReplogError as error:
                with self._changed:
                    self._window.last_failure = error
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
        call = None
        self._is_opening = True
        try:
            call = self._members.ask("OpenSession", pb.OpenSessionRequest(name=self._name), OPEN_S)
            opened = call.only_reply(pb.OpenSessionReply)
            if self._name and not opened.cluster_id:  # the session that it has opened is anonymous
                raise unsupported("session names", f"the leader at {call.member.address} runs 0.1")
        except ReplogError as error:
            with self._changed:
                self._open_failed_locked(error, call.outcome if call else None)
            raise
        with self._changed:
            self._session, self._acked_below = opened, opened.last_sequence + 1
            self._has_conditions |= bool(self._name)
            self._window.last_failure = None
            self._changed.notify_all()

    def _open_failed_locked(self, error: ReplogError, trailer: str | None) -> None:
        self._is_opening = False
        if error.outcome != "not-applied":
            self._open_outcome = "unknown"
        if self._name and error.status == "FAILED_PRECONDITION" and trailer == "unknown":
            self._fence_locked(error)  # it was opened, and has ended already
        elif error.status in REFUSALS:
            self._open_refusal = error
            self._window.fail_locked(list(self._window.appends), error)
        self._changed.notify_all()

    def _needs_proof(self, index: int = 0) -> bool:
        """Returns true if an append of the window has conditions that a member might ignore."""
        with self._changed:
            appends = self._window.appends
            return (not self._has_conditions and index < len(appends)
                    and len(appends[index].request.conditions) > 0)

    def _prove_conditions(self) -> None:
        """Makes one attempt. Fails the appends with conditions if these cannot be used."""
        call = self._members.ask("CloseSession", pb.CloseSessionRequest(session=NO_SESSION), OPEN_S,
                                 self._tried)
        try:
            call.only_reply(pb.CloseSessionReply)
            raise ReplogError("INTERNAL", f"{call.member.address}: closed a missing session")
        except ReplogError as error:
            failure = error
        if self._tried or failure.status == "UNIMPLEMENTED":
            self._tried.add(call.member.address)
        if failure.status == "NOT_FOUND" and call.outcome:
            self._has_conditions = True
            return
        if self._members.are_all(self._tried):
            failure = unsupported("conditions", failure.text)
        elif failure.status not in REFUSALS - {"UNIMPLEMENTED"}:
            raise failure
        self._tried, self._failures = set(), 0
        with self._changed:
            self._window.fail_locked([a for a in self._window.appends if a.request.conditions],
                                     failure)

    def _stream(self, session: pb.OpenSessionReply) -> None:
        forward = self._members.forwards()
        requests = self._requests(session, self._attempt, forward)
        call = self._members.start("AppendStream", requests, forward)
        try:
            while (reply := call.receive()) is not None:
                with self._changed:
                    self._answer_locked(pb.AppendReply.FromString(reply))
            with self._changed:
                if self._in_flight:
                    raise ReplogError("INTERNAL", f"{call.member.address}: a reply is missing")
                self._call_ended_locked(None, None)
        except ReplogError as error:
            with self._changed:
                self._call_ended_locked(error, call.outcome)
            raise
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
                if self._needs_proof(self._in_flight):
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
        self._window.answered = monotonic()
        if reply.failed_condition:
            key = append.request.conditions[reply.failed_condition - 1].key
            self._window.finish_locked(append, ConditionFailed(key, reply.actual_seq))
        else:
            self._window.finish_locked(append, Appended(reply.first_seq, reply.last_seq))

    def _find_rejected_locked(self, failure: ReplogError, trailer: str | None) -> Append | None:
        """Returns the append that a member has rejected on this call, if the failure proves it."""
        sent = [append for append in self._window.appends if append.in_flight]
        if limit := TOO_LARGE.search(failure.text):
            return next((a for a in sent if a.request.ByteSize() > int(limit[1])), None)
        is_rejected = _is_lost(failure, trailer) or (
            trailer == "not-applied" and failure.status in REFUSALS | {"RESOURCE_EXHAUSTED"})
        return sent[0] if sent and is_rejected else None

    def _call_ended_locked(self, failure: ReplogError | None, trailer: str | None) -> None:
        rejected = self._find_rejected_locked(failure, trailer) if failure else None
        is_lost = _is_lost(failure, trailer)
        is_taken = bool(rejected and failure and failure.status == "ALREADY_EXISTS")
        # After a number that is not in the log, the server accepts no higher one of the session.
        is_gap = rejected and (is_lost or not (is_taken or rejected.in_doubt))
        is_before = True
        for append in self._window.appends:
            is_before &= append is not rejected
            append.in_doubt |= append.in_flight and append is not rejected and (
                is_before or not is_gap)
            append.in_flight = False
        self._in_flight = 0
        self._attempt += 1
        self._window.last_failure = failure
        if failure and (is_lost or is_taken):
            self._window.fail_locked([rejected] if rejected and is_taken else [], failure)
            self._give_up_session_locked(failure)
        elif failure and (failure.status in REFUSALS
                          or rejected and TOO_LARGE.search(failure.text)):
            self._refused_locked(failure, rejected)
        self._changed.notify_all()

    def _refused_locked(self, refusal: ReplogError, rejected: Append | None) -> None:
        refused = [rejected] if rejected else list(self._window.appends)[:1]
        if not any(append.in_doubt for append in refused):
            self._window.fail_locked(refused, refusal)
            self._failures = 0
        elif not self._name:
            # A refusal proves nothing about earlier attempts, so their numbers cannot be reused.
            # A named session cannot be replaced, and repeats them until they are answered.
            self._give_up_session_locked(refusal)

    def _give_up_session_locked(self, cause: ReplogError) -> None:
        """Only appends that are not in the log move to the next anonymous session."""
        if self._name:
            self._fence_locked(cause)
        else:
            self._window.fail_locked([a for a in self._window.appends if a.in_doubt], cause)
            self._session = None

    def _fence_locked(self, cause: ReplogError) -> None:
        """Ends a named session. Opening it again would take the name back from the successor."""
        self._taken_over = self._open_refusal = SessionTakenOver(
            "FAILED_PRECONDITION", f"session {self._name} was taken over by another client, or has "
                                   f"ended: stop appending ({cause.text})")


def _is_lost(failure: ReplogError | None, trailer: str | None) -> bool:
    """Returns true if a member has refused the session, and so all unanswered appends of a call.

    Its trailer may be "unknown", which refers to earlier calls.
    """
    return bool(failure and failure.status == "FAILED_PRECONDITION" and trailer)
