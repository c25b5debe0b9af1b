"""Installs what is missing, builds, and runs the tests. Without arguments: unit tests, simulator,
real clusters and the quickstart. The last line is "N passed, N failed[, N skipped]", and the exit
status is 0 only if none failed. Nothing is left running. tests/README.md has more."""

import argparse
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time

import schedule
import selection
import steps
from budget import Budget
from history import commit_of
from hunt import SHARES, hunt
from parts import CI_TARGETS, PARTS, RUNS, SOAK_MINUTES, TARGETS, soak
from results import FAILED, FLAKY, Result, closing_line, findings, having, skips, summary

# The option of deploy/packages.sh for each run. Each includes the earlier ones.
PACKAGES = {"fast": "--unit-tests", "short": "--short-tests", "ci": "--ci-tests"}


def make_parser():
    rows = (f"  {name:15}{', '.join(run for run in RUNS if name in RUNS[run]):17}{part.about}"
            for name, part in PARTS.items())
    parser = argparse.ArgumentParser("tests/run.sh", description=__doc__, allow_abbrev=False,
                                     epilog="\n".join(["parts, and their runs:", *rows]),
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    runs = parser.add_mutually_exclusive_group()
    for run, text in (("ci", "also lint, Java and the newest release; unit tests under sanitizers"),
                      ("long", "all tests that --ci leaves out, except for debian-12"),
                      ("fast", "only the unit tests, under sanitizers")):
        runs.add_argument(f"--{run}", dest="run", action="store_const", const=run, help=text)
    runs.add_argument("--hunt", type=float, metavar="MINUTES",
                      help=f"search for new bugs with fresh seeds, in {', '.join(SHARES)}")
    runs.add_argument("--soak", type=int, metavar="MINUTES", help="the part soak, for that time")
    runs.add_argument("--select", action="store_true",
                      help="derive tests/slow.txt, which --ci leaves out, from the recorded times")
    add = parser.add_argument
    add("--minutes", type=float, metavar="N",
        help="with --long: stop after that time; 0 only counts the tests that are left")
    add("--since", metavar="COMMIT",
        help="with --long: only the tests that have not passed since that commit")
    add("--failed", action="store_true", help="only what failed, or did not end, the last time")
    add("--seed", type=int, metavar="N", help="another seed for cluster tests, torture and fuzzers")
    add("--no-install", action="store_true", help="install no packages")
    add("names", nargs="*", metavar="PART[:TEST]", help="only these parts or tests")
    return parser


def select(parser, options):
    """Returns the tests of each part that is to run. An empty list stands for all."""
    known, wanted = PARTS, {}
    if options.run != "long" and (options.minutes is not None or options.since):
        parser.error("--minutes and --since need --long")
    if options.minutes is not None and not options.minutes >= 0:
        parser.error("--minutes needs a number from 0 on")
    if options.since and not commit_of(options.since):
        parser.error(f"--since: the git history has no commit {options.since!r}")
    if options.select and (options.names or options.failed):
        parser.error("--select takes neither --failed nor parts")
    if options.hunt is not None:
        known = SHARES
        if not options.hunt > 0 or options.failed or options.seed is not None:
            parser.error("--hunt needs more than 0 minutes, and takes neither --failed nor --seed")
    if options.soak is not None:
        if options.soak < SOAK_MINUTES or options.failed or options.names:
            parser.error(f"--soak needs at least {SOAK_MINUTES} minutes, and takes neither "
                         "--failed nor parts")
        PARTS["soak"], options.names = soak(options.soak), ["soak"]
    for name in options.names:
        part, _, test = name.partition(":")
        if part not in known:
            parser.error(f"there is no part {part!r}: choose from {', '.join(known)}")
        if options.hunt and part == "seeds" and test:
            parser.error(f"a hunt draws its seeds: run {name} without --hunt")
        wanted.setdefault(part, []).append(test)
    if options.failed:
        among = wanted or RUNS.get(options.run, PARTS)
        wanted = {part: tests for part, tests in schedule.last_failures().items() if part in among}
    elif not wanted:
        wanted = dict.fromkeys(SHARES if options.hunt else RUNS[options.run or "short"], [""])
    return {part: [] if "" in wanted[part] else wanted[part] for part in known if part in wanted}


def install(selected, is_hunt):
    """Returns the failures. Runs on the terminal, so that sudo can ask for a password."""
    option = next((option for run, option in PACKAGES.items()
                   if set(selected) <= set(RUNS[run]) and not is_hunt), "--tests")
    if subprocess.run(["bash", "deploy/packages.sh", option], check=False).returncode == 0:
        return []
    return [Result(FAILED, "installation", text="packages are missing, as listed above",
                   details=[f"replay: deploy/packages.sh {option}"])]


def set_environment():
    # The tests connect to this machine only.
    for name in ("http_proxy", "https_proxy", "grpc_proxy", "all_proxy", "HTTP_PROXY",
                 "HTTPS_PROXY", "ALL_PROXY", "REPLOG_ENDPOINTS", "PYTEST_ADDOPTS"):
        os.environ.pop(name, None)
    if shutil.which("ccache"):  # all clones, and the deliberate bugs, then share their objects
        os.environ.update(CMAKE_C_COMPILER_LAUNCHER="ccache", CMAKE_CXX_COMPILER_LAUNCHER="ccache",
                          CCACHE_BASEDIR=os.getcwd(), CCACHE_NOHASHDIR="1")
    os.environ.update(
        PYTHONDONTWRITEBYTECODE="1", PYTHONHASHSEED="0",
        ASAN_OPTIONS="detect_leaks=1:abort_on_error=0:exitcode=99",
        UBSAN_OPTIONS="print_stacktrace=1:halt_on_error=1",
        TSAN_OPTIONS=f"suppressions='{os.getcwd()}/tests/tsan.supp' halt_on_error=0 exitcode=98 "
                     "history_size=5")  # a suppression needs the stack of the earlier access


def run(options, selected, logs, results):
    if not options.no_install:
        results += install(selected, options.hunt)
    if results:
        return
    set_environment()
    if options.hunt:
        hunt(options.hunt, selected, logs, results)
    elif options.select:
        selection.select(logs, results)
    elif options.run == "long":
        budget = Budget(logs, options.seed, options.minutes,
                        options.since and commit_of(options.since))
        try:
            budget.run(selected, results)
        finally:
            print("", *budget.outlook(), sep="\n")
    else:
        if options.run == "ci" and not (options.names or options.failed):
            TARGETS.update(CI_TARGETS)
        may_repeat = not (options.names or options.failed)
        schedule.Schedule(logs, options.seed, may_repeat,
                          has_strict_skips=options.run == "ci").run(selected, results)


def main():
    parser = make_parser()
    options = parser.parse_intermixed_args()
    if not (selected := select(parser, options)):
        print("nothing has failed the last time; hunts do not count\n" + closing_line([]))
        return 0
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, lambda number, _: sys.exit(128 + number))
    logs = tempfile.mkdtemp(prefix="replog-tests.", dir=os.environ.get("TMPDIR") or "/var/tmp")
    began, results, status = time.monotonic(), [], 0
    try:
        run(options, selected, logs, results)
    except SystemExit as end:
        status = end.code
        results.append(Result(FAILED, "the run", text="a signal has ended it",
                              details=["replay: tests/run.sh " + " ".join(sys.argv[1:])]))
    finally:
        steps.end_all()
    print("", *skips(results), *(findings if options.hunt else summary)(results), sep="\n")
    if having(FAILED, results) or having(FLAKY, results):
        print(f"logs: {logs}")
    else:
        shutil.rmtree(logs)
    print(f"took {time.monotonic() - began:.0f} s\n{closing_line(results)}")
    return status or int(bool(having(FAILED, results)))
