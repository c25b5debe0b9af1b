"""Runs the loads of many clients, readers and keys for compare.py. README.md has the method."""

import argparse
import json
import os
import resource
import subprocess
import time
from typing import Any

from processes import Failed
from steps import HostShare, say, settle
from systems import Etcd, Nats, Replog, System

Figures = dict[str, Any]

GROUPS = ["clients", "idle", "readers", "import", "gets"]
ONCE = ("import", "gets")  # too long for rounds
BEFORE = "before"
KINDS = {Replog.name: Replog, BEFORE: Replog, Etcd.name: Etcd, Nats.name: Nats}
VALUE_BYTES, RATE = 256, 1000
# The sizes of the loads in each group, and those of the systems that do not run them all.
SIZES = {"clients": [200, 1000, 2000], "idle": [0, 600, 5000], "readers": [200, 1000],
         "import": [1_000_000], "gets": [1000, 3_000_000, 10_000_000]}
FEWER = {BEFORE: {"clients": [200], "idle": [], "readers": [200], "import": [], "gets": []},
         Etcd.name: {"gets": [1000]}, Nats.name: {"import": [], "gets": []}}
# Time limits in addition to --seconds: of a load, of an import, and of one step of filling.
LOAD_S, IMPORT_S, FILL_S = 45, 90, 300
QUIET_S, QUIET_BYTES_PER_S = 30, 1 << 20


def scaled(size: int, scale: float) -> int:
    return max(round(size * scale), 1) if size else 0


def sizes_of(system: str, group: str) -> list[int]:
    return FEWER.get(system, {}).get(group, SIZES[group])


def bench(system: System, limit_s: int, *args: object) -> Figures:
    """Runs `replog bench` or a peer's equivalent. A load with errors has figures, too."""
    if isinstance(system, Replog):
        command = [system.client, "-e", system.endpoints, "--json", "bench"]
    else:
        command = [os.path.join(system.tools, f"crowd_{system.name}"), "-e", system.target()]
    limit_s += system.seconds
    process = system.group.start("load", command + [str(arg) for arg in args])
    try:
        process.wait(limit_s)
    except subprocess.TimeoutExpired:
        process.kill()
        raise Failed(f"no end within {limit_s} s") from None
    finally:
        system.group.stop(process)
    system.group.check()
    with open(os.path.join(system.directory, "load.out")) as f:
        try:
            return dict(json.load(f))
        except ValueError:
            raise Failed(system.group.said("load") or "no figures") from None


def bytes_read(system: System) -> int:
    """Returns the bytes that the members of `replog dev` have read, from files and sockets."""
    dev, total = system.group.processes[0][1].pid, 0
    for pid in filter(str.isdigit, os.listdir("/proc")):
        try:
            with open(f"/proc/{pid}/stat") as stat:
                if int(stat.read().rpartition(")")[2].split()[1]) != dev:
                    continue
        except OSError:
            continue  # the process has ended
        with open(f"/proc/{pid}/io") as io:
            total += int(io.readline().removeprefix("rchar:"))
    return total


def wait_for_compaction(system: System) -> bool:
    """Returns true once the members read almost nothing, or false after QUIET_S."""
    for _ in range(QUIET_S):
        before = bytes_read(system)
        time.sleep(1)
        if bytes_read(system) - before < QUIET_BYTES_PER_S:
            return True
    return False


def measure_gets(system: System, n_before: int, n: int) -> Figures:
    """Fills the store from n_before to n keys, and gets them."""
    keys = f"{n_before}:{n}" if n_before else n
    filled = bench(system, FILL_S, "--size", VALUE_BYTES, "--fill", keys)
    if filled["errors"] or filled["ended_early"]:
        raise Failed(f"the store was not filled: {system.group.said('load')}")
    gets = ["--get", n, "--seconds", system.seconds]
    if not isinstance(system, Replog):
        return bench(system, LOAD_S, *gets)
    quiet = wait_for_compaction(system)
    bench(system, LOAD_S, "--get", n, "--seconds", 1, "--warmup", 0)
    before = bytes_read(system)
    figures = bench(system, LOAD_S, *gets, "--warmup", 0)
    return {**figures, "read_bytes": (bytes_read(system) - before) / max(figures["count"], 1),
            "compacting": not quiet, "fill_per_s": filled["records_per_s"]}


def measure(system: System, group: str, n_before: int, n: int) -> Figures:
    if group == "gets":
        return measure_gets(system, n_before, n)
    args = {"clients": ["--clients", n],
            "idle": ["--clients", 1, "--inflight", 64, *(["--idle-readers", n] if n else [])],
            "readers": ["--readers", n, "--rate", RATE],
            "import": ["--fill", n, "--get", n]}[group]
    return bench(system, IMPORT_S if group == "import" else LOAD_S, "--size", VALUE_BYTES,
                 "--seconds", system.seconds, *args)


def run_cluster(o: argparse.Namespace, directory: str, name: str, group: str) -> list[Figures]:
    """Runs the loads of a group on a new cluster, the largest last. A failure ends the group."""
    busy, sizes, runs = settle(), sizes_of(name, group), []
    system = KINDS[name](directory, o.build, o.before if name == BEFORE else o.bin, o.seconds)
    system.client = os.path.join(o.bin, "replog")  # an earlier build lacks these loads
    try:
        system.start()
        for before, size in zip([0, *sizes], sizes):
            host = HostShare()
            figures = measure(system, group, scaled(before, o.scale), scaled(size, o.scale))
            say(f"{name} {group} {size}: {json.dumps(figures)}")
            runs.append({"system": name, "size": size, "busy_before": busy,
                         "taken_by_host": host.since(), **figures})
    except Failed as e:
        say(f"{name} {group} {sizes[len(runs)]}: FAILED: {e}")
        for i, size in enumerate(sizes[len(runs):]):
            runs.append({"system": name, "size": size,
                         "failed": "not run after a smaller load failed" if i else str(e)})
    finally:
        system.stop()
    return runs


def run_group(o: argparse.Namespace, data_dir: str, names: list[str], group: str) -> Figures:
    """Returns the runs of all rounds for these systems."""
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))  # for the peers
    rounds, runs = 1 if group in ONCE else o.rounds, []
    for _ in range(rounds):
        for name in names:
            if sizes_of(name, group):
                runs += run_cluster(o, os.path.join(data_dir, f"{group}-{name}"), name, group)
    return {"rounds": rounds, "seconds": o.seconds, "systems": names, "runs": runs}
