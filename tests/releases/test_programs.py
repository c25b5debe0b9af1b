"""Tests that programs for a release work with this server, and with these libraries."""

import os
import pathlib
import re
import shutil
import subprocess
import sys

import node_client
from builds import shared_library
from harness import check, equal, needs, sound, spawn
from npm import CACHE, CLIENTS, cached, node_modules
from stock_grpc import grpc
from versions import PROGRAMS, current, for_releases, lines_of, missing


def c_sources(t, old):
    example = pathlib.Path(t.dir, "readme.c")
    is_in_readme = "```c\n" in (old.source / "README.md").read_text()  # up to 0.5
    example.write_text(old.examples("README.md" if is_in_readme else "docs/use/linking.md", "c")[0])
    levels = {"client.c": 1, "named.c": 4, "worker.c": 6, "extras.c": 9, "runner.c": 15}
    return example, *(PROGRAMS / name for name, level in levels.items() if old.level >= level)


def output(t, c, *argv):
    """Returns the lines of a client, without the seqs at their beginning."""
    lines = [re.sub(r"^\d+ (?=account)", "", line) for line in lines_of(t.run(*argv, c.endpoints))]
    check(lines, f"{argv} prints something")
    return lines


@for_releases()
def c_programs_of(t, old):
    before, after = old.cluster(3), t.cluster(3)
    for source in c_sources(t, old):
        binary = old.compile(source)
        wanted = output(t, before, binary)
        equal(output(t, after, binary), wanted, f"{source.name}, as it was compiled")
        equal(output(t, after, current(t).compile(source)), wanted, f"{source.name}, recompiled")
    for source in old.source.glob("docs/examples/*.c"):
        current(t).compile(source)


@for_releases(min_level=2)
def the_shared_library_replaces_that_of(t, old):
    directories = (old.lib, shared_library(t))
    before, after = (set(lines_of(t.run("nm", "-Dj", "--defined-only", directory / "libreplog.so")))
                     for directory in directories)
    equal(before - after, set(), "lost symbols")
    c = t.cluster(3)
    for source in c_sources(t, old):
        binary = old.compile(source, link=["-L", old.lib, "-lreplog"])
        runs = [("env", f"LD_LIBRARY_PATH={directory}") for directory in directories]
        check(f"{directories[1]}/libreplog.so.0" in t.run(*runs[1], "ldd", binary).out.decode(),
              "the program loads the new library")
        wanted, got = (output(t, c, *run, binary) for run in runs)
        equal(got, wanted, source.name)


def declarations(t, version):
    """Returns the constants, functions and types of the headers. gcc lists them in the syntax of
    Go, with sizes and padding."""
    path = pathlib.Path(t.dir, f"{version.name}.go")
    includes = "".join(f"#include <replog/{header.name}>\n"
                       for header in sorted(version.source.glob("include/replog/*.h")))
    t.run("gcc", "-S", "-o", os.devnull, f"-fdump-go-spec={path}", "-I", version.source / "include",
          "-xc", "-", stdin=includes.encode()).ok()
    return set(re.findall(r"(?im)^(?:// )?((?:const|func|type) _(?:sizeof_)?replog_.*)",
                          path.read_text()))


@for_releases()
def the_headers_have_the_declarations_of(t, old):
    wanted = declarations(t, old)
    if old.is_0_1:  # its programs are linked statically, so structs may grow
        wanted = {line for line in wanted if not re.match("type|const _sizeof", line)}
    check(len(wanted) > 50, f"declarations: {wanted}")
    equal(wanted - declarations(t, current(t)), set(), "changed declarations")


def protocol(t, version):
    from google.protobuf.descriptor_pb2 import FileDescriptorSet
    from google.protobuf.json_format import MessageToDict

    def by_name(value):
        if isinstance(value, list):
            return {item["name"]: by_name(item) for item in value if "name" in item}
        return {k: by_name(v) for k, v in value.items()} if isinstance(value, dict) else value

    path = pathlib.Path(t.dir, f"{version.name}.descriptors")
    t.run("protoc", "-I", version.source / "proto", "-o", path, "replog.proto").ok()
    file = FileDescriptorSet.FromString(path.read_bytes()).file[0]
    for message in file.message_type:  # 0.3 has reserved field 15 for the log
        if any((field.name, field.number) == ("log", 15) for field in message.field):
            message.reserved_range.add(start=15, end=16)
    return by_name(MessageToDict(file))


@for_releases()
def grpc_programs_of(t, old):
    needs(grpc, "no python3-grpcio")
    equal(missing(protocol(t, old), protocol(t, current(t))), [], "changes of replog.proto")
    t.run("protoc", "-I", old.source / "proto", f"--python_out={t.dir}", "replog.proto").ok()
    c = t.cluster(1)
    guide = "/".join(("docs", "guide.md"))  # only in that release, so the lint must not see it
    document = {"0_1": "README.md", "0_3": guide}.get(old.name, "docs/use/grpc.md")
    for program in old.examples(document, "python"):
        program = re.sub(r"127\.0\.0\.1:740\d", c.endpoints, program)
        got = t.run(sys.executable, "-Bc", program, cwd=t.dir).ok()
        sound(b"bob" in got.out, got)


@for_releases(min_level=2)
def python_programs_of(t, old):
    needs(grpc, "no python3-grpcio")
    programs = old.examples("client/python/README.md", "python")
    for page in ("records", "throughput", "timers") * (old.level >= 9):
        programs += old.examples(f"docs/use/{page}.md", "python")
    for module in (old, current(t)):
        c = current(t).cluster(1)
        for program in programs:
            equal(module.python(program, c.endpoints), re.findall("# prints: (.*)", program),
                  f"the output with the module of {module.name}")


def old_node_modules(t, old):
    """Returns a directory node_modules with the package of a release."""
    packages = node_modules()

    def fill(project):
        shutil.copytree(old.source / "proto", project / "proto")
        package = shutil.copytree(old.source / "client/node", project / "node_modules/replog")
        (package / "node_modules").symlink_to(packages)
        t.run("npm", "run", "prepack" if old.name == "0_3" else "prepare", cwd=package,
              timeout=90).ok()

    sources = [CLIENTS / "package.json", CLIENTS / "package-lock.json"]
    return cached(CACHE, sources, fill, f"node-{old.name}") / "node_modules"


def check_service(c, path, env):
    """Runs the program of the README that follows the log until SIGTERM."""
    service = spawn(["node", path], stdout=subprocess.PIPE, env=env)
    c.append("invoice/last", "v")
    sound(b"invoice/last\n" in service.stdout, "the service prints a new record")
    service.terminate()
    equal(service.wait(60), 0, "exit status of the service")
    equal(c.read("--consumer", "billing"), [], "the records after its stored position")


def check_runner(path, env, wanted):
    """Runs the program of the README that works on jobs until SIGTERM."""
    runner = spawn(["node", path], stdout=subprocess.PIPE, env=env, text=True)
    equal([runner.stdout.readline().rstrip() for _ in wanted], wanted, "the output of the runner")
    runner.terminate()
    equal((runner.wait(60), runner.stdout.read()), (0, ""), "its exit status and further output")


@for_releases(min_level=2)
def node_programs_of(t, old):
    for name, modules in (("old", old_node_modules(t, old)), ("new", node_client.installed(t))):
        project = pathlib.Path(t.dir, name)
        project.mkdir()
        (project / "node_modules").symlink_to(modules)
        c = current(t).cluster(1)
        env = {**os.environ, "REPLOG_ENDPOINTS": c.endpoints}
        for program in old.examples("client/node/README.md", "js"):
            (project / "main.mjs").write_text(program)
            wanted = re.findall("// prints: (.*)", program)
            if "follow: true" in program and "SIGTERM" in program:
                check_service(c, project / "main.mjs", env)
            elif ".run(" in program:
                check_runner(project / "main.mjs", env, wanted)
            else:
                equal(lines_of(t.run("node", project / "main.mjs", env=env)), wanted,
                      f"the output with the {name} package")
