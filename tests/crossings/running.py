"""The clients that keep running during an operation. Writers add their records to the model.
`catch_up` of a reader checks that it gets exactly the records after its position in the model."""

import contextlib
import importlib.util
import logging

import kafka_shares
import kafka_transactions
from harness import Loss, becomes, check, equal, needs, sound, wait
from kafka_clusters import bootstrap
from kafka_messages import call
from kafka_wire import WAIT_S, Record, dotted
from model import equal_records, fields_of
from stage import replog


def append(client, log, records, **options):
    """Appends one batch with replog's client."""
    def write(r):
        extras = {"headers": r.headers or None, "event_time_ms": r.time, **options}
        if r.value is None:
            return replog.delete(r.key, **extras)
        return replog.put(r.key or b"", r.value, **extras)

    if not log.name:
        records = [r._replace(headers=(), time=None) for r in records]
    log.on(client).append(*map(write, records))
    log.add(records)


def start_of(client, log):
    """Returns the first seq of a new consumer, which cannot begin with kept records."""
    if log.is_cut and not log.hides_cut:
        return next(r.seq for r in log.on(client).read() if r.offset == log.first)
    return log.info(client).first_seq if log.is_compacted else 0


class Follower:
    """A reader of replog's client, with a consumer."""

    NAME = "follower"

    def __init__(self, client, log):
        log.on(client).create_consumer(self.NAME, next_seq=start_of(client, log))
        log.positions.setdefault(self.NAME, log.first)
        self.log, self.source = log, log.on(client).read(consumer=self.NAME, follow=True)

    def catch_up(self):
        wanted, got = self.log.native(self.log.positions[self.NAME]), []
        while len(got) < len(wanted) and (record := self.source.poll(WAIT_S)):
            got.append(fields_of(record))
        equal_records(got, wanted, f"the records of the running reader of {self.log.name!r}")
        self.source.commit()
        self.source.flush()
        self.log.positions[self.NAME] = self.log.stable


class Worker:
    """Fails jobs with the key "later" for a day. Those with "dead" become dead letters, return, and
    then wait for a day, too. Finishes all others."""

    NAME = "workers"

    def __init__(self, client, log, letters):
        log.on(client).create_consumer(self.NAME, next_seq=start_of(client, log), backoff=[86400],
                                       dead_letter=letters.name)
        log.positions.setdefault(self.NAME, log.first)
        self.client, self.dead = client, []
        self.log, self.letters, self.source = log, letters, log.on(client).work(self.NAME)

    def catch_up(self):
        log = self.log
        for r in log.records[log.positions[self.NAME]:]:
            sound(job := self.source.poll(WAIT_S), f"the worker does not get job {r.offset}")
            equal((fields_of(job), job.attempt), (log.native(r.offset)[0], 1), "the next job")
            if r.key == b"later":
                job.fail("busy")
                log.pending.append(r.offset)
            elif r.key == b"dead":
                job.fail("invalid", retry=False)
                notes = {"log": log.name, "consumer": self.NAME, "seq": job.seq, "id": job.id,
                         "attempts": 1, "reason": "invalid"}
                self.letters.add([r._replace(headers=r.headers + tuple(
                    (f"replog-dead-{name}", str(note).encode()) for name, note in notes.items()))])
                self.dead.append(r.offset)
            else:
                job.done()
            log.positions[self.NAME] = r.offset + 1
        self.run_letters()

    def take_returned(self, offset, attempt):
        sound(job := self.source.poll(WAIT_S), f"the worker does not get job {offset} again")
        equal((job.value, job.header("replog-dead-id"), job.attempt),
              (self.log.records[offset].value, job.id.encode(), attempt), "the returned job")
        return job

    def run_letters(self):
        log, handle = self.log, self.log.on(self.client)
        for offset, seq in log.returned:
            if offset in log.pending:
                equal(handle.retry_delayed_jobs(self.NAME, seq), 1, "the delayed jobs")
                self.take_returned(offset, 2).give_back(delay=43200)
        if not self.dead:
            return
        self.letters.settle(self.client)
        if not handle.list_consumers()[0].jobs.dead_letters:  # a retry would finish an upgrade
            return
        equal(handle.retry_dead_letters(self.NAME), len(self.dead), "the retried letters")
        while self.dead:
            (job := self.take_returned(offset := self.dead.pop(0), 1)).fail("busy")
            log.returned.append((offset, job.seq))
            log.pending = sorted([*log.pending, offset])


class Transaction:
    """One transaction on the wire. It repeats each request until a leader accepts it."""

    def __init__(self, stage, name):
        self.stage, self.producer, self.logs = stage, kafka_transactions.Producer(None, name), []
        self.repeat(self.producer.try_init)

    def repeat(self, request, *args):
        def error():
            self.producer.k = self.stage.kafka()
            try:
                return request(*args)
            except OSError as failure:
                return failure

        becomes(error, 0, 30, f"the error of {request.__name__}")

    def write(self, log, records):
        self.repeat(self.producer.try_produce, log.topic, records, log.partition)
        log.undecided += [r.offset for r in log.add(records)]
        self.logs.append(log)
        return self

    def end(self, commits):
        self.repeat(self.producer.try_end, commits)
        for log in self.logs:
            log.decide(commits)


class Sharer:
    """The member of a share group, on the wire. Each round finishes all records but two of the last
    three. It releases the first of these, and holds the second."""

    NAME = "sharers"

    def __init__(self, stage, log):
        self.stage, self.log, self.wire, self.held = stage, log, None, set()

    def connect(self):
        self.wire, self.held = None, set()
        wire = kafka_shares.Sharer(self.stage.kafka(), self.NAME, self.log.topic)
        wire.id = "the-member"
        self.wire = None if wire.beat().error_code else wire

    def leave(self):
        self.connect()
        equal(self.wire.beat(-1).error_code, 0, "the departure from the share group")
        self.wire = None

    def fetch(self, todo, seen):
        reply = self.wire.begin_fetch(max_wait_ms=50)()
        if reply.error_code or any(p.error_code for t in reply.responses for p in t.partitions):
            return False
        for offset in self.wire.deliveries(reply):
            sound(offset in todo, f"the share group gets the finished record {offset}")
            equal(self.wire.records[0, offset].value, self.log.records[offset].value, "the value")
            self.held.add(offset)
            seen.add(offset)
        return True

    def settle(self, offsets, kind):
        self.held -= offsets
        return not offsets or not self.wire.acknowledge(dict.fromkeys(offsets, kind))

    def lag(self):
        found = call(self.wire.k, "DescribeShareGroupOffsets", 1, groups=[{"group_id": self.NAME}])
        return [p.lag for t in found.groups[0].topics for p in t.partitions][:1]

    def catch_up(self):
        def step():
            """Returns None after an error. A lost reply leaves a record's fate to the lag."""
            if not (self.wire and self.fetch(todo, seen)):
                return None
            if not self.settle(accepted := self.held - {*kept}, kafka_shares.ACCEPT):
                return None
            todo.difference_update(accepted)
            if self.lag() != [len(kept)] or not self.held.issuperset(kept):
                return False
            return self.settle({*kept[:1]}, kafka_shares.RELEASE) or None

        def is_done():
            with contextlib.suppress(OSError):
                if (result := step()) is not None:
                    return result
            with contextlib.suppress(OSError):
                self.connect()
            return False

        log, seen = self.log, set()
        new = range(max(log.opened or 0, log.start), log.end)
        if new:
            todo, kept = {*log.unfinished, *new}, list(new[-3:-1])
            wait(is_done, 30, "the share group finishes its records", 0)
            equal({*log.unfinished[:1], *new} - seen - {*range(log.start)}, set(), "lost records")
            log.opened, log.unfinished = log.end, kept


# ---- librdkafka


def confluent():
    needs(importlib.util.find_spec("confluent_kafka"), "no python3-confluent-kafka")
    return importlib.import_module("confluent_kafka")


def kafka_settings(stage, user, throttle_cb=None, **own):
    """Returns the settings of a client. Its pauses are short, to save time."""
    logger = logging.Logger(user)
    logger.addHandler(logging.FileHandler(f"{stage.t.dir}/{user}.client"))
    own["bootstrap_servers"] = bootstrap(stage.c)
    if user in stage.passwords:
        own.update(bootstrap_servers=",".join(f"{n.host}:{n.users_port}" for n in stage.c.nodes),
                   security_protocol="SASL_PLAINTEXT", sasl_mechanism="SCRAM-SHA-512",
                   sasl_username=user, sasl_password=stage.passwords[user])
    elif stage.keys:
        own.update(zip(("ssl_ca_location", "ssl_certificate_location", "ssl_key_location"),
                       stage.files_of(user)), security_protocol="SSL")
    own.update(reconnect_backoff_max_ms=200, allow_auto_create_topics=False)
    return dict(dotted(own), logger=logger, **{"throttle_cb": throttle_cb} if throttle_cb else {})


class Producer:
    """An idempotent producer."""

    def __init__(self, stage, user, codec="none", **settings):
        self.client = confluent().Producer(
            kafka_settings(stage, user, enable_idempotence=True, compression_type=codec,
                           message_max_bytes=12 << 20, **settings))
        self.sent, self.reports = [], {}

    def send(self, log, records):
        for r in records:
            def report(error, message, i=len(self.sent)):
                self.reports[i] = error.name() if error else message.offset()

            self.client.produce(log.topic, r.value, r.key, log.partition, on_delivery=report,
                                timestamp=r.time, headers=list(r.headers))
            self.sent.append((log, r))

    def results(self):
        """Waits for the sent records, and returns the offset or error of each."""
        check(self.client.flush(WAIT_S) == 0, "the producer's records have no result in time")
        self.sent = []
        return [self.reports.pop(i) for i in sorted(self.reports)]

    def flush(self):
        wanted = [log.add([r])[0].offset for log, r in self.sent]
        equal(self.results(), wanted, "the offsets that the running producer gets")

    def refresh(self, topic):
        """Asks for metadata, because librdkafka repeats a refusal of the topic until then."""
        self.client.list_topics(topic, WAIT_S)

    def write(self, log, records):
        self.send(log, records)
        self.flush()


class Member:
    """The only member of a group. Its records count as processed once the group accepts their
    commit. It gets all others again after a rebalance."""

    def __init__(self, stage, user, group, logs, **settings):
        self.group, self.logs, self.uncommitted, self.errors = group, logs, [], set()
        self.client = confluent().Consumer(kafka_settings(
            stage, user, group_id=group, auto_offset_reset="earliest", enable_auto_commit=False,
            check_crcs=True, heartbeat_interval_ms=300, fetch_error_backoff_ms=100,
            topic_metadata_refresh_interval_ms=1000, metadata_max_age_ms=900_000, **settings))
        self.client.subscribe([logs[0].topic], on_revoke=lambda *_: self.uncommitted.clear())

    def poll(self):
        while (m := self.client.poll(0.01)) is not None:
            if m.error():
                self.errors.add(m.error().name())
                return
            self.uncommitted.append(Record(m.key(), m.value(), tuple(m.headers() or ()),
                                           m.timestamp()[1], m.offset(), m.partition()))

    def commit(self, log, offset):
        """Returns the name of the error, or None."""
        place = confluent().TopicPartition(log.topic, log.partition, offset)
        try:
            self.client.commit(offsets=[place], asynchronous=False)
        except confluent().KafkaException as e:
            self.errors.add(e.args[0].name())
            return e.args[0].name()
        return None

    def has_caught_up(self):
        self.poll()
        for log in self.logs:
            got = [r for r in self.uncommitted if r.partition == log.partition]
            if got and not self.commit(log, end := got[-1].offset + 1):
                log.check_fetched(got, log.commits.get(self.group, 0), end, "the running member")
                log.commits[self.group] = end
                self.uncommitted = [r for r in self.uncommitted if r.partition != log.partition]
        return all(log.commits.get(self.group, log.start) == log.stable for log in self.logs)

    def catch_up(self):
        wait(self.has_caught_up, 15, f"the member of {self.group} commits all records", 0,
             lambda text: Loss(f"{text}; its errors: {sorted(self.errors)}"))
