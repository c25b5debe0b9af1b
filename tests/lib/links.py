"""Hosts that are joined by links with a delay and a rate: see links.c."""

import ctypes
import os
import pathlib
import shlex
import subprocess

from harness import check, needs, spawn

SOURCE = os.path.splitext(os.path.abspath(__file__))[0] + ".c"
CLIENT = 7  # the host of the clients; the members are on the hosts with their ids
NOT_PERMITTED = 77  # the exit status of links.c


def address_of(host):
    return f"10.77.0.{host}"


class Links:
    """Moves this thread to the host CLIENT, with the threads and processes that it starts."""

    def __init__(self, directory):
        self.dir = directory
        program = os.path.join(directory, "links")
        subprocess.run(["cc", "-O2", SOURCE, "-o", program], check=True)
        self.process = spawn([program, str(CLIENT)], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                             text=True)
        self.files = {i + 1: self.process.stdout.readline().strip() for i in range(CLIENT)}
        status = None if self.files[CLIENT] else self.process.wait()
        needs(status != NOT_PERMITTED, "no network namespaces here")
        check(status is None, f"links.c has ended with status {status}")
        with open(self.files[CLIENT], "rb") as namespace:
            check(ctypes.CDLL(None).setns(namespace.fileno(), 0) == 0, "setns")

    def close(self):
        self.process.communicate()

    def on(self, host):
        """Returns the beginning of a command that runs a program on a host."""
        return ["nsenter", f"--net={self.files[host]}"]

    def place(self, node):
        """Makes a node run on its own host from its next start on."""
        script = pathlib.Path(self.dir, f"on-host-{node.id}")
        command = shlex.join([*self.on(node.id), node.program or node.test.replogd])
        script.write_text(f'#!/bin/sh\nexec {command} "$@"\n')
        script.chmod(0o755)
        node.program, node.host = str(script), address_of(node.id)
        node.http_host = node.host
        node.extra.append("--insecure")

    def set(self, source, target, what, value=0):
        """Changes one direction. Returns the bytes that it has carried."""
        print(source, target, what, int(value), file=self.process.stdin, flush=True)
        return int(self.process.stdout.readline())

    def join(self, host, others, round_trip_ms=None, mbit=None):
        """Changes the links between a host and others, in both directions."""
        for other in set(others) - {host}:
            for ends in ((host, other), (other, host)):
                if round_trip_ms is not None:
                    self.set(*ends, "delay", round_trip_ms * 500)
                if mbit is not None:
                    self.set(*ends, "mbit", mbit)

    def carried_bytes(self, source, target):
        return self.set(source, target, "nothing")
