"""Counts the instructions that replogd executes for each record, by part of the program. callgrind
counts instructions outside of the kernel, and is not affected by other processes. Results for the
same load still vary: appends are grouped differently, and there are other activities such as
heartbeats."""

import collections
import os
import re
import shutil
import subprocess

from processes import Failed

ELECTION_MS, STALL_MS = 5000, 20000  # everything is several times slower with callgrind
FLAGS = ["--election-ms", str(ELECTION_MS), "--stall-ms", str(STALL_MS)]
CONTROL_S = 60
# Makes memcpy use vector instructions: callgrind would count each byte of a single `rep movsb`.
TUNABLES = ("GLIBC_TUNABLES=glibc.cpu.x86_rep_movsb_threshold=0x10000000:"
            "glibc.cpu.x86_rep_stosb_threshold=0x10000000")
OWN = re.compile(r"(?:^|/)(src/\w+|server)/(?:\w+/)?[\w.]+$")
COUNTED_WITH = {"src/core": "src/replica", "src/state": "src/replica", "src/record": "src/wal",
                "src/disk": "src/wal"}
LIBRARIES = {"libxxhash": "XXH3", "libc": "libc", "libnghttp2": "nghttp2", "libnng": "nng",
             "librocksdb": "RocksDB"}
PARTS = ["server", "src/rpc", "src/replica", "src/raft", "src/wal", "src/base", "src/store", "XXH3",
         "libc", "nghttp2", "nng", "RocksDB", "other"]
NAMED = re.compile(r"(ob|fl|fi|fe|cob|cfi|cfl)=(?:\((\d+)\))? ?(.*)$")


def missing():
    """Returns the reason why instructions cannot be counted here, or None."""
    for program in ("valgrind", "callgrind_control"):
        if not shutil.which(program):
            return f"{program} is not installed"
    return None


def part_of(library, source):
    own = OWN.search(source)
    if own:
        return COUNTED_WITH.get(own.group(1), own.group(1))
    return LIBRARIES.get(os.path.basename(library).split(".so")[0], "other")


def parse(lines):
    """Returns {part: instructions} of a profile. Lines about calls are skipped, because the
    called function has its own lines. The profile gives each name once, and then refers to it
    by number."""
    names, now, sums, is_call = {}, {"ob": "", "fl": ""}, collections.Counter(), False
    for line in lines:
        named = NAMED.match(line)
        if named:
            kind, number, name = named.groups()
            table = "ob" if kind.endswith("ob") else "fl"
            if number and name:
                names[table, number] = name
            if kind in ("ob", "fl", "fi", "fe"):
                now[table] = name or names[table, number]
        elif line.startswith("calls="):
            is_call = True
        elif line[:1].isdigit() or line[:1] in ("+", "-", "*"):
            if not is_call:
                sums[part_of(now["ob"], now["fl"])] += int(line.split()[1])
            is_call = False
    return sums


class Counted:
    """Runs the nodes of a cluster with callgrind. Must be created before the cluster starts."""

    def __init__(self, cluster):
        self.cluster, self.dumps = cluster, 0
        cluster.under = lambda i: ["/usr/bin/env", TUNABLES, "valgrind", "-q", "--tool=callgrind",
                                   "--instr-atstart=no", f"--callgrind-out-file={self.path(i)}"]

    def path(self, i):
        return os.path.join(self.cluster.directory, f"counts-{i}")

    def control(self, *args):
        for node in self.cluster.nodes.values():
            done = subprocess.run(["callgrind_control", *args, str(node.pid)], timeout=CONTROL_S,
                                  capture_output=True, text=True)
            if done.returncode:
                raise Failed(f"callgrind_control {' '.join(args)}: {done.stderr or done.stdout}")

    def begin(self):
        self.control("-i", "on")

    def end(self):
        """Returns {node: {part: instructions}} since begin()."""
        self.control("-i", "off")
        self.control("-d")
        self.dumps += 1
        counts = {}
        for i in self.cluster.nodes:
            with open(f"{self.path(i)}.{self.dumps}", errors="replace") as f:
                counts[i] = parse(f)
        return counts
