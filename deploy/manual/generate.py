#!/usr/bin/env python3
"""Writes the documents to OUTPUT/doc. With --bin, also writes the manual pages to OUTPUT/man and
the completion for bash to OUTPUT/completions. Removes all other files from these directories."""

import argparse
import os
import pathlib
import time

import completion
import documents
import header_pages
import program_pages
from help_text import Help

ROOT = pathlib.Path(__file__).resolve().parents[2]


def update(directory, files):
    """Makes a directory contain exactly `files`, {path: bytes}. Writes only those that differ."""
    for path in list(directory.rglob("*")):
        if path.is_file() and str(path.relative_to(directory)) not in files:
            path.unlink()
    for name, content in files.items():
        path = directory / name
        if not path.exists() or path.read_bytes() != content:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.unlink(missing_ok=True)  # may belong to root after `sudo ninja install`
            path.write_bytes(content)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("output", type=pathlib.Path)
    parser.add_argument("--bin", type=pathlib.Path, help="directory of replog and replogd")
    parser.add_argument("--version", required=True, help="for the footer of the pages")
    parser.add_argument("--docdir", required=True, help="where the documents will be installed")
    args = parser.parse_args()
    update(args.output / "doc", documents.collect(ROOT))
    if not args.bin:
        return
    programs = [Help(args.bin.resolve() / name) for name in ("replog", "replogd")]
    epoch_s = int(os.environ.get("SOURCE_DATE_EPOCH") or time.time())
    date = time.strftime("%Y-%m-%d", time.gmtime(epoch_s))
    pages = [*program_pages.pages(*programs, ROOT, args.docdir),
             *header_pages.pages(ROOT, args.docdir)]
    if (importer := args.bin.resolve() / "replog-import").exists():
        pages.append(program_pages.import_page(Help(importer), programs[0], args.docdir))
    update(args.output / "man", {f"man{page.number}/{page.name}.{page.number}":
                                 page.render(args.version, date).encode() for page in pages})
    update(args.output / "completions",
           {program.name: completion.script(program).encode() for program in programs})


if __name__ == "__main__":
    main()
