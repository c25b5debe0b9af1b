"""Defines the parts of the tests, and the runs that consist of them."""

import collections
import dataclasses
import functools
import os
import pathlib
import re
import shlex
import shutil
import sys
import tempfile
import threading
from collections.abc import Callable, Iterable, Sequence

from history import History, has_passed_since
from results import FAILED, SKIPPED, Result, having
from steps import OutOfTime, Steps

PYTEST = [sys.executable, "-m", "pytest", "--color=no"]
SMOKE_TESTS = ["basic.three_nodes_hold_the_same_log", "failover.a_killed_follower_catches_up",
               "grpc.health_check_and_watch", "truncate.checkpoint_then_truncate",
               "failover.appends_survive_killed_leaders_exactly_once",
               "bundles.a_paused_stream_continues_within_its_bundle",
               "bundles.an_error_follows_the_replies_to_all_earlier_appends"]
PORT_TESTS = ["quotas.both_ports_and_all_members_share_one_quota",
              "quotas.each_way_of_reading_obeys_a_quota",
              "threads.producers_and_consumers_share_eight_threads",
              "threads.large_replies_stay_whole_when_the_socket_is_full[tls]",
              "kafka.both_protocols_have_the_same_records",
              "kafka.kcat_creates_a_topic_and_uses_each_codec",
              "kafka.offsets_are_found_by_time_and_hidden_by_a_deletion",
              "kafka_access.clients_follow_each_step_of_the_move_to_tls",
              "kafka_connections.the_longest_idle_client_makes_room",
              "kafka_durable.a_failover_loses_no_commit_and_rebalances_no_group",
              "kafka_durable.compaction_keeps_the_last_record_of_each_key_at_its_offset",
              "kafka_followers.the_spread_is_even_and_stable",
              "kafka_groups.members_join_commit_and_leave",
              "kafka_sessions.idle_partitions_report_elections"]
WITH_PIP = ("conformance and (in_python or in_aio) and not thousand or python_readers"
            " or python_grpcio or python.forked_children")
FIRST_WITH_PIP = ["python.the_programs_of_the_readme_run", "python.threads_futures_and_readers",
                  "python.tasks_and_their_cancellation"]
EXITS = "(each_end_in_an_outage or each_end_with_refused)"
PYTHON_EXITS = "conformance_exits and in_python or python_readers and every_end"
PYTHON_TESTS = ("python and not lengthy or in_aio and (conformance_producer or conformance_copies"
                " or exit_with_status)")
NODE_TESTS = f"(in_node or test_node) and (not lengthy or {EXITS})"
THREAD_TESTS = ["test_client_producer", "test_replica_threads", "test_runs_store",
                "test_wal_commit"]
# These take longer than all other unit tests together. --ci runs the first group optimised.
WITHOUT_ASAN = [
    "test_raft_random", "test_state_compaction",
    *(f"test_replica_{name}" for name in ("cluster", "damage", "logs", "slow", "times")),
    *(f"test_wal_{name}" for name in (
        "begin_again", "contract", "crash", "damage", "name", "recovery", "repair", "salvage",
        "standalone_crash"))]
SLOW_WITH_ASAN = [*WITHOUT_ASAN, "test_store_damage", "test_wal_adopt", "test_wal_follow"]
SHRUNK_BUGS = ["COMMIT_OLD_TERM", "KEEP_OTHER_TERM", "SESSIONS_AS_APPLIED"]
CI_SEEDS, LONG_SEEDS = ["1..40"], ["41..100", "1001..1200", "6000..6040"]
PYTEST_LIMIT_S = 7 * 86400  # each test has a limit of its own (conftest.py)
SOAK_MINUTES = 3  # in --long, and the least for --soak
FEWER_PAGE_FAULTS = {"GLIBC_TUNABLES": "glibc.malloc.hugetlb=1"}
# For pip and apt. main.py removes them from the environment of the tests.
PROXIES = {name: value for name, value in os.environ.items() if name.lower().endswith("_proxy")}
FUZZERS = sorted(path.stem.removeprefix("fuzz_")
                 for path in pathlib.Path(__file__).parents[1].glob("fuzz/fuzz_*.c"))
TARGETS = {"tsan": ["replogd", "replog", *THREAD_TESTS],
           "fuzz": [f"fuzz_{name}" for name in FUZZERS]}
# A whole run of --ci builds only these targets. replog-import is none without librdkafka.
CI_TARGETS = {"release": ["replogd", "replog", "client/kafka_import/all", "replog_archive",
                          "replog-wal_archive", "documentation", "test-tools", *WITHOUT_ASAN],
              "asan": ["unit-tests", "rpc_server"]}

_built = set()
_build_locks = collections.defaultdict(threading.Lock)


def configuration(preset: str) -> list[str]:
    return ["cmake", "--preset", preset, f"-DREPLOG_OMITTED_TESTS={';'.join(SLOW_WITH_ASAN)}"]


def build(steps, preset):
    """Builds a preset once in a run. Returns true on success; a warning is a failure."""
    def show_progress(line):
        if found := re.match(r"\[(\d+00)/(\d+)\]", line):
            steps.show(f"    step {found[1]} of {found[2]}")

    compilation = ["cmake", "--build", "--preset", preset, "-j", "2",
                   "--target", *TARGETS.get(preset, ["all"])]
    argv = ["sh", "-c", f"{shlex.join(configuration(preset))} && {shlex.join(compilation)}"]
    with _build_locks[preset]:
        if preset not in _built and steps.single(f"build {preset}", 1500, argv, show_progress,
                                                 FEWER_PAGE_FAULTS):
            _built.add(preset)
        return preset in _built


def lines_of(steps: Steps, argv: list[str]) -> list[str]:
    """Returns the output of a command that lists tests. Adds a failure if it fails."""
    status, lines = steps.run(300, argv)
    if status == 0:
        return lines
    steps.fail("the list of tests", status, lines)
    return []


@dataclasses.dataclass
class Part:
    about: str
    preset: str | None
    function: Callable
    names: Callable[[Steps], list[str]] = lambda steps: [""]  # of its tests, without a build
    workers: int = 1  # divides the sum of its tests' seconds
    guessed_s: float = 10  # for a test without a recorded time

    def run(self, steps):
        if not self.preset or build(steps, self.preset):
            self.function(steps)
        return steps.results

    def around(self, wrapper: Callable[[Steps, Callable[..., None]], None]) -> "Part":
        """Returns this part with a preparation. `wrapper` gets the function that runs the tests."""
        return dataclasses.replace(self, function=lambda steps: wrapper(steps, self.function))


def skip(steps, why):
    steps.results.append(Result(SKIPPED, steps.part, text=why))
    steps.show(f"skipped {steps.part}: {why}")


def seed_option(steps):
    return [] if steps.seed is None else ["--seed", str(steps.seed)]


def from_ctest(line):
    found = re.match(r" *\d+/\d+ Test +#\d+: (\S+) \.*[ *]*(.*?) +([\d.]+) sec", line)
    if not found:
        return None if re.match(r" +Start +\d+:|\[ *(RUN|OK) *\]|$", line) else "    " + line
    test, outcome, seconds = found.groups()
    if outcome == "Passed":
        return f"ok unit {test} ({seconds} s)"
    return f"FAILED unit {test}" + ("" if outcome == "Failed" else f"\n    error: {outcome}")


def exactly(names: list[str]) -> str:
    return f"^({'|'.join(names)})$"


def ctest(about: str, preset: str, *selection: str, tests: Sequence[str] = ()) -> Part:
    command = ["ctest", "--test-dir", "build" if preset == "release" else f"build-{preset}"]

    def run(steps: Steps) -> None:
        names = steps.tests or list(tests)
        only = ["-R", exactly(names)] if names else selection
        steps.suite(1500, [*command, *only, "-j", "3", "--no-tests=error", "--output-on-failure"],
                    from_ctest, failure_status=8)
        for name in sorted(set(names) - {result.test for result in steps.results}):
            steps.results.append(Result(FAILED, steps.part, name, "there is no such test"))

    def listed(steps: Steps) -> list[str]:
        lines = lines_of(steps, configuration(preset)) and lines_of(
            steps, [*command, *selection, "-N"])
        return re.findall(r"(?m)^ *Test +#\d+: (\S+)", "\n".join(lines))
    return Part(about, preset, run, lambda steps: list(tests) or listed(steps), 3)


def collect(steps: Steps, suite: str, *selection: str) -> list[str]:
    from report import name_of  # needs pytest, which not every run installs
    lines = lines_of(steps, [*PYTEST, f"tests/{suite}", "--co", *selection])
    return [name_of(line)[1] for line in lines if "::" in line]


def files_of(suite: str, names: Iterable[str]) -> list[str]:
    """Returns the files with these tests, so that pytest need not import the others."""
    prefix = "" if suite == "torture" else "test_"
    files = sorted({f"tests/{suite}/{prefix}{name.partition('.')[0]}.py" for name in names})
    return files if files and all(map(os.path.exists, files)) else [f"tests/{suite}"]


def pytest(about: str, suite: str, workers: int, *selection: str, tests: Sequence[str] = (),
           preset: str = "release", guessed_s: float = 10, **variables: str) -> Part:
    def run(steps: Steps, *options: str, **more_variables: str) -> None:
        names, env = steps.tests or tests, {**variables, **more_variables}
        only = [f"--only={name}" for name in names]
        data = tempfile.mkdtemp(prefix="replog-", dir="/var/tmp")
        argv = [*PYTEST, *files_of(suite, names), *(only or selection), *seed_option(steps),
                *options, f"--dir={data}", "-n", str(0 if len(only) == 1 else workers)]
        if preset != "release":
            argv.append(f"--bin=build-{preset}/bin")
            env |= {"REPLOG_TEST_SLOW": "4",
                    "ASAN_OPTIONS": os.environ["ASAN_OPTIONS"] + ":detect_leaks=0"}
        try:
            steps.suite(PYTEST_LIMIT_S, argv, env=env)
        except OutOfTime:
            failed = {result.test for result in having(FAILED, steps.results)}
            for path in [p for p in pathlib.Path(data).glob("*") if p.name not in failed]:
                shutil.rmtree(path, ignore_errors=True)
            raise
    return Part(about, preset, run, lambda steps: list(tests) or collect(steps, suite, *selection),
                workers, guessed_s)


def soak(minutes: float) -> Part:
    def run(steps: Steps, run_tests: Callable[..., None]) -> None:
        run_tests(steps, f"--minutes={minutes}")
        for result in steps.results:
            result.details.append(" ".join([f"replay: tests/run.sh --soak {minutes:g}",
                                            *seed_option(steps)]))
    return pytest("all features at once, with faults", "soak", 1,
                  guessed_s=60 * minutes + 60).around(run)


def lint(*checks):
    return lambda steps: steps.suite(2400, ["bash", "tests/lint.sh", *(steps.tests or checks)])


def lint_new_code(steps: Steps) -> None:
    """Leaves out the files that are as in the newest release, or as in a later commit that has
    passed clang-tidy on this machine."""
    releases = pathlib.Path("tests/releases/releases.txt").read_text()
    commit = re.findall(r"(?m)^\w+ (\w+)", releases)[-1]
    last = History().entry(steps.part, "tidy")
    if has_passed_since(last, commit):
        commit = last.revision
    steps.suite(2400, ["bash", "tests/lint.sh", "--since", commit,
                       *(steps.tests or ["headers", "tidy"])], env=FEWER_PAGE_FAULTS)


def c_folders(steps: Steps) -> list[str]:
    return sorted({str(path.parent) for top in ("src", "server", "client", "tests")
                   for path in pathlib.Path(top).rglob("*.c") if "node_modules" not in path.parts})


def analyze(steps: Steps) -> None:
    """Each test is a folder. The check `analyzer` includes `tidy`, but leaves out the tests."""
    for folder in steps.tests or c_folders(steps):
        check = "tidy" if folder.startswith("tests") else "analyzer"
        steps.suite(2400, ["bash", "tests/lint.sh", "--in", folder, check],
                    functools.partial(re.sub, r"(?<= lint )\w+", folder), FEWER_PAGE_FAULTS)


def quickstart(steps):
    """Is never repeated: a crash or a differing log shows only as a timeout there."""
    argv = ["bash", "deploy/quickstart.sh", "--no-install"]
    if "release" in TARGETS:  # its own build would add all other targets
        argv += ["--build", "build"]
    if not steps.single("quickstart", 600, argv):
        result = steps.results[-1]
        if found := re.search(r"quickstart failed (.*\n.*)", "\n".join(result.details)):
            result.text = found[1]


def build_packages(steps):
    """Builds the packages and the image once in a run. Returns true if the packages exist."""
    if "packages" in _built:
        return True
    if not shutil.which("dpkg-buildpackage"):
        skip(steps, "no dpkg-buildpackage")
    elif steps.single("package", 900, ["bash", "deploy/package.sh", "--no-install"]):
        if os.geteuid() == 0:
            steps.single("image", 600, ["bash", "deploy/image.sh", "--no-install"])
        else:
            skip(steps, "the image needs root")
        _built.add("packages")
    return "packages" in _built


def with_packages(steps: Steps, run_tests: Callable[..., None]) -> None:
    if build_packages(steps):
        run_tests(steps)


def with_pip(steps: Steps, run_tests: Callable[..., None]) -> None:
    """Uses the python3 in PATH. Installs a copy of client/python, because pip builds in the source
    directory."""
    with tempfile.TemporaryDirectory(dir=os.path.dirname(steps.log_path)) as directory:
        source, venv = shutil.copytree("client/python", f"{directory}/source"), f"{directory}/venv"
        script = '"$0" -m venv "$1" && "$1/bin/pip" install --only-binary grpcio,protobuf "$2"'
        script += ' opentelemetry-instrumentation-grpc opentelemetry-sdk && "$0" --version'

        def show_versions(line):
            if line.startswith(("Successfully installed", "Python ")):
                steps.show(f"    {line}")

        if steps.single("pip install", 600, ["sh", "-c", script, "python3", venv, source],
                        show_versions, PROXIES):
            run_tests(steps, REPLOG_TEST_VENV=venv)


def with_version(about: str, package: str, selection: str, *pins: str) -> Part:
    """Returns a part that tests a client with a Python or a Node from conda-forge."""
    def run(steps: Steps, run_tests: Callable[..., None]) -> None:
        if not shutil.which("micromamba"):
            skip(steps, f"{package} needs micromamba in PATH")
            return
        with tempfile.TemporaryDirectory(dir=os.path.dirname(steps.log_path)) as directory:
            prefix = os.path.abspath(f"{directory}/env")
            script = 'micromamba create -q -y -p "$0" --override-channels -c conda-forge "$1"'
            if package.startswith("python"):
                shutil.copytree("client/python", f"{prefix}-source")
                script += (' pip && shift && "$0/bin/python" -m pip install --only-binary'
                           ' grpcio,protobuf "$0-source" "$@" && "$0/bin/python" --version')
                variables = {"REPLOG_TEST_PYTHON": f"{prefix}/bin/python"}
            else:
                script += ' && "$0/bin/node" --version'
                variables = {"PATH": f"{prefix}/bin:{os.environ['PATH']}"}

            def show_versions(line: str) -> None:
                if re.match(r"Successfully installed|Python \d|v\d", line):
                    steps.show(f"    {line}")

            if steps.single(f"install {package}", 600, ["sh", "-c", script, prefix, package, *pins],
                            show_versions, PROXIES):
                run_tests(steps, **variables)
    return pytest(about, "cluster", 4, "-k", selection).around(run)


def fresh_debian(steps: Steps) -> None:
    release = steps.part.removeprefix("debian-")
    if os.geteuid() != 0 or not shutil.which("mmdebstrap"):
        skip(steps, "a fresh Debian needs root and mmdebstrap")
    else:
        steps.single(steps.part, 5400, ["bash", "tests/fresh_debian.sh", release],
                     lambda line: steps.show(f"    {line}"), PROXIES)


def fuzz(steps, seconds=2):
    steps.suite(1500, ["bash", "tests/fuzz/run.sh", "--seconds", str(seconds), "--jobs", "2",
                       "--seed", str(steps.seed or 1), *steps.tests])


def from_simulator(line):
    if found := re.match(r"seed (\d+): \d+ nodes", line):
        return f"ok seed {found[1]}"
    if re.match(r"faults: |transactions: |excuses: |\d+ seeds passed", line):
        return None
    return line.replace(": the process ended with", ": [crash] the process ended with")


def seeds_in(tests: Iterable[str]) -> list[int]:
    """Each test is a seed, or a range A..B."""
    return [seed for test in tests
            for seed in range(int(test.partition("..")[0]), int(test.rpartition("..")[2]) + 1)]


def seeds(about: str, default: Callable[[], list[str]]) -> Part:
    def run(steps: Steps) -> None:
        script = 'printf "%s\\n" "$@" | xargs -P 2 -n 1 build/bin/replog-sim --results --seeds'
        ranges = [f"{seed}..{seed}" for seed in seeds_in(steps.tests or default())]
        steps.suite(9000, ["sh", "-c", script, "sh", *ranges], from_simulator, FEWER_PAGE_FAULTS,
                    failure_status=123)
    return Part(about, "release", run, lambda steps: list(map(str, seeds_in(default()))))


def old_seeds() -> list[str]:
    return re.findall(r"(?m)^\d+", pathlib.Path("tests/sim/seeds.txt").read_text())


def mutants(about: str, *options: str, tests: Sequence[str] = ()) -> Part:
    command = [sys.executable, "-u", "tests/sim/mutants.py"]

    def run(steps: Steps) -> None:
        steps.suite(10800, [*command, *options, *(steps.tests or tests)], env=FEWER_PAGE_FAULTS)
    return Part(about, None, run,
                lambda steps: list(tests) or lines_of(steps, [*command, "--list"]), 2)


# Many unit and cluster tests wait for timers, so three or four share two processors.
PARTS = {
    "types": pytest("types of the clients for Python and Node", "cluster", 2,
                    tests=["python.types_are_strict", "node.types"]),
    "unit": ctest("unit tests and simulator", "release", "-LE", "cluster|bench"),
    "sim-and-wal": ctest("the simulator, and some unit tests that unit-asan leaves out", "release",
                         "-R", exactly(["sim_transactions", *WITHOUT_ASAN])),
    "cluster": pytest("cluster tests", "cluster", 4, "-m", "not long"),
    "java": pytest("Kafka's Java client, and three share consumers", "cluster", 1, tests=[
        "kafka_running.java_writes_and_reads_through_a_change_of_leader",
        *(f"kafka_share_clients.records_are_accepted_released_and_rejected[{kind}]"
          for kind in ("Java", "librdkafka", "franz-go"))]),
    "first-pip": pytest("some tests of the part pip", "cluster", 2,
                        tests=FIRST_WITH_PIP).around(with_pip),
    "crossings": pytest("each kind of data through some operations", "crossings", 3,
                        "-m", "not long"),
    "quickstart": Part("the quickstart", "release", quickstart),
    "releases": pytest("the newest release", "releases", 3, "-m", "not long"),
    "unit-asan": ctest("unit tests under AddressSanitizer and UBSan", "asan",
                       "-LE", "cluster|bench|sim", "-E", exactly(SLOW_WITH_ASAN)),
    "lint": Part("linters and type checkers that need no build", None, lint("--no-build")),
    "lint-c": Part("headers, and clang-tidy on new code", "release",
                   lint_new_code),
    "first-seeds": seeds("the first seeds of the simulator", lambda: CI_SEEDS),
    "cluster-long": pytest("slow cluster tests", "cluster", 4, "-m", "long"),
    "crossings-long": pytest("each kind of data through the other operations", "crossings", 3,
                             "-m", "long"),
    "releases-long": pytest("older releases", "releases", 3, "-m", "long"),
    "pip": pytest("the Python package with python3 and the newest grpcio and protobuf", "cluster",
                  4, "-k", WITH_PIP).around(with_pip),
    "python-oldest": with_version("the oldest Python, grpcio and protobuf", "python=3.11.0",
                                  PYTHON_TESTS, "grpcio==1.51.*", "protobuf==4.21.*"),
    "python-exits": with_version("exits in Python 3.12.1, which refuses threads then",
                                 "python=3.12.1", PYTHON_EXITS),
    "python-newest": with_version("the newest Python", "python",
                                  f"{PYTHON_TESTS} or {EXITS} and (in_python or in_aio)"),
    "node-oldest": with_version("the oldest Node", "nodejs=18", NODE_TESTS),
    "node-newest": with_version("the newest Node", "nodejs", NODE_TESTS),
    "packages": pytest("Debian packages and the container image", "packages", 2,
                       guessed_s=60).around(with_packages),
    # The proxies are for micromamba and apt. The clusters do not inherit them.
    "kubernetes": pytest("the Helm chart on real Kubernetes", "kubernetes", 2, guessed_s=400,
                         **PROXIES).around(with_packages),
    **{f"debian-{n}": Part(f"the README's commands in a fresh Debian {n}", None, fresh_debian,
                           guessed_s=1500) for n in (12, 13)},
    "torture": pytest("torture", "torture", 2, guessed_s=30),
    "soak": soak(SOAK_MINUTES),
    "fuzz": Part("fuzzers", None, fuzz, lambda steps: FUZZERS, 2),
    "wal-asan": ctest("the slowest unit tests under AddressSanitizer and UBSan", "asan",
                      tests=SLOW_WITH_ASAN),
    "unit-tsan": ctest("threads under ThreadSanitizer", "tsan", tests=THREAD_TESTS),
    "cluster-asan": pytest("cluster tests under AddressSanitizer and UBSan", "cluster", 2,
                           tests=SMOKE_TESTS, preset="asan"),
    "cluster-tsan": pytest("cluster tests with eight threads under ThreadSanitizer", "cluster", 2,
                           tests=SMOKE_TESTS + PORT_TESTS, preset="tsan", REPLOG_TEST_THREADS="8"),
    "seeds": seeds("more seeds of the simulator", lambda: LONG_SEEDS),
    "old-seeds": seeds("seeds of the simulator that once found a bug", old_seeds),
    "mutants": mutants("deliberate bugs"),
    "shrink": mutants("smaller runs for deliberate bugs", "--shrink", tests=SHRUNK_BUGS),
    "clang": Part("warnings of clang", None, lambda steps: build(steps, "clang")),
    "analyzer": Part("clang-tidy on all files, with its path analyzer on the product", "release",
                     analyze, c_folders, guessed_s=30),
}
SHORT = ["unit", "cluster", "crossings", "quickstart", "first-seeds"]
LINT = ["lint", "lint-c"]
CI = ["types", "sim-and-wal", "cluster", "java", "first-pip", "crossings", "quickstart", "releases",
      "unit-asan", *LINT, "first-seeds"]
RUNS = {"short": SHORT, "fast": ["unit-asan", "wal-asan"], "ci": CI,
        "long": [name for name in PARTS if name not in [*CI, "debian-12"]]}
# These have no timers. They start early, and use the processor time that other parts leave.
BACKGROUND = [*LINT, "first-seeds", "seeds", "old-seeds", "mutants", "shrink", "clang", "analyzer"]
