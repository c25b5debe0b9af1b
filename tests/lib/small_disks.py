"""Gives members small file systems, and fills them."""

import contextlib
import ctypes
import os
import shutil

from harness import needs

MIB = 1 << 20
SMALL = ["--segment-bytes", "4M", "--store-write-buffer-bytes", "4M", "--pending-bytes", "4M"]


def small_disk(path, size_mib):
    """Mounts a tmpfs for this process and its children. The kernel removes it when they have
    ended."""
    needs(os.geteuid() == 0, "mounting a small file system needs root")
    libc = ctypes.CDLL(None, use_errno=True)
    clone_newns, ms_rec_private = 0x00020000, 0x4000 | (1 << 18)
    needs(libc.unshare(clone_newns) == 0, "no mount namespaces here")
    needs(libc.mount(b"none", b"/", None, ms_rec_private, None) == 0, "no private mounts here")
    os.makedirs(path, exist_ok=True)
    options = f"size={size_mib}m".encode()
    needs(libc.mount(b"tmpfs", path.encode(), b"tmpfs", 0, options) == 0, "tmpfs cannot be mounted")


def healthy_disk(t):
    """Puts new nodes on a tmpfs if the disk of this machine is nearly full. With less than 5 % of
    it free, their health would be disk_low."""
    disk = shutil.disk_usage(t.dir)
    if disk.free < disk.total // 20 + 2048 * MIB:  # other tests write, too
        t.data_dir = os.path.join(t.dir, "tmpfs")
        small_disk(t.data_dir, 4096)


def free_mib(path):
    s = os.statvfs(path)
    return s.f_bavail * s.f_frsize // MIB


def fill(path, leave_mib):
    ballast = os.path.join(path, "ballast")
    with open(ballast, "wb", buffering=0) as f, contextlib.suppress(OSError):
        while free_mib(path) > leave_mib:  # the node also allocates space meanwhile
            f.write(b"\0" * MIB)
    return ballast


def small_cluster(t, disks, size_mib=240, first=0):
    """Starts a cluster of three whose members `disks` have small file systems of their own."""
    c = t.cluster(3, start=False, http=True, extra=SMALL)
    for i in disks:
        small_disk(os.path.join(t.dir, f"disk{i}"), size_mib)
        c[i].dir = os.path.join(t.dir, f"disk{i}", "data")
    c.start()
    c.ready()
    lines = [f"k{i % 50}\t{'v' * 20000}" for i in range(first)]
    if lines:
        c.append_lines(lines, batch=20, timeout=100)
        c.wait_equal(40)
    return c
