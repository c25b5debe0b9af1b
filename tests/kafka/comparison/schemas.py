"""Reads Kafka's own definitions from the jar of its Java client, as layouts of kafka_messages."""

import functools
import json
import pathlib
import re
import zipfile

import clients
from kafka_messages import UP, Api, Field, Layout

KINDS = {"bool": "INT8", "records": "BYTES", "float64": "INT64", "uint16": "INT16"}
# Kafka has several names for each of these fields.
SYNONYMS = {"name": ("topic", "topic_name"),
            "partition_index": ("index", "partition", "partition_id"),
            "partitions": ("partition_data", "partition_responses", "partition_indexes",
                           "partition_result", "results_by_partition"),
            "error_code": ("partition_error_code",)}


def usual_name(name):
    name = re.sub(r"(?<=[a-z])(?=[A-Z])", "_", name.replace("V3AndBelow", "")).lower()
    return next((usual for usual, others in SYNONYMS.items() if name in others), name)


def bounds(versions):
    """Returns the first and the last of versions such as "3+", "0-7" or "none"."""
    numbers = [int(n) for n in re.findall(r"\d+", versions)] or [UP]
    return numbers[0], UP if versions.endswith("+") else numbers[-1]


@functools.cache
def schema(message):
    (jar,) = pathlib.Path(clients.jars()).parent.glob("kafka-clients-*.jar")
    with zipfile.ZipFile(jar) as files:
        text = files.read(f"common/message/{message}.json").decode()
    return json.loads(re.sub(r"(?m)^\s*//.*", "", text))


def field_of(spec, structs):
    base = spec["type"].removeprefix("[]")
    item = [field_of(inner, structs) for inner in spec.get("fields") or structs.get(base, ())]
    kind = "STRUCT" if item else KINDS.get(base, base.upper())
    if base != spec["type"]:
        kind, item = "ARRAY", item or Field(kind, "value")
    default = str(spec.get("default", 0)).lower() if kind.startswith("INT") else "0"
    return Field(kind, usual_name(spec["name"]), *bounds(spec["versions"]),
                 bounds(spec.get("nullableVersions", "none"))[0],
                 int(spec["tag"]) if "tag" in spec else None,
                 int({"true": "1", "false": "0"}.get(default, default), 0), item or None)


def layout_of(message):
    spec = schema(message)
    structs = {struct["name"]: struct["fields"] for struct in spec.get("commonStructs", ())}
    return Layout(bounds(spec["flexibleVersions"])[0],
                  [field_of(field, structs) for field in spec["fields"]])


def versions(name, highest=UP):
    """Returns the versions of an API that Kafka still defines."""
    first, last = bounds(schema(f"{name}Request")["validVersions"])
    return range(first, min(last, highest) + 1)


@functools.cache
def api(name):
    return Api(schema(f"{name}Request")["apiKey"], versions(name)[-1], layout_of(f"{name}Request"),
               layout_of(f"{name}Response"))


def error_names(t):
    """Returns the name of each error by its number. The class prints a table for Kafka's manual."""
    table = t.run(*clients.java(), "org.apache.kafka.common.protocol.Errors").ok().out.decode()
    return {int(n): name for name, n in re.findall(r"<td>(\w+)</td>\s*<td>(-?\d+)</td>", table)}
