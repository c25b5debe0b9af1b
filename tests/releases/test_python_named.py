"""Tests that the Python clients never apply a named call to the log of an older cluster."""

from client_driver import Driver
from harness import Test, check, equal
from versions import Version, for_releases


@for_releases(max_level=3)
def named_calls_of_python_fail_and_default_appends_go_on(t: Test, old: Version) -> None:
    c = old.cluster(1)
    appended = []
    for language, session in (("python", None), ("aio", None if old.is_0_1 else "writer")):
        client = Driver(t, language, c.endpoints, session=session)
        for ack in ("quorum", "leader", "all"):
            logs = ("red", "-", "red", "blue", "-", "-")
            for log in logs:
                client.call("use", log)
                client.call("submit", ("put", b"n", log.encode()), ack=ack)
            for log, result in zip(logs, client.rows("results"), strict=True):
                if log == "-":
                    appended.append((result[0], "-"))
                else:
                    check(result[:2] == ("UNIMPLEMENTED", "not-applied") and "upgrade" in result,
                          f"an append to {log} with {ack}: {result}")
        client.call("use", "red")
        client.call("open")
        for command in (("next", 1), ("get", b"n"), ("scan", b""), ("truncate", 1), ("consumers",),
                        ("create-consumer", "mailer", 0), ("delete-consumer", "mailer"), ("logs",),
                        ("create-log", "red"), ("set-log", "red"), ("delete-log", "red")):
            equal((client.status(*command), *client.value("outcome")),
                  ("UNIMPLEMENTED", "not-applied"), command[0])
    equal([(r["seq"], r["value"]) for r in c.read() if r["key"] == "n"], appended, "the records")
