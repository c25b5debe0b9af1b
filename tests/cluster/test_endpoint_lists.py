"""Tests the lists of endpoints that the command line accepts."""

import os

from harness import Test, check, equal


def test_every_command_ignores_spaces_and_empty_entries(t: Test) -> None:
    address = t.cluster(1).endpoints
    typed = f" , {address} ,\n"
    for n, (option, env) in enumerate(((["-e", typed], None),
                                       ([], {**os.environ, "REPLOG_ENDPOINTS": typed}))):
        for command in ("append k v", "status", "read --node", "health", "log-level info",
                        f"backup backup{n}"):
            t.run(t.replog, *option, *command.split(), env=env, cwd=t.dir).ok()
    equal(t.run(t.replog, "-e", f"{address}, {address},", "get", "k").ok().out, b"v\n", "a value")
    for command in ("get k", "status", "read --node", "health"):
        result = t.run(t.replog, "-e", f"http://{address}", *command.split())
        check(result.rc and "scheme" in result.text, result)
