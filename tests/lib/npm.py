"""Provides the npm packages of the tests."""

import fcntl
import hashlib
import os
import pathlib
import shutil
import subprocess
import tempfile

from harness import check, needs

CLIENTS = pathlib.Path(__file__).resolve().parents[1] / "cluster/clients"
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache"),
                     "replog-tests")


def cached(parent, sources, fill, name="node"):
    """Returns a directory in `parent`. Calls fill(directory) once for each content of the files
    `sources`, even if tests run concurrently."""
    digest = hashlib.sha256(b"".join(path.read_bytes() for path in sources)).hexdigest()
    directory = parent / f"{name}-{digest[:16]}"
    parent.mkdir(parents=True, exist_ok=True)
    with open(parent / f"{name}.lock", "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not directory.is_dir():
            with tempfile.TemporaryDirectory(dir=parent) as temporary:
                new = pathlib.Path(temporary, "new")
                new.mkdir()
                fill(new)
                new.rename(directory)
    return directory


def node_modules(project=CLIENTS):
    """Returns the directory of the packages in the package-lock.json of a directory."""
    needs(shutil.which("node") and shutil.which("npm"), "no Node.js")
    sources = [project / "package.json", project / "package-lock.json"]

    def install(directory):
        for path in sources:
            shutil.copy(path, directory)
        done = subprocess.run(["npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund"],
                              cwd=directory, capture_output=True, timeout=200, check=False)
        check(done.returncode == 0, f"npm ci failed for {project}: {done.stderr[-300:]}")

    return cached(CACHE, sources, install) / "node_modules"
