"""A cluster whose named logs have megabytes of history, for tests of repairs and copies."""

import random

from damage import run_files
from harness import Cluster, Node, Test, checkpoint_of, sound, wait
from http_port import metric
from many_logs import carry
from named_logs import Logs

MIB = 1 << 20
RECORD_BYTES = 16 << 10


class History:
    """The members keep little of their WALs, and scrub only if a test asks for it."""

    def __init__(self, t: Test, *options: str, size: int = 3) -> None:
        self.t = t
        extra = ["--segment-bytes", "1M", "--store-write-buffer-bytes", "2M", "--scrub", "off",
                 *options]
        self.c: Cluster = t.cluster(size, extra, http=True)
        self.values: dict[str, list[bytes]] = {}
        self.c.cli("log", "create", "busy", "--no-kv").ok()

    def write(self, log: str, mib: float, has_keys: bool = False) -> None:
        """Appends incompressible records, two in a block."""
        if log not in self.values:
            self.c.cli("log", "create", log, *["--no-kv"] * (not has_keys)).ok()
        values = self.values.setdefault(log, [])
        first = len(values)
        values += [random.randbytes(RECORD_BYTES // 2).hex().encode()
                   for _ in range(int(mib * MIB) // RECORD_BYTES)]
        lines = b"".join(b"%06d\t%s\n" % (n, values[n]) for n in range(first, len(values)))
        self.c.cli("--log", log, "append", "--file", "-", "--batch", 2, stdin=lines,
                   call_ms=30000, timeout=90).ok()

    def settle(self, *nodes: Node) -> None:
        """Waits until only the stores have the records so far."""
        leader = self.c.leader()
        seq = self.c.status()["last_seq"]
        for node in nodes or self.c.nodes:
            carry(Logs(self.t, leader), node, seq)
        if not nodes:
            checkpoint_of(self.c, seq)

    def start(self, *options: str) -> None:
        for node in self.c.nodes:
            node.extra += options
            if not node.alive():
                node.start()
        self.c.leader()

    def await_whole(self, timeout: float = 40) -> None:
        """Then compares the records of each member with those that were written."""
        wait(lambda: all(m["state"] in ("leader", "follower") for m in self.c.status()["members"])
             and self.c.cli("verify").rc == 0, timeout, "all members are whole", 0.3)
        for node in self.c.nodes:
            for log, values in self.values.items():
                got = [r.value for r in Logs(self.t, node).read(log, local=True)]
                sound(got == values, f"member {node.id} has {len(got)} of {len(values)} records "
                                     f"of {log}, or other ones")

    def count(self, event: str) -> int:
        return sum(node.log().count(f" {event} ") for node in self.c.nodes)


def run_bytes(node: Node) -> int:
    """Returns the disk space of a member's runs, which may be moving."""
    try:
        return sum(path.stat().st_blocks * 512 for path in run_files(node))
    except FileNotFoundError:
        return 0


def copied_bytes(node: Node) -> float:
    """Returns what the present process of a member has fetched to fill its store."""
    return float(metric(node, "seed_received_bytes_total"))
