"""Reads the output of --help. README.md describes the layout."""

import re
import subprocess
import sys

import layout

TIMEOUT_S = 60
USAGE_RE = re.compile(r"^usage: (.*\n(?: {7}.*\n)*)", re.I | re.M)
HEADING_RE = re.compile(r"^(JSON|(?i:exit status)|(?<=\n\n)[A-Za-z]+(?: [a-z]+)?(?=:$)):(?: +|$)",
                        re.M)


class Help:
    """The help text of a program or a command.

    name      such as "replog wal"
    usages    the command lines, without the name
    body      the blocks before the first heading
    sections  {heading in lower case: blocks}
    children  a Help for each command or subcommand that has a text of its own
    """

    def __init__(self, program, words=(), summary=""):
        self.name = " ".join([program.name, *words])
        self.text = subprocess.run([program, *words, "--help"], check=True, text=True,
                                   stdout=subprocess.PIPE, timeout=TIMEOUT_S).stdout
        usage = USAGE_RE.search(self.text)
        if not usage or not usage[1].startswith(self.name):
            sys.exit(f"{self.name} --help has no line 'usage: {self.name}': "
                     "see deploy/manual/README.md")
        self.usages = [" ".join(line.split())
                       for line in re.split(rf"(?m)^ *{self.name}\b", usage[1])[1:]]
        body, *parts = HEADING_RE.split("\n" + self.text[usage.end():])
        self.body, self.sections = layout.parse(body), {}
        for title, text in zip(parts[::2], parts[1::2]):
            if title.lower() in ("options", "commands"):
                self.body += layout.parse(text)
            else:
                self.sections.setdefault(title.lower(), []).extend(layout.parse(text))
        self.options = [block for block in self.body if block.kind == "option"]
        self.summary = (summary or self.text[:usage.start()].partition(": ")[2].strip()
                        or layout.summary(self.body[0].text))
        self.subcommands = list(dict.fromkeys(filter(None, map(subcommand, self.usages))))
        if "COMMAND" in self.usages[0]:
            children = [(block.tag, block.text) for block in self.body if block.kind == "item"]
        else:
            children = [(word, "") for word in self.subcommands
                        if words and any(
                            usage.startswith(f"{word} ") and usage.endswith("[OPTION...]")
                            for usage in self.usages)]
        self.children = [Help(program, (*words, word), text) for word, text in children]

    def walk(self):
        yield self
        for child in self.children:
            yield from child.walk()


def subcommand(usage):
    """Returns the word with which a command line begins, or ""."""
    return re.match(r"([a-z][a-z-]*)?", usage)[0]


def options_in(text):
    """Returns {option: placeholder of its value, or ""} for a tag or a command line."""
    found = re.findall(r"(?<![\w-])(?:(-\w), )?(--?[a-z][\w-]*)(?: (\w[^\s\]]*))?", text)
    return {name: value for *names, value in found for name in names if name}
