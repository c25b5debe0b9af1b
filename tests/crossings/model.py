"""The model of a log, and its comparison with the views of both protocols."""

import dataclasses
import itertools
from typing import ClassVar

from harness import becomes, equal, sound
from kafka_transactions import FILLER_KEY, read_isolated
from kafka_wire import EARLIEST, OUT_OF_RANGE
from stage import refused

DAY_MS = 86_400_000
SOON_S = 5  # for figures that a member shows after a delay


def empty(kind):
    return dataclasses.field(default_factory=kind)


def equal_records(got, wanted, what):
    """Is `equal`, but reports the first difference."""
    for i, pair in enumerate(itertools.zip_longest(got, wanted)):
        equal(*pair, f"{what}, {len(got)} for {len(wanted)} written ones, number {i}")


def fields_of(record):
    """Returns the fields of a record or job of replog's client, in the form of Log.native."""
    return (record.offset, record.op, record.key, record.value, record.headers,
            record.event_time_ms)


@dataclasses.dataclass
class Log:
    """The expected state of one log. Only writers and cells change it. All places are offsets."""

    topic: str  # "": the default log
    partition: int = 0
    has_keys: bool = False
    is_compacted: bool = False
    retain_ms: int = 0
    records: list = empty(list)  # each kafka_wire.Record ever written. time None: of the append
    aborted: list = empty(list)  # records of such transactions
    undecided: list = empty(list)  # those of the open one
    first: int = 0  # of the records with a seq
    start: int = 0  # of all records, also the kept ones
    deleted: int = 0  # the records before it were dropped before the compaction began
    positions: dict = empty(dict)  # of consumers
    commits: dict = empty(dict)  # of groups
    opened: int | None = None  # the first record that the share group has not got; None: no start
    unfinished: list = empty(list)  # before it: one that the group has released, and one it holds
    pending: list = empty(list)  # jobs that wait for their next attempt
    returned: list = empty(list)  # the offset and seq of jobs that were dead letters
    timers: list = empty(list)  # the kind and key of each
    stamps: dict = empty(dict)  # the seq and append time of records, from their first read
    is_cut: bool = False  # DeleteRecords has hidden a part of a batch
    is_wide: bool = False  # it is the first of several partitions
    has_first_name: ClassVar[bool] = True  # the cluster's level has names like orders#0
    hides_cut: ClassVar[bool] = True  # all members hide such records from replog's clients, too

    @property
    def name(self):
        return f"{self.topic}#{self.partition}" if self.partition else self.topic

    @property
    def address(self):
        """Returns the name for a call of replog's clients."""
        return f"{self.topic}#0" if self.is_wide and self.has_first_name else self.name

    @property
    def end(self):
        return len(self.records)

    @property
    def stable(self):
        return min(self.undecided, default=self.end)

    def visible(self, offset=0, end=None):
        return [r for r in self.records[:self.stable][max(offset, self.deleted):end]
                if r.offset not in self.aborted]

    def next_visible(self, offset):
        return next((r.offset for r in self.visible(offset)), max(offset, self.stable))

    def on(self, client):
        return client.log(self.address) if self.name else client

    def add(self, records):
        """Returns the records with their places."""
        added = [r._replace(offset=offset, partition=self.partition)
                 for offset, r in enumerate(records, self.end)]
        self.records += added
        return added

    def decide(self, commits):
        self.aborted += [] if commits else self.undecided
        self.undecided = []

    def drop_before(self, offset):
        """Applies a truncation or retention, which keeps unfinished jobs and compacted records."""
        self.first = min([offset, *self.pending, *self.undecided])
        if not self.is_compacted:
            self.start = max(self.start, self.first)

    def unshared(self):
        """Returns the offsets that the share group has yet to finish."""
        return [*(offset for offset in self.unfinished if offset >= self.start),
                *range(max(self.opened or 0, self.start), self.end)]

    def share_start(self):
        return None if self.opened is None else min(self.unshared(), default=self.end)

    def seq(self, offset):
        return self.stamps[offset][0]

    def keys(self):
        last = {r.key: r.value for r in self.visible() if r.key}
        return sorted((key, value) for key, value in last.items() if value is not None)

    def last_offsets(self):
        return {r.key: r.offset for r in self.visible() if r.key is not None}.values()

    def native(self, offset):
        """Returns the records from an offset on, as replog's readers get them."""
        return [(r.offset if self.name else None, "DELETE" if r.key and r.value is None else "PUT",
                 r.key or b"", r.value or b"", r.headers, r.time) for r in self.visible(offset)]

    def check_fetched(self, got, offset, end, what):
        """Compares the records of a Kafka client. Compaction may remove old, replaced records."""
        stays = {*self.last_offsets(), *(r.offset for r in got)}
        wanted = [r._replace(time=r.time or self.stamps[r.offset][1] // 1000)
                  for r in self.visible(max(offset, self.start), end)
                  if r.offset >= self.first or r.offset in stays]
        equal_records(got, wanted, f"the records of {what} in {self.name}")

    def info(self, client):
        return next(info for info in client.logs(self.name) if info.name == self.name)

    def settle(self, client):
        """Waits for the cluster's own changes: timers, dead letters and truncations."""
        def extent():
            if not self.name:
                return self.end - len(list(client.read())), self.end
            info = self.info(client)
            return info.appended_records - info.records, info.appended_records

        becomes(extent, (self.first, self.end), 15, f"the first and next offset of {self.name!r}")

    def check_native(self, client):
        if self.is_cut and not self.hides_cut:
            return
        self.settle(client)
        handle, name = self.on(client), self.name or "the default log"
        with handle.read(kept=False) as reader:
            got = list(reader)
        equal(reader.omitted_before_offset, self.first if self.start < self.first else 0,
              f"the offset before which a read of {name} omits records")
        equal_records([*map(fields_of, got)], self.native(self.first), f"the records of {name}")
        offsets = [*(r.offset for r in self.visible(self.first)), self.stable]
        for offset, r in zip(offsets, got):
            stamp = (r.seq, r.time_us)
            equal(stamp, self.stamps.setdefault(offset, stamp), f"seq and time {offset} of {name}")
        if self.has_keys:
            equal_records([(p.key, p.value) for p in handle.scan()], self.keys(), f"keys of {name}")
        else:
            with refused("FAILED_PRECONDITION", "no-kv"):
                handle.get("any")
        equal({c.name: (offsets[sum(r.seq < c.next_seq for r in got)], c.lost)
               for c in handle.list_consumers()},
              {consumer: (min([self.next_visible(offset), *self.pending]), False)
               for consumer, offset in self.positions.items()}, f"the consumers of {name}")
        if self.name:
            self.check_kept(client)
            equal(self.info(client).retain_ms, self.retain_ms, f"the retention of {name}")
            equal(sorted((timer.kind, timer.key) for timer in handle.timers()),
                  sorted(self.timers), f"the timers of {name}")

    def check_kept(self, client):
        """Compares a read with the kept records. Compaction may remove old, replaced records."""
        got = [*map(fields_of, self.on(client).read())]
        stays = {*self.last_offsets(), *(r[0] for r in got)}
        wanted = [r for r in self.native(0 if self.is_compacted else self.first)
                  if r[0] >= self.first or r[0] in stays]
        equal_records(got, wanted, f"the records of {self.name} with the kept ones")

    def check_kafka(self, k):
        topic, p, got, offset = self.topic, self.partition, [], self.start
        equal((k.offset(topic, EARLIEST, p), k.offset(topic, partition=p)),
              ((0, self.start), (0, self.end)), f"Kafka's start and end of {self.name}")
        while offset < self.end:
            reply = k.fetch(topic, offset, p)
            more = [r for r in reply.records if r.offset >= offset]
            sound(more, f"a fetch from offset {offset} of {self.name} has no record: {reply}")
            got, offset = got + more, more[-1].offset + 1
        got, hidden = [r for r in got if r.key != FILLER_KEY], self.aborted + self.undecided
        self.check_fetched([r for r in got if r.offset not in hidden], 0, self.end, "a fetch")
        if hidden:
            self.check_fetched(read_isolated(k, topic, p, offset=self.start), 0, self.end,
                               "a fetch of committed records")
        if self.start:
            equal(k.fetch(topic, self.start - 1, p).error, OUT_OF_RANGE, "a fetch before the start")
        self.check_searches(k, got)

    def check_searches(self, k, got):
        """Searches for times among the fetched records, of which compaction may remove more."""
        stays = {r.offset for r in {r.key: r for r in got}.values() if r.value is not None}
        times = sorted(r.time for r in got) or [0]
        for time in {times[0], times[len(times) // 2], times[-1], times[-1] + 1}:
            error, found = k.offset(self.topic, time, self.partition)
            wanted = next((r.offset for r in got if r.time >= time and (
                r.offset >= self.first or r.offset in stays or r.offset == found)), -1)
            equal((error, found), (0, wanted), f"the search for the time {time} in {self.name}")
