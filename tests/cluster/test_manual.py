"""Checks the manual pages, the generated reference, the completion for bash and the documents."""

import importlib
import os
import re
import shutil
import sys
from pathlib import Path

from documents import ROOT, text_of
from harness import Test, check, equal, needs
from installation import installed

sys.path.append(os.path.join(ROOT, "tests"))
import lint_text  # noqa: E402

MAN_ENV = dict(os.environ, MANWIDTH="80", LC_ALL="C.UTF-8")


def share(t):
    needs(Path(t.replog).parents[1].joinpath("documentation/man").exists(), "no manual is built")
    return Path(installed(t)[0], "share")


def output(t, *argv, **kwargs):
    return t.run(*map(str, argv), **kwargs).ok().out.decode()


def plain(page):
    """Returns the source of a page without fonts and escapes."""
    return re.sub(r"\\(f[BIR]|&)?", "", re.sub(r"\\\(..", " ", page.read_text()))


def missing_words(source, text):
    return set(re.findall(r"\w+", source.lower())) - set(re.findall(r"\w+", text.lower()))


def test_pages_contain_every_command_option_and_function(t):
    man = share(t) / "man"
    commands = re.findall(r'\{"([\w-]+)", cmd_', Path(ROOT, "client/cli/main.c").read_text())
    check(len(commands) >= 20, f"the commands of main.c: {commands}")
    pages = {"man8/replogd.8": [t.replogd], "man1/replog.1": [t.replog]}
    for command in [*commands, "wal bench", "log copy", "topic produce", "topic consume",
                    "topic get", "topic copy"]:
        pages[f"man1/replog-{command.replace(' ', '-')}.1"] = [t.replog, *command.split()]
    if (importer := Path(t.replog).with_name("replog-import")).exists():
        pages["man1/replog-import.1"] = [man.parents[1] / "bin" / importer.name]
    for page, argv in pages.items():
        source, text = output(t, *argv, "--help"), plain(man / page)
        equal(missing_words(source, text), set(), f"words that {page} lacks")
        tags = " ".join(re.findall(r"\.TP 4n\n(.*)", text)).split()
        for option in re.findall(r"(?m)(?:^[* ]{2,6}|\[)(--[\w-]+)", source):
            check(option in tags, f"{page} has a paragraph for {option}")
    example = Path(ROOT, "deploy/replogd.conf.example").read_text()
    for name in re.findall(r"(?m)^(?:; )?(\w+) = ", example):
        check(f".TP 4n\n{name} = " in plain(man / "man5/replogd.conf.5"), f"the setting {name}")
    check(".TP 4n\nadmin\n" in plain(man / "man5/replogd-access.conf.5"), "the roles are a list")
    for header in Path(ROOT, "include/replog").glob("*.h"):
        source, text = header.read_text(), plain(man / f"man3/replog_{header.name}.3")
        for name in re.findall(r"\b(replog_\w+)\(", source):
            page = plain(man / f"man3/{name}.3")
            check('.SH "DESCRIPTION"' in page, f"{name} has a comment of its own")
            text += page
        comments = " ".join(re.findall(r"(?s)/\*.*?\*/", source))
        equal(missing_words(comments, text), set(), f"words that the pages of {header.name} lack")


def test_pages_are_found_and_format_without_warnings(t):
    needs(shutil.which("lexgrog"), "no man-db")
    man = share(t) / "man"
    pages = sorted(man.glob("*/*"))
    names = output(t, "lexgrog", *pages)
    for page in pages:
        check(f'"{page.stem} - ' in names, f"lexgrog reads the name of {page.name}")
        for name, number in re.findall(r"(replog[\w.-]*)\((\d)\)", plain(page)):
            check(man / f"man{number}/{name}.{number}" in pages, f"{page.name} refers to {name}")
    result = t.run("groff", "-man", "-ww", "-Tascii", "-P-cbou", "-rLL=78n", *map(str, pages)).ok()
    check(not result.err, f"warnings: {result.err}")
    equal([line for line in result.out.splitlines() if len(line) > 80], [], "long lines")
    check("Appends a batch" in output(t, "man", "-M", man, "replog_append", env=MAN_ENV), "man")


def test_a_new_command_gets_its_page_and_the_result_is_reproducible(t):
    programs = Path(t.dir, "bin")
    programs.mkdir()
    (programs / "replogd").symlink_to(os.path.abspath(t.replogd))
    (programs / "replog").write_text(r"""#!/bin/sh
if [ "$1" = new ]; then
    printf 'usage: replog new\n\n.so a\\b\n\n  --mode M  on or off\n\nJSON:\n  seq  a field\n'
else
    printf 'usage: replog COMMAND\n\n  new  is new\n  --version  v\n\nexit status: 0 done\n'
fi
""")
    (programs / "replog").chmod(0o755)
    trees = []
    for seed, zone in (("1", "A+12"), ("2", "B-12")):
        out = Path(t.dir, seed)
        output(t, sys.executable, "-B", Path(ROOT, "deploy/manual/generate.py"), out, "--bin",
               programs, "--version=1", "--docdir=/doc",
               env=dict(os.environ, SOURCE_DATE_EPOCH="86400", PYTHONHASHSEED=seed, TZ=zone))
        trees.append({str(path.relative_to(out)): path.read_bytes()
                      for path in out.rglob("*") if path.is_file()})
    check(trees[0] == trees[1], "two runs write the same files")
    for part in (b"1970-01-02", b'.SH "JSON"\n.TP 4n\n\\fBseq', rb"\&.so a\eb"):
        check(part in trees[0]["man/man1/replog-new.1"], f"the page contains {part}")
    check(b"['replog new:--mode']='on off'" in trees[0]["completions/replog"], "its completion")


def reference_in(directory: Path) -> dict[str, str]:
    return {str(path.relative_to(directory)): path.read_text()
            for path in [directory / "commands.md", *directory.glob("commands/*")]}


def test_the_reference_of_commands_is_current(t: Test) -> None:
    directory = Path(t.dir, "reference")
    (directory / "commands").mkdir(parents=True)
    (directory / "commands/removed.md").touch()
    output(t, sys.executable, "-B", Path(ROOT, "deploy/manual/reference.py"), directory,
           "--bin", Path(t.replog).parent)
    new, old = reference_in(directory), reference_in(Path(ROOT, "docs/reference"))
    equal(sorted(name for name in new | old if new.get(name) != old.get(name)), [],
          "stale pages in docs/reference (build, run deploy/manual/reference.py, and commit them)")
    importer = Path(t.replog).with_name("replog-import")
    if not importer.exists():
        del new["commands/replog-import.md"]
    for name, text in new.items():
        argv = {"commands.md": [t.replog], "commands/replogd.md": [t.replogd],
                "commands/replog-import.md": [str(importer)]}.get(name)
        usage = re.findall(r"(?m)^# replog (.*)", text)
        source = output(t, *(argv or [t.replog, *usage[0].split()]), "--help")
        source = source[source.lower().index("usage:") + len("usage:"):]
        equal(missing_words(source, text.replace("\\", "")) - {"options", "commands"}, set(),
              f"words that {name} lacks")


def test_the_tests_and_rules_that_the_guarantees_name_exist(t: Test) -> None:
    sys.path.insert(0, os.path.join(ROOT, "tests/torture"))
    cells = re.findall(r"[^|\n]+(?=\|)", text_of("docs/guarantees.md"))
    tests = [(cell.split()[0] == "torture", *name) for cell in cells
             for name in re.findall(r"`(\w+)\.(\w+)`", cell)]
    rules = re.findall(r"`\[([\w-]+)\]`", " ".join(cells))
    check(len(tests) > 10 and len(rules) > 10, f"the page names {tests} and {rules}")
    for is_torture, module, name in tests:
        check(name in importlib.import_module(module).TESTS if is_torture
              else f"\ndef test_{name}(" in text_of(f"tests/cluster/test_{module}.py"),
              f"docs/guarantees.md names the test {module}.{name}, which does not exist")
    simulator = "".join(path.read_text() for path in Path(ROOT, "tests/sim").rglob("*.c"))
    equal([rule for rule in rules if not re.search(rf'"(\[{rule}\]|{rule}",)', simulator)], [],
          "rules in docs/guarantees.md that the simulator lacks")


# In these lines, <...> is the text that the tab key must insert.
COMPLETIONS = r"""replog app<end >
replog hel<p >mem<ber >
replog -e 127.0.0.1:1,[::1]:2 --json mem<ber >rep<lace >
replog --timeout read tru<ncate >--u<pto >
replog append --ac<k >q<uorum >
replog append --ack=l<eader >
replog append --file da<ta\ file >
replog append --file data\ f<ile >--b<atch >
replog append da<>
replog append -- --a<>
replog member add 4 --l<earner >
replog member remove 4 --le<>
replog member remove 4 --l<ost >
replog --log read tru<ncate >--l<og >
replog log cr<eate >orders --no<-kv >
replog log set orders --no<>
replog --log a ti<mer >l<ist >--li<mit >
replog log co<py >orders --from-l<og >
replog backup v<erify >da<ta\ file >
replog wal salvage old d<isk/>
replog wal bench --sy<nc >b<atch >
replog tls client disk me --role ad<min >
replog status --tls-ca da<ta\ file >
replogd --cluster 1=a:1 --log-l<evel >w<arn >
replogd --insecure --dir=d<isk/>
replogd --id <>""".splitlines()


def test_the_tab_key_completes_in_bash(t):
    scripts = share(t) / "bash-completion/completions"
    home = Path(t.dir, "home")
    (home / "disk").mkdir(parents=True)
    (home / "data file").touch()
    # Ctrl-T prints the line, and Ctrl-U discards it.
    keys = f"cd; . {scripts}/replog; . {scripts}/replogd\n"
    keys += """bind -x '"\\C-t": echo "$READLINE_LINE"'\n"""
    keys += "".join(re.sub("<.*?>", "\t", line) + "\x14\x15\n" for line in COMPLETIONS)
    Path(t.dir, "keys").write_text(keys)
    lines = output(t, "sh", "-c", 'exec bash --norc -i <"$0"', Path(t.dir, "keys"),
                   env={"PATH": os.environ["PATH"], "HOME": str(home), "TERM": "dumb",
                        "INPUTRC": "/dev/null"}).splitlines()
    for line, wanted in zip(lines, COMPLETIONS, strict=True):
        equal(line, re.sub("[<>]", "", wanted), "the completed line")


def test_installed_documents_have_no_broken_links(t):
    doc = (share(t) / "doc/replog").resolve()
    for name in ("README.md", "CHANGELOG.md", "replogd.conf.example", "access.conf.example",
                 "docs/examples/kv.c"):
        check((doc / name).is_file(), f"{name} is installed")
    check(not (doc / "client/cli/main.c").exists(), "source directories are not installed")
    links = [(path, a or b) for path in doc.rglob("*.md") for a, b in
             lint_text.LINK_RE.findall("\n".join(line for _, line in lint_text.prose(path)))]
    check(len(links) > 50, f"only {len(links)} links")
    for path, link in links:
        if not re.match(r"[a-z]+:", link):
            file, _, anchor = link.partition("#")
            target = (path.parent / file).resolve() if file else path
            check(target.exists() and target.is_relative_to(doc), f"{path}: {link} is installed")
            if anchor and target.suffix == ".md":
                check(anchor in lint_text.anchors(target), f"{path}: {link} names a heading")
