"""Reads the two lists of the tests that the short run and CI leave to --long."""

import fnmatch
import functools
import pathlib
import re

TESTS = pathlib.Path(__file__).absolute().parents[1]
SLOW = TESTS / "slow.txt"  # derived by runner/selection.py
LARGE = TESTS / "cluster/large.txt"
LENGTHY_S = 4


@functools.cache
def slow_seconds() -> dict[str, int]:
    """Returns the seconds of each test in slow.txt, by "SUITE:NAME"."""
    return {key: int(seconds)
            for seconds, key in re.findall(r"(?m)^ *(\d+) (.*)", SLOW.read_text())}


@functools.cache
def large_patterns() -> list[str]:
    return re.findall(r"(?m)^[^#\n].*", LARGE.read_text())


def markers_of(suite: str, name: str) -> list[str]:
    """pytest.ini explains the markers."""
    if suite == "cluster" and any(fnmatch.fnmatchcase(name, p) for p in large_patterns()):
        return ["never_short", "long", "lengthy"]
    seconds = slow_seconds().get(f"{suite}:{name}")
    if seconds is None:
        return []
    return ["long", "lengthy"] if seconds >= LENGTHY_S else ["long"]
