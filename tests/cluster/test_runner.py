"""Tests tests/run.sh in a small project, whose cluster tests come from runner/samples.py."""

import collections
import os
import re
import shutil
from pathlib import Path

from documents import ROOT
from harness import check, equal

CMAKE = """cmake_minimum_required(VERSION 3.25)
project(sample NONE)
enable_testing()
add_test(NAME one COMMAND true)
"""


class Project:
    def __init__(self, t, *samples, cmake=""):
        self.t, self.dir = t, Path(t.dir, "project")
        for name in ("tests/cluster", "tests/crossings", "deploy", "build"):
            (self.dir / name).mkdir(parents=True)
        for name in ("tests/run.sh", "tests/conftest.py", "tests/pytest.ini", "CMakePresets.json"):
            shutil.copy(Path(ROOT, name), self.dir / name)
        for name in ("tests/runner", "tests/lib", ".ci"):
            (self.dir / name).symlink_to(Path(ROOT, name))
        (self.dir / "build/bin").symlink_to(Path(t.replog).parent)
        tests = Path(ROOT, "tests/runner/samples.py").read_text()
        tests += "".join(f"test_{name} = {name}\n" for name in samples)
        for name, text in {"tests/cluster/test_sample.py": tests, "CMakeLists.txt": CMAKE + cmake,
                           "tests/cluster/long.txt": "", "deploy/quickstart.sh": "",
                           "tests/crossings/test_table.py": "def test_one(t): pass",
                           "deploy/packages.sh": ""}.items():
            (self.dir / name).write_text(text)

    def run(self, command, status):
        """Returns the last 40 lines. Sets `evidence` to the names of the files that were kept."""
        done = self.t.run("sh", "-c", f"ulimit -c 0; {command}", cwd=self.dir, timeout=50,
                          env={**os.environ, "TMPDIR": self.t.dir})
        kept = [Path(path) for path in re.findall(r"everything is in (\S+)", done.out.decode())]
        self.evidence = [path.name for directory in kept for path in directory.iterdir()]
        for directory in {path.parent for path in kept}:
            shutil.rmtree(directory)
        equal(done.rc, status, f"exit status of {done}")
        return "\n".join(done.out.decode().splitlines()[-40:])

    def draws(self):
        return [tuple(line.split()) for line in (self.dir / "runs").read_text().splitlines()]

    def runs(self):
        return collections.Counter(name for name, _ in self.draws())


def shows(end, *texts):
    for text in texts:
        check(text in end, f"{text!r} is missing in:\n{end}")


def test_two_tests_may_pass_when_they_are_repeated(t):
    project = Project(t, "passes", "late", "later", "skips")
    shows(project.run("tests/run.sh", 0), "\n7 passed, 0 failed, 1 skipped",
          "FLAKY cluster:sample.late: [other] not within 0 s: an answer\n"
          "    again: tests/run.sh cluster:sample.late  # evidence: /")
    equal(project.runs(), {"passes": 1, "late": 2, "later": 2}, "the runs")
    equal(project.evidence, ["evidence.log"] * 2, "the evidence")
    equal(len(set(project.draws())), 3, "different random numbers")


def test_three_flaky_tests_fail_the_run(t):
    end = Project(t, "late", "later", "latest").run("tests/run.sh", 1)
    equal(end.count("FLAKY, and more than 2 tests are"), 3, "the failures")


def test_crashes_reports_and_wrong_records_are_not_repeated(t):
    rules = {"sanitizer_reports": "sanitizer", "member_stops": "crash",
             **dict.fromkeys(["member_crashes", "command_crashes", "crashes_itself"], "crash"),
             **dict.fromkeys(["loses", "doubles", "changes", "loses_a_key", "client_asserts"],
                             "wrong-result")}
    project = Project(t, *rules)
    end = project.run("tests/run.sh", 1)
    equal(dict(re.findall(r"FAILED cluster:sample\.(\w+): \[(\S+)\]", end)), rules, "the causes")
    equal(project.runs(), dict.fromkeys(rules, 1), "the runs")


def test_a_test_that_does_not_pass_the_second_time_has_failed(t):
    project = Project(t, "fails", "late_then_skips")
    shows(project.run("tests/run.sh", 1), "FAILED cluster:sample.late_then_skips",
          "FAILED cluster:sample.fails: [other] it is out of order")
    equal(project.runs(), {"fails": 2, "late_then_skips": 2}, "the runs")


def test_a_long_run_repeats_nothing_and_remembers_its_failures(t):
    project = Project(t, "passes", "late", "fails")
    (project.dir / "tests/cluster/long.txt").write_text("sample.*")
    project.run("tests/run.sh --long cluster-long", 1)
    equal(project.runs(), {"passes": 1, "late": 1, "fails": 1}, "the runs")
    end = project.run("tests/run.sh --long --failed", 1)
    (project.dir / "repaired").touch()
    project.run(re.search("again: (.*)", end)[1], 0)
    shows(project.run("tests/run.sh --failed", 0), "nothing has failed")
    equal(project.runs(), {"passes": 1, "late": 2, "fails": 3}, "the runs")


def test_the_last_lines_name_each_of_many_failures(t):
    tests = [f'add_test(NAME t{i} COMMAND sh -c "echo error: e{i}.; false")\n' for i in range(50)]
    shows(Project(t, cmake="".join(tests)).run("tests/run.sh unit", 1), "tests/run.sh --failed",
          *(f"unit:t{i}: error: e{i}." for i in range(50)), "2 passed, 50 failed")


def test_tests_that_do_not_run_are_failures(t):
    project = Project(t, "skips")
    shows(project.run("tests/run.sh --ci cluster:sample.skips", 1), "list that: no such tool",
          "again: tests/run.sh --ci cluster:sample.skips")
    shows(project.run("tests/run.sh unit:one unit:typo", 1), "unit:typo: there is no such test")
    shows(project.run("tests/run.sh cluster:sample.typo", 1), "there is no test sample.typo")
    shows(project.run("tests/run.sh cluster:sample.skips cluster:typo", 1), "there is no test typo")
    project.run("tests/run.sh typo", 2)
    (project.dir / "tests/lint.sh").write_text("echo ok lint first; exit 3")
    shows(project.run("tests/run.sh lint", 1), "FAILED lint: the suite ends with status 3")
    (project.dir / "CMakeLists.txt").write_text("(")
    shows(project.run("tests/run.sh unit", 1), "FAILED unit: build release ends with status 1")


def test_a_hunt_goes_on_after_failures_and_groups_them(t):
    project = Project(t, "fails")
    end = project.run("tests/run.sh --hunt 0.3 cluster", 1)
    draws = project.draws()
    check(len(set(draws)) == len(draws) > 1, f"each turn has a new seed: {draws}")
    project.run(re.findall("again: (.*)", end)[-1], 1)
    equal(project.draws()[-1], draws[-1], "the choice of the repeated finding")
    shutil.rmtree(project.dir)
    end = Project(t, "fails", "loses", "doubles").run("tests/run.sh --hunt 0.001 cluster", 1)
    shows(end, "[other]: 1\n  FAILED cluster:sample.fails", "[wrong-result]: 2\n")
