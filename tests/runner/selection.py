"""Derives tests/slow.txt from the recorded times: the tests that do not fit into CI.

Each suite has a budget. It first takes the cheapest test of each file, so that each feature has
one, and then the cheapest of the rest. A test of the clients' conformance counts in one language;
the others come last. A test without a recorded pass stays where it is.
"""

import dataclasses
import math
import re
import zlib

import parts
from history import History
from results import OK, Result, grouped
from slow_tests import SLOW, slow_seconds
from steps import Steps

# The sums of the tests' seconds, and of their processor time. Three or four tests run at once.
BUDGETS = {"cluster": (1200, 420), "crossings": (80, 42), "releases": (370, 210)}
# In CI, even if they do not fit.
REQUIRED = re.compile(r"manual\.the_reference_of_commands_is_current|old_data\..*"
                      r"|rolling\.level_3_.*0_8|command_line\.scripts_get_the_same_results")
LANGUAGE = re.compile(r"_in_(c|python|aio|node)$")
HEADER = """\
# The tests that tests/run.sh leaves to --long because of their time, with their seconds.
# `tests/run.sh --select` derives this file from the recorded results. Do not edit it.
"""


@dataclasses.dataclass
class Timed:
    name: str
    seconds: float
    cpu_s: float


def choose(tests: list[Timed], most_s: float, most_cpu_s: float) -> set[str]:
    """Returns the names of the tests that fit."""
    by_cost = sorted(tests, key=lambda t: (t.seconds / most_s + t.cpu_s / most_cpu_s, t.name))
    repeats = set()
    for stem, same in grouped(tests, lambda test: LANGUAGE.sub("", test.name)):
        names = sorted(test.name for test in same)
        names.pop(zlib.crc32(stem.encode()) % len(names))  # each language gets its share
        repeats.update(names)
    originals = [test for test in by_cost if test.name not in repeats]
    firsts = {same[0].name for _, same in grouped(originals, lambda t: t.name.partition(".")[0])
              if same[0].seconds <= most_s / 100}
    chosen = {test.name for test in tests if REQUIRED.fullmatch(test.name)}
    for test in sorted(by_cost, key=lambda test: (test.name not in firsts, test.name in repeats)):
        if test.seconds <= most_s and test.cpu_s <= most_cpu_s:
            most_s, most_cpu_s = most_s - test.seconds, most_cpu_s - test.cpu_s
            chosen.add(test.name)
    return chosen


def select(logs: str, results: list[Result]) -> None:
    """Rewrites the file, unless the tests cannot be listed. Adds such failures to `results`."""
    history, lines = History(), []
    for suite, (most_s, most_cpu_s) in BUDGETS.items():
        steps = Steps(suite, logs)
        names = parts.collect(steps, suite, "-m", "not never_short")
        if steps.results:
            results += steps.results
            return
        slow = {name: slow_seconds()[key] for name in names
                if (key := f"{suite}:{name}") in slow_seconds()}
        timed = [Timed(name, entry.seconds, entry.cpu_s) for name in names
                 if (entry := history.entry(suite, name)).status == OK]
        chosen = choose(timed, most_s, most_cpu_s)
        slow |= {test.name: math.ceil(test.seconds) for test in timed}
        lines += [f"{slow[name]:4} {suite}:{name}\n" for name in sorted(slow.keys() - chosen)]
        print(f"{suite}: {len(chosen)} tests fit, {len(slow.keys() - chosen)} do not; "
              f"{len(names) - len(timed)} without a recorded pass stay where they are")
    SLOW.write_text(HEADER + "".join(lines))
