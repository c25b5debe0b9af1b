"""Does what a user of the library does: installs it, and compiles and runs the examples of the
documentation."""

import os
import random
import shutil
import signal
import subprocess
import sys
import time

from documents import ROOT, blocks_of
from harness import check, equal, needs, sound, spawn, wait
from installation import build_program, installed


def test_the_first_program_compiles_and_runs(t):
    c = t.cluster(3)
    prefix, pc_dir = installed(t)
    blocks = blocks_of("docs/use/linking.md", "c")
    check(blocks, "the page shows a C program")
    program = build_program(t, blocks[0], "replog", pc_dir, "first")
    result = t.run(program, c.endpoints).ok()
    check(result.out, f"it prints what it read: {result}")
    values = [r["value"] for r in c.cli("--log", "accounts", "read").ok().json]
    sound(values and all(v in result.out.decode() for v in values), f"what is in the log: {result}")
    for name in ("replogd", "replog"):
        check(os.access(os.path.join(prefix, "bin", name), os.X_OK), f"bin/{name} is installed")


def test_the_guides_programs_compile_and_run(t):
    c = t.cluster(3)
    _, pc_dir = installed(t)
    blocks = [block for page in sorted(os.listdir(os.path.join(ROOT, "docs", "use")))
              for block in blocks_of(f"docs/use/{page}", "c")]
    check(len(blocks) >= 3, "the guide shows C programs")
    for i, source in enumerate(blocks):
        package = "replog-wal" if "replog/wal.h" in source else "replog"
        if "int main(" not in source:
            source = f"#include <replog/client.h>\n{source}\nint main(void) {{ (void)run; }}\n"
        program = build_program(t, source, package, pc_dir, f"guide{i}")
        t.run(program, c.endpoints, cwd=t.dir).ok()
    equal([[r["key"] for r in c.read("--log", log)] for log in ("accounts", "billing")],
          [["account:ann", "account:bob"], ["lock", "invoices", "lock"]], "the guide's appends")


def test_the_import_of_the_guide_skips_no_line_that_was_refused(t):
    c = t.cluster(1)
    source, = (b for b in blocks_of("docs/use/appending.md", "c") if "session_name" in b)
    program = build_program(t, source, "replog", installed(t)[1], "import")
    process = spawn([program, c.endpoints], bufsize=0, stdin=subprocess.PIPE)
    process.stdin.write(b"a\n")
    wait(lambda: c.cli("--log", "lines", "get", "done").rc == 0, 20, "the first line")
    c.cli("log", "delete", "lines").ok()
    process.communicate(b"b\n", 60)
    equal(process.returncode, 1, "the exit status without the log")
    for lines in (b"a\nb\n", b"a\nb\nc\n"):
        t.run(program, c.endpoints, stdin=lines).ok()
    equal([r["value"] for r in c.read("--log", "lines") if not r["key"]], ["a\n", "b\n", "c\n"],
          "the lines")


def test_the_log_alone_links_without_the_network(t):
    _, pc_dir = installed(t)
    source = """
#include <replog/wal.h>
#include <stdio.h>
int main(int argc, char **argv) {
    replog_wal *wal;
    replog_error err;
    uint64_t seq;
    replog_write w = {REPLOG_OP_PUT, "k", 1, "v", 1};
    if (argc != 2 || replog_wal_open(argv[1], NULL, &wal, &err) != REPLOG_OK ||
        replog_wal_append(wal, &w, &seq, &err) != REPLOG_OK ||
        replog_wal_close(wal, &err) != REPLOG_OK) {
        fprintf(stderr, "%s\\n", err.text);
        return 1;
    }
    printf("%llu\\n", (unsigned long long)seq);
    return 0;
}
"""
    program = build_program(t, source, "replog-wal", pc_dir, "alone")
    libraries = t.run("ldd", program).ok().out
    check(b"nng" not in libraries and b"nghttp2" not in libraries, f"lean: {libraries}")
    for expected in (b"1\n", b"2\n"):
        equal(t.run(program, os.path.join(t.dir, "wal")).ok().out, expected, "its seq")
    t.run(t.replog, "--json", "wal", "verify", os.path.join(t.dir, "wal")).ok()


def test_the_guides_python_program_runs(t):
    try:
        import grpc  # noqa: F401
    except ImportError:
        needs(False, "no python3-grpcio")
    needs(shutil.which("protoc"), "no protoc")
    c = t.cluster(3)
    blocks = blocks_of("docs/use/grpc.md", "python")
    check(blocks, "the guide shows a Python program")
    t.run("protoc", "-I", os.path.join(ROOT, "proto"), f"--python_out={t.dir}", "replog.proto").ok()
    source = blocks[0].replace('"127.0.0.1:7401", "127.0.0.1:7402", "127.0.0.1:7403"',
                               ", ".join(f'"{address}"' for address in c.endpoints.split(",")))
    check(source != blocks[0], "the program names the nodes")
    path = os.path.join(t.dir, "guide.py")
    with open(path, "w", encoding="utf-8") as f:
        f.write(source)
    result = t.run(sys.executable, path, cwd=t.dir).ok()
    equal(result.out.decode().split("'")[1::2], ["ann", "90", "bob", "110"], "what it prints")


def answers_until_killed(program, directory, lines, count, seconds):
    """Feeds the lines, and kills the program so long after that many answers. Returns all that it
    has given."""
    process = spawn([program, directory], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    process.stdin.write("".join(line + "\n" for line in lines).encode())
    process.stdin.flush()
    out = b"".join(process.stdout.readline() for _ in range(count))
    time.sleep(seconds)
    process.kill()
    out += process.stdout.read()
    equal(process.wait(), -signal.SIGKILL, "how it ended")
    return out.decode().split("\n")[:-1]


def random_command(draw, keys, value):
    """A command of the example store, and what it changes; "": no value."""
    if draw.random() < 0.2:
        key = draw.choice(keys)
        return f"del {key}", {key: ""}
    changed = {key: value for key in draw.sample(keys, 3)}
    return "set " + " ".join(f"{key} {value}" for key in changed), changed


def test_the_example_store_loses_nothing_and_shows_no_half_batch_after_kills(t):
    _, pc_dir = installed(t)
    with open(os.path.join(ROOT, "docs", "examples", "kv.c"), encoding="utf-8") as f:
        source = f.read()
    often = source.replace("SNAPSHOT_RECORDS = 1000", "SNAPSHOT_RECORDS = 50")  # many are cut short
    check(often != source, "the example names SNAPSHOT_RECORDS")
    program = build_program(t, often, "replog-wal", pc_dir, "kv")
    directory = os.path.join(t.dir, "data")
    os.mkdir(directory)
    seed = random.randrange(1 << 32)
    draw, keys = random.Random(seed), [f"k{i}" for i in range(8)]
    gets = [f"get {key}" for key in keys]
    possible = [dict.fromkeys(keys, "")]
    for kill in range(40):
        commands = [random_command(draw, keys, f"{kill}.{i}") for i in range(500)]
        count = draw.choice([0, len(keys) + draw.randrange(100)])  # 0: while it starts
        answers = answers_until_killed(program, directory, gets + [line for line, _ in commands],
                                       count, draw.uniform(0, 0.02))
        if len(answers) < len(keys):
            continue  # it had not come to the first change
        state, done = dict(zip(keys, answers)), answers[len(keys):]
        check(state in possible, f"seed {seed}, after kill {kill}: {state}, not one of {possible}")
        equal(set(done) - {"ok"}, set(), "answers to changes")
        for _, changed in commands[:len(done)]:
            state.update(changed)
        possible = [state] + [{**state, **changed} for _, changed in commands[len(done):][:1]]
    last = t.run(program, directory, stdin="".join(line + "\n" for line in gets).encode()).ok()
    sound(dict(zip(keys, last.out.decode().split("\n"))) in possible, f"seed {seed}: {last}")
