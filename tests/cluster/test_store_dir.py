"""Tests a store on a second volume."""

import os
import pathlib
import shutil
import time

from harness import Cluster, Node, Test, check, equal, free_port, sound, wait
from http_port import metric
from small_disks import MIB, small_disk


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
    check("move it there" in refusal(node), "the advice")
    t.run("mv", "-T", f"{node.dir}/store", second).ok()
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
    check("do not belong to" in refusal(c[1]), "the cause")
    equal(sorted(pathlib.Path(t.dir, "second").rglob("*")), before, "the files")


def test_a_member_refills_a_second_volume_that_was_replaced(t: Test) -> None:
    c = t.cluster(3, start=False)
    c[3].extra = [*c[3].extra, "--store-dir", f"{t.dir}/second"]
    c.start().ready()
    c.cli("append", "key", "value").ok()
    c.cli("truncate", "--upto", c.status()["last_seq"]).ok()
    c[3].stop()
    shutil.rmtree(f"{t.dir}/second")
    check("mount the volume" in refusal(c[3]), "the advice")
    check(not os.path.exists(f"{t.dir}/second"), "no store fills the disk below the mount point")
    os.mkdir(f"{t.dir}/second")
    c[3].start()
    wait(lambda: c.cli("verify").rc == 0, 30, "the new store equals the others", 0.3)


def with_volume(t: Test, name: str) -> tuple[Cluster, pathlib.Path]:
    """Returns a stopped lone member, whose key is only in its store."""
    volume = pathlib.Path(t.dir, f"{name}-volume")
    c = t.cluster(1, ["--store-dir", str(volume)], name=name)
    c.cli("append", "key", name).ok()
    c.cli("truncate", "--upto", c.status()["last_seq"]).ok()
    c.stop()
    time.sleep(0.02)  # the times of files are coarse
    return c, volume


def value_of(c: Cluster) -> str:
    c.start().leader()
    value: str = c.cli("get", "key").ok().json[0]["value"]
    c.stop()
    return value


def files_of(path: pathlib.Path) -> dict[pathlib.Path, bytes]:
    return {p.relative_to(path): p.read_bytes() for p in path.rglob("*") if p.is_file()}


def test_a_copy_of_a_directory_cannot_use_the_store_of_the_original(t: Test) -> None:
    c, volume = with_volume(t, "a")
    before, original = files_of(volume), c[1].dir
    t.run("cp", "-a", original, copy := f"{t.dir}/copy").ok()
    for dirs in [copy, "--rehearsal"], [copy, "--rehearsal", "--accept-gaps"], [original, copy]:
        t.run(t.replog, "recover", *dirs).fails("the store of another directory")
    c[1].dir = copy
    check("the store of another directory" in refusal(c[1]), "the cause")
    sound(files_of(volume) == before, "the store is unchanged")
    t.run("cp", "-aL", original, whole := f"{t.dir}/whole").ok()
    t.run(t.replog, "recover", whole, "--rehearsal").ok()
    t.run(t.replog, "moved", copy).ok()
    equal(value_of(c), "a", "the key after a declared move")
    os.unlink(f"{copy}/store")
    os.symlink(volume, f"{copy}/store")
    check("replog moved" in refusal(c[1]), "the advice for a new link")
    t.run(t.replog, "moved", copy).ok()
    equal(value_of(c), "a", "the key with a new link")
    c[1].dir = original
    check("the store of another directory" in refusal(c[1]), "the old place has lost the store")
    c[1].dir, c[1].extra = whole, ["--store-dir", third := f"{t.dir}/third"]
    check("move it there" in refusal(c[1]), "the advice for the whole copy")
    t.run("mv", "-T", f"{whole}/store", third).ok()
    equal(value_of(c), "a", "the key in the whole copy")


def test_a_member_refuses_the_volume_of_another(t: Test) -> None:
    (a, own), (b, other) = with_volume(t, "a"), with_volume(t, "b")
    before = files_of(other)
    own.rename(aside := f"{t.dir}/aside")
    other.rename(own)
    check("the store of another directory" in refusal(a[1]), "the cause")
    t.run("cp", "-a", a[1].dir, copy := f"{t.dir}/copy").ok()
    for directory in a[1].dir, copy:
        t.run(t.replog, "moved", directory).fails("attach the right volume")
    t.run(t.replog, "recover", a[1].dir, "--accept-gaps").fails("the store of another directory")
    own.rename(other)
    os.rename(aside, own)
    os.rename(f"{a[1].dir}/store", f"{a[1].dir}/link")
    a[1].extra, options = b[1].extra, a[1].extra
    check("do not belong to" in refusal(a[1]), "the cause without a link")
    os.rename(f"{a[1].dir}/link", f"{a[1].dir}/store")
    a[1].extra = options
    sound(files_of(other) == before, "the other store is unchanged")
    equal((value_of(a), value_of(b)), ("a", "b"), "the keys")


def test_a_store_keeps_its_owner_through_a_recovery_and_further_moves(t: Test) -> None:
    c, volume = with_volume(t, "a")
    owner = (volume / "OWNER").read_bytes()
    (volume / "CURRENT").write_text("damaged")
    t.run(t.replog, "recover", c[1].dir, "--accept-gaps").ok()
    equal((volume / "OWNER").read_bytes(), owner, "the owner")
    (volume / "OWNER").write_text("damaged")
    equal(value_of(c), "a", "the key")
    equal((volume / "OWNER").read_bytes(), owner, "the owner after its damage")
    c[1].extra = ["--store-dir", third := f"{t.dir}/third"]
    check(f"the store lies in {volume.resolve()}" in refusal(c[1]), c[1].last_word())
    shutil.copy(volume / "OWNER", third)
    check("do not belong to" in refusal(c[1]), "an unfinished move is refused")
    shutil.rmtree(third)
    t.run("mv", "-T", volume, third).ok()
    equal(value_of(c), "a", "the key on another volume")
    os.unlink(inside := f"{c[1].dir}/store")
    t.run("mv", "-T", third, inside).ok()
    c[1].extra = []
    equal(value_of(c), "a", "the key on the first volume")
    c[1].extra = ["--store-dir", third]
    t.run("mv", "-T", inside, third).ok()
    equal(value_of(c), "a", "the key after it has moved out again")


def test_a_restore_writes_to_the_second_volume_and_spares_the_old_store(t: Test) -> None:
    c, volume = with_volume(t, "a")
    c.start().leader()
    c.cli("backup", backup := f"{t.dir}/backup").ok()
    c.cli("append", "key", "later").ok()
    c.stop()
    before, top = files_of(volume), pathlib.Path(c[1].dir)
    restore = [t.replog, "restore", backup, "--dir", top, "--id", 1]
    (top / "old").mkdir()
    t.run("mv", top / "wal", top / "store", top / "old").ok()
    t.run(*restore, "--store-dir", volume).fails("do not belong to")
    t.run(*restore).ok()
    check("do not belong to" in refusal(c[1]), "no advice mixes both stores")
    shutil.rmtree(top / "store")
    check("do not belong to" in refusal(c[1]), "the new WAL does not get the old store")
    sound(files_of(volume) == before, "the old store is unchanged")
    shutil.rmtree(top / "wal")
    volume.rename(f"{volume}.old")
    t.run(*restore, "--store-dir", volume).ok()
    check((top / "store").is_symlink() and (volume / "CURRENT").exists(), "the place of the store")
    equal(value_of(c), "a", "the restored key")


def test_the_metrics_show_the_fuller_volume(t: Test) -> None:
    small_disk(first := f"{t.dir}/first", 2000)
    small_disk(second := f"{t.dir}/second", 1000)
    c = t.cluster(1, ["--store-dir", f"{second}/store"], start=False)
    c[1].dir, c[1].http_port = f"{first}/data", free_port()
    c.start().ready()
    for volume, filled_mib, size_mib in (second, 150, 1000), (first, 600, 2000):
        with open(f"{volume}/filler", "wb") as file:
            os.posix_fallocate(file.fileno(), 0, filled_mib * MIB)
        wait(lambda: metric(c[1], "disk_size_bytes") == size_mib * MIB, 10, f"the size of {volume}")
