"""Tests tests/run.sh in a small project, whose cluster tests come from runner/samples.py."""

import collections
import contextlib
import os
import re
import shutil
import sqlite3
from pathlib import Path

import pytest
from documents import ROOT
from harness import Failure, check, equal, needs
from log_events import SET_ASIDE, check_unlogged

CMAKE = """cmake_minimum_required(VERSION 3.25)
project(sample NONE)
enable_testing()
add_test(NAME one COMMAND true)
"""
ONE_TEST = "def test_one(t): pass"
SIMULATOR = '#!/bin/sh\necho "seed ${3%..*}: 3 nodes"\n'
ONE_WORKER = """@pytest.hookimpl(tryfirst=True)
def pytest_cmdline_main(config): config.option.numprocesses = 0
"""
LONG = "tests/run.sh --long cluster-long"


class Project:
    def __init__(self, t, *samples, cmake=""):
        self.t, self.dir = t, Path(t.dir, "project")
        for name in ("tests/cluster", "tests/crossings", "tests/releases", "deploy", "build"):
            (self.dir / name).mkdir(parents=True)
        for name in ("tests/run.sh", "tests/conftest.py", "tests/pytest.ini", "CMakePresets.json"):
            shutil.copy(Path(ROOT, name), self.dir / name)
        for name in ("tests/runner", "tests/lib", ".ci"):
            (self.dir / name).symlink_to(Path(ROOT, name))
        (self.dir / "build/bin").mkdir()
        for name in ("replog", "replogd"):
            (self.dir / "build/bin" / name).symlink_to(Path(t.replog).with_name(name))
        (self.dir / "build/bin/replog-sim").write_text(SIMULATOR)
        (self.dir / "build/bin/replog-sim").chmod(0o755)
        tests = Path(ROOT, "tests/runner/samples.py").read_text()
        tests += "".join(f"test_{name} = {name}\n" for name in samples)
        for name, text in {"tests/cluster/test_sample.py": tests, "CMakeLists.txt": CMAKE + cmake,
                           "tests/cluster/large.txt": "", "tests/slow.txt": "",
                           "deploy/quickstart.sh": "", "tests/releases/test_old.py": ONE_TEST,
                           "tests/crossings/test_table.py": ONE_TEST,
                           "deploy/packages.sh": ""}.items():
            (self.dir / name).write_text(text)

    def run(self, command, status):
        """Returns the last 40 lines. Sets `evidence` to the names of the files that were kept."""
        done = self.t.run("sh", "-c", f"ulimit -c 0; {command}", cwd=self.dir, timeout=100,
                          env={**os.environ, "TMPDIR": self.t.dir, "XDG_CACHE_HOME": self.t.dir})
        kept = [Path(path) for path in re.findall(r"everything is in (\S+)", done.out.decode())]
        self.evidence = [path.name for directory in kept for path in directory.iterdir()]
        for directory in {path.parent for path in kept}:
            shutil.rmtree(directory)
        equal(done.rc, status, f"exit status of {done}")
        return "\n".join(done.out.decode().splitlines()[-40:])

    def make_all_long(self):
        (self.dir / "tests/cluster/large.txt").write_text("sample.*")
        return self

    def commit(self):
        """Returns the name of a new commit."""
        needs(shutil.which("git"), "no git")
        return self.run("git init -q && git -c user.name=a -c user.email=a@example.org "
                        "commit -q --allow-empty -m next && git rev-parse HEAD", 0)

    def draws(self):
        return [tuple(line.split()) for line in (self.dir / "runs").read_text().splitlines()]

    def runs(self):
        return collections.Counter(name for name, _ in self.draws())


def shows(end, *texts):
    for text in texts:
        check(text in end, f"{text!r} is missing in:\n{end}")


def test_two_tests_may_pass_when_they_are_repeated(t):
    project = Project(t, "passes", "late", "later", "skips")
    shows(project.run("tests/run.sh", 0), " passed, 0 failed, 1 skipped",
          "skipped cluster:sample.skips: no such tool",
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


def test_a_long_run_repeats_flaky_tests_and_remembers_its_failures(t):
    project = Project(t, "passes", "late", "fails", "skips").make_all_long()
    shows(project.run(LONG, 1), "FLAKY cluster-long:sample.late", "2 of 4 tests have not passed",
          "1 failed, 1 skipped\n", "skipped cluster-long:sample.skips: no such tool")
    equal(project.runs(), {"passes": 1, "late": 2, "fails": 2}, "the runs")
    end = project.run("tests/run.sh --long --failed", 1)
    (project.dir / "repaired").touch()
    project.run(re.search("again: (.*)", end)[1], 0)
    shows(project.run("tests/run.sh --failed", 0), "nothing has failed")
    equal(project.runs(), {"passes": 1, "late": 2, "fails": 5}, "the runs")


def test_a_budget_ends_in_time_and_the_next_one_goes_on(t):
    project = Project(t, "passes", "hangs").make_all_long()
    first = project.commit()
    shows(project.run(f"{LONG} --minutes 0", 0), f"2 of 2 tests have not passed since {first[:8]}")
    shows(project.run(f"{LONG} --minutes 0.5", 0), "1 of 2 tests have not passed", " 0 failed")
    equal(project.runs(), {"passes": 1, "hangs": 1}, "the runs until the end of the time")
    (project.dir / "repaired").touch()
    second = project.commit()
    shows(project.run(f"{LONG} --since {first}", 0), "0 of 2 tests have not passed")
    equal(project.runs(), {"passes": 1, "hangs": 2}, "the runs since the first commit")
    shows(project.run(f"{LONG} --minutes 0 --since {second}", 0), "1 of 2 tests have not passed")
    project.run(f"{LONG} --since {'1' * 40}", 2)
    project.run(f"{LONG} --minutes -1", 2)
    project.run("tests/run.sh --minutes 1", 2)


def test_an_interruption_loses_only_the_running_tests(t):
    project = Project(t, "passes", "hangs").make_all_long()
    project.run(f"{LONG} >out & until grep -qs '^ok .*passes' out; do sleep 0.2; done; sleep 1; "
                "kill $!; wait $!", 143)
    shows(project.run(f"{LONG} --minutes 0", 0), "1 of 2 tests have not passed",
          "cluster-long: 1 in about 1 min\n")


def test_failed_tests_come_first_and_then_the_oldest_passes(t):
    project = Project(t, "passes", "late", "later", "loses").make_all_long()
    (project.dir / "runs").write_text("late 0\nlater 0\n")  # so both pass
    for name, status in ("later", 0), ("passes", 0), ("loses", 1):
        project.run(f"tests/run.sh cluster:sample.{name}", status)
    with open(project.dir / "tests/conftest.py", "a") as conftest:
        conftest.write(ONE_WORKER)
    project.run(LONG, 0)
    equal([name for name, _ in project.draws()[-4:]], ["loses", "late", "later", "passes"],
          "the order")


def test_a_failed_build_counts_for_each_of_its_tests(t):
    project = Project(t, "passes", cmake="(").make_all_long()
    shows(project.run(LONG, 1), "cluster-long: 1 in about 1 min, 1 failed", "build release ends")


def test_the_selection_follows_the_recorded_times(t):
    project = Project(t, "passes", "late", "later", "latest")
    slow = project.dir / "tests/slow.txt"
    slow.write_text("10 cluster:sample.passes\n7 cluster:sample.late\n1 cluster:sample.gone\n")
    required = "the_reference_of_commands_is_current"  # stays in CI, although it is slow
    (project.dir / "tests/cluster/test_manual.py").write_text(f"def test_{required}(t): pass")
    project.run("tests/run.sh cluster-long:sample.passes", 0)
    with contextlib.closing(sqlite3.connect(Path(t.dir, "replog-tests/results.sqlite"))) as db, db:
        db.executemany("INSERT INTO results VALUES (?, 'ok', '', 1, ?, 1)",
                       [("cluster:sample.later", 9000), (f"cluster:manual.{required}", 9000)])
    project.run("tests/run.sh --select", 0)
    equal(slow.read_text().splitlines()[2:],
          ["   7 cluster:sample.late", "9000 cluster:sample.later"], "the slow tests")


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


def test_the_absence_of_an_unknown_event_cannot_be_checked(t):
    c = t.cluster(1)
    check_unlogged(c.nodes, *SET_ASIDE)
    with pytest.raises(Failure, match="has logged"):
        check_unlogged(c.nodes, "log_opened")
    with pytest.raises(ValueError, match="no event set_aside"):
        check_unlogged(c.nodes, "set_aside")
    with pytest.raises(ValueError, match="no text"):
        check_unlogged(c.nodes, "log_opened", text="a text of another product")
