"""A plugin for pytest that prints the lines that runner/results.py reads. It keeps the directory of
a failed test, and shows the ends of its logs."""

import collections
import contextlib
import os
import pathlib
import re
import shutil

import pytest

import verdict

FIRST_COUNTS = ("acknowledged", "kills", "cuts", "members cut", "partitions", "lost", "doubled",
                "other broken promises")


def name_of(nodeid):
    """Returns ("cluster", "basic.one_node") for cluster/test_basic.py::test_one_node."""
    file, _, function = nodeid.partition("::")
    path = pathlib.PurePath(file)
    function = re.sub(r"[\s,:]", "_", function.removeprefix("test_"))  # these end a name in a line
    return path.parent.name, f"{path.stem.removeprefix('test_')}.{function}"


def logs_in(directory):
    return sorted(path for pattern in ("*.log", "*.err", "*/*/replogd.log")
                  for path in directory.glob(pattern) if path.is_file())


def cause_in(report):
    """Returns one line. A test has left no cause if its process ended, or its setup failed."""
    cause = dict(report.user_properties).get("cause")
    if not cause:
        text = report.longreprtext
        cause = f"{verdict.rule_of_output(text) or '[setup]'} {text[-300:]}"
    cause = " ".join(cause.split())
    return cause if len(cause) < 400 else f"{cause[:170]} ... {cause[-220:]}"


def ends_of_logs(directory):
    """Yields the name and the last lines of each log."""
    for path in logs_in(directory):
        if size := path.stat().st_size:
            with open(path, "rb") as f:
                f.seek(max(0, size - 6000))
                lines = f.read().decode(errors="replace").splitlines()[-12:]
            yield path.name, "\n".join("  " + line[:400] for line in lines)


def as_text(counts):
    rest = sorted(name for name, n in counts.items() if n and name not in FIRST_COUNTS)
    return ", ".join(f"{name.replace('_', ' ')} {counts[name]}" for name in [*FIRST_COUNTS, *rest])


class Report:
    """Runs in the main process, which gets the results after the process of a test has ended. The
    mounts of that test are gone by then."""

    def __init__(self, config):
        self.config, self.option = config, config.option
        self.counts = collections.defaultdict(collections.Counter)  # of torture, by module

    def write(self, line):
        terminal = self.config.pluginmanager.get_plugin("terminalreporter")
        terminal.write_line(line)
        terminal.flush()

    @pytest.hookimpl(hookwrapper=True)
    def pytest_report_teststatus(self):
        """Removes the letter that pytest prints for each test."""
        outcome = yield
        category, _, word = outcome.get_result()
        outcome.force_result((category, "", word))

    def pytest_runtest_logreport(self, report):
        if report.passed and report.when != "call":
            return
        suite, name = name_of(report.nodeid)
        directory = pathlib.Path(self.option.dir, name)
        for key, value in report.user_properties:
            if key == "counts":
                self.counts[name.split(".")[0]].update(value)
            elif key == "skipped part":
                self.write(f"skipped {suite} {name}, a part of it: {value}")
        if report.failed:
            self.write(f"FAILED {suite} {name} ({report.duration:.1f} s): {cause_in(report)}")
            self.write(f"    everything is in {directory}")
            report.sections.extend(ends_of_logs(directory))
            return
        if report.skipped:
            why = " ".join(report.longrepr[2].removeprefix("Skipped: ").split())
            self.write(f"skipped {suite} {name}: {why}")
        else:
            cpu_s = dict(report.user_properties).get("cpu_s", 0)
            self.write(f"ok {suite} {name} ({report.duration:.1f} s, processor {cpu_s:.2f} s)")
            for line in report.capstdout.splitlines():  # measurements of the test
                self.write("    " + line[:300])
        if not self.option.keep:
            shutil.rmtree(directory, ignore_errors=True)

    def pytest_terminal_summary(self):
        total = collections.Counter()
        for module, counts in sorted(self.counts.items()):
            total.update(counts)
            if counts["acknowledged"]:
                self.write(f"torture: {module}: {as_text(counts)}")
        if self.counts:
            self.write(f"torture: in all, with --seed {self.option.seed}: {as_text(total)}")

    def pytest_unconfigure(self):
        with contextlib.suppress(OSError):  # it has directories that were kept
            os.rmdir(self.option.dir)
