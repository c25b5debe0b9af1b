"""Harms any files of one, two or all members, and checks the rule of guarantees.md: if each record
and key is intact on some disk, the cluster ends healthy with all of them, or names the command that
makes it so. Otherwise it names what is lost. Dropped records never return.
"""

import contextlib
import glob
import json
import pathlib
import shutil
import time

from common import check, sound, timed, wait
from damage import run_files
from faulty_system import FaultySystem
from harm import KINDS, TAG_BYTES, draw, harm, harm_value
from harness import Failure
from many_logs import carry
from named_logs import Logs

OPTIONS = ["--segment-bytes", "1M", "--store-write-buffer-bytes", "1M", "--election-ms", "1000",
           "--stall-ms", "10000", "--scrub-start-ms", "100", "--log-level", "debug"]
KEPT_RECORDS, N_KEYS, RUN_BYTES = 300, 200, 128 << 10
N_MEMBERS, SETTLE_S = 3, 45
GAP_ADVICE = "A log has a gap"
UNREADABLE = ("/wal/", "/store/", ".sst", ".run", ".seg", "/n")


class Rounds:
    def __init__(self, t):
        self.t, self.rng = t, t.rng
        self.outcomes = dict.fromkeys(("healthy", "gap accepted", "recovered", "lost"), 0)
        self.n_clusters = 0
        self.begin()

    def begin(self):
        self.n_clusters += 1
        self.c = self.t.cluster(N_MEMBERS, OPTIONS, start=False, name=f"n{self.n_clusters}-")
        for node in self.c.nodes:
            shutil.rmtree(pathlib.Path(self.t.dir, f"faults-{node.id}"), ignore_errors=True)
        self.systems = {node: FaultySystem.of(node) for node in self.c.nodes}
        self.c.start().ready()
        self.c.cli("log", "create", "busy", "--no-kv", "--retain-bytes", "500K").ok()
        self.c.cli("log", "create", "records", "--no-kv").ok()
        self.c.cli("log", "create", "keys").ok()
        self.records, self.keys, self.dropped = {}, {}, []  # by offset; by log and key
        self.n_records, self.nameless = 0, []

    # -- the data

    def append(self, log, pairs):
        lines = b"".join(b"%s\t%s\n" % pair for pair in pairs)
        self.c.cli(*["--log", log] * bool(log), "append", "--file", "-", "--batch", 2, stdin=lines,
                   call_ms=60000, timeout=90).ok()

    def value(self, size):
        return self.rng.randbytes(size // 2).hex().encode()

    def write(self):
        values = [self.value(self.rng.choice((100, 8000, 16000))) for _ in range(150)]
        self.append("records", [(b"", value) for value in values])
        self.records.update(enumerate(values, self.n_records))
        self.n_records += len(values)
        for log in ("keys", ""):
            numbers = self.rng.sample(range(N_KEYS), 30 if (log, "0") in self.keys else N_KEYS)
            pairs = [(b"%d" % n, self.value(3000)) for n in numbers]
            self.append(log, pairs)
            self.keys.update({(log, key.decode()): value for key, value in pairs})
        if len(self.records) > KEPT_RECORDS:
            first = sorted(self.records)[-KEPT_RECORDS]
            (record,) = self.c.read("--log", "records", "--from-offset", first, "--count", 1)
            self.c.cli("--log", "records", "truncate", "--upto", record["seq"] - 1, "--yes").ok()
            first = self.c.read("--log", "records", "--count", 1)[0].get("offset", 0)
            self.dropped = self.dropped[-150:] + [self.records.pop(offset) for offset
                                                  in sorted(self.records) if offset < first]
        if self.rng.random() < 0.7:
            seq = self.c.status()["last_seq"]
            self.c.cli("truncate", "--upto", seq, "--yes", call_ms=60000, timeout=90).ok()
            for node in self.c.nodes:
                carry(Logs(self.t, self.c.leader()), node, seq)
        self.c.wait_equal()
        time.sleep(1.2)  # the members save the evidence of their ends

    def compare(self, node, may_lack):
        """Returns the values that a member lacks."""
        result = self.c.cli("--log", "records", "read", "--node", at=node)
        got = {r["offset"]: r["value"].encode() for r in result.json if "value" in r}
        sound(got.items() <= self.records.items(), f"member {node.id} has other records, at the "
              f"offsets {[n for n in got if got[n] != self.records.get(n)]}")
        lacks = [value for offset, value in self.records.items() if offset not in got]
        for log in ("keys", ""):
            result = self.c.cli(*["--log", log] * bool(log), "scan", "--stale", at=node)
            got = {r["key"]: r["value"].encode() for r in result.json if "key" in r}
            lacks += [value for (where, key), value in self.keys.items()
                      if where == log and got.get(key) != value]
        wrongly = [value for value in lacks if not may_lack(value)]
        sound(not wrongly, f"member {node.id} lacks {len(wrongly)} values that a disk has")
        return lacks

    def is_erased(self):
        erased, next_bytes = list(self.dropped), 0
        while erased and next_bytes < RUN_BYTES:  # those stay for some minutes
            next_bytes += len(erased.pop())
        with contextlib.suppress(FileNotFoundError):
            files = [path.read_bytes() for node in self.c.nodes for path in run_files(node)]
            has_old_files = any(glob.glob(f"{node.dir}/*.damaged*") for node in self.c.nodes)
            return not has_old_files and not any(
                value[:TAG_BYTES] in data for value in erased[::5] for data in files)
        return False

    # -- the faults

    def revive(self):
        """Does the work of a service manager."""
        for node in self.c.nodes:
            if not node.alive():
                node.start()

    def end(self, nodes):
        for node in nodes:
            if node.alive() and self.rng.random() < 0.5 and node.said_last():
                node.stop()
            else:
                node.kill()

    def poke(self, seconds):
        until = time.monotonic() + seconds
        while time.monotonic() < until:
            self.revive()
            self.c.cli(*self.rng.choice((("verify",), ("--log", "keys", "scan"), ("get", "7"),
                                         ("--log", "records", "read"), ("checkpoint",),
                                         ("--log", "busy", "append", "", "x"))), call_ms=1000)
            time.sleep(0.2)

    def harm(self):
        victims = self.rng.sample(self.c.nodes, self.rng.choice((1, 2, 3, 3)))
        self.end([node for node in victims if self.rng.random() < 0.6])
        harms = []
        for node in victims:
            kinds = [draw(self.rng, KINDS) for _ in range(self.rng.choice((0, 1, 1, 1, 2, 4)))]
            if "wal/*.seg" in kinds:  # without END, a missing end looks like a torn write
                kinds = [kind for kind in kinds if kind != "wal/END"]
            harms += filter(None, (harm(self.rng, node, self.systems[node], k) for k in kinds))
        if self.rng.random() < 0.25:
            values = list(self.records.values())
            at = self.rng.randrange(len(values))
            harms += filter(None, (harm_value(self.rng, node, values, at) for node in victims))
        # Without both files, a member cannot name the directory that it replaces.
        self.nameless = [node for node in victims if {"wal/MANIFEST", "wal/VOTE"}
                         <= {h.kind for h in harms if h.node == node}]
        story = [str(h) for h in harms]
        seconds = self.rng.choice((0, 1, 2))
        if not harms or self.rng.random() < 0.25:
            part, seconds = self.rng.choice(UNREADABLE), self.rng.choice((1, 3, 14))
            story.append(f"members {[n.id for n in victims]}: no reads of {part} for {seconds} s")
            for node in victims:
                self.systems[node].fail_reads(part)
        print("; ".join(story), flush=True)
        self.poke(seconds)
        self.end(self.c.nodes)  # the next start and its scrub find all that is left
        self.revive()
        self.poke(self.rng.choice((0, 0, 1)))
        self.end([node for node in victims if self.rng.random() < 0.2])
        for system in self.systems.values():
            system.heal("eio")
        return harms

    # -- the outcome

    def advice(self):
        return self.t.run(self.t.replog, "-e", self.c.endpoints, "--timeout", 2000,
                          "status").out.decode(errors="replace")

    def has_scrubbed(self, node):
        return "scrub_finished" in node.log().rpartition(" log_opened ")[2]

    def settle(self):
        """Returns the text of the status once it is healthy, or has named a command for some
        time."""
        since = {}

        def is_settled():
            self.revive()
            text = self.advice()
            check("replog init" not in text, f"the status advises a new cluster: {text}")
            if text.startswith("Healthy"):
                return (all(map(self.has_scrubbed, self.c.nodes))
                        and self.c.cli("verify").rc == 0 and text)
            for node in self.nameless:
                if "member replace" in text and f"{node.address} runs, but has set its WAL" in text:
                    self.c.cli("member", "replace", node.id, call_ms=5000)
            for command, seconds in ((GAP_ADVICE, 0), ("replog recover", 20)):
                if command not in text:
                    since.pop(command, None)
                elif time.monotonic() >= since.setdefault(command, time.monotonic()) + seconds:
                    return text
            return None

        try:
            return wait(is_settled, SETTLE_S, "the cluster is healthy, or names a command", 0.3)
        except Failure as e:
            raise Failure(f"{e}: {self.advice()}") from None

    def accept(self, may_lack):
        ranges = {(r["log"], r["first_offset"], r["end_offset"]) if r["log"]
                  else ("", r["first_seq"], r["last_seq"] + 1)
                  for m in self.c.status()["members"] for r in m.get("unrepaired", []) if r["lost"]}
        for log, first, end in ranges:
            result = self.c.cli(*["--log", log] * bool(log), "accept-gap", "--from", first, "--to",
                                end - 1, "--yes", call_ms=60000, timeout=90)
            if result.rc == 0 and log == "records":
                lost = [self.records.pop(n) for n in range(first, end) if n in self.records]
                sound(all(map(may_lack, lost)), f"a disk has records among {first} to {end - 1}")

    def recover(self, may_lack, may_fail):
        self.end(self.c.nodes)
        node, *others = self.c.nodes
        replog = self.systems[node].wrap(self.t.replog)  # a bad sector stays bad
        command = [replog, "recover", node.dir, *(other.dir for other in others)]
        result = refusal = self.t.run(*command, timeout=120)
        if refusal.rc:
            print(refusal.text)
            result = self.t.run(*command, "--accept-gaps", timeout=120)
        if result.rc and may_fail:
            return "lost"
        result.ok()
        node.members = f"{node.id}={node.address}"
        self.c.nodes = [node.start()]
        self.c.leader()
        self.settle()
        self.accept(may_lack)
        lacks = self.compare(node, may_lack)
        sound(not lacks or refusal.rc or may_fail, "the recovery has not named what is missing")
        return "lost" if lacks else "recovered"

    def round(self):
        self.write()
        harms = self.harm()

        def has_all_members(hit):
            return len({h.node for h in harms if hit(h)}) == N_MEMBERS

        # Such files also have the entries and records without which no value can be found.
        may_lose_all = has_all_members(lambda h: h.loses_file and h.kind.endswith(("sst", "seg")))

        def may_lack(value):
            return may_lose_all or has_all_members(lambda h: h.hits(value, harms))

        outcome, text = "healthy", self.settle()
        for _ in range(20):
            if GAP_ADVICE in text:
                self.accept(may_lack)
                outcome, text = "gap accepted", self.settle()
        if not text.startswith("Healthy"):
            check(len({h.node for h in harms}) > 1, f"one member costs the cluster: {text}")
            outcome = self.recover(may_lack, may_lose_all)
            self.end(self.c.nodes)
            for directory in glob.glob(f"{self.t.data_dir}/n{self.n_clusters}-?"):
                shutil.rmtree(directory)
            self.begin()
            return outcome
        for node in self.c.nodes:
            self.compare(node, lambda _: False)
        wait(self.is_erased, 30, "dropped records and old files are erased", 0.3)
        for system in self.systems.values():
            system.heal("sector")
        return outcome

    def run(self):
        while not any(self.outcomes.values()) or self.t.time_left() > 0:
            began = time.monotonic()
            outcome = self.round()
            self.outcomes[outcome] += 1
            print(f"  {outcome} after {time.monotonic() - began:.0f} s", flush=True)
        print(f"{sum(self.outcomes.values())} rounds: {json.dumps(self.outcomes)}")


TESTS = {"three_nodes": timed(lambda t: Rounds(t).run(), short_s=30, share=20)}
