"""Chooses the figures that are published, and puts them between the markers of the documents."""

import pathlib
import re
import textwrap
from statistics import median
from typing import NamedTuple

import brokers
import disks
import kafka_port
import loads
import quotas
import standby
from figures import MEASURED, Table, replace_files
from machine import say
from processes import Failed
from systems import SYSTEMS, DefaultLog
from tables import markdown, number, with_range

PAGES = "docs/performance.md", "README.md", "docs/operate/sizing.md"
PART = re.compile(r"<!-- figures: ([\w-]+) -->.*?<!-- end -->", re.DOTALL)
SOURCE = re.compile(r"(`tests/bench/run\.sh [\w-]+`) on (.*?)(?=\n\n<!-- end -->)", re.DOTALL)
SAME = "the same machine and versions."
PEERS = {"Kafka": "Kafka", "NATS": "JetStream", "etcd": "etcd"}  # a program: its columns
Values = dict[str, dict[str, list[float]]]  # row: column: the value of each round


class Row(NamedTuple):
    load: str  # empty if its group has only one
    table: str  # of the results
    title: str  # in that table
    columns: list[str]
    unit: str = ""  # empty for records per second
    name: str = ""  # in the document, if that differs from the title

    def label(self) -> str:
        return ", ".join(filter(None, (self.name or self.title, self.unit)))


class Published(NamedTuple):
    name: str  # of its marker, and for the command line
    groups: list[str]
    rows: list[Row]
    rounds: int = 3

    @property
    def options(self) -> dict[str, list[str]]:
        """Returns the options of run.py that measure all cells."""
        names = [*dict.fromkeys(row.load for row in self.rows if row.load)]
        option = "rows" if kafka_port.GROUP in self.groups else "loads"
        return {"groups": self.groups, option: names}

    def values(self, results: dict[str, Table]) -> Values:
        """Returns the values of all cells. Those that the results lack are empty."""
        return {row.label(): {column: cells.get(column, {}).get("values", [])
                              for column in row.columns}
                for row in self.rows for cells in [results.get(row.table, {}).get(row.title, {})]}


def kafka_rows(*names: str) -> list[Row]:
    return [Row(name, kafka_port.TABLE, title, [kind.title for kind in row.kinds],
                row.unit.replace("/s", "").strip())
            for name in names for row in [kafka_port.ROWS[name]] for title in row.titles()]


def headline(load: str, table: str, title: str, unit: str = "") -> Row:
    return Row(load, table, title, [s.title for s in COMPARED if load not in s.lacks], unit)


COMPARED = [kind for kind in SYSTEMS if kind is not DefaultLog]
PLOTTED_LOADS = "one", "256", "batches"
HEADLINES = Published("headlines", [kind.name for kind in COMPARED], [
    *(headline(load, "appends", loads.APPENDS[load][4]) for load in PLOTTED_LOADS),
    headline("keyed", "appends", loads.KEYED),
    headline("keyed-view", "appends", loads.VIEW),
    headline("python", "appends", loads.PYTHON),
    *(headline("replay", "readers", loads.REPLAY.format(source))
      for source in ("page cache", "disk")),
    headline("fixed-rate", "waits", loads.WAIT.format("p99"), "ms"),
    headline("failover", "waits", loads.PAUSE, "ms"),
    headline("256", "costs", loads.MEMORY, "MiB")])
IN_README = (loads.APPENDS["one"][4], loads.APPENDS["batches"][4], loads.REPLAY.format("disk"),
             f"{loads.PAUSE}, ms", f"{loads.MEMORY}, MiB")
TABLES = (
    HEADLINES,
    Published("kafka-clients", [brokers.GROUP], kafka_rows(
        "java-1024", "java-1024-wide", "latency-1024", "group", "commits", "crowd", "pause")),
    Published("kafka-compacted", [brokers.GROUP], kafka_rows("no-view-time", "compacted-time")),
    Published("kafka-transactions", [brokers.GROUP], kafka_rows(
        "transactions-16", "commit-latency", "aborted")),
    Published("kafka-shares", [brokers.GROUP], kafka_rows(
        "shares-1", "shares-100", "share-latency"), rounds=2),
    Published("limited-disk", ["disks"], [
        Row("", disks.TABLE, row, disks.columns_of(row), "MiB/s")
        for row, load in disks.LOADS.items() if not load.is_cold], rounds=1),
    Published("neighbours", ["quotas"], [
        Row("", quotas.TABLE, row, [*quotas.PORTS]) for row in quotas.PUBLISHED], rounds=1),
    Published("planning", ["recovery", "archive-reads", "job-batches", "due-timers"], [
        Row("", table, title, [MEASURED], unit, name) for table, title, unit, name in (
            ("recovery", "a follower catches up", "MiB/s",
             "a follower catches up with 2 GiB of the default log, under full load"),
            ("recovery", "`replog backup` writes a file", "MiB/s",
             "`replog backup` during small appends"),
            ("recovery", "`replog restore`", "MiB/s", "`replog restore` of that backup"),
            ("archive", "the highest rate at which records move to the archive", "MiB/s",
             "one member moves 2 GiB to a local MinIO"),
            ("batches", "16 workers take 64 empty jobs in a call, against one", "per second",
             "empty jobs of 16 workers that take 64 in a call"),
            ("extras", "1,000,000 timers that are due at once, against batches of 100",
             "per second", "timers, of a million that are due at once"))]),
    Published("regions", ["standby"], [
        Row("", standby.TABLE, row, [MEASURED], name=row.partition(" (goal")[0])
        for row in standby.ROWS], rounds=1))


def medians(cells: dict[str, list[float]]) -> dict[str, str]:
    """Returns one cell for each system: its median with fsync, and then any without."""
    texts: dict[str, list[str]] = {}
    for column in sorted(cells, key=lambda title: title.endswith("no fsync")):
        texts.setdefault(column.partition(",")[0], []).append(number(median(cells[column])))
    return {system: " / ".join(both) for system, both in texts.items()}


def without_absent_peers(machine: str, table: str) -> str:
    """Removes the versions of those peers that have no column in the text of a table."""
    for program, column in PEERS.items():
        if f"| {column}" not in table.partition("\n")[0]:
            machine = re.sub(rf", {program} \d+(\.\w+)*", "", machine)
    return machine


def with_sources(page: str, are_short: bool) -> str:
    """Rewrites the line below each table. A short one refers to the previous table, if it can."""
    previous = ""

    def rewrite(found: re.Match[str]) -> str:
        nonlocal previous
        text = " ".join(found[2].split())
        is_same = text in (SAME, previous)
        previous = previous if is_same else text
        return textwrap.fill(f"{found[1]} on {SAME if is_same and are_short else previous}", 100)

    return SOURCE.sub(rewrite, page)


def parts_of(table: Published, values: Values, machine: str) -> dict[str, str]:
    """Returns the text for each marker. The README repeats some medians of the headlines."""
    text = markdown({row: {column: with_range(cell) for column, cell in cells.items()}
                     for row, cells in values.items()})
    machine = without_absent_peers(" ".join(machine.split()), text)
    parts = {table.name: f"{text}\n\n`tests/bench/run.sh {table.name}` on {machine}"}
    if table is HEADLINES:
        text = markdown({row: medians(values[row]) for row in IN_README}, first_columns=[])
        parts["medians"] = f"{text}\n\nMeasured with {machine.rpartition('. ')[2]}"
    return parts


def plots_of(values: Values) -> dict[str, str]:
    """Returns the plots of the headlines, by their paths."""
    from plots import draw  # only this needs Matplotlib

    rates = [loads.APPENDS[load][4] for load in PLOTTED_LOADS]
    others = [row.label() for row in HEADLINES.rows if row.unit]
    return {"docs/rates.svg": draw({row: values[row] for row in rates},
                                   "Records per second: longer is better"),
            "docs/waits.svg": draw({row: values[row] for row in others},
                                   "Waits and memory: shorter is better")}


def write(root: pathlib.Path, results: dict[str, Table], machine: str) -> None:
    """Replaces each table whose cells all have enough rounds in the results of this machine. The
    other tables stay as they are, so that no table mixes two machines."""
    parts: dict[str, str] = {}
    files: dict[str, str] = {}
    for table in TABLES:
        values = table.values(results)
        if missing := [f"{row}; {column}" for row, cells in values.items()
                       for column, cell in cells.items() if len(cell) < table.rounds]:
            say(f"the table {table.name} stays: {len(missing)} cells have fewer than "
                f"{table.rounds} rounds, such as \"{missing[0]}\"")
            continue
        parts |= parts_of(table, values, machine)
        if table is HEADLINES:
            files |= plots_of(values)
    if not parts:
        raise Failed("the results have no table in full: run "
                     + " or ".join(f"`{table.name} --write`" for table in TABLES))
    files |= {page: (root / page).read_text() for page in PAGES}
    if lost := parts.keys() - {name for page in PAGES for name in PART.findall(files[page])}:
        raise Failed(f"no document has the marker <!-- figures: {min(lost)} -->: restore it")
    for page in PAGES:
        text = PART.sub(lambda found: (
            f"<!-- figures: {found[1]} -->\n\n{parts[found[1]]}\n\n<!-- end -->"
            if found[1] in parts else found[0]), with_sources(files[page], False))
        files[page] = with_sources(text, True)
    replace_files({root / path: text for path, text in files.items()})
