"""Tests how tests/bench keeps and shows its figures. Measures nothing."""

import fcntl
import functools
import os
import pathlib
import resource
import sys

import pytest
from documents import ROOT
from harness import check, equal, needs


def bench_modules():
    """Each test has its own process, so these names do not stay."""
    sys.path.insert(0, f"{ROOT}/tests/bench")
    import figures
    import tables
    return figures, tables


def test_impossible_figures_fail(t):
    figures, _ = bench_modules()
    results = figures.Results(pathlib.Path(t.dir, "results.json"), "machine")
    for value in (0, -1, float("nan"), float("inf")):
        load = functools.partial(list, [figures.Figure("t", "row", value)])
        check(not results.add("load", load), f"{value} has passed")
        check("cannot be true" in results.failures.pop(), "the reason")
    for fault in ('"errors": 1', '"readers_incomplete": 1', '"answered": 2, "held": 1',
                  '"ended_early": true'):
        with pytest.raises(figures.Failed):
            figures.checked(f'{{"records_per_s": 1, {fault}}}')
    equal(results.tables, {}, "the results")


def test_a_failed_load_saves_nothing_and_stops_no_other(t):
    def load(row, error):
        yield figures.Figure("t", row, 1)
        if error:
            raise error

    figures, _ = bench_modules()
    results = figures.Results(path := pathlib.Path(t.dir, "results.json"), "machine")
    for name, error in (("a", figures.Failed("lost")), ("b", OSError("full")), ("c", None)):
        results.add(name, functools.partial(load, name, error))
    equal(results.failures, ["a: lost", "b: full"], "the failures")
    equal(list(figures.Results(path, "machine").tables["t"]), ["c"], "the saved rows")
    figures.Results(path, "machine").add("c", functools.partial(load, "c", figures.Failed("lost")))
    equal(figures.Results(path, "machine").tables["t"], {"c": {}}, "the rows after a later failure")


def test_a_suspended_process_fails_its_load(t):
    bench_modules()
    import processes
    processes.STOP_S = 0.1
    with pytest.raises(processes.Failed, match="has suspended load"):
        processes.Group(t.dir).output("load", ["sh", "-c", "kill -STOP $$"], 30)


def test_bad_input_is_explained(t):
    def refuses(why, *args):
        done = t.run(f"{ROOT}/tests/bench/run.sh", "none", "--out", t.dir, *args, timeout=60)
        check(done.rc and why in str(done.err) and "Traceback" not in str(done.err), str(done))

    bench_modules()
    from machine import file_system
    needs(file_system("/var/tmp") not in ("", "tmpfs", "ramfs"), "/var/tmp is not on a disk")
    (results := pathlib.Path(t.dir, "results-1.json")).write_text('{"cut')
    refuses("is damaged")
    refuses("256 is a load", "--loads", "one", "256")
    refuses("numbers above 0", "--scale", "nan")
    refuses("has no replogd", "--bin", t.dir)
    refuses("is not a directory", "--dir", results)
    refuses("File exists", "--out", results)
    fcntl.flock(os.open(t.dir, os.O_RDONLY), fcntl.LOCK_EX)
    refuses("another run uses")


def test_a_load_on_a_busy_host_is_repeated(t):
    figures, _ = bench_modules()
    stolen, rates = iter((0.3, 0.01, 0.09, 0.07, 0.2, 0.2, 0.11, 0.3)), iter(range(10, 90, 10))
    figures.share_since = lambda *_: next(stolen)
    results = figures.Results(pathlib.Path(t.dir, "results.json"), "machine", 5)
    passed = [results.add(n, lambda: [figures.Figure("t", "row", next(rates))]) for n in "abc"]
    equal(passed, [True, True, False], "which loads pass")
    equal(results.tables["t"]["row"]["measured"]["values"], [20, 40], "the saved rates")
    check("--steal" in results.failures[0], "the advice")


def test_a_difference_within_the_noise_is_marked(t):
    _, tables = bench_modules()
    equal([tables.difference(values, [90, 100, 104]) for values in ([108], [95, 150, 160], [150])],
          ["(+8 %)", "(+50 %)", "+50 %"], "the differences")
    equal([tables.difference([120], [100], unit) for unit in (" ms", "/s", " MiB")],
          ["(+20 %)", "(+20 %)", "+20 %"], "those of single rounds")


def publish(t, file, machine, **rows):
    """Adds figures to a file of results, and returns the page after --write."""
    figures, tables = bench_modules()
    page = pathlib.Path(t.dir, "page.md")
    if not page.exists():
        page.write_text("<!-- figures: machine --><!-- end --> <!-- figures: t --><!-- end -->")
    results = figures.Results(pathlib.Path(t.dir, file), machine)
    results.add("load", lambda: [figures.Figure("t", row, n, "/s") for row, n in rows.items()])
    tables.write_pages([page], {"machine": machine, **tables.render(results.tables)})
    return page.read_text()


def test_a_partial_run_loses_no_figure(t):
    publish(t, "one", "slow", a=1, b=2)
    page = publish(t, "one", "slow", a=12345)
    check("| a | 12,300/s |\n| b | 2/s |" in page, page)
    page = publish(t, "other", "slow", c=3, a=7)
    check("| a | 7/s |\n| b | 2/s |\n| c | 3/s |" in page, page)


def test_the_page_names_each_version_that_it_has_figures_of(t):
    publish(t, "one", "slow, replog 0.5.0, Kafka 4", a=1, b=2)
    for _ in range(2):
        page = publish(t, "one", "slow, replog 0.6.0, Kafka 4", a=7)
        check("replog 0.5.0 or 0.6.0, Kafka" in page, page)
    page = publish(t, "one", "slow, replog 0.6.0, Kafka 4", b=8)
    check("replog 0.6.0, Kafka" in page, page)


def test_figures_of_two_machines_are_not_mixed(t):
    first = publish(t, "one", "slow", a=1, b=2)
    with pytest.raises(bench_modules()[0].Failed, match="another machine"):
        publish(t, "one", "fast", a=7)
    equal(pathlib.Path(t.dir, "page.md").read_text(), first, "the page")
    page = publish(t, "one", "fast", b=8)
    check("fast" in page and "| a | 7/s |\n| b | 8/s |" in page, page)


def test_the_headlines_change_only_with_their_tables(t):
    _, tables = bench_modules()
    row = "one append at a time"
    table = tables.markdown({row: {"replog": "1/s", "etcd": "2/s"}})
    old = {"machine": "m", "headlines": table, "appends": table}
    text = "".join(f"<!-- figures: {k} -->\n\n{v}\n\n<!-- end -->" for k, v in old.items())
    (page := pathlib.Path(t.dir, "page.md")).write_text(text)
    for parts, cell in (({}, "1/s"), ({"appends": tables.markdown({row: {"replog": "7"}})}, "7")):
        tables.write_pages([page], {"machine": "m", **parts})
        equal(page.read_text(), text.replace("1/s", cell), "the page")
    page.write_text(text.replace("| 1/s ", ""))
    with pytest.raises(tables.Failed, match="numbers of cells"):
        tables.write_pages([page], {"machine": "m"})


def test_a_failed_write_changes_no_page(t):
    figures, _ = bench_modules()
    small, large = pages = [pathlib.Path(t.dir, f"page{i}.md") for i in (1, 2)]
    figures.replace_files(dict.fromkeys(pages, "old"))
    resource.setrlimit(resource.RLIMIT_FSIZE, (1 << 20,) * 2)
    with pytest.raises(OSError):
        figures.replace_files({small: "new", large: "new" * (1 << 20)})
    equal([path.read_text() for path in small.parent.glob("page*")], ["old"] * 2, "the files")
