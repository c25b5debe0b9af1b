"""Measures replog and etcd with their members some milliseconds apart."""

import argparse
import concurrent.futures

from cluster import NODES, Members
from figures import Figure, Figures
from links import Links, address_of
from loads import APPENDS
from systems import Etcd, Replog, System


def apart(o: argparse.Namespace, kind: type[System]) -> Figures:
    """Needs a thread of its own, which moves to the clients' host."""
    def place(members: Members) -> None:
        members.host, members.under, members.flags = address_of, network.on, ("--insecure",)

    network, s = Links(o.data), kind(o, place)
    try:
        for ms in (2, 20, 60):
            for i in NODES:
                network.join(i, NODES, ms)
            s.begin()
            for _, inflight, _, _, row in (APPENDS["one"], APPENDS["256"]):
                yield Figure("links", f"round trip of {ms} ms, {row}",
                             s.run(5 * o.scale, "--inflight", inflight)["records_per_s"], "/s",
                             s.title)
    finally:
        s.stop()
        network.close()


def links(o: argparse.Namespace) -> Figures:
    """Only the packets between the members are delayed, which takes a part of the processors."""
    for kind in (Replog, Etcd):
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            yield from thread.submit(list, apart(o, kind)).result()


GROUPS = [links]
