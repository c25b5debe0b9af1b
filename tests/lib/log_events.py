"""Finds events in the logs of members. A check that an event is absent would pass for ever once
that event has another name, so these functions refuse what the product does not log."""

import functools
import pathlib
import re

from documents import ROOT
from harness import check

SET_ASIDE = "damaged_log_set_aside", "damaged_store_set_aside"


@functools.cache
def source():
    return "\n".join(path.read_text() for top in ("src", "server")
                     for path in pathlib.Path(ROOT, top).rglob("*.[ch]"))


@functools.cache
def known_events():
    """The name is the third argument, which may choose between two literals."""
    names = re.findall(r'\blog_(?:event|problem|solved|write)\([^,]+,[^,]+,([^,;]+)', source())
    return set(re.findall(r'"(\w+)"', "".join(names)))


def lines_of(log, *events, text=""):
    """Returns the lines with one of the events. They must also have `text`, which is part of a
    string in the source."""
    if unknown := set(events) - known_events():
        raise ValueError(f"the product has no event {min(unknown)}")
    if text and not re.search(rf'"[^"\n]*{re.escape(text)}[^"\n]*"', source()):
        raise ValueError(f"the product has no text '{text}'")
    return [line for line in log.splitlines() if text in line and set(events) & set(line.split())]


def check_unlogged(nodes, *events, text=""):
    for node in nodes:
        lines = lines_of(node.log(), *events, text=text)
        check(not lines, f"member {node.id} has logged {lines[:1]}")
