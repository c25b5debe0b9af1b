"""Chooses the figures that are published, and puts them between the markers of the documents."""

import pathlib
import re
import textwrap
from statistics import median
from typing import NamedTuple

import kafka_port
import loads
from figures import Table, replace_files
from machine import say
from processes import Failed
from systems import SYSTEMS, DefaultLog
from tables import markdown, number, with_range

PAGES = "docs/performance.md", "README.md"
PART = re.compile(r"<!-- figures: ([\w-]+) -->.*?<!-- end -->", re.DOTALL)
Values = dict[str, dict[str, list[float]]]  # row: column: the value of each round


class Row(NamedTuple):
    load: str
    table: str  # of the results
    title: str  # in that table
    unit: str = ""  # empty for records per second

    def label(self) -> str:
        return f"{self.title}, {self.unit}" if self.unit else self.title


class Published(NamedTuple):
    name: str  # of its marker, and for the command line
    groups: list[str]
    systems: list[type]
    rows: list[Row]
    rounds: int

    @property
    def options(self) -> dict[str, list[str]]:
        """Returns the options of run.py that measure all cells."""
        names = [*dict.fromkeys(row.load for row in self.rows)]
        option = "rows" if kafka_port.GROUP in self.groups else "loads"
        return {"groups": self.groups, option: names}

    def values(self, results: dict[str, Table]) -> Values:
        """Returns the values of all cells. Those that the results lack are empty."""
        return {row.label(): {s.title: cells.get(s.title, {}).get("values", [])
                              for s in self.systems if row.load not in s.lacks}
                for row in self.rows for cells in [results.get(row.table, {}).get(row.title, {})]}


def kafka_rows(*names: str) -> list[Row]:
    return [Row(name, kafka_port.TABLE, title, row.unit.replace("/s", "").strip())
            for name in names for row in [kafka_port.ROWS[name]] for title in row.titles()]


COMPARED = [kind for kind in SYSTEMS if kind is not DefaultLog]
PLOTTED_LOADS = "one", "256", "batches"
HEADLINES = Published("headlines", [kind.name for kind in COMPARED], COMPARED, [
    *(Row(load, "appends", loads.APPENDS[load][4]) for load in PLOTTED_LOADS),
    Row("keyed", "appends", loads.KEYED),
    Row("keyed-view", "appends", loads.VIEW),
    Row("python", "appends", loads.PYTHON),
    *(Row("replay", "readers", loads.REPLAY.format(source)) for source in ("page cache", "disk")),
    Row("fixed-rate", "waits", loads.WAIT.format("p99"), "ms"),
    Row("failover", "waits", loads.PAUSE, "ms"),
    Row("256", "costs", loads.MEMORY, "MiB")], 3)
KAFKA_CLIENTS = Published("kafka-clients", [kafka_port.GROUP], kafka_port.SYSTEMS, kafka_rows(
    "java-1024", "java-1024-wide", "librdkafka-1024", "lz4", "backlog-1024", "latency-1024",
    "group", "commits", "crowd", "pause"), 3)
TABLES = HEADLINES, KAFKA_CLIENTS


def parts_of(table: Published, values: Values, machine: str) -> dict[str, str]:
    """Returns the text for each marker. The README repeats the medians of the headlines."""
    parts = {table.name: "\n\n".join((
        markdown({row: {column: with_range(cell) for column, cell in cells.items()}
                  for row, cells in values.items()}),
        textwrap.fill(f"`tests/bench/run.sh {table.name}` on {' '.join(machine.split())}", 100)))}
    if table is HEADLINES:
        parts["medians"] = markdown({
            row: {column: number(median(cell)) for column, cell in cells.items()}
            for row, cells in values.items()})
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
        files[page] = PART.sub(lambda found: (
            f"<!-- figures: {found[1]} -->\n\n{parts[found[1]]}\n\n<!-- end -->"
            if found[1] in parts else found[0]), files[page])
    replace_files({root / path: text for path, text in files.items()})
