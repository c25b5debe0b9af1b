"""Divides plain text into paragraphs, list items and code. README.md describes the layout."""

import dataclasses
import re

OPTION_RE = re.compile(r"(\* | {1,6})--?[a-z]")
ITEM_RE = re.compile(r"(\d+\.) +(.*)|([^\s{$].*?)  +(.*)")


@dataclasses.dataclass
class Block:
    kind: str  # "text", "item", "option" or "code"
    text: str
    tag: str = ""
    starred: bool = False


def split_item(line, column):
    """Returns the tag and the text. `column` is where the text of the previous item began."""
    if match := ITEM_RE.fullmatch(line.strip()):
        return match[1] or match[3], match[2] or match[4]
    if column and re.fullmatch(r" *\S+ ", line[:column]) and not OPTION_RE.match(line):
        return line[:column].strip(), line[column:]
    return line.strip(), ""


def parse(text):
    """Returns the blocks of a text."""
    blocks, kind, margin, column = [], None, 0, 0
    for line in text.splitlines():
        is_option = bool(OPTION_RE.match(line))
        starred = is_option and line[0] == "*"
        line = (" " + line[1:] if starred else line).rstrip()
        indent = len(line) - len(line.lstrip())
        in_list = kind in ("item", "option")
        if not line:
            kind = None
            continue
        if (kind == "text" and not indent) or (in_list and indent > margin and not is_option):
            blocks[-1].text = f"{blocks[-1].text} {line.strip()}".strip()
        elif not indent:
            blocks.append(Block("text", line))
        elif kind == "code":
            blocks[-1].text += "\n" + line[min(margin, indent):]
        elif is_option or in_list or ITEM_RE.fullmatch(line.strip()):
            tag, rest = split_item(line, column)
            blocks.append(Block("option" if is_option else "item", rest, tag, starred))
            margin, column = indent, len(line) - len(rest)
        else:
            blocks.append(Block("code", line.strip()))
            margin = indent
        kind = blocks[-1].kind
    return blocks


def sentences(text):
    return re.split(r"(?<=\.) (?=[A-Z'`])", text)


def summary(text):
    """Returns the first clause of a text, for the section NAME."""
    clause = re.split(r"[.;:](?: |$)|, which ", re.sub(r" \(.*?\)|`", "", text))[0]
    return clause[:1].lower() + clause[1:]
