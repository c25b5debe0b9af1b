"""Looks at the machine and its processes."""

import collections
import contextlib
import os
import pathlib
import platform
import re
import subprocess
import sys
import textwrap
import time

from install import versions

BUSY = 0.2  # the share of the processors above which figures are doubtful
IDLE, IOWAIT, STEAL = 3, 4, 7  # columns of /proc/stat


def say(line: str) -> None:
    print(line, file=sys.stderr, flush=True)


def counter(pid: int, file: str, name: str) -> int:
    with open(f"/proc/{pid}/{file}") as f:
        return next(int(line.split()[1]) for line in f if line.startswith(f"{name}:"))


def processor_seconds(pid: int) -> float:
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def of_threads(pid: int, file: str, pattern: str) -> collections.Counter[str]:
    """Returns a counter from /proc for each name of a thread. A pool counts as one thread."""
    sums: collections.Counter[str] = collections.Counter()
    for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            name = (task / "comm").read_text().rstrip("0123456789 \n")
            sums[name] += int(re.findall(pattern, (task / file).read_text())[0])
    return sums


def worked_ns(pid: int) -> collections.Counter[str]:
    return of_threads(pid, "schedstat", r"\d+")


def written_bytes(pid: int) -> int:
    """Returns the bytes for the disk, without the zeros with which replog prepares new segments."""
    return counter(pid, "io", "write_bytes") - of_threads(pid, "io", r"write_bytes: (\d+)")["fill"]


def ticks() -> list[int]:
    return [int(n) for n in pathlib.Path("/proc/stat").read_text().split()[1:9]]


def share_since(before: list[int], *columns: int) -> float:
    passed = [now - then for now, then in zip(ticks(), before)]
    return sum(passed[i] for i in columns) / max(sum(passed), 1)


def settle() -> None:
    """Writes back all dirty data, so that earlier work does not slow down the next measurement."""
    os.sync()
    before = ticks()
    time.sleep(0.5)
    if (busy := 1 - share_since(before, IDLE, IOWAIT)) > BUSY:
        say(f"warning: other work uses {busy:.0%} of the processors")


def file_system(directory: str) -> str:
    found = subprocess.run(["findmnt", "-n", "-o", "FSTYPE", "-T", directory], capture_output=True,
                           text=True, check=False).stdout.split()
    return found[-1] if found else ""


def describe(directory: str) -> str:
    model = re.search(r"model name\s*: (.*)", pathlib.Path("/proc/cpuinfo").read_text())
    gib = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / (1 << 30)
    return textwrap.fill(
        f"{model[1] if model else platform.machine()}, {len(os.sched_getaffinity(0))} cores, "
        f"{gib:.0f} GiB; Linux {platform.release().partition('-')[0]}, "
        f"{platform.freedesktop_os_release()['PRETTY_NAME']}, {file_system(directory)}. "
        f"{versions()}.", 100)
