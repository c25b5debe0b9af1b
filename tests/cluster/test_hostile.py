"""Tests hostile connections (garbage, silence, slowness, floods) while a normal client appends."""

import asyncio
import contextlib
import random
import re
import socket
import struct
import threading
import time

from harness import PATIENCE, check, equal, needs, wait
from raw_http2 import (CONTINUATION, DATA, HEADERS, HELLO, PING, PREFACE, RST_STREAM, SETTINGS,
                       WINDOW_UPDATE, Traffic, closed_within, connect, frame, literal,
                       request_headers)
from stock_grpc import grpc, messages_of


def test_garbage(t):
    c = t.cluster(3)
    leader = c.leader()
    traffic = Traffic(c)
    http1 = b"GET / HTTP/1.1\r\nHost: x\r\n\r\n"
    cases = [b"\0" * 100, random.randbytes(4096), http1, PREFACE + random.randbytes(4096),
             PREFACE[:10],
             HELLO + random.randbytes(2000), HELLO + frame(HEADERS, 4, 1, random.randbytes(500)),
             HELLO + frame(DATA, 0, 0, b"x"), HELLO + frame(HEADERS, 4, 2, request_headers()),
             HELLO + frame(SETTINGS, 0, 0, b"odd"), HELLO + b"\xff\xff\xff" + b"\0" * 6,
             HELLO + frame(CONTINUATION, 0, 1, b"x"), HELLO + frame(WINDOW_UPDATE, 0, 0, b"\0" * 4)]
    for round_number in range(3):
        for case in cases:
            for node in c.nodes:
                with contextlib.closing(connect(node)) as s, contextlib.suppress(OSError):
                    s.sendall(case)
                    if round_number == 0 and node is leader and case != PREFACE[:10]:
                        check(closed_within(s, 8), f"closed after {case[:60]!r}")
        traffic.moves()
    traffic.finish(leader)


def test_garbage_in_messages(t):
    c = t.cluster(1)
    traffic = Traffic(c)
    for body in (b"\x00\xff\xff\xff\xffabc", b"\x01\x00\x00\x00\x03abc", b"\x00\x00\x00\x00\x05abc",
                 b"\x00\x00\x00\x00\x03\xff\xff\xff", b"\x07" * 50, random.randbytes(3000)):
        for path in (b"/replog.v1.Log/Append", b"/replog.v1.Log/AppendStream",
                     b"/replog.v1.Log/Read", b"/replog.v1.Peer/Exchange", b"/replog.v1.Peer/Inspect",
                     b"/grpc.health.v1.Health/Check",
                     b"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"):
            with contextlib.closing(connect(c[1])) as s, contextlib.suppress(OSError):
                s.sendall(HELLO + frame(HEADERS, 4, 1, request_headers(path)) +
                          frame(DATA, 1, 1, body))
                s.settimeout(0.15)
                while s.recv(4096):
                    pass
    traffic.finish(c[1])


def test_half_open_and_silent_connections_are_closed(t):
    c = t.cluster(3, extra=["--handshake-ms", "3000"])
    leader = c.leader()
    traffic = Traffic(c)
    silent = [connect(leader) for _ in range(50)]
    half = [connect(leader) for _ in range(50)]
    for s in half:
        s.sendall(PREFACE[:12])
    quiet = [connect(leader) for _ in range(20)]  # sends the preface, but never answers a PING
    for s in quiet:
        s.sendall(HELLO)
    for _ in range(50):  # connects, and resets the connection at once
        s = connect(leader)
        s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        s.close()
    traffic.moves()
    for s in silent + half:
        check(closed_within(s, 10), "a connection that never greets is closed")
    for s in quiet:
        check(closed_within(s, 40), "a connection that never answers is closed")
    traffic.finish(leader)


def test_a_late_preface_is_accepted(t):
    s = connect(t.cluster(1)[1])
    check(not closed_within(s, 6 / PATIENCE), "grpcio may need 5 s for its preface")
    s.sendall(HELLO + frame(HEADERS, 5, 1, request_headers(b"/replog.v1.Log/Status")))
    check(ended_within(s, 1, 5), "its call is answered")


def test_slow_connections_do_not_hold_up_others(t):
    c = t.cluster(1)
    traffic = Traffic(c)
    slow = [connect(c[1]) for _ in range(20)]
    data = HELLO + frame(HEADERS, 4, 1, request_headers()) + frame(DATA, 0, 1, b"\0\0\0\0\x10" + b"x")
    for i in range(len(data)):
        for s in slow:
            with contextlib.suppress(OSError):
                s.sendall(data[i:i + 1])
        if i % 40 == 0:
            time.sleep(0.05)
    traffic.moves()
    for s in slow:
        s.close()
    traffic.finish(c[1])


def flood(c, node, make, limit_mib=64):
    """Sends the output of make() without reading, until the connection is closed or stalls. Returns
    the number of MiB sent, and whether the connection was closed."""
    s = connect(node, timeout=3)
    sent = 0
    try:
        s.sendall(HELLO)
        for chunk in make():
            s.sendall(chunk)
            sent += len(chunk)
            if sent > limit_mib << 20:
                break
        return sent, closed_within(s, 5)
    except socket.timeout:
        return sent, closed_within(s, 15)  # flow control limits the data, which is also fine
    except OSError:
        return sent, True
    finally:
        s.close()


def floods(t, make, closed=True):
    c = t.cluster(3)
    leader = c.leader()
    traffic = Traffic(c)
    for _ in range(2):
        sent, was_closed = flood(c, leader, make)
        print(f"{sent >> 10} KiB were taken, closed: {was_closed}")
        if closed:
            check(was_closed, f"the connection is closed after {sent >> 10} KiB")
        traffic.moves()
    traffic.finish(leader)


def forever(data):
    def make():
        while True:
            yield data
    return make


def test_flood_of_settings(t):
    floods(t, forever(frame(SETTINGS, 0, 0) * 1000))


def test_flood_of_ping(t):
    floods(t, forever(frame(PING, 0, 0, b"12345678") * 1000))


def test_flood_of_rst_stream(t):
    def make():
        stream = 1
        while stream < 1 << 24:
            chunk = []
            for _ in range(200):
                chunk.append(frame(HEADERS, 4, stream, request_headers()) +
                             frame(RST_STREAM, 0, stream, struct.pack(">I", 8)))
                stream += 2
            yield b"".join(chunk)
    floods(t, make)


def test_flood_that_provokes_resets_by_the_server(t):
    def make():
        stream = 1
        while stream < 1 << 24:
            chunk = []
            # after a window update of 0, the server must reset the stream
            for _ in range(200):
                chunk.append(frame(HEADERS, 4, stream, request_headers()) +
                             frame(WINDOW_UPDATE, 0, stream, b"\0\0\0\0"))
                stream += 2
            yield b"".join(chunk)
    floods(t, make)


def test_flood_of_empty_messages(t):
    def make():
        yield frame(HEADERS, 4, 1, request_headers())
        while True:
            yield frame(DATA, 0, 1, b"\0\0\0\0\0" * 3000)
    floods(t, make, closed=False)


def test_flood_of_half_sent_messages(t):
    c = t.cluster(1)
    traffic = Traffic(c)
    held = []
    for i in range(100):
        with contextlib.suppress(OSError):
            s = connect(c[1], timeout=1)
            s.sendall(HELLO + frame(HEADERS, 4, 1, request_headers(b"/replog.v1.Log/Append")))
            body = b"\0" + struct.pack(">I", 4 << 20) + b"x" * ((4 << 20) - 10)
            held.append(s)
            for at in range(0, 60000, 16000):
                s.sendall(frame(DATA, 0, 1, body[at:at + 16000]))
            s.sendall(frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 20)))
            for at in range(64000, len(body), 16000):
                s.sendall(frame(DATA, 0, 1, body[at:at + 16000]))
    traffic.moves(20)
    for s in held:
        s.close()
    traffic.finish(c[1], grown_mib=160)


class Crowd:
    """Clients of all nodes that send `hello`, answer each PING, and reconnect at once."""

    def __init__(self, c, per_node, hello):
        self.hello, self.loop = hello, asyncio.new_event_loop()
        clients = [self.client(node.port) for node in c.nodes for _ in range(per_node)]
        self.tasks = [self.loop.create_task(client) for client in clients]
        self.thread = threading.Thread(target=self.run)
        self.thread.start()

    def run(self):
        self.loop.run_until_complete(asyncio.gather(*self.tasks, return_exceptions=True))
        self.loop.close()

    async def client(self, port):
        while True:
            with contextlib.suppress(OSError, asyncio.IncompleteReadError):
                reader, writer = await asyncio.open_connection("127.0.0.1", port)
                try:
                    writer.write(self.hello)
                    while True:
                        head = await reader.readexactly(9)
                        payload = await reader.readexactly(int.from_bytes(head[:3], "big"))
                        if head[3] == PING and not head[4] & 1:
                            writer.write(frame(PING, 1, 0, payload))
                finally:
                    writer.close()
            await asyncio.sleep(0.02)

    def leave(self):
        for task in self.tasks:
            self.loop.call_soon_threadsafe(task.cancel)
        self.thread.join()


def test_too_many_connections(t):
    """Idle clients must keep nobody out. Clients with open calls may keep out others like them, but
    no members and no administrators."""
    c = t.cluster(3, extra=["--max-connections", "16"])
    leader = c.leader()
    follower = c.others(leader)[0]
    traffic = Traffic(c)
    for per_node, hello in ((300, HELLO), (40, HELLO + frame(HEADERS, 4, 1, request_headers()))):
        crowd = Crowd(c, per_node, hello)
        try:
            time.sleep(0.5)
            follower.stop()
            follower.start()
            wait(lambda: c.member(follower.id, c.status())["state"] == "follower", 20, "it is back")
            if hello == HELLO:
                c.append("in", "a crowd", ack="all", call_ms=10000)
            else:
                c.cli("append", "k", "v", call_ms=500).fails(r"limit 16 \(max_connections\)")
            traffic.moves(10)
        finally:
            crowd.leave()
    check("limit_reached limit=max_connections value=16" in leader.log(), "the limit is logged")
    c.append("after", "them", call_ms=10000)
    traffic.finish(leader)


def test_endless_headers(t):
    def make():
        yield frame(HEADERS, 0, 1, request_headers())
        while True:
            yield frame(CONTINUATION, 0, 1, literal(b"x-pad", b"y" * 100) * 100)
    floods(t, make)


def ended_within(sock, stream, seconds):
    """Reads frames, and answers PINGs, until the other side ends the stream or the connection.
    Returns False after `seconds`."""
    end = time.monotonic() + seconds * PATIENCE
    sock.settimeout(0.5)
    data = b""
    while time.monotonic() < end:
        try:
            more = sock.recv(65536)
        except socket.timeout:
            continue
        except OSError:
            return True
        if not more:
            return True
        data += more
        while len(data) >= 9 + int.from_bytes(data[:3], "big"):
            kind, flags, of = data[3], data[4], int.from_bytes(data[5:9], "big")
            payload = data[9:9 + int.from_bytes(data[:3], "big")]
            if of == stream and (kind == RST_STREAM or kind == HEADERS and flags & 1):
                return True
            if kind == PING and not flags & 1:  # otherwise keepalive would close the connection
                with contextlib.suppress(OSError):
                    sock.sendall(frame(PING, 1, 0, payload))
            data = data[9 + len(payload):]
    return False


def test_a_stranger_on_the_stream_of_members_is_turned_away(t):
    """A client opens Exchange, and sends nothing, or messages that no member would send. The
    node must refuse or close the stream, and nothing may change. test_peers.py tests messages
    that are well formed but false."""
    c = t.cluster(3, calm=True, extra=["--stall-ms", "60000"])
    term = c.wait_equal()["term"]
    log = c.read("--markers")
    silent = []
    for body, why in (
            (b"", None),
            (b"\0\0\0\0\0", "unknown peer message: type 0"),
            (b"\0\0\0\0\x04\x18\xff\xff\x03", "unknown peer message: type 0"),
            (b"\0\0\0\0\x03\xff\xff\xff", "malformed peer message"),
            (b"\0\0\0\0\x02\x10\x05", "the first message must be a hello"),
            (b"\0\0\0\0\x06\x0a\x04\x08\x02\x10\x01", "member 2 uses peer protocol 0"),
            (b"\x01\0\0\0\x03abc", ""), (b"\0\xff\xff\xff\xffabc", "")):
        for node in c.nodes:
            s = connect(node)
            s.sendall(HELLO + frame(HEADERS, 4, 1, request_headers(b"/replog.v1.Peer/Exchange")) +
                      frame(DATA, 0, 1, body))
            if why is None:
                silent.append(s)
                continue
            with contextlib.closing(s):
                check(ended_within(s, 1, 5), f"node {node.id} ends a stream that begins with {body!r}")
                # a reason that repeats is logged only for the first connection
                said = ('(peer_message_invalid|peer_stream_refused) '
                        rf'address=127\.0\.0\.1:\d+ error="{why}')
                wait(lambda: not why or re.search(said, node.log()), 10,
                     f"node {node.id} says {why!r}")
    for s in silent:
        check(closed_within(s, 40), "who says nothing, not even to a PING, is closed")
        s.close()
    equal(c.wait_equal()["term"], term, "the term")
    equal(c.read("--markers"), log, "the log")
    c.append("after", "them", ack="all", call_ms=20000)


def test_slow_readers_of_large_batches(t):
    """Each client reads only the first batches, so that another one waits for it on the member."""
    needs(grpc, "no python3-grpcio")
    c = t.cluster(1)
    c.append_lines([f"key{k}\t{'x' * 30000}" for k in range(300)], batch=100)
    pb = messages_of(t, "replog")
    calls = []
    for i in range(180):  # at least 1.5 MB wait for each; the limit is 256 MiB
        channel = grpc.insecure_channel(c[1].address, options=[("grpc.use_local_subchannel_pool", 1)])
        read = channel.unary_stream("/replog.v1.Log/Read")
        calls.append((channel, read(pb.ReadRequest(follow=True).SerializeToString())))
    wait(lambda: "limit=reader_memory" in c[1].log(), 20, "the slowest clients are disconnected")
    c.append("after", "that")
