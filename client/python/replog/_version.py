"""Keeps calls from members before version 0.8, which would ignore parts of a request."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from math import inf
from time import monotonic

from google.protobuf.empty_pb2 import Empty  # type: ignore
from google.protobuf.unknown_fields import UnknownFieldSet  # type: ignore

from ._errors import ReplogError
from ._io import Metadata, Rpc, RpcFailed

REFLECTION = "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo"
SYMBOL = b"replog.v1.Admin.AlignTime"  # exists since version 0.8
PROBE = bytes([4 << 3 | 2, len(SYMBOL)]) + SYMBOL  # the field file_containing_symbol
ERROR_RESPONSE, ERROR_CODE, NOT_FOUND = 7, 1, 5
# Any other status refuses the probe itself, as a proxy may. The call then gets its own result.
OUTAGES = ("UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED", "INTERNAL", "RESOURCE_EXHAUSTED",
           "UNKNOWN")
DENIALS = ("PERMISSION_DENIED", "UNAUTHENTICATED")
SHARED_S = 1.0  # limit of the wait for the probe of another call

Start = Callable[[float | None], Rpc]  # takes the timeout


@dataclass
class Version:
    """What a client knows about the version of one member."""

    has_passed: bool = False
    refused_at: float = -inf
    probing_until: float = -inf


class NotSent(RpcFailed):
    """A call has failed before its start."""


def old_member_error(address: str) -> ReplogError:
    """Returns the refusal of a member."""
    return ReplogError("FAILED_PRECONDITION", f"the member at {address} runs a version before 0.8: "
                       "upgrade the cluster, or use the client of its version", cause="old-members")


def _field(message: bytes, number: int) -> bytes | int | None:
    return next((field.data for field in UnknownFieldSet(Empty.FromString(message))
                 if field.field_number == number), None)


class ProbedRpc:
    """A call that starts within its first `receive`, after its member has passed the probe.

    So its caller waits for the probe, and cancels it, in the same way as for a reply. `pause` waits
    for some seconds in that way. For an old member, `receive` raises NotSent with "old-members".
    """

    def __init__(self, version: Version, start_probe: Start, start: Start, timeout_s: float | None,
                 pause: Callable[[float], Awaitable[object]]) -> None:
        self._version, self._start_probe, self._start = version, start_probe, start
        self._deadline = inf if timeout_s is None else monotonic() + timeout_s
        self._pause = pause
        self._probe: Rpc | None = None
        self._rpc: Rpc | None = None
        self._is_cancelled = False
        self._on_end: Callable[[], None] = lambda: None

    async def receive(self) -> bytes | None:
        reply = await (self._rpc or await self._begin()).receive()
        self._version.has_passed = True  # also if the probe was denied
        return reply

    async def _begin(self) -> Rpc:
        version, began = self._version, monotonic()
        try:
            # Thousands of readers may start at once, and each reply has all descriptors.
            while not self._is_cancelled and monotonic() < min(
                    version.probing_until, began + SHARED_S, self._deadline):
                await self._pause(0.002 + (monotonic() - began) / 4)
            if not version.has_passed:
                try:
                    version.probing_until = monotonic() + SHARED_S
                    await self._check(version)
                finally:
                    version.probing_until = -inf
            rpc = self._rpc = self._start(self._left_s())
        except BaseException:
            self.cancel()
            raise
        rpc.on_end(self._on_end)
        if self._is_cancelled:  # by another thread
            rpc.cancel()
        return rpc

    async def _check(self, version: Version) -> None:
        probe = self._probe = self._start_probe(self._left_s())
        if self._is_cancelled:  # by another thread
            probe.cancel()
        try:
            reply = await probe.receive()
            await probe.receive()
        except RpcFailed as failure:
            if failure.status in OUTAGES:
                raise NotSent(failure.status, failure.details, failure.trailers.items()) from None
            version.has_passed |= failure.status not in DENIALS
            return
        error = _field(reply or b"", ERROR_RESPONSE)
        if isinstance(error, bytes) and _field(error, ERROR_CODE) == NOT_FOUND:
            raise NotSent("FAILED_PRECONDITION", None, [("replog-cause", "old-members")])
        version.has_passed = True

    def _left_s(self) -> float | None:
        if self._is_cancelled:
            raise NotSent("CANCELLED", "call was cancelled", ())
        return None if self._deadline == inf else self._deadline - monotonic()

    async def headers(self) -> Metadata:
        return await self._rpc.headers() if self._rpc else ()

    def is_active(self) -> bool:
        return self._rpc.is_active() if self._rpc else not self._is_cancelled

    def cancel(self) -> None:
        self._is_cancelled = True
        if rpc := self._rpc or self._probe:
            rpc.cancel()
        self._on_end()

    def on_end(self, function: Callable[[], None]) -> None:
        """Takes one function before the first `receive`. It may be called more than once."""
        self._on_end = function
