"""Common code of the torture tests: the test object, loads, and checks of a whole cluster.

A module of this directory defines TESTS = {"name": function(t)}. pytest calls the function with a
Torture, which is a harness.Test with a seeded random generator and a time limit. A function made by
`timed` runs for some time, which is its share of --minutes. The others run once.
"""

import contextlib
import functools
import os
import random
import re
import shutil
import signal
import subprocess
import time

import harness
from faulty_system import preload_library
from harness import (SLOW, Failure, Skip, check, equal, needs, shorten, spawn,  # noqa: F401
                     wait)
from oracle import Loss, Oracle, Told_by, parse, sound  # noqa: F401

FULL = bool(os.environ.get("REPLOG_TORTURE_FULL"))


def timed(function, *args, short_s, share=1, long_only=False, **kwargs):
    """Returns a test that runs for `short_s` seconds, or for its share of --minutes."""
    made = functools.partial(function, *args, **kwargs)
    made.SHORT_S, made.SHARE, made.LONG_ONLY = short_s, share, long_only
    return made


class Torture(harness.Test):
    nodes_may_end = True

    def __init__(self, bin_dir, directory, seed=1, seconds=None):
        super().__init__(bin_dir, directory)
        self.tests_dir = os.path.join(os.path.dirname(bin_dir), "tests")
        self.seed, self.rng, self.seconds = seed, random.Random(seed), seconds
        self.disks, self.loads, self.children = [], [], []
        self.skipped_parts = []
        self.begun = time.monotonic()

    def program(self, name):
        path = os.path.join(self.tests_dir, name)
        needs(os.path.exists(path), f"no {path}: built without the tests?")
        return path

    def skip_part(self, part, why):
        """Reports that a part of the test is skipped. The rest of it continues."""
        self.skipped_parts.append(f"{part}: {why}")

    def time_left(self):
        return self.begun + self.seconds - time.monotonic()

    def tally(self):
        """Returns the sum of all counts, by name."""
        sums = {}
        for told in self.tallies:
            for name, n in told().items():
                sums[name] = sums.get(name, 0) + n
        return sums

    def background(self, *argv):
        """Starts a command in the background, and does not wait for it. It ends with the test at
        the latest."""
        self.children = [c for c in self.children if c.poll() is None]
        child = spawn([str(a) for a in argv], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                      stderr=subprocess.DEVNULL)
        self.children.append(child)
        return child

    def keep_evidence(self):
        """Copies the mounted disks after a failure, because they are unmounted when this process
        ends."""
        self.end_children()
        for node in self.nodes:
            if node.alive():
                node.kill()
        for disk in self.disks:
            if disk.mounted:
                kept = os.path.join(self.dir, f"kept-{disk.name}")
                subprocess.run(["cp", "-a", "--sparse=always", disk.path, kept], check=False,
                               stderr=subprocess.DEVNULL)

    def end_children(self):
        for child in self.children + [load.process for load in self.loads]:
            if child.poll() is None:
                child.kill()
            child.wait(10)

    def finish(self):
        self.end_children()
        super().finish()


@contextlib.contextmanager
def environment(**variables):
    """Sets environment variables for processes that are started inside this context. Leaves those
    of this process alone, because threads of gRPC read them at any time."""
    before = dict(harness.CHILD_VARIABLES)
    harness.CHILD_VARIABLES.update(variables)
    try:
        yield
    finally:
        harness.CHILD_VARIABLES.clear()
        harness.CHILD_VARIABLES.update(before)


def other_disk(t, how):
    """Returns the environment for a disk of preload.c: "lies", "slow:US", or "" for the normal
    one."""
    return with_disk(t, TORTURE_DISK=how) if how else {}


def with_disk(t, **env):
    return {"LD_PRELOAD": preload_library(t), **env,
            "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}


def draw_disk(t):
    """Returns the environment for a random disk. Half of them are as fast as memory, and others
    need up to 40 ms for a sync. Half of them use the page cache, so that a power cut can lose
    data: see preload.c."""
    how = t.rng.choice(("", "", "slow:2000", "slow:10000", "slow:40000"))
    cache = {"TORTURE_PAGE_CACHE": "1"} if t.rng.random() < 0.5 else {}
    return with_disk(t, **({"TORTURE_DISK": how} if how else {}), **cache) if how or cache else {}


# ---- Loads


class Load:
    """A torture-load that runs until it is stopped. Its record is in the test's directory."""

    def __init__(self, t, endpoints, name, seed, **options):
        self.t, self.name = t, name
        self.path = os.path.join(t.dir, f"load-{name}.record")
        argv = [t.program("torture-load"), "--endpoints", endpoints, "--record", self.path,
                "--name", name, "--seed", str(seed)]
        for option, value in options.items():
            argv += ["--" + option.replace("_", "-"), str(value)]
        with open(os.path.join(t.dir, f"load-{name}.err"), "wb") as err:
            self.process = spawn(argv, stdin=subprocess.PIPE, stdout=err, stderr=err)
        t.loads.append(self)

    def stop_sending(self):
        if self.process.stdin:
            self.process.stdin.close()
            self.process.stdin = None

    def wait_end(self, timeout=60):
        self.stop_sending()
        try:
            status = self.process.wait(timeout * SLOW)
        except subprocess.TimeoutExpired:
            raise Failure(f"the load {self.name} did not end in {timeout * SLOW:.0f} s: "
                          f"{self.stacks()}") from None
        equal(status, 0, f"exit status of the load {self.name}")
        self.t.loads.remove(self)

    def stacks(self):
        """Writes the stacks of its threads to the test's directory, if gdb is installed."""
        path = os.path.join(self.t.dir, f"load-{self.name}.stacks")
        if not shutil.which("gdb"):
            return "no gdb here"
        with open(path, "wb") as f, contextlib.suppress(subprocess.TimeoutExpired):
            subprocess.run(["gdb", "-p", str(self.process.pid), "-batch", "-ex",
                            "thread apply all bt 20"], stdin=subprocess.DEVNULL, stdout=f,
                           stderr=subprocess.DEVNULL, timeout=60, check=False)
        return f"see {path}"


SHAPES = (
    dict(rate=600, window=64, batch=8, filler=2000, keyed=30),
    dict(rate=150, window=16, batch=60, filler=600, keyed=70),
    dict(rate=40, window=8, batch=4, filler=60000, keyed=10),
)


class Loads:
    """The loads of one round. `acks` has one letter for each."""

    def __init__(self, t, cluster, oracle, acks="qqm"):
        self.t, self.cluster, self.oracle, self.acks = t, cluster, oracle, acks
        self.round, self.running = 0, []
        t.tallies.append(lambda: oracle.totals)

    def start(self, pace=1.0, timeout_ms=40000):
        self.round += 1
        for i, ack in enumerate(self.acks):
            shape = dict(SHAPES[i % len(SHAPES)])
            shape["rate"] = max(1, int(shape["rate"] * pace / SLOW))
            name = f"{'abcdefgh'[i]}{self.round}"
            load = Load(self.t, self.cluster.endpoints, name, self.t.rng.getrandbits(48), ack=ack,
                        timeout_ms=int(timeout_ms * SLOW), **shape)
            self.oracle.add(name, load.path)
            self.running.append(load)
        return self

    def wait_acknowledged(self, more, timeout=30, meanwhile=lambda: None):
        """Waits until `more` further appends are acknowledged. Calls meanwhile() repeatedly."""
        def count():
            meanwhile()
            self.oracle.refresh()
            return sum(u.state == "A" for told in self.oracle.loads.values()
                       for u in told.units.values())
        wanted = count() + more
        wait(lambda: count() >= wanted, timeout, f"{more} more appends acknowledged")

    def stop(self, timeout=180, meanwhile=None):
        for load in self.running:
            load.stop_sending()
        deadline = time.monotonic() + timeout * SLOW
        while (meanwhile and time.monotonic() < deadline
               and any(load.process.poll() is None for load in self.running)):
            meanwhile()
            time.sleep(0.03)
        for load in self.running:
            load.wait_end(timeout)
        self.running = []


# ---- The log of a cluster


def read_raw(cluster, node, first, last):
    """Returns all committed records of one member from `first` to `last`, as lines of JSON."""
    if last < first:
        return b""
    return cluster.cli("read", "--markers", "--node", "--from", str(first), "--to", str(last),
                       at=node, timeout=120, call_ms=60000).ok().out


def agree(cluster, oracle, timeout=60, without=()):
    """Waits until all members have the same log, compares their content, and passes it to the
    oracle."""
    nodes = [n for n in cluster.nodes if n not in without]
    check_alive(nodes)
    last = cluster.wait_equal(timeout, without)["last_seq"]
    raw = read_raw(cluster, nodes[0], oracle.next_seq, last)
    for node in nodes[1:]:
        other = read_raw(cluster, node, oracle.next_seq, last)
        sound(raw == other, f"nodes {nodes[0].id} and {node.id} differ from {oracle.next_seq} on: "
              f"{first_difference(raw, other)}")
    oracle.feed(parse(raw))
    sound(oracle.next_seq == last + 1, f"the log ends at {last}, read was {oracle.next_seq - 1}")
    return last


def feed_committed(cluster, node, oracle):
    """Passes the committed records that one member knows to the oracle. They are final, and may be
    truncated afterwards."""
    result = cluster.cli("read", "--markers", "--node", "--from", str(oracle.next_seq), at=node,
                         call_ms=5000)
    if result.rc == 0:
        oracle.feed(parse(result.out))
    else:  # no new records, or the member has just stopped
        sound("DATA_LOSS" not in result.text, f"read of node {node.id}: {result}")
        result.fails("OUT_OF_RANGE|UNAVAILABLE|DEADLINE")


def first_difference(a, b):
    for x, y in zip(a.splitlines(), b.splitlines()):
        if x != y:
            return f"{x[:150]} and {y[:150]}"
    return f"{len(a)} and {len(b)} bytes"


def check_stores(t, cluster, oracle, keys=12, without=()):
    """Checks that every member's store has the values that result from the log, for some random
    keys."""
    nodes = [n for n in cluster.nodes if n not in without]
    ids = [n.id for n in nodes]

    def applied():
        status = cluster.status(at=nodes[0])
        return status and all(m["applied_seq"] == status["last_seq"] for m in status["members"]
                              if m["id"] in ids)
    wait(applied, 30, "every store has replayed the log")
    names = sorted(oracle.latest)
    for key in t.rng.sample(names, min(keys, len(names))):
        for node in nodes:
            result = cluster.cli("get", key, "--stale", at=node)
            sound("NOT_FOUND" not in result.text, f"{key} in the store of node {node.id}: {result}")
            got, wanted = result.ok().json[0]["value"], oracle.latest[key]
            sound(got == wanted, f"{key} in the store of node {node.id}: {shorten(got)}, in the "
                  f"log: {shorten(wanted)}")


def of_files(t, *args):
    """Runs `replog wal ...`. Damaged or missing files raise a Loss."""
    result = t.run(t.replog, "--json", "wal", *args, timeout=120)
    sound(not re.search("DATA_LOSS|NOT_FOUND", result.text), f"wal {args[0]}: {result}")
    return result.ok()


def dump_raw(t, directory, first):
    return of_files(t, "dump", directory, "--from", str(first)).out


def verify(t, directory, *args):
    """Checks a log, and returns the result of `wal verify`."""
    return of_files(t, "verify", directory, *args).json[0]


def check_offline(t, cluster, oracle, without=()):
    """Checks the files of the stopped members. All must have the same log, as far as it is in
    all of them."""
    nodes = [n for n in cluster.nodes if n not in without]
    found = [verify(t, node.dir) for node in nodes]
    last = min(f["last_seq"] for f in found)
    chains = {verify(t, node.dir, "--at", str(last))["chain"] for node in nodes}
    sound(len(chains) == 1, f"chains at {last}: {chains}")
    sound(last >= oracle.next_seq - 1, f"the files end at {last}, read was {oracle.next_seq - 1}")
    return found


def check_said(nodes, expected="(?!)"):
    """Checks that the nodes have logged no errors, and no conflicts between members, except
    expected ones."""
    for node in nodes:
        odd = [line for line in node.log().splitlines()
               if re.search(r" ERROR |INTERNAL|INVALID_ARGUMENT|DATA_LOSS", line)
               and not re.search(expected, line)]
        text = f"node {node.id} said {len(odd)} odd things, the first: {odd[:1]}"
        sound(not any("DATA_LOSS" in line for line in odd), text)
        check(not odd, text)


def ended_by_rocksdb(node):
    """Returns True if the node was ended by an assertion of RocksDB. Some distributions build
    RocksDB with assertions, and some of these fail after a disk error, for example if a file
    is used again. This may happen before the node itself reports the error, so the test must
    accept this end."""
    if node.alive() or node.process.returncode != -signal.SIGABRT:
        return False
    said = [line for line in node.said_last() if "rocksdb::" in line and "Assertion `" in line]
    for line in said[-1:]:
        print(f"node {node.id} was ended by an assertion of RocksDB's: {line}")
        node.process = None
    return bool(said)


def end_of(node):
    """Kills a node that may have ended by itself. In that case, its status must be 1, and not
    that of a crash."""
    if node.alive():
        node.kill()
    node.wait_end()
    if ended_by_rocksdb(node):
        return
    check(node.wait_end() in (-signal.SIGKILL, 0, 1),
          f"node {node.id} ended with status {node.process.returncode}: {node.log()[-600:]}")


def check_alive(nodes):
    for node in nodes:
        check(node.alive(), f"node {node.id} has ended: {node.log()[-400:]}")


# Errors with which a node ends if its files are damaged, at its start or later.
DAMAGE = r"DATA_LOSS|Corruption|No such file or directory"


def is_loss(failure, nodes):
    """Returns True if the failure means lost data: found by the oracle, or by a node that has ended
    with such an error."""
    if isinstance(failure, Loss):
        return True
    for node in nodes:
        if node.process and not node.alive() and node.process.returncode == 1:
            if re.search(DAMAGE, node.last_word()):
                return True
    return False


def send_signal(node, number):
    if node.alive():
        node.signal(number)


def resume(node):
    send_signal(node, signal.SIGCONT)


def remove(path):
    shutil.rmtree(path, ignore_errors=True)
