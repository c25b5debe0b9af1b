"""Measures replog and its peers, also for docs/performance.md. The exit status is 1 if a load
has failed."""

import argparse
import contextlib
import fcntl
import functools
import math
import os
import pathlib
import resource
import signal
import sys
import tempfile

import archive
import brokers
import commands
import costs
import count
import disks
import distance
import extras
import imports
import install
import kafka_port
import libraries
import loads
import logs
import pages
import queues
import quotas
import repairs
import standby
import status_page
import trial
import upkeep
import wal
from figures import Figures, Results
from harness import Failure, Skip
from machine import describe, file_system, say
from processes import Failed
from systems import SYSTEMS, System
from tables import render

GROUPS = {kind.name: kind for kind in SYSTEMS} | {kafka_port.GROUP: brokers.SYSTEMS} | {
    group.__name__.replace("_", "-"): group
    for module in (loads, libraries, logs, queues, extras, archive, upkeep, distance, wal, count,
                   costs, status_page, trial, repairs, imports, disks, commands, quotas, standby)
    for group in module.GROUPS}


def expand_tables(p: argparse.ArgumentParser, o: argparse.Namespace) -> None:
    """Replaces the names of published tables with the options that measure them."""
    tables = [table for table in pages.TABLES if table.name in o.groups]
    if 0 < len(tables) < len(o.groups):
        p.error(f"{tables[0].name} chooses its own groups and loads: run it alone, or with other "
                "tables")
    for option in {option for table in tables for option in table.options}:
        names = (name for table in tables for name in table.options.get(option, []))
        setattr(o, option, [*dict.fromkeys(names)])
    if o.rounds is None:
        o.rounds = max((table.rounds for table in tables), default=1)


def parse() -> argparse.Namespace:
    p = argparse.ArgumentParser(prog="tests/bench/run.sh", description=__doc__)
    p.add_argument("groups", nargs="*", metavar="GROUP", default=list(GROUPS),
                   help=f"of {', '.join(GROUPS)} (default: all); "
                   f"{', '.join(table.name for table in pages.TABLES)} run what these published "
                   "tables need, and `none` only shows the saved results")
    p.add_argument("--loads", type=lambda text: text.split(","), default=list(loads.LOADS),
                   metavar="LOAD,...",
                   help=f"for the groups that are systems, of {', '.join(loads.LOADS)}")
    p.add_argument("--rows", type=lambda text: text.split(","), metavar="ROW,...",
                   default=[name for name, row in kafka_port.ROWS.items() if row.is_default],
                   help=f"for the group {kafka_port.GROUP}, of {', '.join(kafka_port.ROWS)} "
                   "(default: all but compacted, many-keys and new-ids)")
    p.add_argument("--systems", type=lambda text: text.split(","), metavar="SYSTEM,...", default=[],
                   help=f"for that group, of {', '.join(brokers.SYSTEMS)} (default: those that "
                   "each row compares)")
    p.add_argument("--import-gib", type=lambda text: [*map(float, filter(None, text.split(",")))],
                   default=imports.SIZES_GIB, metavar="GIB,...",
                   help="for the group imports, the sizes before `finish` (default: 1,10)")
    p.add_argument("--rounds", type=int,
                   help="repeats the groups in turn (default: 1, and 3 for published tables)")
    p.add_argument("--scale", type=float, default=1, help="of sizes and times")
    p.add_argument("--steal", type=float, default=10, metavar="PERCENT",
                   help="at scale 1, repeats a load if the host of a virtual machine takes more of "
                   "the processors (default %(default)s)")
    p.add_argument("--dir", type=os.path.abspath, default="/var/tmp",
                   help="where the data go (default %(default)s)")
    p.add_argument("--bin", help="the directory bin of a build (default: builds this source)")
    p.add_argument("--out", type=pathlib.Path, default=install.ROOT / "build-bench",
                   help="for the results")
    p.add_argument("--no-install", action="store_true", help="installs no packages of Debian")
    p.add_argument("--write", action="store_true",
                   help="publishes each table that the results have in full")
    o = p.parse_intermixed_args()
    o.groups = [name for name in o.groups if name != "none"]
    expand_tables(p, o)
    for name in {*o.groups} - {*GROUPS}:
        p.error(f"{name} is a load: name loads as in `replog --loads one,256`"
                if name in loads.LOADS else f"there is no group {name}: --help lists them")
    for name in {*o.loads} - {*loads.LOADS}:
        p.error(f"there is no load {name}: --help lists them")
    for name in {*o.rows} - {*kafka_port.ROWS}:
        p.error(f"there is no row {name}: --help lists them")
    for name in {*o.systems} - {*brokers.SYSTEMS}:
        p.error(f"there is no system {name}: --help lists them")
    if not 0 < o.scale < math.inf or o.rounds < 1:
        p.error("--scale and --rounds must be numbers above 0")
    if o.write and (o.scale != 1 or o.bin):
        p.error("--write publishes the full loads on this source: leave out --scale and --bin")
    if o.bin and not os.access(os.path.join(o.bin, "replogd"), os.X_OK):
        p.error(f"--bin {o.bin} has no replogd")
    if not os.path.isdir(o.dir):
        p.error(f"--dir {o.dir} is not a directory: create it")
    if not 0 < o.steal <= 100:
        p.error("--steal must be above 0, and at most 100")
    if file_system(o.dir) in ("", "tmpfs", "ramfs"):
        p.error(f"--dir {o.dir} must be a directory on a disk: fsync does nothing in memory")
    for_root = {"links", "disks", "disks-released", "standby"}
    for name in for_root & {*o.groups} if os.geteuid() != 0 else ():
        p.error(f"the group {name} needs root: use sudo, or name the other groups")
    return o


def run_group(name: str, o: argparse.Namespace) -> Figures:
    with tempfile.TemporaryDirectory(prefix="replog-bench.", dir=o.dir) as o.data:
        yield from GROUPS[name](o)


def run_system(kind: type[System], o: argparse.Namespace, results: Results, chosen: dict,
               is_linked: bool = False) -> None:
    with tempfile.TemporaryDirectory(prefix="replog-bench.", dir=o.dir) as o.data:
        s = kind(o)
        with distance.linked(s) if is_linked else contextlib.nullcontext():
            loads.run_all(s, results, chosen)


def run_rows(o: argparse.Namespace, results: Results) -> None:
    for is_linked in (False, True):
        for kind in (brokers.SYSTEMS[name] for name in o.systems or brokers.SYSTEMS):
            if chosen := {name: row.measure for name, row in kafka_port.rows_of(kind, o).items()
                          if row.is_linked == is_linked}:
                run_system(kind, o, results, chosen, is_linked)


def claim(out: pathlib.Path) -> None:
    """Locks the directory until the process ends: two runs would overwrite each other's results."""
    out.mkdir(parents=True, exist_ok=True)
    try:
        fcntl.flock(os.open(out, os.O_RDONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        raise Failed(f"another run uses --out {out}: wait for its end") from None


def main() -> int:
    o = parse()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:  # nohup ignores it
        signal.signal(signal.SIGHUP, signal.default_int_handler)
    claim(o.out)
    for path in pathlib.Path(o.dir).glob("replog-bench.*"):
        say(f"warning: {path} has data of another run: delete it if that run has ended")
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    if (o.groups or o.write) and not o.no_install:
        install.step("bash", "deploy/packages.sh", "--bench")
    if o.groups:
        o.bin = os.path.abspath(o.bin or install.replog())
        install.prepare(o.groups, o.loads, o.bin)
    if kafka_port.GROUP in o.groups:
        kafka_port.prepare(o)
    machine = describe(o.dir)
    results = Results(o.out / f"results-{o.scale:g}.json", machine,
                      o.steal if o.scale == 1 else 100)
    for name in o.groups * o.rounds:
        if GROUPS[name] in SYSTEMS:
            run_system(GROUPS[name], o, results, {load: loads.LOADS[load] for load in o.loads})
        elif name == kafka_port.GROUP:
            run_rows(o, results)
        else:
            results.add(name, functools.partial(run_group, name, o))
    print(machine, *(f"## {name}\n\n{text}" for name, text in render(results.tables).items()),
          f"These are all figures of this machine in {results.path}, also from earlier runs.",
          sep="\n\n")
    if results.failures:
        raise Failed("\nFAILED ".join(results.failures))
    if o.write:
        pages.write(install.ROOT, results.tables, machine)
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (Failed, Failure, Skip, OSError) as failure:
        sys.exit(f"FAILED {failure}")
    except KeyboardInterrupt:
        sys.exit(130)
