"""What the loads yield, and the file that keeps it."""

import json
import math
import pathlib
import traceback
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NamedTuple

from machine import STEAL, say, share_since, ticks
from processes import Failed

MEASURED, AGAINST = "measured", "against"
ATTEMPTS = 3
Report = dict[str, Any]  # the JSON of a load generator
Cells = dict[str, dict[str, Any]]  # column: its unit, values and load
Table = dict[str, Cells]  # by row


class Figure(NamedTuple):
    """One measurement for a cell of a table. A cell may get several."""

    table: str
    row: str
    value: float
    unit: str = ""
    column: str = MEASURED
    least: float = 1e-9  # a value below this cannot be true


Figures = Iterator[Figure]
Load = Callable[[], Iterable[Figure]]


def compared(table: str, row: str, value: float, base: float, unit: str) -> Figures:
    yield Figure(table, row, value, unit)
    yield Figure(table, row, base, unit, AGAINST)


def peaks(table: str, what: str, sizes_bytes: list[int]) -> Figures:
    half = len(sizes_bytes) // 2
    return compared(table, f"{what}: peak of the second half against the first",
                    max(sizes_bytes[half:]) / 2**20, max(sizes_bytes[:half + 1]) / 2**20, " MiB")


def checked(out: str, may_end_early: bool = False) -> Report:
    """Returns the last line of a load generator, unless it shows a fault."""
    try:
        report = dict(json.loads(out.strip().splitlines()[-1]))
    except (IndexError, ValueError):
        raise Failed(f"no figures from the load: {out[-200:]!r}") from None
    for field in ("errors", "get_errors", "readers_failed", "readers_incomplete"):
        if report.get(field):
            raise Failed(f"the load reports {field}: {report[field]}")
    if report.get("ended_early") and not may_end_early:
        raise Failed("the load has ended early")
    if report["records_per_s"] <= 0:
        raise Failed("nothing was answered")
    if report.get("held", 0) < report.get("answered", 0):
        raise Failed(f"{report['answered']} records were acknowledged, {report['held']} are stored")
    return report


def replace_files(texts: dict[pathlib.Path, str]) -> None:
    """Changes no file unless there is room for all."""
    try:
        for path, text in texts.items():
            path.with_suffix(".new").write_text(text)
        for path in texts:
            path.with_suffix(".new").replace(path)
    finally:
        for path in texts:
            path.with_suffix(".new").unlink(missing_ok=True)


class Results:
    """The first figure for a cell replaces those of earlier runs. Other cells stay, and so do the
    figures of other machines, which are not shown."""

    def __init__(self, path: pathlib.Path, machine: str, steal_percent: float = 100) -> None:
        self.path = path
        self.steal_percent = steal_percent
        try:
            self.machines = json.loads(path.read_text()) if path.exists() else {}
            self.tables: dict[str, Table] = self.machines.setdefault(machine, {})
        except (ValueError, AttributeError):
            raise Failed(f"{path} is damaged: delete it, or choose another --out") from None
        self.values: dict[tuple[str, str, str], list[float]] = {}
        self.failures: list[str] = []

    def measure(self, name: str, load: Load) -> list[Figure]:
        """Repeats a load that the host of a virtual machine has slowed down: its figures would
        favour the systems that were measured at another time. Some loads keep the host busy
        themselves, so the quietest attempt counts up to twice the limit."""
        attempts = {}
        for _ in range(ATTEMPTS):
            figures, before = [], ticks()
            for f in load():
                say(f"{name}: {f.row}; {f.column}: {f.value:,.2f}{f.unit}")
                if not f.least <= f.value < math.inf:
                    raise Failed(f"{f.row}, {f.column}: {f.value:g}{f.unit} cannot be true")
                figures.append(f)
            if (stolen := 100 * share_since(before, STEAL)) <= self.steal_percent:
                return figures
            say(f"warning: during {name}, the host took {stolen:.1f} % of the processors")
            attempts[stolen] = figures
        if min(attempts) > 2 * self.steal_percent:
            raise Failed(f"the host took over {2 * self.steal_percent:g} % of the processors in "
                         f"{ATTEMPTS} attempts: repeat the load later, or raise --steal")
        return attempts[min(attempts)]

    def add(self, name: str, load: Load) -> bool:
        """Runs a load, and returns true if it has passed. Saves its figures only then, because its
        last check may follow them."""
        try:
            figures = self.measure(name, load)
        except Exception as error:  # no error of one load may cost the hours of the others
            if not isinstance(error, Failed):
                traceback.print_exc()
            self.failures.append(f"{name}: {error}")
            say(f"FAILED {self.failures[-1]}")
            self.forget(name)
            return False
        self.save(name, figures)
        return True

    def forget(self, name: str) -> None:
        """Drops the earlier figures of a failed load, so that no later run publishes them."""
        for table in self.tables.values():
            for row, cells in table.items():
                table[row] = {c: cell for c, cell in cells.items() if cell.get("load") != name}
        self.save(name, [])

    def save(self, name: str, figures: list[Figure]) -> None:
        for f in figures:
            values = self.values.setdefault((f.table, f.row, f.column), [])
            values.append(f.value)
            row = self.tables.setdefault(f.table, {}).setdefault(f.row, {})
            row[f.column] = {"unit": f.unit, "values": values, "load": name}
        replace_files({self.path: json.dumps(self.machines, indent=1)})
