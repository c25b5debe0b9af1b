#!/usr/bin/env python3
"""Writes the reference of commands and settings from the output of --help: OUTPUT/commands.md, and
a page for each command in OUTPUT/commands. Removes all other pages from that directory. A build
without replog-import keeps the committed page of that program."""

import argparse
import pathlib
import re
import textwrap
from collections.abc import Iterator

from help_text import Help
from layout import Block

ROOT = pathlib.Path(__file__).resolve().parents[2]
COLUMNS = 100
INDEX = "commands.md"
NOTICE = "<!-- Generated from --help by deploy/manual/reference.py. Do not edit. -->"
INTRODUCTION = ("These pages have the text of `--help`, as do the manual pages. This one describes "
                "the command line `replog`. [`replogd`](commands/replogd.md) has the settings of a "
                "member. [`replog-import`](commands/replog-import.md) moves topics from Kafka.")
IMPORT_PAGE = "commands/replog-import.md"
NO_SETTINGS = ("config", "help", "version")
# Words that are shown as code: quoted commands, options, identifiers, and fields with <TAB>.
LITERAL_RE = re.compile(r"`([^`]+)`|(?<!\w)'(replogd? [^']+)'"
                        r"|((?<![\w-])--[a-z][a-z0-9-]*|\b(?:\w+<TAB>)+\w+|\b\w+(?:_\w+)+\b)")


def escape(text: str) -> str:
    return re.sub(r"[\\`*_<\[\]$~&]", r"\\\g<0>", text)


def prose(text: str) -> str:
    parts, end = [], 0
    for match in LITERAL_RE.finditer(text):
        parts += [escape(text[end:match.start()]), f"`{match[1] or match[2] or match[3]}`"]
        end = match.end()
    return "".join(parts) + escape(text[end:])


def wrap(text: str, first: str = "") -> str:
    """Wraps a paragraph. No further line begins with the mark of a list, a heading or a quote."""
    text = re.sub(r" (?=(?:[-+=]+|#+|\d+[.)])(?: |$)|>)", "\0", text)
    return textwrap.fill(text, COLUMNS, initial_indent=first, subsequent_indent=" " * len(first),
                         break_long_words=False, break_on_hyphens=False).replace("\0", " ")


def code(text: str) -> str:
    return f"```text\n{text}\n```"


def file_of(command: Help) -> str:
    return command.name.removeprefix("replog ").replace(" ", "-") + ".md"


def tag_of(block: Block, command: Help) -> str:
    """Returns the tag of a list item, with the link to its page or the name of its setting."""
    tag = f"`{block.tag}`"
    for child in command.children:
        if child.name == f"{command.name} {block.tag}":
            return f"[{tag}]({'commands/' * (command.name == 'replog')}{file_of(child)})"
    option = re.search(r"--([\w-]+)", block.tag)
    if command.name == "replogd" and block.kind == "option" and option:
        if option[1] not in NO_SETTINGS:
            tag += f", setting `{option[1].replace('-', '_')}`"
    return tag + r" \*" * block.starred


def paragraphs(blocks: list[Block], command: Help) -> Iterator[str]:
    """Yields the Markdown of the blocks. Successive items form one list."""
    items: list[str] = []
    for block in blocks:
        if block.kind in ("text", "code"):
            yield "\n".join(items)
            items = []
            yield code(block.text) if block.kind == "code" else wrap(prose(block.text))
        elif re.fullmatch(r"\d+\.", block.tag):
            items.append(wrap(prose(block.text), f"{block.tag} "))
        else:
            text = ": ".join(filter(None, (tag_of(block, command), prose(block.text))))
            items.append(wrap(text, "- "))
    yield "\n".join(items)


def page(command: Help, title: str, introduction: str) -> str:
    usages = (textwrap.fill(f"{command.name} {usage}", COLUMNS, subsequent_indent=" " * 4,
                            break_on_hyphens=False) for usage in command.usages)
    parts = [NOTICE, f"# {title}", wrap(introduction), code("\n".join(usages)),
             *paragraphs(command.body, command)]
    for heading, blocks in command.sections.items():
        parts += ["## JSON" if heading == "json" else f"## {heading.capitalize()}",
                  *paragraphs(blocks, command)]
    return "\n\n".join(filter(None, parts)) + "\n"


def command_pages(parent: Help) -> Iterator[tuple[str, str]]:
    for command in parent.children:
        yield f"commands/{file_of(command)}", page(
            command, command.name, f"[`replog`](../{INDEX}) has the options of all commands.")
        yield from command_pages(command)


def import_page(program: pathlib.Path) -> str:
    if not program.exists():
        return (ROOT / "docs/reference" / IMPORT_PAGE).read_text(encoding="utf-8")
    return page(Help(program), program.name,  # type: ignore[no-untyped-call]
                f"[`replog`](../{INDEX}) has the options that select the cluster.")


def pages(programs: pathlib.Path) -> dict[str, str]:
    """Returns the text of each page, by its path in the output."""
    client, server = (Help(programs / name)  # type: ignore[no-untyped-call]
                      for name in ("replog", "replogd"))
    return {INDEX: page(client, "Commands and settings", INTRODUCTION),
            f"commands/{file_of(server)}": page(
                server, "replogd and its settings",
                "[Settings](../../operate/settings.md) explains how to change them."),
            IMPORT_PAGE: import_page(programs / "replog-import"),
            **dict(command_pages(client))}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("output", type=pathlib.Path, nargs="?", default=ROOT / "docs/reference",
                        help="default: docs/reference")
    parser.add_argument("--bin", type=pathlib.Path, default=ROOT / "build/bin",
                        help="directory of replog and replogd (default: build/bin)")
    args = parser.parse_args()
    if not all((args.bin / name).is_file() for name in ("replog", "replogd")):
        parser.error(f"{args.bin} lacks replog or replogd: build them, or give --bin")
    texts = pages(args.bin.resolve())
    (args.output / "commands").mkdir(parents=True, exist_ok=True)
    for path in args.output.glob("commands/*.md"):
        if f"commands/{path.name}" not in texts:
            path.unlink()
    for name, text in texts.items():
        (args.output / name).write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main()
