"""Lists the commands of replog, and runs them on a terminal, or runs `replog dev`."""

import os
import pty
import re
import subprocess
import tty

from harness import Test, equal, free_hundred, spawn


def commands(t):
    text = t.run(t.replog, "--help").ok().out.decode()
    return [*re.findall(r"(?m)^  ([a-z]+)  ", text), "wal bench", "log copy",
            "topic produce", "topic consume", "topic get", "topic copy"]


def on_terminal(t: Test, *args: str) -> bytes:
    """Runs replog, and returns what it writes to a terminal."""
    master, terminal = pty.openpty()
    tty.setraw(terminal)
    process = spawn([t.replog, *args], stdout=terminal, stderr=terminal)
    os.close(terminal)
    text = b""
    try:
        while part := os.read(master, 65536):
            text += part
    except OSError:  # EIO: the process has ended
        pass
    os.close(master)
    process.wait(60)
    return text


class Dev:
    """Runs `replog dev` with its default directory during a `with` block."""

    def __init__(self, t, *args, stdin=""):
        self.t, self.argv = t, [t.replog, "dev", "--base-port", str(free_hundred())]
        self.env = dict(os.environ, HOME=os.path.join(t.dir, "long" * 30), XDG_STATE_HOME="",
                        REPLOG_TLS_CA="/of/another/cluster")
        self.process = spawn([*self.argv, *args], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                             env=self.env)
        with self.process.stdin as pipe:
            pipe.write(stdin.encode())

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.terminate()
        equal(self.process.wait(120), 0, "exit status of dev")

    def read_line(self):
        return self.process.stdout.readline().decode()

    def control(self, *args):
        return self.t.run(*self.argv, *args, env=self.env, cwd="/")
