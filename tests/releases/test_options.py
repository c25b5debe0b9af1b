"""Tests that the options of all releases exist, and that their abbreviations keep their meaning."""

import re
import subprocess

import pytest

from harness import PATIENCE, SLOW, check, equal
from versions import NEWEST, RELEASES, release

TOPIC_COMMANDS = ["topic consume", "topic copy", "topic get", "topic produce"]


def answer(*argv):
    """Returns all output of a command that ends at once. Much faster than Test.run."""
    return subprocess.run(argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, timeout=10 * SLOW * PATIENCE).stdout


def options_of(program, *command):
    """Returns the names that the help mentions and the program accepts. -Z ends each attempt."""
    text = answer(program, *command, "--help") + answer(program, "--help")
    names = [name for name in sorted(set(re.findall(r"--[a-z][-a-z]*[a-z]", text)))
             if not re.search(f"(unknown|unrecognized|ambiguous) option '?{name}",
                              answer(program, *command, name, "-Z", "-Z"))]
    check("--help" in names and len(names) >= 4, f"options of {command}: {names}")
    # The help also mentions options of other programs, which may abbreviate one of this program.
    return [name for name in names if not any(
        other.startswith(f"{name}-") and f"'{other}' needs" in answer(program, *command, name)
        for other in names)]


def add_spellings(spellings, names):
    """Adds each name, and its abbreviations that are unique among `names`, to a dict of sets."""
    for name in names:
        unique = [name[:n] for n in range(3, len(name))
                  if sum(other.startswith(name[:n]) for other in names) == 1]
        spellings.setdefault(name, {name}).update(unique)


def check_replog(t, releases, limit=None):
    """Returns the checked spellings of the options of each command. With `limit`, checks only
    that many of each option, the shortest first: a new option endangers those most."""
    commands = {}
    for old in (release(t, name) for name in releases):
        listed = re.findall(r"(?m)^  ([a-z][-a-z]+)  ", answer(old.replog, "--help"))
        for command in ("", *listed, *["wal bench"] * (not old.is_0_1),
                        *["log copy"] * (old.level >= 7), *TOPIC_COMMANDS * old.has_transactions):
            names = options_of(old.replog, *command.split())
            add_spellings(commands.setdefault(command, {}), names)
    for command, spellings in commands.items():
        argv = (t.replog, *command.split())
        for name, words in spellings.items():  # both errors contain the full name of the option
            is_flag = "takes no value" in answer(*argv, f"{name}=", "-Z")
            for word in sorted(words)[:limit]:
                text = answer(*argv, word + "=" * is_flag)
                # With a duration, this one still means --timeout: see test_cli_records.py.
                shown = word if (command, word) == ("append", "--time") else name
                check(re.search(f"option '{shown}' (takes no|needs a) value", text),
                      f"{command} {word} means {name}: {text}")
    return commands


def check_replogd(t, releases):
    """Returns the checked spellings of each option."""
    spellings = {}
    for name in releases:
        add_spellings(spellings, options_of(release(t, name).replogd))
    for name, words in spellings.items():
        wanted = answer(t.replogd, name)  # such as "--dir needs a value"
        check("unknown option" not in wanted, wanted)
        for word in words:
            equal(answer(t.replogd, word), wanted, word)
    return spellings


def test_the_newest_release(t):
    check("--tt" in check_replog(t, [NEWEST], limit=1)["append"]["--ttl"], "--tt was checked")
    check("--loca" in check_replogd(t, [NEWEST])["--local-bytes"], "--loca was checked")


@pytest.mark.long
def test_replog(t):
    check("--f" in check_replog(t, RELEASES)["append"]["--file"], "--f was checked")


@pytest.mark.long
def test_replogd(t):
    check("--log" in check_replogd(t, RELEASES)["--log-level"], "--log was checked")
