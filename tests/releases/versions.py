"""The released versions and this one: their programs, libraries and clusters."""

import copy
import os
import pathlib
import re
import sys

import pytest

from builds import built_commit
from documents import ROOT
from harness import check, equal, wait
from kafka_clusters import add_port

# The commit of each release, and its highest feature level. Level 2 came with backups, consumers,
# named sessions, the shared library and the modules for Python and Node; level 4 with named logs;
# levels 5 to 7 with runs, shared consumers and the archive; levels 8 to 10 with the policies of
# jobs, headers, timers and topics; levels 11 to 15 with packed blocks, groups of KIP-848 and
# transactions; level 16 with users, ACLs and large records.
RELEASES = {name: (commit, int(level)) for name, commit, level in map(str.split, re.findall(
    r"(?m)^\w.*", pathlib.Path(__file__).with_name("releases.txt").read_text()))}
NEWEST = list(RELEASES)[-1]
FLOOR = 16  # the level of the oldest release whose members and clients work with this version
PROGRAMS = pathlib.Path(__file__).resolve().parent / "programs"
LIBRARIES = {"replog": "-lnng -lnghttp2 -lprotobuf-c -lssl -lcrypto -lxxhash -lpthread",
             "replog-wal": "-lxxhash -lpthread"}


class Version:
    def __init__(self, t, name, source, build, level=None):
        self.t, self.name, self.source, self.level = t, name, pathlib.Path(source), level
        self.lib = build / "lib"
        self.replog, self.replogd = str(build / "bin/replog"), str(build / "bin/replogd")
        self.is_0_1 = name == "0_1"

    @property
    def has_topics(self):
        """True for a release with a port for Kafka's clients."""
        return (self.level or 0) >= 10

    @property
    def has_transactions(self):
        """True for a release that also has packed blocks, and groups of KIP-848."""
        return (self.level or 0) >= 15

    @property
    def has_users(self):
        """True for a release that also has large records, and compacted topics without a view."""
        return (self.level or 0) >= 16

    def cluster(self, size, extra=(), kafka=False, **options):
        """Starts a cluster of this version. Its `cli` is the command line of this build, unless
        that refuses such members."""
        name = f"{self.name}-{len(self.t.nodes)}-"
        c = self.t.cluster(size, extra, http=True, start=False, name=name, **options)
        for node in c.nodes:
            node.program = self.replogd
            if kafka:
                add_port(node)
        if self.level and self.level < FLOOR:
            c.replog = self.replog
        c.created = self.is_0_1  # it forms by itself
        c.start().ready()
        return c

    def client_of(self, c):
        """Returns the same cluster, whose `cli` is the command line of this version."""
        other = copy.copy(c)
        other.replog = self.replog
        return other

    def compile(self, source, library="replog", link=None):
        """Compiles a C file with the headers of this version. Returns the program, which is linked
        with the static library unless `link` has other arguments."""
        program = os.path.join(self.t.dir, f"{source.stem}-{self.name}{'-linked' * bool(link)}")
        link = link or [self.lib / f"lib{library}.a", *LIBRARIES[library].split()]
        self.t.run("cc", "-Wall", "-Werror", "-I", self.source / "include", "-o", program, source,
                   *link).ok()
        return program

    def examples(self, document, language):
        """Returns the programs in a document of this version."""
        found = re.findall(rf"(?s)```{language}\n(.*?)```", (self.source / document).read_text())
        check(found, f"{document} has programs in {language}")
        return found

    def python(self, program, *args):
        """Runs the text of a program with the module of this version, and returns its lines."""
        return lines_of(self.t.run("env", f"PYTHONPATH={self.source}/client/python",
                                   sys.executable, "-Bc", program, *args))


def current(t):
    return Version(t, "new", ROOT, pathlib.Path(t.replog).parents[1])


def release(t, name):
    commit, level = RELEASES[name]
    source = built_commit(t, commit, has_shared_library=level >= 2)
    return Version(t, name, source, source / "build", level)


def for_releases(min_level=1, max_level=sys.maxsize, is_long=False):
    """Defines a test for each release. The function receives the Test and the Version.
    All but the newest release are left to --long, because each needs a build."""
    def define(function):
        for name, (_, level) in RELEASES.items():
            def test(t, name=name):
                function(t, release(t, name))
            test.__module__ = function.__module__
            if is_long or name != NEWEST:
                test = pytest.mark.long(test)
            if min_level <= level <= max_level:
                function.__globals__[f"test_{function.__name__}_{name}"] = test
        return function
    return define


def lines_of(result):
    return result.ok().out.decode().splitlines()


def install(node, version, extra=None):
    """Restarts a member with another version, and perhaps with other options."""
    if node.alive():
        equal(node.stop(), 0, f"exit status of member {node.id}")
    node.program = version.replogd
    node.extra = node.extra if extra is None else list(extra)
    node.start()

    def answers():
        check(node.alive(), f"member {node.id} has ended: {node.last_word()}")
        return node.test.run(version.replog, "-e", node.address, "status").rc == 0

    wait(answers, 20, f"member {node.id} answers")


def upgrade_all(c):
    """Stops all members, and starts them with this version, whose command line `cli` then is."""
    for node in c.nodes:
        if node.alive():
            equal(node.stop(), 0, f"exit status of member {node.id}")
    c.replog = c.test.replog
    for node in c.nodes:
        node.program = c.test.replogd
    c.start().ready()


def missing(old, new, path=""):
    """Lists the parts of `old` that `new` lacks or has changed. Objects may have gained fields."""
    if isinstance(old, dict) and isinstance(new, dict):
        return [text for key in old
                for text in missing(old[key], new.get(key, "nothing"), f"{path}/{key}")]
    if isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        return missing(dict(enumerate(old)), dict(enumerate(new)), path)
    return [] if old == new else [f"{path}: {old!r:.150} became {new!r:.150}"]


def types_of(value):
    """Returns JSON with the names of types in place of its values, and one element of each list."""
    if isinstance(value, dict):
        return {key: types_of(inner) for key, inner in value.items()}
    if isinstance(value, list):
        return [types_of(inner) for inner in value[:1]]
    return {int: "float"}.get(type(value), type(value).__name__)
