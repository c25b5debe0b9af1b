"""Tests that replog-import compacts no record that a group has yet to read. Another replog is the
source."""

import os
import re
import time

import pytest

from harness import becomes, check, equal
from importing import Import, findings, refusals
from kafka_clusters import bootstrap, connect, kafka_cluster
from kafka_wire import PAST, Record, batch

pytestmark = pytest.mark.timeout(300)


class Ledger:
    """The topic "a" has ten records of one key in each of its three partitions."""

    def __init__(self, t, time_ms=PAST, **settings):
        self.old = kafka_cluster(t, name="source")
        self.imp = Import(t, None, kafka_cluster(t), "--bootstrap-server", bootstrap(self.old))
        self.k = connect(self.old)
        self.k.create("a", 3, **{"cleanup_policy": "compact", **settings})
        for partition in range(3):
            for i in range(10):
                self.k.produce("a", batch([Record(b"ann", b"%d" % i, (), time_ms)]), partition)

    def seek(self, group, *offsets):
        for partition, offset in enumerate(offsets):
            self.old.cli("group", "seek", group, "--topic", "a", "--partition", partition, "--to",
                         offset).ok()

    def copied(self, partition, offset=0):
        return [r.offset for r in connect(self.imp.c).read("a", offset, partition)]

    def check_compacted(self, *firsts):
        for partition, first in enumerate(firsts):
            becomes(lambda: self.copied(partition), [*range(first, 10)], 30,
                    f"the offsets in partition {partition}")


def test_old_records_stay_from_the_lowest_position_on(t):
    ledger = Ledger(t)
    ledger.seek("audit", 3, 9)  # it has not begun the last partition
    ledger.seek("bills", 8, 6, 10)
    ledger.imp.call("finish").ok()
    ledger.check_compacted(3, 6, 0)


@pytest.mark.long
def test_plan_counts_the_compacted_part_of_a_copy(t):
    ledger = Ledger(t)
    for i in range(40):
        ledger.k.produce("a", batch([Record(b"%d" % i, os.urandom(10240), (), PAST)]))
    ledger.imp.start().await_copied(70).stop()

    def has_the_size():
        text = findings(ledger.imp.call("plan").ok(), "topic")["a"]
        return bool(re.search(r"~[3-9]\d\d\.\d KiB", text)) or text

    becomes(has_the_size, True, 20, "the space for 400 KiB")


@pytest.mark.long
def test_a_group_that_comes_after_the_copy_stops_the_release(t):
    ledger = Ledger(t, -1)  # records without a time
    ledger.imp.start().await_copied(30).stop()
    ledger.seek("late", 10, 4, 10)
    for verb in ("plan", "finish"):
        refused = findings(ledger.imp.call(verb).fails("refused"), "refused")["a"]
        check("partition 1: the group late has yet to read the offsets 4 to 9" in refused
              and refused.count("\n") == 1, f"the reason: {refused}")
    ledger.imp.c.cli("topic", "delete", "a").ok()
    ledger.imp.call("finish").ok()
    ledger.check_compacted(9, 4, 9)


@pytest.mark.long
@pytest.mark.parametrize("policy", ["compact", "compact,delete"])
def test_a_group_that_is_behind_the_history_stops_the_release(t, policy):
    """The short history stands for a copy that has run for over an hour."""
    ledger = Ledger(t, int(time.time() * 1000), cleanup_policy=policy)
    ledger.seek("slow", 10, 10, 2)
    short = "--config", "a:max.compaction.lag.ms=1000"
    ledger.imp.start(*short).await_copied(30)
    becomes(lambda: list(findings(ledger.imp.call("plan", *short), "refused")), ["a"], 60,
            "the refusal of the plan")
    ledger.imp.stop()
    refused = findings(ledger.imp.call("finish", *short).fails("refused"), "refused")["a"]
    check("group slow has yet to read the offsets 2 to" in refused, f"the reason: {refused}")
    ledger.imp.call("finish").ok()
    equal(ledger.copied(2, 2), [*range(2, 10)], "the unread offsets")


@pytest.mark.long
def test_a_group_that_is_behind_the_retention_stops_the_release(t):
    ledger = Ledger(t, cleanup_policy="delete")
    ledger.seek("slow", 10, 10, 2)
    short = "--config", "a:retention.ms=2s"
    ledger.imp.start(*short).await_copied(30)
    becomes(lambda: list(findings(ledger.imp.call("plan", *short), "refused")), ["a"], 60,
            "the refusal of the plan")
    ledger.imp.stop()
    refused = findings(ledger.imp.call("finish", *short).fails("refused"), "refused")["a"]
    check("has yet to read the offsets 2 to 9, which replog drops" in refused, refused)
    ledger.imp.call("finish").ok()
    equal(ledger.copied(2, 2), [*range(2, 10)], "the unread offsets")


@pytest.mark.long
def test_plan_notices_a_topic_that_was_created_again(t):
    ledger = Ledger(t, cleanup_policy="delete")
    ledger.imp.start().await_copied(30).stop()
    equal(ledger.k.delete("a"), 0, "the deletion")
    ledger.k.create("a", 3)
    check("a" in refusals(ledger.imp), "the refusal")


@pytest.mark.long
def test_compact_delete_follows_the_first_offset_and_compacts_nothing_before_finish(t):
    ledger = Ledger(t, cleanup_policy="compact,delete")
    ledger.imp.start().await_copied(30)
    equal(ledger.k.cut("a", 6), (0, 6), "the first offset")
    ledger.k.produce("a", batch([Record(b"bob", b"")]), 2)
    ledger.imp.await_copied(31)
    equal(ledger.imp.stop(), 0, "the status of `run`")
    ledger.imp.call("finish").ok()
    equal((connect(ledger.imp.c).offset("a", -2)[1], ledger.copied(0, 6), ledger.copied(1)),
          (6, [6, 7, 8, 9], [*range(10)]), "the first offset, and the records")
