"""Common options of compare.sh and goals.sh, and checks that are made before anything is installed,
built or measured."""

import os
import sys

import report
from steps import ROOT, say


def add_shared(p):
    p.add_argument("--dir", default=os.environ.get("TMPDIR") or "/tmp",
                   help="where the data goes, in a new folder that is removed at the end "
                        "(default: TMPDIR or /tmp)")
    p.add_argument("--bin", help="a built replog (default: builds the release preset)")
    p.add_argument("--skip-install", action="store_true", help="take the machine as it is")


def add_rounds(p, rounds, seconds, names):
    """What the comparisons have in common, with their defaults."""
    p.add_argument("--rounds", type=int, default=rounds,
                   help=f"how often each system runs (default {rounds})")
    p.add_argument("--seconds", type=int, default=seconds,
                   help=f"how long each load counts (default {seconds})")
    p.add_argument("--only", metavar="NAME,NAME", help="of " + ", ".join(names))
    p.add_argument("--build", default=os.path.join(ROOT, "build-bench"),
                   help="where the load generators are built (default: build-bench)")


def check_rounds(p, o, rounds, seconds, names, write_wants_all=True):
    """Sets o.systems. Returns true if the run is smaller than one that may be published."""
    o.systems = chosen(p, o.only, names, names, "system")
    if o.rounds < 1 or o.seconds < 1:
        p.error("--rounds and --seconds must be at least 1")
    partial = set(o.systems) != set(names) or o.rounds < rounds or o.seconds < seconds
    if o.write and partial and write_wants_all:
        p.error(f"--write wants all systems, {rounds} rounds and {seconds} seconds at least")
    o.build, o.dir = os.path.abspath(o.build), os.path.abspath(o.dir)
    return partial


def chosen(p, only, known, default, kind):
    """Returns the names in --only, or the default without it."""
    names = default if only is None else only.split(",")
    unknown = [name for name in names if name not in known]
    if unknown:
        p.error(f"no {kind} is named '{unknown[0]}'")
    return names


def refuse(who, why):
    say(f"{who}: {why}")
    sys.exit(2)


def refuse_changes(who):
    """Published figures name the commit that they belong to."""
    version = report.tree_version(ROOT)
    if not report.names_a_commit(version):
        refuse(who, "--write wants figures of a commit, and this tree has changes: "
               f"{version or 'no version'}")


def refuse_bad_places(who, o, memory_will_do=False):
    if not os.path.isdir(o.dir) or not os.access(o.dir, os.W_OK | os.X_OK):
        refuse(who, f"{o.dir} is no folder that can be written to: use --dir")
    if not memory_will_do and report.file_system(o.dir).startswith("tmpfs"):
        refuse(who, f"{o.dir} is in memory, where nothing is durable: use --dir")
    for program in ("replog", "replogd") if o.bin else ():
        if not os.access(os.path.join(o.bin, program), os.X_OK):
            refuse(who, f"{o.bin} has no {program} that can be run: use --bin")
