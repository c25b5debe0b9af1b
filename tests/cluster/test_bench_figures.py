"""Tests how tests/bench keeps and shows its figures. Measures nothing."""

import fcntl
import functools
import importlib.util
import itertools
import os
import pathlib
import re
import resource
import shutil
import sys
from types import SimpleNamespace
from xml.etree import ElementTree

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
    refuses("run it alone", "--loads", "one", "headlines", "etcd")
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


def test_a_load_is_repeated_while_java_compiles(t):
    def attempts(scale, *shares):
        now_s, compiled_s = itertools.count(), itertools.accumulate(
            part * os.cpu_count() for share in shares for part in (0, share))
        loads.time = SimpleNamespace(monotonic=now_s.__next__)
        s = SimpleNamespace(name="kafka", o=SimpleNamespace(scale=scale), begin=lambda: None,
                            compiled_s=compiled_s.__next__)
        numbers = itertools.count(1)
        return loads.once_compiled(s, lambda _: [next(numbers)])

    bench_modules()
    import loads
    equal(attempts(1, 0.02), [1], "the attempt that counts with compilers at rest")
    equal(attempts(1, 0.3, 0.2, 0.04), [3], "the one with compilers that come to rest")
    equal(attempts(1, *[0.3] * 9), [5], "the one with compilers that never rest")
    equal(attempts(0.02, 0.3), [1], "the one in a check of the benchmark")


def test_a_difference_within_the_noise_is_marked(t):
    _, tables = bench_modules()
    equal([tables.difference(values, [90, 100, 104]) for values in ([108], [95, 150, 160], [150])],
          ["(+8 %)", "(+50 %)", "+50 %"], "the differences")
    equal([tables.difference([120], [100], unit) for unit in (" ms", "/s", " MiB")],
          ["(+20 %)", "(+20 %)", "+20 %"], "those of single rounds")


def publish(t, machine, table, values, lacking=0):
    """Publishes these rounds for all cells of a table but the first few. Returns two documents."""
    figures, _ = bench_modules()
    import pages
    root = pathlib.Path(t.dir)
    if not (root / "docs").exists():
        (root / "docs/operate").mkdir(parents=True)
        for page in pages.PAGES:
            shutil.copy(f"{ROOT}/{page}", root / page)
    [table] = [found for found in pages.TABLES if found.name == table]
    cells = [(row, column) for row in table.rows for column in row.columns]
    results = figures.Results(root / "results.json", machine)
    results.add("load", lambda: [figures.Figure(row.table, row.title, value, column=column)
                                 for row, column in cells[lacking:] for value in values])
    pages.write(root, results.tables, machine)
    return [(root / page).read_text() for page in pages.PAGES[:2]]


def test_a_table_shows_two_digits_the_range_and_its_own_machine(t):
    page, readme = publish(t, "a slow one", "kafka-clients", [12345, 9.96, 45678])
    check("| `kafka-producer-perf-test`, 1 KiB | 12,000 (10–46,000) |" in page, page)
    check("`tests/bench/run.sh kafka-clients` on a slow one\n" in page, page)
    before = pathlib.Path(ROOT, "docs/performance.md").read_text()
    marker = "<!-- figures: kafka-clients -->"
    equal(page.partition(marker)[0], before.partition(marker)[0], "the other table")
    equal(readme, pathlib.Path(ROOT, "README.md").read_text(), "the README")


def test_a_table_mixes_no_machines_and_needs_all_rounds(t):
    first, _ = publish(t, "slow", "kafka-clients", [1, 2, 3])
    for values, lacking in (([7, 8, 9], 1), ([7, 8], 0)):
        with pytest.raises(bench_modules()[0].Failed, match="no table in full"):
            publish(t, "fast", "kafka-clients", values, lacking)
        equal(pathlib.Path(t.dir, "docs/performance.md").read_text(), first, "the page")
    page, _ = publish(t, "slow", "kafka-clients", [5, 5, 5], lacking=1)
    check("1 KiB | 2 (1–3) | 5 | 5 |" in page, f"a cell of an earlier run stays: {page}")
    pathlib.Path(t.dir, "docs/performance.md").write_text("no markers")
    with pytest.raises(bench_modules()[0].Failed, match="no document has the marker"):
        publish(t, "slow", "kafka-clients", [1, 2, 3])


def test_the_tables_of_costs_have_their_markers(t):
    for table in ("kafka-transactions", "planning"):
        page, _ = publish(t, "slow", table, [1, 2, 3])
        page += pathlib.Path(t.dir, "docs/operate/sizing.md").read_text()
        check(re.search(f"`tests/bench/run.sh {table}` on (slow|the same machine)", page), page)


def test_each_table_keeps_its_machine_and_names_only_its_peers(t):
    def source(table):
        return re.search(f"run.sh {table}` on (.*)", page)[1]

    versions = "replog 9.0, Kafka 4.4.0, NATS 2.1.3, etcd 3.7.4."
    for table in ("kafka-clients", "kafka-compacted"):
        page, _ = publish(t, f"slow. {versions}", table, [1, 2, 3])
    equal(source("kafka-clients"), "slow. replog 9.0, Kafka 4.4.0.", "the first table")
    equal(source("kafka-compacted"), "the same machine and versions.", "the second table")
    page, _ = publish(t, f"fast. {versions}", "kafka-clients", [1, 2, 3])
    equal(source("kafka-compacted"), "slow. replog 9.0, Kafka 4.4.0.", "the unchanged table")


def test_a_goal_compares_its_own_part_with_a_peer_or_another_part(t):
    figures, tables = bench_modules()
    results = figures.Results(pathlib.Path(t.dir, "results.json"), "machine")
    ours = {"a record with lz4, stored": 200, "a record with lz4, written": 200,
            "a record among 10 idle partitions": 50, "a record among 1,000 idle partitions": 80}
    results.add("load", lambda: [
        figures.Figure("t", row, value, column=column) for row in ours
        for column, value in (("replog", ours[row]), ("Kafka, no fsync", 100))])
    equal([cells["goal"] for cells in tables.texts_of(results.tables["t"]).values()],
          ["at most 1.1 times Kafka, no fsync: MISSED", "at most 2.3 times Kafka, no fsync: met",
           "none", 'at most 1.5 times "10", is 1.60: MISSED'], "the verdicts")


def test_the_headlines_reach_the_readme_and_the_plots(t):
    needs(importlib.util.find_spec("matplotlib"), "Matplotlib is missing")
    page, readme = publish(t, "slow", "headlines", [4321, 5432, 9876])
    check("| one append at a time | 5,400 (4,300–9,900) |" in page, page)
    check("|  | replog | Kafka | JetStream | etcd |" in readme, readme)
    check("| one append at a time | 5,400 | 5,400 / 5,400 | 5,400 / 5,400 | 5,400 |" in readme,
          readme)
    for name in ("rates", "waits"):
        plot = ElementTree.parse(f"{t.dir}/docs/{name}.svg")
        texts = [element.text for element in plot.iterfind(".//{*}text")]
        equal((texts.count("5,400"), texts.count("etcd")), (3 * 6, 1), f"the labels of {name}")


def test_a_failed_write_changes_no_page(t):
    figures, _ = bench_modules()
    small, large = pages = [pathlib.Path(t.dir, f"page{i}.md") for i in (1, 2)]
    figures.replace_files(dict.fromkeys(pages, "old"))
    resource.setrlimit(resource.RLIMIT_FSIZE, (1 << 20,) * 2)
    with pytest.raises(OSError):
        figures.replace_files({small: "new", large: "new" * (1 << 20)})
    equal([path.read_text() for path in small.parent.glob("page*")], ["old"] * 2, "the files")
