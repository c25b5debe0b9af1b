#!/usr/bin/env python3
"""Runs the cluster tests: real processes, each test with its own directory, ports and time limit.

usage: tests/cluster/run.py [--suite NAME] [--bin DIR] [-j N] [--smoke] [--list] [--keep]
                            [PATTERN...]
Prints "ok NAME", "FAILED NAME" (with the ends of its logs) or "skipped NAME: why" for each test.
"""

import argparse
import concurrent.futures
import fnmatch
import importlib
import inspect
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import traceback

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.dirname(os.path.dirname(HERE))
sys.path[:0] = [HERE, os.path.join(ROOT, "tests", "lib")]

import harness  # noqa: E402

SMOKE = ["basic.three_nodes_hold_the_same_log", "failover.a_killed_follower_catches_up",
         "failover.appends_survive_killed_leaders_exactly_once", "grpc.health_*",
         "truncate.checkpoint_then_truncate"]


def discover(suite):
    directory = os.path.join(ROOT, "tests", suite)
    sys.path.insert(0, directory)
    tests = {}
    for file in sorted(os.listdir(directory)):
        if file.startswith("test_") and file.endswith(".py"):
            module = importlib.import_module(file[:-3])
            for name, function in inspect.getmembers(module, inspect.isfunction):
                if name.startswith("test_") and function.__module__ == module.__name__:
                    tests[f"{file[5:-3]}.{name[5:]}"] = function
    return tests


def run_one(suite, name, bin_dir, directory):
    """Runs a test in this process. Returns 0 if it passed, 1 if it failed, 77 if it was skipped
    (reason on stdout)."""
    harness.die_with_parent()
    function = discover(suite)[name]
    test = harness.Test(bin_dir, directory)
    status = 0
    try:
        function(test)
    except harness.Skip as e:
        print(e)
        return 77
    except harness.Failure as e:
        frames = [f for f in traceback.extract_tb(e.__traceback__) if "test_" in f.filename]
        where = f" (line {frames[-1].lineno}: {frames[-1].line})" if frames else ""
        print(f"{e}{where}")
        status = 1
    except Exception:
        traceback.print_exc(file=sys.stdout)
        status = 1
    try:
        test.finish()
    except harness.Failure as e:
        print(e)
        status = 1
    return status


def tails(directory, lines=12):
    for file in sorted(os.listdir(directory)):
        path = os.path.join(directory, file)
        if file.endswith((".log", ".err")) and os.path.getsize(path):
            with open(path, "rb") as f:
                f.seek(max(0, os.path.getsize(path) - 6000))
                end = f.read().decode(errors="replace").splitlines()[-lines:]
            print(f"  -- {file}")
            for line in end:
                print("  " + line[:400])


def run_in_process(name, args, base, timeout):
    """Starts this program again for one test, and ends its process group after a time limit."""
    directory = os.path.join(base, name)
    os.mkdir(directory)
    begin = time.monotonic()
    process = subprocess.Popen(
        [sys.executable, os.path.abspath(__file__), "--one", name, "--bin", args.bin,
         "--suite", args.suite, "--dir", directory],
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, start_new_session=True)
    try:
        out, _ = process.communicate(timeout=timeout)
        status = process.returncode
    except subprocess.TimeoutExpired:
        os.killpg(process.pid, signal.SIGKILL)
        out, _ = process.communicate()
        out += f"no end after {timeout:.0f} s".encode()
        status = 1
    return name, status, out.decode(errors="replace").strip(), time.monotonic() - begin, directory


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--bin", default=os.path.join(ROOT, "build", "bin"),
                        help="where replogd and replog are (build/bin)")
    parser.add_argument("--suite", default="cluster", choices=["cluster", "packages", "releases"],
                        help="the directory in tests/ whose tests are run")
    parser.add_argument("-j", type=int, default=2, help="tests at a time")
    parser.add_argument("--smoke", action="store_true", help="a few tests only, for slow builds")
    parser.add_argument("--list", action="store_true", help="print the names")
    parser.add_argument("--keep", action="store_true", help="keep the directories of passed tests too")
    parser.add_argument("--timeout", type=float, default=240, help="seconds for one test")
    parser.add_argument("--one", help=argparse.SUPPRESS)
    parser.add_argument("--dir", help="where tests keep their data (a new directory)")
    parser.add_argument("patterns", nargs="*", metavar="PATTERN", help="as in basic.* or *leader*")
    args = parser.parse_args()
    args.bin = os.path.abspath(args.bin)
    if args.one:
        return run_one(args.suite, args.one, args.bin, args.dir)

    patterns = args.patterns + (SMOKE if args.smoke else [])
    names = [n for n in discover(args.suite)
             if not patterns or any(fnmatch.fnmatch(n, p) for p in patterns)]
    if args.list:
        print("\n".join(names))
        return 0
    for program in ("replogd", "replog"):
        if not os.access(os.path.join(args.bin, program), os.X_OK):
            print(f"run.py: no {program} in {args.bin}: build first", file=sys.stderr)
            return 2

    base = args.dir or tempfile.mkdtemp(prefix="replog-cluster-", dir="/var/tmp")
    os.makedirs(base, exist_ok=True)
    counts = {0: 0, 1: 0, 77: 0}
    with concurrent.futures.ThreadPoolExecutor(args.j) as pool:
        runs = [pool.submit(run_in_process, n, args, base, args.timeout * harness.SLOW)
                for n in names]
        for run in concurrent.futures.as_completed(runs):
            name, status, text, seconds, directory = run.result()
            status = status if status in counts else 1
            counts[status] += 1
            if status == 0:
                print(f"ok {args.suite} {name} ({seconds:.1f} s)")
                for line in text.splitlines():  # measurements of the test
                    print("    " + line[:200])
            elif status == 77:
                print(f"skipped {args.suite} {name}: {text}")
            else:
                print(f"FAILED {args.suite} {name} ({seconds:.1f} s)")
                print("  " + "\n  ".join(text.splitlines()[-30:]))
                tails(directory)
                print(f"  -- everything is in {directory}")
            sys.stdout.flush()
            if status != 1 and not args.keep:
                shutil.rmtree(directory, ignore_errors=True)
    if not counts[1] and not args.keep:
        shutil.rmtree(base, ignore_errors=True)
    print(f"{args.suite}: {counts[0]} passed, {counts[1]} failed, {counts[77]} skipped")
    return 1 if counts[1] else 0


if __name__ == "__main__":
    sys.exit(main())
