"""Runs the tests of --long in the order of their need, until each has run or the time is over.

Failed tests come first, then those whose last run is oldest. Two lanes take turns from queues of
their own: one for tests with real processes, which mostly wait, and one for the parts that only
compute, at the lowest priority. A turn has tests of one part.
"""

import concurrent.futures
import dataclasses
import math
import time
import traceback

import parts
from history import Entry, has_passed_since, key_of
from results import FAILED, OK, SKIPPED, Result, grouped, having
from schedule import MAX_FLAKY, Schedule
from slow_tests import slow_seconds
from steps import OutOfTime, Steps

TESTS_FOR_ONE_FLAKY = 300  # about the share that CI accepts


@dataclasses.dataclass
class Due:
    part: str
    test: str  # empty: the part is one test
    entry: Entry

    @property
    def seconds(self) -> float:
        return (self.entry.seconds or slow_seconds().get(key_of(self.part, self.test))
                or parts.PARTS[self.part].guessed_s)


def next_turn(queue: list[Due], left_s: float) -> list[Due]:
    """Returns the first test that fits, and the others of its part that are due in that time."""
    due: list[Due] = []
    planned_s = 0.0
    for test in queue:
        if test.seconds <= left_s and planned_s < left_s:
            due.append(test)
            planned_s += test.seconds / parts.PARTS[test.part].workers
    return [test for test in due if test.part == due[0].part]


class Budget(Schedule):
    def __init__(self, logs: str, seed: int | None, minutes: float | None, since: str | None):
        """With `since`, which is a commit, only tests run that have not passed since then."""
        super().__init__(logs, seed, may_repeat=True, has_strict_skips=False)
        if minutes is not None:
            self.deadline = self.began + minutes * 60
        self.minutes, self.since = minutes, since
        self.tests: list[Due] = []
        self.overruns: set[str] = set()  # parts

    def take_turn(self, turn: list[Due], results: list[Result]) -> None:
        part, began = turn[0].part, time.monotonic()
        self.heading(f"{part}: {len(turn)} tests" if turn[0].test else part)
        steps = self.steps(part, [due.test for due in turn if due.test], part in parts.BACKGROUND)
        try:
            parts.PARTS[part].run(steps)
            self.record_rest(turn, steps, time.monotonic() - began)
        except OutOfTime:
            steps.tests = [result.test for result in steps.results if result.test]
            if not steps.tests:
                self.note_overrun(turn, began)
                return
        finally:
            results += steps.results
        self.judge(steps)

    def note_overrun(self, turn: list[Due], began: float) -> None:
        """A turn that has had most of the time, and got no result, must not take the next run, too.
        Its tests go to the end of the queue, also failed ones."""
        if self.minutes and time.monotonic() - began > self.minutes * 60 / 2:
            self.overruns.add(turn[0].part)
            for due in turn:
                status = "" if due.entry.status == FAILED else due.entry.status
                self.history.write(due.part, due.test,
                                   dataclasses.replace(due.entry, status=status, at=time.time()))

    def record_rest(self, turn: list[Due], steps: Steps, seconds: float) -> None:
        """Tests without a result of their own get that of the part, such as a failed build."""
        named = {result.test for result in steps.results if result.test}
        whole = [result for result in steps.results if not result.test]
        if {due.test for due in turn} <= named and having(FAILED, whole):
            named = set()  # the suite has failed after its tests, so none of them counts
        for due in turn:
            if due.test in named or self.seed is not None:
                continue
            status = next((status for status in (FAILED, SKIPPED) if having(status, whole)), OK)
            if status == OK and (due.test or not whole):
                status = FAILED
                steps.results.append(Result(FAILED, due.part, due.test, "it has no result"))
            self.history.record(Result(status, due.part, due.test, seconds=seconds))

    def run_lane(self, queue: list[Due], results: list[Result]) -> None:
        while turn := next_turn(queue, self.deadline - time.monotonic()):
            try:
                self.take_turn(turn, results)
            except Exception:  # it would only end the thread of this lane
                results.append(Result(FAILED, turn[0].part,
                                      details=traceback.format_exc().splitlines()))
            taken = {(due.part, due.test) for due in turn}
            queue = [due for due in queue if (due.part, due.test) not in taken]

    def list_tests(self, selected: dict[str, list[str]], results: list[Result]) -> None:
        def names_of(part: str) -> list[str]:
            steps = Steps(part, self.logs)
            names = selected[part] or parts.PARTS[part].names(steps)
            results.extend(steps.results)
            return names

        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            for part, names in zip(selected, pool.map(names_of, selected)):
                self.tests += [Due(part, name, self.history.entry(part, name)) for name in names]

    def run(self, selected: dict[str, list[str]], results: list[Result]) -> None:
        self.list_tests(selected, results)
        queue = sorted((due for due in self.tests
                        if not (self.since and has_passed_since(due.entry, self.since))),
                       key=lambda due: (due.entry.status != FAILED, due.entry.at))
        self.max_flaky = max(MAX_FLAKY, len(queue) // TESTS_FOR_ONE_FLAKY)
        lanes = dict(grouped(queue, lambda due: due.part in parts.BACKGROUND))
        background = self.start(self.run_lane, lanes.get(True, []), results)
        self.run_lane(lanes.get(False, []), results)
        background.join()
        self.max_flaky = max(MAX_FLAKY, len(results) // TESTS_FOR_ONE_FLAKY)
        self.limit_flaky(results)

    def outlook(self) -> list[str]:
        """Returns lines with the tests that are left, and the time that they need."""
        commit = self.since or self.history.revision
        tests = [Due(due.part, due.test, self.history.entry(due.part, due.test))
                 for due in self.tests]
        left = [due for due in tests if not has_passed_since(due.entry, commit)]
        lines = [f"{len(left)} of {len(tests)} tests have not passed"
                 + (f" since {commit[:8]}" if commit else "")]
        for part, same in grouped(left, lambda due: due.part):
            minutes = math.ceil(sum(due.seconds for due in same) / parts.PARTS[part].workers / 60)
            notes = [f"{n} {status.lower()}" for status in (FAILED, SKIPPED)
                     if (n := sum(due.entry.status == status for due in same))]
            longest = math.ceil(max(due.seconds for due in same) / 60)
            if self.minutes and longest >= self.minutes:
                notes.append(f"one needs --minutes {longest + 1} or more")
            elif part in self.overruns:
                notes.append("this run was too short for its first result")
            lines.append(", ".join([f"    {part}: {len(same)} in about {minutes} min", *notes]))
        return lines
