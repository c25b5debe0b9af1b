"""Tests `replog topic copy`."""

import pathlib

from certificates import Certificates
from harness import becomes, check, equal, wait
from http_port import metric
from kafka_clusters import connect, kafka_cluster
from kafka_groups import Group
from kafka_messages import call
from kafka_wire import EARLIEST, UNKNOWN_TOPIC, batch, numbered
from operations import restored
from small_disks import healthy_disk
from topic_commands import compact, consume, fetch_all, produce_lines, start


def view(c, topic):
    k = connect(c)
    return (fetch_all(k, topic), k.settings(topic),
            [(k.offset(topic, EARLIEST, p), k.offset(topic, partition=p))
             for p in range(k.topics([topic])[topic][1])])


def copy(c, name, source="a", *options):
    return c.cli("topic", "copy", name, "--from", c.endpoints, "--from-topic", source, *options)


def leaders(k, topic):
    (found,) = call(k, "Metadata", 8, topics=[{"name": topic}]).topics
    return {p.leader_id for p in found.partitions}


def test_a_deleted_topic_returns_from_a_backup_with_its_groups(t):
    c = kafka_cluster(t)
    k = connect(c).create("orders", 3, retention_bytes=10_000_000, segment_ms=3_600_000)
    produce_lines(c, "orders", (f"{i}\tv" for i in range(15_000))).ok()
    compact(c, "orders#1")
    equal(k.cut("orders", 7, 2), (0, 7), "DeleteRecords")
    becomes(lambda: Group(k, "billing").commit("orders", {0: 4711, 2: 3}, "a note"), [0, 0], 10,
            "the commit")
    before = view(c, "orders"), Group(k, "billing").fetch()
    c.cli("backup", f"{t.dir}/replog.backup").ok()
    equal(k.delete("orders"), 0, "DeleteTopics")
    source, _ = restored(t, f"{t.dir}/replog.backup", "restored")
    c.cli("topic", "copy", "orders", "--from", source.endpoints).ok()
    equal((view(c, "orders"), Group(k, "billing").fetch()), before, "the topic and its group")


def test_groups_need_no_members_and_never_move_back(t):
    c = kafka_cluster(t)
    k = connect(c).create("a", 2).create("other")
    k.write("a", numbered(6))
    busy, idle, other = (Group(connect(c), name) for name in ("busy", "idle", "other"))
    for group, topic in ((busy, "a"), (idle, "a"), (other, "other")):
        becomes(lambda: group.commit(topic, {0: 2}), [0], 10, "the commit")
    equal(idle.commit("a", {1: 99}), [0], "a commit beyond the end")
    busy.enter()
    copy(c, "b").fails("group busy: it has members", "--no-groups")
    c.cli("log", "copy", "b", "--from", c.endpoints, "--from-log", "a#0").fails("group busy")
    equal(c.cli("log", "list", "b").ok().json, [], "the logs after the refusals")
    copy(c, "b", "a", "--no-groups").ok()
    busy.leave()
    equal(idle.commit("b", {0: 4}), [0], "a later commit")
    result = copy(c, "b", "a", "--groups").ok()
    check("1 offsets of groups were further on" in result.text, f"no warning: {result}")
    equal((result.json[0]["groups"], leaders(k, "b")), (2, {1}), "the finished copy")
    end = k.offset("a", partition=1)[1]
    equal([group.offsets() for group in (busy, idle, other)],
          [{"a": 2, "b": 2}, {"a": 2, "a#1": 99, "b": 4, "b#1": end}, {"other": 2}], "the offsets")


def test_the_copy_of_one_partition_has_its_groups(t):
    c = kafka_cluster(t)
    k = connect(c).create("a", 2)
    k.write("a", numbered(8, partitions=2)[::2])
    k.write("a", numbered(8, partitions=2)[1::2])
    group = Group(k, "billing")
    becomes(lambda: group.commit("a", {0: 1, 1: 3}), [0, 0], 10, "the commit")
    c.cli("log", "copy", "b", "--from", c.endpoints, "--from-log", "a#1").ok()
    equal(group.offsets(), {"a": 1, "a#1": 3, "b": 3}, "the offsets")


def test_records_keep_the_times_of_their_appends(t):
    c = kafka_cluster(t)
    k = connect(c).create("stamped", message_timestamp_type="LogAppendTime").create("native")
    k.write("stamped", numbered(3))
    c.cli("--log", "native", "append", "k", "v").ok()
    for topic in ("stamped", "native"):
        for _ in range(2):
            copy(c, f"{topic}-2", topic).ok()
            c.cli("log", "copy", f"{topic}-3", "--from", c.endpoints, "--from-log", topic).ok()
        for name in (f"{topic}-2", f"{topic}-3"):
            equal(fetch_all(k, name), fetch_all(k, topic), f"the records of {name}")


def test_a_new_cluster_gets_the_settings_and_kept_records(t):
    c, target = kafka_cluster(t), kafka_cluster(t, name="target")
    k = connect(c).create("a", 2, cleanup_policy="compact", compression_type="lz4", segment_ms=9999)
    produce_lines(c, "a", (f"{i % 9}\t{i}" for i in range(50))).ok()
    compact(c, "a")
    becomes(lambda: len(fetch_all(k, "a")), 9, 20, "the kept records")
    equal(target.cli("topic", "copy", "a", "--from", c.endpoints).ok().text, "", "the warnings")
    equal(view(target, "a"), view(c, "a"), "the copy")


def test_an_interrupted_copy_is_marked_until_it_is_repeated_or_deleted(t):
    healthy_disk(t)
    c = kafka_cluster(t)
    k = connect(c).create("a", 100, retention_bytes=1_000_000)
    for p in range(100):
        k.write("a", numbered(300, partitions=100)[p::100])
    for p in range(60, 100):  # these are copied one by one, so the kill comes before the end
        c.cli("--log", f"a#{p}", "consumer", "create", "billing").ok()
    for name in "bc":
        process = start(c, "copy", name, "--from", c.endpoints, "--from-topic", "a")
        wait(lambda: k.offset(name, partition=1) == (0, 3), 20, "the first partitions", 0.001)
        process.kill()
        process.wait()
        equal(leaders(k, name), {-1}, "the leaders of an unfinished copy")
        equal(k.produce(name, batch(numbered(1))), (UNKNOWN_TOPIC, -1), "a batch for it")
        equal(k.fetch(name, 4).error, UNKNOWN_TOPIC, "a fetch beyond its present end")
    for args in (("consume", "b"), ("get", "b", "k0"), ("produce", "b", "v")):
        c.cli("topic", *args).fails("unfinished copy")
    check("unfinished copy" in c.cli("topic", "describe", "b").ok().text, "the warning")
    copy(c, "d", "b").fails("unfinished copy")
    wait(lambda: "b#copy" in c.status()["health"]["advice"], 20, "the health names the copy")
    equal(k.delete("c"), 0, "DeleteTopics")
    equal(c.cli("log", "list", "c#copy").ok().json, [], "the mark of a deleted topic")
    equal([k.cut("a", 3, p) for p in (0, 1)], [(0, 3)] * 2, "DeleteRecords")
    becomes(lambda: [log["records"] for log in c.cli("log", "list", "a").json[:2]], [0, 0], 20,
            "the source's drop")
    equal(copy(c, "b").ok().json, [{"name": "b", "partitions": 100, "records": 294, "groups": 0}],
          "the result")
    equal((view(c, "b"), leaders(k, "b")), (view(c, "a"), {1}), "the copy")
    equal({log["retain_bytes"] for log in c.cli("log", "list", "b").json}, {1_000_000}, "limits")


def test_a_refused_copy_leaves_its_target_as_it_is(t):
    c = kafka_cluster(t)
    k = connect(c).create("a", 2).create("narrow").create("used", 2).create("empty", 2)
    k.write("a", numbered(4))
    c.cli("topic", "produce", "used", "v", "--partition", 0).ok()
    c.cli("log", "create", "empty#copy").ok()
    for name, text in {"a": "same topic", "narrow": "topic delete", "used": "differs",
                       "empty": "empty#copy"}.items():
        before = view(c, name)
        copy(c, name).fails(text)
        equal((view(c, name), leaders(k, name)), (before, {1}), name)
    c.cli("log", "delete", "a#1").ok()
    copy(c, "b").fails("1 of the 2 partitions")
    equal(c.cli("log", "copy", "#kafka", "--from", c.endpoints, "--from-log", "a").rc, 2,
          "exit status of a copy into the log of groups")


def test_grants_for_topics_suffice_and_are_needed(t):
    keys, access = Certificates(t).for_cluster(), pathlib.Path(t.dir, "access.conf")
    keys.tls("client", "ann", "--role", "logs").ok()
    access.write_text("[logs]\nann = read topic a, admin topic b, read half\n")
    c = t.cluster(1, ["--access", str(access)], tls=keys)
    for name in ("a", "half"):
        c.cli("topic", "create", name, "--partitions", 2).ok()
        c.cli("topic", "produce", name, "k", "v", "--partition", 1).ok()
    c.cli_options = keys.options("ann")
    source = ["--from", c.endpoints, "--from-topic", "a",
              *(word.replace("--tls", "--from-tls") for word in c.cli_options)]
    c.cli("topic", "copy", "b", *source).ok()
    equal(consume(c, "b"), consume(c, "a"), "the copy")
    c.cli("topic", "produce", "b", "v").ok()
    for args in (("produce", "a", "v"), ("consume", "half"), ("get", "half", "k"),
                 ("copy", "c", *source)):
        c.cli("topic", *args).fails("PERMISSION_DENIED")


def test_small_partitions_need_few_calls(t):
    c = kafka_cluster(t, http=True)
    k = connect(c).create("a", 60, max_message_bytes=100_000)
    produce_lines(c, "a", (f"{i}\tv" for i in range(150))).ok()
    c.cli("--log", "a#7", "consumer", "create", "billing").ok()
    group = Group(k, "late")
    becomes(lambda: group.commit("a", {1: 999, 2: 0}), [0, 0], 10, "the commit")
    before = metric(c[1], "rpc_calls_total")
    equal(copy(c, "b").ok().json, [{"name": "b", "partitions": 60, "records": 150, "groups": 1}],
          "the result")
    n_calls = metric(c[1], "rpc_calls_total") - before
    check(n_calls < 3 * 60 + 100, f"{n_calls} calls")
    equal(view(c, "b"), view(c, "a"), "the copy")
    equal([group.offsets()[name] for name in ("b#1", "b#2")], [k.offset("a", partition=1)[1], 0],
          "the offsets of the group")
    equal([log["name"] for log in c.cli("log", "list", "b").ok().json if log["consumers"]], ["b#7"],
          "the partitions with a consumer")
    k.create("keys", 3, cleanup_policy="compact", max_message_bytes=5_000_000)
    produce_lines(c, "keys", (f"{i % 9}\t{i}" for i in range(30))).ok()
    equal(copy(c, "keys2", "keys").ok().text, "", "the warnings")
    equal(view(c, "keys2"), view(c, "keys"), "a compacted copy")
    produce_lines(c, "keys2", ["k\t" + "v" * 2_000_000], "--partition", 2).ok()
