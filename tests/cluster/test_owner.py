"""Tests the commands that root runs on a directory that belongs to the user of the service."""

import os
import re
from pathlib import Path

from harness import check, equal, needs

USER = 7400
CAP_DAC_READ_SEARCH = 2


def can_pass_closed_directories():
    """False in a container without privileges."""
    mask = re.search(r"CapEff:\s*(\w+)", Path("/proc/self/status").read_text("ascii"))[1]
    return bool(int(mask, 16) >> CAP_DAC_READ_SEARCH & 1)


def service_directories(t):
    """Returns the arguments of each command, by the directory that it changes."""
    needs(os.geteuid() == 0, "not root")
    c, top = t.cluster(1), Path(t.dir)
    if not can_pass_closed_directories():
        top.parent.chmod(top.parent.stat().st_mode | 0o111)
    c.append("key", "value")
    c.cli("backup", top / "backup").ok()
    c.stop()
    commands = {top / "moved": ["moved"], top / "recover": ["recover"]}
    for path in commands:
        t.run("cp", "-a", c[1].dir, path).ok()
    (top / "restore").mkdir()
    commands[top / "restore"] = ["restore", top / "backup", "--id=1", "--dir"]
    t.run("chown", "-R", f"{USER}:{USER}", *commands).ok()
    return commands


def run(t, *args):
    """The leak checker cannot attach to a process that has changed its user."""
    return t.run(t.replog, *args, env={**os.environ, "LSAN_OPTIONS": "detect_leaks=0"})


def test_new_files_belong_to_the_service(t):
    for path, args in service_directories(t).items():
        link = path.with_suffix(".link")
        link.symlink_to(path)
        run(t, *args, link).ok()
        equal({p.stat().st_uid for p in path.rglob("*")}, {USER}, f"owners after {args[0]}")


def test_links_of_the_service_do_not_reach_the_files_of_root(t):
    secret, absent = Path(t.dir, "secret"), Path(t.dir, "absent")
    secret.touch()
    for path, args in service_directories(t).items():
        os.link(secret, path / "hard")
        run(t, *args, path).ok()
        equal(secret.stat().st_uid, 0, f"the owner of a linked file after {args[0]}")
        (path / "wal/LOCK").unlink(missing_ok=True)
        (path / "wal/LOCK").symlink_to(absent)
        run(t, "recover", path).fails("LOCK")
        check(not absent.exists(), "no file was created outside")
