"""Fills a cluster of a release through its port for Kafka's clients, and checks that data later."""

import kafka_wire as wire
from harness import Cluster, becomes, equal, wait
from kafka_clusters import ODD, connect, restart_with_port, retried
from kafka_groups import Group
from kafka_wire import PAST, Record, batch, numbered, pack

LOAD = "load"  # begins the topics and keys of clients that keep running
SETTINGS = {"orders": {"retention.ms": "7200000", "max.message.bytes": "500000"},
            "prices": {"cleanup.policy": "compact", "delete.retention.ms": "7200000"}}
EPOCH, FIRST_OFFSET = 3, 4  # of the producer, and of "orders#1" after DeleteRecords
# The first seven get compacted. A record without a value is a tombstone.
PRICES = [Record(key, value, (("n", b"%d" % i),), PAST + i, i) for i, (key, value) in enumerate([
    (b"tea", b"1"), (b"wine", b"2"), (b"milk", b"3"), (b"", b"4"), (b"tea", b"5"), (b"milk", None),
    (b"tea", b"6"), (b"salt", b"7"), (b"salt", None)])]
KEPT, RECENT = [PRICES[i] for i in (1, 3, 5, 6)], PRICES[7:]
LARGE = [Record(b"large", b"0123456789" * 110_000, (), PAST, 0)]
COMPACTED = ("viewless", "changed")


def only_member(k: wire.Connection, group: str, topic: str) -> tuple[Group, bytes]:
    """Returns a static member that reads all partitions, and its assignment."""
    owned = [(topic, range(k.topics([topic])[topic][1]))]
    g, assignment = Group(k, group, "instance"), pack("h[s[i]]y", 0, owned, None)
    becomes(lambda: g.join(pack("h[s]y", 0, [topic], None))[0], 0, 20, "joining")
    equal(g.sync({g.id: assignment}), (0, assignment), "the assignment")
    return g, assignment


def use_port(c: Cluster) -> None:
    """Writes and reads the topic "t" with two partitions. The group "g" has a member and a lag."""
    k = connect(c).create("t", 2)
    for r in numbered(4, partitions=2):
        k.write("t", [r])
    equal(len(k.read("t")), 2, "the records of a partition")
    equal(only_member(k, "g", "t")[0].commit("t", {0: 1, 1: 2}), [0, 0], "the commit")


def add_large_and_compacted(c: Cluster) -> None:
    """Creates a topic with a large value, a compacted one without a view, and one that is compacted
    only after a change of its policy."""
    k = connect(c).create("large", max_message_bytes=10 << 20).create("changed")
    k.create("viewless", cleanup_policy="compact", replog_kv_view="false")
    k.write("large", LARGE)
    for topic in COMPACTED:
        k.write(topic, PRICES[:-len(RECENT)])
        equal(k.set(topic, cleanup_policy="compact", max_compaction_lag_ms=1), 0, "the change")
    for topic in COMPACTED:
        becomes(lambda: k.read(topic), KEPT, 20, f"the kept records of {topic}")
        becomes(lambda: c.cli("log", "list", topic).ok().json[0]["records"], 0, 20, "the trim")


def check_large_and_compacted(c: Cluster) -> None:
    k = connect(c)
    equal([k.read(topic) for topic in ("large", *COMPACTED)], [LARGE, KEPT, KEPT], "the records")


class Topics:
    """A topic with an odd, a cut and an empty partition, a compacted topic, an idempotent producer,
    and groups with and without a member."""

    def __init__(self, c: Cluster) -> None:
        k = connect(c).create("orders", 2, **SETTINGS["orders"])
        k.create("prices", max_compaction_lag_ms=1, **SETTINGS["prices"])
        k.write("prices", PRICES[:-len(RECENT)])
        k.write("orders", ODD)
        self.cluster_id, self.producer = c.status()["cluster_id"], k.producer_id()[1]
        self.orders: list[Record] = []
        for _ in range(3):
            self.produce(c, len(self.orders))
        equal((k.grow("orders", 3), k.cut("orders", FIRST_OFFSET, 1)), (0, (0, FIRST_OFFSET)),
              "CreatePartitions and DeleteRecords")
        self.member, self.assignment = only_member(k, "readers", "orders")
        equal(self.member.commit("orders", {0: 5, 1: 6}, "early")
              + Group(k, "idle").commit("prices", {0: 3}), [0] * 3, "the commits")

    def produce(self, c: Cluster, first: int) -> None:
        """Sends the producer's batch with that first sequence, which is also its offset."""
        records = [r._replace(partition=1) for r in numbered(10, first, size=200)]
        data = batch(records, producer=(self.producer, EPOCH, first))
        equal(retried(c, lambda k: k.produce("orders", data, 1)), (0, first), "the batch's offset")
        self.orders[first:first + 10] = records

    def connect(self, c: Cluster) -> wire.Connection:
        """Waits until the leader has loaded the groups."""
        def has_loaded() -> bool:
            self.member.k = connect(c)
            return self.member.fetch()[0] == 0

        wait(has_loaded, 20, "the coordinator answers")
        return self.member.k

    def add_recent(self, c: Cluster) -> None:
        """Waits for the compaction. Then adds records and a commit that stay in the WAL."""
        becomes(lambda: connect(c).read("prices"), KEPT, 20, "the kept records")
        k = self.connect(c)
        equal(k.set("prices", max_compaction_lag_ms=3600_000), 0, "the change")
        k.write("prices", RECENT)
        self.produce(c, len(self.orders))
        equal(self.member.commit("orders", {1: 25}, "late"), [0], "the commit")

    def check(self, c: Cluster) -> None:
        """Changes nothing, except that a restored member gets a port."""
        if "--kafka-listen" not in c[1].extra:
            restart_with_port(c)
        for first in range(0, len(self.orders), 10):  # repetitions
            self.produce(c, first)
        k = self.connect(c)
        equal(k.topics([*SETTINGS]), {"orders": (0, 3), "prices": (0, 1)}, "the partitions")
        for topic, settings in SETTINGS.items():
            equal(settings.items() - k.settings(topic)[1].items(), set(), f"settings of {topic}")
        equal([k.read("orders"), k.read("orders", FIRST_OFFSET, 1), k.read("orders", 0, 2)],
              [ODD, self.orders[FIRST_OFFSET:], []], "the records of the partitions")
        equal([k.offset("orders", time, 1) for time in (wire.EARLIEST, PAST + 15, wire.LATEST)],
              [(0, FIRST_OFFSET), (0, 15), (0, len(self.orders))], "the offsets")
        equal(k.read("prices"), KEPT + RECENT, "the compacted topic")
        equal((self.member.fetch(), Group(k, "idle").offsets()),
              ((0, {"orders": (5, "early", 0), "orders#1": (25, "late", 0)}), {"prices": 3}),
              "the committed offsets")
        if c.status()["cluster_id"] == self.cluster_id:  # after a restore, members join again
            equal((self.member.heartbeat(), self.member.sync()), (0, (0, self.assignment)),
                  "the member in its old generation")

    def go_on(self, c: Cluster) -> None:
        """Checks that the producer, the groups and the compaction continue."""
        stale = batch(numbered(1), producer=(self.producer, EPOCH - 1, 0))
        equal(retried(c, lambda k: k.produce("orders", stale, 1))[0], wire.FENCED, "an old epoch")
        self.produce(c, len(self.orders))
        k = self.connect(c)
        g = only_member(k, "readers", "orders")[0]
        equal((g.commit("orders", {0: 7}), g.offsets()), ([0], {"orders": 7, "orders#1": 25}),
              "the commit of a restarted member")
        newer = [r._replace(offset=len(PRICES) + i) for i, r in enumerate(KEPT[:2])]
        k.write("prices", newer)
        equal(k.set("prices", max_compaction_lag_ms=1), 0, "the change")
        becomes(lambda: connect(c).read("prices"), [*KEPT[2:], RECENT[-1], *newer], 20,
                "the records after another compaction")
