"""A write keeps the values that it had at the call.

The programs tests/conformance/reusing.* use one buffer for all keys, values, headers and
conditions. They write a batch with a put, a delete and two due times, then an append with a
condition, three records of a producer, and the result of a job.
"""

from functools import partial

from client_driver import for_each_language
from client_programs import Find, Program
from harness import Test, equal


@partial(for_each_language, kind=Program)
def writes_ignore_later_changes_of_their_arguments(t: Test, find: Find) -> None:
    c = t.cluster(1)
    c.cli("log", "create", "red").ok()
    c.cli("--log", "red", "consumer", "create", "jobs", "--shared").ok()
    t.run(*find("reusing").argv, c.endpoints).ok()
    equal([(r["key"], r.get("value") or "", r["headers"]) for r in c.read("--log", "red")],
          [(key, "" if key == "b" else key, [{"name": "h", "value": key}]) for key in "abcdefg"],
          "the log")
    equal(len(c.cli("--log", "red", "timer", "list").ok().json), 2, "due times")
