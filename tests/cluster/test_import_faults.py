"""Tests replog-import while it and both sides are killed, and the programs that move with it."""

import base64
import collections
import hashlib
import os
import pathlib
import random
import time

import pytest

import moving
from drivers import Confluent, properties
from harness import check, equal, sound, wait
from importing import Import, commit, findings, snapshot, source_of, truncate
from kafka_clusters import LOGINS, add_port, bootstrap, connect, for_logins, kafka_cluster
from kafka_groups import Group
from kafka_wire import Connection, numbered
from moving import PATIENCE_S, Flink, Sink, Streams, Traffic, footprint, positions
from small_disks import SMALL, fill, small_disk

pytestmark = pytest.mark.timeout(2400)  # the first run installs Kafka, Connect and Flink
MARK = "#copy"


def logs_of(c):
    return {log["name"]: log for log in c.cli("log", "list").ok().json}


def log_name(topic, partition):
    return f"{topic}#{partition}" if partition else topic


def read_copy(c, log):
    """Returns (offset, key, value) for the records of a log, even if its topic has the mark."""
    def field(r, name):
        return base64.b64decode(r.get(f"{name}_b64", "")) or r.get(name, "").encode()

    return [(r["offset"], field(r, "key"), field(r, "value"))
            for r in c.cli("--log", log, "read", "--kept", timeout=90).ok().json]


class Move:
    """Kills the three parties of an import, and checks its two rules."""

    def __init__(self, t, old, imp, traffic):
        self.t, self.old, self.imp, self.c, self.traffic = t, old, imp, imp.c, traffic
        self.n_checked = collections.Counter()

    def kill(self, victim):
        print(f"kills {victim}")
        if victim == "importer":
            self.imp.process.kill()
            self.imp.process.wait()
        elif victim == "kafka":
            self.old.c.nodes[0].kill()
            self.old.c.nodes[0].start()
            moving.await_kafka(self.old)
        else:
            leader = self.c.leader(60)
            nodes = {"leader": [leader], "follower": self.c.others(leader)[:1], "all": self.c.nodes}
            for node in nodes[victim]:
                node.kill()
            for node in nodes[victim]:
                node.start()
            self.c.ready(60)
        equal(self.imp.said("refused"), [], "the problems of the import")

    def check_prefix(self):
        """Reads the ends, the copies and Kafka in this order, since all may grow."""
        logs = logs_of(self.c)
        for topic, n in (("events", 3), ("large", 1), ("keyed", 2)):
            copies = {p: read_copy(self.c, f"{topic}#{p}") for p in range(n)
                      if log_name(topic, p) in logs}
            source = snapshot(self.old, topic, True)[1]
            for p, got in copies.items():
                wanted = [(r[1], r[2] or b"", r[3] or b"") for r in source if r[0] == p]
                end = logs[log_name(topic, p)]["appended_records"]
                if topic == "keyed":
                    self.check_compacted(p, got, wanted, end)
                else:
                    sound(got == wanted[:len(got)], f"partition {p} of {topic} is a prefix")
                    sound(all(r[0] >= end for r in wanted[len(got):]), f"{topic} hides no record")
                self.n_checked[topic] += len(got)

    def check_compacted(self, partition, got, wanted, end):
        def is_committed(offset, key, value):
            return self.traffic.keyed.get((partition, offset)) == (key, value or None)

        wait(lambda: all(is_committed(*r) for r in got), 30, "only committed records", 0.5)
        last = {r[1]: r for r in wanted}.values()
        equal({r for r in last if r[0] < end} - set(got), set(), "last records that the copy lacks")

    def released(self):
        logs = logs_of(self.c)
        return [name for name in logs if name + MARK not in logs and not {"#", ":"} & set(name)]

    def check_released(self):
        (new,) = wait(lambda: [positions(connect(self.c)).items()], 60, "the groups of replog")
        old = positions(moving.await_kafka(self.old)).items()
        for topic in self.released():
            self.imp.check_equal(topic, by_key=topic == "keyed" or topic.endswith("changelog"))
            equal(*({place: offset for place, offset in side if place[1].split("#")[0] == topic}
                    for side in (new, old)), f"the positions in {topic}")

    def disturb_run(self):
        victims = ["importer"] * 4 + ["kafka", "leader", "leader", "follower", "all"]
        self.imp.start()
        for victim in ["importer", *random.sample(victims, len(victims))]:
            time.sleep(random.uniform(0.1, 3))
            check(self.imp.process.poll() is None, "`run` has ended: see run.err")
            self.kill(victim)
            self.check_prefix()
            equal(self.released(), [], "the topics without a mark")
            if victim == "importer":
                self.imp.start()
        self.imp.await_copied(1, PATIENCE_S)
        sound(min(self.n_checked.values()) > 0, f"the checks have seen records: {self.n_checked}")

    def disturb_finish(self):
        """The last steps take milliseconds, so the effects of these steps cause the later kills."""
        def has_positions(k):
            return Group(k, "words").fetch()[1]

        def has_topics(_):
            return any("method=DeleteLog" in line and MARK in line
                       for node in self.c.nodes for line in node.log().splitlines())

        def is_proving(_):
            return self.imp.said("progress")

        for moment, victims in ((is_proving, ["importer"]), (is_proving, ["kafka"]),
                                (has_positions, ["importer", "leader"]), (is_proving, ["leader"]),
                                (has_topics, ["importer", "all"])):
            k = connect(self.c)
            if self.imp.process.poll() is not None:
                self.imp.start("--still", "3s", verb="finish")
            wait(lambda: moment(k) or self.imp.process.poll() is not None, PATIENCE_S,
                 moment.__name__, 0.001)
            time.sleep(random.uniform(0, 2) if moment is is_proving else 0)
            for victim in victims:
                self.kill(victim)
            check(self.imp.process.poll() in (None, 0, -9), "`finish` has failed: see run.err")
            if "importer" in victims:
                print(f"released: {self.released()}")
                self.check_released()


def test_programs_continue_after_a_move_with_kills_of_all_parties(t):
    programs = [Streams(t), Sink(t), Flink(t)]
    old, address = moving.secured_kafka(t)
    c = kafka_cluster(t, 3, LOGINS, calm=True)
    imp = Import(t, old, c, "--from", properties(
        t, "source", bootstrap_servers=address, **moving.login("importer").for_java()))
    old.write(old.create("events", 3), numbered(300, partitions=3), enable_idempotence=True)
    for partition in range(3):
        truncate(old, "events", 100, partition)
    old.create("lines", 2)
    old.create("counts", 2)
    old.create("large", max_message_bytes=9 << 20)
    old.create("keyed", 2, cleanup_policy="compact", segment_ms=500, min_cleanable_dirty_ratio=0.01)
    traffic = Traffic(old, "before")
    for program in programs:
        program.start(address)
    for _ in range(30):
        traffic.transact()
    for program in programs:
        program.check_and_stop(old)
    imp.call("plan").ok()

    move = Move(t, old, imp, traffic)
    with traffic:
        move.disturb_run()
    equal(imp.stop(), 0, "the status of `run`")
    for _ in range(6):
        traffic.transact()
    wait(lambda: "running" not in {row["kind"] for row in imp.call("plan").ok().json}, 90,
         "empty groups", 1)
    before = footprint(old)
    sound(len(snapshot(old, "keyed")[1]) < len(traffic.keyed), "Kafka has compacted")
    move.disturb_finish()
    imp.call("finish", timeout=PATIENCE_S).ok()
    equal(move.released(), sorted(name for name in Connection(old.c.nodes[0].kafka_port).topics()
                                  if not name.startswith("__")), "the topics")
    move.check_released()
    equal(footprint(old), before, "what Kafka has")

    old.c.nodes[0].kill()
    new = Confluent(c)
    for user in ("words", "sink", "flink"):
        c.cli("user", "set", user, stdin=moving.PASSWORD.encode()).ok()
    stranger = Confluent(for_logins(c), moving.login("sink"))
    equal(stranger.refusal(lambda: stranger.write("events", numbered(1))),
          "TOPIC_AUTHORIZATION_FAILED",
          "a write with the right to read")
    for program in programs:
        program.start(bootstrap(for_logins(c)))
    traffic = Traffic(new, "after")
    for _ in range(10):
        traffic.transact()
    for program in programs:
        program.check_and_stop(new)


def test_outages_and_a_full_disk_only_pause_run(t):
    c = t.cluster(1, start=False, extra=SMALL)
    small_disk(disk := f"{t.dir}/disk", 240)
    add_port(c[1]).dir = f"{disk}/data"
    c.start().ready()
    old = source_of(t, "kafka")
    imp, broker, n_written = Import(t, old, c), old.c.nodes[0], 0

    def write(topic="a"):
        nonlocal n_written
        n_written += len(old.write(topic, numbered(100, n_written, 10000), enable_idempotence=True))

    def pauses(begin, end, words):
        n_before = len(imp.said("waiting"))
        begin()
        wait(lambda: any(words in f"{row['subject']} {row['text']}"
                         for row in imp.said("waiting")[n_before:])
             or imp.process.poll() is not None, 120, f"a message with '{words}'", 0.2)
        check(imp.process.poll() is None, "`run` has ended: see run.err")
        end()
        write()
        imp.await_copied(n_written, 120)

    def segments():
        return {path: hashlib.sha256(path.read_bytes()).digest()
                for path in pathlib.Path(t.dir, "kafka").glob("*/*.log")
                if "metadata" not in path.parent.name}

    old.create("a")
    write()
    commit(old, "g", "a", 7)
    imp.start().await_copied(n_written)
    pauses(lambda: (fill(disk, 0), write()), lambda: os.remove(f"{disk}/ballast"), "disk")
    pauses(lambda: (c[1].kill(), write()), lambda: c.start().ready(), c[1].address)
    pauses(broker.kill, lambda: (broker.start(), moving.await_kafka(old)), "source")
    equal(imp.stop(), 0, "the status of `run`")
    write()
    before = footprint(old), segments()
    equal(before[0][:2], (["g"], {("g", "a"): 7}), "the groups of Kafka")
    imp.call("plan").ok()
    equal(sorted(findings(imp.call("finish").ok(), "proved")), ["a"], "the proved topics")
    equal((footprint(old), segments()), before, "what Kafka has")
    imp.check_equal("a")


def test_finish_waits_for_positions_in_an_open_transaction(t):
    old = source_of(t, "kafka")
    imp = Import(t, old, kafka_cluster(t))
    old.write(old.create("a"), numbered(10), enable_idempotence=True)
    commit(old, "g", "a", 3)
    producer = old.producer(transactional_id="t", transaction_timeout_ms=600000)
    producer.init_transactions(60)
    producer.begin_transaction()
    group = old.module.Consumer(old.options(group_id="g")).consumer_group_metadata()
    producer.send_offsets_to_transaction([old.module.TopicPartition("a", 0, 8)], group, 60)
    imp.start(verb="finish")
    wait(lambda: imp.said("waiting") or imp.process.poll() is not None, 60, "a message")
    equal(imp.process.poll(), None, "the status of a command that waits")
    producer.commit_transaction(60)
    equal(imp.process.wait(60), 0, "the status")
    equal(imp.new.committed("g"), [8], "the position")
