"""Sends raw HTTP/2 to a member, beside normal appends."""

import socket
import struct
import threading
import time

from harness import PATIENCE, Appender, check, check_once, wait

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, RST_STREAM, SETTINGS, PING = 0, 1, 3, 4, 6
GOAWAY, WINDOW_UPDATE, CONTINUATION = 7, 8, 9


def frame(kind, flags, stream, payload=b""):
    return struct.pack(">I", len(payload))[1:] + bytes([kind, flags]) + struct.pack(
        ">I", stream) + payload


HELLO = PREFACE + frame(SETTINGS, 0, 0)


def literal(name, value):
    return b"\x00" + bytes([len(name)]) + name + bytes([len(value)]) + value


def request_headers(path=b"/replog.v1.Log/AppendStream"):
    return b"".join(literal(n, v) for n, v in (
        (b":method", b"POST"), (b":scheme", b"http"), (b":path", path), (b":authority", b"x"),
        (b"content-type", b"application/grpc"), (b"te", b"trailers")))


def connect(node, timeout=10):
    s = socket.create_connection(("127.0.0.1", node.port), timeout)
    s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return s


def closed_within(sock, seconds):
    """Reads until the other side closes the connection. Returns False after `seconds`."""
    end = time.monotonic() + seconds * PATIENCE
    sock.settimeout(0.5)
    while time.monotonic() < end:
        try:
            if not sock.recv(65536):
                return True
        except socket.timeout:
            continue
        except OSError:
            return True
    return False


class Traffic:
    """Normal appends during an attack. At the end, each must be in the log once, and none may have
    taken long."""

    def __init__(self, c):
        self.c, self.appender, self.stop = c, Appender(c, batch=5, prefix="h", pause_s=0.01), False
        self.thread = threading.Thread(target=self.run)
        self.thread.start()
        self.memory = c.leader().memory_kib()

    def run(self):
        while not self.stop:
            self.appender.feed(0.1)

    def moves(self, within=5):
        before = len(self.appender.acknowledged())
        wait(lambda: len(self.appender.acknowledged()) > before + 10, within, "appends go on")

    def finish(self, node, grown_mib=96):
        self.moves()
        self.stop = True
        self.thread.join()
        acks = self.appender.finish()
        check_once(self.c, self.appender, acks)
        check(node.alive(), "the node runs")
        grown = (node.memory_kib("VmHWM") - self.memory) // 1024
        print(f"memory grew by at most {grown} MiB")
        check(grown < grown_mib, f"memory grew by {grown} MiB")
