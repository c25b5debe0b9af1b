"""Sends any request of Kafka's protocol in any version, according to the port's own table.

A message is a dict with the names of src/kafka/messages.def. A missing field has its default.
"""

import collections
import functools
import io
import pathlib
import re

from harness import equal
from kafka_wire import ANY_BYTES, API_VERSIONS

ROOT = pathlib.Path(__file__).parents[2]
UP = 127
NO_ID = bytes(16)
WIDTHS = {"INT8": 1, "INT16": 2, "INT32": 4, "INT64": 8, "STRING": 2, "BYTES": 4, "ARRAY": 4}

# `item` is a list of fields for a struct, or one field for an array of single values.
Field = collections.namedtuple("Field", "kind name first last null_from tag default item",
                               defaults=(0, UP, UP, None, 0, None))
Layout = collections.namedtuple("Layout", "flexible_from fields")
Api = collections.namedtuple("Api", "key highest request reply")


class Message(dict):
    """A decoded struct, whose fields are also attributes."""

    def __getattr__(self, name):
        return self[name] if name in self else super().__getattribute__(name)


# ---- The port's table


def number(word):
    return int({"UP": UP, "NEVER": UP, "INT32_MAX": 2**31 - 1}.get(word, word))


def parse_fields(text, layouts):
    for null, kind, arguments in re.findall(r"(N?)(\w+)\(((?:[^()]|\([^()]*\))*)\)", text):
        words = re.split(r",\s+", arguments)
        item = layouts[words.pop(0)].fields if kind in ("ARRAY", "STRUCT") else None
        more = {name: number(value) for name, value in re.findall(r"(\w+)\((.*?)\)", arguments)}
        yield Field(kind, words[0], number(words[1]), number(words[2]),
                    more.get("NULL_FROM", 0) if null else UP, more.get("TAG"),
                    more.get("DEFAULT", 0), item)


@functools.cache
def served_apis():
    """Returns each Api by its name."""
    text, layouts = (ROOT / "src/kafka/messages.def").read_text(), {}
    text = re.sub(r"(?s)/\*.*?\*/", "", text)
    text = re.sub(r"TOPIC\((\w+), (\w+)\)",
                  r"PART(\1, STRING(name, 0, UP) ARRAY(\2, partitions, 0, UP))", text)
    for kind, name, flexible, body in re.findall(r"(?m)^(\w+)\((\w+),(?: (\w+),)?(.*(?:\n .*)*)",
                                                 text):
        fields = list(parse_fields(body, layouts))
        layouts[name] = Layout(number(flexible or UP), fields[0] if kind == "ITEM" else fields)
    rows = re.findall(r'API\("(\w+)", (\d+), (\d+),[^)]*\s(\w+)\)',
                      (ROOT / "server/kafka/apis.c").read_text())
    return {name: Api(int(key), int(highest), layouts[f"{stem}_request"], layouts[f"{stem}_reply"])
            for name, key, highest, stem in rows}


# ---- Bytes


def uvarint(n):
    return bytes([n]) if n < 128 else bytes([n & 127 | 128]) + uvarint(n >> 7)


def read_uvarint(stream):
    (byte,) = stream.read(1)
    return byte if byte < 128 else byte - 128 + (read_uvarint(stream) << 7)


class Codec:
    def __init__(self, layout, version):
        self.version, self.is_flexible = version, version >= layout.flexible_from

    def present(self, fields):
        return [f for f in fields if f.first <= self.version <= f.last]

    def default(self, f):
        if self.version >= f.null_from or (f.kind == "STRUCT" and f.tag is not None):
            return None
        return {"UUID": NO_ID, "STRING": "", "BYTES": b"", "ARRAY": [], "STRUCT": {}}.get(
            f.kind, f.default)

    def encode_field(self, f, value):
        if f.kind == "UUID":
            return value
        if f.kind.startswith("INT"):
            return value.to_bytes(WIDTHS[f.kind], "big", signed=True)
        if f.kind == "STRUCT":
            mark = b"\1" * (self.version >= f.null_from)
            return b"\xff" if value is None else mark + self.encode(f.item, value)
        value = value.encode(errors=ANY_BYTES) if isinstance(value, str) else value
        n = -1 if value is None else len(value)
        head = uvarint(n + 1) if self.is_flexible else n.to_bytes(WIDTHS[f.kind], "big",
                                                                  signed=True)
        return head + (b"".join(self.encode(f.item, v) for v in value or ()) if f.item
                       else value or b"")

    def encode(self, fields, message):
        """Sends no tagged fields: only brokers use those of requests."""
        if isinstance(fields, Field):
            return self.encode_field(fields, message)
        equal(set(message) - {f.name for f in fields}, set(), "unknown fields")
        return b"".join(self.encode_field(f, message.get(f.name, self.default(f)))
                        for f in self.present(fields) if f.tag is None) + b"\0" * self.is_flexible

    def decode_field(self, f, stream):
        if f.kind == "UUID":
            return stream.read(16)
        if f.kind == "STRUCT":
            is_null = self.version >= f.null_from and stream.read(1) == b"\xff"
            return None if is_null else self.decode(f.item, stream)
        is_number = f.kind.startswith("INT")
        if self.is_flexible and not is_number:
            n = read_uvarint(stream) - 1
        else:
            data = stream.read(WIDTHS[f.kind])
            equal(len(data), WIDTHS[f.kind], f"the size of {f.name}")
            n = int.from_bytes(data, "big", signed=True)
        if is_number or n < 0:
            return n if is_number else None
        if f.item:
            return [self.decode(f.item, stream) for _ in range(n)]
        return stream.read(n).decode(errors=ANY_BYTES) if f.kind == "STRING" else stream.read(n)

    def decode(self, fields, stream):
        if isinstance(fields, Field):
            return self.decode_field(fields, stream)
        message = Message({f.name: self.decode_field(f, stream) if f.tag is None
                           else self.default(f) for f in self.present(fields)})
        for _ in range(read_uvarint(stream) if self.is_flexible else 0):
            tag, value = read_uvarint(stream), io.BytesIO(stream.read(read_uvarint(stream)))
            message.update({f.name: self.decode_field(f, value) for f in fields if f.tag == tag})
        return message


# ---- Requests, on a Connection of kafka_wire.py. `api` is an Api, or the name of a served one.


def send(connection, api, version, /, **request):
    """Returns a function that receives the reply."""
    api = served_apis()[api] if isinstance(api, str) else api
    codec = Codec(api.request, version)
    connection.send(api.key, version,
                    codec.encode([], {}) + codec.encode(api.request.fields, request))

    def receive():
        stream = connection.receive_body()
        if api.key != API_VERSIONS:
            codec.decode([], stream)  # the tagged fields of the header
        reply = codec.decode(api.reply.fields, stream)
        equal(stream.read(), b"", "the bytes after a reply")
        return reply

    return receive


def call(connection, api, version, /, **request):
    return send(connection, api, version, **request)()
