#!/usr/bin/env python3
"""Proves that the tests can fail: they must find every deliberate bug of mutants.txt. A bug with a
scenario must make that test fail. replog-sim must find each other bug within one common number of
seeds. The scenario, or the seed that found the bug, must pass without the bug.

usage: tests/sim/mutants.py [--build DIR] [--jobs N] [--shrink] [--save] [--list] [NAME...]
  --build DIR  where the programs with the bugs are built (mutant_build.py); default: build-mutants
  --shrink     also finds a smaller run for each seed, which must break the same rule
  --save       only writes the seeds that have found the bugs on this machine to finds.txt
  --list       only prints the names

Prints "ok mutant NAME ... by [RULE]" or "FAILED mutant NAME: why" for each. The last line counts
the bugs that ended the process instead of breaking a rule of the simulator or an assertion of a
scenario: by a failed CHECK, by the time limit of a seed, or in another way.

A search begins with the seed that has last found the bug. It leaves out the seeds whose run without
the bug never reaches the bug's edits: their run with the bug is the same.
"""
import argparse
import collections
import concurrent.futures
import hashlib
import os
import pathlib
import re
import shlex
import signal
import subprocess
import sys
import threading
import time

from mutant_build import HERE, ROOT, build, read_list

sys.path.append(str(ROOT / "tests/lib"))
from npm import CACHE  # noqa: E402

SAVED_FINDS = HERE / "finds.txt"
FINDS = CACHE / "finds.txt"  # of this machine; the last line about a bug counts
# A change of the traffic gives other runs to the same seeds. A bug that one run in 30 finds then
# escapes all of these with a chance below one in a million. A rarer bug needs a scenario.
SEEDS = 500
# All seeds from here on have Kafka's clients, with transactions (sim_features.h).
FIRST_TXN_SEED, TXN_PREFIXES = 6000, ("TXN_", "TUNNEL_")
SCENARIO_CPU_SECONDS = 60  # far more than any takes
SEED_SECONDS = 1200  # real time for one seed or scenario, also with the lowest priority
SHRINK_SECONDS = 300
CRASHES = CHECKED, ENDED, ALARM = "[crash: CHECK]", "[crash: other end]", "[crash: alarm]"


def run(command, seconds, **environment):
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          errors="replace", timeout=seconds, env={**os.environ, **environment})


def first_seed(mutant):
    return FIRST_TXN_SEED if mutant.startswith(TXN_PREFIXES) else 1


def manner(what, out):
    """How a seed failed: (the rule in its brackets or the kind of crash, the sentence)."""
    ended = re.search(r"the process ended with (signal|status) (\d+)", what)
    if not ended:
        rule = re.match(r"\[[^]]+\]", what)
        return (rule.group() if rule else "[no name]"), what
    check = re.search(r"^.*broken invariant.*$", out, re.M)  # a CHECK says so on stderr
    if check:
        return CHECKED, check.group().split("/")[-1]
    alarm = ended.group(1) == "signal" and int(ended.group(2)) == signal.SIGALRM
    return (ALARM if alarm else ENDED), what


def play(directory, mutant, scenario):
    """Runs a scenario without and with the bug. Returns the same as Simulator.hunt, with
    "scenario" for the seed."""
    command = ["prlimit", f"--cpu={SCENARIO_CPU_SECONDS}:", directory / scenario.program]
    try:
        sound, broken = (run(command, SEED_SECONDS, REPLOG_MUTANT=bug,
                             REPLOG_SCENARIO=scenario.test, CMOCKA_MESSAGE_OUTPUT="stdout")
                         for bug in ("", mutant))
    except subprocess.TimeoutExpired:
        return None, "", f"{scenario.test} takes more than {SEED_SECONDS} s"
    if sound.returncode != 0 or re.findall(r"OK \] (\w+)", sound.stdout) != [scenario.test]:
        return None, "", f"{scenario.test} does not pass without the bug: {sound.stdout[-300:]}"
    if broken.returncode == -signal.SIGXCPU:
        return None, "", f"{scenario.test} computes for more than {SCENARIO_CPU_SECONDS} s"
    if broken.returncode == 0:
        return None, "", f"{scenario.test} passes with the bug"
    rule = re.search(r"^seed \d+: (\[.*)", broken.stdout, re.M)  # from replica_world.c
    if rule:
        return "scenario", *manner(rule.group(1), broken.stdout)
    place = re.search(r"(\w+\.[ch]:\d+): error: Failure", broken.stdout)
    if place:
        return "scenario", "[assertion]", f"{place.group(1)} in {scenario.test}"
    kind = "signal" if broken.returncode < 0 else "status"
    return "scenario", *manner(f"the process ended with {kind} {abs(broken.returncode)}",
                               broken.stdout)


def last_finds() -> dict[str, int]:
    text = "".join(path.read_text() for path in (SAVED_FINDS, FINDS) if path.exists())
    return {name: int(seed) for name, seed in re.findall(r"(?m)^(\w+) (\d+)$", text)}


class Simulator:
    def __init__(self, program):
        self.program, self.finds = str(program), last_finds()
        # The output of runs without a bug, which later searches with the same program reuse.
        self.sound_runs = program.parents[1] / "sound" / hashlib.sha256(
            program.read_bytes()).hexdigest()[:16]
        self.sound_runs.mkdir(parents=True, exist_ok=True)
        self.locks = collections.defaultdict(threading.Lock)

    def run(self, *options, seconds, mutant=""):
        return run([self.program, *options], seconds, REPLOG_MUTANT=mutant)

    def reached_by(self, seed: int) -> list[str] | None:
        """Returns the bugs whose edits the seed reaches, or None if it fails without a bug."""
        path = self.sound_runs / str(seed)
        with self.locks[seed]:
            if not path.exists():
                done = run([self.program, "--seed", str(seed)], SEED_SECONDS, REPLOG_MUTANT="",
                           REPLOG_REACHED="1")
                if done.returncode != 0:
                    return None
                path.with_suffix(".new").write_text(done.stdout)
                path.with_suffix(".new").replace(path)
        return re.findall(r"(?m)^reached (\w+)$", path.read_text())

    def hunt(self, mutant):
        """(the seed or None, by which rule or crash, the sentence or why it does not count)"""
        first = first_seed(mutant)
        for seed in dict.fromkeys([self.finds.get(mutant, first), *range(first, first + SEEDS)]):
            try:
                if (reached := self.reached_by(seed)) is None:
                    return None, "", f"seed {seed} fails without a bug"
                if mutant not in reached:
                    continue
                out = self.run("--seeds", f"{seed}..{seed}", seconds=SEED_SECONDS,
                               mutant=mutant).stdout
            except subprocess.TimeoutExpired:
                return None, "", f"seed {seed} takes more than {SEED_SECONDS} s"
            if failure := re.search(r"^FAILED seed \d+ ?(?:at [\d.]+ s)?: (.*)", out, re.M):
                with open(FINDS, "a") as finds:
                    finds.write(f"{mutant} {seed}\n")
                return seed, *manner(failure.group(1), out)
            if "1 seeds passed" not in out:
                return None, "", out[-300:]
        return None, "", f"not found by {SEEDS} seeds"

    def shrink(self, mutant, seed, rule):
        """The smaller run in a sentence; raises ValueError when it is none."""
        out = self.run("--seed", str(seed), "--shrink", seconds=SHRINK_SECONDS,
                       mutant=mutant).stdout
        figures = re.search(r"^(\d+) of (\d+) faults and (\d+) of (\d+) ms remain", out, re.M)
        command = re.search(r"^\S.* (--seed \d.*) --trace$", out, re.M)
        if not figures or not command:
            raise ValueError("--shrink says " + out[-300:])
        faults, all_faults, ms, all_ms = map(int, figures.groups())
        if faults >= all_faults or ms >= all_ms:
            raise ValueError("--shrink made nothing smaller: " + figures.group(0))
        again = self.run(*shlex.split(command.group(1)), seconds=SEED_SECONDS,
                         mutant=mutant).stdout
        failure = re.search(r"^FAILED seed \d+ at [\d.]+ s: (.*)", again, re.M)
        # A single seed runs in the main process, which a CHECK ends without that line.
        has_crashed = rule == CHECKED and "broken invariant" in again
        if not has_crashed and (not failure or manner(failure.group(1), again)[0] != rule):
            raise ValueError(f"{command.group(1)} does not fail by {rule}: {again[-300:]}")
        return figures.group(0)


def main():
    parser = argparse.ArgumentParser(usage=__doc__.split("usage: ")[1])
    parser.add_argument("--build", type=pathlib.Path, default=ROOT / "build-mutants")
    parser.add_argument("--jobs", type=int, default=2)
    for flag in ("--shrink", "--save", "--list"):
        parser.add_argument(flag, action="store_true")
    parser.add_argument("names", nargs="*")
    args = parser.parse_args()

    scenarios = read_list()[0]
    unknown = set(args.names) - set(scenarios)
    if unknown:
        parser.error(f"not in mutants.txt: {' '.join(sorted(unknown))}")
    names = args.names or list(scenarios)
    if args.list:
        print(*names, sep="\n")
        return 0
    if args.save:
        SAVED_FINDS.write_text(
            "# The seed that has last found each bug of mutants.txt. `mutants.py --save` writes it.\n"
            + "".join(f"{name} {seed}\n" for name, seed in sorted(last_finds().items())
                      if name in scenarios and not scenarios[name]))
        return 0
    CACHE.mkdir(parents=True, exist_ok=True)
    programs = {scenarios[name].program if scenarios[name] else "replog-sim" for name in names}
    binaries = build(args.build, sorted(programs), args.jobs)
    simulator = Simulator(binaries / "replog-sim") if "replog-sim" in programs else None

    def find(name: str) -> str | None:
        """Prints the result, and returns the rule that has found the bug."""
        began, scenario = time.monotonic(), scenarios[name]
        seed, rule, what = (play(binaries.parent / "tests", name, scenario) if scenario
                            else simulator.hunt(name))
        how = scenario.test if scenario else f"seed {seed}"
        if seed is not None and args.shrink and not scenario:
            try:
                how += ", " + simulator.shrink(name, seed, rule)
            except (ValueError, subprocess.TimeoutExpired) as error:
                seed, what = None, str(error)
        if seed is None:
            print(f"FAILED mutant {name}: {what}\n", end="", flush=True)
            return None
        print(f"ok mutant {name} ({time.monotonic() - began:.1f} s) in {how} by {rule}\n", end="",
              flush=True)
        return rule

    with concurrent.futures.ThreadPoolExecutor(args.jobs) as pool:
        rules = list(filter(None, pool.map(find, names)))
    n_found = len(rules)
    crashes = [rule for rule in rules if rule in CRASHES]
    kinds = ", ".join(f"{crashes.count(kind)} {kind}" for kind in CRASHES)
    print(f"\n{n_found} of {len(names)} found, {n_found - len(crashes)} by a rule or an assertion, "
          f"{len(crashes)} by a crash ({kinds})")
    return int(n_found < len(names))


if __name__ == "__main__":
    sys.exit(main())
