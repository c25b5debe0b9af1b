"""Makes the completion for bash: completion.bash, and a table from the help texts."""

import pathlib
import re
import shlex

from help_text import options_in, subcommand


def values(placeholder, description=""):
    """Returns the candidates for a value: "<file>", "<dir>", "<any>", or a list of words."""
    if "FILE" in placeholder:
        return "<file>"
    if "DIR" in placeholder:
        return "<dir>"
    if re.fullmatch(r"[a-z]+(\|[a-z]+)+", placeholder):
        return placeholder.replace("|", " ")
    listed = re.match(r"(\w+(, \w+)*,? or \w+)([.:;]|$)", re.sub(r" \(.*?\)", "", description))
    return re.sub(r",? or |, ", " ", listed[1]) if listed else "<any>"


def options_of(command, usages):
    """Returns {option: candidates, or ""}, without options that only other command lines have."""
    own = options_in(" | ".join(usages))
    foreign = options_in(" | ".join(command.usages)).keys() - own.keys()
    found = {name: value and values(value) for name, value in own.items()}
    for option in command.options:
        for name, value in options_in(option.tag).items():
            if name not in foreign:
                found[name] = value and values(value, option.text)
    return found


def table(program):
    common = options_of(program, program.usages)
    del common["--version"]
    common.pop("--log", None)
    # The description of --log lists the commands that accept it.
    about_log = " ".join(option.text for option in program.options if "--log " in option.tag)
    takes_log = re.findall(r"[\w-]+", about_log.partition(" for ")[2].partition("(")[0])
    rows = {}
    for command in program.walk():
        children = [child.name.split()[-1] for child in command.children]
        rows[f"{command.name}:commands"] = " ".join(sorted({*command.subcommands, *children}))
        for word in ["", *command.subcommands]:
            name = f"{command.name} {word}".strip()
            usages = [usage for usage in command.usages if subcommand(usage) == word]
            options = common | options_of(command, usages or command.usages)
            if word and command is program:
                options = common
            if command.name.split()[-1] in takes_log:
                options["--log"] = "<any>"
            rows[f"{name}:options"] = " ".join(sorted(options))
            rows |= {f"{name}:{option}": value for option, value in options.items()}
            for usage in usages:
                operands = re.findall(r"[A-Z][\w|]*", re.sub(r"-[a-z-]+( \w\S*)?", "", usage))
                rows |= {f"{name}:{i}": values(operand) for i, operand in enumerate(operands)}
    if "help" in program.subcommands:
        rows[f"{program.name} help:0"] = rows[f"{program.name}:commands"]
    return rows


def script(program):
    code = pathlib.Path(__file__).with_name("completion.bash").read_text()
    rows = "".join(f"    [{shlex.quote(key)}]={shlex.quote(value)}\n"
                   for key, value in table(program).items() if value)
    return code.replace("PROGRAM", program.name).replace("    # ROWS\n", rows)
