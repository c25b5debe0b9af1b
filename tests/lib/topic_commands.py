"""Runs the commands of `replog topic` that move records."""

import base64
import subprocess

from harness import becomes, spawn
from kafka_wire import EARLIEST, Record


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
        c.cli("--log", log["name"], "truncate", "--upto", c.status()["commit_seq"]).ok()
    becomes(logs, [], 20, "the logs with records")
