"""The clients of the soak test: librdkafka and replog's Python client, each in a thread."""

import collections
import concurrent.futures
import contextlib
import datetime
import functools
import itertools
import random
import sys
import threading
import time

import clients
from harness import check, sound
from ledger import ABORTED, Cursor, SharedCursor, Stream
from python_client import MODULE

sys.path.insert(0, MODULE)
LANES = range(2)  # the partitions of each topic, and the keys of the ordered jobs
# Records a second in each lane, and the codec. Transactions copy the orders to both BOOKS.
TOPICS = {"events": (60, "zstd"), "clicks": (40, "lz4"), "state": (10, "snappy"),
          "orders": (10, "none"), "photos": (1 / 30, "none")}
BOOKS, COMPACTED = ("debits", "credits"), ("state", "credits")
LARGE, MAX_MESSAGE_BYTES = "photos", 12 << 20
SHARE_GROUP, SHARED = "app-sharers", "clicks"
# The clients of these topics log in with a password, and have only ACLs. Others have a certificate.
MECHANISMS, USER, PASSWORD = {"clicks": "SCRAM-SHA-512", LARGE: "PLAIN"}, "ann", "open-sesame"
LOGS = {"default": 10, "app-timers": 5, "app-jobs": 1}  # like TOPICS, through replog's own port
TICK_S, DELAY_S = 0.3, 3
LIFE_S = 20  # of a client that comes and goes, on average
PATIENCE_S = 75  # without progress
SESSION_S = 45 + 5  # of a member of a group, and the rebalance after its end
GRANTS = ", ".join([*(f"append topic {name}" for name in (*TOPICS, *BOOKS)
                      if name not in MECHANISMS), "admin app-*"])
COORDINATOR_ERRORS = ("NOT_COORDINATOR", "COORDINATOR_NOT_AVAILABLE", "_WAIT_COORD", "_TRANSPORT",
                      "COORDINATOR_LOAD_IN_PROGRESS", "_TIMED_OUT", "_TIMED_OUT_QUEUE")


class NoCoordinator(Exception):
    """librdkafka has given up fetching committed offsets in an outage. That ends its consumer."""


class Traffic:
    def __init__(self, c, brokers, keys, retention_s):
        import replog  # only in the process of the test, because it starts threads
        self.lib, self.k, self.retention_s = replog, clients.module("confluent_kafka"), retention_s
        self.endpoints, self.brokers = c.endpoints, brokers
        self.files = [keys.path(name) for name in ("ca.crt", "app.crt", "app.key")]
        self.streams = {name: [Stream(f"{name}/{i}", name == "state", name == LARGE) for i in LANES]
                        for name in (*TOPICS, *LOGS)}
        self.cursors, self.tasks, self.counts = [], [], collections.Counter()
        self.group_counters = []
        self.latencies = {"Kafka": [], "gRPC": []}  # in seconds, since the last sample
        self.is_writing, self.ended, self.began = True, threading.Event(), time.monotonic()

    def connect(self, topic=None):
        is_user = topic in MECHANISMS
        return self.lib.Client(self.endpoints, timeout=PATIENCE_S,
                               tls=self.lib.Tls(*self.files[:1 if is_user else None]),
                               token=f"{USER}:{PASSWORD}" if is_user else None)

    def settings(self, topic):
        ca, certificate, key = self.files
        login = {"security.protocol": "SSL", "ssl.certificate.location": certificate,
                 "ssl.key.location": key}
        if topic in MECHANISMS:
            login = {"security.protocol": "SASL_SSL", "sasl.mechanism": MECHANISMS[topic],
                     "sasl.username": USER, "sasl.password": PASSWORD}
        return {"bootstrap.servers": self.brokers, "log_level": 2, "ssl.ca.location": ca,
                "reconnect.backoff.max.ms": 1000, "socket.timeout.ms": 10_000, **login}

    def start(self, function, *args):
        """Unlike the threads of a pool, a daemon cannot delay the end of a failed test."""
        def run():
            try:
                task.set_result(function(*args))
            except Exception as error:
                task.set_exception(error)

        self.tasks.append(task := concurrent.futures.Future())
        threading.Thread(target=run, daemon=True).start()
        return task

    def streams_of(self, name):
        return self.streams["orders" if name in BOOKS else name]

    def track(self, reader, name, kind=Cursor):
        self.cursors += (made := [kind(reader, stream) for stream in self.streams_of(name)])
        return made

    def ticks(self, seconds=TICK_S, life_s=float("inf")):
        """Varies the pauses, so that the threads do not fall into step."""
        end = time.monotonic() + life_s * random.uniform(0.5, 1.5)
        while time.monotonic() < end and not self.ended.wait(seconds * random.uniform(0.5, 1.5)):
            yield

    def write(self, name, rate, port, connect, send):
        """Keeps a fixed rate, and catches up after an outage. `send` awaits the acknowledgement."""
        streams = self.streams[name]
        while not self.ended.is_set():
            with connect() as client:
                for turn, _ in enumerate(self.ticks(life_s=LIFE_S)):
                    if not self.is_writing:
                        return
                    first, now = streams[0].sent, time.monotonic()
                    if (end := int((now - self.began) * rate)) == first:
                        continue
                    for stream in streams:
                        stream.sent = end
                    send(client, name, [(i, n, *streams[i].record(n))
                                        for i in LANES for n in range(first, end)])
                    if turn > 2:  # the first call includes the start of the client
                        self.latencies[port].append(time.monotonic() - now)
                    for stream in streams:
                        stream.acknowledged = end

    # -- Kafka's port

    def producer(self, topic, codec, more=()):
        limit = {"message.max.bytes": MAX_MESSAGE_BYTES} if topic == LARGE else {}
        made = self.k.Producer({**self.settings(topic), "enable.idempotence": True,
                                "compression.type": codec, **limit, **dict(more)})
        return contextlib.nullcontext(made)

    @contextlib.contextmanager
    def consumer(self, topic, group, more=()):
        made = self.k.Consumer({
            **self.settings(topic), "group.id": f"app-{group}", "enable.auto.commit": False,
            "auto.offset.reset": "earliest", "isolation.level": "read_committed",
            "queued.max.messages.kbytes": 1024, "fetch.queue.backoff.ms": 100, "check.crcs": True,
            "max.partition.fetch.bytes": 256 << 10, **dict(more)})
        with contextlib.closing(made), contextlib.suppress(NoCoordinator):
            yield made

    def produce(self, producer, topic, records):
        errors = []
        for lane, _, key, value in records:
            producer.produce(topic, value, key, lane, on_delivery=lambda e, _: errors.append(e))
        check(not producer.flush(PATIENCE_S) and not any(errors), f"{topic}: {errors[-3:]}")

    def polled(self, consumer):
        """Yields the lane and number of each waiting record. A lane's end has no number."""
        while (m := consumer.poll(0)) is not None:
            if error := m.error():
                if not m.topic() and error.name() in COORDINATOR_ERRORS:
                    raise NoCoordinator
                check(error.code() == self.k.KafkaError._PARTITION_EOF, f"{m.topic()}: {error}")
            yield m.partition(), None if error else self.streams_of(m.topic())[
                m.partition()].number_of(m.key(), m.value(),
                                         None if m.topic() in BOOKS else m.offset())

    def consume(self, topic, cursors, rack):
        with self.consumer(topic, "unused", {"client.rack": rack}) as consumer:
            consumer.assign([self.k.TopicPartition(topic, i, 0) for i in LANES])
            for _ in self.ticks():
                for lane, n in self.polled(consumer):
                    cursors[lane].see(n)

    def member(self, protocol, topic, cursors, member, life_s):
        while not self.ended.is_set():
            ends = {}
            with self.consumer(topic, protocol, {"group.protocol": protocol}) as consumer:
                consumer.subscribe([topic], lambda _, new: [cursors[p.partition].assign(member)
                                                            for p in new], lambda *_: ends.clear())
                for _ in self.ticks(life_s=life_s):
                    for lane, n in self.polled(consumer):
                        cursors[lane].see(n, member)
                        ends[lane] = self.k.TopicPartition(topic, lane, n + 1)
                    with contextlib.suppress(self.k.KafkaException):  # the next tick repeats it
                        for p in ends and consumer.commit(offsets=[*ends.values()],
                                                          asynchronous=False):
                            if not p.error:
                                cursors[p.partition].commit(ends.pop(p.partition).offset)
                                self.counts[f"{protocol} commits"] += 1

    def share(self, cursors, life_s):
        """Releases a few records. An acceptance counts when it is sent, because an unconfirmed one
        may have been stored."""
        settings = {**self.settings(SHARED), "group.id": SHARE_GROUP,
                    "share.acknowledgement.mode": "explicit"}
        while not self.ended.is_set():
            with self.k.ShareConsumer(settings) as consumer:
                consumer.subscribe([SHARED])
                for _ in self.ticks(life_s=life_s):
                    with contextlib.suppress(self.k.KafkaException):  # the next tick goes on
                        self.acknowledge(consumer, cursors)

    def acknowledge(self, consumer, cursors):
        for m in consumer.poll(TICK_S):
            check(not m.error(), f"{SHARE_GROUP}: {m.error()}")
            cursor, kinds = cursors[m.partition()], self.k.AcknowledgeType
            n = cursor.stream.number_of(m.key(), m.value(), m.offset())
            is_accepted = random.random() >= 0.01
            consumer.acknowledge(m, kinds.ACCEPT if is_accepted else kinds.RELEASE)
            if is_accepted:
                cursor.see(n)
        self.counts["shared commits"] += any(not e for e in consumer.commit_sync().values())

    def visit(self, protocol):
        """Each new group reads the oldest records, which are archived, and commits as it leaves."""
        for i, _ in enumerate(self.ticks(LIFE_S / 2)):
            settings = {"group.protocol": protocol, "enable.auto.commit": True}
            with self.consumer("events", f"visit-{protocol}-{i}", settings) as consumer:
                consumer.subscribe(["events"])
                any([*itertools.islice(self.polled(consumer), 100)] for _ in self.ticks())
                self.counts[f"{protocol} visits"] += 1

    def book(self, producer, consumer, cursors):
        producer.init_transactions(PATIENCE_S)
        consumer.assign([self.k.TopicPartition("orders", i) for i in LANES])
        for cursor in cursors:
            cursor.assign()
        for turn, _ in enumerate(self.ticks(life_s=LIFE_S)):
            orders = [*self.polled(consumer)]
            for lane, n in orders:
                cursors[lane].see(n)
            for aborts in orders and [True] * (turn % 3 == 0) + [False]:
                producer.begin_transaction()
                for topic, (lane, n) in itertools.product(BOOKS, orders):
                    key, value = cursors[lane].stream.record(n)
                    producer.produce(topic, ABORTED if aborts else value, key, lane)
                producer.flush(PATIENCE_S)
                producer.send_offsets_to_transaction(
                    [self.k.TopicPartition("orders", i, n + 1) for i, n in dict(orders).items()],
                    consumer.consumer_group_metadata())
                (producer.abort_transaction if aborts else producer.commit_transaction)()
                self.counts["aborts" if aborts else "transactions"] += 1
            for lane, n in orders:
                cursors[lane].commit(n + 1)

    def teller(self, cursors):
        """Takes new transactional ids, but keeps its id after an error to fence the last try."""
        i = 0
        for _ in self.ticks():
            settings = {"transactional.id": f"app-teller-{i}", "transaction.timeout.ms": 20_000}
            with (self.producer("debits", "gzip", settings) as producer,
                  self.consumer("orders", "tellers") as consumer):
                try:
                    self.book(producer, consumer, cursors)
                    i += 1
                except self.k.KafkaException as error:
                    print(f"the teller begins again: {error}")

    def audit(self, topic, cursors):
        """Reads a compacted topic from its beginning."""
        for _, lane in zip(self.ticks(LIFE_S), itertools.cycle(LANES)):
            # librdkafka reports the end only after an empty fetch, so that must not await a write.
            settings = {"enable.partition.eof": True, "fetch.wait.max.ms": 5}
            with self.consumer(topic, "unused", settings) as consumer:
                least_end = cursors[lane].next
                consumer.assign([self.k.TopicPartition(topic, lane, self.k.OFFSET_BEGINNING)])
                numbers = [*itertools.takewhile(lambda n: n is not None, (
                    n for _ in self.ticks() for _, n in self.polled(consumer)))]
            if not self.ended.is_set():
                cursors[lane].stream.check_compacted(numbers, least_end)
                self.counts[f"audits of {topic}"] += 1
                self.compacted[topic] = least_end - len(numbers)

    # -- replog's own port. A key is the lane, and for a timer also the number.

    def append(self, client, name, records):
        due = datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=DELAY_S)
        timer = {"at": due, "ttl": DELAY_S, "event_time_ms": int(due.timestamp() * 1000)}
        (client if name == "default" else client.log(name)).append(*(
            self.lib.put(f"{lane} {n}", value, **timer) if name == "app-timers"
            else self.lib.put(f"{lane}", value) for lane, n, _, value in records))

    def work(self, client):
        with client.log("app-jobs").work("app") as worker:
            self.start(lambda: self.ended.wait() and worker.stop())
            for job in worker:
                with contextlib.suppress(self.lib.LeaseLost):
                    if random.random() < 0.01:
                        job.release()
                    else:
                        job.done(self.lib.put(job.key, job.value), log=client.log("app-results"))

    def follow(self, log, cursors, expiries=None):
        with log.read(follow=True) as reader:
            for r in (r for _ in self.ticks() for r in reader.poll_batch(10_000, TICK_S) if r.key):
                lane, n = int(r.key[:1]), int((r.value or r.key[2:]).split()[0])
                if r.op == "DELETE":
                    expiries[lane].see(n)
                    continue
                stream = cursors[lane].stream
                cursors[lane].see(stream.number_of(stream.record(n)[0], r.value))
                sound(not expiries or time.time() * 1000 >= r.event_time_ms, f"{r} is early")

    def reread(self, topic, cursors):
        """Reads each record again before its retention ends, and so after further faults."""
        offsets, rate = [0 for _ in LANES], TOPICS.get(topic, TOPICS["orders"])[0]
        client, lag = self.connect(topic), int(rate * (self.retention_s - PATIENCE_S - LIFE_S))
        for _, lane in zip(self.ticks(3), itertools.cycle(LANES)):
            log, cursor = client.log(f"{topic}#{lane}"), cursors[lane]
            count = cursor.stream.acknowledged - self.is_writing * lag - cursor.next
            for r in log.read(from_offset=offsets[lane], count=count) if count > 0 else ():
                cursor.see(cursor.stream.number_of(r.key, r.value))
                offsets[lane] = r.offset + 1

    # -- all together

    def begin(self):
        client, self.compacted = self.connect(), dict.fromkeys(COMPACTED, 0)
        for name in ("app-jobs", "app-results", "app-timers"):
            client.create_log(name, retain_ms=self.retention_s * 1000)
        client.log("app-jobs").create_consumer("app", shared=True, ordered=True, lease_ms=5000,
                                               attempts=1000)
        for name, (rate, codec) in TOPICS.items():
            self.start(self.write, name, rate, "Kafka",
                       functools.partial(self.producer, name, codec), self.produce)
        for name, rate in LOGS.items():
            self.start(self.write, name, rate, "gRPC", self.connect, self.append)
        self.writers = self.tasks[:]
        for protocol, topic in (("classic", "events"), ("consumer", "clicks")):
            cursors = self.track(f"the {protocol} group", topic)
            self.group_counters += [f"{protocol} commits", *(cursor.name for cursor in cursors)]
            for member, life_s in enumerate((float("inf"), LIFE_S)):
                self.start(self.member, protocol, topic, cursors, member, life_s)
            self.start(self.visit, protocol)
            self.start(self.work, client)
            self.counts.update({f"{protocol} commits": 0, f"{protocol} visits": 0})
        cursors = self.track("the share group", SHARED, SharedCursor)
        self.counts["shared commits"] = 0
        for life_s in (float("inf"), LIFE_S):
            self.start(self.share, cursors, life_s)
        self.start(self.teller, self.track("the teller", "orders"))
        for rack, topic in zip((1, 2, 3, 2), ("state", *BOOKS, LARGE)):
            self.start(self.consume, topic, cursors := self.track(topic, topic), str(rack))
            if topic in COMPACTED:
                self.counts[f"audits of {topic}"] = 0
                self.start(self.audit, topic, cursors)
        self.start(self.follow, client, self.track("the reader", "default"))
        self.start(self.follow, client.log("app-results"), self.track("results", "app-jobs"))
        self.start(self.follow, client.log("app-timers"), self.track("timers", "app-timers"),
                   self.track("expiries", "app-timers"))
        self.live_cursors = self.cursors[:]
        for topic in ("events", "clicks", "debits", LARGE):
            self.start(self.reread, topic, self.track("the late reader", topic))

    def progress(self):
        """Returns counters that must keep rising. A stalled late reader fails by the retention."""
        return {**self.counts, **{cursor.name: cursor.next for cursor in self.live_cursors}}

    def excused(self, term_s):
        """Names the counters that may stand still `term_s` after an election. A member that leaves
        in an outage keeps its partitions for its session. As in Kafka, each new coordinator begins
        that session again."""
        return self.group_counters if term_s < SESSION_S else ()

    def raise_errors(self):
        for task in self.tasks:
            if task.done():
                task.result()

    def drain(self):
        """Ends the writers, and checks that each reader gets all acknowledged records."""
        self.is_writing = False
        concurrent.futures.wait(self.writers, PATIENCE_S)
        end = time.monotonic() + PATIENCE_S
        while time.monotonic() < end and any(c.next < c.stream.sent for c in self.cursors):
            self.raise_errors()
            time.sleep(TICK_S)
        self.ended.set()
        for task in self.tasks:
            task.result(PATIENCE_S)
        for cursor in self.cursors:
            cursor.check_complete()
