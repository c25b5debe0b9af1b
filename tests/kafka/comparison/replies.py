"""Compares two decoded replies. The order of arrays and the texts for people do not count."""

import collections
import time

from kafka_wire import records_of

TEXTS = {"error_message", "batch_index_error_message", "documentation"}
# Each server has its own values for these fields. Only the absence of a value counts.
LOCAL = {"cluster_id", "port", "producer_id", "log_dir", "partition_size", "total_bytes",
         "usable_bytes", "finalized_features_epoch", "log_end_offset"}
# An item of an array is known by the first of these fields that it has.
KEYS = ("name", "partition_index", "group_id", "member_id", "resource_name", "topic_id", "api_key",
        "user", "batch_index", "transactional_id", "mechanism", "entity_type")
OF_ACLS = ("pattern_type", "principal", "host", "operation", "permission_type")  # also in the key
HOUR_MS = 3_600_000


def plain(name, value):
    if name in LOCAL and value not in (None, "", -1):
        return "any"
    if name == "assignment" and isinstance(value, bytes) and value.endswith(b"\xff" * 4):
        return value[:-4] + bytes(4)  # to clients, null and empty data of an assignor are alike
    is_now = isinstance(value, int) and abs(value - time.time() * 1000) < HOUR_MS
    return "now" if is_now else value


def by_key(items):
    """A repeated key gets a plus for each repetition. Fetch may divide a topic in any way."""
    found, seen = {}, collections.Counter()
    for item in items:
        key = str(next((item[k] for k in KEYS if item.get(k) is not None), ""))
        key += f"/{item['resource_type']}" if "resource_type" in item else ""
        key += "".join(f"/{item[k]}" for k in OF_ACLS if k in item and "port" not in item)
        key += ",".join(sorted(f"{e['entity_type']}={e['entity_name']}"
                               for e in item.get("entity", ())))
        key += item["key"] if item.keys() == {"key", "value"} else ""
        if key in found and item.keys() - {"name", "topic_id"} == {"partitions"}:
            found[key] = item | {"partitions": found[key]["partitions"] + item["partitions"]}
            continue
        found[key + "+" * seen[key]] = item
        seen[key] += 1
    return found


def records(data):
    return [{"name": r.offset, **r._asdict()} for r in records_of(data or b"", 0)]


def shown(value):
    if isinstance(value, dict):
        return f"error {value['error_code']}" if value.get("error_code") else "present"
    return ascii(value)[:80]


def differences(kafka, replog, path="", name=""):
    """Yields a line for each difference. Different errors hide the rest of their struct."""
    if name == "records":
        kafka, replog = records(kafka), records(replog)
    if isinstance(kafka, dict) and isinstance(replog, dict):
        for field in kafka if kafka.get("error_code") == replog.get("error_code") else [
                "error_code"]:
            if field not in TEXTS:
                yield from differences(kafka[field], replog[field], f"{path}.{field}", field)
        return
    if isinstance(kafka, list) and isinstance(replog, list):
        if any(isinstance(item, dict) for item in kafka + replog):
            kafka, replog = by_key(kafka), by_key(replog)
            for key in kafka | replog:
                yield from differences(kafka.get(key), replog.get(key),
                                       f"{path}[{ascii(key)[1:-1][:50]}]")
            return
        kafka, replog = sorted(kafka), sorted(replog)
    kafka, replog = plain(name, kafka), plain(name, replog)
    if kafka != replog:
        yield f"{path[1:] or 'reply'}: {shown(kafka)} -> {shown(replog)}"
