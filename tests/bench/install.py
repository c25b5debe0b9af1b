"""Builds the programs that the loads need, into the cache of the tests. No service is installed."""

import functools
import os
import pathlib
import re
import shutil
import subprocess
import sys

import node_client
import s3_servers
from harness import Test
from npm import CACHE, cached
from processes import Failed

ROOT = pathlib.Path(__file__).resolve().parents[2]
PEERS = ROOT / "tests/bench/peers"
MODULE = PEERS / "load/go.mod"
PACKAGES = {"nats": "github.com/nats-io/nats-server/v2", "etcd": "go.etcd.io/etcd/server/v3",
            "load": "."}
NATS_TOOL = "github.com/nats-io/natscli/nats@v0.5.0"  # in go.mod, it would change parts of etcd
LIBRARIES = {"floor": [], "libraft": ["-lraft", "-luv"], "rocksdb": ["-lrocksdb"],
             "sqlite": ["-lsqlite3"]}


def step(*command: object, cwd: pathlib.Path = ROOT) -> None:
    try:
        subprocess.run([str(word) for word in command], cwd=cwd, stdout=sys.stderr, check=True,
                       timeout=1800)
    except (OSError, subprocess.SubprocessError) as error:
        raise Failed(str(error)) from None


def version_in(path: pathlib.Path, before: str) -> str:
    return re.findall(re.escape(before) + r"([\d.]+)", path.read_text())[0]


def versions() -> str:
    return (f"replog {version_in(ROOT / 'CMakeLists.txt', 'project(replog VERSION ')}, "
            f"Kafka {version_in(PEERS / 'pom.xml', '<kafka>')}, "
            f"NATS {version_in(MODULE, PACKAGES['nats'] + ' v')}, "
            f"etcd {version_in(MODULE, PACKAGES['etcd'] + ' v')}")


def replog(source: pathlib.Path = ROOT, *targets: str) -> pathlib.Path:
    step("cmake", "--preset", "release", cwd=source)
    step("cmake", "--build", "build", "-j", len(os.sched_getaffinity(0)), "--target",
         *(targets or ("replog", "replogd", "bench-workers", "client/kafka_import/all")),
         cwd=source)
    return source / "build/bin"


def release(name: str = r"\w+") -> pathlib.Path:
    """Returns a directory with the programs and bench-workers of a release, by default the last."""
    commit = re.findall(rf"(?m)^{name} (\w+)",
                        (ROOT / "tests/releases/releases.txt").read_text())[-1]

    def fill(directory: pathlib.Path) -> None:
        step("git", "clone", "-q", "--no-checkout", ROOT, source := directory / "source")
        step("git", "checkout", "-q", commit, cwd=source)
        build = replog(source, "replog", "replogd", "bench-workers").parent
        for program in ("bin/replog", "bin/replogd", "tests/bench-workers"):
            shutil.copy(build / program, directory)
        shutil.rmtree(source)

    return cached(CACHE, [], fill, f"bench-release-{commit[:7]}")


@functools.cache
def go() -> str:
    """Returns a compiler that accepts go.mod. That of Debian is too old."""
    wanted, prefix = version_in(MODULE, "\ngo "), CACHE / "bench-go"
    for program in ("go", str(prefix / "bin/go")):
        if shutil.which(program) and not subprocess.run(
                [program, "list", "-m"], cwd=MODULE.parent, capture_output=True).returncode:
            return program
    if not shutil.which("micromamba"):
        raise Failed(f"the peers need Go {wanted} or later: put it or micromamba into PATH")
    step("micromamba", "create", "-y", "-p", prefix, "-c", "conda-forge", f"go-nocgo>={wanted}")
    return program


def go_program(name: str) -> str:
    def fill(directory: pathlib.Path) -> None:
        step(go(), "build", "-o", directory / name, PACKAGES[name], cwd=MODULE.parent)
        step(go(), "vet", cwd=MODULE.parent)

    sources = sorted(MODULE.parent.iterdir()) if name == "load" else [MODULE]
    return str(cached(CACHE, sources, fill, f"bench-{name}") / name)


def nats_tool() -> str:
    def fill(directory: pathlib.Path) -> None:
        step("env", f"GOBIN={directory}", go(), "install", NATS_TOOL)

    return str(cached(CACHE, [], fill, f"bench-nats-tool-{NATS_TOOL.partition('@')[2]}") / "nats")


def c_program(name: str) -> str:
    sources = [PEERS / f"{name}.c", *sorted(PEERS.glob("*.h"))]
    return str(cached(CACHE, sources, lambda directory: step(
        "cc", "-O2", "-D_GNU_SOURCE", "-I.", "-Isrc", sources[0], *LIBRARIES[name], "-pthread",
        "-o", directory / name), f"bench-{name}") / name)


def kafka_classes() -> str:
    def fill(directory: pathlib.Path) -> None:
        shutil.copy(PEERS / "pom.xml", directory)
        step("mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=.",
             cwd=directory)

    return str(cached(CACHE, [PEERS / "pom.xml"], fill, "bench-kafka") / "*")


def python_load() -> list[str]:
    """Returns the command of library_load.py. -S hides the packages of Debian."""
    pins = PEERS / "requirements.txt"
    packages = cached(CACHE, [pins], lambda directory: step(
        sys.executable, "-m", "pip", "install", "--no-deps", "--only-binary", ":all:", "--target",
        directory, "-r", pins), "bench-python")
    return ["env", "-u", "GRPC_EXPERIMENTS", "-u", "GRPC_ENABLE_FORK_SUPPORT",  # from harness.py
            f"PYTHONPATH={ROOT}/client/python:{packages}", sys.executable, "-BSP",
            str(ROOT / "tests/bench/library_load.py")]


def node_load(bin_dir: str, directory: str) -> list[str]:
    """Returns the command of library_load.mjs, which it copies into `directory`."""
    source = ROOT / "tests/bench/library_load.mjs"
    return ["node", node_client.copy_of(Test(bin_dir, directory), source)]


def prepare(groups: list[str], loads: list[str], bin_dir: str) -> None:
    """Builds all that these groups need, so that a missing tool ends the run at its start."""
    needs = {("kafka", "jetstream", "etcd", "links", "libraries", "threads"):
             lambda: go_program("load"),
             ("replog", "kafka"): lambda: {"python", "python-small"} & {*loads} and python_load(),
             ("libraries",): lambda: (python_load(), node_client.installed(Test(bin_dir, ""))),
             ("archive",): lambda: s3_servers.program("minio"),
             ("bare",): lambda: (c_program("floor"), c_program("libraft")),
             ("wal",): lambda: (c_program("rocksdb"), c_program("sqlite")),
             ("kafka", "libraries", "imports", "disks"): kafka_classes,
             ("jetstream",): lambda: (go_program("nats"), nats_tool()),
             ("etcd", "links"): lambda: go_program("etcd"),
             ("instructions", "empty-jobs"): release}
    for prefixes, build in needs.items():
        if any(name.startswith(prefixes) for name in groups):
            build()
