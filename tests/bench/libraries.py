"""Measures the processor time of the libraries for Python and Node, against confluent-kafka."""

import argparse
import contextlib
import math

import install
from figures import Figures, compared
from machine import settle
from systems import Kafka, Replog, System

SIZE = 100
LIBRARIES = {"python": "Python", "aio": "asyncio", "node": "Node"}
# For each load of confluent-kafka, the loads of replog that are compared with it, and their rows.
ROWS = {"read": {"read": "reading"}, "read-batches": {"read-batches": "reading in batches"},
        "produce": {"produce": "the producer", "submit": "an append for each record"}}


def libraries(o: argparse.Namespace) -> Figures:
    def processor_us(s: System, library: str, load: str) -> float:
        program = install.node_load(o.bin, o.data) if library == "node" else install.python_load()
        amount = s.held() if load.startswith("read") else 1.5 * o.scale
        return s.run_library(program, library, load, SIZE, amount)["processor_us"]

    # The speed of the brokers is not measured, so a short warm-up is enough.
    ours, kafka = Replog(o), Kafka(argparse.Namespace(**vars(o) | {"scale": o.scale / 10}))
    settle()
    with contextlib.ExitStack() as stack:
        for s in (kafka, ours):
            stack.callback(s.stop)
            s.begin()
            s.drop_view()
            while s.held() < 150_000 * o.scale:
                s.run_library(install.python_load(), *s.producer, SIZE, 0.3 * o.scale)
        for base_load, rows in ROWS.items():  # the readers come first, while the logs are short
            for _ in range(math.ceil(3 * o.scale)):
                base = processor_us(kafka, "kafka", base_load)
                for load, row in rows.items():
                    for library, title in LIBRARIES.items():
                        yield from compared("libraries", f"{row}: {title}",
                                            processor_us(ours, library, load), base, " µs")


GROUPS = [libraries]
