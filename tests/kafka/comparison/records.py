"""Sequences that write, read and delete records."""

import collections
import random

from comparison.pair import TIMEOUT_MS
from comparison.sequence import USUAL, Sequence, deal, new_topic, one_of, some_of, topics_of
from kafka_codecs import GZIP, LZ4, SNAPPY, ZSTD, compress
from kafka_wire import EARLIEST, LATEST, PAST, Record, batch, encoded, pack, sealed

ZSTD_PRODUCE, ZSTD_FETCH = 7, 10  # the first versions with zstd
MAX_TIMESTAMP, EARLIEST_LOCAL = -3, -4
ODD_EPOCHS = {"old epoch": {"current_leader_epoch": -2}, "new epoch": {"current_leader_epoch": 1}}
SETTINGS = [{}, {"message.timestamp.type": "LogAppendTime"}, {"cleanup.policy": "compact"},
            {"max.message.bytes": "1000"}, {"compression.type": "lz4"},
            {"compression.type": "uncompressed"}]


def java_snappy(data):
    return b"\x82SNAPPY\0" + pack("iiy", 1, 1, compress(SNAPPY, data))


def new_records(n):
    """Keys are unique, so that compaction has no effect."""
    return [Record(random.randbytes(8), one_of(None, b"", b"v", random.randbytes(20), b"x" * 700),
                   one_of((), (), (("h", b"1"), ("", b""), ("h", None))),
                   PAST + random.randrange(-50, 50)) for _ in range(n)]


def odd_batches():
    first, second = records = [r._replace(value=b"v") for r in new_records(2)]
    body, whole = encoded(records), batch(records)
    odd = {
        "no batch": b"", "two batches": whole * 2, "cut batch": whole[:-1],
        "padded batch": whole + b"\0", "wrong CRC": whole[:17] + bytes(4) + whole[21:],
        "format 3": whole[:16] + b"\3" + whole[17:], "base offset": pack("q", 7) + whole[8:],
        "no records": sealed(b"", 0), "low count": sealed(body, 1), "high count": sealed(body, 3),
        "cut record": sealed(body[:-1], 2), "unknown codec": sealed(body, 2, 5),
        "control batch": sealed(body, 2, 32), "append time": sealed(body, 2, 8),
        "no sequence": sealed(body, 2, producer=(9, 0, -1)),
        "no time": batch([first._replace(time=-1), second]),
        "future time": batch([first._replace(time=PAST * 3)]),
        "large value": batch([first._replace(value=bytes(2_000_000))], GZIP),
        "early zstd": batch(records, ZSTD),
        "Java's snappy": sealed(java_snappy(body), 2, SNAPPY),
        "two snappy streams": sealed(java_snappy(body[:9]) + java_snappy(body[9:]), 2, SNAPPY)}
    for name, codec in {"gzip": GZIP, "snappy": SNAPPY, "lz4": LZ4, "zstd": ZSTD}.items():
        odd[f"padded {name}"] = sealed(compress(codec, body) + bytes(one_of(1, 4, 30)), 2, codec)
        odd[f"cut {name}"] = sealed(compress(codec, body)[:-9], 2, codec)
        odd[f"two {name} frames"] = sealed(
            compress(codec, body[:9]) + compress(codec, body[9:]), 2, codec)
    return odd


class Records(Sequence):
    n_steps = 120

    def __init__(self, pair):
        super().__init__(pair)
        self.settings = deal("settings of records", SETTINGS)
        self.starts = collections.defaultdict(lambda: [0])  # of a place's batches, and its end
        self.has_zstd, self.shortened = False, set()

    def first_topics(self):
        return [new_topic("a", 2), new_topic("b", 1, self.settings)]

    def steps(self):
        return [self.produce, self.fetch, self.list_offsets] * 3 + [
            self.produce_without_key, self.delete_records, self.end_epoch, self.fetch_in_session]

    def write(self, case, batches, **fields):
        """`batches` maps places to bytes. Returns true if all were accepted."""
        reply = self.ask("Produce", case, **{"acks": one_of(1, -1), **fields},
                         timeout_ms=TIMEOUT_MS,
                         topic_data=topics_of(batches, lambda place: {"records": batches[place]}))
        written = {(t.name, p.partition_index): p.base_offset
                   for t in reply.responses for p in t.partitions if not p.error_code}
        for place, offset in written.items():
            self.starts[place].append(offset + int.from_bytes(batches[place][57:61], "big"))
            self.has_zstd |= batches[place][22] & 7 == ZSTD
        # A Fetch with an error does not wait until replog's store has the batch. A search does.
        self.pair.replog.call("ListOffsets", 1, topics=topics_of(written, lambda _: {}))
        return len(written) == len(batches)

    def produce(self):
        case, places, odd = self.places("Produce", {"invalid acks": {"acks": 2}})
        version = self.version("Produce")
        codecs = range(ZSTD + (version >= ZSTD_PRODUCE))
        self.write(case, {place: batch(new_records(random.randint(1, 4)), random.choice(codecs))
                          for place in places}, version=version, **odd)

    def produce_without_key(self):
        records = [r._replace(key=one_of(None, r.key)) for r in new_records(3)]
        self.write("no key", {("b", 0): batch(records, one_of(0, GZIP))})

    def positions(self, places, odd=None):
        """A server may or may not send the records of a batch before the position."""
        return topics_of(places, lambda place: {
            "fetch_offset": random.choice(self.starts[place]), "partition_max_bytes": 1 << 20,
            "current_leader_epoch": one_of(-1, 0), **(odd or {})})

    def fetch(self):
        case, places, odd = self.places("Fetch", {
            "new epoch": ODD_EPOCHS["new epoch"], "one byte": {"partition_max_bytes": 1},
            "beyond the end": {"fetch_offset": 9999}, "negative offset": {"fetch_offset": -1}})
        self.ask("Fetch", case, version=self.version("Fetch", ZSTD_FETCH * self.has_zstd),
                 isolation_level=one_of(0, 1), topics=self.positions(places, odd))

    def fetch_in_session(self):
        version = self.version("Fetch", ZSTD_FETCH)
        session = self.ask("Fetch", version=version, session_epoch=0,
                           topics=self.positions(some_of(self.all_places()))).session_id
        for epoch in (1, 2):
            case, odd = self.case("sessions", {"unknown session": {"session_id": 1 << 30},
                                               "wrong session epoch": {"session_epoch": 9},
                                               "other naming": {"version": 13 - (version > 12)}})
            places = some_of(self.all_places(), 0)
            self.ask("Fetch", case, topics=self.positions(places[:2]), **{
                "session_id": session, "session_epoch": epoch, "version": version, **odd},
                forgotten_topics_data=topics_of(places[2:]))
            self.produce()
        self.ask("Fetch", version=version, session_id=session)

    def list_offsets(self):
        case, places, odd = self.places("ListOffsets", ODD_EPOCHS | {
            "unknown time": {"timestamp": -9}, "partition twice": {}})
        if case == USUAL and one_of(0, 1):
            case, odd = "special time", {"timestamp": one_of(MAX_TIMESTAMP, EARLIEST_LOCAL)}
            places = [("a", one_of(0, 1))]  # the append times of two batches may be equal
            if odd["timestamp"] == MAX_TIMESTAMP and places[0] in self.shortened:
                case = "latest time after a deletion"
        self.ask("ListOffsets", case, replica_id=-1, isolation_level=one_of(0, 1), topics=topics_of(
            places * (1 + (case == "partition twice")), lambda _: {
                "timestamp": one_of(LATEST, EARLIEST, 0, PAST * 2, PAST + random.randint(-50, 50)),
                **odd}))

    def delete_records(self):
        case, places, odd = self.places("DeleteRecords", {
            "beyond the end": {"offset": 9999}, "negative offset": {"offset": -2},
            "all records": {"offset": -1}})
        self.shortened.add(places[-1])
        self.ask("DeleteRecords", case, timeout_ms=TIMEOUT_MS, topics=topics_of(
            places[-1:], lambda place: {"offset": random.choice(self.starts[place][:4]), **odd}))

    def end_epoch(self):
        case, places, odd = self.places("OffsetForLeaderEpoch", ODD_EPOCHS | {
            "no epoch": {"leader_epoch": -1}, "future epoch": {"leader_epoch": 1}})
        self.ask("OffsetForLeaderEpoch", case, replica_id=-1,
                 topics=topics_of(places, lambda _: {"leader_epoch": 0, **odd}))


class Batches(Records):
    """Batches that no usual client sends."""

    n_steps = 10

    def steps(self):
        return [self.produce]

    def produce(self):
        case, data = deal("batches", odd_batches().items())
        place = "a", 0
        end = self.starts[place][-1]
        self.write(case, {place: data}, version=ZSTD_PRODUCE - 1 if case == "early zstd"
                   else self.version("Produce", ZSTD_PRODUCE))
        if not case.startswith(("padded", "two")):  # kafka_codecs cannot read Kafka's copy
            self.ask("Fetch", case, version=self.version("Fetch", ZSTD_FETCH),
                     topics=self.positions([place], {"fetch_offset": end}))


class Producers(Records):
    """Idempotent producers, which choose their ids themselves."""

    def __init__(self, pair):
        super().__init__(pair)
        self.settings = deal("settings of producers", SETTINGS[:2])
        self.sent = collections.defaultdict(list)  # epoch, next sequence and bytes of each batch

    def steps(self):
        return [self.produce] * 8 + [self.fetch, self.init_producer]

    def init_producer(self):
        case, odd = self.case("InitProducerId", {
            "known producer": {"producer_id": 1, "producer_epoch": 0},
            "no epoch": {"producer_id": 1}, "empty id": {"transactional_id": ""}})
        self.ask("InitProducerId", case, **odd)

    def produce(self):
        producer, place = one_of(1, 2), one_of(("a", 0), ("b", 0))
        sent = self.sent[producer, place]
        epoch, sequence, _ = sent[-1] if sent else (1, 0, None)
        if sent and random.random() < 0.2:
            self.write("repeated batch", {place: random.choice(sent[-7:])[2]})
            return
        case, (epoch, sequence) = self.case("sequences", {
            "gap": (epoch, sequence + 2), "overlap": (epoch, max(sequence - 1, 0)),
            "old epoch": (epoch - 1, sequence), "new epoch": (epoch + 1, 0),
            "gap in a new epoch": (epoch + 1, 3)} if sent else {"late start": (1, 5)},
            (epoch, sequence))
        records = new_records(random.randint(1, 3))
        data = batch(records, producer=(producer, epoch, sequence))
        if self.write(case, {place: data}):
            sent.append((epoch, sequence + len(records), data))
