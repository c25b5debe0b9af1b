"""Reads commands and programs from the documents, so that tests run them as they are printed."""

import os
import re
import textwrap

from harness import check

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))


def text_of(path):
    """Returns a file of the source."""
    with open(os.path.join(ROOT, path), encoding="utf-8") as f:
        return f.read()


def blocks_of(document, language):
    """Returns the fenced blocks in a language."""
    return re.findall(rf"```{language}\n(.*?)```", text_of(document), re.S)


def commands_of(document, title):
    """Returns the indented blocks of a section."""
    part = "\n" + re.split(r"\n#", text_of(document).split(f"# {title}\n")[1])[0]
    blocks = re.findall(r"\n\n((?:    .*\n|\n(?=    ))+)", part)
    check(blocks, f"no commands under {title!r}")
    return [textwrap.dedent(block) for block in blocks]
