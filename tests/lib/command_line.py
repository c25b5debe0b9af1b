"""Lists the commands of replog, and runs `replog dev`."""

import os
import re
import subprocess

from harness import equal, free_hundred, spawn


def commands(t):
    text = t.run(t.replog, "--help").ok().out.decode()
    return [*re.findall(r"(?m)^  ([a-z]+)  ", text), "wal bench", "log copy"]


class Dev:
    """Runs `replog dev` with its default directory during a `with` block."""

    def __init__(self, t, *args):
        self.t, self.argv = t, [t.replog, "dev", "--base-port", str(free_hundred())]
        self.env = dict(os.environ, HOME=os.path.join(t.dir, "long" * 30), XDG_STATE_HOME="",
                        REPLOG_TLS_CA="/of/another/cluster")
        self.process = spawn([*self.argv, *args], stdout=subprocess.PIPE, env=self.env)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.terminate()
        equal(self.process.wait(120), 0, "exit status of dev")

    def read_line(self):
        return self.process.stdout.readline().decode()

    def control(self, *args):
        return self.t.run(*self.argv, *args, env=self.env, cwd="/")
