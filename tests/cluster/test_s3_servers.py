"""Tests the whole life of an archive with real servers."""

import os
import shutil
import time

import pytest

from archives import (archiving, await_backup, await_moves, await_status, check_is_sound, load,
                      place, restore, restored, write_credentials)
from certificates import Certificates
from harness import Test, equal, wait
from many_logs import check_content, content
from s3_driver import Store
from s3_mock import isolate
from s3_servers import SERVERS, S3Server, program


def names(store: Store, folder: str) -> list[str]:
    store.begin(f"list {folder}")
    status, text = store.result()
    equal(status, "OK", text)
    return text.split(",")[:-1]


def start(t: Test, name: str, has_tls: bool) -> list[str]:
    """Returns the options for a new server. With TLS, it also has Object Lock if it can."""
    program(name)  # its installation needs the user's settings
    isolate(t)
    keys = Certificates(t).for_cluster() if has_tls else None
    server = S3Server(t.dir, name, keys, locks=has_tls and name in ("minio", "moto"))
    where = place(t, server.location + "/env=prod" * has_tls)
    if keys:
        restore(t, where, "untrusted")[0].fails("certificate", "AWS_CA_BUNDLE")
        os.environ["AWS_CA_BUNDLE"] = keys.path("ca.crt")
    restore(t, place(t, f"{server.endpoint}/wrong/replog"), "wrong")[0].fails("NoSuchBucket")
    if name != "moto":  # it checks no signature
        write_credentials(t, secret="WRONG_SECRET")
        restore(t, where, "refused")[0].fails("check the credentials")
        write_credentials(t)
    return where


def check_held_put(store: Store) -> None:
    """A server must create no object from a request that lacks its last byte."""
    for end, status, wanted in ("cancel", "UNAVAILABLE", []), ("release", "OK", ["a"]):
        store.begin("hold held/a 0123456789")
        time.sleep(0.3)
        store.begin(f"end {end}")
        equal(store.result()[0], status, f"the put after the {end}")
        time.sleep(0.3)
        equal(names(store, "held"), wanted, f"the objects after the {end}")
    store.ok("get held/a 0 20", "0123456789")
    store.ok("remove held/a")


@pytest.mark.timeout(300)
@pytest.mark.parametrize("scheme", ["http", "https"])
@pytest.mark.parametrize("name", SERVERS)
def test_an_archive_lasts_from_enable_to_expiry(t: Test, name: str, scheme: str) -> None:
    where = start(t, name, scheme == "https")
    store = Store(t, where[1], where[3])
    check_held_put(store)
    c = archiving(t, where, 3, keep_ms=3000)
    logs = load(t, c, 4000)
    logs.create("gone")
    logs.fill("gone", 2000)
    await_moves(c, logs)
    logs("DeleteLog", log="gone")
    equal([record.value for record in logs.read("old")[1:]],
          [b"%06d" % i * 166 for i in range(4000)], "the old records")
    wanted, first_seq = content(logs), await_backup(c)["first_seq"]
    check_content(t, c.others(c.leader())[0], wanted)
    await_status(c, "a base expires", lambda s: s["first_seq"] > first_seq)
    check_is_sound(c)
    for node in c.nodes:
        if scheme == "http":
            equal(node.stop(), 0, "the exit status")
        else:
            node.kill()
        shutil.rmtree(node.dir)
    (old,) = {marker[:16] for marker in names(store, "clusters")}

    r = restored(t, where, "restored")
    check_content(t, r[1], wanted)
    r.cli("archive", "enable", "--keep-ms", "2s").ok()
    await_status(r, "the copy", lambda s: s["condition"] == "ok" and not s["inherited_clusters"])
    (new,) = {marker[:16] for marker in names(store, "clusters")} - {old}
    for key in names(store, f"{old}/logs"):
        store.ok(f"remove {old}/logs/{key}")
    r[1].stop()  # empties its cache
    r[1].start()
    check_content(t, r.leader(), wanted)
    check_is_sound(r)

    equal(bool(names(store, f"{new}/logs")), True, "there are old records")
    r.cli("log", "delete", "old").ok()
    r.cli("truncate", "--upto", r.append("k", "v")["last_seq"]).ok()
    wait(lambda: not names(store, f"{new}/logs"), 40, "the old records expire", 0.3)
    check_is_sound(r)
