"""Samples the resources of the members, and judges their growth and the progress of the clients."""

import collections
import contextlib
import os
import pathlib
import statistics
import subprocess
import time

from documents import text_of
from harness import check

MAX_GROWTH = 1.1
MEMORY, DISK, FILES, P99 = "memory, MiB", "disk, MiB", "open files", "p99 of appends, ms"
RESTARTED = ("member 2", "member 3", "member 4")  # their growth is plotted, but not judged
PLAIN_FILE = "a plain file"  # its p99 shows the noise of the machine
PROCESSOR, WRITES, CALLS = WORK = "processor, %", "writes, KiB/s", "reads and writes, calls/s"
TIMES = P99, PROCESSOR  # these depend on other work of the machine, and are not judged


def memory_limit_mib():
    import yaml  # only the long run installs it
    values = yaml.safe_load(text_of("deploy/helm/replog/values.yaml"))
    limit = values["resources"]["limits"]["memory"]
    return float(limit[:-2]) * {"Mi": 1, "Gi": 1024}[limit[-2:]]


def disk_mib(path):
    """Ignores the status of du, which fails if a file vanishes."""
    out = subprocess.run(["du", "-sk", path], capture_output=True, check=False).stdout
    return int(out.split()[0]) / 1024 if out else 0


def work_of(pid):
    """Returns the totals of a process. Its processor time is in hundredths of a second."""
    stat, io = (pathlib.Path(f"/proc/{pid}/{name}").read_text() for name in ("stat", "io"))
    ticks = sum(map(int, stat.rpartition(")")[2].split()[11:13]))
    counts = {name: int(n) for name, n in (line.split(":") for line in io.splitlines())}
    return {PROCESSOR: 100 * ticks / os.sysconf("SC_CLK_TCK"),
            WRITES: counts["write_bytes"] / 1024, CALLS: counts["syscr"] + counts["syscw"]}


class Gauges:
    def __init__(self):
        self.panels = {title: collections.defaultdict(list)
                       for title in (MEMORY, DISK, FILES, P99, *WORK)}
        self.work = {}  # by process id: the time and the totals of its last sample
        self.began, self.peak_mib, self.changes = time.monotonic(), 0, {}
        self.longest = 0, "none"  # stall, in seconds, and its counter

    def add(self, title, line, value):
        self.panels[title][line].append(((time.monotonic() - self.began) / 60, value))

    def sample_work(self, line, pid, titles=WORK):
        now_s, totals = time.monotonic(), work_of(pid)
        if pid in self.work:
            then_s, earlier = self.work[pid]
            for title in titles:
                self.add(title, line, (totals[title] - earlier[title]) / (now_s - then_s))
        self.work[pid] = now_s, totals

    def sample(self, nodes, archive, latencies):
        for node in nodes:
            with contextlib.suppress(OSError, AttributeError):  # the member is down
                self.peak_mib = max(self.peak_mib, node.memory_kib("VmHWM") / 1024)
                self.add(MEMORY, line := f"member {node.id}", node.memory_kib("RssAnon") / 1024)
                self.add(FILES, line, len(os.listdir(f"/proc/{node.pid}/fd")))
                self.add(DISK, line, disk_mib(node.dir))
                self.sample_work(line, node.pid)
        # Linux adds the writes of each member that has ended to those of this process.
        self.sample_work("the clients", os.getpid(), [PROCESSOR])
        self.add(DISK, "archive", disk_mib(archive))
        for port, times in latencies.items():
            if len(times) >= 200:
                latencies[port] = []
                self.add(P99, port, 1000 * sorted(times)[len(times) * 99 // 100])

    def check_progress(self, counters, now_s, limit_s, excused=()):
        for name, n in counters.items():
            if name not in self.changes or n > self.changes[name][0]:
                self.changes[name] = n, now_s
            self.longest = max(self.longest, (stalled_s := now_s - self.changes[name][1], name))
            check(stalled_s < limit_s or name in excused, f"{name}: stalled for {limit_s} s")

    def stall_s(self, name):
        return time.monotonic() - self.changes[name][1] if name in self.changes else 0

    def quarters(self, minutes):
        """Returns the mean of each line in each quarter. For the p99 it is the median, because a
        few outages would decide the mean."""
        return {f"{title}: {line}": [
            (statistics.median if title == P99 else statistics.fmean)(
                [y for x, y in points if int(4 * x / minutes) == i] or [float("nan")])
            for i in range(4)] for title, lines in self.panels.items()
            for line, points in lines.items() if line not in RESTARTED}

    def check_level(self, minutes):
        grown = [f"{name} from {second:.1f} to {last:.1f}"
                 for name, (_, second, _, last) in self.quarters(minutes).items()
                 if not last <= MAX_GROWTH * second and not name.startswith(TIMES)]
        check(not grown, f"grown since the second quarter: {'; '.join(grown)}")
