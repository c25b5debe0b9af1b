"""Selects the documents to install: the user's documents, and everything that they link to."""

import os
import pathlib
import re
import sys

START = ("README.md", "CHANGELOG.md", "docs")
WHOLE = ("docs", "deploy", "include")  # other directories contain source code
LINK_RE = re.compile(r"(?s:```.*?```)|`[^`\n]*`"  # code, which has no links
                     r"|\[(?P<label>[^]]*)\]\((?![a-z]+:)(?P<file>[^)#\s]+)[^)]*\)")


def files_of(root, name):
    """Returns the files that a link to `name` needs, relative to the root."""
    path = root / name
    if path.is_file():
        return [name]
    found = path.rglob("*") if name.split("/")[0] in WHOLE else path.glob("README.md")
    names = [str(file.relative_to(root)) for file in found if file.is_file()]
    return [name for name in names if not re.search(r"/(\.|__pycache__)", name)]


def follow_links(root, name, queue):
    """Queues the targets of a document's links, and returns the text to install."""
    def follow(link):
        if not link["file"]:
            return link[0]
        target = os.path.normpath(pathlib.Path(name).parent / link["file"])
        if target.startswith(("..", "/")) or not (root / target).exists():
            print(f"warning: {name}: {link['file']} is not in the source tree", file=sys.stderr)
            return link[0]
        files = files_of(root, target)
        queue.extend(files)
        return link[0] if files else link["label"]

    return LINK_RE.sub(follow, (root / name).read_bytes().decode()).encode()


def collect(root):
    """Returns {path: bytes}. The paths are those of the source tree, so links stay valid."""
    queue, files = [name for start in START for name in files_of(root, start)], {}
    while queue:
        name = queue.pop()
        if name not in files:
            files[name] = (follow_links(root, name, queue) if name.endswith(".md")
                           else (root / name).read_bytes())
    return files
