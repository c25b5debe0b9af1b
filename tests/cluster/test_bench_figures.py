"""Tests how tests/bench keeps and shows its figures. Measures nothing."""

import pathlib
import sys

import pytest
from documents import ROOT
from harness import check, equal


def bench_modules():
    """Each test has its own process, so these names do not stay."""
    sys.path.insert(0, f"{ROOT}/tests/bench")
    import figures
    import tables
    return figures, tables


def test_impossible_figures_fail(t):
    figures, _ = bench_modules()
    results = figures.Results(pathlib.Path(t.dir, "results.json"))
    for value in (0, -1, float("nan"), float("inf")):
        with pytest.raises(figures.Failed, match="cannot be true"):
            results.add(figures.Figure("t", "row", value))
    for fault in ('"errors": 1', '"readers_incomplete": 1', '"answered": 2, "held": 1'):
        with pytest.raises(figures.Failed):
            figures.checked(f'{{"records_per_s": 1, {fault}}}')
    equal(results.tables, {}, "the results")


def test_noise_is_no_difference(t):
    _, tables = bench_modules()
    equal([tables.difference(values, [90, 100, 104]) for values in ([108], [95, 150, 160], [150])],
          ["none", "none", "+50 %"], "the differences")


def test_a_partial_run_loses_no_figure(t):
    figures, tables = bench_modules()
    page = pathlib.Path(t.dir, "page.md")
    page.write_text("<!-- figures: t -->\n<!-- end -->\n")
    for file, rows in (("one", {"a": 1, "b": 2}), ("one", {"a": 12345}), ("other", {"a": 7})):
        results = figures.Results(pathlib.Path(t.dir, file))
        for row, value in rows.items():
            results.add(figures.Figure("t", row, value, "/s"))
        tables.write_pages([page], tables.render(results.tables))
    check("| a | 12,300/s |\n| b | 2/s |" in page.read_text(), page.read_text())
