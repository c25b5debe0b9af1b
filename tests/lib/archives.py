"""Steps of tests that use the archive."""

import os
import pathlib

from harness import Cluster, equal, wait
from named_logs import SMALL_WAL, Logs
from s3_mock import KEY_ID, REGION, SECRET


def write_credentials(t, secret=SECRET, token=None, region=REGION):
    """Replaces the file of credentials, and returns its path."""
    path, new = pathlib.Path(t.dir, "credentials"), pathlib.Path(t.dir, "credentials.new")
    new.write_text(f"[default]\naws_access_key_id = {KEY_ID}\naws_secret_access_key = {secret}\n"
                   f"region = {region}\n" + (f"aws_session_token = {token}\n" if token else ""))
    new.rename(path)
    return str(path)


def place(t, location=None):
    """Returns the options of replogd and of `restore` for an archive; by default, a directory."""
    if location:
        return ["--archive", location, "--archive-credentials", write_credentials(t)]
    os.makedirs(os.path.join(t.dir, "archive"), exist_ok=True)
    return ["--archive", os.path.join(t.dir, "archive")]


def options(where):
    return [*where, *SMALL_WAL, "--local-bytes", "1M"]


def status(c):
    return (c.cli("archive", "status").json or [{}])[0]


def await_status(c, what, condition, timeout=20):
    """Returns the first status that fulfils the condition."""
    return wait(lambda: (s := status(c)) and condition(s) and s, timeout, what, 0.1)


def await_backup(c):
    """Waits until the backup has all records."""
    seq = c.status()["commit_seq"]
    return await_status(c, f"the backup has seq {seq}",
                        lambda s: s["condition"] == "ok" and s["last_seq"] >= seq)


def await_moves(c, logs):
    """Waits until old records have moved, and the WALs no longer have the first ones."""
    wait(lambda: all(m.first_seq > 1000 for m in logs.status().members), 20, "short WALs", 0.1)
    return await_status(c, "old records have moved",
                        lambda s: s["archived_bytes"] and s["local_bytes"] <= 1 << 20, 40)


def archiving(t, where, size=1, keep_ms=20000, **settings):
    """Returns a cluster with an enabled archive. It uploads after a tenth of keep_ms."""
    c = t.cluster(size, options(where), http=True, calm=size > 1, **settings)
    c.cli("archive", "enable", "--keep-ms", f"{keep_ms}ms").ok()
    await_backup(c)
    return c


def load(t, c, records=2000):
    """Appends that number of kB to the default log and to the log "old". Returns their Logs."""
    logs = Logs(t, c.leader())
    logs.create("old")
    for log in ("", "old"):
        logs.put(log, b"key", b"value")
        logs.fill(log, records)
    await_moves(c, logs)
    return logs


def first_in_use(contents):
    """Returns the name of the first object that a log uses, from the bytes of all by their names.

    A move that a CARRY record overtakes leaves garbage. Its repetition has the same first block.
    """
    head = contents[min(contents)][:64]
    return max(name for name, content in contents.items() if content.startswith(head))


def restore(t, where, name, *arguments):
    """Runs `replog restore`, and returns the result and the member, which is not started yet."""
    node = t.node(1, name)
    node.members, node.extra = f"1={node.address}", options(where)
    return t.run(t.replog, "--json", "restore", *where, "--dir", node.dir, "--id", "1",
                 *arguments), node


def restored(t, where, name, *arguments):
    result, node = restore(t, where, name, *arguments)
    result.ok()
    c = Cluster(t, [node.start()])
    c.created = True
    c.leader()
    return c


def check_is_sound(c):
    equal(c.cli("archive", "check", timeout=60).ok().json[0]["findings"], [], "findings of a check")
