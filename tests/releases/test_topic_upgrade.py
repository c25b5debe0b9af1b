"""Tests the names of partitions before and after `replog upgrade`."""

from harness import equal
from named_logs import Logs
from stock_grpc import fails
from topic_commands import consume, produce_lines
from versions import current, for_releases, upgrade_all


@for_releases(min_level=16, max_level=16)
def names_of_partitions_begin_with_the_upgrade_from(t, old):
    c = old.cluster(1)

    def use_commands(topic):
        """Those of this version, with a member of any version and level."""
        cli = current(t).client_of(c)
        cli.cli("topic", "create", topic, "--partitions", 3, "--config",
                "cleanup.policy=compact").ok()
        produce_lines(cli, topic, (f"k{i}\tv" for i in range(12))).ok()
        cli.cli("topic", "get", topic, "k1").ok()
        cli.cli("topic", "copy", f"{topic}2", "--from", c.endpoints, "--from-topic", topic).ok()
        equal(len(consume(cli, f"{topic}2")), 12, "the copied records")
        cli.cli("log", "set", topic, "--retain-ms", "1d").fails("replog topic set")
        cli.cli("log", "copy", "x", "--from", c.endpoints, "--from-log", topic).fails("topic copy")
        cli.cli("log", "delete", f"{topic}2#0").ok()

    use_commands("a")
    upgrade_all(c)
    use_commands("b")
    logs = Logs(t, c[1])
    logs.create("a#0")
    seqs = [logs.put(log, b"k", log.encode()) for log in ("a", "a#0")]
    fails(lambda: logs.put("a#*", b"k"), "FAILED_PRECONDITION", "replog upgrade")
    fails(lambda: logs("CreateTopic", topic="c"), "FAILED_PRECONDITION", "replog upgrade")
    c.cli("upgrade", "--yes").fails("log a#0", "replog log copy")
    c.cli("log", "copy", "renamed", "--from", c.endpoints, "--from-log", "a#0").ok()
    c.cli("log", "delete", "a#0").ok()
    c.cli("upgrade", "--yes").ok()
    equal((logs("Get", log="a#0", key=b"k").seq, logs("Get", log="renamed", key=b"k").value),
          (seqs[0], b"a#0"), "both logs after the upgrade")
    fails(lambda: logs.put("a", b"k"), "INVALID_ARGUMENT", "a#0")
    use_commands("c")


@for_releases(min_level=16, max_level=16)
def wide_batches_begin_with_the_upgrade_from(t, old):
    c = old.cluster(1)
    current(t).client_of(c).cli("topic", "create", "a", "--partitions", 100).ok()
    upgrade_all(c)
    logs = Logs(t, c[1])
    request = logs.stub.batch([(b"", b"v")] * 65, log="a#1")
    for i, record in enumerate(request.records, 1):
        record.log = f"a#{i}"
    fails(lambda: list(logs.stream("Append", request)), "INVALID_ARGUMENT", "replog upgrade")
    produce_lines(c, "a", (f"k{i}\tv" for i in range(1000))).ok()
    c.cli("upgrade", "--yes").ok()
    list(logs.stream("Append", request))
    equal(len(consume(c, "a")), 1065, "the records")
