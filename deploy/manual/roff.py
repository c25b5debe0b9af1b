"""Writes manual pages with the macros of man(7)."""

import re
import textwrap

CODE_COLUMNS = 70  # 80, without the margins of man
ESCAPES = str.maketrans({"\\": r"\e", "-": r"\-", "'": r"\(aq", "`": r"\(ga", '"': r"\(dq",
                         "~": r"\(ti", "^": r"\(ha"})
LITERAL_RE = re.compile(r"(`[^`]+`|(?<![\w-])--[a-z][a-z0-9-]*|\b(?:replog|REPLOG)_\w+(?:\.h)?"
                        r"|\breplog[\w.-]*(?=\(\d\)))")


def escape(text):
    return re.sub(r"(?m)^\.", r"\\&.", text.translate(ESCAPES))


def bold(text):
    return rf"\fB{escape(text)}\fR"


def prose(text):
    """Returns a paragraph in which options, identifiers and `quoted` words are bold. A line may end
    after each <TAB>."""
    return "".join(bold(part.strip("`")) if i % 2 else escape(part).replace("<TAB>", r"<TAB>\:")
                   for i, part in enumerate(LITERAL_RE.split(text)))


def syntax(text):
    """Returns a command line with placeholders in italics, and literal words in bold."""
    return "".join(escape(part) if i % 2 == 0 else
                   rf"\fI{escape(part)}\fR" if part.isupper() else bold(part)
                   for i, part in enumerate(re.split(r"([\w-]+)", text)))


class Page:
    def __init__(self, name, number, summary):
        self.name, self.number = name, number
        self.lines = [".SH NAME", rf"{escape(name)} \- {escape(summary)}"]

    def section(self, title, blocks=None):
        """Starts a section, unless `blocks` is an empty list."""
        if blocks != []:
            self.lines.append(f'.SH "{escape(title.upper())}"')
            self.blocks(blocks or [])

    def subsection(self, title):
        self.lines.append(f'.SS "{escape(title)}"')

    def paragraph(self, *lines):
        if not self.lines[-1].startswith((".SH", ".SS")):
            self.lines.append(".PP")
        self.lines += lines

    def text(self, text):
        self.paragraph(prose(text))

    def item(self, tag, text, style=bold):
        padding = r"\ " * (len(tag) == 3)  # keeps the text from running into the tag
        self.lines += [".TP 4n", style(tag) + padding, prose(text) or r"\&"]

    def code(self, text):
        lines = [part for line in text.splitlines() for part in
                 textwrap.wrap(line, CODE_COLUMNS, subsequent_indent=" " * 4,
                               break_on_hyphens=False) or [""]]
        self.paragraph(".EX", escape("\n".join(lines)), ".EE")

    def usage(self, line):
        """Adds a command line with a hanging indent. An option stays together with its value."""
        line = re.sub(r"(-[a-z]+) (?=[A-Z0-9])", "\\1\0", line)
        self.lines += [".in +4n", ".ti -4n", syntax(line).replace("\0", "\\ "), ".in"]

    def blocks(self, blocks):
        for block in blocks:
            if block.kind == "text":
                self.text(block.text)
            elif block.kind == "code":
                self.code(block.text)
            else:
                self.item(block.tag + " *" * block.starred, block.text,
                          syntax if block.kind == "option" else bold)

    def see_also(self, references, document):
        self.section("see also")
        own = f"{self.name}({self.number})"
        self.text(", ".join(name for name in dict.fromkeys(references) if name != own))
        self.text(document)

    def render(self, version, date):
        title = (f'.TH {escape(self.name.upper())} {self.number} {date} "replog {version}" '
                 '"replog"')
        # Identifiers are neither hyphenated nor justified. groff 1.23 restores both from HY and AD.
        return "\n".join([title, ".nr HY 0", ".ds AD l", ".nh", ".ad l", *self.lines, ""])
