"""Compares the binary interface of libreplog.so.0 with that of the releases. CONTRIBUTING.md has
the rules."""

import pathlib
import re
import shutil

import pytest

from builds import build, shared_library
from documents import ROOT
from harness import check, equal, needs
from versions import PROGRAMS, Version, for_releases, lines_of, release

ABI_CHANGE = 4  # a bit in the exit status of abidiff; lower bits are errors


def differences(t, old, directory):
    """Returns a report of all that the library in a directory breaks; empty if it only adds."""
    needs(shutil.which("abidiff"), "no abidiff (abigail-tools)")
    libraries = [old.lib / "libreplog.so.0", directory / "libreplog.so.0"]
    for library in libraries:  # without it, abidiff silently compares only the names
        check(b".debug_info" in t.run("readelf", "-S", library).ok().out, f"types in {library}")

    # --headers-dir compares only the names of files, and internal headers have the same ones.
    headers = "".join(path.read_text() for path in old.source.glob("include/replog/*.h"))
    handles = "|".join(re.findall(r"typedef struct (\w+) \1;", headers))
    opaque = pathlib.Path(t.dir, "opaque.ini")
    opaque.write_text(f"[suppress_type]\ntype_kind = struct\nname_regexp = ^({handles})$\n")
    result = t.run("abidiff", "--no-default-suppression", "--suppressions", opaque,
                   "--no-added-syms", *libraries, timeout=120)
    check(result.rc == 0 or result.rc & 7 == ABI_CHANGE, result)

    before, after = (set(lines_of(t.run("nm", "-Dj", "--defined-only", library)))
                     for library in libraries)
    late = [f"{symbol} was added to a released version\n" for symbol in sorted(after - before)
            if symbol.split("@")[-1] in before]
    return "".join(late) + (result.out.decode() if result.rc else "")


@for_releases(min_level=2)
def the_library_has_the_abi_of(t, old):
    report = differences(t, old, shared_library(t))
    check(not report, report)


class Copy(Version):
    """A copy of the source of the shared library, for changes."""

    def __init__(self, t):
        source = pathlib.Path(t.dir, "copy")
        super().__init__(t, "copy", source, source / "build")
        for part in ("cmake", "include", "proto", "src", "client/lib"):
            shutil.copytree(pathlib.Path(ROOT, part), source / part)
        shutil.copy(pathlib.Path(ROOT, "CMakeLists.txt"), source)

    def replace(self, file, old, new):
        text = (self.source / file).read_text()
        equal(text.count(old), 1, f"occurrences of {old!r} in {file}")
        (self.source / file).write_text(text.replace(old, new))

    def append(self, file, text):
        with open(self.source / file, "a", encoding="utf-8") as f:
            f.write(text)

    def differences_to(self, old):
        build(self.t, self.source, self.source / "build", "replog_shared",
              options=["-DREPLOG_PROGRAMS=OFF"])
        return differences(self.t, old, self.lib)


# Edits of the headers, and a part of the report for each.
BREAKING = [
    ("connection.h", "} replog_client_options;", "const char *at_end; } replog_client_options;",
     "at_end"),
    ("wal.h", "} replog_wal_options;", "bool in_padding; } replog_wal_options;", "in_padding"),
    ("admin.h", "} replog_member_figures;", "uint64_t nested; } replog_member_figures;", "nested"),
    ("wal.h", "} replog_record;", "int for_callback; } replog_record;", "for_callback"),
    ("admin.h", "uint64_t requested, first_seq;", "uint64_t first_seq, requested;",
     "requested' offset changed"),
    ("admin.h", "REPLOG_MEMBER_RELEASE = 5", "REPLOG_MEMBER_RELEASE = 99",
     "REPLOG_MEMBER_RELEASE"),
]


@pytest.mark.long
def test_changed_structs_and_symbols_are_noticed(t):
    old, new = release(t, "0_3"), Copy(t)
    for header, before, after, _ in BREAKING:
        new.replace(f"include/replog/{header}", before, after)
    new.replace("cmake/replog.map", "replog_flush;", "replog_late;")
    new.append("client/lib/client.c", "void replog_late(void) {}\n")
    report = new.differences_to(old)
    wanted = [edit[-1] for edit in BREAKING] + ["1 Removed", "replog_late"]
    equal([text for text in wanted if text not in report], [], f"unnoticed changes in {report}")


DECLARATION = """
typedef struct replog_client_options_v99 {
    replog_client_options base;
    const char *instead; /* replaces the endpoints */
} replog_client_options_v99;
replog_status replog_client_open_v99(const char *endpoints,
    const replog_client_options_v99 *options, replog_client **client, replog_error *err);
"""
DEFINITION = """
replog_status replog_client_open_v99(const char *endpoints,
    const replog_client_options_v99 *options, replog_client **client, replog_error *err) {
    if (options && options->instead) endpoints = options->instead;
    return replog_client_open(endpoints, options ? &options->base : NULL, client, err);
}
"""
USER = """#include <replog/client.h>
int main(int argc, char **argv) {
    replog_client_options_v99 options = {.base.timeout_ms = 30000, .instead = argv[argc - 1]};
    replog_client *client;
    uint64_t seq;
    return replog_client_open_v99("", &options, &client, NULL) ||
           replog_committed(client, 0, &seq, NULL);
}
"""


@pytest.mark.long
def test_a_new_option_that_follows_the_rules_breaks_nothing(t):
    old, new = release(t, "0_3"), Copy(t)
    new.replace("include/replog/connection.h", "void replog_client_close(",
                DECLARATION + "void replog_client_close(")
    new.append("client/lib/client.c", DEFINITION)
    new.append("cmake/replog.map", "REPLOG_99 { replog_client_open_v99; } REPLOG_0.3;\n")
    equal(new.differences_to(old), "", "differences")

    def run(program, version, c):
        return t.run("env", f"LD_LIBRARY_PATH={version.lib}", program, c.endpoints)

    c = t.cluster(3)
    binary, recompiled = (v.compile(PROGRAMS / "client.c", link=["-L", v.lib, "-lreplog"])
                          for v in (old, new))
    wanted = lines_of(run(binary, old, c))
    for program in (binary, recompiled):
        equal(lines_of(run(program, new, c)), wanted, f"the output of {program}")

    source = pathlib.Path(t.dir, "user.c")
    source.write_text(USER)
    user = new.compile(source, link=["-L", new.lib, "-lreplog"])
    run(user, new, c).ok()
    refused = run(user, old, c)
    check(refused.rc != 0 and b"REPLOG_99" in refused.err, f"no option is ignored: {refused}")
