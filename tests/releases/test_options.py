"""Tests that the options of the newest release exist, and that no abbreviation of one has got
another meaning."""

import re
import subprocess

from harness import PATIENCE, SLOW, check
from versions import NEWEST, release

SUBCOMMANDS = ["wal bench", "log copy", "topic consume", "topic copy", "topic get", "topic produce"]


def answer(*argv):
    """Returns all output of a command that ends at once. Much faster than Test.run."""
    return subprocess.run(argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, timeout=10 * SLOW * PATIENCE).stdout


def is_flag(argv, name):
    return "takes no value" in answer(*argv, f"{name}=", "-Z")


def options_of(program, *command):
    """Returns the names that the help mentions and the program accepts. -Z ends each attempt."""
    text = answer(program, *command, "--help") + answer(program, "--help")
    names = [name for name in sorted(set(re.findall(r"--[a-z][-a-z]*[a-z]", text)))
             if not re.search(f"(unknown|unrecognized|ambiguous) option '?{name}",
                              answer(program, *command, name, "-Z", "-Z"))]
    check("--help" in names and len(names) >= 4, f"options of {command}: {names}")
    # The help also mentions options of other programs, which may abbreviate one of this program.
    return [name for name in names if is_flag([program, *command], name) or not any(
        other.startswith(f"{name}-") and f"'{other}' needs" in answer(program, *command, name)
        for other in names)]


def check_options(argv, names):
    """Returns the checked words: each name, and its shortest abbreviation, which a new option
    endangers most. That one may have become ambiguous, but then the error must name the option."""
    checked = []
    for name in names:
        unique = [name[:n] for n in range(3, len(name))
                  if sum(other.startswith(name[:n]) for other in names) == 1]
        end = "=" * is_flag(argv, name)  # with it, no command runs
        wanted = answer(*argv, name + end)  # such as "--dir needs a value"
        check(not re.search("(unknown|ambiguous) option", wanted), f"{argv} {name}: {wanted}")
        for word in unique[:1]:
            text = answer(*argv, word + end)
            check(text == wanted or re.search(rf"ambiguous option.* {name}[\s;]", text),
                  f"{argv} {word} means {name}: {text}")
        checked += [name, *unique[:1]]
    return checked


def test_replog(t):
    old = release(t, NEWEST).replog
    listed = re.findall(r"(?m)^  ([a-z][-a-z]+)  ", answer(old, "--help"))
    checked = {command: check_options([t.replog, *command.split()],
                                      options_of(old, *command.split()))
               for command in ("", *listed, *SUBCOMMANDS)}
    check("--tt" in checked["append"], "--tt was checked")
    text = answer(t.replog, "append", "--f", "-")
    check("ambiguous option '--f': write --file or --format" in text, text)


def test_replogd(t):
    names = [name for name in options_of(release(t, NEWEST).replogd)
             if name != "--feature-level"]  # a member refuses it
    check("--loc" in check_options([t.replogd], names), "--loc was checked")
