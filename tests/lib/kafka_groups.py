"""The requests of Kafka's consumer groups, on a Connection of kafka_wire.py."""

from harness import equal, wait
from kafka_wire import FIND_COORDINATOR, pack

COMMIT, FETCH, JOIN, HEARTBEAT, LEAVE, SYNC, DESCRIBE, LIST, DELETE, FORGET = (
    8, 9, *range(11, 17), 42, 47)
LOADING, UNAVAILABLE, NOT_COORDINATOR = TRY_AGAIN = 14, 15, 16
OLD_GENERATION, OTHER_PROTOCOL, INVALID_NAME, UNKNOWN_MEMBER, INVALID_SESSION, REBALANCING = range(
    22, 28)
LONG_METADATA, GROUP_DENIED, NOT_EMPTY, NO_GROUP = 12, 30, 68, 69
GROUP_FULL, FENCED_INSTANCE, SUBSCRIBED = 81, 82, 86
LONG_MS = 1_800_000
SUBSCRIPTION = pack("h[s]y", 0, ["a"], None)
HOSTILE = '"\\\n\t\x1b[2J<img src=x>\udcff'


def subscription(*topics):
    return pack("h[s]y", 0, topics, b"")


def assignment(**partitions):
    return pack("h[s[i]]y", 0, list(partitions.items()), b"")


def listed(k):
    _, error, found = k.send(LIST, 2).receive("ih[ss]")
    equal(error, 0, "the error of ListGroups")
    return sorted(name for name, _ in found)


class Group:
    """One client's view of a group: an outsider until it joins. Methods return the error code,
    alone or as their first value."""

    def __init__(self, k, name, instance=None):
        self.k, self.name, self.instance, self.id, self.generation = k, name, instance, "", -1

    def head(self):
        return pack("siss", self.name, self.generation, self.id, self.instance)

    def coordinator(self):
        return self.k.send(FIND_COORDINATOR, 0, pack("s", self.name)).receive("hisi")

    def send_join(self, metadata=SUBSCRIPTION, session_ms=LONG_MS, protocol="range"):
        self.k.send(JOIN, 5, pack("siisss[sy]", self.name, session_ms, LONG_MS, self.id,
                                  self.instance, "consumer", [(protocol, metadata)]))
        return self

    def joined(self):
        """Returns the error, the leader, and {id: metadata} of the members."""
        _, error, generation, _, leader, own_id, members = self.k.receive("ihisss[ssy]")
        if not error:
            self.id, self.generation = own_id, generation
        return error, leader, {m[0]: m[2] for m in members}

    def join(self, *args, **fields):
        return self.send_join(*args, **fields).joined()

    def send_sync(self, assignments=()):
        self.k.send(SYNC, 3, self.head() + pack("[sy]", list(dict(assignments).items())))
        return self

    def synced(self):
        return self.k.receive("ihy")[1:]

    def sync(self, assignments=()):
        return self.send_sync(assignments).synced()

    def enter(self, assigned=b"all"):
        """Becomes the only member of a stable group."""
        equal((self.join()[0], self.sync({self.id: assigned})), (0, (0, assigned)), "joining")
        return self

    def heartbeat(self):
        return self.k.send(HEARTBEAT, 3, self.head()).receive("ih")[1]

    def await_rebalance(self):
        wait(lambda: self.heartbeat() == REBALANCING, 10, "a rebalance")

    def leave(self):
        return self.k.send(LEAVE, 0, pack("ss", self.name, self.id)).receive("h")

    def commit(self, topic, offsets, note=""):
        """`offsets` maps partitions to their positions. Returns the error of each."""
        body = pack("[s[iqis]]", [(topic, [(p, n, -1, note) for p, n in offsets.items()])])
        results = self.k.send(COMMIT, 7, self.head() + body).receive("i[s[ih]]")[1][0][1]
        return [error for _, error in results]

    def fetch(self, topic=None, *partitions):
        """Returns the error, and {log: (offset, note, error)}. Without a topic, it asks for all."""
        body = pack("s[s[i]]", self.name, topic and [(topic, partitions)])
        _, topics, error = self.k.send(FETCH, 3, body).receive("i[s[iqsh]]h")
        return error, {f"{name}#{p[0]}" if p[0] else name: p[1:]
                       for name, found in topics for p in found}

    def offsets(self):
        error, found = self.fetch()
        equal(error, 0, "the error of OffsetFetch")
        return {log: values[0] for log, values in found.items()}

    def forget(self, topic, partition=0):
        """Sends OffsetDelete. Returns the error of the group, and those of the partitions."""
        body = pack("s[s[i]]", self.name, [(topic, [partition])])
        error, _, topics = self.k.send(FORGET, 0, body).receive("hi[s[ih]]")
        return error, [p[1] for _, found in topics for p in found]

    def describe(self):
        """Returns the error, the state, and {id: assignment} of the members."""
        (g,) = self.k.send(DESCRIBE, 0, pack("[s]", [self.name])).receive("[hssss[sssyy]]")
        return g[0], g[2], {m[0]: m[4] for m in g[5]}

    def delete(self):
        return self.k.send(DELETE, 0, pack("[s]", [self.name])).receive("i[sh]")[1][0][1]
