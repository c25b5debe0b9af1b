"""Runs the pages of docs/operate/ literally: every command of a page, as it is printed there, on
machines with the addresses of the page. Appends go on all the time, and none may fail.

A machine is a network namespace (networks.py) with its own /etc/replog, /var/lib/replog and /mnt.
Small programs stand for sudo and systemctl. Needs root.
"""

import os
import re
import shlex
import shutil
import signal
import time

import networks
from common import SLOW, check, equal, spawn, wait
from documents import commands_of

SUBNET = "10.0.0"
BOUND = {"etc": "/etc/replog", "lib": "/var/lib/replog", "mnt": "/mnt"}
ENTER = "".join(f"mkdir -p {place}; mount --bind $MACHINE/{name} {place}; "
                for name, place in BOUND.items()) + 'exec "$@"'
SYSTEMCTL = r"""#!/bin/sh
conf=/etc/replog/replogd.conf
dir=$(sed -n 's/^dir *= *//p' $conf)
stop() {
    pid=$(cat "$dir/replogd.pid" 2>/dev/null) || return 0
    kill "$pid" && while kill -0 "$pid" 2>/dev/null; do sleep 0.05; done
}
case $1 in
stop) stop ;;
start | enable) replogd --config $conf >> "$MACHINE/log" 2>&1 & ;;
restart) stop; replogd --config $conf >> "$MACHINE/log" 2>&1 & ;;
daemon-reload) ;;
*) exit 1 ;;
esac
"""


def page(title, document):
    return commands_of(f"docs/operate/{document}.md", title)


class Machines:
    def __init__(self, t, count):
        self.t = t
        self.net = networks.Net(t, members=count, subnet=SUBNET)
        self.bin = os.path.join(t.dir, "bin")
        os.mkdir(self.bin)
        for name, text in (("sudo", '#!/bin/sh\nexec "$@"\n'), ("systemctl", SYSTEMCTL)):
            with open(os.path.join(self.bin, name), "w") as f:
                f.write(text)
            os.chmod(f.name, 0o755)
        self.exports = {}
        self.made = [place for place in BOUND.values() if not os.path.isdir(place)]
        for number in range(1, count + 1):
            for name in BOUND:
                os.makedirs(os.path.join(self.home(number), name))

    def home(self, number):
        return os.path.join(self.t.dir, f"machine{number}")

    def certify(self, number, block):
        """Runs `replog tls`, and copies the files of a machine to it."""
        self.run(1, f"cd {shlex.quote(self.t.dir)}\n{block}")
        certs = os.path.join(self.t.dir, "certs")
        host = f"{SUBNET}.{number}"
        for name in ("ca.crt", f"{host}.crt", f"{host}.key"):
            shutil.copy(os.path.join(certs, name), os.path.join(self.home(number), "etc"))
        self.run(number, "echo '[logs]' >/etc/replog/access.conf")
        for name, file in (("CA", "ca.crt"), ("CERT", "client.crt"), ("KEY", "client.key")):
            self.exports[f"REPLOG_TLS_{name}"] = os.path.join(certs, file)

    def configure(self, number, text):
        with open(os.path.join(self.home(number), "etc", "replogd.conf"), "w") as f:
            f.write(text)

    def run(self, number, block):
        """Runs a block of commands on a machine."""
        env = {**os.environ, "MACHINE": self.home(number), **self.exports,
               "PATH": f"{self.bin}:{os.path.dirname(self.t.replogd)}:{os.environ['PATH']}"}
        argv = [*self.net.hosts[number].inside, "unshare", "-m", "sh", "-c", ENTER, "sh",
                "sh", "-e", "-c", block]
        return self.t.run(*argv, env=env, timeout=120).ok()

    def start(self, number, block, errors):
        """Starts a command on a machine, and returns its process."""
        env = {**os.environ, "MACHINE": self.home(number), **self.exports,
               "PATH": f"{os.path.dirname(self.t.replogd)}:{os.environ['PATH']}"}
        return spawn([*self.net.hosts[number].inside, *shlex.split(block)], env=env,
                     stdout=errors, stderr=errors)

    def pid(self, number):
        for name in ("lib", "mnt/new/replog"):
            path = os.path.join(self.home(number), name, "replogd.pid")
            if os.path.exists(path):
                with open(path) as f:
                    return int(f.read())
        return None

    def lose(self, number):
        """Kills the member, and destroys its disk."""
        os.kill(self.pid(number), signal.SIGKILL)
        self.run(number, "find /var/lib/replog/ -mindepth 1 -delete")

    def stop(self, count):
        for number in range(1, count + 1):
            pid = self.pid(number)
            if pid and os.path.exists(f"/proc/{pid}"):
                os.kill(pid, signal.SIGKILL)
        for place in self.made:  # created for the mounts, and empty
            os.rmdir(place)


class Appends:
    """Appends one record after another, through all members that may exist."""

    def __init__(self, t, machines):
        endpoints = ",".join(f"{SUBNET}.{i}:7400" for i in range(1, 6))
        self.path = os.path.join(t.dir, "acknowledged")
        self.process = spawn(
            [*machines.net.hosts[networks.CLIENTS].inside, "sh", "-c",
             f"i=0; while i=$((i+1)); do echo r$i; sleep 0.01; done | "
             f"{shlex.quote(t.replog)} -e {endpoints} --json --timeout {int(60000 * SLOW)} "
             f"append --batch 1 --file - > {shlex.quote(self.path)}"],
            env={**os.environ, **machines.exports},
            stderr=open(os.path.join(t.dir, "append.err"), "w"))

    def count(self):
        with open(self.path) as f:
            return f.read().count("\n")

    def go_on(self):
        before = self.count()
        wait(lambda: self.count() > before + 20, 30, "appends go on")
        check(self.process.poll() is None, "an append has failed")


def check_members(m, voters):
    """Waits until these members vote, are online and have the same log from its first seq."""
    out = {}

    def whole():
        out.update(m.run(1, "replog --json member list").json[0])
        members = out["members"]
        return [x["id"] for x in members if x["role"] == "voter" and x["online"]] == voters and \
            len(members) == len(voters)

    wait(whole, 60, f"the voters are {voters}")
    equal(len({x["first_seq"] for x in out["members"]}), 1, f"first seqs: {out['members']}")


def pages(t):
    m = Machines(t, 5)
    try:
        follow(t, m)
    finally:
        m.stop(5)


def follow(t, m):
    issue, _ = page("2. Create certificates", "install")
    _, _, start = page("3. Start the members", "install")
    profile, create = page("4. Create the cluster", "install")
    for number in (1, 2, 3):
        m.certify(number, issue)
        m.run(number, f"ID={number} HOST={SUBNET}.{number}\n{start}")
    m.exports |= dict(re.findall(r"(REPLOG_ENDPOINTS)=(.*)", profile))
    m.run(1, create)
    appends = Appends(t, m)
    wait(lambda: os.path.exists(appends.path) and appends.count() > 20, 30, "appends")
    for block in page("Drop old records", "retention"):
        m.run(2, block.replace("5000", "10"))

    m.lose(3)
    empty, replace = page("A disk is lost", "recovery")
    m.run(3, empty)
    m.run(1, replace)
    check_members(m, [1, 2, 3])
    appends.go_on()

    m.lose(3)
    issue, conf, commands = page("A machine is lost", "recovery")
    m.certify(4, issue)
    m.configure(4, conf)
    m.run(4, commands)
    check_members(m, [1, 2, 3])
    appends.go_on()

    m.certify(5, issue.replace(f"{SUBNET}.4", f"{SUBNET}.5"))
    m.configure(5, conf.replace("id = 3", "id = 4").replace(f"{SUBNET}.4", f"{SUBNET}.5"))
    m.run(5, page("Add a member", "members")[0])
    check_members(m, [1, 2, 3, 4])
    appends.go_on()
    m.run(1, page("Remove a member", "members")[0])
    check_members(m, [1, 2, 3])
    appends.go_on()

    move, start = page("A directory moves to another disk", "members")
    m.run(2, move)
    path = os.path.join(m.home(2), "etc", "replogd.conf")
    with open(path) as f:
        m.configure(2, f.read().replace("dir = /var/lib/replog", "dir = /mnt/new/replog"))
    m.run(2, start)
    check_members(m, [1, 2, 3])
    appends.go_on()
    time.sleep(1)
    count = appends.count()
    after_a_disaster(t, m, appends)
    return f"{count} appends"


def used(number, path):
    """Returns the directory of a machine's member."""
    return "/mnt/new/replog" if number == 2 else path


def after_a_disaster(t, m, appends):
    """Runs the pages for damage that the cluster does not survive by itself. The members are on
    machines 1, 2 (with another directory) and 4."""
    whole, follow, _ = page("Make a backup", "backups")  # test_backup.py has pipes
    backup = os.path.join(t.dir, "backup")
    os.mkdir(backup)
    m.run(1, whole.replace("/backup", backup))
    log = open(os.path.join(t.dir, "backup.err"), "w")
    following = m.start(1, follow.replace("/backup", backup), log)
    rot(m, 4)
    m.run(1, page("A disk returns wrong data", "runbooks")[0])
    appends.go_on()
    moment, before = time.time(), appends.count()
    time.sleep(1)  # the backup must have a record after the time to restore
    appends.go_on()
    appends.process.kill()
    following.send_signal(signal.SIGINT)
    equal(following.wait(30), 0, "exit status of the backup that follows")

    aside, restore, join = page("Return to an earlier state", "backups")
    for number in (1, 2, 4):
        m.run(number, aside.replace("/var/lib/replog", used(number, "/var/lib/replog")))
    stamp = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(moment + 1))
    m.run(1, restore.replace("/backup", backup).replace("2026-12-21T14:05:00Z", stamp))
    for number in (2, 4):
        m.run(number, "sudo systemctl start replogd")
    m.run(1, join)
    check_members(m, [1, 2, 3])
    records = m.run(1, "replog --json read").json
    kept = [r for r in records if r["value"].startswith("r")]
    check(before <= len(kept) + 1 and len(kept) <= appends.count(),
          f"{len(kept)} records were restored, {before} were acknowledged before")

    for number in (2, 4):
        os.kill(m.pid(number), signal.SIGKILL)
    for block in page("Most machines are lost for good", "recovery"):
        m.run(1, block)
    wait(lambda: m.run(1, "replog --json status").json[0]["leader"] == 1, 30, "one member leads")
    again = [r for r in m.run(1, "replog --json read").json if r["value"].startswith("r")]
    equal(again, kept, "the records of the survivor")


def rot(m, number):
    """Changes bytes in the log of a member while it is stopped."""
    m.run(number, "systemctl stop replogd")
    wal = os.path.join(m.home(number), "lib", "wal")
    largest = sorted(name for name in os.listdir(wal) if name.endswith(".seg"))[-1]
    with open(os.path.join(wal, largest), "r+b") as f:
        f.seek(33000)
        byte = f.read(1)
        f.seek(33000)
        f.write(bytes([byte[0] ^ 1]))
    m.run(number, "systemctl start replogd")
    wait(lambda: m.run(1, "replog verify || true").out.count(b"all 3 members"), 60,
         "the damaged member is whole again")


TESTS = {"pages": pages}
