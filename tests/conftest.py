"""Connects the suites in LIMIT_S to pytest. Each test has its own process group, directory and time
limit. README.md has the commands."""

import inspect
import os
import pathlib
import resource
import subprocess
import tempfile

import pytest
from xdist.scheduler import LoadScheduling

import harness
import slow_tests
import verdict
from report import Report, logs_in, name_of

HERE = pathlib.Path(__file__).resolve().parent
LIMIT_S = {"cluster": 240, "crossings": 900, "releases": 600, "packages": 900, "torture": 400,
           "kubernetes": 2400, "soak": 900}
FULL_LIMIT_S = 1800  # for torture with --full
GRACE_S = 60  # after the limit, to save the evidence


def pytest_addoption(parser):
    add = parser.getgroup("replog").addoption
    add("--bin", default=str(HERE.parent / "build/bin"),
        help="the directory of replogd and replog (build/bin)")
    add("--dir", help="where tests keep their data (a new directory in /var/tmp)")
    add("--keep", action="store_true", help="keep the directories of passed tests, too")
    add("--seed", type=int, default=1, help="the seed of all random choices (1)")
    add("--only", action="append", default=[], metavar="NAME",
        help="run the test with exactly this name, such as basic.one_node; can be repeated")
    add("--minutes", type=float, default=0,
        help="torture: the time that tests of any length share; also adds the long tests. "
             "soak: its duration")
    add("--full", action="store_true", help="torture: try every case instead of a sample")


def pytest_configure(config):
    option = config.option
    option.bin = os.path.abspath(option.bin)
    harness.seed_choices(option.seed)  # for the constants of modules
    if hasattr(config, "workerinput"):
        harness.die_with_parent()
        option.dir = config.workerinput["replog"]
        return
    # The torture modules read these variables when they are imported. Workers inherit them.
    os.environ["REPLOG_TORTURE_SEED"] = str(option.seed)
    if option.full:
        os.environ["REPLOG_TORTURE_FULL"] = "1"
    if option.minutes:
        os.environ["REPLOG_TORTURE_LONG"] = "1"
    if option.collectonly or option.help:
        return
    for program in ("replogd", "replog"):
        if not os.access(os.path.join(option.bin, program), os.X_OK):
            raise pytest.UsageError(f"no {program} in {option.bin}: build first, or use --bin")
    option.dir = os.path.abspath(option.dir or tempfile.mkdtemp(prefix="replog-", dir="/var/tmp"))
    config.pluginmanager.register(Report(config))


@pytest.hookimpl(optionalhook=True)
def pytest_configure_node(node):
    node.workerinput["replog"] = node.config.option.dir


class OneByOne(LoadScheduling):
    """Hands out the tests in their order, so that no worker has a backlog at the end. A worker
    begins a test only when it knows its next one."""

    def _send_tests(self, node, num):
        super()._send_tests(node, max(0, min(num, 2 - len(self.node2pending[node]))))


def pytest_xdist_make_scheduler(config, log):
    return OneByOne(config, log)


# ---- Selection


class TortureModule(pytest.Module):
    """A module that lists its tests in TESTS; see torture/common.py."""

    def collect(self):
        option = self.config.option
        named = (option.keyword or option.only
                 or any(self.path.name in arg for arg in self.config.args))
        if self.path.stem == "mutants" and not named:  # they need a build of their own
            return
        for name, function in getattr(self.obj, "TESTS", {}).items():
            if named or option.minutes or not getattr(function, "LONG_ONLY", False):
                item = pytest.Function.from_parent(self, name=name,
                                                   callobj=lambda t, run=function: run(t))
                item.torture = function
                yield item


def pytest_pycollect_makemodule(module_path, parent):
    if module_path.parent.name == "torture":
        return TortureModule.from_parent(parent, path=module_path)
    return None


def pytest_itemcollected(item):
    suite, name = name_of(item.nodeid)
    item.extra_keyword_matches.add(name)
    if item.get_closest_marker("long"):
        item.add_marker("never_short")
    for marker in slow_tests.markers_of(suite, name):
        item.add_marker(marker)


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    """Gives each selected test its time limit, and each timed torture test its duration."""
    option = config.option
    if option.only:
        by_name = {name_of(item.nodeid)[1]: item for item in items}
        if unknown := set(option.only) - set(by_name):
            # A UsageError in a worker of xdist would not reach the terminal.
            text = f"ERROR: there is no test {', '.join(sorted(unknown))}: see --co"
            config.hook.pytest_collectreport(report=pytest.CollectReport("", "failed", text, []))
            by_name = {}
        items[:] = [by_name[name] for name in dict.fromkeys(option.only) if by_name]
    shares = sum(getattr(getattr(item, "torture", None), "SHARE", 0) for item in items)
    workers = getattr(config, "workerinput", {}).get("workercount", 1)
    share_s = workers * option.minutes * 60 / shares if shares else 0
    for item in items:
        suite, _ = name_of(item.nodeid)
        function, item.seconds = getattr(item, "torture", None), None
        if hasattr(function, "SHORT_S"):
            item.seconds = (function.SHARE * share_s if share_s
                            else function.SHORT_S * min(harness.SLOW, 2))
        elif suite == "soak":
            item.seconds = option.minutes * 60
        limit_s = FULL_LIMIT_S if option.full else LIMIT_S[suite]
        if marker := item.get_closest_marker("timeout"):
            limit_s = marker.args[0]
        item.limit_s = (option.timeout or limit_s) * harness.SLOW + 2 * (item.seconds or 0)
        # func_only starts the timer in the process of the test.
        item.add_marker(pytest.mark.timeout(item.limit_s, method="signal", func_only=True),
                        append=False)


# ---- The process of one test


def guard_processes(seconds):
    """Starts a process group, and a shell that kills it when this process ends, or after some
    seconds. The shell waits for the end of a pipe that only this process holds open."""
    harness.die_with_parent()
    os.setsid()
    reader, _ = os.pipe()
    subprocess.Popen(["bash", "-c", f"read -r -t {seconds:.0f}; kill -KILL 0"], stdin=reader)
    os.close(reader)


@pytest.fixture
def t(request):
    """Returns the argument of each test: a harness.Test, or a Torture."""
    item, option = request.node, request.config.option
    guard_processes(item.limit_s + GRACE_S)
    suite, name = name_of(item.nodeid)
    directory = os.path.join(option.dir, name)
    os.makedirs(directory)
    harness.seed_choices(f"{option.seed} {name}")
    if suite != "torture":
        return harness.Test(option.bin, directory)
    from common import Torture  # after pytest_configure
    return Torture(option.bin, directory, option.seed, item.seconds)


def run_torture(item, test):
    """Runs a torture test, saves its disks if it fails, and passes its counts to the report."""
    broken = False
    try:
        item.obj(test)
    except harness.Skip:
        raise
    except BaseException as e:
        broken = isinstance(e, harness.Loss)
        test.keep_evidence()
        raise
    finally:
        counts = test.tally()
        broken = broken and not counts.get("lost") and not counts.get("doubled")
        item.user_properties += [("counts", {**counts, "other broken promises": int(broken)}),
                                 *(("skipped part", part) for part in test.skipped_parts)]


def run_test(item, test):
    """Runs a test and ends its nodes. A node that has crashed fails the test itself."""
    try:
        if hasattr(item, "torture"):
            run_torture(item, test)
        else:
            wanted = inspect.signature(item.obj).parameters
            item.obj(**{name: value for name, value in item.funcargs.items() if name in wanted})
    except harness.Skip as why:
        pytest.skip(str(why))
    finally:
        test.finish()


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem):
    test = pyfuncitem.funcargs["t"]
    try:
        run_test(pyfuncitem, test)
    except (Exception, pytest.fail.Exception) as error:
        cause = verdict.cause_of(error, logs_in(pathlib.Path(test.dir)), test.ended_nodes())
        pyfuncitem.user_properties.append(("cause", cause))
        raise
    usages = map(resource.getrusage, (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))
    pyfuncitem.user_properties.append(("cpu_s", sum(u.ru_utime + u.ru_stime for u in usages)))
    return True
