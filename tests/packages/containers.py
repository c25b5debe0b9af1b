"""Runs the image of deploy/image.sh with podman, and reads the commands of
docs/operate/containers.md."""

import contextlib
import json
import os
import shutil
import tempfile

from documents import ROOT, commands_of
from harness import check, needs
from networks import Net
from small_disks import small_disk

ARCHIVE = os.path.join(ROOT, "build-packages", "replog-image.tar")

# These options work inside of other containers. --timeout ends those of a test that was killed.
WRAPPER = """#!/bin/sh
if [ "$1" = run ] || [ "$1" = create ]; then
    verb=$1
    shift
    set -- $verb --ulimit nofile=1024:1024 --ulimit nproc=1024:1024 --read-only-tmpfs=false \\
        --log-driver k8s-file --pull never --timeout 600 "$@"
fi
exec {podman} --root {dir}/storage --runroot {run}/run --tmpdir {run}/tmp --events-backend none \\
    --network-backend netavark --network-config-dir {dir}/networks \\
    --storage-driver vfs --runtime runc --cgroup-manager cgroupfs "$@"
"""


def blocks(heading):
    """Returns the code blocks of a section of the document, each as a list of commands."""
    return [block.replace("\\\n", "").splitlines()
            for block in commands_of("docs/operate/containers.md", heading)]


def shell(t, command):
    return t.run("bash", "-ec", command, cwd=t.dir).ok()


def podman(t, *args):
    return t.run("podman", *args).ok().out.decode()


def state(t, name):
    return json.loads(podman(t, "container", "inspect", name))[0]["State"]


def logs(t, name):
    return t.run("podman", "logs", name).text


@contextlib.contextmanager
def machines(t, count):
    """Yields a Net in 10.0.0.0/24. Meanwhile, `podman` has a storage of its own with the image."""
    net = Net(t, count, "10.0.0")
    needs(shutil.which("podman") and shutil.which("runc"), "podman or runc is not installed")
    check(os.path.exists(ARCHIVE), f"{ARCHIVE} is missing: run deploy/image.sh")
    programs = os.path.join(t.dir, "bin")
    small_disk(programs, 1)  # also keeps the mounts of podman private
    # podman limits the length of this path, and may still write there after a container's end.
    with tempfile.TemporaryDirectory(dir="/var/tmp", ignore_cleanup_errors=True) as run:
        with open(os.path.join(programs, "podman"), "w") as f:
            f.write(WRAPPER.format(podman=shutil.which("podman"), dir=t.dir, run=run))
            os.fchmod(f.fileno(), 0o755)
        os.environ["PATH"] = f"{programs}:{os.path.dirname(t.replog)}:{os.environ['PATH']}"
        podman(t, "load", "-i", ARCHIVE)
        try:
            yield net
        finally:
            for name in podman(t, "ps", "--all", "--format", "{{.Names}}").split():
                with open(os.path.join(t.dir, name + ".log"), "w") as f:
                    f.write(logs(t, name))
            podman(t, "rm", "--all", "--force", "--time", "0")
