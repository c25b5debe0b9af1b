"""Compares the start of the image's member for trials with that of a single broker of Kafka."""

import argparse
import contextlib
import pathlib
import tempfile
import time

import install
import kafka_broker
from cluster import KAFKA_PORT, MIB, Members
from figures import Figure, Figures
from kafka_messages import call
from kafka_wire import Connection, batch, numbered
from machine import counter
from processes import Failed
from systems import Kafka

UNITS = {"until the first acknowledged record": "ms", "resident memory then": "MiB"}
COLUMNS = "replog", Kafka.title


def replog_command(o: argparse.Namespace, m: Members, address: str) -> list[str]:
    return [f"{o.bin}/replogd", f"--config={install.ROOT}/deploy/image/trial.conf",
            f"--dir={m.data(1)}", f"--cluster=1={m.address(1)}", f"--listen={m.address(1)}",
            f"--http={m.second_address(1)}", f"--kafka-listen={address}"]


def kafka_command(_: argparse.Namespace, m: Members, address: str) -> list[str]:
    """Formats the directory in advance, although Kafka's image does that at each start."""
    path = pathlib.Path(m.directory, "properties")
    path.write_text("\n".join(
        kafka_broker.properties(1, m.data(1), address, {1: m.second_address(1)})))
    m.group.output("format", Kafka.java(*kafka_broker.FORMAT, path), 120)
    return Kafka.java(*kafka_broker.SERVE, path)


def has_written(port: int) -> bool:
    with contextlib.suppress(ConnectionError), contextlib.closing(Connection(port)) as k:
        call(k, "Metadata", 4, topics=[{"name": "a"}], allow_auto_topic_creation=True)
        return not k.produce("a", batch(numbered(1)))[0]
    return False


def trial(o: argparse.Namespace) -> Figures:
    """Runs both without a container. The client asks for a new topic, and retries every 5 ms."""
    for column, prepare in zip(COLUMNS, (replog_command, kafka_command)):
        m = Members(tempfile.mkdtemp(dir=o.dir), lambda _: command)
        port = m.base + KAFKA_PORT + 1
        try:
            command = prepare(o, m, f"127.0.0.1:{port}")
            began = time.monotonic()
            m.start_node(1)
            while not has_written(port):
                m.group.check()
                if time.monotonic() > began + 120:
                    raise Failed(f"{column} has taken no record within 120 s")
                time.sleep(0.005)
            values = (1000 * (time.monotonic() - began),
                      1024 * counter(m.nodes[1].pid, "status", "VmRSS") / MIB)
        finally:
            m.stop()
        for (row, unit), value in zip(UNITS.items(), values):
            yield Figure("trial", row, value, f" {unit}", column)


GROUPS = [trial]
