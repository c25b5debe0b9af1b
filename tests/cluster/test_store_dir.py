"""Tests a store on a second volume."""

import os
import pathlib
import shutil

from harness import Node, Test, check, equal, wait


def refusal(node: Node) -> str:
    check(node.start().wait_end() > 0, "it ends")
    return node.last_word()


def test_a_store_moves_to_a_second_volume(t: Test) -> None:
    c = t.cluster(1)
    node, second = c[1], pathlib.Path(t.dir, "second")
    c.cli("append", "key", "value").ok()
    c.cli("truncate", "--upto", c.status()["last_seq"]).ok()
    node.stop()
    node.extra += ["--store-dir", str(second)]
    check("move its files there" in refusal(node), "the advice")
    second.rmdir()
    shutil.move(f"{node.dir}/store", second)
    for _ in range(2):
        c.start().leader()
        equal(c.cli("get", "key").ok().json[0]["value"], "value", "the key")
        node.stop()
    equal(os.path.realpath(f"{node.dir}/store"), str(second.resolve()), "the store")
    t.run(t.replog, "recover", node.dir).ok()
    c.start().leader()
    equal(c.cli("get", "key").ok().json[0]["value"], "value", "the key after a recovery")


def test_a_new_member_leaves_the_store_of_another_alone(t: Test) -> None:
    c = t.cluster(1, ["--store-dir", f"{t.dir}/second"])
    c.cli("append", "key", "value").ok()
    c[1].stop()
    before = sorted(pathlib.Path(t.dir, "second").rglob("*"))
    shutil.rmtree(c[1].dir)
    check("has no WAL" in refusal(c[1]), "the cause")
    equal(sorted(pathlib.Path(t.dir, "second").rglob("*")), before, "the files")


def test_a_member_refills_a_second_volume_that_was_replaced(t: Test) -> None:
    c = t.cluster(3, start=False)
    c[3].extra = [*c[3].extra, "--store-dir", f"{t.dir}/second"]
    c.start().ready()
    c.cli("append", "key", "value").ok()
    c.cli("truncate", "--upto", c.status()["last_seq"]).ok()
    c[3].stop()
    shutil.rmtree(f"{t.dir}/second")
    c[3].start()
    wait(lambda: c.cli("verify").rc == 0, 30, "the new store equals the others", 0.3)
