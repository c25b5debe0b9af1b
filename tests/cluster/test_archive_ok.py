"""Tests that the archive is "ok" only while a restore would work: around moves, stops, and with
services and disks that do not fit."""

import os
import pathlib
import random
import shutil
import time

import pytest

from archives import (archiving, await_backup, await_moves, await_status, check_is_sound, load,
                      options, place, restore, restored, status)
from harness import check, equal, sound, wait
from log_events import check_unlogged
from many_logs import check_content, content
from named_logs import SMALL_WAL, Logs
from s3_mock import MockS3, error
from small_disks import small_disk

HOUR_MS = 3600000


def copy(old, new):
    """Adds the objects of one place to another, like `rclone copy`. Some may vanish meanwhile."""
    for folder, _, names in os.walk(old[1]):
        target = pathlib.Path(new[1], os.path.relpath(folder, old[1]))
        target.mkdir(parents=True, exist_ok=True)
        for name in (name for name in names if not (target / name).exists()):
            try:
                shutil.copy(pathlib.Path(folder, name), target / ".partial")
            except FileNotFoundError:
                continue
            (target / ".partial").rename(target / name)


def restart(c, node, where):
    if node.alive():
        equal(node.stop(), 0, "the exit status")
    node.extra = [where[1] if before == "--archive" else word
                  for before, word in zip(["", *node.extra], node.extra)]
    node.start()
    c.ready()


def await_problem(c, condition, text):
    return await_status(c, f"{condition}: {text}",
                        lambda s: s["condition"] == condition and text in s["problem"], 40)


def test_a_running_cluster_moves_its_archive_while_logs_are_dropped(t):
    """Follows "Move the archive" in archive.md."""
    old, new = place(t), ["--archive", f"{t.dir}/new"]
    c = archiving(t, old, 3, keep_ms=2000)
    logs = load(t, c)
    logs.create("gone")
    logs.put("gone", b"PERSONAL")
    logs.fill("gone", 2000)
    await_moves(c, logs)

    def has_deleted(where):
        return t.run("grep", "-rqs", "PERSONAL", where[1]).rc == 0

    def work():
        logs = Logs(t, c.leader())
        logs.fill("old", 1500)
        logs("Truncate", log="old", upto=(upto := logs.seqs("old")[300]))
        return upto

    copy(old, new)
    logs("DeleteLog", log="gone")
    work()
    wait(lambda: not has_deleted(old), 60, "the deleted log leaves the old place", 0.5)
    check(has_deleted(new), "the copy has it")
    c[1].stop()
    copy(old, new)
    for node in c.nodes[:-1]:
        restart(c, node, new)
        archived_bytes = await_problem(c, "failing", "need the same archive")["archived_bytes"]
        upto = work()
        sound(status(c)["archived_bytes"] <= archived_bytes, "no record moves")
        check("need the same archive" in str(c.cli("archive", "check").fails().json), "a finding")
        check_content(t, node, content(Logs(t, c.leader())))
    restart(c, c.nodes[-1], new)
    copy(old, new)
    shutil.rmtree(old[1])
    await_moves(c, logs := Logs(t, c.leader()))
    wait(lambda: not has_deleted(new), 60, "the deleted log leaves the new place", 0.5)
    wait(lambda: c.cli("archive", "check").rc == 0, 30, "a clean check", 0.5)
    wait(lambda: logs.seqs("old")[0] > upto - 10, 60, "only the batch of the last truncation stays",
         0.5)
    wanted = content(logs)
    c.stop()
    check_content(t, restored(t, new, "restored")[1], wanted)


def test_an_incomplete_copy_is_not_ok(t):
    old, new = place(t), ["--archive", f"{t.dir}/new"]
    c = archiving(t, old, keep_ms=HOUR_MS)
    copy(old, new)
    wanted = content(load(t, c))
    restart(c, c[1], new)
    await_problem(c, "damaged", "objects with old records are missing")
    copy(old, new)
    c.cli("archive", "check")
    await_backup(c)
    check_content(t, restored(t, new, "restored")[1], wanted)


@pytest.mark.parametrize("order", ["together", "leader_first", "leader_last", "leader_killed"])
def test_a_stop_uploads_what_is_committed(t, order):
    c = archiving(t, where := place(t), 3, keep_ms=HOUR_MS)
    leader, seq = c.leader(), c.append("k", "v")["last_seq"]
    if order == "leader_killed":
        c.wait_equal()
        leader.kill()
    if order == "together":
        c.stop()
    for node in sorted(c.nodes, key=lambda n: (n is leader) == (order == "leader_last")):
        if node.alive():
            equal(node.stop(), 0, "the exit status")
    sound(restore(t, where, "restored")[0].ok().json[0]["last_seq"] >= seq, "the last seq")
    check_unlogged(c.nodes, "archive_incomplete")


def test_a_stop_outlasts_a_busy_service(t):
    mock = MockS3()
    c = archiving(t, where := place(t, mock.location), keep_ms=HOUR_MS)
    seq, until = c.append("k", "v")["last_seq"], time.monotonic() + 3
    mock.fault = lambda request: time.monotonic() < until and error(503, "SlowDown")
    c.stop()
    equal(restore(t, where, "restored")[0].ok().json[0]["last_seq"], seq, "the last seq")


@pytest.mark.parametrize("fault", ["refuses", "hangs"])
def test_a_stop_logs_what_is_missing_if_the_service(t, fault):
    mock = MockS3()
    c = archiving(t, place(t, mock.location), keep_ms=HOUR_MS)
    uploaded_seq = status(c)["last_seq"]
    mock.fault = lambda request: time.sleep(60 * (fault == "hangs")) or error(403, "AccessDenied")
    seq = c.append("k", "v")["last_seq"]
    equal(c[1].stop(), 0, "the exit status")
    equal(c[1].log().count(f"archive_incomplete uploaded_seq={uploaded_seq} commit_seq={seq} "), 1,
          "warnings")


def shifts_ranges(mock, request):
    if request.command == "GET" and (reply := mock.reply(request))[0] == 206:
        whole = mock.objects[request.place.split("/", 2)[2]]
        return 206, whole[:len(reply[1])], reply[2]


def hides_missing_keys(mock, request):
    if request.command == "GET" and mock.reply(request)[0] == 404:
        return 200, b"<html>Not here</html>", {}


def lists_late(mock, request):
    if "/probes" in request.query.get("prefix", ""):
        return 200, b"<ListBucketResult></ListBucketResult>", {}


@pytest.mark.parametrize("fault, text", [(shifts_ranges, "range"), (hides_missing_keys, "exist"),
                                         (lists_late, "list")])
def test_no_record_moves_to_an_unfit_service(t, fault, text):
    mock, is_unfit = MockS3(), True
    mock.fault = lambda request: fault(mock, request) if is_unfit else None
    c = t.cluster(1, options(place(t, mock.location)))
    c.cli("archive", "enable").fails(text)
    equal(mock.keys(), [], "the objects")
    is_unfit = False
    c.cli("archive", "enable", "--keep-ms", "10s").ok()
    await_backup(c)
    c.stop()
    is_unfit = True
    c.start().ready()
    logs = Logs(t, c.leader())
    logs.create("old")
    logs.fill("old", 3000)
    await_problem(c, "failing", text)
    time.sleep(1)
    equal(status(c)["archived_bytes"], 0, "the moved bytes")
    is_unfit = False
    await_moves(c, logs)
    check_is_sound(c)


@pytest.mark.parametrize("role", ["leader", "follower"])
def test_records_move_for_the_small_disk_of_a(t, role):
    c = t.cluster(2, [*place(t), *SMALL_WAL, "--store-write-buffer-bytes", "4M"], start=False,
                  calm=True)
    for node, size_mib in zip(c.nodes, (160, 2000)):  # a slower disk would lose the lead
        small_disk(f"{t.dir}/disk{node.id}", size_mib)
        node.dir = f"{t.dir}/disk{node.id}/data"
    c.start().ready()
    c.cli("member", "lead", 1 if role == "leader" else 2).ok()
    c.cli("archive", "enable").ok()
    logs = Logs(t, c.leader())
    logs.create("big", no_kv=True)
    values = [random.randbytes(500000) for _ in range(16)]
    local_bytes = []  # a move may take all of them
    for i in range(480):
        logs.put("big", b"", values[i % 16])
        time.sleep(0.1)
        if i > 240 and i % 10 == 0:
            local_bytes.append(status(c)["local_bytes"])
    equal([r.value == values[i % 16] for i, r in enumerate(logs.read("big"))], [True] * 480,
          "the records")
    check(sorted(local_bytes)[len(local_bytes) // 4] > 4 << 20,
          f"recent records stay local: {local_bytes}")
