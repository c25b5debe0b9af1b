"""Tests backups, restored clusters, and clusters that are made from one surviving directory."""

import glob
import json
import os
import pathlib
import random
import shlex
import shutil
import signal
import subprocess
import threading
import time

from damage import run_files
from harness import Appender, Cluster, becomes, check, checkpoint_of, equal, sound, spawn, wait
from operations import LEVEL, restored
from small_disks import fill, small_cluster


def at_work(c, path, *options):
    """Starts a backup that follows the log."""
    return spawn([c.test.replog, "-e", c.endpoints, "backup", path, "--follow", *options],
                 stdout=open(path + ".out", "wb"), stderr=open(path + ".err", "wb"))


def wait_for_copy(t, path, seq):
    """Waits until a followed backup has the store, and the log up to a seq."""
    def has_all():
        out = t.run(t.replog, "--json", "backup", "verify", path).out
        found = json.loads(out) if out else {}
        return found.get("store_seq") and found["last_seq"] >= seq
    wait(has_all, 60, "the first copy")


def end_backup(process, path):
    process.send_signal(signal.SIGINT)
    rc = process.wait(60)
    with open(path + ".err", encoding="utf-8") as f:
        equal(rc, 0, f"exit status of the backup ({f.read()[-300:]})")


def user_records(c, upto=1 << 62):
    return [(r["seq"], r["op"], r.get("key"), r.get("value")) for r in c.read() if r["seq"] <= upto]


def check_same(c, everything, last_seq, what):
    """Compares the log and some keys with the records up to last_seq."""
    records = [r for r in everything if r[0] <= last_seq]
    equal(user_records(c, last_seq), records, f"the records {what}")
    values = {key: value for _, _, key, value in records if key}
    later = {key for seq, _, key, _ in everything if key and seq > last_seq} - set(values)
    for key in random.sample(sorted(values), min(5, len(values))):
        equal(c.cli("get", key).ok().json[0]["value"], values[key], f"key {key} {what}")
    for key in random.sample(sorted(later), min(5, len(later))):
        c.cli("get", key).fails("NOT_FOUND")


def test_a_backup_under_load_is_restored_to_ten_states(t):
    c = t.cluster(3)
    load = Appender(c, batch=5)
    thread = threading.Thread(target=load.feed_until_told)
    thread.start()
    path = os.path.join(t.dir, "cluster.backup")
    backup = at_work(c, path)
    moments = []  # a time, the last seq acknowledged before it, and the number sent before it
    for node in c.nodes * 2:
        time.sleep(random.uniform(0.2, 0.8))
        acks, now = load.acknowledged(), time.time()
        moments.append((now, acks[-1]["last_seq"] if acks else 0, len(load.sent)))
        node.kill()
        time.sleep(random.uniform(0, 0.5))
        node.start()
        c.ready()
    load.told = True
    thread.join()
    last = load.finish()[-1]["last_seq"]
    wait(lambda: t.run(t.replog, "--json", "backup", "verify", path).json[0]["last_seq"] >= last,
         30, "the backup has everything")
    end_backup(backup, path)
    summary = t.run(t.replog, "--json", "backup", "verify", path).ok().json[0]
    sound(summary["complete"] and summary["first_target_seq"] == 1, f"it is complete: {summary}")
    everything = user_records(c)
    c.stop()
    for i in range(5):
        to_seq = random.randint(everything[0][0] + 5, last)
        r, got = restored(t, path, f"seq{i}", "--to-seq", str(to_seq))
        sound(to_seq - 6 <= got["last_seq"] <= to_seq, f"--to-seq {to_seq} gave {got}")
        check_same(r, everything, got["last_seq"], f"up to seq {to_seq}")
        r.stop()
    for i, (moment, acknowledged, sent) in enumerate(random.sample(moments[1:], 5)):
        r, got = restored(t, path, f"time{i}", "--to-time", f"{moment:.6f}")
        sound(got["last_seq"] >= acknowledged, f"{got} lacks {acknowledged}, acknowledged before")
        later = load.sent[sent + 5:sent + 10]
        if later:
            r.cli("get", later[0].split("\t")[0]).fails("NOT_FOUND")
        check_same(r, everything, got["last_seq"], f"up to {moment}")
        r.stop()


def test_a_backup_of_a_truncated_log_has_the_store(t):
    c = t.cluster(3)
    acks = c.append_lines([f"k{i}\tv{i}" for i in range(2000)], batch=100)
    c.cli("checkpoint").ok()
    c.cli("truncate", "--upto", str(acks[9]["last_seq"])).ok()
    path = os.path.join(t.dir, "b")
    c.cli("backup", path).ok()
    summary = t.run(t.replog, "--json", "backup", "verify", path).ok().json[0]
    equal(summary["first_seq"], acks[9]["last_seq"] + 1, "the first seq of the backup")
    node = t.node(1, "early")
    t.run(t.replog, "restore", path, "--dir", node.dir, "--id", "1", "--to-seq",
          str(acks[10]["last_seq"])).fails("OUT_OF_RANGE", "backup verify")
    r, got = restored(t, path, "late")
    equal(r.cli("get", "k3").ok().json[0]["value"], "v3", "a key whose record was truncated")
    equal(user_records(r, got["last_seq"]), user_records(c), "the records")


def test_a_restore_puts_the_history_into_runs(t):
    c = t.cluster(1)
    c.cli("log", "create", "a", "--no-kv").ok()
    values = [random.randbytes(10_000).hex() for _ in range(1000)]
    c.cli("--log", "a", "append", "--file", "-", "--batch", 5, stdin="\n".join(values).encode()).ok()
    checkpoint_of(c, c.status()["last_seq"])
    c.cli("truncate", "--upto", c.status()["last_seq"]).ok()
    c.cli("backup", path := f"{t.dir}/backup").ok()
    pathlib.Path(cut := f"{t.dir}/cut").write_bytes(pathlib.Path(path).read_bytes()[:-1_000_000])
    node = t.node(1, "new")
    t.run(t.replog, "restore", cut, "--dir", node.dir, "--id", 1).fails("cut off")
    equal(run_files(node), [], "the files after a failed restore")
    r, _ = restored(t, path, "new")
    check(sum(p.stat().st_size for p in run_files(r[1])) > 19_000_000, "the runs lack records")
    equal([record["value"] for record in r.read("--log", "a") if "value" in record], values,
          "the restored values")


def test_a_restore_keeps_the_feature_level(t):
    c = t.cluster(1)
    last_seq = c.append("k", "v")["last_seq"]
    checkpoint_of(c, last_seq)
    c.cli("truncate", "--upto", str(last_seq)).ok()  # no CONFIG is left that has the level
    path = os.path.join(t.dir, "backup")
    c.cli("backup", path).ok()
    equal(restored(t, path, "restored")[0].status()["feature_level"], LEVEL, "the level")


def test_backups_pass_through_pipes(t):
    c = t.cluster(1)
    c.append_lines([f"k{i}\tv{i}" for i in range(1000)], batch=100)
    path, node = os.path.join(t.dir, "b.gz"), t.node(1, "r")
    replog = shlex.quote(t.replog)
    t.run("sh", "-c", f"{replog} -e {c.endpoints} backup - | gzip > {path}").ok()
    t.run("sh", "-c", f"gunzip < {path} | {replog} backup verify -").ok()
    t.run("sh", "-c", f"gunzip < {path} | {replog} restore - --dir {node.dir} --id 1").ok()
    node.members = f"1={node.address}"
    node.start()
    r = Cluster(t, [node])
    r.ready()
    records = user_records(c)
    equal(user_records(r, records[-1][0]), records, "the records")


def test_damaged_and_cut_backups_are_recognised(t):
    c = t.cluster(1)
    lines = [f"k{i}\t{'v' * 50}{i}" for i in range(3000)]
    first = c.append_lines(lines, batch=10)[0]["first_seq"]
    path, other = os.path.join(t.dir, "b"), os.path.join(t.dir, "other")
    c.cli("backup", path).ok()
    with open(path, "rb") as f:
        whole = f.read()
    for _ in range(40):
        at = random.randrange(len(whole))
        with open(other, "wb") as f:
            f.write(whole[:at] + bytes([whole[at] ^ 1 << random.randrange(8)]) + whole[at + 1:])
        result = t.run(t.replog, "backup", "verify", other)
        sound(result.rc == 1, f"a changed byte at {at} of {len(whole)}: {result}")
        node = t.node(1, "damaged")
        check(t.run(t.replog, "restore", other, "--dir", node.dir, "--id", "1").rc == 1, "it fails")
        shutil.rmtree(node.dir, ignore_errors=True)
    for i in range(3):
        at = random.randrange(len(whole) // 10, len(whole) // 2)
        with open(other, "wb") as f:
            f.write(whole[:at])
        t.run(t.replog, "backup", "verify", other).fails("was cut off")
        into = ["--dir", f"{t.dir}/refused", "--id", "1"]
        t.run(t.replog, "restore", other, *into).fails("was cut off", "--accept-cut-off")
        t.run(t.replog, "restore", other, *into, "--to-time", "now").fails("does not show whether")
        equal(glob.glob(f"{t.dir}/refused/*/*"), [], "the files after a refusal")
        r, result = restored(t, other, f"within{i}", "--to-seq", str(first + 10))
        equal((result["cut_off"], result["last_seq"]), (False, first + 10), "a seq in the file")
        r.stop()
        r, result = restored(t, other, f"cut{i}", "--accept-cut-off")
        equal(result["cut_off"], True, "cut_off")
        got = [f"{key}\t{value}" for seq, _, key, value in user_records(r, result["last_seq"])
               if seq >= first]
        equal(got, lines[:len(got)], "the records before the cut")
        sound(len(got) > 100 and len(got) % 10 == 0, f"{len(got)} records, in whole batches")
        r.stop()


def test_one_surviving_directory_becomes_a_new_cluster(t):
    c = t.cluster(3)
    lines = [f"k{i}\tv{i}" for i in range(1000)]
    first = c.append_lines(lines, batch=10)[0]["first_seq"]
    c.wait_equal()
    c.stop()
    shutil.rmtree(c[1].dir)
    shutil.rmtree(c[2].dir)
    survivor = c[3]
    old = t.copy(survivor, "old")
    text = t.run(t.replog, "recover", survivor.dir).ok().out.decode()
    check("seq 1 to" in text and "Missing" in text, f"it says what there is: {text}")
    survivor.start()
    rest = Cluster(t, [survivor])
    rest.ready()
    equal(rest.lines(first)[:1000], lines, "its log")
    for node in (c[1], c[2]):  # the others join the new cluster with empty directories
        node.start()
        wait(lambda n=node: any(w["id"] == n.id for w in rest.members()["waiting"]), 10, "it waits")
    rest.cli("member", "add", "1").ok()
    rest.cli("member", "add", "2", "--wait", call_ms=30000, timeout=60).ok()
    c.ready()
    c.append("after", "the loss")
    c.wait_equal()
    rest.cli("verify").ok()
    # The directory of the lost cluster is a stranger to the new one.
    c[3].kill()
    shutil.rmtree(c[3].dir)
    shutil.copytree(old, c[3].dir)
    t.run(t.replog, "moved", c[3].dir).ok()
    t.nodes_may_end = True
    c[3].start()
    wait(lambda: "belongs to cluster" in c[3].log(), 20, "it is refused")
    c[3].kill()


def test_a_copy_of_a_running_directory_loses_nothing_silently(t):
    c = t.cluster(1)
    load = Appender(c, batch=5)
    thread = threading.Thread(target=load.feed_until_told)
    thread.start()
    time.sleep(1)
    for i in range(3):
        copy = t.node(1, f"copy{i}")
        t.run("cp", "-a", c[1].dir, copy.dir)  # files may vanish meanwhile
        argv = copy.argv()
        argv[argv.index("--cluster") + 1] = f"1={copy.address}"
        result = t.run(*argv, timeout=15)
        check(result.rc == 1, f"the copy is refused: {result}")
        result = t.run(t.replog, "--json", "recover", copy.dir)
        if result.rc != 0:  # it may have been copied between two changes that belong together
            result.fails("DATA_LOSS|FAILED_PRECONDITION|NOT_FOUND")
            continue
        last = result.json[0]["last_seq"]
        copy.members = f"1={copy.address}"
        t.nodes_may_end = True
        copy.start()
        r = Cluster(t, [copy])
        if not wait(lambda n=copy, k=r: not n.alive() or k.status(call_ms=500)["leader"], 15,
                    "it starts or refuses") or not copy.alive():
            check("start_failed" in copy.log(), f"the reason: {copy.log()[-300:]}")
            continue
        got = [x for x in user_records(r) if x[0] <= last]
        equal(got, user_records(c)[:len(got)], "the records of the copy")
        copy.kill()
    load.told = True
    thread.join()
    load.finish()


def flip(path, offset):
    with open(path, "r+b") as f:
        f.seek(offset)
        byte = f.read(1)
        f.seek(offset)
        f.write(bytes([byte[0] ^ 0x40]))


def test_a_member_with_any_damaged_file_becomes_whole_again(t):
    c = t.cluster(3, extra=["--segment-bytes", "1M", "--scrub-start-ms", "500"], http=True)
    acks = c.append_lines([f"k{i}\t{'v' * 200}{i}" for i in range(12000)], batch=50)
    c.cli("truncate", "--upto", str(acks[20]["last_seq"])).ok()
    t.nodes_may_end = True  # and start again
    for what in ("MANIFEST", "VOTE", "first", "inner", "last", "store"):
        c.wait_equal()
        node = random.choice(c.nodes)
        c.cli("checkpoint").ok()
        node.stop()
        segments = sorted(glob.glob(os.path.join(node.dir, "wal", "*.seg")))
        if what == "MANIFEST":
            flip(os.path.join(node.dir, "wal", what), random.randrange(100))
        elif what == "VOTE":
            flip(os.path.join(node.dir, "wal", what), 30)
            flip(os.path.join(node.dir, "wal", what), 4096 + 30)
        elif what == "store":
            for path in glob.glob(os.path.join(node.dir, "store", "*.sst")):
                for at in range(100, os.path.getsize(path) - 2000, 2000):
                    flip(path, at)
        else:
            flip({"first": segments[0], "inner": segments[1], "last": segments[-1]}[what], 33500)
        node.start()
        c.append("while", what)

        def whole(n=node):  # `replog verify` does not read the files of the log
            return (c.cli("verify", call_ms=20000).rc == 0 and c.member(n.id)["online"]
                    and t.verify(n).rc == 0)

        wait(whole, 60, f"member {node.id} is whole after damage to {what}")
        wait(lambda n=node: not glob.glob(os.path.join(n.dir, "*.damaged")), 20, "nothing is left")
    c.wait_equal()
    c.stop()
    for node in c.nodes:
        t.verify(node).ok()


def test_members_with_damage_in_different_places_repair_each_other(t):
    c = t.cluster(2, extra=["--segment-bytes", "2M", "--scrub-start-ms", "500"], http=True)
    for n in range(25):  # one after the other: a group of blocks is the unit of a repair
        c.append_lines([f"k{n}-{i}\t{'v' * 100}{i}" for i in range(2000)], batch=100)
    c.wait_equal()
    c.cli("checkpoint").ok()
    for node in c.nodes:
        node.stop()
        path = sorted(glob.glob(os.path.join(node.dir, "wal", "*.seg")))[1]
        for i in range(3):  # no group is damaged on both
            flip(path, 300000 + 600000 * i + 300000 * (node.id % 2))
    for node in c.nodes:
        node.start()
    for node in c.nodes:
        wait(lambda n=node: "segment_repaired" in n.log(), 10, "each repairs its log")
        wait(lambda n=node: c.member(n.id)["state"] != "damaged", 10, "the status says so")
    c.cli("verify", timeout=60).ok()
    c.cli("backup", os.path.join(t.dir, "b")).ok()


def test_a_backup_never_replaces_the_wrong_file(t):
    c = t.cluster(1)
    c.append("k", "v")
    path = os.path.join(t.dir, "followed")
    backup = at_work(c, path)
    wait_for_copy(t, path, 1)
    c.cli("backup", path).fails("FAILED_PRECONDITION", "another backup writes")
    end_backup(backup, path)
    followed, note = pathlib.Path(path).read_bytes(), pathlib.Path(t.dir, "note")
    for content, words in ((followed, "has followed"), (followed[:-44], "has followed"),
                           (b"a short text", "is no backup"), (b"a text " * 99, "is no backup")):
        note.write_bytes(content)
        c.cli("backup", note).fails("FAILED_PRECONDITION", words, "another name")
        equal(note.read_bytes(), content, "the file after the refusal")
    c.cli("backup", note, "--follow").fails("FAILED_PRECONDITION", "is no backup")
    note.rename(f"{note}.partial")
    c.cli("backup", note).fails("FAILED_PRECONDITION", "is no backup")
    link, pipe = os.path.join(t.dir, "link"), os.path.join(t.dir, "pipe")
    os.symlink("target", link)
    with open(os.path.join(t.dir, "target"), "w"):
        pass
    c.cli("backup", link).ok()
    check(os.path.islink(link), "the link stays")
    t.run(t.replog, "backup", "verify", link).ok()
    os.mkfifo(pipe)
    copy = f"{shlex.quote(t.replog)} -e {c.endpoints} backup {pipe}"
    t.run("sh", "-c", f"cat {pipe} > {pipe}.out & {copy}; wait").ok()
    t.run(t.replog, "backup", "verify", pipe + ".out").ok()


def test_bytes_after_the_end_of_a_backup_are_an_error(t):
    c, path = t.cluster(1), pathlib.Path(t.dir, "twice")
    c.cli("backup", path).ok()
    first = path.read_bytes()
    c.append("k", "v")
    c.cli("backup", path).ok()
    for rest in (path.read_bytes(), b"x"):
        path.write_bytes(first + rest)
        words = ("more bytes follow", f"head -c {len(first)}'")
        t.run(t.replog, "backup", "verify", path).fails(*words)
        t.run(t.replog, "restore", path, "--dir", f"{t.dir}/r", "--id", "1").fails(*words)
        c.cli("backup", path, "--follow").fails(*words)
        equal((path.read_bytes(), glob.glob(f"{t.dir}/r/*/*")), (first + rest, []), "the files")


def test_a_nightly_backup_replaces_only_an_earlier_one_of_its_cluster(t):
    c, path = t.cluster(1), pathlib.Path(t.dir, "nightly")
    c.cli("backup", path).ok()
    c[1].stop()
    earlier = t.copy(c[1], "earlier")
    c.start().append_lines(["k\tv"] * 50)
    c.cli("backup", path).ok()
    content = path.read_bytes()
    t.run(t.replog, "restore", path, "--dir", f"{t.dir}/r", "--id", "1", "--to-time", "now").fails(
        "does not show whether", "omit --to-time", "--to-seq")
    t.cluster(1, name="empty").cli("backup", path).fails("another cluster")
    (cut := pathlib.Path(t.dir, "cut")).write_bytes(content[:len(content) // 4])
    other = t.cluster(1, name="other")
    for file in (cut, path):
        before = file.read_bytes()
        other.cli("backup", file, "--follow").fails("is of cluster")
        equal(file.read_bytes(), before, "the file after a refused --follow")
    c[1].stop()
    shutil.rmtree(c[1].dir)
    os.rename(earlier, c[1].dir)
    t.run(t.replog, "moved", c[1].dir).ok()
    c.start().cli("backup", path).fails("has later records")
    equal((path.read_bytes(), glob.glob(f"{path}.*")), (content, []), "the files")


def test_clients_and_backups_notice_a_restored_cluster(t):
    c = t.cluster(1)
    c.append_lines([f"k{i}\t{'v' * 1000}" for i in range(20000)], batch=100)
    path = os.path.join(t.dir, "backup")
    backup = at_work(c, path)
    last = c.append("k", "last")["last_seq"]
    wait_for_copy(t, path, last)
    end_backup(backup, path)
    sound(t.run(t.replog, "--json", "backup", "verify", path).ok().json[0]["last_seq"] >= last,
          "the backup has everything")
    node = c[1]
    command = [t.replog, "restore", path, "--dir", node.dir, "--id", "1", "--to-seq", "1000"]
    t.run(*command).fails("FAILED_PRECONDITION", "still runs")
    node.stop()
    t.run(*command).fails("FAILED_PRECONDITION", "put it aside")
    for name in ("wal", "store"):
        shutil.rmtree(os.path.join(node.dir, name))
    for i in range(4):  # interrupted restores
        process = spawn(command)
        time.sleep(0.03 * (i + 1))
        process.kill()
        process.wait()
        if not os.path.exists(os.path.join(node.dir, "restore.incomplete")):
            for name in ("wal", "store"):  # it was complete, or had not begun
                shutil.rmtree(os.path.join(node.dir, name), ignore_errors=True)
            continue
        t.run(*node.argv(), timeout=15).fails("restore of .* was interrupted")
    t.run(*command).ok()
    node.start()
    c.ready()
    c.append("k", "new")
    c.cli("backup", path, "--follow").fails("FAILED_PRECONDITION", "Begin a new file")
    t.run(t.replog, "backup", "verify", path).ok()


def test_a_slow_backup_is_named_and_fails_before_it_keeps_a_disk_full(t):
    c = small_cluster(t, [1, 2, 3], size_mib=400)
    leader = c.leader()
    backup = spawn([t.replog, "-e", leader.address, "backup", "-", "--follow"],
                   stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    c.cli("log", "create", "short", "--no-kv", "--retain-bytes", "2M").ok()
    backup.stdout.read(1)  # it has begun, and nobody reads on
    c.cli("--log", "short", "append", "--file", "-", "--batch", "20",
          stdin=(b"v" * 20000 + b"\n") * 4000, timeout=100).ok()

    def readers():
        return [(h["id"], h["reader"], h["held_bytes"] > 40 << 20)
                for h in c.status()["truncation"]["held_by"] if "reader" in h]
    becomes(readers, [(leader.id, "backup", True)], 20, "the holders")
    text = t.run(t.replog, "-e", c.others(leader)[0].address, "status").ok().out.decode()
    check(f"backup at member {leader.id} (needs seq" in text, text)
    fill(os.path.dirname(c.others(leader)[0].dir), 20)
    wait(lambda: f"stop the backup at member {leader.id}" in c.status()["health"]["advice"], 10,
         "the advice names the backup")
    wait(lambda: "hold_revoked" in leader.log(), 40, "the backup loses its hold")
    wait(lambda: all(len(glob.glob(f"{n.dir}/wal/*.seg")) < 10 for n in c.nodes), 30,
         "the WALs shrink")
    error = backup.communicate(timeout=30)[1].decode()
    equal(backup.returncode, 1, "the exit status of the backup")
    check("fell too far behind" in error and "Begin a new file" in error, error)
