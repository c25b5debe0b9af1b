"""Processes for the comparison. Each has its own session and process group, and a time limit. Its
whole group is ended by id."""

import ctypes
import os
import random
import re
import signal
import socket
import subprocess
import time

STOP_S = 15  # between SIGTERM and SIGKILL
PR_SET_PDEATHSIG = 1
LIBC = ctypes.CDLL(None)


class Failed(Exception):
    """A system could not be installed, started or loaded. The text has the reason."""


def die_with_parent():
    LIBC.prctl(PR_SET_PDEATHSIG, signal.SIGTERM, 0, 0, 0)


def last_word(path):
    """Returns the last line of a log that mentions an error, or else the last line that is not
    empty."""
    try:
        with open(path, errors="replace") as f:
            said = [line.strip() for line in f if line.strip()]
    except OSError:
        return ""
    bad = [line for line in said if re.search(r"error|fatal|panic|cannot|invalid", line, re.I)]
    return (bad or said or [""])[-1][:300]


def group_lives(pgid):
    try:
        os.killpg(pgid, 0)
        return True
    except ProcessLookupError:
        return False


def is_suspended(pid):
    with open(f"/proc/{pid}/stat") as f:
        return f.read().rpartition(")")[2].split()[0] == "T"


class Group:
    """The processes of one system. Their output goes to DIR/NAME.out and DIR/NAME.err."""

    def __init__(self, directory):
        self.directory = directory
        self.processes = []  # (name, Popen)
        self.frozen = set()  # the processes that are suspended on purpose

    def start(self, name, command, stdin=subprocess.DEVNULL):
        base = os.path.join(self.directory, name)
        try:
            with open(base + ".out", "wb") as out, open(base + ".err", "wb") as err:
                process = subprocess.Popen(command, stdin=stdin, stdout=out, stderr=err,
                                           cwd=self.directory, start_new_session=True,
                                           preexec_fn=die_with_parent)
        except OSError as e:
            raise Failed(f"does not start: {command[0]}: {e.strerror}") from None
        self.processes.append((name, process))
        return process

    def said(self, name):
        base = os.path.join(self.directory, name)
        return last_word(base + ".err") or last_word(base + ".out")

    def check(self, may_end=False):
        """Fails if a server is suspended or has ended. may_end allows an end without an error."""
        for name, process in self.processes:
            status = process.poll()
            if status is None and process not in self.frozen and is_suspended(process.pid):
                raise Failed(f"a signal has suspended {name}")
            if status is not None and (status or not may_end):
                raise Failed(f"{name} ended with status {process.returncode}: {self.said(name)}")

    def wait_for(self, what, ready, seconds, may_end=False):
        """Calls ready() until it returns a true value, and returns that."""
        until = time.monotonic() + seconds
        while time.monotonic() < until:
            self.check(may_end)
            answer = ready()
            if answer:
                return answer
            time.sleep(0.1)
        raise Failed(f"{what}: not within {seconds} s")

    def output(self, name, command, seconds):
        """Runs a program until it ends, and returns its standard output. Fails if a server ends
        meanwhile."""
        process = self.start(name, command)
        try:
            self.wait_for(f"an end of {name}", lambda: process.poll() == 0, seconds, may_end=True)
        finally:
            self.stop(process)
        self.check()
        with open(os.path.join(self.directory, name + ".out")) as f:
            return f.read()

    def stop(self, *some):
        """Stops some processes, or all, and waits until their groups are empty."""
        ending = [p for _, p in self.processes if not some or p in some]
        for number in (signal.SIGTERM, signal.SIGKILL):
            for process in ending:
                if group_lives(process.pid):
                    os.killpg(process.pid, number)
            until = time.monotonic() + STOP_S
            while time.monotonic() < until:
                for process in ending:
                    process.poll()  # removes the zombie
                if not any(group_lives(p.pid) for p in ending):
                    break
                time.sleep(0.05)
            else:
                continue
            break
        self.processes = [(n, p) for n, p in self.processes if p not in ending]


def is_free(port):
    with socket.socket() as s:
        s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            s.bind(("127.0.0.1", port))
            return True
        except OSError:
            return False


def free_ports(offsets):
    """Returns a port number such that this number plus each offset is free. It is below the
    range of ports that the kernel assigns."""
    for _ in range(200):
        base = random.randrange(20000, 31000)
        if all(is_free(base + offset) for offset in offsets):
            return base
    raise Failed("no free ports")
