"""Runs a test within isolate.sh, and checks that the host stays as it was."""

import functools
import glob
import importlib
import json
import os
import sys
from pathlib import Path

from harness import SLOW, Test, check, equal, needs
from kube_programs import HERE, search_path, write_images

# The files that the kubelet, containerd and kube-proxy write, and the paths that they create.
SETTINGS = """/proc/sys/vm/overcommit_memory /proc/sys/vm/panic_on_oom /proc/sys/kernel/panic*
    /proc/sys/kernel/keys/root_* /proc/sys/kernel/hostname /proc/sys/net/ipv4/ip_forward
    /proc/sys/net/ipv4/conf/all/* /proc/sys/net/netfilter/nf_conntrack_max /proc/sys/net/bridge/*
    /proc/sys/net/netfilter/nf_conntrack_tcp_* /sys/module/nf_conntrack/parameters/hashsize
    /sys/fs/cgroup/cgroup.subtree_control /sys/fs/cgroup/unified/cgroup.subtree_control
    /proc/self/oom_score_adj /proc/net/route /etc/resolv.conf /etc/hosts""".split()
PLACES = """/var/lib/kubelet /var/lib/containerd /var/lib/cni/networks/pods /var/log/pods
    /var/log/containers /run/containerd /run/kubernetes /opt/containerd /usr/libexec/kubernetes
    /sys/fs/cgroup/k* /sys/fs/cgroup/*/k* /sys/class/net/cni0""".split()


def host_state():
    return {*(path for pattern in PLACES for path in glob.glob(pattern)),
            *(f"{path}: {Path(path).read_text()}" for s in SETTINGS for path in glob.glob(s))}


def namespaces():
    kinds = ("net", "mnt", "pid", "uts", "ipc", "cgroup")
    return [os.readlink(f"/proc/self/ns/{kind}") for kind in kinds]


def check_walls(t, host_namespaces):
    equal({*namespaces()} & {*host_namespaces}, set(), "namespaces that the host shares")
    equal(t.run("ip", "link", "show", "up").ok().out, b"", "interfaces")
    for path in ("/", "/dev", "/var/lib", "/var/log", "/proc/sys/kernel", "/sys/module",
                 *glob.glob("/sys/fs/cgroup/*")):
        check(os.statvfs(path).f_flag & os.ST_RDONLY, f"{path} is writable")
    privileges = t.run("setpriv", "--dump").ok().out
    check(b"sys_module" not in privileges and b"sys_resource" not in privileges, privileges)


def isolated(test):
    """The test inherits no variables, so it cannot find a cluster or a proxy of the user."""
    @functools.wraps(test)
    def run(t, **parameters):
        needs(os.geteuid() == 0, "namespaces need root")
        env = {"PATH": search_path(t), "HOME": t.dir, "TMPDIR": "/run", "GOMAXPROCS": "2",
               "KUBECONFIG": f"{t.dir}/kubeconfig", "PYTHONPATH": os.pathsep.join(sys.path),
               "REPLOG_TEST_SLOW": str(SLOW)}
        write_images(t)
        call = [test.__module__, test.__name__, parameters, os.path.dirname(t.replog), namespaces()]
        before = host_state()
        result = t.run("bash", HERE / "isolate.sh", os.path.realpath(t.dir), sys.executable, "-B",
                       __file__, json.dumps(call), env=env, timeout=900)
        equal(host_state() ^ before, set(), "changes of the host")
        print(result.text)
        check(result.rc == 0, result.out.decode() or result.text)

    return run


def main(module, name, parameters, programs, host_namespaces):
    t = Test(programs, os.getcwd())
    try:
        check_walls(t, host_namespaces)
        getattr(importlib.import_module(module), name).__wrapped__(t, **parameters)
        t.finish()
    except Exception as error:
        print(error)
        raise


if __name__ == "__main__":
    main(*json.loads(sys.argv[1]))
