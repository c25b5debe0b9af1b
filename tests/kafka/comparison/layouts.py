"""Yields the differences of messages.def and errors.h from Kafka's definitions."""

import itertools
import re

from comparison import schemas
from kafka_messages import ROOT, Field, served_apis


def traits(field, version):
    return {"name": schemas.usual_name(field.name), "type": field.kind,
            "nullable": version >= field.null_from,
            "items": field.item.kind if isinstance(field.item, Field) else bool(field.item)}


def paired(kafka, replog, version):
    """Pairs the fields of a version by their position or their tag. None is a missing field."""
    sides = [[f for f in fields if f.first <= version <= f.last] for fields in (kafka, replog)]
    yield from itertools.zip_longest(*([f for f in side if f.tag is None] for side in sides))
    for tag in sorted({f.tag for side in sides for f in side} - {None}):
        yield [next((f for f in side if f.tag == tag), None) for side in sides]


def of_fields(kafka, replog, version, path):
    for theirs, ours in paired(kafka, replog, version):
        at = f"{path}.{(theirs or ours).name}"
        if not theirs or not ours:
            yield at, *("absent" if not f else "present" if f.tag is None else "tagged"
                        for f in (theirs, ours))
            continue
        for trait, value in traits(theirs, version).items():
            yield f"{at} {trait}", value, traits(ours, version)[trait]
        if theirs.tag is not None:
            yield f"{at} default", theirs.default, ours.default
        if isinstance(theirs.item, list) and isinstance(ours.item, list):
            yield from of_fields(theirs.item, ours.item, version, at)
    # A handler sees the default of each field that the version of its request lacks.
    defaults = {f.name: f.default for f in kafka} if path.startswith("request") else {}
    for f in replog:
        if f.name in defaults and not f.first <= version <= f.last:
            yield f"{path}.{f.name} default", defaults[f.name], f.default


def of_messages():
    for name, ours in served_apis().items():
        theirs = schemas.api(name)
        for version in schemas.versions(name, ours.highest):
            facts = [("key", theirs.key, ours.key),
                     ("highest", min(theirs.highest, ours.highest), ours.highest)]
            for part in ("request", "reply"):
                a, b = getattr(theirs, part), getattr(ours, part)
                facts += [(f"{part} flexible", *(version >= x.flexible_from for x in (a, b))),
                          *of_fields(a.fields, b.fields, version, part)]
            yield from (f"{name} {version} (layout) {at}: {a} -> {b}"
                        for at, a, b in facts if a != b)


def port_errors():
    text = (ROOT / "src/kafka/errors.h").read_text()
    return {name: int(n) for name, n in re.findall(r"KAFKA_(\w+) = (-?\d+)", text)}


def of_errors(kafka_names):
    return [f"errors.h: {kafka_names.get(n)} -> {name}" for name, n in port_errors().items()
            if kafka_names.get(n) != name]
