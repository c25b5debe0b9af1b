"""Tests copies of a store whose logs lack blocks, as version 0.4.0 made them of a damaged one."""

import pathlib
import shutil
import struct

import archives
from damage import hash64
from harness import check, equal, wait
from log_events import SET_ASIDE, check_unlogged
from many_logs import carry, check_content, content
from named_logs import SMALL_WAL, Logs
from operations import change, join, restored
from verify_parts import errors_of, parts

ENTRIES, STORE, HEADER_BYTES, ENTRY_HEADER_BYTES = 2, 3, 20, 17  # src/backup/format.h


def split(data, size_of):
    while data:
        size = size_of(data)
        yield data[:size]
        data = data[size:]


def without(path, value):
    """Copies a backup with right hashes, but without the entry of the store that has a value."""
    out, n, total, n_omitted = b"", 0, 0, 0
    for item in split(path.read_bytes(), lambda b: struct.unpack_from("<I", b, 16)[0]):
        kind, body = item[8:12] == b"RLK1" and item[14], item[HEADER_BYTES:]
        if kind == ENTRIES:
            entries = list(split(
                body, lambda b: ENTRY_HEADER_BYTES + sum(struct.unpack_from("<II", b, 1))))
            kept = [entry for entry in entries if value not in entry]
            for entry in kept:
                n, total = n + 1, hash64(struct.pack("<QQ", total, hash64(entry)))
            body, n_omitted = b"".join(kept), n_omitted + len(entries) - len(kept)
        elif kind == STORE:
            body = body[:-16] + struct.pack("<QQ", n, total)
        rest = item[8:16] + struct.pack("<I", HEADER_BYTES + len(body)) + body
        out += struct.pack("<Q", hash64(rest)) + rest if kind else item
    equal(n_omitted, 1, f"entries with {value}")
    copy = path.with_name(value.hex())
    copy.write_bytes(out)
    return copy


def forget_gaps(directory):
    """Deletes the list of holes that a restore has saved, so that a reader has to find them."""
    pathlib.Path(directory, "store", "HOLES").unlink(missing_ok=True)


def backed_up(t, is_carried=True, padding=b""):
    """Returns a cluster, its backup, and the seqs of the values "record N of LOG."."""
    c, path = t.cluster(1, SMALL_WAL), pathlib.Path(t.dir, "backup")
    logs, seqs = Logs(t, c[1]), {}
    for log in ("orders", "busy"):
        logs.create(log)
    for log, n in ((log, n) for n in range(3) for log in ("orders", "")):
        seqs[log, n] = logs.put(log, b"", f"record {n} of {log}.".encode() + padding)
    if is_carried:
        carry(logs, c[1], seqs["", 2])
    c.cli("backup", path).ok()
    return c, path, seqs


def test_each_missing_block_is_found_in_a_backup_and_in_a_store(t):
    _, whole, seqs = backed_up(t)
    for (log, n), seq in seqs.items():
        path = without(whole, f"record {n} of {log}.".encode())
        error = ("DATA_LOSS", rf"lacks seq \d+ to \d+ of {f'log {log}' if log else 'the default'}")
        verified = t.run(t.replog, "backup", "verify", path).fails(*error)
        check(b"can be restored to seq" in verified.out, f"it reads all of the file: {verified}")
        t.run(t.replog, "restore", path, "--dir", f"{t.dir}/no", "--id", 1).fails(*error)
        c, _ = restored(t, path, f"restored{seq}", "--accept-gaps")
        read = ["--log", log] * bool(log) + ["read"]
        got = c.cli(*read).fails(*error).json
        equal([r["seq"] for r in got if r["value"] != "ready"], [seqs[log, i] for i in range(n)],
              "the records before the gap")
        c.cli(*read, "--from", seq).fails(*error)
        c.cli(*read, "--from", seq + 1).ok()
        wait(lambda c=c: any(r["lost"] for r in c.member(1)["unrepaired"]), 10, "it is lost")
        (gap,) = c.cli("backup", f"{t.dir}/again{seq}").ok().json[0]["gaps"]
        check(gap["log"] == log and gap["first_seq"] <= seq <= gap["last_seq"], gap)
        check(b"lacks seq" in c.cli("verify").fails().out, "verify names the gap")
        c[1].kill()


def test_each_missing_block_is_found_if_each_block_is_a_part_of_verify(t):
    _, whole, seqs = backed_up(t, padding=b"p" * 20000)
    for (log, n), seq in seqs.items():
        path = without(whole, f"record {n} of {log}.".encode())
        c, _ = restored(t, path, f"restored{seq}", "--accept-gaps")
        c[1].stop()
        forget_gaps(c[1].dir)
        c.start().ready()
        *earlier, last = parts(t, c[1])
        check(earlier and "lacks seq" in "".join(errors_of(last)), f"block {n} of {log!r}: {last}")
        c[1].kill()


def test_the_scrub_finds_a_gap_that_a_new_member_copies_and_a_truncation_ends(t):
    _, whole, seqs = backed_up(t)
    c, _ = restored(t, without(whole, b"record 1 of orders."), "restored", "--accept-gaps")
    c[1].stop()
    forget_gaps(c[1].dir)
    c[1].extra = ["--scrub-start-ms", "100"]
    c.start().ready()
    wait(lambda: "store_has_gap" in c[1].log(), 10, "the scrub finds the gap")
    wait(lambda: c.member(1)["state"] == "damaged", 5, "the status shows it")
    c.cli("log", "list").ok()
    join(c, t.node(2))
    change(c, "add", "2")
    wait(lambda: "records_lost" in c[2].log(), 20, "the new member knows the gap")
    wait(lambda: c.cli("member", "remove", 2).rc == 0, 30, "a lost range prevents no removal")
    c.nodes.pop().kill()
    c.cli("--log", "orders", "truncate", "--upto", seqs["orders", 2] - 1).ok()
    wait(lambda: c.member(1)["state"] == "leader", 10, "the member is no longer damaged")
    equal([r["seq"] for r in c.read("--log", "orders")], [seqs["orders", 2]], "the records")
    c.cli("verify").ok()


def three_members(t):
    """Returns what backed_up does, for a cluster that member 1 leads."""
    c, whole, seqs = backed_up(t)
    for node in (t.node(2), t.node(3)):
        join(c, node)
        change(c, "add", str(node.id), "--wait")
    c.cli("backup", whole).ok()
    c.wait_equal()
    return c, whole, seqs


def install_store(t, c, node, backup):
    node.stop()
    t.run(t.replog, "restore", backup, "--accept-gaps", "--dir", f"{node.dir}.gap", "--id", 1).ok()
    shutil.rmtree(f"{node.dir}/store")
    shutil.move(f"{node.dir}.gap/store", node.dir)
    forget_gaps(node.dir)
    node.start()
    c.wait_equal()


def test_verify_stops_at_the_part_in_which_a_member_differs(t):
    c, whole, _ = three_members(t)
    for key in "a", "b", "c":
        c.append(key, f"value of {key}.")
    c.cli("backup", whole).ok()
    install_store(t, c, c[3], without(whole, b"bvalue of b."))
    for _ in range(2):  # the saved place does not pass the difference
        result = c.cli("verify", "--part", "1").fails().json[0]
        equal({m["id"]: m["differs"] for m in result["members"]}, {1: False, 2: False, 3: True},
              "who differs")
        check(result["equal_bytes"] and not result["complete"], result)
    check(result["continued"], result)


def await_repair(t, node, wanted):
    wait(lambda: "gap_filled" in node.log(), 20, f"member {node.id} fills its gap")
    check_content(t, node, wanted)
    check_unlogged([node], *SET_ASIDE)


def test_readers_pass_a_member_with_a_gap_until_that_is_filled(t):
    c, whole, seqs = three_members(t)
    wanted = content(Logs(t, c[1]))
    install_store(t, c, c[3], without(whole, b"record 1 of orders."))
    equal([r["seq"] for r in c.read("--log", "orders", at=f"{c[3].address},{c[1].address}")],
          [seqs["orders", n] for n in range(3)], "the records")
    c.cli("--log", "orders", "read", "--node", at=c[3])  # it may have forwarded the first read
    await_repair(t, c[3], wanted)
    c.cli("verify").ok()


def test_members_with_gaps_fill_them_from_each_other(t):
    c, whole, _ = three_members(t)
    wanted = content(Logs(t, c[1]))
    install_store(t, c, c[2], without(whole, b"record 1 of ."))
    install_store(t, c, c[3], without(whole, b"record 2 of orders."))
    change(c, "lead", "2")
    c[1].stop()
    c.cli("--log", "orders", "read", "--node", at=c[3]).fails("lacks seq")
    c.cli("read", "--node", at=c[2]).fails("lacks seq")
    for node in (c[2], c[3]):
        await_repair(t, node, wanted)
    c[1].start()
    c.wait_equal()
    c.cli("verify").ok()


def test_a_store_whose_state_lacks_an_entry_is_replaced_and_kept_aside(t):
    c, whole, _ = three_members(t)
    c.cli("--log", "orders", "append", "k", "for later", "--delay", "1h").ok()
    carry(Logs(t, c[1]), c[1], c.status()["last_seq"])
    c.cli("backup", whole).ok()
    c.wait_equal()
    wanted = content(Logs(t, c[1]))
    install_store(t, c, c[3], without(whole, b"for later"))
    check(b"wrong number of timers" in c.cli("verify").fails().out, "verify names the gap")
    wait(lambda: "store_filled" in c[3].log().partition("damaged_store_set_aside")[2], 20,
         "the member replaces its store")
    check_content(t, c[3], wanted)
    c[3].stop()
    other = pathlib.Path(c[3].dir, "store.damaged.2")
    other.mkdir()
    c[3].start()
    wait(lambda: not other.exists(), 20, "the member deletes damaged stores")
    check(pathlib.Path(c[3].dir, "store.damaged/CURRENT").exists(), "the one with a gap stays")


def test_the_scrub_finds_a_missing_piece_of_the_archive_and_reads_fail(t):
    where, whole = archives.place(t), pathlib.Path(t.dir, "backup")
    c = archives.archiving(t, where)
    logs = archives.load(t, c)
    c.cli("backup", whole, "--without-archived").ok()
    prefix, data = b"o" + struct.pack(">Q", logs.info("old").id), whole.read_bytes()
    key = data[data.index(prefix):][:17]  # src/state/entries/archived.h
    path = without(whole, key)
    t.run(t.replog, "backup", "verify", path).fails("lacks seq .* of log old")
    new, _ = restored(t, path, "restored", "--accept-gaps", "--without-archived")
    new[1].stop()
    new[1].extra = [*where, "--scrub-start-ms", "100"]
    new.start().ready()
    wait(lambda: "store_has_gap" in new[1].log(), 10, "the scrub finds the gap")
    new.cli("--log", "old", "read").fails("lacks seq")


def test_a_wal_from_seq_1_on_closes_the_gap_of_a_backup(t):
    c, whole, _ = backed_up(t, is_carried=False)
    new, _ = restored(t, without(whole, b"record 1 of orders."), "restored", "--accept-gaps")
    check_content(t, new[1], content(Logs(t, c[1])))
