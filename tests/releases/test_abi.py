"""Compares the interface of the C library with that of the releases. CONTRIBUTING.md has the
rules."""

import os
import pathlib
import re
import shutil

import pytest

from builds import build, shared_library
from documents import ROOT
from harness import check, equal, needs
from versions import Version, current, for_releases, lines_of

ABI_CHANGE = 4  # a bit in the exit status of abidiff; lower bits are errors


def declarations(t, version):
    """Returns the constants, functions and types of the headers by their names. gcc lists them in
    the syntax of Go."""
    path = pathlib.Path(t.dir, f"{version.name}.go")
    includes = "".join(f"#include <replog/{header.name}>\n"
                       for header in sorted(version.source.glob("include/replog/*.h")))
    t.run("gcc", "-S", "-o", os.devnull, f"-fdump-go-spec={path}", "-I", version.source / "include",
          "-xc", "-", stdin=includes.encode()).ok()
    text = re.sub(r"Godump_\d+_\w+ \[\d+\]\w+; ", "", path.read_text())  # padding
    return dict(re.findall(r"(?im)^(?:// )?(?:const|func|type) _(replog_\w+) (.*)", text))


def manual_of(version):
    paths = [version.source / "README.md", *version.source.glob("docs/**/*.md"),
             *version.source.glob("docs/examples/*.c")]
    return "".join(path.read_text() for path in paths)


@for_releases(min_level=16)
def the_headers_only_extend_the_declarations_of(t, old):
    before, after = declarations(t, old), declarations(t, current(t))
    check(len(before) > 300, f"declarations: {before}")
    removed = set(before) - set(after)
    equal(removed & set(re.findall(r"\w+", manual_of(old))), set(), "removed names of the manual")
    for name in set(before) - removed:
        if not removed & set(re.findall(r"_(replog_\w+)", before[name])):
            # Fields at the end do not disturb an initialiser without names.
            check(after[name] == before[name] or before[name].endswith("}")
                  and after[name].startswith(before[name][:-1]),
                  f"{name}: {before[name]} became {after[name]}")


@for_releases(min_level=16)
def the_changelog_has_the_removed_names_of(t, old):
    known = set(re.findall(r"\w+", pathlib.Path(ROOT, "CHANGELOG.md").read_text()))
    equal(set(declarations(t, old)) - set(declarations(t, current(t))) - known, set(),
          "removed names without a replacement")


def soname_number(t, directory):
    dynamic = t.run("readelf", "-d", directory / "libreplog.so").ok().out.decode()
    return int(re.search(r"soname: \[libreplog\.so\.(\d+)]", dynamic)[1])


def differences(t, old_directory, directory):
    """Returns a report of all that the library in a directory breaks; empty if it only adds."""
    needs(shutil.which("abidiff"), "no abidiff (abigail-tools)")
    libraries = [old_directory / "libreplog.so", directory / "libreplog.so"]
    for library in libraries:  # without it, abidiff silently compares only the names
        check(b".debug_info" in t.run("readelf", "-S", library).ok().out, f"types in {library}")

    # --headers-dir compares only the names of files, and internal headers have the same ones.
    headers = "".join(path.read_text() for path in pathlib.Path(ROOT).glob("include/replog/*.h"))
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


@for_releases(min_level=16)
def the_library_has_a_higher_soname_or_the_abi_of(t, old):
    directory = shared_library(t)
    if soname_number(t, directory) <= soname_number(t, old.lib):
        report = differences(t, old.lib, directory)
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

    def differences_to(self, directory):
        build(self.t, self.source, self.source / "build", "replog_shared",
              options=["-DREPLOG_PROGRAMS=OFF"])
        return differences(self.t, directory, self.lib)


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
    old, new = shared_library(t), Copy(t)
    for header, before, after, _ in BREAKING:
        new.replace(f"include/replog/{header}", before, after)
    new.replace("cmake/replog.map", "replog_flush;", "replog_late;")
    new.append("client/lib/client.c", "void replog_late(void) {}\n")
    report = new.differences_to(old)
    wanted = [edit[-1] for edit in BREAKING] + ["1 Removed", "replog_late"]
    equal([text for text in wanted if text not in report], [], f"unnoticed changes in {report}")
