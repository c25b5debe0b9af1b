#!/usr/bin/env python3
"""Provides servers from Debian's packages. These are only unpacked, because their installation
would start a service that listens on all addresses.

usage: tests/lib/debian_programs.py PROGRAM...      unpacks them in advance
"""

import os
import pathlib
import re
import shutil
import subprocess
import sys

from harness import Skip, needs
from npm import CACHE, cached

PACKAGES = {
    "prometheus": ("prometheus", "promtool"),  # in Debian 12, the first one has both programs
    "promtool": ("prometheus", "promtool"),
    "nginx": ("nginx",),  # has the program of nginx-light, which only adds a module
    "haproxy": ("haproxy",),
    "containerd": ("containerd",),
}


def find(name, root="/"):
    return shutil.which(name, path=f"{root}/usr/bin:{root}/usr/sbin")


def apt_get(*args, directory):
    return subprocess.run(["apt-get", "-o", "Acquire::Retries=3", *args], cwd=directory,
                          capture_output=True, text=True, timeout=100, check=False).stdout


def unpack(name, directory):
    """Unpacks the packages of a program, and the libraries that the machine lacks for them."""
    needs(shutil.which("apt-get"), f"no {name}")
    for package in PACKAGES[name]:
        plan = apt_get("--simulate", "--no-install-recommends", "install", package,
                       directory=directory)
        libraries = re.findall(r"^Inst (lib(?!js-)\S+)", plan, re.MULTILINE)
        apt_get("download", package, *libraries, directory=directory)
    for package in list(directory.glob("*.deb")):
        subprocess.run(["dpkg-deb", "-x", package, directory], timeout=100, check=True)
        package.unlink()
    for wanted in (n for n in PACKAGES if PACKAGES[n] == PACKAGES[name]):
        needs(find(wanted, directory), f"apt-get cannot download {wanted}: run apt-get update")


def unpacked(name):
    """Returns the directory into which the packages of a program were unpacked."""
    release = [pathlib.Path("/etc/os-release")]
    return cached(CACHE, release, lambda directory: unpack(name, directory), PACKAGES[name][0])


def installed(name):
    return shutil.which(name) or find(name)


def program(name):
    """Returns the path of a program. One that needs shared libraries is run by `command`."""
    return installed(name) or find(name, unpacked(name))


def command(name):
    """Returns the arguments that start a program."""
    if path := installed(name):
        return [path]
    libraries = sorted({str(path.parent) for path in unpacked(name).glob("**/lib*.so.*")})
    return ["env", f"LD_LIBRARY_PATH={os.pathsep.join(libraries)}", program(name)]


if __name__ == "__main__":
    try:
        for argument in sys.argv[1:]:
            program(argument)
    except Skip as why:
        sys.exit(str(why))
