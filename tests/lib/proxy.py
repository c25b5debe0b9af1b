"""A TCP proxy between clients and one member, which loses replies and cuts connections."""

import contextlib
import socket
import threading
import time

from harness import free_port


class Proxy:
    """Create it before the node starts: the node then gives this address to clients."""

    def __init__(self, node):
        port = free_port()
        self.node, self.address = node, f"127.0.0.1:{port}"
        self.listener = socket.create_server(("127.0.0.1", port))
        self.sockets, self.muted, self.mutes_new = [], set(), False
        self.bytes_per_s = None  # of each connection; None: no limit
        self.rewrite = lambda data: data
        node.extra += ["--advertise", self.address]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            client, _ = self.listener.accept()
            try:
                member = socket.create_connection((self.node.host, self.node.port))
            except OSError:
                client.close()
                continue
            self.sockets.append(client)
            if self.mutes_new:
                self.muted.add(client)
            for pair in ((client, member), (member, client)):
                threading.Thread(target=self.copy, args=pair, daemon=True).start()

    def copy(self, source, target):
        with contextlib.suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(1 << 16):
                if target not in self.muted:
                    target.sendall(self.rewrite(data))
                if limit := self.bytes_per_s:
                    time.sleep(len(data) / limit)
        shut_down(target)

    def lose_replies(self, until_cut=False):
        """Discards all bytes for the clients that are connected now. Their requests still arrive.
        With `until_cut`, a client that connects again gets no bytes either."""
        self.mutes_new = until_cut
        self.muted.update(self.sockets)

    def cut(self):
        self.mutes_new = False
        while self.sockets:
            shut_down(self.sockets.pop())


def shut_down(connection):
    with contextlib.suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)
