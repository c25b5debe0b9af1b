"""The kinds of data. Each row defines its logs, its running clients, its writes and its view."""

import copy
import functools
import itertools
import operator
import time

from harness import becomes, checkpoint_of, equal, sound, wait
from kafka_clusters import ODD
from kafka_codecs import LZ4
from kafka_consumers import Consumer, settle
from kafka_epochs import epoch_end, leader_epoch
from kafka_groups import UNKNOWN_MEMBER, Group, subscription
from kafka_messages import call
from kafka_shares import share_offsets
from kafka_transactions import PRODUCER_FENCED, UNKNOWN_ID
from kafka_wire import PAST, Record
from model import DAY_MS, SOON_S, Log
from running import Follower, Member, Producer, Sharer, Transaction, Worker, append
from stage import replog

HOUR_MS = 3_600_000
_numbers = itertools.count()


def records(*keys, size=0):
    """Returns records that differ from all earlier ones. "-KEY" is a tombstone."""
    return [Record(None if key is None else key.lstrip("-").encode(),
                   None if key and key[0] == "-" else (b"\xff%d" % n).ljust(size, b"."),
                   (("n", b"%d" % n), ("null", None), ("n", b"")), PAST + n)
            for key, n in zip(keys, _numbers)]


def mixture(size=0):
    """Returns a replaced, a deleted and a lasting key, which are not in the order of a scan."""
    n = next(_numbers)
    return records("same", f"gone-{n}", f"once-{n}", f"-gone-{n}", "again", size=size)


class Row:
    """Named logs, of which both protocols write and read the first topic."""

    name = ""  # in the table, and of the certificate of its clients
    role = "logs"
    LOGS = []  # the models of the new logs
    SETTINGS = {}  # of the topic, apart from its retention
    MEMBER = {}  # settings of the group's member
    CODEC = "none"  # of the running producer
    PRODUCER = {}  # its further settings
    LEVEL = 0  # the feature level that it needs, if the newest release lacks that

    def __init_subclass__(cls):
        cls.LOGS[0].is_wide = any(log.partition for log in cls.LOGS)

    def __init__(self, stage):
        self.stage, self.logs = stage, copy.deepcopy(self.LOGS)
        self.log, self.group = self.logs[0], f"{self.name}-readers"
        self.topic = self.log.topic
        self.partitions = [log for log in self.logs if log.topic == self.topic]
        self.grants = [f"read {self.group}", *(f"append {x.name}" for x in self.logs if x.name)]
        self.client, self.readers, self.producer, self.member = None, [], None, None
        self.seen = {}  # for each partition, its leader epoch and its records at the last check

    def expect(self, logs):
        """Replaces the content of the models, to which the running clients refer."""
        for own, log in zip(self.logs, copy.deepcopy(logs), strict=True):
            vars(own).update(vars(log))

    # ---- Writing

    def create(self):
        for log in self.logs:
            self.stage.admin.create_log(log.name, retain_ms=log.retain_ms, no_kv=not log.has_keys)

    def write_history(self):
        """Writes and drops the records that a log has lost before any client starts."""
        append(self.stage.admin, self.log, mixture())
        self.log.on(self.stage.admin).truncate(seq := self.stage.c.status()["commit_seq"])
        checkpoint_of(self.stage.c, seq)
        self.log.drop_before(self.log.end)

    def end_history(self):
        self.log.settle(self.stage.admin)

    def write(self):
        for log in self.partitions:
            append(self.client, log, mixture())
            self.producer.write(log, mixture())

    # ---- Running clients

    def native_readers(self):
        return [Follower(self.client, log) for log in self.logs]

    def start_native(self):
        if self.client:
            self.client.close()
        self.client = self.stage.client(self.name)
        self.readers = self.native_readers()

    def start_member(self):
        if self.member:
            self.member.client.close()
        self.member = Member(self.stage, self.name, self.group, self.partitions, **self.MEMBER)

    def start(self):
        """Starts or restarts all clients."""
        self.start_native()
        if self.topic:
            self.producer = Producer(self.stage, self.name, self.CODEC, **self.PRODUCER)
            self.start_member()

    def read(self):
        for reader in filter(None, [*self.readers, self.member]):
            reader.catch_up()

    # ---- The view

    def check(self):
        for log in self.logs:
            log.check_native(self.stage.admin)
        if self.topic:
            k = self.stage.kafka()
            equal(k.topics([self.topic]), {self.topic: (0, len(self.partitions))}, "the topic")
            for log in self.logs:
                log.check_kafka(k)
            self.check_epochs(k)
            self.check_settings(k)
            self.check_group(k, self.group)

    def check_epochs(self, k):
        """A consumer that has read everything goes back exactly to the first changed record."""
        for log in self.partitions:
            old, read = self.seen.get(log.partition, (-1, []))
            epoch = leader_epoch(k, self.topic, log.partition)
            sound(epoch >= old, f"the epoch of {log.name} falls from {old} to {epoch}")
            self.seen[log.partition] = epoch, list(log.records)
            if old >= 0:
                error, end = epoch_end(k, self.topic, old, partition_index=log.partition)
                n_same = sum(itertools.takewhile(bool, map(operator.eq, read, log.records)))
                equal((error, min(end, len(read))), (0, n_same), f"the valid end of {log.name}")

    def check_settings(self, k):
        wanted = dict(self.SETTINGS)
        if not self.log.is_compacted:
            wanted["retention.ms"] = str(min(
                (log.retain_ms for log in self.partitions if log.retain_ms), default=-1))
        else:  # no limit is the default, which is not reported
            lags = [HOUR_MS, *(log.retain_ms for log in self.partitions)]
            wanted["max.compaction.lag.ms"] = str(max(lags)) if all(lags) else None
        error, got = k.settings(self.topic)
        equal((error, {name: got.get(name) for name in wanted}), (0, wanted), "the settings")

    def check_group(self, k, group, note=""):
        logs = [log for log in self.partitions if group in log.commits]
        becomes(Group(k, group).fetch, (0, {x.name: (x.commits[group], note, 0) for x in logs}),
                SOON_S, f"the offsets of {group}")
        if logs:
            shown = self.stage.cli("group", "show", group).ok().json
            equal({x["log"]: (x["offset"], x["lag"]) for x in shown if "log" in x},
                  {x.name: (x.commits[group], x.end - x.commits[group]) for x in logs},
                  f"`group show {group}`")


class Default(Row):
    """Kafka's clients cannot name the default log."""

    name, role = "default", "append"
    LOGS = [Log("", has_keys=True)]

    def create(self):
        pass

    def write(self):
        append(self.client, self.log, mixture() + records(None))


class Keyed(Row):
    name = "keyed"
    LOGS = [Log("accounts", has_keys=True)]


class Keyless(Row):
    name = "keyless"
    LOGS = [Log("clicks", retain_ms=3 * DAY_MS)]


class Topic(Row):
    name = "topic"
    LOGS = [Log("orders", p, retain_ms=2 * DAY_MS) for p in range(3)]
    SETTINGS = {"max.message.bytes": "2000000"}
    HISTORY_CODEC = 0
    given = {"segment.ms": "3600000", "message.timestamp.type": "CreateTime"}  # without effect

    def create(self):
        retention = {} if self.log.is_compacted else {"retention_ms": self.log.retain_ms}
        self.stage.kafka().create(self.topic, len(self.logs), **self.SETTINGS, **self.given,
                                  **retention)

    def check_settings(self, k):
        super().check_settings(k)
        equal(self.given.items() - k.settings(self.topic)[1].items(), set(), "lost settings")

    def write_history(self):
        """DeleteRecords hides a part of a batch in the last partition."""
        k, last = self.stage.kafka(), self.logs[-1]
        for log in self.logs:
            k.write(self.topic, log.add(mixture() + ODD), codec=self.HISTORY_CODEC)
        equal(k.cut(self.topic, 2, last.partition), (0, 2), "DeleteRecords")
        last.start, last.first, last.is_cut = 2, 2, True


def write_packed(row, *writers):
    """Lets each writer send a batch of 8 KB, which must shrink."""
    for write in writers:
        before = row.log.info(row.client).appended_bytes
        write(row.log, mixture(2000))
        size = row.log.info(row.client).appended_bytes - before
        sound(size < 2000, f"the batch takes {size} bytes")


class Packed(Topic):
    """Keeps the compressed batches of its producer, also the one that DeleteRecords cuts."""

    name, CODEC = "packed", "zstd"
    LOGS = [Log("events", p, retain_ms=2 * DAY_MS) for p in range(2)]
    HISTORY_CODEC = LZ4

    def write(self):
        super().write()
        write_packed(self, self.producer.write)


class Compressed(Row):
    """The leader compresses the batches of both protocols."""

    name = "compressed"
    LOGS = [Log("profiles", has_keys=True)]

    def create(self):
        super().create()
        self.compress()

    def compress(self):
        self.stage.admin.set_log(self.topic, compression="lz4")

    def write(self):
        write_packed(self, self.producer.write, functools.partial(append, self.client))

    def check_settings(self, k):
        super().check_settings(k)
        equal(k.settings(self.topic)[1].get("compression.type"), "lz4", "the compression")


class Compacted(Topic):
    """Its history is compacted, and later records are not yet."""

    name = "compacted"
    LOGS = [Log("prices", p, has_keys=True, is_compacted=True, retain_ms=HOUR_MS) for p in range(2)]
    SETTINGS = {"cleanup.policy": "compact", "delete.retention.ms": str(2 * DAY_MS),
                "max.compaction.lag.ms": str(HOUR_MS)}

    def write_history(self):
        """The kept records are compressed. In the second partition, only tombstones stay."""
        k = self.stage.kafka()
        histories = (mixture() + records("", "", size=500) + mixture(),
                     records("b", "a", "-b", "-a"))
        for log, history in zip(self.logs, histories):
            k.write(self.topic, log.add(history), codec=LZ4)
            log.drop_before(log.end)
        equal(k.set(self.topic, max_compaction_lag_ms=1), 0, "starting the compaction")

    def end_history(self):
        for log in self.logs:
            log.settle(self.stage.admin)
        k = self.stage.kafka()
        wait(lambda: len(k.read(self.topic, 0, 1)) == 2, 10, "the compaction")
        equal(k.set(self.topic, max_compaction_lag_ms=HOUR_MS), 0, "ending the compaction")


class Viewless(Compacted):
    name = "viewless"
    LOGS = [Log("totals", p, is_compacted=True, retain_ms=HOUR_MS) for p in range(2)]
    SETTINGS = {**Compacted.SETTINGS, "replog.kv.view": "false"}


class Large(Compacted):
    """A kept record, a current value and a value of each protocol exceed 1 MiB."""

    name, CODEC = "large", "lz4"
    LOGS = [Log("images", p, has_keys=True, is_compacted=True, retain_ms=HOUR_MS) for p in range(2)]
    SETTINGS = {**Compacted.SETTINGS, "max.message.bytes": str(10 << 20)}
    SIZE = (1 << 20) + 1
    n_writes = 0

    def write_history(self):
        first = self.log.add(records("once", size=self.SIZE))
        self.stage.kafka().write(self.topic, first, codec=LZ4)
        super().write_history()

    def write(self):
        super().write()
        self.n_writes += 1
        if self.n_writes.bit_count() == 1:  # each check reads all records
            append(self.client, self.log, records("native", size=self.SIZE))
            self.producer.write(self.logs[1], records("produced", size=self.SIZE))


class Committed(Compacted):
    """Each transaction changes keys of both partitions."""

    name = "committed"
    LOGS = [Log("stocks", p, has_keys=True, is_compacted=True, retain_ms=HOUR_MS) for p in range(2)]

    def write(self):
        transaction = Transaction(self.stage, self.name)
        for log in self.logs:
            transaction.write(log, mixture())
        transaction.end(True)


class Aborted(Compacted):
    """Aborted records would replace, delete and add keys."""

    name = "aborted"
    LOGS = [Log("quotes", p, has_keys=True, is_compacted=True, retain_ms=HOUR_MS) for p in range(2)]

    def write(self):
        for log in self.logs:
            append(self.client, log, mixture())
        Transaction(self.stage, self.name).write(self.log, records("same", "-again", "never")
                                                 ).end(False)
        self.producer.write(self.log, records("plain"))


class Open(Row):
    """A transaction stays open at the end of the log, until a later record waits for it."""

    name = "open"
    LOGS = [Log("transfers", retain_ms=3 * DAY_MS)]
    transaction, cluster_id = None, None

    def write(self):
        append(self.client, self.log, mixture())
        self.commit()
        self.transaction = Transaction(self.stage, self.name).write(self.log, mixture())

    def commit(self):
        if self.log.undecided:
            self.transaction.end(True)

    def check(self):
        """A new cluster aborts the transaction, and fences its producer."""
        before, self.cluster_id = self.cluster_id, call(
            k := self.stage.kafka(), "Metadata", 4, topics=[]).cluster_id
        if before not in (None, self.cluster_id):
            (old := self.transaction.producer).k = k
            becomes(lambda: old.try_end(True) in (UNKNOWN_ID, PRODUCER_FENCED),
                    True, SOON_S, "the refusal of the commit")
            self.log.decide(False)
        if self.log.end - 1 not in self.log.undecided:
            self.commit()
        super().check()


class Queue(Row):
    """Has finished, pending and waiting jobs, dead letters, and jobs that have returned."""

    name = "queue"
    LOGS = [Log("mails", retain_ms=3 * DAY_MS), Log("dead-mails")]

    def native_readers(self):
        return [Worker(self.client, *self.logs), Follower(self.client, self.logs[1])]

    def write(self):
        append(self.client, self.log, records("fine"))
        append(self.client, self.log, records("later"))
        self.producer.write(self.log, records("fine", "dead"))

    def check(self):
        super().check()
        log, handle = self.log, self.log.on(self.stage.admin)
        for name, position in log.positions.items():
            equal([(job.seq, job.state, job.attempts, job.reason)
                   for job in handle.jobs(name) if job.attempts],
                  [(log.seq(offset), "PENDING", 1, "busy") for offset in log.pending], "the jobs")
            becomes(lambda: [(c.jobs.waiting + c.jobs.open, c.jobs.parked, c.dead_letter,
                              c.backoff_ms) for c in handle.list_consumers()],
                    [(log.end - position + len(log.pending), 0, self.logs[1].name, (DAY_MS,))],
                    SOON_S, "the numbers of jobs, and the settings of their consumer")


class Timers(Row):
    """The timers of the first log wait for a day. Those of the second fire during the operation."""

    name = "timers"
    LOGS = [Log("reminders", has_keys=True), Log("alarms", has_keys=True)]

    def write(self):
        n, alarms = next(_numbers), self.logs[1]
        self.log.on(self.client).append(replog.put(f"later-{n}", "hidden", delay=86400))
        append(self.client, self.log, records(f"code-{n}"), ttl=86400)
        self.log.timers += [("records", b"later-%d" % n), ("expiry", b"code-%d" % n)]
        self.producer.write(self.log, records("plain"))
        alarms.settle(self.client)  # or the order of this record and the last expiry is open
        append(self.client, alarms, records("ring"), delay=0.3, ttl=0.1)
        alarms.add([Record(b"ring", None, time=None)])

    def check(self):
        super().check()
        handle = self.log.on(self.stage.admin)
        due = {timer.key: timer.due_us for timer in handle.timers() if timer.kind == "expiry"}
        shown = {pair.key: pair.expires_us for pair in handle.scan() if pair.expires_us}
        equal(shown, due, "the expiries")


class Groups(Topic):
    """Has a group with a static member, one with members of both protocols, and one that has only
    offsets. The commands of this row's cells are for the log of all groups."""

    name = "groups"
    LOGS = [Log("visits", p, retain_ms=2 * DAY_MS) for p in range(2)]
    MEMBER = {"group_instance_id": "first"}
    IDLE, NEW, NOTE = "idle", "new", "a note"
    SESSION_S = 40  # a little less than that of KIP-848
    MIXES = 17  # the feature level
    consumer, classic, cluster_id, beaten = None, None, None, 0

    def write_history(self):
        k = self.stage.kafka()
        for log in self.logs:
            k.write(self.topic, log.add(mixture()))
            log.commits[self.IDLE] = 1 + log.partition
        offsets = {log.partition: log.commits[self.IDLE] for log in self.logs}
        becomes(lambda: Group(k, self.IDLE).commit(self.topic, offsets, self.NOTE), [0, 0], SOON_S,
                "the commit")

    def check_consumer(self, k):
        """The member keeps its epoch and its partitions, except in a new cluster."""
        cluster_id, began = call(k, "Metadata", 12, topics=[]).cluster_id, time.monotonic()
        self.check_group(k, self.NEW)
        if self.classic:
            self.classic.k = k
        if goes_on := self.NEW in self.log.commits and began < self.beaten + self.SESSION_S:
            m, goes_on = self.consumer, cluster_id == self.cluster_id
            m.k, before = k, (m.epoch, m.owned())
            equal((m.beat(), m.epoch, m.owned()), (0 if goes_on else UNKNOWN_MEMBER, *before),
                  "the member of KIP-848")
            if self.classic:
                equal(self.classic.heartbeat(), 0 if goes_on else UNKNOWN_MEMBER, "the classic one")
        if not goes_on:
            if self.classic:
                self.classic.leave()  # its session is longer
            self.consumer, self.classic = Consumer(k, self.NEW, "x", [self.topic]), None
            equal(settle(self.consumer), [len(self.logs)], "the partitions of a new member")
        if not self.classic and call(k, "ApiVersions", 4).finalized_features_epoch >= self.MIXES:
            self.classic = g = Group(k, self.NEW, "classic")
            equal((g.join(subscription())[0], g.sync()[0], settle(self.consumer)),
                  (0, 0, [len(self.logs)]), "a classic member without topics")
        self.cluster_id, self.beaten = cluster_id, began
        for log in self.logs:
            equal(self.consumer.commit(self.topic, log.partition, log.end), 0, "its commit")
            log.commits[self.NEW] = log.end

    def check(self):
        super().check()
        if self.member:
            self.check_consumer(self.stage.kafka())
        self.check_group(self.stage.kafka(), self.IDLE, self.NOTE)
        lags = [log.end - log.commits[self.IDLE] for log in self.logs if self.IDLE in log.commits]
        becomes(lambda: [(g["state"], g["lag"]) for g in self.stage.cli("group", "list").ok().json
                         if g["name"] == self.IDLE], [("Empty", sum(lags))] if lags else [],
                0 if lags else 5, "`group list`")  # the leader drops void offsets once a second


class User(Row):
    """Its clients log in with a password, and have only ACLs. A copy has neither."""

    name = "user"
    LOGS = [Log("bills", has_keys=True)]
    PASSWORD = "open-sesame"

    def acl(self, verb, *args):
        return self.stage.cli("acl", verb, self.name, *args).ok().json

    def start(self):
        if self.name not in self.stage.passwords:
            self.stage.cli("user", "set", self.name, stdin=self.PASSWORD.encode()).ok()
            self.acls = self.acl("add", "--operation", "read", "--operation", "write",
                                 "--topic", self.topic, "--group", self.group)
            self.stage.passwords[self.name] = self.PASSWORD
        super().start()

    def check(self):
        super().check()
        exists = self.name in self.stage.passwords
        equal({user["name"] for user in self.stage.cli("user", "list").ok().json},
              set(self.stage.passwords), "the users")
        equal(self.acl("list"), self.acls if exists else [], "the ACLs")


class Quota(Row):
    """Its Kafka clients have a client id with quotas, which throttles each write. A copy of its
    log has no quota."""

    name, LEVEL = "quota", 17
    LOGS = [Log("meters", has_keys=True)]
    MEMBER = {"client_id": name}
    RATES = {"produce": 16_000, "consume": 200_000}
    quotas = []

    def start(self):
        if not self.quotas:
            rates = [f"--{kind}={rate}B" for kind, rate in self.RATES.items()]
            self.stage.cli("quota", "set", "--client", self.name, *rates).ok()
            self.quotas = [{"user": None, "client": self.name, **self.RATES}]
        self.events = []
        self.PRODUCER = {"client_id": self.name, "throttle_cb": self.events.append}
        super().start()

    def write(self):
        """The record exceeds the burst. A new quota needs a moment to reach the leader's port."""
        def is_throttled():
            self.events.clear()
            self.producer.write(self.log, records("heavy", size=10_000))
            self.producer.client.poll(0)
            return any(event.throttle_time for event in self.events)

        super().write()
        sound(any(is_throttled() for _ in range(3)), "the producer is not throttled")

    def check(self):
        super().check()
        equal(self.stage.cli("quota", "list").ok().json, self.quotas, "the quotas")


class Share(Row):
    """A share group has accepted, released and open records. A copy has only its start."""

    name, LEVEL = "share", 17
    LOGS = [Log("tasks", retain_ms=3 * DAY_MS)]
    OWN = {"share.auto.offset.reset": "earliest", "share.record.lock.duration.ms": "10000",
           "share.delivery.count.limit": "100", "share.session.timeout.ms": str(HOUR_MS)}
    sharer = None

    def start(self):
        if self.log.opened is None:
            self.stage.cli("group", "set", Sharer.NAME, *map("=".join, self.OWN.items())).ok()
        self.sharer = self.sharer or Sharer(self.stage, self.log)
        super().start()

    def write(self):
        """No key repeats, so compaction removes no record."""
        for write in functools.partial(append, self.client), self.producer.write:
            write(self.log, records(*(f"task-{next(_numbers)}" for _ in range(2))))

    def read(self):
        super().read()
        self.sharer.catch_up()

    def check(self):
        super().check()
        log = self.log
        if log.opened is None or min(log.unfinished, default=log.start) < log.start:
            return  # a dropped record counts until its lock ends
        wanted = log.share_start(), len(log.unshared())
        becomes(lambda: share_offsets(self.stage.kafka(), Sharer.NAME).get((self.topic, 0)), wanted,
                SOON_S, "the start and the lag of the share group")
        shown = self.stage.cli("group", "show", Sharer.NAME).ok().json
        (p,) = [x for x in shown if x.get("log") == log.name]
        equal((p["offset"], p["lag"], p["open"], p["failing"] > 0),
              (*wanted, len(log.unfinished), bool(log.unfinished)), "`group show` of its partition")
        equal({x["setting"]: x["value"] for x in shown if "setting" in x}, self.OWN, "its settings")


ROWS = [Default, Keyed, Keyless, Topic, Packed, Compressed, Compacted, Viewless, Large, Committed,
        Aborted, Open, Queue, Timers, Groups, User, Quota, Share]
