"""Minimal Debian systems for tests: each boots systemd in a container, in a network namespace of the
test. They have nothing of this machine but the packages of replog, in /srv. Needs root."""

import contextlib
import glob
import os
import platform
import re
import shutil
import signal
import subprocess

from documents import ROOT
from harness import needs, spawn, wait
import networks

ENVIRONMENT = {"PATH": "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "LANG": "C.UTF-8",
               "DEBIAN_FRONTEND": "noninteractive"}
POWER_OFF = signal.SIGRTMIN + 4


def package(name):
    """Returns the path of a package that deploy/package.sh has built."""
    found = glob.glob(os.path.join(glob.escape(ROOT), "build-packages", f"{name}_*.deb"))
    needs(found, "no packages: run deploy/package.sh")
    return found[0]


def own_cgroups():
    """Returns the directories of this process in the hierarchies in which systemd tracks units."""
    with open("/proc/self/cgroup", encoding="utf-8") as f:
        paths = dict(line.strip().split(":", 2)[1:] for line in f)
    mounts = (("", ""), ("", "/unified"), ("name=systemd", "/systemd"))
    found = [f"/sys/fs/cgroup{mount}{paths[name]}" for name, mount in mounts if name in paths]
    return [path for path in found if os.access(f"{path}/cgroup.procs", os.W_OK)]


class Machine:
    def __init__(self, t, name, host):
        self.t, self.root, self.host = t, os.path.join(t.dir, name), host
        self.name = f"replog-test-{os.getpid()}-{name}"
        # In a shared cgroup, systemd would stop the services of the other machines, too.
        self.cgroups = [os.path.join(path, self.name) for path in own_cgroups()]
        self.process = self.init_pid = None

    def path(self, inside):
        return self.root + inside

    def boot(self):
        enter = "".join(f"mkdir '{c}'; echo $$ > '{c}/cgroup.procs'; " for c in self.cgroups)
        with open(f"{self.root}.log", "ab") as log:
            self.process = spawn(
                ["sh", "-ec", enter + 'exec "$@"', "sh", *self.host.inside,
                 "unshare", "--pid", "--kill-child", "--mount-proc",  # ends with a killed test
                 "systemd-nspawn", "--boot", "--quiet", "--register=no", "--keep-unit",
                 "--link-journal=no", "--resolv-conf=copy-host", "--console=read-only",
                 f"--machine={self.name}", "--hostname=localhost", "-D", self.root],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.init_pid = wait(self.find_init, 10, "systemd starts")
        wait(lambda: self.attempt("systemctl is-active multi-user.target").rc == 0, 20,
             "the machine has booted", interval=0.2)

    def find_init(self):
        with open(f"{self.cgroups[-1]}/payload/init.scope/cgroup.procs", encoding="ascii") as f:
            return int(f.readline() or 0)

    def shut_down(self):
        if self.init_pid and self.process.poll() is None:
            os.kill(self.init_pid, POWER_OFF)
            self.process.wait(90)
        for cgroup in self.cgroups:
            for path, _, _ in os.walk(cgroup, topdown=False):
                with contextlib.suppress(OSError):
                    os.rmdir(path)

    def attempt(self, script, online=False):
        """Runs a script in /srv, and returns the Result. With `online`, it has the network of the
        real machine instead of that of the test, so that apt can download packages."""
        network = f"--net=/proc/{os.getppid() if online else self.init_pid}/ns/net"
        return self.t.run("nsenter", "-t", self.init_pid, "-m", "-u", "-i", "-p", network,
                          "bash", "-e", "-o", "pipefail", "-c", f"cd /srv\n{script}",
                          env=ENVIRONMENT, timeout=120)

    def run(self, script, online=False):
        """Runs a script that must succeed, and returns its output."""
        return self.attempt(script, online).ok().out.decode().strip()

    def write(self, inside, text):
        with open(self.path(inside), "w", encoding="utf-8") as f:
            f.write(text)


class Machines(contextlib.ExitStack):
    """Creates machines in the network 10.0.0.0/24, and shuts them down at the end."""

    def __init__(self, t):
        super().__init__()
        needs(os.geteuid() == 0 and own_cgroups(), "containers need root and cgroups")
        for tool in ("mmdebstrap", "systemd-nspawn"):
            needs(shutil.which(tool), f"no {tool}")
        self.t = t
        apt = t.run("apt-config", "dump", "Acquire").ok().out.decode()
        options = [*re.findall(r"(?m)^.*::(?:Proxy|Check-).*$", apt),  # as on this machine
                   'Acquire::Retries "3"', 'Acquire::Languages "none"',
                   'APT::Install-Recommends "false"']
        t.run("mmdebstrap", "--variant=apt", "--include=systemd-sysv,dbus,sudo",
              "--dpkgopt=force-unsafe-io", *(f"--aptopt={option}" for option in options),
              platform.freedesktop_os_release()["VERSION_CODENAME"], os.path.join(t.dir, "desk"),
              timeout=200).ok()
        self.net = networks.Net(t, subnet="10.0.0")

    def boot(self, name, number):
        machine = Machine(self.t, name, self.net.hosts[number])
        self.callback(machine.shut_down)
        machine.boot()
        return machine

    def first(self, files):
        """Returns the machine 10.0.0.9, with the files in /srv."""
        machine = self.boot("desk", networks.CLIENTS)
        for file in files:
            shutil.copy(file, machine.path("/srv"))
        return machine

    def copies(self, machine):
        """Returns the machines 10.0.0.1 to 10.0.0.3, with copies of the disk of another one."""
        for number in (1, 2, 3):
            self.t.run("cp", "-a", machine.root, os.path.join(self.t.dir, f"server{number}")).ok()
        return [self.boot(f"server{number}", number) for number in (1, 2, 3)]
