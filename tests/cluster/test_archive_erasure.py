"""Tests that dropped records leave every object of the archive, also if the cluster is idle."""

import time

import pytest

from archives import archiving, await_backup, await_status, check_is_sound, place, restored
from harness import check, equal, sound, wait
from many_logs import check_content, content
from named_logs import SMALL_WAL, Logs
from s3_mock import MockS3, error

SECRET = b"PERSONAL" * 125


def start(t, *more):
    """Returns a cluster and its Logs. Without further options, one segment has its whole WAL."""
    c = t.cluster(1, [*place(t), *more], http=True)
    c.cli("archive", "enable", "--keep-ms", "1s").ok()
    logs = Logs(t, c.leader())
    logs.create("people")
    return c, logs


def has_secret(t):
    return t.run("grep", "-rqs", "PERSONAL", place(t)[1]).rc == 0


def put_secrets(logs, log, n):
    return [logs.put(log, b"", SECRET) for _ in range(n)][-1]


def check_erasure(t, c, logs):
    """A search can miss an object that replaces another, so the last one follows the stop."""
    wait(lambda: not has_secret(t) and not time.sleep(0.5) and not has_secret(t), 40,
         "no object has the dropped records", 0.2)
    check_is_sound(c)
    wanted = content(logs)
    c.stop()
    sound(not has_secret(t), "they stay away")
    check_content(t, restored(t, place(t), "restored")[1], wanted)


@pytest.mark.parametrize("way", ["delete", "truncate", "carried"])
def test_the_bases_lose_dropped_records(t, way):
    c, logs = start(t)
    default_seq = put_secrets(logs, "", 5) if way == "carried" else 0
    kept = logs.fill("", 20)
    seq = put_secrets(logs, "people", 20)
    logs.fill("people", 20)
    await_backup(c)
    check(has_secret(t), "the archive has the records")
    if way == "truncate":
        logs("Truncate", log="people", upto=seq)
    else:
        logs("DeleteLog", log="people")
    if default_seq:
        wait(lambda: b"CARRY" in t.run(t.replog, "wal", "dump", c[1].dir).out, 20, "a CARRY", 0.2)
        c.cli("truncate", "--upto", default_seq).ok()
    equal(logs.seqs("")[-20:], kept, "the default log")
    check_erasure(t, c, logs)


def archive_secrets(c, logs, log, pause_s=0):
    """Lets the secrets end within a piece. Returns their last seq, and the seqs after them."""
    seq = put_secrets(logs, log, 100)
    time.sleep(pause_s)
    kept = logs.fill(log, 2500)
    await_status(c, "moves", lambda s: s["archived_bytes"] and s["local_bytes"] <= 1 << 20)
    return seq, kept


@pytest.mark.parametrize("log", ["people", ""], ids=["named", "default"])
def test_an_object_loses_truncated_records(t, log):
    c, logs = start(t, "--local-bytes", "1M", *SMALL_WAL)
    seq, kept = archive_secrets(c, logs, log)
    logs("Truncate", log=log, upto=seq)
    read = ["--log", log, "read"] if log else ["read"]
    wait(lambda: [r["seq"] for r in c.cli(*read).json] == kept, 20, "an exact trim", 0.2)
    check_erasure(t, c, logs)


def test_the_retention_ends_within_a_piece(t):
    c, logs = start(t, "--local-bytes", "1M")
    seq, kept = archive_secrets(c, logs, "people", 25)
    logs("SetLog", log="people", retain_ms=22000)
    wait(lambda: c.cli("log", "list", "people").json[0]["first_seq"] > seq, 15, "a trim", 0.2)
    logs("SetLog", log="people", retain_ms=0)
    equal(logs.seqs("people"), kept, "the records")
    check_erasure(t, c, logs)


def test_a_missing_right_to_delete_causes_a_warning_at_once(t):
    mock = MockS3()
    mock.fault = lambda request: request.command == "DELETE" and error(403, "AccessDenied")
    c = archiving(t, place(t, mock.location), keep_ms=3600000)
    wait(lambda: "archive_keeps_dropped_records" in c[1].log(), 10, "a warning")
