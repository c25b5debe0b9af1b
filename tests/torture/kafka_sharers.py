"""Java, librdkafka and franz-go share one group, during the faults of kafka_clients.py. They are
killed and paused, too. No record may be lost, held by two consumers at once, or delivered to a
fetch that began after its confirmed end. Clients fetch ahead, so a proxy takes the times. Needs
root.
"""

import collections
import contextlib
import dataclasses
import io
import itertools
import math
import signal
import socket
import threading
import time
from collections.abc import Iterator

from common import Loss, Torture, check, sound, timed, wait
from kafka_clients import BROKERS, PATIENCE_S, PORT, TOPIC, KafkaLoop, Producer
from kafka_delays import hang_up, in_background, listen
from kafka_messages import Codec, Message, served_apis
from kafka_shares import ACCEPT, REJECT, RENEW, configure, share_offsets
from kafka_wire import NOT_LEADER, Connection
from sharing import SHARERS, ShareConsumer

GROUP, LOCK_S = "g", 3
APIS = {api.key: api for api in map(served_apis().__getitem__, ("ShareFetch", "ShareAcknowledge"))}
TREATMENTS = {"": 900, "/release": 80, "/reject": 19, "/renew": 0.5}  # with their weights
Place = tuple[int, int]  # a partition and an offset


@dataclasses.dataclass
class Session:
    client: str
    alive_s: float = 0  # the beginning of its last request that a leader has served


@dataclasses.dataclass
class Delivery:
    session: Session
    member: str
    asked_s: float
    answered_s: float
    returned_s: float = math.inf  # the beginning of its first acknowledgement, except renewals

    def held_until_s(self) -> float:
        """The consumer has held the record at least from answered_s until this time."""
        return min(self.asked_s + LOCK_S - 0.1, self.returned_s, self.session.alive_s)


def acknowledgements(request: Message) -> Iterator[tuple[Place, int]]:
    for p in (p for topic in request.topics for p in topic.partitions):
        for a in p.acknowledgement_batches:
            for offset, kind in zip(range(a.first_offset, a.last_offset + 1),
                                    itertools.cycle(a.acknowledge_types)):
                yield (p.partition_index, offset), kind


class Tap:
    """A proxy that notes each request and each reply, before it passes them on."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.deliveries: dict[Place, list[Delivery]] = collections.defaultdict(list)
        self.finished: set[Place] = set()  # a consumer has sent an acceptance or a rejection
        self.confirmed_s: dict[Place, float] = {}  # the first confirmation of one

    def note_request(self, request: Message, now_s: float) -> None:
        for place, kind in acknowledgements(request):
            if kind in (ACCEPT, REJECT):
                self.finished.add(place)
            for d in self.deliveries[place]:
                if d.member == request.member_id and kind != RENEW:
                    d.returned_s = min(d.returned_s, now_s)

    def note_reply(self, request: Message, session: Session, asked_s: float,
                   reply: Message) -> None:
        now_s = time.monotonic()
        answers = {p.partition_index: p for topic in reply.responses for p in topic.partitions}
        if not reply.error_code and all(p.error_code != NOT_LEADER for p in answers.values()):
            session.alive_s = asked_s
        for place, kind in acknowledgements(request):
            p = answers.get(place[0])
            if kind in (ACCEPT, REJECT) and p and not p.get("acknowledge_error_code", p.error_code):
                self.confirmed_s.setdefault(place, now_s)
        for index, p in answers.items():
            for a in p.get("acquired_records", ()):
                for offset in range(a.first_offset, a.last_offset + 1):
                    self.deliveries[index, offset].append(
                        Delivery(session, request.member_id, asked_s, now_s))

    def serve(self, near: socket.socket, member: tuple[str, int]) -> None:
        def frames(source: socket.socket, target: socket.socket) -> Iterator[io.BytesIO]:
            """Passes each frame on after the caller has seen it."""
            with contextlib.suppress(OSError), source.makefile("rb") as stream:
                source.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                while len(size := stream.read(4)) == 4 and (
                        len(data := stream.read(n := int.from_bytes(size))) == n):
                    yield io.BytesIO(data)
                    target.sendall(size + data)
            hang_up(near, far)

        def pass_replies() -> None:
            for frame in frames(far, near):
                if call := calls.pop(frame.read(4), None):
                    codec, api, *rest = call
                    codec.decode([], frame)
                    with self.lock:
                        self.note_reply(*rest, codec.decode(api.reply.fields, frame))

        calls, session = {}, Session("")
        with contextlib.suppress(OSError), near, socket.create_connection(member, 2) as far:
            far.settimeout(None)
            in_background(pass_replies)
            for frame in frames(near, far):
                if not (api := APIS.get(int.from_bytes(frame.read(2)))):
                    continue
                codec, number = Codec(api.request, int.from_bytes(frame.read(2))), frame.read(4)
                client = frame.read(int.from_bytes(frame.read(2))).decode()
                codec.decode([], frame)
                request = codec.decode(api.request.fields, frame)
                if request.share_session_epoch == 0:
                    session = Session(client)
                with self.lock:
                    calls[number] = codec, api, request, session, (now_s := time.monotonic())
                    self.note_request(request, now_s)

    def judge(self, place: Place) -> None:
        what = f"offset {place[1]} of partition {place[0]}"
        sound(place in self.finished, f"{what} has ended, but no consumer has finished it")
        for d in self.deliveries[place]:
            sound(d.asked_s < self.confirmed_s.get(place, math.inf),
                  f"{what} was delivered after its end at {self.confirmed_s.get(place)}: {d}")
        for a, b in itertools.permutations(self.deliveries[place], 2):
            # The member has leased the record to b during b's fetch, and b has held it afterwards.
            sound(not (a.answered_s < max(b.asked_s, b.held_until_s())
                       and max(a.answered_s, b.answered_s) < a.held_until_s()),
                  f"{what} was held twice at once: {a}, and {b}")


class ShareLoop(KafkaLoop):
    EVENTS = (*KafkaLoop.EVENTS, ("kill_consumer", 6), ("pause_consumer", 6))
    OPENINGS = ("lose_replies", "upset_consumers", "isolate_leader", "cut_all")

    def __init__(self, t: Torture) -> None:
        self.commands = {kind: program() for kind, program in SHARERS.items()}
        super().__init__(t)
        self.tap, self.consumers = Tap(), []
        self.sharers: list[tuple[str, ShareConsumer]] = []  # including the killed ones
        self.proxies = {node.id: listen(self.tap.serve, (node.host, PORT))
                        for node in self.cluster.nodes}
        for node in self.cluster.nodes:
            node.extra += ["--kafka-advertise", self.proxies[node.id]]

    def connect(self) -> Connection:
        return Connection(int(self.proxies[self.cluster.leader().id].split(":")[1]))

    def add(self, kind: str) -> None:
        sharer = ShareConsumer(self.t, f"{kind}-{len(self.sharers)}",
                               [*self.commands[kind], BROKERS, GROUP, TOPIC, "explicit"])
        self.t.children.append(sharer.process)
        self.sharers.append((kind, sharer))

    def any_sharer(self, fate: str) -> tuple[str, ShareConsumer]:
        self.totals[f"consumers {fate}"] += 1
        return self.rng.choice([pair for pair in self.sharers if not pair[1].may_end])

    def kill_consumer(self) -> None:
        kind, sharer = self.any_sharer("killed")
        sharer.update().may_end = True
        sharer.process.kill()
        self.add(kind)

    def pause_consumer(self) -> None:
        """Returns at once. A long pause outlasts the consumer's locks."""
        send = self.any_sharer("paused")[1].process.send_signal
        send(signal.SIGSTOP)
        threading.Timer(self.rng.choice((1, LOCK_S + 2)), send, [signal.SIGCONT]).start()

    def upset_consumers(self) -> None:
        self.kill_consumer()
        self.pause_consumer()
        self.pause_leader()

    def write(self, producer: Producer) -> None:
        while self.is_running:
            producer.send(producer.rng.choices([*TREATMENTS], [*TREATMENTS.values()],
                                               k=producer.rng.choice((1, 1, 10))))
            time.sleep(producer.rng.uniform(0, 0.03))

    def has_finished(self) -> bool:
        for _, sharer in self.sharers:
            sharer.update()
        with contextlib.suppress(ConnectionError), contextlib.closing(self.connect()) as k:
            return share_offsets(k, GROUP) == {(TOPIC, p): (len(log), 0)
                                               for p, log in enumerate(self.logs)}
        return False

    def check_round(self) -> None:
        super().check_round()
        wait(self.has_finished, 2 * PATIENCE_S, "the group finishes all records", 0.3, Loss)
        seen = {key for _, sharer in self.sharers for key in sharer.update().counts}
        with self.tap.lock:
            for partition, log in enumerate(self.logs):
                for offset, (key, _) in enumerate(log):
                    sound(key in seen, f"no consumer has got {key}")
                    self.tap.judge((partition, offset))

    def run(self) -> None:
        self.begin()
        configure(self.connect(), GROUP, {"share.record.lock.duration.ms": 1000 * LOCK_S,
                                          "share.delivery.count.limit": 100})
        self.producers = [Producer(self.t, "librdkafka", self.programs["librdkafka"])]
        for kind in SHARERS:
            self.add(kind)
        wait(lambda: self.producers[0].send([""]) and all(
            sharer.update().confirmed for _, sharer in self.sharers), PATIENCE_S,
             "each client accepts a record")
        while self.rounds < len(self.OPENINGS) or self.t.time_left() > PATIENCE_S:
            self.round(self.rng.uniform(2, 12))
            self.check_round()
            self.rounds += 1
        with self.tap.lock:
            for place, deliveries in self.tap.deliveries.items():
                self.totals["confirmed"] += place in self.tap.confirmed_s
                self.totals["delivered again"] += len(deliveries) - 1
                for d in deliveries:
                    self.totals[f"held by {d.session.client}"] += d.held_until_s() > d.answered_s
        for kind in SHARERS:
            check(self.totals[f"held by {kind}"], f"the proxy has seen no records of {kind}")
        self.end()


TESTS = {"three_clients": timed(lambda t: ShareLoop(t).run(), short_s=110, share=12)}
