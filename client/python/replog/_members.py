"""Connections to the members, and the choice among them. Only this file uses gRPC."""

import contextlib
import queue
import random
import re
import threading
import weakref
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from math import inf
from pathlib import Path
from time import monotonic
from typing import Any, TypeVar

import grpc  # type: ignore
from google.protobuf.message import Message  # type: ignore

from ._errors import REFUSALS, Outcome, ReplogError, closed_error
from ._fork import Owner, never_free_in_child
from ._types import Tls

Reply = TypeVar("Reply", bound=Message)

MAX_MEMBERS = 64  # the endpoints, and the leaders that members have named
AVOID_S = 10.0  # for this time after its failure, a leader is reached through other members
FORWARD_S = 2.0  # after this time of forwarding, the client looks for the leader again
NEAR_S = 0.025  # the next endpoint is tried after this time
CHOICE_S = 1.0  # limit of the search for a near member
SERVING = b"\x08\x01"  # a HealthCheckResponse
FOREIGN = "the call is for cluster "  # begins the refusal of another cluster
CHANNEL_OPTIONS = (
    # A silent member is detected after two seconds.
    ("grpc.keepalive_time_ms", 1000),
    ("grpc.keepalive_timeout_ms", 1000),
    ("grpc.http2.ping_timeout_ms", 1000),
    ("grpc.http2.max_pings_without_data", 0),
    # The PINGs that size the window would wait behind a large reply, and exceed that timeout.
    ("grpc.http2.bdp_probe", 0),
    ("grpc.http2.lookahead_bytes", 4 << 20),
    ("grpc.min_reconnect_backoff_ms", 1000),  # gRPC uses this as the timeout for connecting
    ("grpc.use_local_subchannel_pool", 1),  # a new channel inherits no back-off
    ("grpc.enable_retries", 0),
    ("grpc.max_receive_message_length", 16 << 20),  # the largest batch, with seqs and times
)


def backoff_s(failures: int) -> float:
    """Returns the pause after successive failures: up to 20 ms at first, and 500 ms at most."""
    return min(0.01 * (1 << min(failures, 6)), 0.5) * random.uniform(0.5, 1)


def _credentials(tls: Tls) -> Any:
    if bool(tls.cert) != bool(tls.key):
        raise ReplogError("INVALID_ARGUMENT", "Tls needs both cert and key, or neither")
    try:
        files = [Path(name).read_bytes() if name else None for name in (tls.ca, tls.key, tls.cert)]
    except OSError as error:
        raise ReplogError("INVALID_ARGUMENT", f"cannot read a file for TLS: {error}") from None
    return grpc.ssl_channel_credentials(*files)


class _Latch:
    """Is like threading.Event, but a signal handler may set it or raise an exception in `wait`."""

    def __init__(self) -> None:
        self._is_set = False
        self._gate = threading.Lock()
        self._gate.acquire()

    def is_set(self) -> bool:
        return self._is_set

    def set(self) -> None:
        self._is_set = True
        self._open()

    def wait(self, timeout_s: float) -> bool:
        if not self._is_set and timeout_s > 0 and self._gate.acquire(timeout=timeout_s):
            self._open()
        return self._is_set

    def _open(self) -> None:
        with contextlib.suppress(RuntimeError):  # it is open already
            self._gate.release()


@dataclass
class _Member:
    address: str
    channel: Any = None
    failed_at: float = -inf
    handshake_failed: bool = False
    is_foreign: bool = False  # it belongs to another cluster


@dataclass(eq=False)
class Call:
    """One attempt at one member. All kinds of gRPC methods are streams on the wire."""

    members: "Members"
    member: _Member
    channel: Any  # gRPC closes a channel that has no references
    rpc: Any
    outcome: str | None = None  # from the trailer of a member; a proxy sends none
    is_checked: bool = False  # its replies come from the client's cluster

    def receive(self) -> bytes | None:
        """Waits for a reply. Returns None at the end, and raises ReplogError after a failure."""
        try:
            reply: bytes | None = next(self.rpc, None)
        except grpc.RpcError:
            raise self.members.failed(self) from None
        self.member.failed_at, self.member.handshake_failed = -inf, False
        if not self.is_checked:
            self.member.is_foreign = False
            self.members.check_cluster(self, self.rpc.initial_metadata())
            self.is_checked = True
        return reply

    def only_reply(self, kind: type[Reply]) -> Reply:
        """Waits for the end of a call that has one reply."""
        reply = self.receive()
        if reply is None or self.receive() is not None:
            raise ReplogError("INTERNAL", f"{self.member.address}: expected exactly one reply",
                              "unknown")
        decoded: Reply = kind.FromString(reply)
        return decoded

    def cancel(self) -> None:
        """Ends the call, unless it has ended."""
        self.rpc.cancel()


class Members:
    """Sends calls to one member, until it fails or names another one as the leader."""

    def __init__(self, endpoints: Sequence[str], fixed: bool, tls: Tls | None, token: str | None,
                 cluster_id: int = 0):
        if not isinstance(cluster_id, int) or not 0 <= cluster_id < 1 << 64:
            raise ReplogError("INVALID_ARGUMENT", f"cluster_id is {cluster_id!r}: pass an integer, "
                                                  'such as int("0123456789abcdef", 16)')
        for address in endpoints or [""]:
            match = re.fullmatch(r"(?:[\w.-]+|\[[\w:.%]+\]):(\d+)", address)
            if not match or not 0 < int(match[1]) < 65536:
                raise ReplogError("INVALID_ARGUMENT",
                                  f"endpoint {address!r} is not HOST:PORT (or [IPV6]:PORT)")
        if token and not (tls and re.fullmatch(r"[!-~]+", token)):
            raise ReplogError("INVALID_ARGUMENT",
                              "a token needs TLS, and must be ASCII without spaces or newlines")
        if tls:
            _credentials(tls)
        self._cluster = f"{cluster_id:016x}" if cluster_id else ""
        self.owner = Owner()
        self.closed = _Latch()
        self._fixed, self._tls = fixed, tls
        self._metadata = [("authorization", f"Bearer {token}")] if token else []
        self._lock = threading.RLock()  # a signal handler may close a reader or the client
        self._known = {address: _Member(address) for address in endpoints}
        self._current = self._known[random.choice(endpoints)]
        self._may_choose = True  # nothing speaks for `_current`
        self._forward_until = inf if fixed else -inf
        self._calls: weakref.WeakSet[Call] = weakref.WeakSet()

    def forwards(self) -> bool:
        """Returns true if members should forward calls now, instead of naming the leader."""
        return monotonic() < self._forward_until

    def are_all(self, addresses: Collection[str]) -> bool:
        """Returns true if no other address is known."""
        return all(address in addresses for address in list(self._known))

    def start(self, method: str, requests: Iterator[bytes], forward: bool,
              timeout_s: float | None = None, avoid: Collection[str] = ()) -> Call:
        """Starts a call, if possible at an address that is not in `avoid`.

        Waits only to find a near member. A thread of gRPC consumes `requests`.
        """
        if self._may_choose:
            self._may_choose, start = False, monotonic()
            self._choose_near(start + min(CHOICE_S, inf if timeout_s is None else timeout_s / 2))
            timeout_s = timeout_s and timeout_s - (monotonic() - start)
        metadata = [*self._metadata, ("replog-forward", "brief" if forward else "no")]
        if self._cluster:
            metadata.append(("replog-cluster", self._cluster))
        with self._lock:
            if self.closed.is_set():
                raise closed_error()
            member = next((m for m in (self._current, *self._known.values())
                           if m.address not in avoid), self._current)
            channel = member.channel = member.channel or self._new_channel(member)
            rpc = self._invoke(channel, method, requests, timeout_s, metadata)
            call = Call(self, member, channel, never_free_in_child(rpc))
            self._calls.add(call)
            if self.closed.is_set():  # by a signal handler
                channel.close()
            return call

    def _choose_near(self, deadline: float) -> None:
        """Asks one member after another, with short delays, and takes the first that serves."""
        left = [m for m in list(self._known.values()) if monotonic() > m.failed_at + AVOID_S]
        if len(left) < 2:
            return
        random.shuffle(left)
        ended: queue.SimpleQueue[Any] = queue.SimpleQueue()
        checks: dict[Any, tuple[_Member, Any]] = {}
        try:
            while (left or checks) and monotonic() < deadline and not self.closed.is_set():
                if left:
                    member = left.pop()
                    channel = self._new_channel(member)
                    check = never_free_in_child(channel.unary_unary(
                        "/grpc.health.v1.Health/Check").future(b"", CHOICE_S))
                    checks[check] = member, channel
                    check.add_done_callback(ended.put)
                with contextlib.suppress(queue.Empty):
                    check = ended.get(timeout=NEAR_S)
                    if check.code().name == "OK" and check.result() == SERVING:
                        self._adopt(*checks.pop(check))
                        return
                    checks.pop(check)[1].close()
        finally:
            for _, channel in checks.values():
                channel.close()

    def _new_channel(self, member: _Member) -> Any:
        with self._lock:
            self.owner.connects()
            return never_free_in_child(self._connect(f"dns:///{member.address}"))

    def _adopt(self, member: _Member, channel: Any) -> None:
        with self._lock:
            self._current = member
            if not member.channel and not self.closed.is_set():
                member.channel = channel
                return
        channel.close()

    def _invoke(self, channel: Any, method: str, *arguments: object) -> Any:
        try:
            return channel.stream_stream(f"/replog.v1.Log/{method}")(*arguments)
        except ValueError:
            if self.closed.is_set():  # by a signal handler
                raise closed_error() from None
            raise

    def _connect(self, target: str) -> Any:
        if self._tls:
            return grpc.secure_channel(target, _credentials(self._tls), CHANNEL_OPTIONS)
        return grpc.insecure_channel(target, CHANNEL_OPTIONS)

    def check_cluster(self, call: Call, headers: Any) -> None:
        """Stays with the cluster of the first reply. Raises an error for a reply of another one."""
        found = dict(headers or ()).get("replog-cluster", "")
        with self._lock:
            self._cluster = self._cluster or found
        if found and found != self._cluster:
            call.cancel()
            raise ReplogError("UNAVAILABLE", f"{call.member.address}: {FOREIGN}{self._cluster}, "
                                             f"and this is cluster {found}", "unknown")

    def _may_be_elsewhere(self, member: _Member, details: str) -> bool:
        """Notes a member of another cluster, or of none. Returns false if all are of others."""
        with self._lock:
            member.is_foreign = "belongs to none" not in details
            if not all(m.is_foreign for m in self._known.values()):
                return True
            for other in self._known.values():
                other.is_foreign = False
            return False

    def failed(self, call: Call) -> ReplogError:
        """Returns the error of a failed call, and chooses the member for the next attempt."""
        member, status = call.member, call.rpc.code().name
        text = f"{member.address}: {call.rpc.details()}"
        trailers = dict(call.rpc.trailing_metadata() or ())
        call.outcome = trailers.get("replog-outcome")
        # A status proves nothing: a proxy may have made it after a member has processed the call.
        outcome: Outcome = "not-applied" if call.outcome == "not-applied" else "unknown"
        details = call.rpc.details() or ""
        if status == "NOT_FOUND":
            self.check_cluster(call, trailers.items())
        is_foreign = status == "FAILED_PRECONDITION" and details.startswith(FOREIGN)
        if is_foreign and self._may_be_elsewhere(member, details):
            status = "UNAVAILABLE"
        if status in REFUSALS:
            return ReplogError(status, text, outcome)
        with self._lock:
            if status == "UNAVAILABLE" and not any(key.startswith("replog-") for key in trailers):
                member.failed_at = monotonic()
                if member.channel is call.channel:
                    member.channel = None  # a new one connects at once, and reads the TLS files
                if not any(c.channel is call.channel and c.rpc.is_active() for c in self._calls):
                    call.channel.close()  # otherwise it keeps connecting, also in a forked child
                # gRPC reports the reason for a failed connection only as text.
                member.handshake_failed = bool(re.search("(?i)(ssl|tls) handshake|peer name", text))
                if all(m.handshake_failed for m in self._known.values()):
                    for other in self._known.values():
                        other.handshake_failed = False
                    return ReplogError("UNAUTHENTICATED", f"{text}; check the certificates",
                                       outcome)
            if member is self._current and status not in ("CANCELLED", "RESOURCE_EXHAUSTED"):
                self._move_locked(trailers.get("replog-leader", "").partition(" ")[2])
        return ReplogError(status, text, outcome)

    def _move_locked(self, leader_address: str) -> None:
        if leader_address and not self._fixed and len(self._known) < MAX_MEMBERS:
            self._known.setdefault(leader_address, _Member(leader_address))
        leader = None if self._fixed else self._known.get(leader_address)
        if leader and leader is not self._current and monotonic() > leader.failed_at + AVOID_S:
            self._current, self._forward_until = leader, -inf
        elif leader and not self.forwards():
            self._forward_until = monotonic() + FORWARD_S
        else:
            ring = list(self._known.values())
            self._may_choose = self._current.channel is None  # its connection has failed
            self._current = ring[(ring.index(self._current) + 1) % len(ring)]

    def ask(self, method: str, request: Message, timeout_s: float,
            avoid: Collection[str] = ()) -> Call:
        """Starts a call that has one request."""
        return self.start(method, iter([request.SerializeToString()]), self.forwards(), timeout_s,
                          avoid)

    def call(self, method: str, request: Message, kind: type[Reply], timeout_s: float,
             writes: bool = False) -> Reply:
        """Repeats a call until a member processes it, or the time is over."""
        deadline, failures = monotonic() + timeout_s, 0
        outcome: Outcome = "not-applied"
        while True:
            try:
                return self.ask(method, request, deadline - monotonic()).only_reply(kind)
            except ReplogError as error:
                failure = error
            if writes and failure.outcome != "not-applied":
                outcome = "unknown"
            if failure.status != "UNAVAILABLE" and not self.closed.is_set():
                raise ReplogError(failure.status, failure.text, outcome)
            failures += 1
            if self.closed.wait(min(backoff_s(failures), deadline - monotonic())):
                raise closed_error(outcome)
            if monotonic() >= deadline:
                raise ReplogError("UNAVAILABLE", f"no answer to {method} within {timeout_s:g} s; "
                                                 f"last failure: {failure.text}", outcome)

    def close(self) -> None:
        """Cancels all calls, and closes the connections."""
        with self._lock:
            self.closed.set()
            channels = {c.channel for c in self._calls} | {m.channel for m in self._known.values()}
        for channel in channels - {None}:
            channel.close()
        self.owner.has_closed()
