"""usage: library_load.py python|aio|kafka LOAD ENDPOINTS LOG SIZE AMOUNT

Runs a load twice, and prints the figures of the second run as JSON. A LOAD is a method below.
Writers send records with keys for AMOUNT seconds, and wait for the callback of each. Readers must
find AMOUNT records, and look at each value. The processor time is that of all threads.
"""

import asyncio
import functools
import json
import random
import string
import sys
import time
from collections.abc import Iterator
from typing import Any

import confluent_kafka

import replog
import replog.aio

WARMUP_S = 0.5


class Load:
    def __init__(self, size: int) -> None:
        self.size, self.n_sent, self.n_good = size, 0, 0
        # Equal values are too far apart for the window of a compressor.
        pool = "".join(random.choices(string.ascii_letters, k=1000 * size)).encode()
        self.values = [pool[at:at + size] for at in range(0, len(pool), size)]

    def records(self, seconds: float) -> Iterator[tuple[bytes, bytes]]:
        end = time.monotonic() + seconds
        while True:
            for number, value in enumerate(self.values, self.n_sent):
                yield b"user-%d" % number, value
            self.n_sent += len(self.values)
            if time.monotonic() >= end:
                return

    def on_done(self, error: object, _: object) -> None:
        self.n_good += error is None

    def on_future(self, future: Any) -> None:
        self.n_good += future.exception() is None

    async def close(self) -> None:
        pass


class Python(Load):
    def open(self, endpoints: str, log: str) -> None:
        self.log = replog.Client(endpoints).log(log)

    def produce(self, seconds: float) -> None:
        with self.log.producer() as producer:
            for key, value in self.records(seconds):
                producer.send(key, value, self.on_done)

    def submit(self, seconds: float) -> None:
        for key, value in self.records(seconds):
            self.log.submit(replog.put(key, value)).add_done_callback(self.on_future)
        self.log.flush()

    def read(self, _: float) -> None:
        for record in self.log.read():
            self.n_good += len(record.value) == self.size

    def read_batches(self, _: float) -> None:
        for records in self.log.read().batches():
            for record in records:
                self.n_good += len(record.value) == self.size


class Aio(Load):
    def open(self, endpoints: str, log: str) -> None:
        self.client = replog.aio.Client(endpoints)
        self.log = self.client.log(log)

    async def produce(self, seconds: float) -> None:
        async with self.log.producer() as producer:
            for key, value in self.records(seconds):
                await producer.send(key, value, self.on_done)

    async def submit(self, seconds: float) -> None:
        for key, value in self.records(seconds):
            (await self.log.submit(replog.put(key, value))).add_done_callback(self.on_future)
        await self.log.flush()

    async def read(self, _: float) -> None:
        async for record in await self.log.read():
            self.n_good += len(record.value) == self.size

    async def read_batches(self, _: float) -> None:
        async for records in (await self.log.read()).batches():
            for record in records:
                self.n_good += len(record.value) == self.size

    async def close(self) -> None:
        await self.client.close()


class Kafka(Load):
    def open(self, endpoints: str, log: str) -> None:
        self.options = {"bootstrap.servers": endpoints, "enable.metrics.push": False}
        self.topic = log

    @functools.cached_property
    def producer(self) -> confluent_kafka.Producer:
        return confluent_kafka.Producer({**self.options, "enable.idempotence": True})

    @functools.cached_property
    def consumer(self) -> confluent_kafka.Consumer:
        return confluent_kafka.Consumer({**self.options, "group.id": "bench",
                                         "enable.auto.commit": False, "fetch.queue.backoff.ms": 50})

    def produce(self, seconds: float, polls: bool = True) -> None:
        producer = self.producer
        for key, value in self.records(seconds):
            while True:
                try:
                    producer.produce(self.topic, value, key, on_delivery=self.on_done)
                    break
                except BufferError:
                    producer.poll(1)
            if polls or value is self.values[0]:
                producer.poll(0)
        producer.flush()

    def produce_with_few_polls(self, seconds: float) -> None:
        self.produce(seconds, polls=False)

    def read(self, n: float) -> None:
        self.consumer.assign([confluent_kafka.TopicPartition(self.topic, 0, 0)])
        for _ in range(int(n)):
            self.n_good += len(self.consumer.poll(60).value()) == self.size

    def read_batches(self, n: float) -> None:
        self.consumer.assign([confluent_kafka.TopicPartition(self.topic, 0, 0)])
        for left in range(int(n), 0, -1000):
            for message in self.consumer.consume(min(left, 1000), 60):
                self.n_good += len(message.value()) == self.size


async def main(library: str, name: str, endpoints: str, log: str, size: str, amount: str) -> None:
    load = {"python": Python, "aio": Aio, "kafka": Kafka}[library](int(size))
    load.open(endpoints, log)
    run, is_read = getattr(load, name.replace("-", "_")), name.startswith("read")
    for part in (float(amount) if is_read else min(float(amount), WARMUP_S), float(amount)):
        before, began, used = load.n_good, time.monotonic(), time.process_time()
        await (run(part) if library == "aio" else asyncio.to_thread(run, part))
        await asyncio.sleep(0.001)  # for the last callbacks of futures
    n, seconds, used = load.n_good - before, time.monotonic() - began, time.process_time() - used
    print(json.dumps({"records_per_s": n / seconds, "processor_us": 1e6 * used / max(n, 1),
                      "answered": load.n_sent,
                      "errors": (2 * int(amount) if is_read else load.n_sent) - load.n_good}))
    await load.close()


asyncio.run(main(*sys.argv[1:]))
