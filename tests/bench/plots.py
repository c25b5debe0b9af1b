"""Draws figures as bars or lines, in SVG."""

import io
from statistics import median

import matplotlib
from matplotlib.figure import Figure
from systems import Replog
from tables import number

# Text stays text, and equal figures give equal files.
STYLE = {"svg.fonttype": "none", "svg.hashsalt": "replog", "font.size": 9}
OURS, DURABLE, NOT_DURABLE = "#1f6feb", "#8c959f", "#d0d7de"


def colour(system: str) -> str:
    return OURS if system == Replog.title else NOT_DURABLE if "no fsync" in system else DURABLE


def as_svg(figure: Figure) -> str:
    figure.savefig(out := io.StringIO(), format="svg", metadata={"Date": None, "Creator": None})
    return out.getvalue()


def draw(panels: dict[str, dict[str, list[float]]], title: str) -> str:
    """Returns a panel for each row, with a bar for the median of each system and a line for its
    range. All panels must have the same systems."""
    with matplotlib.rc_context(STYLE):
        figure = Figure(figsize=(9.5, 2.4), layout="constrained")
        figure.suptitle(title, fontweight="bold")
        all_axes = figure.subplots(1, len(panels), sharey=True)
        for axes, (row, cells) in zip(all_axes, panels.items()):
            middles = [median(values) for values in cells.values()]
            errors = [[abs(pick(values) - median(values)) for values in cells.values()]
                      for pick in (min, max)]
            bars = axes.barh([*cells], middles, xerr=errors, color=[*map(colour, cells)],
                             error_kw={"linewidth": 0.8, "capsize": 2})
            axes.bar_label(bars, [*map(number, middles)], padding=4)
            axes.set_title(row, loc="left", fontsize=9)
            axes.set_xlim(0, 1.3 * max(map(max, cells.values())))
            axes.tick_params(left=False, bottom=False, labelbottom=False)
            axes.spines[["top", "right", "bottom"]].set_visible(False)
        all_axes[0].invert_yaxis()
        return as_svg(figure)


def draw_lines(panels: dict[str, dict[str, list[tuple[float, float]]]], x_label: str) -> str:
    """Returns panels of named lines, one below the other. Times in ms get a logarithmic scale."""
    with matplotlib.rc_context(STYLE):
        figure = Figure(figsize=(9.5, 2.2 * len(panels)), layout="constrained")
        for axes, (title, lines) in zip(figure.subplots(len(panels), sharex=True), panels.items()):
            for name, points in lines.items():
                axes.plot(*zip(*points), label=name, linewidth=0.8)
            axes.set_title(title, loc="left", fontsize=9)
            axes.set(**{"yscale": "log"} if title.endswith(" ms") else {"ylim": (0, None)})
            axes.legend(loc="upper left", bbox_to_anchor=(1, 1), frameon=False)
        axes.set_xlabel(x_label)
        return as_svg(figure)
