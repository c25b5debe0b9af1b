"""Finds the programs in tests/conformance that exist once for each client."""

from collections.abc import Callable
from pathlib import Path

from harness import Test
from node_client import ROOT, copy_of
from python_client import PYTHON

Find = Callable[[str], "Program"]


class Program:
    """The command of one program. Is a `kind` for `for_each_language`."""

    def __init__(self, t: Test, language: str, name: str) -> None:
        self.language, source = language, ROOT / "tests/conformance" / name
        if language == "c":
            self.argv = [str(Path(t.replog).parents[1] / f"tests/conformance_{name}")]
        elif language == "node":
            self.argv = ["node", copy_of(t, source.with_suffix(".mjs"))]
        else:
            self.argv = [*PYTHON, f"{source}.py", language]
