"""Installs the package in client/node, and writes programs that use it."""

import contextlib
import os
import pathlib
import shutil

import documents
from npm import CLIENTS, cached, node_modules

ROOT = pathlib.Path(documents.ROOT)
MODULE, README = ROOT / "client/node", "client/node/README.md"


def installed(t):
    """Returns node_modules of a project into which npm has installed the package. Its dependencies
    are the pinned ones of the tests, so that this needs no network."""
    packages = node_modules()
    sources = [ROOT / "proto/replog.proto", MODULE / "package.json", MODULE / "tsconfig.json",
               *sorted(MODULE.glob("src/*.ts"))]
    manifests = [CLIENTS / "package.json", CLIENTS / "package-lock.json"]

    def install(project):
        for path in sources:
            copy = project / "source" / path.relative_to(ROOT)
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(path, copy)
        shutil.copytree(packages.parent, project, symlinks=True, dirs_exist_ok=True)
        env = {**os.environ, "REPLOG": str(project / "source"), "npm_config_offline": "true",
               "npm_config_audit": "false"}
        # The first command only downloads the dependencies.
        for command in documents.commands_of(README, "Install")[0].splitlines()[1:]:
            t.run("sh", "-c", command, cwd=project, env=env, timeout=120).ok()

    build = pathlib.Path(t.replog).resolve().parents[1]
    return cached(build / "tests", [*sources, *manifests, ROOT / README], install) / "node_modules"


def program(t, name, text):
    """Writes a program that can import the package, and returns its path."""
    path = pathlib.Path(t.dir, name)
    if not path.exists():
        with contextlib.suppress(FileExistsError):
            path.with_name("node_modules").symlink_to(installed(t))
        path.write_text(text, "utf-8")
    return str(path)


def copy_of(t, path):
    return program(t, path.name, path.read_text("utf-8"))


def driver(t):
    """Returns the argv of the driver for test_conformance.py."""
    return ["node", copy_of(t, ROOT / "tests/conformance/driver.mjs")]
