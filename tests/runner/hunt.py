"""Searches for new bugs. Each search takes turns of some seconds, until the time is over."""

import itertools
import random
import time

import parts
from results import FAILED, having
from steps import Steps

SHARES = {"seeds": 8, "cluster": 5, "torture": 4, "fuzz": 3, "crossings": 2}  # of the time
TESTS_IN_A_TURN = {"seeds": 60, "cluster": 18, "torture": 2, "fuzz": 2, "crossings": 3}
FUZZ_S = 10


def tests_of(steps):
    """Builds the programs of a search, and returns an endless supply of its tests, or None."""
    if not parts.build(steps, "fuzz" if steps.part == "fuzz" else "release"):
        return None
    if steps.part == "seeds":
        return itertools.count(random.getrandbits(32))
    if steps.tests or steps.part == "fuzz":
        names = steps.tests or parts.FUZZERS
    elif not (names := parts.collect(steps, steps.part)):
        return None
    return itertools.cycle(random.sample(names, len(names)))


def take_turn(part, supply, logs):
    tests = sorted(set(itertools.islice(supply, TESTS_IN_A_TURN[part])))
    if part == "seeds":
        tests = [f"{tests[0]}..{tests[-1]}"]
    steps = Steps(part, logs, tests, random.randrange(2, 1 << 31))
    if part == "fuzz":
        parts.fuzz(steps, FUZZ_S)
    else:
        parts.PARTS[part].run(steps)
    return steps.results


def hunt(minutes, selected, logs, results):
    """Adds to `results`. `selected` has the tests of each search. Builds do not count as time."""
    supplies = {}
    for part, tests in selected.items():
        steps = Steps(part, logs, tests)
        if supply := tests_of(steps):
            supplies[part] = supply
        results += having(FAILED, steps.results)
    used_s = dict.fromkeys(supplies, 0)
    while supplies and sum(used_s.values()) < minutes * 60:
        part = min(used_s, key=lambda name: used_s[name] / SHARES[name])
        print(f"\n== {part} ({sum(used_s.values()):.0f} of {minutes * 60:.0f} s)", flush=True)
        began = time.monotonic()
        results += take_turn(part, supplies[part], logs)
        used_s[part] += time.monotonic() - began
    print()
    for part, seconds in used_s.items():
        print(f"{part}: {sum(result.part == part for result in results)} in {seconds:.0f} s")
