#!/usr/bin/env python3
"""Proves that the tests can fail: they must find every deliberate bug of mutants.txt. A bug with a
scenario must make that test fail. replog-sim must find each other bug within one common number of
seeds. The scenario, or the seed that found the bug, must pass without the bug.

usage: tests/sim/mutants.py [--build DIR] [--jobs N] [--shrink] [NAME...]
  --build DIR  where the programs with the bugs are built (mutant_build.py); default: build-mutants
  --shrink     also finds a smaller run for each seed, which must break the same rule

Prints "ok mutant NAME ... by [RULE]" or "FAILED mutant NAME: why" for each, and a table. The table
counts the bugs that ended the process instead of breaking a rule of the simulator or an assertion
of a scenario: by a failed CHECK, by the time limit of a seed, or in another way.
"""
import argparse
import concurrent.futures
import os
import pathlib
import re
import shlex
import signal
import subprocess
import sys
import threading

from mutant_build import ROOT, build, read_list

# A change of the traffic gives other runs to the same seeds. A bug that one run in 30 finds then
# escapes all of these with a chance below one in a million. A rarer bug needs a scenario.
SEEDS = 500
# All seeds from here on have Kafka's clients, with transactions (sim_shape.c). Few earlier ones do.
FIRST_TXN_SEED, TXN_PREFIXES = 6000, ("TXN_", "TUNNEL_")
SCENARIO_CPU_SECONDS = 60  # far more than any takes
SEED_SECONDS = 1200  # real time for one seed or scenario, also with the lowest priority
HUNT_SECONDS = 30000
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


class Simulator:
    def __init__(self, program):
        self.program = str(program)
        self.sound = {}  # seed -> it passes without a bug
        self.lock = threading.Lock()

    def run(self, *options, seconds, mutant=""):
        return run([self.program, *options], seconds, REPLOG_MUTANT=mutant)

    def is_sound(self, seed):
        with self.lock:
            known = self.sound.get(seed)
        if known is None:
            known = self.run("--seed", str(seed), seconds=SEED_SECONDS).returncode == 0
            with self.lock:
                self.sound[seed] = known
        return known

    def hunt(self, mutant):
        """(seeds that were needed or None, by which rule or crash, the sentence or why it does not
        count)"""
        first = first_seed(mutant)
        try:
            out = self.run("--seeds", f"{first}..{first + SEEDS - 1}", "--max-failures", "1",
                           seconds=HUNT_SECONDS, mutant=mutant).stdout
        except subprocess.TimeoutExpired:
            return None, "", f"{SEEDS} seeds take more than {HUNT_SECONDS} s"
        failure = re.search(r"^FAILED seed (\d+) ?(?:at [\d.]+ s)?: (.*)", out, re.M)
        if not failure:
            return None, "", f"not found by {SEEDS} seeds" if " seeds passed" in out else out[-300:]
        seed = int(failure.group(1))
        if not self.is_sound(seed):
            return None, "", f"seed {seed} fails without the bug as well"
        return seed - first + 1, *manner(failure.group(2), out)

    def shrink(self, mutant, seeds, rule):
        """The smaller run in a sentence; raises ValueError when it is none."""
        seed = first_seed(mutant) + seeds - 1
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
    parser.add_argument("--shrink", action="store_true")
    parser.add_argument("names", nargs="*")
    args = parser.parse_args()

    scenarios = read_list()[0]
    unknown = set(args.names) - set(scenarios)
    if unknown:
        parser.error(f"not in mutants.txt: {' '.join(sorted(unknown))}")
    names = args.names or list(scenarios)
    programs = {scenarios[name].program if scenarios[name] else "replog-sim" for name in names}
    binaries = build(args.build, sorted(programs), args.jobs)
    simulator = Simulator(binaries / "replog-sim")
    failed = 0

    def find(name):
        if scenarios[name]:
            return play(binaries.parent / "tests", name, scenarios[name])
        return simulator.hunt(name)

    rows = []
    with concurrent.futures.ThreadPoolExecutor(args.jobs) as pool:
        for name, (seeds, rule, what) in zip(names, pool.map(find, names)):
            rows.append((name, seeds, rule, what))
            if seeds is None:
                failed += 1
                print(f"FAILED mutant {name}: {what}", flush=True)
            else:
                how = scenarios[name].test if scenarios[name] else f"{seeds} of {SEEDS} seeds"
                print(f"ok mutant {name} ({how}) by {rule}", flush=True)
            if seeds is None or scenarios[name] or not args.shrink:
                continue
            try:
                print(f"ok shrink {name}: {simulator.shrink(name, seeds, rule)}", flush=True)
            except (ValueError, subprocess.TimeoutExpired) as error:
                failed += 1
                print(f"FAILED shrink {name}: {error}", flush=True)

    print(f"\n{'deliberate bug':31} {'seeds':>8}  found by")
    for name, seeds, rule, what in rows:
        text = what if what.startswith(rule) else f"{rule} {what}"
        print(f"{name:31} {seeds or '-':>8}  {text[:100]}")
    n_found = sum(seeds is not None for _, seeds, _, _ in rows)
    crashes = [rule for _, _, rule, _ in rows if rule in CRASHES]
    kinds = ", ".join(f"{crashes.count(kind)} {kind}" for kind in CRASHES)
    print(f"\n{n_found} of {len(names)} found, {n_found - len(crashes)} by a rule or an assertion, "
          f"{len(crashes)} by a crash ({kinds})")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
