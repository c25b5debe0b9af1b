"""The load and the checks of log_churn.py, with power cuts, a damaged store, and unequal disks that
fill. Only one member is ever damaged. The others must never report damage: their repair would hide
that a power cut has lost a part of the store.
"""

import concurrent.futures
import contextlib
import errno
import glob
import hashlib
import os
import shutil
import time

import log_churn
from common import check, check_said, ended_by_rocksdb, needs, sound, timed, wait
from damage import PAGE, data_pages
from disks import Watch, run_files

MIB = 1 << 20
DISKS_MIB = (200, 260, 400)
BULK_BYTES = 200_000
FULL = r"disk_full|No space left|disk space"
DAMAGED = FULL + r"|damage|DATA_LOSS|Corruption|store_waits_for_repair"


def occupy(path, left_bytes):
    """Creates a file that leaves this much of its disk free."""
    with open(path, "wb") as f:
        step = 64 * MIB
        while (excess := shutil.disk_usage(path).free - left_bytes) > 0 and step >= PAGE:
            try:
                os.posix_fallocate(f.fileno(), os.path.getsize(path), min(excess, step))
            except OSError as e:
                check(e.errno == errno.ENOSPC, f"fallocate {path}: {e}")
                step //= 4
        os.fsync(f.fileno())


def spoil(rng, path):
    """Changes a byte, or zeroes a page, outside of the holes. Returns False without such a page."""
    with contextlib.suppress(FileNotFoundError), open(path, "r+b", buffering=0) as f:
        pages = data_pages(f.fileno())
        for page in rng.sample(pages, len(pages)):
            data = bytearray(os.pread(f.fileno(), PAGE, page * PAGE).rstrip(b"\0"))
            if data:
                data[rng.randrange(len(data))] ^= 0xA5
                os.pwrite(f.fileno(), rng.choice((data, bytes(len(data)))), page * PAGE)
                os.fsync(f.fileno())
                return True
    return False


def bulk_value(log_id, number):
    return hashlib.shake_128(f"{log_id} {number}".encode()).digest(BULK_BYTES)


class BadDisks(log_churn.ManyLogs):
    CUTS = (("cut", 3), ("cut_all", 2), ("cut_at_a_run", 5), ("kill_leader", 1))

    def __init__(self, t, fs, troubles):
        super().__init__(t, fs)
        needs(self.with_disks, "no file systems for the members")
        self.EVENTS = (*self.CUTS, ("checkpoint", 1), ("truncate", 1), *((x, 2) for x in troubles))
        self.owed = ["cut_at_a_run", *troubles]  # even the shortest run has these
        self.victim, self.damaged = self.rng.choice(self.cluster.nodes), []
        self.counts.update(dict.fromkeys(("cuts at a run", "runs damaged", "tables damaged",
                                          "disks filled", "floods"), 0))
        for node, size_mib in zip(self.some(3), DISKS_MIB):
            occupy(os.path.join(self.disk_of[node.id].path, "unusable"), size_mib * MIB)
            node.extra = [*node.extra, "--scrub-start-ms", "1000", "--reserve-bytes", "16M"]

    def with_space(self, call, *args, **options):
        deadline = time.monotonic() + log_churn.PATIENCE_S
        while True:
            try:
                return call(*args, **options)
            except self.lib.ReplogError as error:
                if error.status != "RESOURCE_EXHAUSTED" or time.monotonic() > deadline:
                    raise
            time.sleep(0.2)

    def revive(self):
        self.start([node for node in self.cluster.nodes if ended_by_rocksdb(node)])

    def happen(self, name):
        self.revive()
        super().happen(name)
        self.revive()

    def some_cuts(self):
        for _ in range(self.rng.randint(0, 2)):
            self.happen(self.rng.choice(self.CUTS)[0])
            time.sleep(self.rng.uniform(0, 2))

    # -- events

    def cut_at_a_run(self):
        """Cuts the power when a run is created, written, punched or deleted, or when RocksDB makes
        its pointers durable."""
        node = self.rng.choice(self.cluster.nodes)
        store = os.path.join(node.dir, "store")
        mask, part = self.rng.choice(((Watch.CREATE | Watch.DELETE, ".run"), (Watch.MODIFY, ".run"),
                                      (Watch.MODIFY, "MANIFEST")))
        with Watch(*filter(os.path.isdir, (store, store + "/runs")), mask=mask) as watch:
            self.checkpoint()
            name = watch.wait(lambda name: part in name, 2)
            time.sleep(self.rng.choice((0, self.rng.uniform(0, 0.02))))
            self.cut(self.rng.choice(([node], [node, *self.cluster.others(node)])))
        self.counts["cuts at a run"] += bool(name) and part == ".run"

    def damage(self):
        """Damages a run, or sometimes a table, while the member is down or paused."""
        node, is_down = self.victim, self.rng.random() < 0.5
        node.kill() if is_down else node.pause()
        self.damaged = [node]
        kind, files = "runs", run_files(node.dir)
        if not files or (self.counts["runs damaged"] and self.rng.random() < 0.2):
            kind, files = "tables", sorted(glob.glob(glob.escape(node.dir) + "/store/*.sst"))
        self.rng.shuffle(files)
        self.counts[f"{kind} damaged"] += any(spoil(self.rng, path) for path in files)
        self.start([node]) if is_down else node.resume()

    def ballast(self):
        """Lets another program fill some disks for a while."""
        paths = [os.path.join(self.disk_of[node.id].path, "ballast")
                 for node in self.some(self.rng.randint(1, 3))]
        for path in paths:
            occupy(path, self.rng.choice((0, self.rng.randrange(30 * MIB))))
        self.counts["disks filled"] += len(paths)
        time.sleep(self.rng.uniform(1, 4))
        self.some_cuts()
        for path in paths:
            os.unlink(path)
            fd = os.open(os.path.dirname(path), os.O_RDONLY)
            os.fsync(fd)  # or the next cut would bring it back
            os.close(fd)

    def append_until_full(self, log_id):
        """Returns the seqs of the acknowledged records. One more may be in the log."""
        seqs = []
        with self.connect() as client:
            while True:
                try:
                    write = self.lib.put("", bulk_value(log_id, len(seqs)))
                    seqs.append(client.log("flood").append(write, timeout=8).first_seq)
                except self.lib.ReplogError as error:
                    if error.status in ("RESOURCE_EXHAUSTED", "DEADLINE_EXCEEDED", "UNAVAILABLE"):
                        return seqs
                    raise

    def flood(self):
        """Fills the disks with one log. Trimming or deleting it must be enough to free them."""
        with self.connect() as client, concurrent.futures.ThreadPoolExecutor(1) as pool:
            def meanwhile(call, *args, **options):
                future = pool.submit(call, *args, **options)
                while concurrent.futures.wait([future], 0.2).not_done:
                    self.revive()
                return future.result()

            log_id = meanwhile(self.with_space, client.create_log, "flood", no_kv=True).id
            seqs = meanwhile(self.append_until_full, log_id)
            self.some_cuts()
            got = meanwhile(lambda: [r.seq for i, r in enumerate(client.log("flood").read(1))
                                     if r.value == bulk_value(log_id, i)])
            sound(seqs in (got, got[:-1]), f"of {len(seqs)} records, {len(got)} are intact")
            if self.rng.random() < 0.5:
                meanwhile(client.set_log, "flood", retain_bytes=MIB)
                self.some_cuts()
            meanwhile(client.delete_log, "flood")
            self.some_cuts()
            meanwhile(self.wait_caught_up, client)
        self.counts["floods"] += 1

    def wait_caught_up(self, client):
        seq = self.with_space(client.create_log, "probe").id
        client.delete_log("probe")
        wait(lambda: (status := self.cluster.status())
             and all(m["applied_seq"] >= seq for m in status["members"]),
             40, "the full members recover without help", 0.5)

    # -- rounds

    def faults(self, seconds):
        self.truncate()  # or the log "cut" could outgrow the smallest disk
        time.sleep(2)
        while self.owed:
            self.happen(self.owed.pop(0))
        super().faults(seconds)

    def check_lines(self):
        check_said([node for node in self.cluster.nodes if node not in self.damaged], FULL)
        check_said(self.damaged, DAMAGED)
        for node in self.cluster.nodes:
            n = node.log().count("damaged_store_set_aside")
            sound(not n or node in self.damaged, f"member {node.id} has replaced its store")
            print(f"member {node.id}: {len(run_files(node.dir))} run files, {n} stores replaced")


def bad_disks(t, fs, troubles):
    BadDisks(t, fs, troubles).run()


ALL = ("damage", "ballast", "flood")
TESTS = {
    "only_cuts": timed(bad_disks, fs="ext4", troubles=(), short_s=15, share=4, long_only=True),
    "cuts_and_damage": timed(bad_disks, fs="ext4", troubles=ALL[:1], short_s=15, share=4,
                             long_only=True),
    "everything_ext4": timed(bad_disks, fs="ext4", troubles=ALL, short_s=15, share=8),
    "everything_xfs": timed(bad_disks, fs="xfs", troubles=ALL, short_s=15, share=4, long_only=True),
}
