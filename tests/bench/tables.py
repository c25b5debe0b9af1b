"""Turns results into Markdown, and puts that between the markers of documents."""

import pathlib
import re
import textwrap
from statistics import median

import kafka_port
from figures import AGAINST, MEASURED, Cells, Table, replace_files
from loads import HEADLINES
from machine import say
from processes import Failed
from systems import SYSTEMS, DefaultLog, Replog

NOISE = 0.1  # a smaller difference is in parentheses
SINGLE_NOISE = 0.25  # the same for a time or a rate that was measured only once
COLUMNS = [kind.title for kind in SYSTEMS] + [
    MEASURED, AGAINST, *(f"against {peer}" for peer in kafka_port.PEERS)]
VERSIONS = re.compile(r"(?<=replog )[\d.]+(?: or [\d.]+)*")
Texts = dict[str, dict[str, str]]  # row: column: the text of a cell that is not empty
PART = re.compile(r"<!-- figures: (\w+) -->(.*?)<!-- end -->", re.DOTALL)


def number(value: float) -> str:
    return f"{float(f'{value:.3g}'):,.0f}" if value >= 10 else f"{value:.2g}"


def difference(values: list[float], bases: list[float], unit: str = "") -> str:
    factor = median(values) / median(bases)
    noise = SINGLE_NOISE if unit.endswith("s") and min(len(values), len(bases)) == 1 else NOISE
    text = f"{number(factor)} times" if factor >= 2 else f"{round(100 * (factor - 1)):+} %"
    if abs(factor - 1) < noise or (min(values) <= max(bases) and min(bases) <= max(values)):
        return f"({text})"
    return text


def against_goals(cells: Cells, goals: tuple[kafka_port.Goal, ...]) -> dict[str, str]:
    """Returns the ratios of replog to each peer, and whether it meets the goals of the row."""
    if not (ours := cells.get(Replog.title)):
        return {}
    texts, figures = {}, {"": median(ours["values"])}
    for peer in kafka_port.PEERS:
        if base := cells.get(peer):
            figures[peer] = figures[""] / median(base["values"])
            text = f"{number(figures[peer])} times"
            is_noise = difference(ours["values"], base["values"], base["unit"]).startswith("(")
            texts[f"against {peer}"] = f"({text})" if is_noise else text
    verdicts = [goal.verdict(figures.get(goal.peer), ours["unit"]) for goal in goals]
    return texts | {"goal": "; ".join(verdicts) or "none"}


def texts_of(table: Table) -> Texts:
    texts = {row: {column: number(median(cell["values"])) + cell["unit"]
                   for column, cell in cells.items()} for row, cells in table.items() if cells}
    for row, cells in table.items():
        if {MEASURED, AGAINST} <= set(cells):
            texts[row]["difference"] = difference(cells[MEASURED]["values"],
                                                  cells[AGAINST]["values"], cells[AGAINST]["unit"])
        if cells and row in kafka_port.GOALS:
            texts[row] |= against_goals(cells, kafka_port.GOALS[row])
    return texts


def markdown(texts: Texts) -> str:
    used = [column for cells in texts.values() for column in cells]
    columns = [column for column in dict.fromkeys(COLUMNS + used) if column in used]
    lines = [["", *columns], ["---"] * (1 + len(columns)),
             *([row, *(cells.get(c, "") for c in columns)] for row, cells in texts.items())]
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def parse(table: str) -> Texts:
    """Reverses `markdown`."""
    lines = [[cell.strip() for cell in line.split("|")[1:-1]] for line in table.splitlines()]
    if any(not line or len(line) != len(lines[0]) for line in lines):
        raise Failed(f"the lines of this table have different numbers of cells: repair it\n{table}")
    return {row: {column: cell for column, cell in zip(lines[0][1:], cells) if cell}
            for row, *cells in lines[2:]}


def render(tables: dict[str, Table]) -> dict[str, str]:
    return {name: markdown(texts) for name, table in tables.items() if (texts := texts_of(table))}


def shared_machine(old: str, new: str, kept: list[str]) -> str:
    """Returns the description for figures of both runs. Only the version of replog may differ."""
    old, new = " ".join(old.split()), " ".join(new.split())
    if VERSIONS.sub("", old) != VERSIONS.sub("", new):
        raise Failed("the documents have figures of another machine or other peers, and the results"
                     f" lack some cells of these tables: {', '.join(kept)}. Run all groups, and "
                     "delete the rows that no group measures")
    say(f"these tables keep earlier figures: {', '.join(kept)}")
    versions = dict.fromkeys(" or ".join(VERSIONS.findall(f"{old} {new}")).split(" or "))
    return textwrap.fill(VERSIONS.sub(" or ".join(versions), new), 100)


def write_pages(paths: list[pathlib.Path], parts: dict[str, str]) -> None:
    """Replaces the cells that `parts` have, and keeps the others. The headlines are copies."""
    def replace(found: re.Match[str]) -> str:
        name = found[1]
        return (f"<!-- figures: {name} -->\n\n{new[name]}\n\n<!-- end -->" if name in new
                else found[0])

    pages = {path: path.read_text() for path in paths}
    old = {name: text.strip() for page in pages.values() for name, text in PART.findall(page)}
    tables = {name: parse(old[name]) for name in old if name not in ("machine", "headlines")}
    new, kept = {"machine": parts["machine"]}, []
    for name, table in tables.items():
        measured = parse(parts.get(name, ""))
        if any(cells.keys() - measured.get(row, {}) for row, cells in table.items()):
            kept.append(name)
        for row, cells in measured.items():
            table.setdefault(row, {}).update(cells)
        if measured:
            new[name] = markdown(table)
    if kept:
        new["machine"] = shared_machine(old["machine"], parts["machine"], kept)
    new["headlines"] = markdown({
        row: {column: cell for column, cell in cells.items() if column != DefaultLog.title}
        for name, row in HEADLINES if (cells := tables.get(name, {}).get(row))})
    replace_files({path: PART.sub(replace, page) for path, page in pages.items()})
