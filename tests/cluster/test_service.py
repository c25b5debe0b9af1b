"""Tests what a service manager needs: SIGHUP reads the settings again, and reports on the notify
socket say when the process is ready, reloads and stops."""

import os
import re
import shutil
import signal
import socket

from harness import check, equal, needs, wait

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))


def configure(node, path, text):
    """Writes the configuration file. Before the node starts, lets it use the file."""
    with open(path, "w", encoding="utf-8") as f:
        f.write(f"[replogd]\n{text}\n")
    if "--config" not in node.extra:
        node.extra += ["--config", path]


def reload(node, event):
    """Sends SIGHUP, and returns the line with that event that follows."""
    before = len(node.log())
    node.signal(signal.SIGHUP)
    return wait(lambda: re.search(f"{event} .*", node.log()[before:]), 10,
                f"{event} in the log of node {node.id}").group(0)


def test_sighup_changes_settings(t):
    c = t.cluster(1, start=False, extra=["--segment-bytes", "64K"])
    node, path = c[1], os.path.join(t.dir, "replogd.conf")
    configure(node, path, "log_level = info")
    c.start()
    c.ready()
    value = "x" * 1000
    c.append_lines([f"k{i}\t{value}" for i in range(1000)], batch=10)
    equal(c.status()["first_seq"], 1, "nothing is dropped without a request")

    configure(node, path, "retain_bytes = 200K\nsync = batch")
    line = reload(node, "settings_need_restart")
    equal(line, "settings_need_restart settings=sync", "what needs a restart")
    check("settings_reloaded changed=retain_bytes\n" in node.log(), f"what has changed: {node.log()}")
    wait(lambda: c.status()["first_seq"] > 1, 20, "old records are dropped")

    for wrong, why in (("retain_bytes = much", "replogd.conf:2: retain_bytes"),
                       ("log_level = error\ncolour = blue", "replogd.conf:3: unknown key")):
        configure(node, path, wrong)
        line = reload(node, "reload_failed")
        check(why in line, f"the reason is logged: {line}")
    configure(node, path, "retain_bytes = 200K\nlog_level = debug")
    equal(reload(node, "settings_reloaded"), "settings_reloaded changed=log_level", "the next file")
    wait(lambda: c.status() and " DEBUG " in node.log(), 20, "debug lines, such as closed connections")
    os.unlink(path)
    check("cannot read the configuration file" in reload(node, "reload_failed"), "no file")
    c.append("still", "here")
    equal(node.stop(), 0, "exit status")


def test_a_reload_changes_the_leader_priority(t):
    c = t.cluster(3, start=False)
    for node in c.nodes:
        configure(node, f"{node.dir}.ini", "")
    c.start().ready()
    node = c.others(c.leader())[0]
    configure(node, f"{node.dir}.ini", "leader_priority = 60")
    reload(node, "settings_reloaded")
    wait(lambda: c.leader() is node, 15, "the preferred member leads")


def blocks_sighup(node):
    with open(f"/proc/{node.pid}/status", encoding="utf-8") as f:
        blocked = int(re.search(r"SigBlk:\s+(\w+)", f.read()).group(1), 16)
    # Before main(), the GnuTLS of Debian 13 blocks all signals for a moment.
    return blocked >> (signal.SIGHUP - 1) & 1 and not blocked >> (signal.SIGUSR1 - 1) & 1


def test_sighup_ends_the_process_neither_at_its_start_nor_at_its_end(t):
    c = t.cluster(1)
    node = c[1]
    for _ in range(3):
        node.signal(signal.SIGTERM)
        while node.alive():
            node.signal(signal.SIGHUP)
        equal(node.wait_end(), 0, "exit status")
        node.start()
        wait(lambda: blocks_sighup(node), 10, "main() has begun", interval=0)
        for _ in range(100):
            node.signal(signal.SIGHUP)
        wait(lambda: "settings_reloaded" in "\n".join(node.said_last()), 20, "it reloads once it runs")
    c.append("still", "here")


class Manager:
    """The socket of a service manager."""

    def __init__(self, address):
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(address)
        self.socket.settimeout(30)
        os.environ["NOTIFY_SOCKET"] = address.replace("\0", "@")  # nodes inherit it

    def wait_for(self, *wanted):
        """Returns the first report with all these lines."""
        while True:
            lines = self.socket.recv(4096).decode().splitlines()
            if all(any(re.fullmatch(w, line) for line in lines) for w in wanted):
                return lines


def test_a_service_manager_learns_the_state(t):
    for address in (os.path.join(t.dir, "notify"), f"\0replog-test-notify-{os.getpid()}"):
        manager = Manager(address)
        c = t.cluster(1, start=False, name="abstract" if address[0] == "\0" else "file")
        node = c[1].start()
        manager.wait_for("READY=1", "STATUS=running, but cannot serve: this member belongs to no .*")
        c.create()
        manager.wait_for("READY=1", r"STATUS=leader in term \d+")
        node.signal(signal.SIGHUP)
        manager.wait_for("RELOADING=1", r"MONOTONIC_USEC=\d+")
        manager.wait_for("READY=1", r"STATUS=leader in term \d+")
        node.signal(signal.SIGTERM)
        manager.wait_for("STOPPING=1")
        equal(node.wait_end(), 0, "exit status")
    argv = node.argv()
    argv[argv.index("--id") + 1] = "2"
    argv[argv.index("--cluster") + 1] = f"2={node.address}"
    result = t.run(*argv, timeout=15)
    equal(result.rc, 2, f"no other start helps against a wrong id: {result}")
    os.environ["NOTIFY_SOCKET"] = "/nowhere"
    node.start()
    c.ready()
    equal(node.stop(), 0, "a manager that is gone does no harm")


def test_systemd_accepts_the_units(t):
    needs(shutil.which("systemd-analyze") and shutil.which("cmake"), "no systemd-analyze or cmake")
    build = os.path.dirname(os.path.dirname(t.replog))
    for name in ("replogd.service", "replogd@.service"):
        with open(os.path.join(build, name), encoding="utf-8") as f:
            unit = f.read()
        check("@CMAKE" not in unit and "@UNIT" not in unit, f"{name} is complete")
        path = os.path.join(t.dir, name.replace("@", "@1"))
        with open(path, "w", encoding="utf-8") as f:
            f.write(re.sub(r"(?m)^ExecStart=\S+", f'ExecStart="{t.replogd}"', unit))
        result = t.run("systemd-analyze", "verify", "--man=no", path)
        # systemd before version 254 reports these two, and ignores them
        unknown = re.compile(r"Unknown key (name )?'Restart(Steps|MaxDelaySec)'")
        other = [line for line in result.text.splitlines()
                 if os.path.basename(path) in line and not unknown.search(line)]
        equal(other, [], f"complaints about {name}")
        equal(result.rc, 0, f"status: {result}")
