"""Tests the upgrade of topics with compact,delete, which version 0.8 has not compacted."""

import time

import kafka_wire as wire
from harness import becomes, check, equal
from kafka_clusters import connect
from test_kafka_no_view import offsets, write
from versions import current, for_releases, install


@for_releases(min_level=16, max_level=16)
def the_operator_decides_about_the_histories_of(t, old):
    c = old.cluster(1, kafka=True)
    both = {"cleanup_policy": "compact,delete", "max_compaction_lag_ms": 1}
    k = connect(c).create("history", **both).create("windows", 2, **both)
    k.create("keys", cleanup_policy="compact")
    for topic in "history", "windows":
        write(k, topic, "a=1 a=2")
    install(c[1], current(t))
    c.ready()
    k = connect(c).create("new", **both)
    future = wire.batch([wire.Record(b"k", b"v", (), time.time_ns())])
    equal([k.produce(topic, future)[0] for topic in ("keys", "new")], [0, 32], "a future time")
    c.cli("topic", "set", "keys", "--config", "cleanup.policy=delete").fails("replog upgrade")
    text = c.cli("upgrade").fails("FAILED_PRECONDITION", "--accept-compaction").text
    check("  history\n  new\n  windows\n" in text, f"the list of topics: {text}")
    install(c[1], old)
    install(c[1], current(t))
    c.ready()
    equal(offsets(k := connect(c), "windows"), [0, 1], "the records before the upgrade")
    equal(k.set("history", cleanup_policy="delete"), 0, "keeping a history")
    c.cli("upgrade", "--accept-compaction").ok()
    becomes(lambda: offsets(k, "windows"), [1], 20, "the compacted records")
    equal((offsets(k, "history"), k.set("keys", cleanup_policy="delete")), ([0, 1], 0), "the rest")
    c[1].kill()
    c.start().ready()
    equal(offsets(connect(c), "windows"), [1], "the records after a crash")
