"""Makes the pages of the programs and commands (sections 1 and 8) and of their files (5)."""

import re

import layout
import roff
from help_text import options_in

FILE_PAGES = ["replogd.conf(5)", "replogd-access.conf(5)"]
LAST_SECTIONS = ("exit status", "environment", "files")


def page_name(command):
    return command.name.replace(" ", "-")


def reference(command):
    return f"{page_name(command)}({8 if command.name == 'replogd' else 1})"


def add_description(page, command):
    names = {*command.subcommands, *(child.name.split()[-1] for child in command.children)}
    listed = [block for block in command.body if block.kind == "item" and block.tag in names]
    titles = [block for block, following in zip(command.body, command.body[1:])
              if following in listed and re.fullmatch(r"[\w ,]+:", block.text)]
    page.section("description", [block for block in command.body
                                 if block.kind != "option" and block not in listed + titles])
    if listed:
        page.section("commands")
    for block in command.body:
        if block in titles:
            page.subsection(block.text[:-1])
        elif block in listed:
            page.blocks([block])


def add_options(page, command, program):
    """Lists the options. Several lists get the names of the subcommands that they follow."""
    groups, owner = {}, ""
    for block in command.body:
        if block.kind == "option":
            groups.setdefault(owner, []).append(block)
        elif block.kind == "text":
            word = block.text.split()[0]
            owner = word if word in command.subcommands else ""
    page.section("options")
    if command is not program:
        page.text(f"See {reference(program)} for the options that all commands accept.")
    for owner, options in groups.items():
        if len(groups) > 1:
            page.subsection(f"{command.name} {owner}".strip())
        page.blocks(options)


def add_last_sections(page, command, program):
    """Adds LAST_SECTIONS. A command has the exit statuses and variables of its program."""
    page.section("exit status", command.sections.get("exit status")
                 or program.sections["exit status"])
    for block in command.body:
        for sentence in layout.sentences(block.text):
            if "exit status" in sentence and sentence.startswith(("The exit", "If ")):
                page.text(sentence)
    inherited = [] if command is program else [
        layout.Block("text", f"See {reference(program)} for the variables that select the "
                             "cluster, the log and the credentials.")]
    page.section("environment", command.sections.get("environment", []) + inherited)
    page.section("files", command.sections.get("files", []))


def command_page(command, program, everything, docdir, has_files=True):
    page = roff.Page(page_name(command), int(reference(command)[-2]), command.summary)
    page.section("synopsis")
    for usage in command.usages:
        page.usage(f"{command.name} {usage}".strip())
    add_description(page, command)
    add_options(page, command, program)
    for title, blocks in command.sections.items():
        if title not in LAST_SECTIONS:
            page.section(title, blocks)
    add_last_sections(page, command, program)
    text = " ".join(command.text.split())
    related = [reference(other) for other in everything if other in command.children
               or " " not in other.name or re.search(rf"\b{other.name}\b", text)]
    page.see_also(related + (FILE_PAGES if command is program and has_files else []),
                  f"{docdir}/docs/operate/")
    return page


def import_page(importer, client, docdir):
    """No other page refers to this one, because it has a package of its own."""
    return command_page(importer, importer, list(client.walk()), docdir, has_files=False)


def uncomment(text):
    return re.sub(r"(?m)^; ?", "", text)


def file_page(name, summary, path, introduction):
    """Starts the page of a file. The first sentence of an example is about the example itself."""
    page = roff.Page(name, 5, summary)
    page.section("synopsis")
    page.code(path)
    blocks = layout.parse(uncomment(introduction))
    blocks[0].text = " ".join([f"This file contains the {summary}.",
                               *layout.sentences(blocks[0].text)[1:]])
    page.section("description", blocks)
    return page


def settings_page(server, example, docdir):
    introduction, _, settings = example.partition("\n\n")
    page = file_page("replogd.conf", "settings of one member of a replog cluster",
                     "/etc/replog/replogd.conf", introduction)
    page.section("settings")
    for option in server.options:
        for name, value in options_in(option.tag).items():
            if name.startswith("--") and name not in ("--config", "--help", "--version"):
                tag = f"{name[2:].replace('-', '_')} = {value or 'on|off'}"
                page.item(tag + " *" * option.starred, option.text, roff.syntax)
    page.section("files", server.sections["files"])
    page.section("examples")
    page.code("\n".join(line for line in settings.splitlines() if line and line[0] != ";"))
    page.see_also(["replogd(8)", *FILE_PAGES], f"{docdir}/replogd.conf.example")
    return page


def access_page(example, docdir):
    introduction, *parts = re.split(r"(?m)^(\[\w+\])\n", example)
    page = file_page("replogd-access.conf", "roles of the callers of replogd",
                     "replogd --access /etc/replog/access.conf", introduction)
    for title, text in zip(parts[::2], parts[1::2]):
        page.subsection(title)
        page.blocks(layout.parse(re.sub(r"(?m)^(?=[a-z][\w.-]* = )", "  ", uncomment(text))))
    page.section("files")
    page.item(f"{docdir}/access.conf.example", "a template for this file")
    page.see_also(["replog-tls(1)", "replogd(8)", *FILE_PAGES],
                  f"{docdir}/docs/operate/security.md")
    return page


def pages(client, server, root, docdir):
    everything = [*client.walk(), server]
    for program in (client, server):
        for command in program.walk():
            yield command_page(command, program, everything, docdir)
    yield settings_page(server, (root / "deploy/replogd.conf.example").read_text(), docdir)
    yield access_page((root / "deploy/access.conf.example").read_text(), docdir)
