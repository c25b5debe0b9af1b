"""Turns results into tables in Markdown."""

from statistics import median

import kafka_port
from figures import AGAINST, MEASURED, Table
from systems import SYSTEMS, Replog

NOISE = 0.1  # a smaller difference is in parentheses
SINGLE_NOISE = 0.25  # the same for a time or a rate that was measured only once
COLUMNS = [kind.title for kind in SYSTEMS] + [
    kafka_port.OLD, MEASURED, AGAINST, *(f"against {peer}" for peer in kafka_port.PEERS)]
Texts = dict[str, dict[str, str]]  # row: column: the text of a cell that is not empty


def number(value: float, digits: int = 2) -> str:
    return f"{float(f'{value:.{digits}g}'):,.0f}" if value >= 10 else f"{value:.2g}"


def with_range(values: list[float], digits: int = 2, unit: str = "") -> str:
    """Returns the median, and the lowest and highest value if they differ in these digits."""
    low, middle, high = (number(pick(values), digits) for pick in (min, median, max))
    return middle + unit + (f" ({low}–{high})" if low != high else "")


def difference(values: list[float], bases: list[float], unit: str = "") -> str:
    factor = median(values) / median(bases)
    noise = SINGLE_NOISE if unit.endswith("s") and min(len(values), len(bases)) == 1 else NOISE
    text = f"{number(factor)} times" if factor >= 2 else f"{round(100 * (factor - 1)):+} %"
    if abs(factor - 1) < noise or (min(values) <= max(bases) and min(bases) <= max(values)):
        return f"({text})"
    return text


def against_goals(table: Table, title: str) -> dict[str, str]:
    """Returns the ratios of replog to each peer, and whether it meets the goals of the row."""
    cells, (row, part) = table[title], kafka_port.PARTS[title]
    if not (ours := cells.get(Replog.title)):
        return {}
    texts, figures = {}, {"": median(ours["values"])}
    for peer in kafka_port.PEERS:
        if base := cells.get(peer):
            figures[peer] = figures[""] / median(base["values"])
            text = f"{number(figures[peer])} times"
            is_noise = difference(ours["values"], base["values"], base["unit"]).startswith("(")
            texts[f"against {peer}"] = f"({text})" if is_noise else text
    for other in row.parts:
        if base := table.get(row.title.format(other), {}).get(Replog.title):
            figures[other] = figures[""] / median(base["values"])
    verdicts = [goal.verdict(figures.get(goal.base or goal.peer), ours["unit"])
                for goal in row.goals if part in (goal.parts or [part])]
    return texts | {"goal": "; ".join(verdicts) or "none"}


def texts_of(table: Table) -> Texts:
    texts = {row: {column: with_range(cell["values"], 3, cell["unit"])
                   for column, cell in cells.items()} for row, cells in table.items() if cells}
    for row, cells in table.items():
        if {MEASURED, AGAINST} <= set(cells):
            texts[row]["difference"] = difference(cells[MEASURED]["values"],
                                                  cells[AGAINST]["values"], cells[AGAINST]["unit"])
        if cells and row in kafka_port.PARTS:
            texts[row] |= against_goals(table, row)
    return texts


def markdown(texts: Texts, first_columns: list[str] = COLUMNS) -> str:
    used = [column for cells in texts.values() for column in cells]
    columns = [column for column in dict.fromkeys(first_columns + used) if column in used]
    lines = [["", *columns], ["---"] * (1 + len(columns)),
             *([row, *(cells.get(c, "") for c in columns)] for row, cells in texts.items())]
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def render(tables: dict[str, Table]) -> dict[str, str]:
    return {name: markdown(texts) for name, table in tables.items() if (texts := texts_of(table))}
