"""Tests changes of a running cluster: new certificates, another authority, and the move to TLS.
Clients append all the time, and no append may fail."""

import contextlib
import http.client
import os
import random
import re
import shutil
import socket
import ssl

from certificates import Certificates
from harness import Appender, check, check_once, equal, wait
from log_events import check_unlogged


@contextlib.contextmanager
def appending(c, prefix):
    """Appends meanwhile. At the end, each record must be in the log exactly once."""
    appender = Appender(c, batch=5, prefix=prefix, pause_s=0.005)
    with appender.feeding():
        yield
    check_once(c, appender, appender.finish())


def serial_of(keys, node):
    """Returns the number of the certificate that a node presents on a new connection."""
    context = keys.client_context("client")
    with socket.create_connection((node.host, node.port), 10) as plain, \
            context.wrap_socket(plain, server_hostname=node.host) as s:
        return s.getpeercert()["serialNumber"]


def put(source, target, *names):
    """Replaces files, each at one moment."""
    for name in names:
        shutil.copy(source.path(name), target.path(name + ".new"))
        os.replace(target.path(name + ".new"), target.path(name))


def restart(c, node):
    equal(node.stop(), 0, f"exit status of node {node.id}")
    node.start()
    c.append("restarted", str(node.id), ack="all", call_ms=30000)


def test_certificates_are_renewed_under_load(t):
    keys = Certificates(t).for_cluster()
    c = t.cluster(3, tls=keys)
    with appending(c, "x"), appending(c, "y"):
        old = {node: serial_of(keys, node) for node in c.nodes}
        keys.init()
        for node in c.nodes:
            wait(lambda n=node: serial_of(keys, n) != old[n], 5, f"new certificate of node {node.id}")
        c.append("after", "the renewal", ack="all")
    check_unlogged(c.nodes, "certificates_invalid")


def test_another_authority_takes_over_under_load(t):
    """As docs/operate/security.md describes it."""
    keys, new = Certificates(t).for_cluster(), Certificates(t, "new").for_cluster()
    old = Certificates(t, "old")
    shutil.copytree(keys.dir, old.dir)
    c = t.cluster(3, tls=keys)
    with appending(c, "x"):
        both = Certificates(t, "both")
        os.mkdir(both.dir)
        with open(both.path("ca.crt"), "wb") as f:
            f.write(old.read("ca.crt") + new.read("ca.crt"))
        put(both, keys, "ca.crt")
        before = serial_of(keys, c[1])
        put(new, keys, "client.key", "client.crt", "127.0.0.1.key", "127.0.0.1.crt")
        for node in c.nodes:
            wait(lambda n=node: serial_of(keys, n) != before, 5, f"new certificate of {node.id}")
        put(new, keys, "ca.crt")
        # This member knows only the new authority. The others must use their new certificates.
        restart(c, c.others(c.leader())[0])
        c.append("after", "the change", ack="all")
    c.cli_options = old.options("client")
    wait(lambda: c.cli("status").rc == 1, 5, "the old authority is refused")


def test_a_running_cluster_moves_to_tls(t):
    keys = Certificates(t).for_cluster()
    c = t.cluster(3)
    order = random.sample(c.nodes, 3)
    print("order:", [node.id for node in order], "leader:", c.leader().id)
    with appending(c, "x"):
        for node in order:
            node.extra = [*keys.options("127.0.0.1"), "--insecure"]
            restart(c, node)
            for at in c.nodes:  # forwarded between members with and without TLS
                c.append("through", str(at.id), at=at)
        c.append("without", "TLS")
        c.cli_options = keys.options("client")
        c.append("with", "TLS", ack="all")
    with appending(c, "y"):
        for node in random.sample(c.nodes, 3):
            node.extra = keys.options("127.0.0.1")
            restart(c, node)
    c.cli_options = []
    c.cli("status").fails("requires TLS")


def test_the_http_port_has_the_certificate_of_the_member(t):
    keys = Certificates(t).for_cluster()
    node = t.cluster(1, http=True, tls=keys)[1]
    context = ssl.create_default_context(cafile=keys.path("ca.crt"))

    def get(path):
        """Returns a page, and the certificate of the member. The client has none."""
        link = http.client.HTTPSConnection("127.0.0.1", node.http_port, timeout=10, context=context)
        with contextlib.closing(link):
            link.connect()
            certificate = link.sock.getpeercert()
            link.request("GET", path)
            return link.getresponse().read().decode(), certificate

    check("serving" in get("/health")[0], "the member is healthy")
    text, old = get("/metrics")
    expires_s = float(re.search(r"^replog_certificate_expiry_timestamp_seconds (\S+)$", text, re.M)[1])
    equal(expires_s, ssl.cert_time_to_seconds(old["notAfter"]), "time in the metric")
    keys.init()
    wait(lambda: get("/health")[1]["serialNumber"] != old["serialNumber"], 5, "the new certificate")
