"""Tests repairs and copies in a cluster that has members of a release."""

import shutil

from damage import flip_runs
from harness import Node, Test, equal, wait
from long_history import History
from operations import change, waits_at
from versions import Version, current, for_releases, install

LEVEL_0_7 = 15


def mixed(t: Test, old: Version, *new_ids: int) -> History:
    h = History(t, version=old)
    h.write("a", 6)
    h.settle()
    for i in new_ids:
        install(h.c[i], current(t))
        h.c.ready()
    return h


def damage(h: History, node: Node) -> None:
    node.stop()
    flip_runs(node, [0.5])
    node.extra += "--scrub", "on", "--scrub-start-ms", "100"
    node.start()
    h.c.ready()


@for_releases(LEVEL_0_7)
def a_repaired_run_is_read_by(t: Test, old: Version) -> None:
    h = mixed(t, old, 1, 3)
    damage(h, h.c[1])
    wait(lambda: h.count("run_repaired"), 20, "member 3 sends the run")
    h.await_whole()
    install(h.c[1], old)
    h.await_whole()
    equal(h.count("damaged_store_set_aside"), 0, "the lost stores")


@for_releases(LEVEL_0_7)
def a_damaged_run_is_copied_from_members_of(t: Test, old: Version) -> None:
    h = mixed(t, old, 1)
    damage(h, h.c[1])
    wait(lambda: "store_filled" in h.c[1].log(), 60, "member 1 is filled")
    h.await_whole()


@for_releases(LEVEL_0_7)
def an_empty_member_is_filled_in_both_directions_with(t: Test, old: Version) -> None:
    h = mixed(t, old)
    for own, others in ((current(t), old), (old, current(t))):
        for node in h.c.others(h.c[1]):
            install(node, others)
            h.c.ready()
        h.c[1].kill()
        shutil.rmtree(h.c[1].dir)
        h.c[1].program = own.replogd
        waits_at(h.c, h.c[1].start().id)
        change(h.c, "replace", 1, "--wait")
        h.await_whole()
