"""Tests that `replog erase` removes dropped data from every file, or names what delays that."""

import os
import pathlib
import random
import subprocess

import pytest

from harness import check, equal, sound, wait
from kafka_clusters import kafka_cluster
from named_logs import SMALL_WAL, Logs


def secret():
    """Returns bytes that no codec shortens, so that a search finds them."""
    return random.randbytes(24).hex().encode()


def files_with(c, value):
    """Searches for pieces, because a codec may replace some bytes by chance."""
    pieces = [value[i:i + 16] for i in range(0, len(value), 16)]
    found = []
    for path in (path for node in c.nodes for path in pathlib.Path(node.dir).rglob("*")):
        try:
            data = path.read_bytes() if path.is_file() else b""
        except FileNotFoundError:
            continue
        found += [str(path)] * any(piece in data for piece in pieces)
    return found


def check_erased(t, c, *values):
    for value in values:
        check(files_with(c, value), f"some file still has {value}")
    c.cli("erase", call_ms=60000, timeout=90).ok()
    for value in values:
        equal(files_with(c, value), [], f"the files with {value}")
    backup = os.path.join(t.dir, "backup")
    c.cli("backup", backup).ok()
    sound(not any(value in pathlib.Path(backup).read_bytes() for value in values), "the backup")


@pytest.mark.parametrize("members", [1, pytest.param(3, marks=pytest.mark.long)])
def test_each_kind_of_dropped_data_is_erased(t, members):
    c = t.cluster(members, SMALL_WAL)
    logs = Logs(t, c.leader())
    in_default, overwritten, truncated, of_deleted_log, kept = (secret() for _ in range(5))
    for log in ("people", "gone"):
        logs.create(log)
    logs.put("", b"deleted", in_default)
    logs.put("people", b"changed", overwritten)
    logs.fill("people", 10)
    logs.put("people", b"", truncated)
    logs.put("gone", b"k", of_deleted_log)
    c.cli("checkpoint").ok()
    c.cli("append", "--delete", "deleted").ok()
    upto = logs.put("people", b"changed", b"new")
    logs.put("people", b"kept", kept)
    default_seqs = logs.fill("", 10)
    logs.fill("people", 10)
    c.cli("--log", "people", "truncate", "--upto", upto).ok()
    c.cli("truncate", "--upto", upto).ok()
    logs("DeleteLog", log="gone")
    check_erased(t, c, in_default, overwritten, truncated, of_deleted_log)
    for node in c.nodes:
        node.kill()
    c.start()
    logs = Logs(t, c.leader())
    equal(logs.seqs(""), default_seqs, "the default log")
    equal(len(logs.seqs("people")), 11, "the records of the named log")
    equal(c.cli("--log", "people", "get", "kept").ok().json[0]["value"].encode(), kept, "the key")
    c.cli("verify").ok()


@pytest.mark.long
def test_a_value_that_compaction_has_removed_is_erased(t):
    c = kafka_cluster(t, 1, SMALL_WAL)
    value = secret()
    c.cli("topic", "create", "users", "--config", "cleanup.policy=compact", "--config",
          "max.compaction.lag.ms=1s").ok()

    def values():
        return [r.get("value") for r in c.cli("topic", "consume", "users").ok().json]

    c.cli("topic", "produce", "users", "ann", value.decode()).ok()
    wait(lambda: not c.read("--log", "users", "--no-kept"), 60, "compaction keeps the record")
    c.cli("checkpoint").ok()
    c.cli("topic", "produce", "users", "ann", "other").ok()
    wait(lambda: values() == ["other"], 120, "compaction removes the old value", 0.5)
    check_erased(t, c, value)


@pytest.mark.long
def test_an_absent_member_and_a_hold_are_named_and_not_released(t):
    c = t.cluster(3, SMALL_WAL)
    logs, value = Logs(t, c.leader()), secret()
    logs.create("people")
    c.cli("--log", "people", "consumer", "create", "mailer", "--hold").ok()
    seq = logs.put("people", b"", value)
    c.cli("--log", "people", "truncate", "--upto", seq)
    c.cli("erase", call_ms=None, timeout=120).fails("truncation of log people waits")
    equal(logs.seqs("people"), [seq], "the held record")

    absent = next(node for node in c.nodes if node != c.leader())
    absent.stop()
    c.cli("--log", "people", "consumer", "delete", "mailer").ok()
    c.cli("erase", call_ms=3000).fails(f"member {absent.id} is absent")
    with subprocess.Popen([t.replog, "-e", c.endpoints, "erase"], stderr=subprocess.PIPE) as erase:
        check(b"is absent" in erase.stderr.readline(), "the command reports its delay")
        absent.start()
        equal(erase.wait(60), 0, "the status after the member's return")
    equal(files_with(c, value), [], "the files with the record")
