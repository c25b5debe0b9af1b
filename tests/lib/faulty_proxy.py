"""Controls clients/faulty_proxy.mjs, which describes the faults."""

import json
import shutil
import subprocess

from harness import equal, free_port, needs, spawn
from npm import CLIENTS


class FaultyProxy:
    def __init__(self, node):
        needs(shutil.which("node"), "no Node.js")
        port = free_port()
        self.address = f"127.0.0.1:{port}"
        self.process = spawn(["node", CLIENTS / "faulty_proxy.mjs", str(port), node.address],
                             stdin=subprocess.PIPE, stdout=subprocess.PIPE, encoding="utf-8")
        equal(self.process.stdout.readline(), "listening\n", "the start of the proxy")

    def plan(self, *faults):
        """Replaces the faults. Returns how many of the earlier ones have not happened."""
        print(json.dumps(faults), file=self.process.stdin, flush=True)
        return int(self.process.stdout.readline())

    def forwarded(self, method):
        """Returns the number of messages for this method that have gone to the member."""
        print(json.dumps(method), file=self.process.stdin, flush=True)
        return int(self.process.stdout.readline())
