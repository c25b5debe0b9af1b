#!/usr/bin/env python3
"""Builds programs that contain the deliberate bugs of mutants.txt. The environment variable
REPLOG_MUTANT=NAME activates one of them.

usage: tests/sim/mutant_build.py DIR [TARGET...]    builds in DIR; default target: replog-sim
       tests/sim/mutant_build.py --check            only checks that edits apply and scenarios exist

DIR gets the edited copies of src/, server/ and client/, and links to everything else. The programs
are built in DIR/build: with the same relative paths, ccache has the objects of unedited files.
"""

import argparse
import collections
import pathlib
import re
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent
LIST = HERE / "mutants.txt"
EDITED = ("src", "server", "client")
LINKED = ("CMakeLists.txt", "README.md", "CHANGELOG.md", "cmake", "deploy", "docs", "include",
          "proto", "tests")

Edit = collections.namedtuple("Edit", "mutant file old new")
Scenario = collections.namedtuple("Scenario", "program test")


def read_list():
    """Returns ({name: Scenario or None}, [Edit])."""
    bugs, edits, name, file, old, new = {}, [], None, None, [], []

    def end_edit():
        if file:
            edits.append(Edit(name, file, "".join(old), "".join(new)))

    for number, line in enumerate(LIST.read_text().splitlines(keepends=True), 1):
        header = re.fullmatch(r"([A-Z][A-Z0-9_]*)(?: (test_\w+) (\w+))?\n", line)
        if file and line[0] in " -+":
            if line[0] != "+":
                old.append(line[1:])
            if line[0] != "-":
                new.append(line[1:])
        elif header or line.startswith("@ ") or line[0] in "#\n":
            end_edit()
            file, old, new = None, [], []
            if header:
                name = header[1]
                bugs[name] = Scenario(header[2], header[3]) if header[2] else None
            elif line[0] == "@":
                file = line[2:].strip()
        elif not line.startswith("    "):
            sys.exit(f"{LIST}:{number}: neither a name, a sentence nor an edit")
    end_edit()
    return bugs, edits


def apply(edits):
    """Returns ({file: edited text}, [message for each edit that does not apply])."""
    original, edited, errors = {}, {}, []
    for e in edits:
        if e.file not in original:
            path = ROOT / e.file
            original[e.file] = edited[e.file] = "\n" + (path.read_text() if path.exists() else "")
        found = [text[e.file].count("\n" + e.old) for text in (original, edited)]
        if f"MUTANT({e.mutant})" not in e.new:
            errors.append(f"{e.mutant}: an edit of {e.file} does not use MUTANT({e.mutant})")
            continue
        if found != [1, 1]:
            errors.append(f"{e.mutant}: {e.file} has the old text {found[0]} times, after the "
                          f"edits of other bugs {found[1]} times:\n{e.old}")
            continue
        edited[e.file] = edited[e.file].replace("\n" + e.old, "\n" + e.new)
    return {file: text[1:] for file, text in edited.items()}, errors


def exists(scenario):
    source = ROOT / "tests" / "unit" / f"{scenario.program}.c"
    return source.is_file() and f"void {scenario.test}(" in source.read_text()


def write(path, text):
    """Writes a file only if it changes, so that little is built again."""
    if not path.is_file() or path.read_text() != text:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)


def make_source(source, bugs, edits):
    edited, errors = apply(edits)
    if errors:
        sys.exit("\n".join(errors))
    table = " \\\n".join(f"    X({name})" for name in bugs)
    generated = {"src/base/mutant.h": (HERE / "mutant.h").read_text(),
                 "src/base/mutant.c": (HERE / "mutant.c").read_text(),
                 "src/base/mutant_table.h": f"#define MUTANT_TABLE(X) \\\n{table}\n"}
    for file, text in edited.items():
        generated[file] = f'#include "base/mutant.h"\n#line 1\n{text}'
    for top in EDITED:
        for path in (ROOT / top).rglob("*"):
            if path.is_file() and path.suffix != ".pyc":
                generated.setdefault(str(path.relative_to(ROOT)), None)
    for file, text in generated.items():
        write(source / file, text if text is not None else (ROOT / file).read_text())
    for top in EDITED:
        for path in list((source / top).rglob("*")):
            if path.is_file() and str(path.relative_to(source)) not in generated:
                path.unlink()
    for name in LINKED:
        if not (source / name).is_symlink():
            (source / name).symlink_to(ROOT / name)


def build(directory, targets=("replog-sim",), jobs=2):
    """Builds the targets and returns the directory of the programs."""
    source = directory.resolve()
    if source == ROOT or (source.is_dir() and any(source.iterdir())
                          and not (source / "src/base/mutant.h").exists()):
        sys.exit(f"mutant_build.py: {source} has other files: remove it first")
    directory = source / "build"
    make_source(source, *read_list())
    # An edit may make a test link the very functions that it replaces. Its own come first.
    subprocess.run(["cmake", "-S", source, "-B", directory, "-G", "Ninja",
                    "-DCMAKE_BUILD_TYPE=Release", "-DREPLOG_DOCUMENTATION=OFF",
                    "-DCMAKE_EXE_LINKER_FLAGS=-Wl,--allow-multiple-definition"],
                   check=True, stdout=subprocess.DEVNULL)
    built = subprocess.run(["cmake", "--build", directory, "-j", str(jobs), "--target", *targets],
                           check=False, stdout=subprocess.PIPE, text=True)
    if built.returncode != 0:
        sys.exit(built.stdout[-3000:])
    return directory / "bin"


def main():
    parser = argparse.ArgumentParser(usage=__doc__.split("usage: ")[1])
    parser.add_argument("--check", action="store_true")
    parser.add_argument("--jobs", type=int, default=2)
    parser.add_argument("directory", nargs="?", type=pathlib.Path)
    parser.add_argument("targets", nargs="*")
    args = parser.parse_args()
    if args.check:
        bugs, edits = read_list()
        errors = apply(edits)[1]
        errors += [f"{name}: no edit" for name in bugs if name not in {e.mutant for e in edits}]
        errors += [f"{name}: tests/unit/{s.program}.c has no test {s.test}"
                   for name, s in bugs.items() if s and not exists(s)]
        print("\n".join(errors) or f"{len(bugs)} deliberate bugs, {len(edits)} edits apply")
        return 1 if errors else 0
    if not args.directory:
        parser.error("DIR is missing")
    print(build(args.directory, args.targets or ["replog-sim"], args.jobs))
    return 0


if __name__ == "__main__":
    sys.exit(main())
