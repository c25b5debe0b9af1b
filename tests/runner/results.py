"""Reads the results of tests from the output of suites, and writes the summary of a run.

A suite prints "ok KIND TEST", "skipped KIND TEST: why" or "FAILED KIND TEST[: cause]". Lines after
a failure are its details. "replay: COMMAND" and "everything is in DIRECTORY" have a meaning there.
The name of a test may be followed by "(1.5 s)", or by "(1.5 s, processor 0.4 s)".
"""

import collections
import dataclasses
import re
import shlex

OK, SKIPPED, FAILED, FLAKY = "ok", "skipped", "FAILED", "FLAKY"
SUMMARY_LINES = 36  # with the closing lines, the summary has at most 40
CAUSE_CHARS = 400
RESULT = re.compile(r"(ok|skipped|FAILED) [^\s:]+(?: ([^\s:,]+))?.*?(?:: (.*))?$")
TIMES = re.compile(r" \(([\d.]+) s(?:, processor ([\d.]+) s)?\)")
ERROR = re.compile(r"error:|ERROR|FAILED|SUMMARY|Error\b|broken invariant|undefined reference")


@dataclasses.dataclass
class Result:
    status: str
    part: str
    test: str = ""  # empty: the part as a whole
    text: str = ""
    details: list = dataclasses.field(default_factory=list)
    seed: int | None = None  # None: the fixed one
    seconds: float = 0
    cpu_s: float = 0

    @property
    def name(self):
        return f"{self.part}:{self.test}" if self.test else self.part

    def detail(self, label):
        lines = (line.strip() for line in self.details)
        return next((line.removeprefix(label) for line in lines if line.startswith(label)), "")

    @property
    def cause(self):
        lines = [line for line in self.details if line.strip()]
        telling = [line for line in lines if ERROR.search(line)][:3] or lines[-3:]
        return " ".join((self.text or " | ".join(telling) or "no output").split())[:CAUSE_CHARS]

    @property
    def rule(self):
        found = re.match(r"\[[^]]+\]", self.text)
        return found[0] if found else "[no rule]"

    @property
    def command(self):
        seed = [] if self.seed is None else ["--seed", str(self.seed)]
        return self.detail("replay: ") or shlex.join(["tests/run.sh", *seed, self.name])


def parse(part: str, line: str) -> Result | None:
    if not (found := RESULT.match(line)):
        return None
    result = Result(found[1], part, found[2] or "", found[3] or "")
    if times := TIMES.search(line):
        result.seconds, result.cpu_s = float(times[1]), float(times[2] or 0)
    return result


def having(status, results):
    return [result for result in results if result.status == status]


def grouped(results, key):
    groups = collections.defaultdict(list)
    for result in results:
        groups[key(result)].append(result)
    return groups.items()


def described(result):
    evidence = result.detail("everything is in ")
    return [f"{result.status} {result.name}: {result.cause}",
            f"    again: {result.command}" + (f"  # evidence: {evidence}" if evidence else "")]


def skips(results: list[Result]) -> list[str]:
    """Returns lines with the skipped tests, and what they lack."""
    return [f"skipped {same[0].name}{f' and {len(same) - 1} more' * (len(same) > 1)}: {why}"
            for (_, why), same in grouped(having(SKIPPED, results), lambda r: (r.part, r.text))]


def summary(results):
    """Returns lines with each failure, its cause and its command. Many failures share lines."""
    lines = [line for result in having(FLAKY, results) for line in described(result)]
    failed = having(FAILED, results)
    if len(lines) + 2 * len(failed) <= SUMMARY_LINES:
        return lines + [line for result in failed for line in described(result)]
    for _, of_part in grouped(failed, lambda result: result.part):
        lines.append("FAILED " + "; ".join(
            f"{' '.join(result.name for result in same)}: {cause}"
            for cause, same in grouped(of_part, lambda result: result.cause[:120])))
    return lines + ["    again: tests/run.sh NAME, or tests/run.sh --failed for all of them"]


def findings(results):
    """Returns lines with the failures, grouped by the rule that they break."""
    lines = []
    for rule, same in sorted(grouped(having(FAILED, results), lambda result: result.rule)):
        lines.append(f"{rule}: {len(same)}")
        lines += ["  " + line for result in same for line in described(result)]
    return lines


def closing_line(results):
    n = collections.Counter(result.status for result in results)
    skipped = f", {n[SKIPPED]} skipped" if n[SKIPPED] else ""
    return f"{n[OK] + n[FLAKY]} passed, {n[FAILED]} failed{skipped}"
