"""Turns results into Markdown, and puts that between the markers of documents."""

import pathlib
import re
from statistics import median

from figures import AGAINST, MEASURED, Table, replace_files
from loads import HEADLINES
from machine import say
from processes import Failed
from systems import SYSTEMS, DefaultLog

NOISE = 0.1  # a smaller difference is none
SINGLE_NOISE = 0.25  # the same for a time or a rate that was measured only once
COLUMNS = [kind.title for kind in SYSTEMS] + [MEASURED, AGAINST]
PART = re.compile(r"<!-- figures: (\w+) -->(.*?)<!-- end -->", re.DOTALL)


def number(value: float) -> str:
    return f"{float(f'{value:.3g}'):,.0f}" if value >= 10 else f"{value:.2g}"


def difference(values: list[float], bases: list[float], unit: str = "") -> str:
    factor = median(values) / median(bases)
    noise = SINGLE_NOISE if unit.endswith("s") and min(len(values), len(bases)) == 1 else NOISE
    if abs(factor - 1) < noise or (min(values) <= max(bases) and min(bases) <= max(values)):
        return "none"
    return f"{number(factor)} times" if factor >= 2 else f"{100 * (factor - 1):+.0f} %"


def markdown(table: Table) -> str:
    used = [column for cells in table.values() for column in cells]
    columns = [column for column in dict.fromkeys(COLUMNS + used) if column in used]
    lines = [["", *columns, *["difference"] * (AGAINST in columns)]]
    lines.append(["---"] * len(lines[0]))
    for row, cells in table.items():
        lines.append([row, *(number(median(cells[c]["values"])) + cells[c]["unit"] if c in cells
                             else "" for c in columns)])
        if AGAINST in columns:
            lines[-1].append(difference(cells[MEASURED]["values"], cells[AGAINST]["values"],
                                        cells[AGAINST]["unit"])
                             if {MEASURED, AGAINST} <= set(cells) else "")
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def render(tables: dict[str, Table]) -> dict[str, str]:
    headlines = {row: {column: cell for column, cell in cells.items() if column != DefaultLog.title}
                 for name, row in HEADLINES if (cells := tables.get(name, {}).get(row))}
    return {name: markdown(table) for name, table in (tables | {"headlines": headlines}).items()
            if table}


def n_figures(text: str) -> int:
    return len(re.findall(r" \| \d[\d,.]*(?![\d,.]| times)", text))


def write_pages(paths: list[pathlib.Path], parts: dict[str, str]) -> None:
    """Keeps the tables for which `parts` lack figures, unless they come from another machine."""
    def replace(found: re.Match[str]) -> str:
        name = found[1]
        if name in kept:
            return found[0]
        return f"<!-- figures: {name} -->\n\n{parts[name]}\n\n<!-- end -->"

    pages = {path: path.read_text() for path in paths}
    old = {name: text.strip() for page in pages.values() for name, text in PART.findall(page)}
    kept = [name for name, text in old.items()
            if name not in parts or n_figures(parts[name]) < n_figures(text)]
    if kept and old["machine"] != parts["machine"]:
        raise Failed("the documents have figures of another machine or version, and the results "
                     f"lack some of these tables: {', '.join(kept)}. Run all groups")
    for name in kept:
        say(f"the table {name} stays as it is: the results lack some of its figures")
    if (linked := {"headlines", *dict(HEADLINES)}) & {*kept}:
        say(f"the tables {', '.join(sorted(linked))} share figures, so all of them stay")
        kept += linked
    replace_files({path: PART.sub(replace, page) for path, page in pages.items()})
