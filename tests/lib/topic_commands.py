"""Runs the commands of `replog topic` that move records."""

import base64
import subprocess

from harness import becomes, spawn
from kafka_wire import EARLIEST, Record

# The partitions that Kafka's Java client chooses among 7.
JAVA = {"a": 5, "ab": 0, "abc": 4, "abcd": 5, "abcde": 4, "21": 3, "foobar": 0, "order-4711": 1,
        "\xe4": 3, "\u20ac": 2, "x\u20ac\xff": 0, "\u20ac" * 3: 0, "customer/0000000042": 6}


def bytes_of(shown, name):
    if f"{name}_b64" in shown:
        return base64.b64decode(shown[f"{name}_b64"])
    return None if shown.get(name) is None else shown[name].encode()


def consume(c, topic, *args):
    """Returns the output of `topic consume` as records, partition by partition."""
    return sorted((Record(bytes_of(r, "key") or (b"" if "empty_key" in r else None),
                          None if "null_value" in r else bytes_of(r, "value"),
                          tuple((h["name"], bytes_of(h, "value")) for h in r.get("headers", ())),
                          r["event_time_ms"], r["offset"], r["partition"])
                   for r in c.cli("topic", "consume", topic, *args).ok().json),
                  key=lambda r: r.partition)


def fetch_all(k, topic):
    """Returns the same from the Kafka port."""
    return [r for p in range(k.topics([topic])[topic][1])
            for r in k.read(topic, k.offset(topic, EARLIEST, p)[1], p)]


def produce_lines(c, topic, lines, *args):
    return c.cli("topic", "produce", topic, "--file", "-", *args, stdin="\n".join(lines).encode())


def start(c, *args):
    return spawn([c.test.replog, "-e", c.endpoints, "--json", "topic", *args], bufsize=0,
                 stdout=subprocess.PIPE, stderr=subprocess.PIPE)


def compact(c, prefix):
    """Truncates the logs with that prefix, which compacts or drops their records."""
    def logs():
        return [log for log in c.cli("log", "list", prefix).ok().json if log["records"]]

    for log in logs():
        name = log["name"] + "#0" * (log["partitions"] > 1)
        c.cli("--log", name, "truncate", "--upto", c.status()["commit_seq"]).ok()
    becomes(logs, [], 20, "the logs with records")
