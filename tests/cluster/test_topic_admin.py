"""Tests the verbs of `replog topic` and `replog group` that administer, and Admin.Kafka."""

import concurrent.futures
import os
import pathlib
import pty
import re

from certificates import Certificates
from harness import check, equal, spawn, wait
from kafka_clusters import connect, kafka_cluster
from kafka_consumers import Consumer, settle
from kafka_groups import HOSTILE, Group, assignment, subscription
from kafka_wire import PAST, Record, fetch_body, pack
from stock_grpc import T, Stub, fails, messages_of, tls_channel

DAY_MS = 86_400_000
NOTE = "n" * 4096


def runner(c, **options):
    return lambda line, *more: c.cli(*line.split(), *more, **options)


def columns(objects, names):
    return [tuple(x[name] for name in names.split()) for x in objects]


def carrier(t, channel):
    pb = messages_of(t, "replog")
    method = channel.unary_unary("/replog.v1.Admin/Kafka", pb.KafkaRequest.SerializeToString,
                                 pb.KafkaReply.FromString)
    return lambda **fields: method(pb.KafkaRequest(**fields), timeout=T)


def test_a_topic_is_administered_without_the_port(t):
    def retentions():
        return [log["retain_ms"] // DAY_MS for log in run("log list").ok().json]

    c = t.cluster(1)
    run = runner(c)
    for line in ("topic describe a", "topic delete a", "topic set a --partitions 2",
                 "group describe g", "group delete g", "group seek g --topic a --to end"):
        run(line).fails("NOT_FOUND")
    for is_new in (True, False):
        equal(run("topic create a --partitions 2 --config retention.ms=2d").ok().json,
              [{"name": "a", "partition_count": 2, "created": is_new}], "create")
    run("topic create a --partitions 3").fails("ALREADY_EXISTS", "--partitions 2")
    run("topic create a --config retention.ms=3d").fails("ALREADY_EXISTS", "=172800000")
    run("topic set a --partitions 1 --config retention.ms=1d").fails("can only rise")
    run("topic set a --partitions 3 --config retention.ms=x").fails("INVALID_ARGUMENT")
    equal(retentions(), [2, 2], "the partitions after refusals")
    for _ in range(2):
        run("log set a --retain-ms 90d").fails("replog topic set")
        run("log set a#1 --retain-ms 90d").ok()
        run("topic set a --partitions 3 --config retention.ms=30d").ok()
        equal(retentions(), [30] * 3, "the partitions after set")
    result = run("topic set a --reset retention.ms --config max.message.bytes=99M",
                 "--config", "segment.ms=1h").ok()
    check("max.message.bytes is not enforced" in result.text, f"no warning: {result}")
    run("--log a#2 append k v").ok()
    run("--log a#2 consumer create mailer --hold").ok()
    run("group seek g --topic a --to start").ok()
    (shown,) = run("topic describe a").ok().json
    check({("retention.ms", "604800000", "default"), ("segment.ms", "3600000", "ignored")}
          <= set(columns(shown["settings"], "name value source")), f"the settings: {shown}")
    equal(shown["limits"][0], {"name": "batch", "bytes": 12 << 20}, "the limit in effect")
    equal([(p["end"], p["bytes"] > 0) for p in shown["partitions"]][1:], [(0, False), (1, True)],
          "the partitions")
    equal(columns(shown["readers"], "name kind lag partition"),
          [("g", "group", 1, 2), ("mailer", "consumer", 1, 2)], "the readers")
    equal(columns(run("topic ls").ok().json, "name partition_count records policy retention_ms"),
          [("a", 3, 1, "delete", 7 * DAY_MS)], "the list")
    run("topic delete a").fails("FAILED_PRECONDITION", "holds the log a#2")
    for line in ("--log a#2 consumer delete mailer", "log create a#7", "topic create ab",
                 "log delete a#0", "topic delete a"):
        run(line).ok()
    equal([x["name"] for x in run("log list a").ok().json], ["a#7", "ab"], "the other logs")


def test_wrong_arguments_are_usage_errors(t):
    for line in ("topic", "topic create", "topic create a#1", "topic set a", "topic list a b",
                 "topic create a --partitions 0", "topic create a --config retention.ms",
                 "topic set a --reset retention", "topic delete a --partitions 1",
                 "group seek g", "group seek g --to +1", "group seek g --to soon",
                 "group delete g --dry-run", "group describe"):
        equal(t.run(t.replog, "-e", t.node(1).address, *line.split()).rc, 2, line)


def test_a_stuck_group_is_moved_past_one_record(t):
    def seek(options):
        return [row["offset"] for row in run(f"group seek g {options}").ok().json]

    c = kafka_cluster(t)
    run, k = runner(c), connect(c).create("a", 3).create("b")
    for p in range(3):
        k.write("a", [Record(b"k", b"v", (), PAST + 1000 * i, i, p) for i in range(2 + 2 * p)])
    k.cut("a", 1, 1)
    g = Group(k, "g")
    g.join(subscription("a"))
    g.sync({g.id: assignment(a=[1, 2])})
    equal(g.commit("a", {1: 2}), [0], "the commit")
    (shown,) = run("group describe g").ok().json
    equal(columns([shown], "state protocol assignor lag"), [("Stable", "classic", "range", 8)], "g")
    equal(columns(shown["partitions"], "start offset end lag owner"),
          [(0, None, 2, None, ""), (1, 2, 4, 2, g.id), (0, None, 6, 6, g.id)], "its partitions")
    for line in ("seek g --to end", "delete g", "delete g --topic a"):
        run(f"group {line}").fails("FAILED_PRECONDITION", "has members")
    g.leave()
    equal(seek("--to end --dry-run"), [2, 4, 6], "the dry run")
    run("group seek g --to 2").fails("add --partition")
    run("group seek g --to 2 --partition 3").fails("partitions 0 to 2")
    for offset in (0, 5):
        run(f"group seek g --partition 1 --to {offset}").fails("OUT_OF_RANGE", "from 1 to 4")
    equal(g.offsets(), {"a#1": 2}, "the offsets after refusals")
    equal((seek("--partition 1 --to 3"), g.offsets()), ([3], {"a#1": 3}), "one partition")
    equal(seek("--to 2023-11-14T22:13:23Z"), [2, 3, 3], "three seconds after PAST")
    equal((seek("--topic b --to 0"), seek("--to start")), ([0], [0, 1, 0, 0]), "two topics")
    run("group seek g --partition 0 --to 0").fails("add --topic")
    run("group delete g --topic a").ok()
    equal(g.offsets(), {"b": 0}, "the remaining offsets")
    run("group delete g").ok()
    equal(g.describe()[1], "Dead", "the deleted group")

    settle(Consumer(k, "new", "x", ["a"]))
    (shown,) = run("group describe new").ok().json
    equal((shown["protocol"], [p["owner"] for p in shown["partitions"]]), ("consumer", ["x"] * 3),
          "a group of KIP-848")
    run("group seek new --to end").fails("has members")
    run("group seek --topic a --to end", HOSTILE).ok()
    equal(run("group describe", HOSTILE).ok().json[0]["lag"], 0, "a group with any name")


def test_the_rights_are_those_of_the_caller(t):
    def ann(line):
        return t.run(t.replog, "-e", follower.address, "--json", *keys.options("ann"),
                     *line.split())

    keys, access = Certificates(t).for_cluster(), pathlib.Path(t.dir, "access.conf")
    keys.tls("client", "ann", "--role", "append").ok()
    access.write_text("[logs]\nann = admin own*, admin half, read shared, read g\n")
    c = t.cluster(3, extra=["--access", str(access)], tls=keys, calm=True)
    leader = c.leader()
    follower = c.others(leader)[0]
    for line in ("topic create shared", "topic create secret", "topic create half --partitions 2",
                 "group seek other --topic shared --to 0", "group seek g --topic secret --to 0"):
        runner(c)(line).ok()
    ann("topic create own --partitions 2").ok()
    ann("group seek g --topic shared --to 0").ok()
    for line in ("topic create more", "topic describe secret", "topic describe absent",
                 "topic delete shared", "topic delete half", "topic set shared --partitions 2",
                 "topic set half --config retention.ms=1d", "group describe other",
                 "group seek other --to end", "group seek g --topic secret --to 0",
                 "group delete g"):
        ann(line).fails("PERMISSION_DENIED", "needs the grant")
    equal(columns(ann("topic describe shared").ok().json[0]["readers"], "name"), [("g",)], "groups")
    equal(columns(ann("group describe g").ok().json[0]["partitions"], "topic"), [("shared",)],
          "topics")

    carry = carrier(t, tls_channel(keys, follower, "ann"))
    equal(carry(api_key=20, body=pack("[s]i", ["own", "shared"], 0)).body,
          pack("[sh]", [("own", 0), ("shared", 29)]), "a forwarded DeleteTopics")
    for line in (f"method=DeleteTopics caller=ann .*forwarded_by={follower.id} request=own",
                 "method=OffsetCommit caller=ann .*request=g", "refused .* group=other"):
        wait(lambda: re.search(line, leader.log()), 5, line)
    for key, version in (*((key, 0) for key in (0, 11, 12, 13, 14, 17, 36, 68, 999)), (16, 99)):
        error = fails(lambda: carry(api_key=key, api_version=version), "INVALID_ARGUMENT")
        check("not offered" in error.details(), f"API {key}: {error}")
    fails(lambda: carry(api_key=19, body=b"\1"), "INVALID_ARGUMENT")


def test_a_large_reply_comes_in_parts_and_only_to_its_caller(t):
    keys = Certificates(t).for_cluster()
    keys.tls("client", "ann", "--role", "logs").ok()
    c = t.cluster(1, tls=keys)
    carry, other = (carrier(t, tls_channel(keys, c[1], name)) for name in ("client", "ann"))

    def first_part(**fields):
        reply = carry(**fields)
        while not reply.body:
            reply = carry(ticket=reply.ticket)
        return reply

    def fetch():
        return first_part(api_key=9, api_version=2, body=pack("si", "g", -1)).ticket

    runner(c)("topic create a --partitions 1200").ok()
    for first in (0, 600):
        offsets = [(p, p, NOTE) for p in range(first, first + 600)]
        first_part(api_key=8, body=pack("s[s[iqs]]", "g", [("a", offsets)]))
    equal([p["offset"] for p in runner(c)("group describe g").ok().json[0]["partitions"]],
          list(range(1200)), "the offsets")
    ticket = fetch()
    fails(lambda: other(ticket=ticket), "NOT_FOUND")
    equal(len(carry(ticket=ticket, offset=1).body), 1 << 20, "a further part")
    fails(lambda: [fetch() for _ in range(20)], "RESOURCE_EXHAUSTED")
    wait(lambda: runner(c)("group describe g").rc == 0, 30, "abandoned replies expire", 1)


def test_abandoned_requests_give_up_their_places(t):
    def wait_for_records(_=None):
        return carry(api_key=1, api_version=5, body=fetch_body("a", {0: 0}, 500_000)).ticket

    c = t.cluster(1)
    run, carry = runner(c), carrier(t, Stub(t, c[1]).channel)
    run("topic create a").ok()
    with concurrent.futures.ThreadPoolExecutor(64) as pool:
        equal(len(set(pool.map(wait_for_records, range(128)))), 128, "the tickets")
    fails(wait_for_records, "RESOURCE_EXHAUSTED")
    wait(lambda: run("topic describe a").rc == 0, 15, "a free place", 1)


def test_an_interrupted_creation_of_10000_partitions_is_finished(t):
    """The remains of the first attempt and a whole topic would exceed the limit of logs."""
    c = t.cluster(3)
    run, line = runner(c, timeout=120), "topic create a --partitions 10000"
    run("log create a#9000").ok()
    run(line).fails("ALREADY_EXISTS", "a#9000")
    run("log delete a#9000").ok()
    run(line).ok()
    run("group seek g --topic a --to 2020-01-01T00:00Z").ok()
    equal(len(run("group describe g").ok().json[0]["partitions"]), 10000, "the partitions")

    leader = c.leader()
    screen, terminal = pty.openpty()
    process = spawn([t.replog, "-e", c.endpoints, "--timeout", "40s", "topic", "delete", "a"],
                    stderr=terminal)
    os.close(terminal)
    shown = os.read(screen, 4096)
    leader.kill()
    equal(process.wait(120), 0, "the deletion during a failover")
    check(b" of 10000 partitions" in shown + os.read(screen, 4096), "the progress is missing")
    equal(run("log list a").ok().json, [], "the remaining logs")
