"""Runs the commands of docs/tutorial.md on free ports, and compares their output with the page."""

import os
import re
import shlex
import shutil
import subprocess
from pathlib import Path

from command_line import on_terminal
from documents import blocks_of
from harness import check, equal, free_hundred, hold_ports, needs, spawn, wait
from python_client import PYTHON
from small_disks import healthy_disk

TUTORIAL = "docs/tutorial.md"
# Numbers that differ between runs: the first leader, and seqs in sentences and in the status table.
VARYING = re.compile(r"(leader=|seq[ =]|begins at | {5,})\d+")


def steps(base):
    """Returns the pairs of a command and its output, with ports that are counted from `base`."""
    ports = {7401 + i: base + 1 + i for i in range(3)} | {9092 + i: base + 11 + i for i in range(3)}
    text = "".join(blocks_of(TUTORIAL, "console"))
    text = re.sub(r"\b(74|90)\d\d\b", lambda port: str(ports[int(port[0])]), text)
    text = text.replace("replog dev", f"replog dev --base-port {base}")
    return [step.split("\n", 1) for step in re.split(r"(?m)^\$ ", text)[1:]]


def matches(output, shown):
    """Returns true if the page shows this output. Its `...` matches any text."""
    output, shown = (" ".join(VARYING.sub(r"\1N", text).split()) for text in (output, shown))
    pattern = ".*".join(re.escape(part.strip()) for part in shown.split("..."))
    return re.fullmatch(pattern, output) is not None


def run_step(t, env, command, shown):
    def run():
        script = f'python3() {{ {shlex.join(PYTHON)} "$@"; }}; {command}'
        return t.run("bash", "-o", "pipefail", "-c", script, env=env, cwd=t.dir)

    if command == "replog status":
        wait(lambda: matches(run().out.decode(), shown), 20, f"the status shows {shown}", 0.2)
        return
    if command.startswith(("replog topic", "replog group")):  # only a terminal gets titles
        output = on_terminal(t, "-e", env["REPLOG_ENDPOINTS"], *command.split()[1:]).decode()
        output = output.rpartition("\r\x1b[K")[2]  # this erases a line of progress
    else:
        result = run()
        output = result.fails().text if shown.startswith("replog: ") else result.ok().out.decode()
    check(matches(output, shown), f"{command} prints {output!r}, but the page has {shown!r}")


def test_each_command_prints_what_the_page_shows(t):
    needs(shutil.which("kcat"), "no kcat")
    healthy_disk(t)
    base = free_hundred()
    check(hold_ports(f"kafka-{base}", [base + 11, base + 12, base + 13]), "the ports are free")
    env = dict(os.environ, XDG_STATE_HOME=t.data_dir,
               PATH=f"{Path(t.replog).resolve().parent}:{os.environ['PATH']}")
    [program] = blocks_of(TUTORIAL, "python")
    Path(t.dir, "first.py").write_text(program)
    (start, ready), *others = steps(base)
    check(len(others) > 10, f"the steps of the page: {others}")

    dev = spawn(shlex.split(start), stdout=subprocess.PIPE, env=env)
    line = dev.stdout.readline().decode()
    check(matches(line, ready), f"dev prints {line!r}, but the page has {ready!r}")
    for command, shown in others:
        if variable := re.fullmatch(r"export (\w+)=(\S+)", command):
            env[variable[1]] = variable[2]
        else:
            run_step(t, env, command, shown)
    dev.terminate()
    equal(dev.wait(120), 0, "the exit status of dev")
