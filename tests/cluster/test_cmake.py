"""Uses replog from other CMake projects, as docs/use/linking.md describes."""

import json
import os
import pathlib
import re
import shutil
import sys

from documents import ROOT, blocks_of
from harness import check, equal, needs

PAGE = "docs/use/linking.md"
# A user's own function may have the name of an internal one.
PLUGIN = """#include <replog/wal.h>
int error_set(void) { return 0; }
int append(const char *dir) {
    replog_wal *wal;
    replog_write write = {REPLOG_OP_PUT, "k", 1, "v", 1};
    uint64_t seq;
    if (replog_wal_open(dir, NULL, &wal, NULL)) return -1;
    if (replog_wal_append(wal, &write, &seq, NULL) || replog_wal_close(wal, NULL)) return -2;
    return (int)seq;
}
"""
LOAD = "import ctypes, sys; print(ctypes.CDLL(sys.argv[1]).append(sys.argv[2].encode()))"
WITHOUT_CLIENT = [f"-DCMAKE_DISABLE_FIND_PACKAGE_{name}=ON"
                  for name in ("PkgConfig", "nng", "OpenSSL", "ZLIB")]


class Project:
    """A project with the sources plugin.c and first.c, the program of the page."""

    def __init__(self, t, name, text):
        self.t, self.source = t, pathlib.Path(t.dir, name)
        self.out = self.source / "out"
        self.source.mkdir()
        (self.source / "plugin.c").write_text(PLUGIN)
        (self.source / "first.c").write_text(blocks_of(PAGE, "c")[0])
        (self.source / "CMakeLists.txt").write_text(
            f"cmake_minimum_required(VERSION 3.25)\nproject({name} C)\n{text}\n")

    def configure(self, *options):
        return self.t.run("cmake", "-G", "Ninja", "-S", self.source, "-B", self.out, *options,
                          timeout=60)

    def build(self):
        self.t.run("cmake", "--build", self.out, "-j", "2", timeout=150).ok()

    def installed(self):
        """Installs into prefix/, and returns the names of the files there."""
        prefix = self.source / "prefix"
        self.t.run("cmake", "--install", self.out, "--prefix", prefix).ok()
        return {path.name for path in prefix.rglob("*") if path.is_file()}

    def check_plugin(self):
        plugin = self.out / "libplugin.so"
        equal(self.t.run(sys.executable, "-c", LOAD, plugin, self.source / "log").ok().out, b"1\n",
              "the seq of an append in the plugin")
        return self.t.run("ldd", plugin).ok().out.decode()

    def check_first(self):
        result = self.t.run(self.out / "first", self.t.cluster(1).endpoints).ok()
        check(b"account:bob = 110" in result.out, result)


def plugin(library):
    return f"add_library(plugin MODULE plugin.c)\ntarget_link_libraries(plugin {library})\n"


def refusal(result):
    """Returns the error of CMake without its line breaks."""
    return " ".join(result.fails().text.split())


def repository(t):
    """Returns the URL of a git repository with the files of this tree that the libraries need."""
    needs(shutil.which("git"), "no git")
    directory = pathlib.Path(t.dir, "replog")
    for part in ("cmake", "include", "proto", "src", "client/lib"):
        shutil.copytree(pathlib.Path(ROOT, part), directory / part)
    shutil.copy(pathlib.Path(ROOT, "CMakeLists.txt"), directory)
    env = {**os.environ, "GIT_CONFIG_GLOBAL": os.devnull}
    for command in ("init -b main", "add .",
                    "-c user.name=t -c user.email=t@t.invalid commit -m t"):
        t.run("git", "-C", directory, *command.split(), env=env).ok()
    return directory.as_uri()


def test_a_subdirectory_gives_the_log_and_leaves_its_parent_alone(t):
    app = Project(t, "app", f"""enable_testing()
        set(CMAKE_INTERPROCEDURAL_OPTIMIZATION ON)
        set(CMAKE_UNITY_BUILD ON)
        add_subdirectory("{ROOT}" replog)
        {plugin("replog::wal")}
        add_executable(kv "{ROOT}/docs/examples/kv.c")
        target_link_libraries(kv replog::wal)
        add_library(own STATIC plugin.c)
        target_link_libraries(own replog::wal)
        install(TARGETS own EXPORT own)
        install(EXPORT own DESTINATION lib)
        add_custom_target(documentation)
        add_custom_target(replog)""")
    app.configure().ok()
    check(not (app.out / "compile_commands.json").exists(), "no file that it has not asked for")
    app.configure("-DCMAKE_EXPORT_COMPILE_COMMANDS=ON").ok()
    app.build()
    app.check_plugin()
    check((app.out / "kv").exists(), "the parent's program is in its usual place")
    check(not list(app.out.glob("replog/client/**/*.o")), "the unused client is not built")

    cache = (app.out / "CMakeCache.txt").read_text()
    check("\nCMAKE_BUILD_TYPE:STRING=\n" in cache, "the build type stays empty")
    equal(re.findall(r"(?m)^CMAKE_INSTALL_\w+DIR", cache), [], "new directories for installation")
    for entry in json.loads((app.out / "compile_commands.json").read_text()):
        is_own = "/replog_" not in entry["command"].split(" -o ")[1]
        unwanted = r"-W|-std|-D_GNU|-fno-s|-I\S*/src\b" if is_own else "-Werror|-O3"
        command = entry["command"].replace(str(ROOT), "").replace(str(t.dir), "")
        equal(re.findall(f" ({unwanted})", command), [], f"options for {entry['file']}")
    check(b"Total Tests: 0" in t.run("ctest", "--test-dir", app.out, "-N").ok().out, "no tests")
    equal(app.installed(), {"libown.a", "own.cmake", "own-noconfig.cmake"}, "installed files")


def test_fetch_content_gives_the_client_without_the_libraries_of_the_server(t):
    text = blocks_of(PAGE, "cmake")[0].replace("URL_OF_REPLOG", repository(t))
    app = Project(t, "app", text + plugin("replog::replog"))
    app.configure().ok()
    equal(re.findall("(?i)rocksdb|microhttpd|jansson|curl|expat|cmocka|python3",
                     (app.out / "CMakeCache.txt").read_text()), [], "libraries that it looked for")
    app.build()
    app.check_first()
    app.check_plugin()


def test_the_log_is_built_installed_and_found_with_xxhash_alone(t):
    parent = Project(t, "parent", f'add_subdirectory("{ROOT}" replog)')
    result = parent.configure(*WITHOUT_CLIENT, "-DREPLOG_INSTALL=ON").ok()
    check(re.search(b"only replog::wal .* nng", result.out), f"it names the libraries: {result}")
    parent.build()
    equal({name for name in parent.installed() if not name.endswith((".h", ".cmake"))},
          {"libreplog-wal.a", "replog-wal.pc"}, "installed files")

    options = [f"-DCMAKE_PREFIX_PATH={parent.source}/prefix", *WITHOUT_CLIENT]
    app = Project(t, "app", "find_package(replog REQUIRED ${parts})\n" + plugin("replog::wal"))
    check("built without the client" in refusal(app.configure(*options, "-Dparts=replog")),
          "the reason why a component is missing")
    for parts in ("", "wal"):
        app.configure(*options, f"-Dparts={parts}").ok()
    app.build()
    equal(re.findall("nng|nghttp2|protobuf|ssl|rocksdb", app.check_plugin()), [], "libraries")


def test_a_requested_part_lists_all_that_it_lacks(t):
    app = Project(t, "app", f'add_subdirectory("{ROOT}" replog)')
    text = refusal(app.configure(*WITHOUT_CLIENT, "-DREPLOG_CLIENT=ON"))
    check("nng, libnghttp2, libprotobuf-c, OpenSSL 3." in text, text)
    text = refusal(app.configure("-DREPLOG_CLIENT=AUTO", "-DREPLOG_PROGRAMS=ON"))
    check("OpenSSL 3, libmicrohttpd, jansson, yajl, libcurl>=7.88, expat, liblz4, libzstd, "
          "libisal, re2, zlib." in text, text)


def test_find_package_gives_the_libraries_of_the_default_build(t):
    build, prefix = pathlib.Path(t.replog).parents[1], pathlib.Path(t.dir, "prefix")
    needs((build / "lib/libreplog.a").exists(), "this build makes no library")
    t.run("cmake", "--install", build, "--prefix", prefix).ok()
    options = [f"-DCMAKE_PREFIX_PATH={prefix.rename(prefix.with_name('moved'))}"]

    app = Project(t, "app", f"""find_package(replog 0.3 REQUIRED)
        find_package(replog REQUIRED COMPONENTS wal replog static)
        add_executable(first first.c)
        target_link_libraries(first replog::replog)
        {plugin("replog::static")}""")
    check("client needs pkg-config, nng" in refusal(app.configure(*options, *WITHOUT_CLIENT)),
          "the reason why a component is missing")
    shutil.rmtree(app.out)
    app.configure(*options).ok()
    app.build()
    app.check_first()
    app.check_plugin()

    alone = Project(t, "alone", "find_package(replog REQUIRED)\n" + plugin("replog::wal"))
    alone.configure(*options, *WITHOUT_CLIENT).ok()
    alone.build()
    alone.check_plugin()
