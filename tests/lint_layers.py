#!/usr/bin/env python3
"""Checks the layers of the source. Prints each violation, and exits with 1 if there is one.

- A file includes only the folders that the table in docs/internals/architecture.md permits.
- A private header is included only below its folder.
- No folder has more than MAX_FILES files.
- The files of client/lib form no circle, by includes or by using each other's functions.
- Each part of the core's state is written by one file, and so is each unreplicated field of a named
  log. This is a search in the text: it finds assignments, memcpy and its relatives, and mutable
  pointers, but no writes inside a callee.
"""
import collections
import graphlib
import re
import sys
from collections.abc import Iterator
from pathlib import Path

TABLE = "docs/internals/architecture.md"
PRIVATE = [(r"src/core/(?!core\.h|jobs/job_shares\.h)", "src/core/"),
           (r"src/wal/wal_impl\.h", "src/wal/"),
           (r"src/raft/raft_impl\.h", "src/raft/"),
           (r"src/rpc/\w+_impl\.h", "src/rpc/")]
MAX_FILES = 38
SHARED_FIELDS = {"c->publish"}
# The parts of a named log (log_parts.h), and the folders that may write them.
LOG_PARTS = {"log->leader.": "src/core/", "log->applier.": "src/state/", "log->observed.": "src/"}
# Writers in addition to the owner of a field. log_parts.h describes them.
SECOND_WRITERS = {("log->applier.is_touched", "src/runs/recover.c"),
                  ("log->observed.released_seq", "src/state/tables/transactions.c"),
                  ("log->observed.samples", "src/state/tables/log_table.c")}
FIELD = r"\b((?:c->|p->|log->\w+\.)\w+)[\w.]*"
WRITES = [rf"{FIELD} *(?:(?:[-+*/%|&^]|<<|>>)?=(?!=)|\+\+|--)",
          rf"(?:\+\+|--){FIELD}",
          rf"\bmem(?:set|cpy|move)\(&?{FIELD}",
          rf"(?<!const )struct \w+ \*\w+ = &{FIELD};"]

# Comments, literals, and the tags of structs, which may equal the name of a function.
NO_NAMES = r"""(?s)/\*.*?\*/|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|(?<=\bstruct )\w+"""
PROTOTYPE = r"(?m)^\w[^;{]*\);"
DEFINITION = r"(?m)^(?!static\b)\w[^\n(]*\b(\w+)\([^;{]*\{"


def read_table(root):
    """Returns {folder: all folders that it may use}. A row may name only rows above it."""
    allowed = {}
    row = r"^\| \[?`((?:src|server|client)[\w/]*)`[^|]*\|[^|]*\|([^|]*)\|$"
    for folder, uses in re.findall(row, (root / TABLE).read_text(), re.M):
        allowed[folder] = {folder, "src/base", "src/base/parsers"}
        for name in re.findall(r"`([\w/]+)`", uses):
            if name not in allowed:
                sys.exit(f"{TABLE}: {folder} uses {name}, which is no row above it")
            allowed[folder] |= allowed[name]
    return allowed


def sources(root, *tops):
    for top in tops:
        for path in sorted((root / top).rglob("*.[ch]*")):
            if path.suffix in (".c", ".cc", ".h") and "node_modules" not in path.parts:
                yield path.relative_to(root), path.read_text()


def check_includes(root):
    allowed = read_table(root)
    for path, text in sources(root, "src", "server", "client"):
        if str(path.parent) not in allowed:
            yield f"{path}: add its folder to the table in {TABLE}"
            continue
        for name in re.findall(r'^# *include *["<](.*?)[">]', text, re.M):
            places = (path.parent / name, Path("src", name), Path(name))
            header = next((place for place in places if (root / place).is_file()), None)
            if not header:  # of the system, public or generated
                continue
            if str(header.parent) not in allowed[str(path.parent)]:
                yield f"{path}: includes {name}, but {path.parent} may not use {header.parent}"
            for pattern, owner in PRIVATE:
                if re.match(pattern, str(header)) and not str(path).startswith(owner):
                    yield f"{path}: includes {name}, which is private to {owner}"


def check_sizes(root: Path) -> Iterator[str]:
    sizes = collections.Counter(path.parent for path, _ in sources(root, "src", "server", "client"))
    for folder, n in sizes.items():
        if n > MAX_FILES:
            yield f"{folder} has {n} C files and headers, limit {MAX_FILES}: divide it"


def check_circles(root: Path, folder: str) -> Iterator[str]:
    """Reports one circle. A source and the header with its name count as one file."""
    texts: dict[str, str] = collections.defaultdict(str)
    for path, text in sources(root, folder):
        texts[path.stem] += text
    codes = {file: re.sub(PROTOTYPE, "", re.sub(NO_NAMES, "", texts[file])) for file in texts}
    owners = {name: file for file, code in codes.items() for name in re.findall(DEFINITION, code)}
    uses = {}  # {file: {another file: a function or the header of that one}}
    for file, text in texts.items():
        uses[file] = {name: f"{name}.h" for name in re.findall(rf'"{folder}.*/(\w+)\.h"', text)}
        uses[file] |= {owners[w]: w for w in re.findall(r"\w+", codes[file]) if w in owners}
        uses[file].pop(file, None)
    try:
        graphlib.TopologicalSorter(uses).prepare()
    except graphlib.CycleError as error:
        circle = error.args[1][::-1]
        steps = ", ".join(f"{a} uses {b} ({uses[a][b]})" for a, b in zip(circle, circle[1:]))
        yield f"{folder} has a circle: {steps}: move a function to a lower layer"


def check_writers(root):
    state = (root / "src/core/common/state.h").read_text()
    peer = re.search(r"^struct core_peer \{(.*?)^\}", state, re.M | re.S)[1]
    parts = {"p->" + name for name in re.findall(r"struct \w+ (\w+);", peer)}
    writers = collections.defaultdict(set)
    for path, text in sources(root, "src", "server"):
        writer = str(path.with_suffix(".c"))
        text = re.sub(r"\[[^][]*\]", "", text)  # an element counts as its array
        text = re.sub(r"\bc->peers\.|\bpeer->", "p->", text)
        for field in {field for write in WRITES for field in re.findall(write, text)}:
            folder = LOG_PARTS.get(field.rpartition(".")[0] + ".")
            is_of_core = field in parts or (field.startswith("c->") and field != "c->peers")
            if (field, writer) in SECOND_WRITERS:
                continue
            if folder and not writer.startswith(folder):
                yield f"{field} is written by {writer}, but only {folder} may write that part"
            if folder or (is_of_core and writer.startswith("src/core/")):
                writers[field].add(writer)
    for field, paths in sorted(writers.items()):
        if len(paths) > 1 and field not in SHARED_FIELDS:
            yield f"{field} is written by {' and '.join(sorted(paths))}: call its owner instead"


def main():
    root = Path(__file__).resolve().parent.parent
    problems = [*check_includes(root), *check_sizes(root), *check_circles(root, "client/lib"),
                *check_writers(root)]
    for problem in problems:
        print(problem)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
