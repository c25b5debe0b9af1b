"""Tests which connections the port for Kafka's clients keeps."""

import pathlib
import signal
import time

import pytest

import kafka_wire as wire
from certificates import Certificates
from harness import equal, wait
from kafka_clusters import kafka_cluster
from kafka_wire import Connection, frame, numbered


def greeted(k):
    equal(k.send(wire.API_VERSIONS, 0).receive("h[hhh]")[0], 0, "the error of ApiVersions")
    return k


def secure(c, keys, name=None):
    context = keys.client_context(name)
    context.set_alpn_protocols([])
    return Connection(c[1].kafka_port, context)


def keep_busy(k):
    """Lets a fetch wait. It has begun when the request in the same packet has its reply."""
    k.socket.sendall(frame(wire.API_VERSIONS, 0, b"", k.n_sent + 1)
                     + frame(wire.FETCH, 5, wire.fetch_body("a", {0: 0}, 600_000), k.n_sent + 2))
    k.n_sent += 2
    k.receive("h[hhh]")
    return k


def test_only_clients_without_rights_have_a_time_for_their_handshake(t):
    keys, options = Certificates(t).for_cluster(), ["--handshake-ms", "1500ms"]
    c, plain = kafka_cluster(t, 1, options, tls=keys), kafka_cluster(t, 1, options, name="plain")
    kept = [Connection(plain[1].kafka_port), greeted(Connection(plain[1].kafka_port)),
            secure(c, keys, "client"), greeted(secure(c, keys, "client"))]
    equal([k.rest() for k in (greeted(secure(c, keys)), Connection(c[1].kafka_port))], [b""] * 2,
          "the end of the connections without credentials")
    wait(lambda: "within handshake_ms" in c[1].log(), 10, "the reason in the log")
    equal([k.topics() for k in kept], [{}] * 4, "the answers to the older connections")


def test_the_longest_idle_client_makes_room(t):
    settings = pathlib.Path(t.dir, "replogd.conf")
    settings.write_text("[replogd]\nmax_connections = 9\n")
    node = kafka_cluster(t, 1, ["--config", str(settings)])[1]
    busy = keep_busy(Connection(node.kafka_port).create("a"))
    idle = [greeted(Connection(node.kafka_port)) for _ in range(8)]
    for k in reversed(idle):
        greeted(k)
        time.sleep(0.05)
    new = greeted(Connection(node.kafka_port))
    equal(idle.pop().rest(), b"", "the end of the longest idle connection")
    settings.write_text("[replogd]\nmax_connections = 8\n")
    node.signal(signal.SIGHUP)
    equal(idle.pop().rest(), b"", "the end of the next one, at a lower limit")
    new.write("a", numbered(1))
    equal([busy.fetched()[0].records, *(k.read("a") for k in idle)], [numbered(1)] * 7, "the rest")
    wait(lambda: "limit_reached limit=max_connections" in node.log(), 10, "the limit in the log")


def test_strangers_take_no_place_and_administrators_always_get_one(t):
    keys, access = Certificates(t).for_cluster(), pathlib.Path(t.dir, "access.conf")
    keys.tls("client", "ann", "--role", "logs").ok()
    access.write_text("[logs]\nann = admin a\n")
    c = kafka_cluster(t, 1, ["--max-connections", "8", "--access", str(access)], tls=keys)
    readers = [greeted(secure(c, keys, "ann")) for _ in range(8)]
    readers[0].create("a")
    greeted(secure(c, keys))
    for k in readers:
        keep_busy(k)
    with pytest.raises(ConnectionError):
        greeted(secure(c, keys, "ann"))
    secure(c, keys, "client").write("a", numbered(1))
    equal([k.fetched()[0].records for k in readers], [numbered(1)] * 8, "the waiting fetches")
