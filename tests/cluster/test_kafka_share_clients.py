"""Share groups with the current clients of Kafka, and with its tools."""

import pathlib
import re
import shlex
import time

import pytest

import clients
from drivers import java_tool
from flows import PATIENCE_S
from harness import Loss, becomes, check, equal, sound, wait
from kafka_clusters import bootstrap, connect, kafka_cluster
from kafka_codecs import LZ4
from kafka_messages import call
from kafka_shares import Sharer, configure, share_offsets
from kafka_transactions import Producer
from kafka_wire import Record, batch
from sharing import SHARERS, ShareConsumer

pytestmark = pytest.mark.timeout(900)  # the first test of a client installs it
each_client = pytest.mark.parametrize("kind", SHARERS)
each_mode = pytest.mark.parametrize("mode", ["implicit", "explicit"])
MANUAL = pathlib.Path(__file__).resolve().parents[2] / "docs/use/share-groups.md"
PARTITIONS = 3
TOOLS = {"kafka-configs.sh": "org.apache.kafka.tools.ConfigCommand",
         "kafka-console-share-consumer.sh": "org.apache.kafka.tools.consumer.ConsoleShareConsumer"}


def begin(t, size=1, settings=None):
    c = kafka_cluster(t, size, calm=size > 1)
    configure(k := connect(c).create("jobs", PARTITIONS), "g", settings)
    return c, k


def consumer(c, kind, mode, number=0):
    return ShareConsumer(c.test, f"{kind}-{number}",
                         [*SHARERS[kind](), bootstrap(c), "g", "jobs", mode])


def write(k, prefix, count, value=b"value", **fields):
    """Writes a batch of that many records to each partition, and returns their keys."""
    keys = [[f"{prefix}/{p}.{i}" for i in range(count)] for p in range(PARTITIONS)]
    for p, own in enumerate(keys):
        data = batch([Record(key.encode(), value) for key in own], **fields)
        equal(k.produce("jobs", data, p)[0], 0, "the error of a batch")
    return [key for own in keys for key in own]


def await_end(k, *consumers):
    """Waits until the group has finished all records."""
    def lags():
        for each in consumers:
            each.update()
        return [lag for _, lag in share_offsets(k, "g").values()]

    wait(lambda: lags() == [0] * PARTITIONS, PATIENCE_S, "the end of all records", 0.05, Loss)


def await_keys(keys, *consumers):
    wait(lambda: {*keys} <= {key for each in consumers for key in each.update().counts},
         PATIENCE_S, "the delivery of all records", 0.05, Loss)


def members(k):
    return call(k, "ShareGroupDescribe", 1, group_ids=["g"]).groups[0].members


@each_client
def test_records_are_accepted_released_and_rejected(t, kind):
    c, k = begin(t)
    configure(k.create("dead"), "g", {"errors.deadletterqueue.topic.name": "dead",
                                      "errors.deadletterqueue.copy.record.enable": "true"})
    accepted, released, rejected = (write(k, each, 4) for each in ("accept", "release", "reject"))
    a = consumer(c, kind, "explicit")
    await_keys(accepted, a)
    await_end(k, a)
    wait(lambda: a.update().confirmed == {*accepted, *released, *rejected}, 10, "confirmations")
    a.close()
    equal((a.counts, a.errors),
          (dict.fromkeys(accepted + rejected, [1]) | dict.fromkeys(released, [1, 2]), []),
          "the deliveries and errors")
    equal(sorted(r.key.decode() for r in k.read("dead")), rejected, "the dead letters")
    equal(members(k), [], "the members after the consumer's end")


@pytest.mark.long
@each_client
@each_mode
def test_two_consumers_get_each_committed_record_once(t, kind, mode):
    """The batches are compressed, larger than a poll, and between aborted ones and markers."""
    c, k = begin(t, settings={"share.isolation.level": "read_committed"})
    both, keys = [consumer(c, kind, mode, i) for i in range(2)], []
    wait(lambda: len(members(k)) == 2, PATIENCE_S, "two members")
    producer = Producer(connect(c), "p")
    for i in range(10):
        keys += write(k, f"batch{i}", 700, codec=LZ4)
        equal(producer.try_init(), 0, "the error of a producer")
        equal((producer.try_produce("jobs", [Record(b"txn/%d" % i, b"value")]),
               producer.try_end(i % 2 == 0)), (0, 0), "the errors of a transaction")
        keys += [f"txn/{i}"] * (i % 2 == 0)
    await_keys(keys, *both)
    await_end(k, *both)
    equal(sorted((key, n) for each in both for key, counts in each.close().counts.items()
                 for n in counts), sorted((key, 1) for key in keys), "the deliveries")
    equal([each.errors for each in both], [[], []], "the errors")


@pytest.mark.long
@pytest.mark.parametrize("kind", ["Java", "franz-go"])
def test_renewals_outlast_the_lock(t, kind):
    c, k = begin(t, settings={"share.record.lock.duration.ms": 3000})
    k.write("jobs", [Record(b"renew/0", b"value", offset=0)])
    a = consumer(c, kind, "explicit")
    wait(lambda: a.update().confirmed, PATIENCE_S, "the acceptance")
    await_end(k, a)
    equal((a.close().counts, a.errors), ({"renew/0": [1]}, []), "the deliveries and errors")


@pytest.mark.long
@each_client
@each_mode
def test_a_consumer_outlasts_changes_of_leader(t, kind, mode):
    c, k = begin(t, 3)
    a, finished = consumer(c, kind, mode), {}
    for i, end in enumerate(("kill", "stop", "kill")):
        await_keys(keys := write(k, f"before{i}", 20), a)
        await_end(k, a)
        finished |= {key: [*a.counts[key]] for key in keys}
        keys = write(k, f"during{i}", 2000)
        getattr(leader := c.leader(), end)()
        await_keys(keys, a)
        await_end(k := connect(c), a)
        leader.start()
        c.wait_equal(PATIENCE_S)
        k = connect(c)
    a.close()
    equal({key: a.counts[key] for key in finished}, finished, "the deliveries of finished records")


@pytest.mark.long
@each_client
def test_a_quota_slows_a_consumer_down(t, kind):
    c, k = begin(t)
    c.cli("quota", "set", "--client", kind, "--consume", "500K").ok()
    a = consumer(c, kind, "explicit")
    await_keys(write(k, "first", 1), a)
    began = time.monotonic()
    keys = [key for i in range(20) for key in write(k, f"batch{i}", 10, bytes(10_000))]
    await_keys(keys, a)
    passed_s = time.monotonic() - began
    sound(passed_s > 6, f"6 MB took {passed_s:.1f} s, at 500 KiB a second")
    await_end(k, a)
    equal(({*map(tuple, a.close().counts.values())}, a.errors), ({(1,)}, []),
          "the counts of deliveries, and the errors")


# ---- Tools


def share_groups(c, text):
    """Returns the rows of the tool's output, without the empty ones."""
    out = java_tool(c, "consumer.group.ShareGroupCommand", *text.split())
    return [line.split() for line in out.splitlines() if line.strip()]


def table(rows, *columns):
    return sorted(tuple(row[rows[0].index(name)] for name in columns) for row in rows[1:])


def configs(c, *args):
    return c.test.run(*clients.java(), TOOLS["kafka-configs.sh"], "--bootstrap-server",
                      bootstrap(c), *args, timeout=60)


@pytest.mark.long
def test_the_tool_describes_resets_and_deletes_a_group(t):
    def offsets():
        return table(share_groups(c, "--describe --group g"), "PARTITION", "START-OFFSET", "LAG")

    c, k = begin(t, 3)
    a = consumer(c, "librdkafka", "implicit")
    await_keys(write(k, "first", 5), a)
    await_end(k, a)
    equal(share_groups(c, "--list"), [["g"]], "the list")
    equal(table(share_groups(c, "--list --state"), "GROUP", "STATE"), [("g", "Stable")], "states")
    equal(table(share_groups(c, "--describe --group g --members"), "CLIENT-ID", "ASSIGNMENT"),
          [("librdkafka", "jobs:0,1,2")], "the members")
    check("Stable" in share_groups(c, "--describe --group g --state")[1], "the state")
    check(re.search(r"g\s+Share\s+share", java_tool(c, "GroupsCommand", "--list")), "the type")
    a.close()
    write(k, "second", 2)
    equal(offsets(), [(p, "5", "2") for p in "012"], "the offsets")
    share_groups(c, "--reset-offsets --group g --topic jobs --to-latest --dry-run")
    share_groups(c, "--reset-offsets --group g --topic jobs:1 --to-earliest --execute")
    equal(offsets(), [("0", "5", "2"), ("1", "0", "7"), ("2", "5", "2")], "those after a reset")
    share_groups(c, "--reset-offsets --group g --all-topics --to-latest --execute")
    equal(offsets(), [(p, "7", "0") for p in "012"], "those at the end")
    share_groups(c, "--reset-offsets --group new --topic jobs --to-datetime "
                 "2001-01-01T00:00:00.000 --execute")
    equal([*share_offsets(k, "new").values()], [(0, 7)] * PARTITIONS, "those of a new group")
    share_groups(c, "--delete-offsets --group g --topic jobs")
    equal(share_offsets(k, "g"), {}, "the deleted offsets")
    share_groups(c, "--delete --group g")
    equal(share_groups(c, "--list"), [["new"]], "the list after a deletion")


@pytest.mark.long
def test_the_commands_of_the_manual_work(t):
    c = kafka_cluster(t, 3, calm=True)
    k = connect(c).create("mails")
    k.write("mails", [Record(None, b"mail %d" % i, offset=i) for i in range(3)])
    text = MANUAL.read_text().replace("\\\n", "").replace("$B", bootstrap(c))
    (tool, *args), (console, *more) = map(shlex.split, re.findall(r"(?m)^    (kafka-.*)", text))
    t.run(*clients.java(), TOOLS[tool], *args, timeout=60).ok()
    result = t.run(*clients.java(), TOOLS[console], *more, "--max-messages", 3, timeout=60).ok()
    equal(result.out, b"mail 0\nmail 1\nmail 2\n", "the output")
    equal(share_offsets(k, "mailers"), {("mails", 0): (3, 0)}, "the start and the lag")


@pytest.mark.long
def test_kafka_configs_changes_the_settings_of_a_group(t):
    def own():
        text = configs(c, "--describe", "--group", "g").ok().out.decode()
        return dict(re.findall(r"(?m)^  (\S+)=(\S*) sensitive", text))

    c, k = begin(t, 3)
    delays = re.search(r"such as `(\[.*?\])`", MANUAL.read_text())[1]
    alter = "--alter", "--group", "g"
    configs(c, *alter, "--add-config",
            f"replog.share.backoff.ms={delays},share.delivery.count.limit=9").ok()
    configs(c, *alter, "--delete-config", "share.auto.offset.reset").ok()
    wanted = {"replog.share.backoff.ms": "1s,1m,1h", "share.delivery.count.limit": "9"}
    equal(own(), wanted, "the settings")
    refused = configs(c, *alter, "--add-config", "share.delivery.count.limit=1")
    check(refused.rc and "share.delivery.count.limit" in refused.text, str(refused))
    text = configs(c, "--describe", "--group", "g", "--all").ok().out.decode()
    for name in re.findall(r"(?m)^\| `([a-z.]+)` \|", MANUAL.read_text()):
        check(f"  {name}=" in text, f"{name} is missing in {text}")
    Sharer(k, "g", "jobs").beat()
    text = configs(c, "--describe", "--entity-type", "groups").ok().out.decode()
    check("share.delivery.count.limit=9" in text, f"the settings of all groups: {text}")


@pytest.mark.long
def test_the_console_releases_and_rejects_and_the_perf_test_reads_all(t):
    def console(*args):
        return java_tool(c, "consumer.ConsoleShareConsumer", "--group", "g", "--topic", "jobs",
                         "--formatter-property", "print.delivery=true", "--max-messages", 1, *args)

    c, k = begin(t)
    k.write("jobs", [Record(None, b"value", offset=0)])
    equal([console("--release"), console("--reject")],
          ["Delivery:1\tvalue\n", "Delivery:2\tvalue\n"], "the output")
    await_end(k)
    n = sum(len(write(k, f"batch{i}", 1000)) for i in range(10))
    out = java_tool(c, "ShareConsumerPerformance", "--group", "g", "--topic", "jobs",
                    "--threads", 2, "--num-records", n)
    names, figures = (line.split(", ") for line in out.splitlines()[-2:])
    equal(figures[names.index("data.consumed.in.nMsg")], str(n), f"the records in {out}")
    becomes(lambda: members(k), [], 10, "the members")
