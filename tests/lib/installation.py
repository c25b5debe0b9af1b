"""Installs a build, and compiles programs against it."""

import os
import shutil

from harness import needs


def installed(t):
    build = os.path.dirname(os.path.dirname(t.replog))
    needs(os.path.exists(os.path.join(build, "lib", "libreplog.a")), "this build makes no library")
    needs(shutil.which("cmake") and shutil.which("pkg-config"), "no cmake or pkg-config")
    prefix = os.path.join(t.dir, "prefix")
    t.run("cmake", "--install", build, "--prefix", prefix).ok()
    pc = next(os.path.join(r, "replog.pc") for r, _, f in os.walk(prefix) if "replog.pc" in f)
    return prefix, os.path.dirname(pc)


def build_program(t, source, package, pc_dir, name):
    path = os.path.join(t.dir, name + ".c")
    with open(path, "w", encoding="utf-8") as f:
        f.write(source)
    env = dict(os.environ, PKG_CONFIG_PATH=pc_dir)
    flags = t.run("pkg-config", "--cflags", "--libs", package, env=env).ok().out.decode().split()
    program = os.path.join(t.dir, name)
    t.run("cc", "-std=c11", "-Wall", "-Wextra", "-Werror", path, "-o", program, *flags).ok()
    return program
