#!/usr/bin/env python3
"""Checks of comments and documents, for tests/lint.sh. CONTRIBUTING.md explains the rules.

usage: tests/lint_text.py [--since REVISION] width|verbs|words|links|events

Checks all lines, or with --since only those that changed since that git revision. Prints FILE:LINE:
what is wrong.
"""

import re
import subprocess
import sys
from pathlib import Path

from same_code import c_code, c_tokens, git

WIDTH = 100

# Words of a private dialect that plain technical English does not use in this way, and what to
# write. Code spans in documents are not checked.
WORDS = {
    r"told|tells|(?<!message )says(?! (\"|whether|why|where|which|how))|hears": "returns, reports, logs, sends",
    r"anew": "again, from the start",
    r"(after|by|of|so) (so|this) (much|many)": "name the limit",
    r"so (much|many) (bytes|records|files|of)": "name the number",
    r"beside": "concurrently with, next to, in addition to",
    r"(loses?|lost) (its|the|his) office": "steps down",
    r"stands (for election|behind|above|below|there|still)": "campaigns, follows, is",
    r"(?<=[.:] )Who(ever)? [a-z]+s": "name the caller",
    r"which there is not|there is none of": "does not exist",
    r"is wanted": "is missing",
}
WORDS_RE = {re.compile(rf"\b({words})\b"): instead for words, instead in WORDS.items()}

# Words that end in -s and are no verbs, at the start of a function's comment.
NO_VERBS = {"This", "As", "Its", "Always", "Thus", "Bytes", "Perhaps", "Whose", "Was",
            "Unless", "Less", "Blocks", "Members", "Across", "Plus", "Others", "Yes"}
# A comment may also describe a group of functions ("Add a record"), or state only a condition.
START_RE = re.compile(r"^(Like [a-z_]+,|Same as |Both |Each |All |The [a-z ]+ must |Do not |"
                      r"(Add|Copy|Run|Deliver|Free|Read|Return|Send|Set|Start|Stop|Write) |"
                      r"([A-Z][a-z]+ly )?[A-Za-z][a-z-]+s\b)")

LINK_RE = re.compile(r"(?<!!)\[[^]]*\]\(([^)\s]+)\)|!\[[^]]*\]\(([^)\s]+)\)")
PATH_RE = re.compile(r"`((?:src|server|client|include|proto|tests|docs|deploy|cmake)/[\w./-]*)`")
PAGE_RE = re.compile(r"\b(docs/[\w/-]+\.md)(?:#([\w-]+))?")
SENTENCE_BYTES = 60
EVENTS = Path("docs/reference/log-events.md")
GENERATED = "docs/reference/commands*"  # from the help texts, which are checked in the source


def files(*patterns):
    listed = git("ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", *patterns)
    return [Path(name) for name in listed.decode().split("\0") if name and Path(name).is_file()]


def code_files():
    return files("*.c", "*.cc", "*.h", "*.proto")


def documents():
    return files("*.md", f":!{GENERATED}")


def changed_lines(revision):
    """Returns {path: numbers of lines added or changed since `revision`}; new files included."""
    lines, path = {}, None
    for line in git("diff", "-U0", "--no-prefix", "--diff-filter=d", revision).decode(
            "utf-8", "replace").splitlines():
        if line.startswith("+++ "):
            path = lines.setdefault(Path(line[4:]), set())
        elif line.startswith("@@"):
            start, count = re.match(r"@@ \S+ \+(\d+)(?:,(\d+))?", line).groups()
            path.update(range(int(start), int(start) + int(count or 1)))
    for new in files_untracked():
        lines[new] = set(range(1, 1 + new.read_text(errors="replace").count("\n")))
    return lines


def files_untracked():
    listed = git("ls-files", "-z", "--others", "--exclude-standard").decode().split("\0")
    return [Path(name) for name in listed if name]


def comments(path):
    """Yields (line, text without its delimiters) for each comment; // lines that follow each other
    are one."""
    last = None
    for kind, text, line in c_tokens(path.read_text(errors="replace")):
        if kind == "comment" and text.startswith("//"):
            if last and last[0] + last[1].count("\n") + 1 == line:
                last = (last[0], last[1] + "\n" + text[2:].strip())
                continue
            if last:
                yield last
            last = (line, text[2:].strip())
        elif kind == "comment":
            yield line, re.sub(r"\n[ \t]*\*?[ \t]*", "\n", text[2:-2].strip("* \n"))
    if last:
        yield last


def prose(path):
    """Yields (line, text) for each line of a document that is no code and not generated."""
    code = generated = False
    for number, line in enumerate(path.read_text().splitlines(), 1):
        if re.match(r"\s*```", line):
            code = not code
        elif re.match(r"<!-- .*: begin -->", line):
            generated = True
        elif re.match(r"<!-- .*: end -->", line):
            generated = False
        elif not code and not generated and not line.startswith("    "):
            yield number, line


def width():
    """Lines over 100 columns in comments and documents; tables and addresses cannot be wrapped."""
    for path in code_files():
        lines = path.read_text(errors="replace").splitlines()
        for number in [n for n, line in enumerate(lines, 1) if len(line) > WIDTH]:
            if re.search(r"/\*|//|^\s*\*|\*/", lines[number - 1]):
                yield path, number, f"{len(lines[number - 1])} columns, limit {WIDTH}"
    for path in documents():
        for number, line in prose(path):
            if len(line) > WIDTH and not line.startswith("|") and not re.search(r"\S{80}", line):
                yield path, number, f"{len(line)} columns, limit {WIDTH}"


def verbs():
    """Comments of functions in headers that do not start with a verb."""
    for path in [p for p in code_files() if p.suffix == ".h"]:
        text = path.read_text(errors="replace")
        function = re.compile(r"^/\*(?!\*? ?----)((?:[^*]|\*(?!/))*)\*/\n"
                              r"(?=(?!typedef|struct \w+ \{|enum|union|#|extern|static const)"
                              r"[A-Za-z_][\w\s,*]*?[\s*]\w+\()", re.MULTILINE)
        for match in function.finditer(text):
            comment = " ".join(match[1].replace("\n *", "\n").split())
            word = comment.split(" ")[0]
            if not START_RE.match(comment) or word in NO_VERBS:
                line = text.count("\n", 0, match.start()) + 1
                yield path, line, f'starts with "{comment[:40]}", not with a verb ("Returns")'


def words():
    """Words of the old dialect in comments, in the product's messages and in documents."""
    def find(path, line, text):
        for pattern, instead in WORDS_RE.items():
            for match in pattern.finditer(text):
                yield path, line + text.count("\n", 0, match.start()), \
                    f'"{match[0]}": write {instead}'

    for path in code_files():
        for line, text in comments(path):
            yield from find(path, line, text)
        for kind, text, line in c_tokens(path.read_text(errors="replace")):
            if kind == "string" and path.parts[0] != "tests":
                yield from find(path, line, text)
    for path in documents():
        for line, text in prose(path):
            yield from find(path, line, re.sub(r"`[^`]*`", "`", text))


def anchors(path):
    """Returns the names under which GitHub links to the headings of a document."""
    heads = re.findall(r"^#+ (.*)$", path.read_text(), re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", head.lower()).strip().replace(" ", "-") for head in heads}


def sentences(path):
    """Yields (line, sentence) for each long sentence of a document, in lower case."""
    start, paragraph = 1, ""
    for number, line in [*prose(path), (0, "")]:
        if re.match(r"\s*$|\s*([-*]|\d+\.) |[|#]", line):
            for sentence in re.split(r"(?<=[.!?])\s+|\|", paragraph):
                if len(sentence.strip()) > SENTENCE_BYTES:
                    yield start, " ".join(sentence.lower().split())
            start, paragraph = number, ""
        paragraph += " " + re.sub(r"^\s*([-*]|\d+\.) ", "", line)


def pages_in_other_files():
    """Pages of docs/ that are named in source, messages, alerts or units, and do not exist."""
    for path in files(":!*.md", ":!*.png"):
        text = path.read_text(errors="replace")
        for match in PAGE_RE.finditer(text):
            page, anchor = Path(match[1]), match[2]
            if not page.exists() or (anchor and anchor not in anchors(page)):
                yield path, text.count("\n", 0, match.start()) + 1, f"{match[0]} does not exist"


def links():
    """Links and paths that lead nowhere, and sentences that stand in two documents."""
    yield from pages_in_other_files()
    for path in files("*.md"):
        for number, line in prose(path):
            for link in [a or b for a, b in LINK_RE.findall(line)]:
                file, _, anchor = link.partition("#")
                target = path.parent / file if file else path
                if re.match(r"[a-z]+:", link):
                    continue
                if not target.exists():
                    yield path, number, f"{link} does not exist"
                elif anchor and target.suffix == ".md" and anchor not in anchors(target):
                    yield path, number, f"{link}: no such heading"
            for name in PATH_RE.findall(line):
                if re.search(r"/[A-Z]+/", name):  # a placeholder
                    continue
                if not Path(name).exists() and not list(Path().glob(name + ".*")):
                    yield path, number, f"{name} does not exist"
    seen = {}
    for path in documents():
        for number, sentence in sentences(path):
            other = seen.setdefault(sentence, (path, number))
            if other[0] != path:
                yield path, number, f'also in {other[0]}:{other[1]}: "{sentence[:60]}..."'


def arguments_of(code, at):
    """Returns the arguments of the call whose opening parenthesis is code[at], as lists of
    tokens."""
    found, depth = [[]], 0
    for token, _ in code[at:]:
        depth += token in ("(", "{", "[")
        if token in (")", "}", "]"):
            depth -= 1
            if depth == 0:
                return found
        if token == "," and depth == 1:
            found.append([])
        elif depth > 1 or token != "(":
            found[-1].append(token)
    return found


def events():
    """Events of the server above INFO that the table of log events does not explain, and tests
    that would still pass if an event had another name."""
    for path in files("tests/*.py"):
        for number, line in enumerate(path.read_text().splitlines(), 1):
            if re.search(r"""_\w+["'] not in \S+\.log\(\)|not any\(["']\w+["'] in \S+\.log\(\)""",
                         line):
                yield path, number, "check the absence of an event with tests/lib/log_events.py"
    rows = re.findall(r"^\| (`.*?) \| \S", EVENTS.read_text(), re.MULTILINE)
    explained = {event for row in rows for event in re.findall(r"`(\w+)`", row)}
    for path in files("src/*.c", "server/*.c"):
        code = c_code(path.read_text(errors="replace"), False)
        for at, (token, line) in enumerate(code):
            if token not in ("log_event", "log_problem") or code[at + 1][0] != "(":
                continue
            _, level, event, *_ = arguments_of(code, at + 1)
            names = [word[1:-1] for word in event if word[0] == '"']
            if not names:
                yield path, line, "the event must be a string literal"
            for name in names:
                if level not in (["LOG_DEBUG"], ["LOG_INFO"]) and name not in explained:
                    yield path, line, f"{EVENTS} does not explain the event {name}"


def main(arguments):
    since = None
    if arguments[:1] == ["--since"] and len(arguments) > 2:
        since, arguments = arguments[1], arguments[2:]
    checks = {"width": width, "verbs": verbs, "words": words, "links": links,
              "events": events}
    if len(arguments) != 1 or arguments[0] not in checks:
        print(__doc__.strip())
        return 2
    changed = changed_lines(since) if since else None
    found = 0
    for path, line, text in checks[arguments[0]]():
        if changed is not None and line not in changed.get(path, ()):
            continue
        found += 1
        print(f"{path}:{line}: {text}")
    return 1 if found else 0


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except subprocess.CalledProcessError as error:
        sys.exit(f"lint_text.py: {error}")
