"""Calls an object store without a cluster, through tests/unit/objects_driver_main.c."""

import pathlib
import subprocess

from harness import Test, check, equal, spawn


class Store:
    def __init__(self, t: Test, location: str, credentials: str = "") -> None:
        program = pathlib.Path(t.replog).parents[1] / "tests/objects_driver"
        self.process = spawn([program, location, credentials], stdin=subprocess.PIPE,
                             stdout=subprocess.PIPE, text=True)

    def begin(self, call: str) -> None:
        print(call, file=self.process.stdin, flush=True)

    def result(self) -> tuple[str, str]:
        """Returns the status of the next call that ends, or REFUSED for that cause; and a text."""
        status, is_refused, text = self.process.stdout.readline().rstrip("\n").split(" ", 2)
        equal("SECRET_KEY" in text, False, f"a secret in {text!r}")
        return "REFUSED" if int(is_refused) else status, text

    def ok(self, call: str = "put f/a 0123456789", wanted: str = "") -> None:
        self.begin(call)
        equal(self.result(), ("OK", wanted), call)

    def fails(self, words: str, call: str = "get f/a 0 9", status: str = "UNAVAILABLE") -> None:
        self.begin(call)
        got, text = self.result()
        equal(got, status, f"{call}: {text}")
        check(words in text, f"{words!r} is not in {text!r}")

    def stop(self) -> None:
        self.process.stdin.close()
        equal(self.process.wait(5), 0, "the exit status")
