"""Builds released commits from the git history. A change of this file invalidates the cache."""

import fcntl
import pathlib
import shutil

from documents import ROOT
from harness import needs
from npm import CACHE, cached

# -O0 halves the time. -g is for abidiff. -w, because a later compiler may warn about code that
# cannot change.
CMAKE = ["cmake", "-G", "Ninja", "-DCMAKE_BUILD_TYPE=None", "-DCMAKE_C_FLAGS=-O0 -g -w",
         "-DREPLOG_TESTS=OFF", "-DREPLOG_DOCUMENTATION=OFF", "-DREPLOG_SHARED=ON"]


def build(t, source, directory, *targets, options=()):
    t.run(*CMAKE, *options, "-S", source, "-B", directory, timeout=60).ok()
    t.run("cmake", "--build", directory, "-j", "2", "--target", *targets, timeout=150).ok()


def built_commit(t, commit, has_shared_library):
    """Returns a directory with the source of a commit, and with bin/ and lib/ in build/."""
    needs(shutil.which("git") and t.run("git", "-C", ROOT, "cat-file", "-e", commit).rc == 0,
          f"the git history lacks the release {commit[:7]}: use a full clone")

    def fill(source):
        archive = t.run("git", "-C", ROOT, "archive", commit).ok().out
        t.run("tar", "-xmC", source, stdin=archive).ok()
        build(t, source, source / "objects", "replog", "replogd", "replog_archive",
              "replog-wal_archive", *["replog_shared"] * has_shared_library)
        for part in ("bin", "lib"):
            shutil.copytree(source / "objects" / part, source / "build" / part, symlinks=True)
        shutil.rmtree(source / "objects")

    return cached(CACHE, [pathlib.Path(__file__)], fill, f"release-{commit[:7]}")


def shared_library(t):
    """Returns a directory with libreplog.so.0 of this source, which the presets do not build."""
    directory = pathlib.Path(t.replog).parents[1] / "tests/shared"
    directory.mkdir(parents=True, exist_ok=True)
    with open(directory / "lock", "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        build(t, ROOT, directory, "replog_shared")
    return directory / "lib"
