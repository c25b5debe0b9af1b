"""Tests replog-import with Debian's programs alone. Another replog is the source."""

from harness import check, equal, wait
from importing import Import, findings
from kafka_clusters import bootstrap, connect, consumed, kafka_cluster, kcat, lines
from kafka_groups import Group


def test_run_and_finish_keep_offsets_and_positions(t):
    old, new = kafka_cluster(t, name="source"), kafka_cluster(t)
    imp = Import(t, None, new, "--bootstrap-server", bootstrap(old))
    old.cli("topic", "create", "a", "--partitions", 2).ok()
    kcat(old, "-P", "-t", "a", "-p", 0, "-H", "trace=1", stdin=lines(100)).ok()
    imp.start().await_copied(100)
    new.cli("topic", "consume", "a").fails("unfinished copy")
    wait(lambda: b"1 topic is an unfinished copy" in new.cli("status").out, 10, "the health")
    equal(imp.stop(), 0, "the status after a signal")
    kcat(old, "-P", "-t", "a", "-p", 0, "-X", "transactional.id=t", stdin=lines(5, 100)).ok()
    old.cli("group", "seek", "g", "--topic", "a", "--partition", 0, "--to", 40).ok()
    equal(list(findings(imp.call("finish").ok(), "proved")), ["a"], "the proved topics")
    got, wanted = (consumed(c, "a", "-f", "%p %o %T %h %s\n") for c in (new, old))
    equal((got, got.count("\n")), (wanted, 105), "the records")
    equal(Group(connect(new), "g").offsets(), {"a": 40}, "the position")
    again = findings(imp.call("finish", "--acls", "all").ok(), "finished")
    check("copies nothing more" in again["the import"], f"a repetition: {again}")
    kcat(old, "-P", "-t", "a", "-p", 1, stdin=lines(1)).ok()
    late = imp.call("finish").fails("replog lacks records")
    check("partition 1 has grown" in findings(late, "differs")["a"], "the late record")
