"""Runs parts in their order, repeats failed tests, and remembers the failures for --failed."""

import json
import pathlib
import re
import threading
import time

import parts
from results import FAILED, FLAKY, OK, SKIPPED, Result, having
from steps import Steps
from verdict import OTHER

MAX_FLAKY = 2
FAILURES = pathlib.Path("build/failed-tests.json")
EXPECTED_SKIPS = pathlib.Path(".ci/expected_skips.txt")


def last_failures():
    """Returns the failed tests of each part. An empty name stands for the whole part."""
    return json.loads(FAILURES.read_text()) if FAILURES.exists() else {}


def remember(part, tests, failed):
    """Replaces the failures among `tests`, or all of the part if there are no tests."""
    failures = last_failures()
    earlier = set(failures.pop(part, [])) - set(tests)
    if now := set(failed) | (earlier if tests else set()):
        failures[part] = sorted(now)
    FAILURES.parent.mkdir(exist_ok=True)
    new = FAILURES.with_suffix(".new")
    new.write_text(json.dumps(failures))
    new.replace(FAILURES)


def refuse_unexpected_skips(results):
    patterns = re.findall(r"(?m)^[^#\n].*", EXPECTED_SKIPS.read_text())
    for result in having(SKIPPED, results):
        if not any(re.search(pattern, f"{result.name}: {result.text}") for pattern in patterns):
            result.status = FAILED
            result.text = f"skipped, and {EXPECTED_SKIPS} does not list that: {result.text}"
            result.details = [f"replay: tests/run.sh --ci {result.name}"]


class Schedule:
    def __init__(self, logs, seed, may_repeat, has_strict_skips):
        self.logs, self.seed, self.has_strict_skips = logs, seed, has_strict_skips
        # After that many repetitions the run has failed, whatever their results were.
        self.repetitions_left = MAX_FLAKY + 1 if may_repeat else 0
        self.began = time.monotonic()
        self.background = None

    def heading(self, text):
        print(f"\n== {text} ({time.monotonic() - self.began:.0f} s)", flush=True)

    def repeat(self, result):
        self.heading(f"{result.name} again, alone")
        self.background.join()
        self.repetitions_left -= 1
        steps = Steps(result.part, self.logs, filter(None, [result.test]), self.seed)
        again = parts.PARTS[result.part].run(steps)
        if {second.status for second in again} == {OK}:
            result.status = FLAKY
        for second in having(FAILED, again):
            if second.rule != OTHER:
                result.text, result.details = second.text, second.details

    def judge(self, steps):
        for result in having(FAILED, steps.results):
            if result.rule == OTHER and self.repetitions_left:
                self.repeat(result)
        if self.has_strict_skips:
            refuse_unexpected_skips(steps.results)
        remember(steps.part, steps.tests, [r.test for r in having(FAILED, steps.results)])

    def work_ahead(self, plan):
        """Runs the parts in the background, and builds all presets but the first one. The part
        that needs a build reports its failure. Linters come first: most use only one processor."""
        for steps in plan:
            if steps.in_background and steps.part in parts.LINT:
                parts.PARTS[steps.part].run(steps)
        presets = dict.fromkeys(filter(None, (parts.PARTS[steps.part].preset for steps in plan)))
        for preset in list(presets)[1:]:
            parts.build(Steps("builds", self.logs, in_background=True), preset)
        for steps in plan:
            if steps.in_background and steps.part not in parts.LINT:
                parts.PARTS[steps.part].run(steps)

    def run(self, selected, results):
        """Adds to `results`. `selected` has the tests of each part."""
        is_mixed = not set(selected) <= set(parts.BACKGROUND)
        plan = [Steps(part, self.logs, tests, self.seed, is_mixed and part in parts.BACKGROUND)
                for part, tests in selected.items()]
        for steps in plan:  # a part that does not reach its end has failed
            remember(steps.part, steps.tests, steps.tests or [""])
        self.background = threading.Thread(target=self.work_ahead, args=[plan], daemon=True)
        self.background.start()
        for steps in plan:
            self.heading(f"{steps.part}: {parts.PARTS[steps.part].about}")
            if steps.in_background:
                self.background.join()
                print(*steps.held_lines, sep="\n", flush=True)
            else:
                parts.PARTS[steps.part].run(steps)
            if not steps.results:
                steps.results.append(Result(FAILED, steps.part, text="it has no results"))
            results += steps.results
            self.judge(steps)
        if len(flaky := having(FLAKY, results)) > MAX_FLAKY:
            for result in flaky:
                result.status = FAILED
                result.text = f"FLAKY, and more than {MAX_FLAKY} tests are: {result.text}"
                remember(result.part, [result.test], [result.test])
