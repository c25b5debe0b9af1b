"""Runs parts in their order, repeats failed tests, and remembers the failures for --failed."""

import contextlib
import json
import math
import pathlib
import re
import threading
import time
from collections.abc import Callable, Iterable

import parts
from history import History
from results import FAILED, FLAKY, OK, SKIPPED, Result, having
from steps import OutOfTime, Steps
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
        self.may_repeat, self.max_flaky, self.repetitions = may_repeat, MAX_FLAKY, 0
        self.began, self.deadline = time.monotonic(), math.inf
        self.background = None  # a repetition waits for this thread
        self.history = History()
        self.failures_lock = threading.Lock()

    def heading(self, text):
        print(f"\n== {text} ({time.monotonic() - self.began:.0f} s)\n", end="", flush=True)

    def steps(self, part: str, tests: Iterable[str], in_background: bool = False) -> Steps:
        steps = Steps(part, self.logs, tests, self.seed, in_background)
        steps.deadline, steps.on_result = self.deadline, self.record
        return steps

    def record(self, result: Result) -> None:
        if result.test and self.seed is None:
            self.history.record(result)

    @staticmethod
    def start(function: Callable, *arguments: object) -> threading.Thread:
        """Runs a function in a thread, which does not outlast the run."""
        def run() -> None:
            with contextlib.suppress(OutOfTime):
                function(*arguments)

        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        return thread

    def repeat(self, result):
        self.heading(f"{result.name} again, alone")
        if self.background:
            self.background.join()
        self.repetitions += 1
        steps = self.steps(result.part, filter(None, [result.test]))
        steps.on_result = lambda _: None
        again = parts.PARTS[result.part].run(steps)
        if {second.status for second in again} == {OK}:
            result.status, result.seconds, result.cpu_s = FLAKY, again[-1].seconds, again[-1].cpu_s
            self.record(result)
        for second in having(FAILED, again):
            if second.rule != OTHER:
                result.text, result.details = second.text, second.details

    def judge(self, steps):
        with contextlib.suppress(OutOfTime):
            for result in having(FAILED, steps.results):
                # After one more repetition the run has failed, whatever their results were.
                if result.rule == OTHER and self.may_repeat and self.repetitions <= self.max_flaky:
                    self.repeat(result)
        if self.has_strict_skips:
            refuse_unexpected_skips(steps.results)
        with self.failures_lock:
            remember(steps.part, steps.tests, [r.test for r in having(FAILED, steps.results)])

    def limit_flaky(self, results: list[Result]) -> None:
        if len(flaky := having(FLAKY, results)) > self.max_flaky:
            for result in flaky:
                result.status = FAILED
                result.text = f"FLAKY, and more than {self.max_flaky} tests are: {result.text}"
                remember(result.part, [result.test], [result.test])
                self.record(result)

    def work_ahead(self, plan):
        """Runs the parts in the background, and builds all presets but the first one. The part
        that needs a build reports its failure. Linters come first: most use only one processor."""
        for steps in plan:
            if steps.in_background and steps.part in parts.LINT:
                parts.PARTS[steps.part].run(steps)
        presets = dict.fromkeys(filter(None, (parts.PARTS[steps.part].preset for steps in plan)))
        for preset in list(presets)[1:]:
            builds = Steps("builds", self.logs, in_background=True)
            builds.held_lines = []
            parts.build(builds, preset)
        for steps in plan:
            if steps.in_background and steps.part not in parts.LINT:
                parts.PARTS[steps.part].run(steps)

    def run(self, selected, results):
        """Adds to `results`. `selected` has the tests of each part."""
        is_mixed = not set(selected) <= set(parts.BACKGROUND)
        plan = [self.steps(part, tests, is_mixed and part in parts.BACKGROUND)
                for part, tests in selected.items()]
        for steps in plan:
            steps.held_lines = [] if steps.in_background else None
            # A part that does not reach its end has failed.
            remember(steps.part, steps.tests, steps.tests or [""])
        self.background = self.start(self.work_ahead, plan)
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
        self.limit_flaky(results)
