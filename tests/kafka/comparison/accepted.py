"""Reads differences.txt, which describes its own format."""

import functools
import pathlib
import re

from harness import check

SIGNS = {"*": ".*", "#": r"\d+", "{": "(?:", "|": "|", "}": ")"}


@functools.cache
def patterns():
    text, found = pathlib.Path(__file__).with_name("differences.txt").read_text(), []
    for paragraph in re.sub(r"(?<=\|)\n +|\n +(?= )", "", text).split("\n\n"):
        check(paragraph.startswith("# "), f"a difference lacks its reason: {paragraph}")
        found += [re.compile("".join(SIGNS.get(c) or re.escape(c) for c in line))
                  for line in paragraph.splitlines() if not line.startswith("#")]
    return found


def is_accepted(difference):
    return any(pattern.fullmatch(difference) for pattern in patterns())
