"""Runs a program whose json.loads takes time. Arguments: GATE PROGRAM ARGUMENTS.

For a text with the word "long", it prints a line, and waits until the file GATE exists.
"""

import json
import os
import runpy
import sys
import time
from typing import Any

GATE, loads = sys.argv[1], json.loads


def slow_loads(text: bytes) -> Any:
    if b"long" in text:
        print("begun", flush=True)
        while not os.path.exists(GATE):
            time.sleep(0.02)
    return loads(text)


setattr(json, "loads", slow_loads)
sys.argv = sys.argv[2:]
runpy.run_path(sys.argv[0], run_name="__main__")
