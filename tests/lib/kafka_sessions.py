"""A consumer of one topic that sends each Fetch by hand, with a fetch session and a rack."""

import collections

from harness import equal, wait
from kafka_wire import FETCH, Connection, pack, records_of

NO_SESSION, WRONG_EPOCH = 70, 71
Answer = collections.namedtuple("Answer", "error start end records replica", defaults=([], -1))


def failed(error):
    return Answer(error, -1, -1)


class Session:
    def __init__(self, k, topic="a", rack=""):
        self.k, self.topic, self.rack, self.id, self.epoch = k, topic, rack, 0, 0

    def send(self, offsets=None, forget=(), wait_ms=0, max_bytes=1 << 30):
        """`offsets` maps partitions to their new positions."""
        asked = [(p, -1, offset, -1, 1 << 30) for p, offset in (offsets or {}).items()]
        self.k.send(FETCH, 11, pack(
            "iiiibii[s[iiqqi]][s[i]]s", -1, wait_ms, 1, max_bytes, 0, self.id, self.epoch,
            [(self.topic, asked)] if asked else [], [(self.topic, forget)] if forget else [],
            self.rack))
        return self

    def receive(self):
        """Returns {partition: Answer}, or the error of the whole reply."""
        _, error, session, topics = self.k.receive("ihi[s[ihqqq[qq]iy]]")
        if error:
            equal((session, topics), (0, []), "the rest of a reply with an error")
            return error
        self.id, self.epoch = session, self.epoch + 1 if session else 0
        return {p: Answer(error, start, end, records_of(data, p), replica) for _, found in topics
                for p, error, end, _, start, _, replica, data in found}

    def fetch(self, *args, **options):
        return self.send(*args, **options).receive()

    def ask(self, offset=0):
        """Returns the answer for partition 0 in a Fetch that ends the session."""
        self.epoch = -1
        return self.fetch({0: offset})[0]


def session_at(node, rack=""):
    return Session(Connection(node.kafka_port), rack=rack)


def preferred(leader, rack):
    """Returns the member to which a new consumer is sent; -1: none."""
    return session_at(leader, rack).ask().replica


def await_offer(leader, node, rack):
    wait(lambda: preferred(leader, rack) == node.id, 20, f"consumers go to member {node.id}")
