"""Makes the pages of section 3: one for each public header, and one for each function."""

import collections
import re

import layout
import roff

COMMENT = r"/\*(?:[^*]|\*(?!/))*\*/"
PART_RE = re.compile(rf"""^(?:(?P<comment>{COMMENT})
    | (?P<constant>\#define\ REPLOG_\w+[ (](?:{COMMENT}|\\\n|.)*)
    | (?P<type>typedef\ [^;{{]*(?:\{{(?s:.*?)\}}\ \w+)?;)
    | (?P<function>\w[\w *\n]*\breplog_\w+\([^;]*;))""", re.M | re.X)
FIELD_RE = re.compile(rf"^ *(?:({COMMENT})\s*)?(\w[^/\n]*)({COMMENT})?", re.M)

Declaration = collections.namedtuple("Declaration", "kind name code comment group")


def uncomment(comment):
    return re.sub(r"(?m)^ *\*( |$)", "", comment[2:-2]).strip()


def one_line(text):
    return " ".join(text.split())


def read_header(path):
    """Returns the first comment of a header, and its declarations."""
    first, *parts = PART_RE.finditer(path.read_text())
    declarations, comment, group = [], "", ""
    for part in parts:
        kind, code = part.lastgroup, part[0]
        if code.startswith("/* ---- "):
            group = uncomment(code).lstrip("- ")
        elif kind == "comment":
            comment = uncomment(code)
        else:
            name = re.search(r"^#define (\w+)|(\w+)\)?\((?!\*)[^{}]*\);$|(\w+);$", code)
            declarations.append(Declaration(kind, name[name.lastindex], code, comment, group))
            comment = ""
    return uncomment(first[0]).partition(": ")[2], declarations


def prototype(code):
    """Returns a declaration with a line for each parameter, unless it fits into one."""
    code = one_line(code)
    if len(code) <= roff.CODE_COLUMNS:
        return code
    return re.sub(r"(\((?!\*)|,) ?", "\\1\n    ", code)


def add_type(page, declaration):
    page.subsection(declaration.name)
    body = declaration.code.partition("{")[2]
    if "#define" in body:
        page.text("An enumeration of the values in the section CONSTANTS.")
        return
    bare = re.sub(rf"\s*{COMMENT}", "", declaration.code)
    page.code(bare if body else prototype(bare))
    page.blocks(layout.parse(declaration.comment))
    for before, field, after in FIELD_RE.findall(body):
        if before or after:
            names = re.findall(r"(\w+) *(?:[,;]|$)", re.sub(r"\[.*?\]| = \w+", "", field))
            page.item(", ".join(names), one_line(f"{uncomment(before)} {uncomment(after)}"))


def add_constant(page, declaration):
    rows = re.findall(r'X\((\w+), (\d+), "(.*?)"\)', declaration.code)
    prefix = "REPLOG_CAUSE" if "REPLOG_CAUSE_TABLE" in declaration.code else "REPLOG"
    if rows:
        page.text(one_line(declaration.comment))
    for name, number, text in rows:
        page.item(f"{prefix}_{name} = {number}", text)
    if not rows:
        code, _, after = declaration.code.partition("/*")
        page.item(" = ".join(one_line(code).split(" ", 2)[1:]),
                  one_line(f"{declaration.comment} {after[:-2]}"))


def start_page(name, summary, header, code=""):
    page = roff.Page(name, 3, summary)
    page.section("synopsis")
    page.code(f"#include <replog/{header}>\n\n{code}".strip())
    package = "replog-wal" if header == "wal.h" else "replog"
    page.text(f"Compile and link with `pkg-config --cflags --libs {package}`.")
    return page


def add_all(page, title, add, declarations):
    if declarations:
        page.section(title)
    for declaration in declarations:
        add(page, declaration)


def header_page(header, introduction, declarations):
    page = start_page(f"replog_{header}", layout.summary(one_line(introduction)), header)
    page.section("description")
    for block in layout.parse(introduction[0].upper() + introduction[1:]):
        topic = re.fullmatch(r"([A-Z]\w+(?: \w+)?)[.:] (.)(.*)", block.text)
        if topic and block.kind == "text":
            page.subsection(topic[1])
            block.text = topic[2].upper() + topic[3]
        page.blocks([block])
    add_all(page, "constants", add_constant, [d for d in declarations if d.kind == "constant"])
    page.section("functions")
    group = ""
    for function in (d for d in declarations if d.kind == "function"):
        if function.group != group:
            group = function.group
            page.subsection(re.split(r"[.:\n]", group)[0])
        page.item(f"{function.name}(3)", layout.summary(one_line(function.comment)), roff.prose)
    add_all(page, "types", add_type, [d for d in declarations if d.kind == "type"])
    return page


def function_page(header, function, declarations):
    summary = layout.summary(one_line(function.comment)) or f"a function of replog/{header}"
    page = start_page(function.name, summary, header, prototype(function.code))
    page.section("description", layout.parse(function.comment))
    words = re.findall(r"\w+", function.code.partition("(")[2] + function.code.split()[0])
    for declaration in declarations:
        if declaration.kind == "type" and declaration.name in words:
            if re.search(r"[({]", declaration.code) and "#define" not in declaration.code:
                add_type(page, declaration)
    if function.code.startswith("replog_status "):
        page.section("return value")
        page.text("REPLOG_OK on success, otherwise a status of replog_status.h(3).")
    page.section("notes")
    if re.search(r"[.:\n]", function.group):
        page.blocks(layout.parse(function.group))
    page.text(f"See replog_{header}(3) for the rules and types of the whole interface.")
    return page


def pages(root, docdir):
    headers = {path.name: read_header(path) for path in sorted(root.glob("include/replog/*.h"))}
    # client.h only includes its parts. Its page lists their declarations, and their functions refer
    # to it, because it has the rules for all of them.
    parts = re.findall(r'#include "replog/(.*)"', (root / "include/replog/client.h").read_text())
    headers["client.h"][1].extend(d for part in parts for d in headers[part][1])
    guide = f"{docdir}/docs/use/"
    for header, (introduction, declarations) in headers.items():
        page = header_page(header, introduction, declarations)
        page.see_also(["replog(1)", *(f"replog_{other}(3)" for other in headers)], guide)
        yield page
        if header in parts:
            continue
        functions = [d for d in declarations if d.kind == "function"]
        for function in functions:
            page = function_page(header, function, declarations)
            related = [f"{other.name}(3)" for other in functions if other.group == function.group
                       or re.search(rf"\b{other.name}\b", function.comment)]
            page.see_also([f"replog_{header}(3)", *related], guide)
            yield page
