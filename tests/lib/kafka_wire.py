"""A client of Kafka's protocol that never retries, for exact error codes and invalid requests.

A layout has a letter for each field. b, h, i and q are integers, as in `struct`. s is a string, and
y are bytes; both may be None. Brackets enclose the fields of the items of an array.
"""

import collections
import contextlib
import io
import socket
import struct

from harness import PATIENCE, SLOW, equal
from kafka_codecs import compress, decompress

(PRODUCE, FETCH, LIST_OFFSETS, METADATA, FIND_COORDINATOR, SASL_HANDSHAKE, API_VERSIONS,
 CREATE_TOPICS, DELETE_TOPICS, DELETE_RECORDS, INIT_PRODUCER_ID, DESCRIBE_CONFIGS,
 SASL_AUTHENTICATE, CREATE_PARTITIONS, EDIT_CONFIGS) = (0, 1, 2, 3, 10, *range(17, 23), 32, 36, 37,
                                                        44)
OUT_OF_RANGE, CORRUPT, UNKNOWN_TOPIC, NOT_LEADER, TIMED_OUT, TOO_LARGE = 1, 2, 3, 6, 7, 10
INVALID_TOPIC, DENIED, NO_MECHANISM, NO_VERSION, EXISTS, INVALID_CONFIG = 17, 29, 33, 35, 36, 40
NOT_CONTROLLER, POLICY, GAP, FENCED, ID_DENIED, STORAGE = 41, 44, 45, 47, 53, 56
REPEAT_OLDEST, WRONG_TOKEN, INVALID_RECORD = 19, 58, 87
CODECS = ("gzip", "snappy", "lz4", "zstd")  # numbered from 1 in the attributes of a batch
LATEST, EARLIEST, TOPIC = -1, -2, 2
PAST = 1_700_000_000_000  # a time in ms
WAIT_S = 10 * SLOW * PATIENCE
LENGTHS = {"s": "h", "y": "i"}
ANY_BYTES = "surrogateescape"  # "\udcff" in a string is the byte 255
BATCH = "qiibIhiqqqhii"

Record = collections.namedtuple("Record", "key value headers time offset partition",
                                defaults=(None, None, (), PAST, -1, 0))
Fetched = collections.namedtuple("Fetched", "error start end records")


def numbered(count, first=0, size=0, partitions=1):
    """Returns records with the offsets that they get in a topic that has only these."""
    return [Record(b"k%d" % i, (b"v%d" % i).ljust(size, b"."), (), PAST + i, i // partitions,
                   i % partitions) for i in range(first, first + count)]


# ---- Fields


def fields_of(layout):
    """Yields each letter, and the layout of each array as a list of one string."""
    depth = begin = 0
    for i, letter in enumerate(layout):
        depth += (letter == "[") - (letter == "]")
        if letter == "[" and depth == 1:
            begin = i + 1
        elif depth == 0:
            yield [layout[begin:i]] if letter == "]" else letter


def pack(layout, *values):
    out = []
    for field, value in zip(fields_of(layout), values, strict=True):
        if isinstance(field, list):
            out.append(pack("i", -1 if value is None else len(value)))
            out += [pack(*field, *(v if isinstance(v, tuple) else [v])) for v in value or ()]
        elif field in LENGTHS:
            data = value.encode(errors=ANY_BYTES) if isinstance(value, str) else value
            out += [pack(LENGTHS[field], -1 if data is None else len(data)), data or b""]
        else:
            out.append(struct.pack(">" + field, value))
    return b"".join(out)


def unpack(layout, stream):
    """Returns a tuple, or the value of a single field."""
    values = []
    for field in fields_of(layout):
        if isinstance(field, list):
            values.append([unpack(*field, stream) for _ in range(unpack("i", stream))])
        elif field in LENGTHS:
            data = stream.read(n) if (n := unpack(LENGTHS[field], stream)) >= 0 else None
            values.append(data.decode(errors=ANY_BYTES) if field == "s" and n >= 0 else data)
        else:
            values += struct.unpack(">" + field, stream.read(struct.calcsize(field)))
    return values[0] if len(values) == 1 else tuple(values)


def varint(n):
    n = n << 1 ^ n >> 63
    return bytes(n >> shift & 127 | 128 * (n >> shift > 127)
                 for shift in range(0, n.bit_length() or 1, 7))


def read_varint(stream):
    n, shift, byte = 0, 0, 128
    while byte > 127:
        (byte,) = stream.read(1)
        n, shift = n | (byte & 127) << shift, shift + 7
    return n >> 1 ^ -(n & 1)


def sized(data):
    return varint(-1) if data is None else varint(len(data)) + data


def read_sized(stream):
    return stream.read(n) if (n := read_varint(stream)) >= 0 else None


# ---- Batches


def crc_of_byte(n):
    for _ in range(8):
        n = n >> 1 ^ 0x82F63B78 * (n & 1)
    return n


CRC_TABLE = [crc_of_byte(n) for n in range(256)]


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc = CRC_TABLE[(crc ^ byte) & 255] ^ crc >> 8
    return crc ^ 0xFFFFFFFF


def encoded(records):
    return b"".join(sized(
        b"\0" + varint(r.time - PAST) + varint(i) + sized(r.key) + sized(r.value)
        + varint(len(r.headers))
        + b"".join(sized(n.encode(errors=ANY_BYTES)) + sized(v) for n, v in r.headers))
        for i, r in enumerate(records))


def sealed(body, count=1, attributes=0, producer=(-1, -1, -1)):
    """Returns a batch with that body. `producer` is its id, epoch and first sequence."""
    rest = pack(BATCH[5:], attributes, count - 1, PAST, PAST, *producer, count) + body
    return pack(BATCH[:5], 0, len(rest) + 9, -1, 2, crc32c(rest)) + rest


def batch(records, codec=0, attributes=0, **fields):
    return sealed(compress(codec, encoded(records)), len(records), attributes | codec, **fields)


def records_of(data, partition):
    stream, records = io.BytesIO(data), []
    while stream.tell() < len(data):
        offset, size, _, _, _, attributes, _, time, latest, _, _, _, count = unpack(BATCH, stream)
        body = io.BytesIO(decompress(attributes & 7, stream.read(size - 49)))
        for _ in range(count):
            r = io.BytesIO(read_sized(body)[1:])
            delay, index, key, value = read_varint(r), read_varint(r), read_sized(r), read_sized(r)
            headers = tuple((read_sized(r).decode(), read_sized(r)) for _ in range(read_varint(r)))
            records.append(Record(key, value, headers, latest if attributes & 8 else time + delay,
                                  offset + index, partition))
    return records


# ---- Requests


def frame(key, version, body=b"", number=0, client="tests"):
    return pack("y", pack("hhis", key, version, number, client) + body)


def dotted(settings):
    return [(name.replace("_", "."), str(value)) for name, value in settings.items()]


def produce_body(topic, batches, transactional_id=None, acks=-1):
    """`batches` maps partitions to their bytes."""
    return pack("shi[s[iy]]", transactional_id, acks, int(WAIT_S * 1000),
                [(topic, list(batches.items()))])


def fetch_body(topic, offsets, wait_ms=0):
    """Returns a Fetch of version 5. `offsets` maps partitions to their positions."""
    return pack("iiiib[s[iqqi]]", -1, wait_ms, 1, 1 << 30, 0,
                [(topic, [(p, offset, -1, 1 << 30) for p, offset in offsets.items()])])


class Connection:
    """Its methods return the error code, alone or as their first value. They raise
    ConnectionError if the member has closed the connection."""

    client = "tests"

    def __init__(self, port, tls=None, host="127.0.0.1"):
        self.socket = socket.create_connection((host, port), WAIT_S)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname=host)
        self.input, self.n_sent, self.n_received = self.socket.makefile("rb"), 0, 0

    def close(self):
        self.input.close()
        self.socket.close()

    def send(self, key, version, body=b""):
        self.n_sent += 1
        self.socket.sendall(frame(key, version, body, self.n_sent, self.client))
        return self

    def receive_body(self):
        if len(size := self.input.read(4)) < 4:
            raise ConnectionError("the member has closed the connection")
        stream = io.BytesIO(self.input.read(int.from_bytes(size, "big")))
        self.n_received += 1
        equal(unpack("i", stream), self.n_received, "the number of a reply")
        return stream

    def receive(self, layout):
        stream = self.receive_body()
        values = unpack(layout, stream)
        equal(stream.read(), b"", "the bytes after a reply")
        return values

    def rest(self):
        """Waits until the member has closed the connection, and returns the unread bytes."""
        with contextlib.suppress(ConnectionError):
            return self.input.read()
        return b""

    def log_in(self, token):
        equal(self.handshake("PLAIN")[0], 0, "the handshake of SASL")
        return self.send(SASL_AUTHENTICATE, 0, pack("y", f"\0any\0{token}")).receive("hsy")[0]

    def handshake(self, mechanism):
        return self.send(SASL_HANDSHAKE, 1, pack("s", mechanism)).receive("h[s]")

    def metadata(self, topics=None, may_create=False):
        """Returns {id: (host, port)}, the leader, and {topic: (error, number of partitions)}."""
        _, brokers, _, leader, found = self.send(METADATA, 4, pack(
            "[s]b", topics, may_create)).receive("i[isis]si[hsb[hii[i][i]]]")
        return ({b[0]: b[1:3] for b in brokers}, leader,
                {name: (error, len(partitions)) for error, name, _, partitions in found})

    def topics(self, *args):
        return self.metadata(*args)[2]

    def try_create(self, topic, partitions=1, **settings):
        body = pack("[sih[i[i]][ss]]ib", [(topic, partitions, -1, [], dotted(settings))], 0, 0)
        return self.send(CREATE_TOPICS, 4, body).receive("i[shs]")[1][0][1:]

    def create(self, topic, partitions=1, **settings):
        equal(self.try_create(topic, partitions, **settings), (0, None), f"creating {topic}")
        return self

    def grow(self, topic, partitions):
        body = pack("[si[[i]]]ib", [(topic, partitions, None)], 0, 0)
        return self.send(CREATE_PARTITIONS, 0, body).receive("i[shs]")[1][0][1]

    def delete(self, topic):
        return self.send(DELETE_TOPICS, 0, pack("[s]i", [topic], 0)).receive("[sh]")[0][1]

    def settings(self, topic):
        """Returns the error, and those settings that differ from their default."""
        error, _, _, _, found = self.send(DESCRIBE_CONFIGS, 0, pack(
            "[bs[s]]", [(TOPIC, topic, None)])).receive("i[hsbs[ssbbb]]")[1][0]
        return error, {name: value for name, value, _, is_default, _ in found if not is_default}

    def set(self, topic, **settings):
        edits = [(name, 0, value) for name, value in dotted(settings)]
        body = pack("[bs[sbs]]b", [(TOPIC, topic, edits)], 0)
        return self.send(EDIT_CONFIGS, 0, body).receive("i[hsbs]")[1][0][0]

    def producer_id(self, transactional_id=None):
        return self.send(INIT_PRODUCER_ID, 0, pack("si", transactional_id, 0)).receive("ihqh")[1:3]

    def produced(self):
        """Receives the error and the offset of each partition of a Produce."""
        return [p[1:3] for p in self.receive("[s[ihqq]]i")[0][0][1]]

    def produce(self, topic, data, partition=0, **fields):
        return self.send(PRODUCE, 3, produce_body(topic, {partition: data}, **fields)).produced()[0]

    def write(self, topic, records, **fields):
        """Produces one batch, which must get the offset of its first record."""
        equal(self.produce(topic, batch(records, **fields), records[0].partition),
              (0, records[0].offset), f"the error and the offset in {topic}")

    def fetched(self):
        return [Fetched(error, start, end, records_of(data, index))
                for index, error, end, _, start, _, data
                in self.receive("i[s[ihqqq[qq]y]]")[1][0][1]]

    def fetch(self, topic, offset=0, partition=0):
        return self.send(FETCH, 5, fetch_body(topic, {partition: offset})).fetched()[0]

    def read(self, topic, offset=0, partition=0):
        """Returns all records from that offset on."""
        records, end = [], None
        while offset != end:
            error, _, end, more = self.fetch(topic, offset, partition)
            equal(error, 0, f"the error at offset {offset} of {topic}")
            records += [r for r in more if r.offset >= offset]
            offset = records[-1].offset + 1 if records else offset
        return records

    def offset(self, topic, time=LATEST, partition=0):
        body = pack("i[s[iq]]", -1, [(topic, [(partition, time)])])
        return self.send(LIST_OFFSETS, 1, body).receive("[s[ihqq]]")[0][1][0][1::2]

    def cut(self, topic, offset, partition=0):
        """Sends DeleteRecords. Returns the error and the new start."""
        body = pack("[s[iq]]i", [(topic, [(partition, offset)])], 0)
        return self.send(DELETE_RECORDS, 0, body).receive("i[s[iqh]]")[1][0][1][0][:0:-1]
