"""A compacted topic with a model of its records, and a view of its batches."""

import io

import kafka_wire as wire
from harness import becomes, equal
from kafka_clusters import connect


def batches(k, topic, offset=0, version=10, max_bytes=1 << 30):
    """Returns the codec and the records of each batch of one Fetch, of version 9 or 10."""
    body = wire.pack("iiiibii[s[iiqqi]]i", -1, 0, 1, 1 << 30, 0, 0, -1,
                     [(topic, [(0, -1, offset, -1, max_bytes)])], 0)
    data = k.send(wire.FETCH, version, body).receive("ihi[s[ihqqq[qq]y]]")[3][0][1][0][-1]
    found = []
    while data:
        _, size, _, _, _, attributes = wire.unpack(wire.BATCH[:6], io.BytesIO(data))
        found.append((attributes & 7, wire.records_of(data[:size + 12], 0)))
        data = data[size + 12:]
    return found


class Table:
    def __init__(self, c, topic, **settings):
        self.c, self.topic, self.last, self.end = c, topic, {}, 0
        connect(c).create(topic, cleanup_policy="compact", max_compaction_lag_ms=1, **settings)

    def write(self, keys, codec, value=lambda: b"." * 300):
        records = [wire.Record(b"k%d" % key, value(), (), wire.PAST + offset, offset)
                   for offset, key in enumerate(keys, self.end)]
        connect(self.c).write(self.topic, records, codec=codec)
        self.last.update((r.key, r) for r in records)
        self.end += len(records)
        return self

    def kept(self):
        return sorted(self.last.values(), key=lambda r: r.offset)

    def settle(self):
        """Waits until only kept records are left, and checks both protocols."""
        k, kept = connect(self.c), self.kept()
        becomes(lambda: self.c.cli("log", "list", self.topic).ok().json[0]["records"], 0, 30,
                "the trim")
        becomes(lambda: k.read(self.topic), kept, 30, "the last record of each key")
        for r in kept[::len(kept) // 5]:
            equal(k.offset(self.topic, r.time), (0, r.offset), "a search by time")
        equal({x["key"].encode(): x["value"].encode()
               for x in self.c.cli("--log", self.topic, "scan").ok().json if "key" in x},
              {r.key: r.value for r in kept if r.value is not None}, "the scan")
        return self
