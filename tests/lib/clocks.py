"""Wrong wall clocks for members."""

import shlex
from pathlib import Path

from harness import Node
from npm import CLIENTS


def set_clock(node: Node, seconds: int) -> None:
    """Puts the clock of a member that far ahead. The first call takes effect at its next start."""
    t = node.test
    file, script = Path(t.dir, f"clock-{node.port}"), Path(t.dir, f"replogd-{node.port}")
    file.with_suffix(".new").write_text(str(seconds))
    file.with_suffix(".new").rename(file)
    if node.program == str(script):
        return
    if not Path(t.dir, "clock.so").exists():
        t.run("cc", "-shared", "-fPIC", CLIENTS / "set_clock.c", "-o", f"{t.dir}/clock.so").ok()
    script.write_text(f"#!/bin/sh\ncd {shlex.quote(t.dir)}\n"
                      'export ASAN_OPTIONS="$ASAN_OPTIONS:verify_asan_link_order=0"\n'
                      f"export CLOCK_FILE={file.name} LD_PRELOAD=./clock.so\n"
                      f'exec {shlex.quote(str(node.program or t.replogd))} "$@"\n')
    script.chmod(0o755)
    node.program = str(script)
