"""A proxy for Kafka's clients that delays requests into the next transaction of their producer.

It keeps a request, and closes the client's side of the connection. The client repeats the request
on another connection, and goes on. The member then gets the first copy at the worst moment.
"""

import collections
import contextlib
import random
import socket
import threading
from collections.abc import Callable

APIS = {0: "Produce", 24: "AddPartitionsToTxn", 25: "AddOffsetsToTxn", 26: "EndTxn",
        28: "TxnOffsetCommit"}
WAIT_S = 60


def in_background(function, *args) -> None:
    threading.Thread(target=function, args=args, daemon=True).start()


def listen(serve: Callable[[socket.socket, tuple[str, int]], None], member: tuple[str, int]) -> str:
    """Returns the address of a proxy for that member."""
    def accept() -> None:
        while True:
            in_background(serve, listener.accept()[0], member)

    listener = socket.create_server(("127.0.0.1", 0))
    in_background(accept)
    return f"127.0.0.1:{listener.getsockname()[1]}"


def hang_up(*sockets: socket.socket) -> None:
    for each in sockets:
        with contextlib.suppress(OSError):
            each.shutdown(socket.SHUT_RDWR)


class Held:
    """A late EndTxn would commit records without their offsets. Other requests arrive just before
    the commit, so that nothing corrects them."""

    def __init__(self, api: str) -> None:
        self.awaited = ["EndTxn", "Produce", "TxnOffsetCommit" if api == "EndTxn" else "EndTxn"]
        self.is_due, self.is_answered = threading.Event(), threading.Event()


class Delays:
    """Only clients whose id is KIND.NUMBER are affected."""

    def __init__(self, rng: random.Random) -> None:
        self.rng, self.lock = rng, threading.Lock()
        self.shares: dict[str, float] = {}  # of the requests of each API that are delayed
        self.held: dict[str, Held] = {}  # by client id
        self.answered: dict[tuple[str, str], int] = collections.Counter()  # by kind and API

    def judge(self, client: str, api: str) -> Held | None:
        """Returns None if a request may pass. An earlier one that is due has arrived by then."""
        with self.lock:
            if not (held := self.held.get(client)):
                if "." in client and self.rng.random() < self.shares.get(api, 0):
                    self.held[client] = Held(api)
                return self.held.get(client)
            if held.awaited[0] == api:
                held.awaited.pop(0)
            if held.awaited:
                return None
            del self.held[client]
        held.is_due.set()
        held.is_answered.wait(0.5)
        return None

    def serve(self, near: socket.socket, member: tuple[str, int]) -> None:
        def pass_replies() -> None:
            with contextlib.suppress(OSError):
                while data := far.recv(1 << 16):
                    if not held:
                        near.sendall(data)
                    elif held.is_due.is_set():
                        held.is_answered.set()
            hang_up(near)

        held = None
        with (contextlib.suppress(OSError), near, near.makefile("rb") as requests,
              socket.create_connection(member, 2) as far, contextlib.ExitStack() as stack):
            stack.callback(hang_up, near, far)
            far.settimeout(None)
            for side in (near, far):
                side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            in_background(pass_replies)
            while not held and (size := requests.read(4)):
                request = requests.read(int.from_bytes(size, "big"))
                api = APIS.get(int.from_bytes(request[:2], "big"))
                client = request[10:10 + int.from_bytes(request[8:10], "big")].decode("latin-1")
                if api and (held := self.judge(client, api)):
                    hang_up(near)
                    held.is_due.wait(WAIT_S)
                far.sendall(size + request)
            if held and held.is_answered.wait(5):
                self.answered[client.split(".")[0], api] += 1
