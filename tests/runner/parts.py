"""Defines the parts of the tests, and the runs that consist of them."""

import collections
import dataclasses
import os
import pathlib
import re
import shutil
import sys
import tempfile
import threading
from collections.abc import Callable

from results import FAILED, SKIPPED, Result
from steps import Steps

PYTEST = [sys.executable, "-m", "pytest", "--color=no"]
SMOKE_TESTS = ["basic.three_nodes_hold_the_same_log", "failover.a_killed_follower_catches_up",
               "grpc.health_check_and_watch", "truncate.checkpoint_then_truncate",
               "failover.appends_survive_killed_leaders_exactly_once",
               "bundles.a_paused_stream_continues_within_its_bundle",
               "bundles.an_error_follows_the_replies_to_all_earlier_appends"]
PORT_TESTS = ["threads.producers_and_consumers_share_eight_threads",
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
EXITS = "(each_end_in_an_outage or each_end_with_refused)"
PYTHON_EXITS = "conformance_exits and in_python or python_readers and every_end"
PYTHON_TESTS = ("python and not long or in_aio and (conformance_producer or conformance_copies"
                " or exit_with_status)")
NODE_TESTS = f"(in_node or test_node) and (not long or {EXITS})"
THREAD_TESTS = ["test_client_producer", "test_replica_threads", "test_runs_store",
                "test_wal_commit"]
# These take longer than all other unit tests together. --ci runs the first group optimised.
WITHOUT_ASAN = [
    "test_raft_random", "test_state_compaction",
    *(f"test_replica_{name}" for name in ("cluster", "logs", "slow", "times")),
    *(f"test_wal_{name}" for name in (
        "begin_again", "contract", "crash", "damage", "name", "recovery", "repair", "salvage",
        "standalone_crash"))]
SLOW_WITH_ASAN = [*WITHOUT_ASAN, "test_store_damage", "test_wal_adopt", "test_wal_follow"]
LONG_SIM_TESTS = ["sim_old_seeds", "sim_shrink"]
SOAK_MINUTES = 3  # in --long, and the least for --soak
FEWER_PAGE_FAULTS = {"GLIBC_TUNABLES": "glibc.malloc.hugetlb=1"}
# For pip and apt. main.py removes them from the environment of the tests.
PROXIES = {name: value for name, value in os.environ.items() if name.lower().endswith("_proxy")}
FUZZERS = sorted(path.stem.removeprefix("fuzz_")
                 for path in pathlib.Path(__file__).parents[1].glob("fuzz/fuzz_*.c"))
TARGETS = {"tsan": ["replogd", "replog", *THREAD_TESTS],
           "fuzz": [f"fuzz_{name}" for name in FUZZERS]}
# A whole run of --ci builds only these targets.
CI_TARGETS = {"release": ["replogd", "replog", "replog_archive", "replog-wal_archive",
                          "documentation", "test-tools", *WITHOUT_ASAN],
              "asan": ["unit-tests", "rpc_server"]}

_built = set()
_build_locks = collections.defaultdict(threading.Lock)


def build(steps, preset):
    """Builds a preset once in a run. Returns true on success; a warning is a failure."""
    def show_progress(line):
        if found := re.match(r"\[(\d+00)/(\d+)\]", line):
            steps.show(f"    step {found[1]} of {found[2]}")

    script = 'cmake --preset "$0" "$1" && shift && cmake --build --preset "$0" -j 2 --target "$@"'
    argv = ["sh", "-c", script, preset, f"-DREPLOG_OMITTED_TESTS={';'.join(SLOW_WITH_ASAN)}",
            *TARGETS.get(preset, ["all"])]
    with _build_locks[preset]:
        if preset not in _built and steps.single(f"build {preset}", 1500, argv, show_progress,
                                                 FEWER_PAGE_FAULTS):
            _built.add(preset)
        return preset in _built


@dataclasses.dataclass
class Part:
    about: str
    preset: str | None
    function: Callable

    def run(self, steps):
        if not self.preset or build(steps, self.preset):
            self.function(steps)
        return steps.results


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


def ctest(directory, *selection, tests=()):
    def run(steps):
        names = steps.tests or tests
        only = ["-R", exactly(names)] if names else selection
        steps.suite(1500, ["ctest", "--test-dir", directory, *only, "-j", "3", "--no-tests=error",
                           "--output-on-failure"], from_ctest, failure_status=8)
        for name in sorted(set(names) - {result.test for result in steps.results}):
            steps.results.append(Result(FAILED, steps.part, name, "there is no such test"))
    return run


def pytest(suite, workers, *selection, tests=(), sanitizer=None, variables=None):
    def run(steps):
        only, env = [f"--only={name}" for name in steps.tests or tests], variables or {}
        argv = [*PYTEST, f"tests/{suite}", *(only or selection), *seed_option(steps),
                "-n", str(0 if len(only) == 1 else workers)]
        if sanitizer:
            argv.append(f"--bin=build-{sanitizer}/bin")
            env = {**env, "REPLOG_TEST_SLOW": "4",
                   "ASAN_OPTIONS": os.environ["ASAN_OPTIONS"] + ":detect_leaks=0"}
        steps.suite(5400 if "long" in selection else 2400, argv, env=env)
    return run


def soak(minutes: float) -> Part:
    def run(steps: Steps) -> None:
        steps.suite(1200 + 120 * minutes, [*PYTEST, "tests/soak", f"--minutes={minutes}",
                                           *(f"--only={name}" for name in steps.tests),
                                           *seed_option(steps)])
        for result in steps.results:
            result.details.append(" ".join([f"replay: tests/run.sh --soak {minutes:g}",
                                            *seed_option(steps)]))
    return Part("all features at once, with faults", "release", run)


def lint(*checks):
    return lambda steps: steps.suite(2400, ["bash", "tests/lint.sh", *(steps.tests or checks)])


def lint_new_code(steps: Steps) -> None:
    """Leaves out the files that are as in the newest release."""
    releases = pathlib.Path("tests/releases/releases.txt").read_text()
    commit = re.findall(r"(?m)^\w+ (\w+)", releases)[-1]
    steps.suite(2400, ["bash", "tests/lint.sh", "--since", commit,
                       *(steps.tests or ["headers", "tidy"])], env=FEWER_PAGE_FAULTS)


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


def packages(steps):
    if build_packages(steps):
        pytest("packages", 2)(steps)


def kubernetes(steps):
    """The proxies are for micromamba and apt. The clusters do not inherit them."""
    if build_packages(steps):
        pytest("kubernetes", 2, variables=PROXIES)(steps)


def pip(steps):
    """Installs a copy of client/python, because pip builds in the source directory."""
    with tempfile.TemporaryDirectory(dir=os.path.dirname(steps.log_path)) as directory:
        source, venv = shutil.copytree("client/python", f"{directory}/source"), f"{directory}/venv"
        script = '"$0" -m venv "$1" && "$1/bin/pip" install --only-binary grpcio,protobuf "$2"'
        script += " opentelemetry-instrumentation-grpc opentelemetry-sdk"

        def show_versions(line):
            if line.startswith("Successfully installed"):
                steps.show(f"    {line}")

        if steps.single("pip install", 600, ["sh", "-c", script, sys.executable, venv, source],
                        show_versions, PROXIES):
            pytest("cluster", 4, "-k", WITH_PIP, variables={"REPLOG_TEST_VENV": venv})(steps)


def with_version(package: str, selection: str, *pins: str) -> Callable[[Steps], None]:
    """Returns a part that tests a client with a Python or a Node from conda-forge."""
    def run(steps: Steps) -> None:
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
                pytest("cluster", 3, "-k", selection, variables=variables)(steps)
    return run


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


def seeds(steps):
    """Each test is a seed, or a range A..B."""
    for test in steps.tests or ["1001..1200", "6000..6040"]:
        numbers = test if ".." in test else f"{test}..{test}"
        steps.suite(9000, ["build/bin/replog-sim", "--seeds", numbers, "--jobs", "2", "--results"],
                    from_simulator, FEWER_PAGE_FAULTS)


def mutants(steps):
    steps.suite(10800, [sys.executable, "-u", "tests/sim/mutants.py", *steps.tests],
                env=FEWER_PAGE_FAULTS)


# Many unit and cluster tests wait for timers, so three or four share two processors.
PARTS = {
    "types": Part("types of the clients for Python and Node", "release",
                  pytest("cluster", 2, tests=["python.types_are_strict", "node.types"])),
    "unit": Part("unit tests and simulator", "release",
                 ctest("build", "-LE", "cluster|bench", "-E", exactly(LONG_SIM_TESTS))),
    "sim-and-wal": Part("the simulator, and some unit tests that unit-asan leaves out", "release",
                        ctest("build", "-R", exactly(["sim_.*", *WITHOUT_ASAN]),
                              "-E", exactly([*LONG_SIM_TESTS, "sim_same_trace"]))),
    "cluster": Part("cluster tests", "release", pytest("cluster", 4, "-m", "not long")),
    "java": Part("Kafka's Java client", "release", pytest("cluster", 1, tests=[
        "kafka_running.java_writes_and_reads_through_a_change_of_leader"])),
    "crossings": Part("each kind of data through some operations", "release",
                      pytest("crossings", 3, "-m", "not long")),
    "quickstart": Part("the quickstart", "release", quickstart),
    "releases": Part("the newest release", "release", pytest("releases", 3, "-m", "not long")),
    "unit-asan": Part("unit tests under AddressSanitizer and UBSan", "asan",
                      ctest("build-asan", "-LE", "cluster|bench|sim",
                            "-E", exactly(SLOW_WITH_ASAN))),
    "lint": Part("linters and type checkers that need no build", None, lint("--no-build")),
    "lint-c": Part("headers, and clang-tidy on changes since the newest release", "release",
                   lint_new_code),
    "cluster-long": Part("slow cluster tests", "release", pytest("cluster", 3, "-m", "long")),
    "crossings-long": Part("each kind of data through the other operations", "release",
                           pytest("crossings", 3, "-m", "long")),
    "releases-long": Part("older releases", "release", pytest("releases", 3, "-m", "long")),
    "old-seeds": Part("seeds of the simulator that once found a bug", "release",
                      ctest("build", tests=["sim_old_seeds"])),
    "pip": Part("the Python package with the newest grpcio and protobuf", "release", pip),
    "python-oldest": Part("the oldest Python, grpcio and protobuf", "release", with_version(
        "python=3.11.0", PYTHON_TESTS, "grpcio==1.51.*", "protobuf==4.21.*")),
    "python-exits": Part("exits in Python 3.12.1, which refuses threads then", "release",
                         with_version("python=3.12.1", PYTHON_EXITS)),
    "python-newest": Part("the newest Python", "release", with_version(
        "python", f"{PYTHON_TESTS} or {EXITS} and (in_python or in_aio)")),
    "node-oldest": Part("the oldest Node", "release", with_version("nodejs=18", NODE_TESTS)),
    "node-newest": Part("the newest Node", "release", with_version("nodejs", NODE_TESTS)),
    "packages": Part("Debian packages and the container image", "release", packages),
    "kubernetes": Part("the Helm chart on real Kubernetes", "release", kubernetes),
    "debian-12": Part("the README's commands in a fresh Debian 12", None, fresh_debian),
    "debian-13": Part("the README's commands in a fresh Debian 13", None, fresh_debian),
    "torture": Part("torture", "release", pytest("torture", 2)),
    "soak": soak(SOAK_MINUTES),
    "fuzz": Part("fuzzers", None, fuzz),
    "wal-asan": Part("the slowest unit tests under AddressSanitizer and UBSan", "asan",
                     ctest("build-asan", tests=SLOW_WITH_ASAN)),
    "unit-tsan": Part("threads under ThreadSanitizer", "tsan",
                      ctest("build-tsan", tests=THREAD_TESTS)),
    "cluster-asan": Part("cluster tests under AddressSanitizer and UBSan", "asan",
                         pytest("cluster", 2, tests=SMOKE_TESTS, sanitizer="asan")),
    "cluster-tsan": Part("cluster tests with eight threads under ThreadSanitizer", "tsan",
                         pytest("cluster", 2, tests=SMOKE_TESTS + PORT_TESTS, sanitizer="tsan",
                                variables={"REPLOG_TEST_THREADS": "8"})),
    "clang": Part("warnings of clang", None, lambda steps: build(steps, "clang")),
    "tidy": Part("clang-tidy on all files", "release", lint("tidy")),
    "analyzer": Part("the path analyzer of clang-tidy", "release", lint("analyzer")),
    "seeds": Part("more seeds of the simulator", "release", seeds),
    "mutants": Part("deliberate bugs", None, mutants),
    "shrink": Part("smaller runs for deliberate bugs", "release",
                   ctest("build", tests=["sim_shrink"])),
}
SHORT = ["unit", "cluster", "crossings", "quickstart"]
LINT = ["lint", "lint-c"]
CI = ["types", "sim-and-wal", "cluster", "java", "crossings", "quickstart", "releases", "unit-asan",
      *LINT]
RUNS = {"short": SHORT, "fast": ["unit-asan", "wal-asan"], "ci": CI,
        "long": [name for name in PARTS if name not in [*CI, "debian-12"] or name == "quickstart"]}
# These have no timers. They start early, and use the processor time that other parts leave.
BACKGROUND = [*LINT, "clang", "tidy", "analyzer", "seeds", "mutants"]
