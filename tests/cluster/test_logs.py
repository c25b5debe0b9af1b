"""Tests the format of the log lines, and changes of their level."""

import json

from harness import check, equal, wait
from stock_grpc import Stub, outcome


def without_duplicates(pairs):
    equal(len(dict(pairs)), len(pairs), f"keys of {pairs}")
    return dict(pairs)


def test_each_line_is_a_json_object_on_request(t):
    c = t.cluster(3, extra=["--log-format", "json", "--log-level", "debug"], name='"ä\\\udcff')
    c.stop()
    for node in c.nodes:
        with open(node.log_path, encoding="utf-8") as f:
            lines = [json.loads(line, object_pairs_hook=without_duplicates) for line in f]
        check(all({"time", "level", "event"} <= set(line) for line in lines), "the common fields")
        opened = next(line for line in lines if line["event"] == "log_opened")
        equal((opened["level"], opened["member"], opened["dir"]),
              ("info", node.id, node.dir.replace("\udcff", "?") + "/wal"), "a line")


def test_the_level_changes_for_a_time(t):
    c = t.cluster(1, extra=["--log-level", "error"])

    def logs_calls():
        before = len(c[1].log())
        c.cli("checkpoint").ok()
        return "admin_call" in c[1].log()[before:]

    check(not logs_calls(), "the level of the settings")
    result = c.cli("log-level", "debug", at=f"127.0.0.1:1,{c.endpoints}").fails("127.0.0.1:1")
    equal(result.json, [{"endpoint": c.endpoints, "level": "debug", "seconds": 600}], "the others")
    check(logs_calls(), "the new level")
    wait(lambda: " DEBUG " in c[1].log(), 10, "a debug line")
    c.cli("log-level", "info", "--seconds", "1").ok()
    wait(lambda: not logs_calls(), 10, "the level of the settings applies again", interval=0.3)
    equal(c.cli("log-level", "loud").rc, 2, "exit status for an unknown level")
    stub = Stub(t, c[1])
    for fields in ({"level": "loud"}, {"level": "info", "duration_s": 1 << 63}):
        request = stub.pb.SetLogLevelRequest(**fields).SerializeToString()
        equal(outcome(stub.channel, "/replog.v1.Admin/SetLogLevel", request=request)[0],
              "INVALID_ARGUMENT", f"status for {fields}")
