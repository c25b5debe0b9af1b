"""Tests the members and offsets of Kafka's consumer groups, and how operators see them."""

import base64
import contextlib
import json
import os
import pty
import re

import kafka_groups as groups
import kafka_wire as wire
from harness import becomes, equal, sound, spawn, wait
from http_port import fetch, scrape
from kafka_clusters import bootstrap, connect, debian_python, kafka_cluster, kcat
from kafka_groups import HOSTILE, REBALANCING, SUBSCRIPTION, UNKNOWN_MEMBER, Group
from kafka_wire import numbered


def add_second(first, second, **fields):
    """Lets a member join the stable group of another, which stays its leader."""
    second.send_join(**fields)
    first.await_rebalance()
    equal((first.join(), second.joined()),
          ((0, first.id, {first.id: SUBSCRIPTION, second.id: SUBSCRIPTION}), (0, first.id, {})),
          "the results of both joins")


def test_members_join_commit_and_leave(t):
    c = kafka_cluster(t)
    a, b, outsider = (Group(connect(c), "g") for _ in range(3))
    a.k.create("a")
    equal((a.coordinator(), a.describe(), a.heartbeat(), a.sync()[0], a.leave(), a.delete()),
          ((0, 1, "127.0.0.1", c[1].kafka_port), (0, "Dead", {}), *[UNKNOWN_MEMBER] * 3,
           groups.NO_GROUP), "a group that does not exist")
    equal((a.enter().heartbeat(), a.commit("a", {0: 1}), outsider.commit("a", {0: 9}), a.delete(),
           b.join(protocol="other")[0]),
          (0, [0], [UNKNOWN_MEMBER], groups.NOT_EMPTY, groups.OTHER_PROTOCOL), "a stable group")
    add_second(a, b)
    equal((a.generation, b.generation, a.commit("a", {0: 9})), (2, 2, [REBALANCING]),
          "before the assignments")
    b.send_sync()
    shares = {a.id: b"left", b.id: b"right"}
    equal((a.sync(shares), b.synced(), a.describe()),
          ((0, b"left"), (0, b"right"), (0, "Stable", shares)), "the assignments")
    b.generation = 1
    equal([b.heartbeat(), b.sync()[0], *b.commit("a", {0: 9})], [groups.OLD_GENERATION] * 3,
          "an earlier generation")
    equal([b.leave(), b.leave(), b.heartbeat(), b.join()[0], *b.commit("a", {0: 9})],
          [0, *[UNKNOWN_MEMBER] * 4], "a member that has left")
    equal((a.heartbeat(), a.sync()[0], a.offsets(), a.commit("a", {0: 2})),
          (REBALANCING, REBALANCING, {"a": 1}, [0]), "the other member")
    equal((a.leave(), a.describe(), a.offsets(), groups.listed(a.k)),
          (0, (0, "Empty", {}), {"a": 2}, ["g"]), "an empty group")
    equal((a.delete(), a.offsets(), groups.listed(a.k)), (0, {}, []), "a deleted group")
    equal(outsider.join(session_ms=1000)[0], 0, "a member with a short session")
    becomes(a.describe, (0, "Empty", {}), 10, "the group after that session")


def test_a_static_member_resumes_and_fences_its_predecessor(t):
    c = kafka_cluster(t)
    a, old, new = (Group(connect(c), "g", instance) for instance in "abb")
    a.k.create("a")
    add_second(a.enter(), old)
    equal((a.sync({old.id: b"right"}), old.sync()), ((0, b""), (0, b"right")), "the assignments")
    equal((new.join(), new.generation, new.sync(), a.heartbeat(), new.commit("a", {0: 1})),
          ((0, a.id, {}), old.generation, (0, b"right"), 0, [0]), "the successor")
    equal([old.heartbeat(), old.sync()[0], old.join()[0], *old.commit("a", {0: 9})],
          [groups.FENCED_INSTANCE] * 4, "the predecessor")
    equal(a.offsets(), {"a": 1}, "the offsets")


def test_groups_have_limits(t):
    k = connect(kafka_cluster(t)).create("a")
    for name in ("", "x" * 256, "a\0b"):
        g = Group(k, name)
        equal([g.coordinator()[0], g.join()[0], *g.commit("a", {0: 1}), g.fetch()[0]],
              [groups.INVALID_NAME] * 4, f"the name {name!r}")
    g = Group(k, "x" * 255)
    equal([g.commit("a", {0: n}, "n" * n) for n in (4096, 4097)], [[0], [groups.LONG_METADATA]],
          "the commits")
    equal(g.fetch(), (0, {"a": (4096, "n" * 4096, 0)}), "the longest metadata")
    equal([g.join(session_ms=ms)[0] for ms in (999, groups.LONG_MS + 1)],
          [groups.INVALID_SESSION] * 2, "the sessions")
    equal((g.join(bytes(1 << 20))[0], g.join(bytes(900_000))[0], g.sync({g.id: bytes(200_000)})[0]),
          (groups.GROUP_FULL, 0, groups.GROUP_FULL), "large subscriptions and assignments")
    equal(Group(k, "refused").join(session_ms=999)[0], groups.INVALID_SESSION, "a new group")
    equal((g.enter().heartbeat(), groups.listed(k)), (0, [g.name]), "the group afterwards")


def test_offsets_go_on_request_and_with_their_topic(t):
    c = kafka_cluster(t)
    g = Group(k := connect(c).create("a").create("b", 2), "g")
    equal(g.forget("a"), (groups.NO_GROUP, []), "a group that does not exist")
    equal((g.commit("a", {0: 1000}), g.commit("a", {0: 3}), g.commit("b", {0: 1, 1: 2, 2: 3})),
          ([0], [0], [0, 0, wire.UNKNOWN_TOPIC]), "commits after the end, and backwards")
    equal((g.enter().forget("a"), g.forget("b"), g.fetch("b", 0, 1)),
          ((0, [groups.SUBSCRIBED]), (0, [0]), (0, {"b": (-1, "", 0), "b#1": (2, "", 0)})),
          "the deletion of offsets")
    equal((k.delete("b"), g.offsets()), (0, {"a": 3}), "the offsets without the topic")
    k.create("b", 2)
    c.cli("--log", "#kafka", "append", "k", "v").fails("INVALID_ARGUMENT", "append to another log")
    c[1].kill()
    g.k = connect(c.start())
    becomes(g.fetch, (0, {"a": (3, "", 0)}), 10, "the offsets with a new topic of that name")
    equal(g.k.topics(), {"a": (0, 1), "b": (0, 2)}, "the topics")


def test_kcat_and_kafka_python_continue_each_other(t):
    kafka, c = debian_python(), kafka_cluster(t)
    (k := connect(c).create("a")).write("a", numbered(3))
    options = ("-G", "g", "-X", "auto.offset.reset=earliest", "-e", "a")
    equal(kcat(c, *options).ok().out, b"v0\nv1\nv2\n", "the values of kcat")
    k.write("a", numbered(3, 3))
    consumer = kafka.KafkaConsumer("a", group_id="g", bootstrap_servers=bootstrap(c),
                                   api_version_auto_timeout_ms=wire.WAIT_S * 1000)
    equal([next(consumer).value for _ in range(3)], [b"v3", b"v4", b"v5"], "the values of Python")
    consumer.close()
    equal(Group(k, "g").offsets(), {"a": 6}, "the offsets")


def on_terminal(*argv):
    """Returns the output of a command, which must be UTF-8."""
    (master, terminal), out = pty.openpty(), b""
    process = spawn(argv, stdout=terminal)
    os.close(terminal)
    with contextlib.suppress(OSError):  # EIO is the end of the output
        while more := os.read(master, 4096):
            out += more
    equal(process.wait(wire.WAIT_S), 0, "the exit status")
    return out.decode()


def test_operators_see_groups_and_their_names_stay_text(t):
    c = kafka_cluster(t, 1, ["--http-log-names", "on"], http=True)
    (k := connect(c).create("a")).write("a", numbered(10))
    k.client, raw = HOSTILE, HOSTILE.encode(errors=wire.ANY_BYTES)
    g, encoded = Group(k, HOSTILE).enter(), base64.b64encode(raw).decode()
    equal(g.commit("a", {0: 4}) + Group(k, "plain").commit("a", {0: 9}), [0, 0], "the commits")
    groups = c.cli("group", "list").ok().json
    ids = [group.pop("id") for group in groups]
    classic = {"type": "classic", "open": None, "failing": None}
    equal(groups,
          [{"name_b64": encoded, "state": "Stable", "members": 1, "lag": 6, **classic},
           {"name": "plain", "state": "Empty", "members": 0, "lag": 1, **classic}], "the list")
    equal(c.cli("group", "show", HOSTILE).ok().json,
          [{"member": g.id, "client_b64": encoded, "host": "/127.0.0.1"},
           {"log": "a", "offset": 4, "end": 10, "lag": 6}], "the group")
    c.cli("group", "show", "absent").fails("NOT_FOUND", "group list")
    for args, cells in ((["list"], [7, 7, 7]), (["show", HOSTILE], [3, 3, 4, 4])):
        out = on_terminal(t.replog, "-e", c.endpoints, "group", *args)
        equal([len(re.split(r"\t|  +", line.strip())) for line in out.splitlines() if line], cells,
              f"the columns of {out!r}")
        sound("\x1b" not in out + c[1].log(), f"an escape character in the log or in {out!r}")

    def figures():
        found = json.loads(fetch(c[1], "/status.json").decode()).get("kafka_groups", {})
        return found.get("lag") == 7 and found

    def metrics():
        return {re.sub(r'replog_kafka_|group_id="\d+",?', "", name): value
                for name, value in scrape(c[1]).items() if re.search("kafka_group(?!_topic)", name)}

    found, label = wait(figures, 20, "the figures"), r'{group="\"\\???[2J<img src=x>?"}'
    equal((found["count"], found["members"], [(f["name"][:-1], f["lag"]) for f in found["groups"]]),
          (2, 1, [(HOSTILE[:-1], 6), ("plai", 1)]), "the groups in status.json")
    totals = {"groups": 2, "groups_members": 1, "groups_lag_records": 7, "groups_omitted": 0}
    equal(metrics(), {**totals, **{
        f"group_{name}{labels}": value
        for labels, values in ((label, (1, 6, 4)), ('{group="plain"}', (0, 1, 9)))
        for name, value in zip(("members", "lag_records", "position"), values)}}, "the metrics")
    c.stop()
    del c[1].extra[:2]
    c.start()
    equal([f["id"] for f in wait(figures, 20, "the figures without names")["groups"]], ids, "ids")
    sound(b"plain" not in fetch(c[1], "/status.json") + fetch(c[1], "/metrics"), "names are hidden")
