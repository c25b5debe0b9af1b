"""The checks of the soak test notice each kind of error."""

import os
import pathlib
import time
import types

from damage import PAGE, flip_runs
from gauges import CALLS, DISK, FILES, MEMORY, P99, PROCESSOR, WRITES, Gauges
from harness import Failure, Loss, check
from ledger import ABORTED, COLD_KEYS, KEYS, Cursor, SharedCursor, Stream
from pytest import raises


def test_each_wrong_history_is_a_loss(t):
    def read(*events):
        cursor = Cursor("reader", s)
        for event in events:
            event(cursor) if callable(event) else cursor.see(s.number_of(*event))
        cursor.check_complete()

    s = Stream("s")
    s.sent = s.acknowledged = 3
    a, b, c, unsent = map(s.record, range(4))
    assign, commit = Cursor.assign, lambda cursor: cursor.commit(1)
    read(a, commit, b, assign, b, c)
    for word, *events in (("lost", a, c), ("lost", a, b), ("lost", b, c), ("lost", a, assign, c),
                          ("doubled", a, b, b, c), ("doubled", a, commit, assign, a, b, c),
                          ("reordered", a, c, b), ("aborted", a, (b[0], ABORTED), b, c),
                          ("changed", a, (b[0], b[1][:-1]), c), ("changed", a, b, c, unsent),
                          ("changed", Stream("other").record(0), b, c), ("misplaced", (*a, 1))):
        raises(Loss, read, *events).match(word)


def test_a_share_group_may_repeat_and_reorder_records_but_skip_none(t):
    (cursor := SharedCursor("group", s := Stream("s"))).stream.acknowledged = 4
    for n in (3, 0, 0, 1):
        cursor.see(n)
    raises(Loss, cursor.check_complete).match("records 2 to 4 are lost")
    cursor.see(2)
    check((cursor.next, cursor.ahead) == (s.acknowledged, set()), f"{vars(cursor)}")


def test_each_wrong_compaction_is_a_loss(t):
    s, end = Stream("s", has_tombstones=True), 3 * KEYS
    kept = {*range(COLD_KEYS), *range(end - KEYS, end)}
    tombstone = max(n for n in kept if not s.record(n)[1])
    s.check_compacted(sorted(kept - {tombstone} | {KEYS}), end)
    for odd in (kept - {1}, kept - {end - 1}, kept - {tombstone} | {tombstone - KEYS}, [1, *kept]):
        raises(Loss, s.check_compacted, sorted(odd), end)


def test_growth_and_stalls_fail(t):
    for title in (MEMORY, DISK, FILES, WRITES, CALLS):
        (g := Gauges()).panels[title]["member 1"] = points = [*enumerate((10, 100, 100, 109))]
        g.check_level(4)
        points[3] = 3, 111
        raises(Failure, g.check_level, 4).match(title)
    g.check_progress({"busy": 1, "idle": 1}, 0, 10)
    g.check_progress({"busy": 2, "idle": 1}, 10, 10, excused=["idle"])
    raises(Failure, g.check_progress, {"busy": 2, "idle": 1}, 10, 10).match("idle: stalled")


def test_times_are_plotted_but_not_judged(t):
    (g := Gauges()).sample_work("busy", os.getpid())
    end_s = time.process_time() + 0.05
    while time.process_time() < end_s:
        pass
    g.sample_work("busy", os.getpid())
    [(_, percent)] = g.panels[PROCESSOR]["busy"]
    check(percent > 0 and len(g.panels[WRITES]["busy"]) == 1, f"{percent} %, {g.panels[WRITES]}")
    g.panels[PROCESSOR]["busy"] = g.panels[P99]["busy"] = [*enumerate((1, 1, 1, 9))]
    del g.panels[WRITES], g.panels[CALLS]
    g.check_level(4)


def test_damage_avoids_holes_and_deleted_files(t):
    (runs := pathlib.Path(t.dir, "store", "runs")).mkdir(parents=True)
    (runs / "1.run").symlink_to("deleted")
    with open(runs / "2.run", "wb") as file:
        os.pwrite(file.fileno(), b"b" * PAGE, 1000 * PAGE)
    flip_runs(types.SimpleNamespace(id=1, dir=t.dir), [0.1])
    check((runs / "2.run").read_bytes().lstrip(b"\0") == b"c" + b"b" * (PAGE - 1), "one flip")
