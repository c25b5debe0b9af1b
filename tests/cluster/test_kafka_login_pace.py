"""Tests when the Kafka port answers or ends a login."""

import concurrent.futures
import time

from harness import check, equal, paused
from kafka_messages import call
from user_sites import CLOSED, Site, or_closed


def test_the_refusals_of_all_connections_take_turns(t):
    def refusal(_):
        k = site.connect(site.c[1])
        equal(k.handshake("SCRAM-SHA-256")[0], 0, "the handshake")
        return call(k, "SaslAuthenticate", 0, auth_bytes=b"no SCRAM").error_code

    site, n = Site(t).start(), 60
    began = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(n) as pool:
        equal({*pool.map(refusal, range(n))}, {58}, "the errors")
    check(time.monotonic() - began >= n * 0.02, "there were over 50 refusals a second")


def test_an_outage_ends_a_login_at_its_handshake(t):
    site = Site(t, 2).start()
    site.set_user("app").ok()
    with paused([site.c[2]]), concurrent.futures.ThreadPoolExecutor() as pool:
        equal([*pool.map(lambda name: or_closed(lambda: site.connect(site.c[1]).handshake(name)),
                         ("PLAIN", "SCRAM-SHA-512"))], [CLOSED] * 2, "the replies")
