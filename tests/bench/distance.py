"""Measures replog and etcd with their members some milliseconds apart."""

import argparse
import contextlib
from collections.abc import Iterator

from cluster import NODES, Members
from figures import Figure, Figures
from links import Links, address_of
from loads import APPENDS
from processes import LIBC, Failed
from systems import Etcd, Replog, System


@contextlib.contextmanager
def linked(s: System) -> Iterator[Links]:
    """Gives each new member a host of its own. This thread is on the clients' host meanwhile."""
    def place(members: Members) -> None:
        members.host, members.under, members.flags = address_of, network.on, ("--insecure",)

    with open("/proc/thread-self/ns/net", "rb") as home:
        network = Links(s.o.data)
        s.place, s.network = place, network
        try:
            yield network
        finally:
            s.stop()
            network.close()
            if LIBC.setns(home.fileno(), 0):
                raise Failed("the benchmark cannot return to its own network")


def apart(s: System) -> Figures:
    with linked(s) as network:
        for ms in (2, 20, 60):
            for i in NODES:
                network.join(i, NODES, ms)
            s.begin()
            for _, inflight, _, _, row in (APPENDS["one"], APPENDS["256"]):
                yield Figure("links", f"round trip of {ms} ms, {row}",
                             s.run(5 * s.o.scale, "--inflight", inflight)["records_per_s"], "/s",
                             s.title)


def links(o: argparse.Namespace) -> Figures:
    """Only the packets between the members are delayed, which takes a part of the processors."""
    for kind in (Replog, Etcd):
        yield from apart(kind(o))


GROUPS = [links]
