"""Tests the C library in a program that exits. clients/exiting.c has the scenarios."""

import os
import re
from pathlib import Path

from harness import Test, check, equal, needs, paused

HERE = Path(__file__).resolve().parent
LIBRARIES = "-lnng -lnghttp2 -lprotobuf-c -lxxhash -lssl -lcrypto -lpthread".split()


def test_an_exit_reports_the_appends_in_flight(t: Test) -> None:
    archive = Path(t.replog).parent.parent / "lib" / "libreplog.a"
    needs(archive.exists(), "this build has no libreplog.a")
    library = os.path.join(t.dir, "libreplog.so")  # the real one is built only for an installation
    t.run("cc", "-shared", "-Wl,-z,nodelete,--whole-archive", archive, "-Wl,--no-whole-archive",
          *LIBRARIES, "-o", library, timeout=120).ok()
    program = os.path.join(t.dir, "exiting")
    t.run("cc", "-Wall", "-Werror", "-I", HERE / ".." / ".." / "include",
          HERE / "clients" / "exiting.c", "-ldl", "-lpthread", "-o", program, timeout=120).ok()
    c = t.cluster(1)

    def check_exit(scenario: str, callbacks: list[bytes], warning: str) -> None:
        result = t.run(program, scenario, c.endpoints, env={**os.environ, "LIBRARY": library})
        equal((result.rc, result.out.split()), (7, callbacks), f"{scenario}: status and callbacks")
        check(re.fullmatch(warning, result.text.strip()), f"{scenario}: {result}")

    check_exit("handler", [b"appended"] * 3, "")
    with paused(c.nodes):
        check_exit("close", [b"failed"] * 3, "")
        for scenario in ("return", "dlclose", "fork"):
            check_exit(scenario, [], "replog: warning: 3 appends .* lost: call replog_flush .*")
        check_exit("gathered", [], "replog: warning: 5 appends .*")
        check_exit("unreported", [b"failed"] * 3, "replog: warning: records of a producer .*")
        check_exit("thread", [], r"replog: warning: \d+ appends .*")
