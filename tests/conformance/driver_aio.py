"""Connects replog.aio to the conformance tests. tests/lib/client_driver.py has the protocol."""

import asyncio
import gc
import sys
import time
from collections import deque

import driver
import replog
import replog.aio
from driver import Words, decode, write_line


async def take_one(reader: replog.aio.Reader) -> replog.aio.Reader:
    await anext(reader)
    return reader


class Commands(driver.JobCommands):
    """Has a method for each command, which returns the words after `ok`."""

    reader: replog.aio.Reader
    error: replog.ReplogError

    def __init__(self, client: replog.aio.Client, timeout_s: float) -> None:
        self.client, self.timeout_s, self.follows = client, timeout_s, False
        self.log: replog.aio.Log = client
        self.futures: list[asyncio.Future[replog.Appended]] = []
        self.followers: list[asyncio.Task[replog.aio.Reader]] = []
        self.sent: driver.Sent = deque()
        self.shows_extras = False

    async def submit(self, *items: str) -> None:
        try:
            writes, options = driver.append_of(items)
            future = await self.log.submit(*writes, **options)
        except replog.ReplogError as error:
            future = asyncio.Future()
            future.set_exception(error)
        self.futures.append(future)

    async def results(self) -> None:
        await asyncio.gather(*self.futures, return_exceptions=True)
        for future in self.futures:
            driver.write_result(future)
            if isinstance(error := future.exception(), replog.ReplogError):
                self.error = error
        self.futures.clear()

    async def outcome(self) -> Words:
        return [self.error.outcome]

    async def cause(self) -> Words:
        return [self.error.cause or "-"]

    async def session(self) -> Words:
        session = await self.client.session()
        return session.last_sequence, session.last_seq

    async def get(self, key: str) -> Words:
        if pair := await self.log.get(decode(key)):
            return pair.value, pair.seq
        raise replog.ReplogError("NOT_FOUND", "no such key", cause="no-key")

    async def expiry(self, word: str) -> Words:
        log, key = self.log, decode(word)
        pairs = [await log.get(key), (await log.get_many(["absent", key]))[1]]
        pairs += [pair async for pair in await log.scan(key)]
        return [pair and pair.expires_us or 0 for pair in pairs]

    async def get_many(self, *words: str) -> Words:
        keys = [decode(word) for word in words if "=" not in word]
        return driver.write_pairs(await self.log.get_many(keys, stale="stale=1" in words))

    async def producer(self, *words: str) -> None:
        self.stream = self.log.producer(**driver.producer_options(words))

    async def send(self, *items: str) -> None:
        on_done = None if "silent=1" in items else lambda *result: self.sent.append(result)
        for key, value, options in driver.records_of(items):
            await self.stream.send(key, value, on_done, **options)

    async def flush(self, *words: str) -> None:
        end = self.stream.close if "close=1" in words else self.stream.flush
        try:
            await end()
        finally:
            if error := driver.write_sent(self.sent):
                self.error = error

    async def extras(self) -> None:
        self.shows_extras = True

    async def header(self, name: str) -> Words:
        return driver.header_words(self.record, name)

    async def timers(self) -> None:
        async for t in self.log.timers():
            write_line("timer", t.seq, t.due_us, t.kind, t.records, t.bytes, t.key)

    async def cancel_timer(self, seq: str) -> Words:
        return [int(await self.log.cancel_timer(int(seq)))]

    async def log_limit(self, name: str) -> Words:
        return [(await self.client.logs(name))[0].max_value_bytes]

    async def log_compression(self, name: str) -> Words:
        return [(await self.client.logs(name))[0].compression]

    async def log_timers(self, name: str) -> Words:
        log, *_ = await self.client.logs(name)
        return log.timers, log.timer_bytes, log.timer_late_ms

    async def scan(self, prefix: str, *words: str) -> Words:
        async with await self.log.scan(decode(prefix), **driver.scan_options(words)) as scan:
            async for pair in scan:
                write_line("pair", pair.key, pair.value, pair.seq)
            return [scan.as_of_seq]

    async def open(self, *words: str) -> None:
        if hasattr(self, "reader"):
            await self.reader.close()
        self.reader = await self.log.read(**driver.read_options(words))
        self.follows = "follow=1" in words

    async def next(self, count: str) -> None:
        for _ in range(int(count)):
            deadline = time.monotonic() + self.timeout_s
            record = await (self.reader.poll(self.timeout_s) if self.follows
                            else anext(self.reader, None))
            if not record:
                return driver.check_end(deadline) if self.follows else None
            self.record = record
            driver.write_record(record, self.shows_extras)

    async def next_batch(self, count: str) -> None:
        deadline = time.monotonic() + self.timeout_s
        if self.follows:
            records = await self.reader.poll_batch(int(count), self.timeout_s)
        else:
            records = await anext(self.reader.batches(int(count)), [])
        for record in records:
            driver.write_record(record, self.shows_extras)
        if not records:
            driver.check_end(deadline)

    async def poll(self, ms: str) -> None:
        if record := await self.reader.poll(int(ms) / 1000):
            driver.write_record(record, self.shows_extras)

    async def poll_batch(self, count: str, ms: str) -> None:
        for record in await self.reader.poll_batch(int(count), int(ms) / 1000):
            driver.write_record(record, self.shows_extras)

    async def position(self, *words: str) -> Words:
        return driver.position_words(self.reader.position, words)

    async def commit(self, *words: str) -> None:
        self.reader.commit()
        if "wait=1" in words:
            await self.reader.flush()
        if "keep=1" not in words:
            await self.reader.close()

    async def close(self) -> None:
        async with self.client:
            pass

    async def follow(self, prefix: str, count: str) -> Words:
        async def begin(name: str) -> replog.aio.Reader:
            return await take_one(await self.client.log(name).read(follow=True))

        return await self.collect([asyncio.create_task(begin(f"{prefix}{i}"))
                                   for i in range(int(count))])

    async def followed(self) -> Words:
        tasks, self.followers = self.followers, []
        return await self.collect(tasks)

    async def collect(self, tasks: list[asyncio.Task[replog.aio.Reader]]) -> Words:
        results = await asyncio.gather(*tasks, return_exceptions=True)
        served = [r for r in results if isinstance(r, replog.aio.Reader)]
        self.followers += [asyncio.create_task(take_one(reader)) for reader in served]
        return driver.follow_words(served, [r for r in results if isinstance(r, BaseException)])

    async def abandon(self, count: str) -> None:
        for i in range(int(count)):
            reader = await take_one(await self.log.read(follow=True))
            if i % 4 == 0:
                await reader.close()
            elif i % 4 == 1:
                asyncio.get_running_loop().call_soon(asyncio.create_task(take_one(reader)).cancel)
            elif i % 4 == 2:
                setattr(reader, "cycle", reader)
            del reader
        await asyncio.sleep(0.01)
        gc.collect()

    async def omitted(self) -> Words:
        return [self.reader.omitted_before_offset]

    async def truncated(self) -> Words:
        return [self.reader.truncated_before_us]

    async def create_consumer(self, name: str, hold: str) -> None:
        await self.log.create_consumer(name, hold=hold == "1")

    async def consumers(self) -> None:
        driver.write_consumers(await self.log.list_consumers())

    async def seek(self, name: str, seq: str) -> None:
        await self.log.commit_position(name, int(seq), seek=True)

    async def delete_consumer(self, name: str) -> None:
        await self.log.delete_consumer(name)

    async def truncate(self, seq: str) -> Words:
        return [(await self.log.truncate(int(seq))).first_seq]

    async def use(self, name: str) -> None:
        self.log = self.client if name == "-" else self.client.log(name)

    async def use_topic(self, name: str) -> None:
        self.log = self.client.topic(name)

    async def use_partition(self, index: str) -> Words:
        logs = await self.log.partitions()
        self.log = logs[int(index)]
        return [len(logs)]

    async def create_topic(self, partitions: str, *words: str) -> Words:
        settings = driver.options_of(words)
        return [int(await self.log.create(partitions=int(partitions) or None, settings=settings))]

    async def create_log(self, name: str, *words: str) -> Words:
        return [(await self.client.create_log(name, **driver.log_options(words))).id]

    async def set_log(self, name: str, *words: str) -> None:
        await self.client.set_log(name, **driver.log_options(words))

    async def delete_log(self, name: str, *words: str) -> None:
        await self.client.delete_log(name, **driver.log_options(words))

    async def logs(self, prefix: str = "") -> None:
        driver.write_logs(await self.client.logs(prefix))


async def main() -> None:
    client = driver.open_client(replog.aio.Client, *sys.argv[1:])
    commands = Commands(client, driver.timeout_of(sys.argv[2:]) or 10)
    while line := await asyncio.to_thread(sys.stdin.readline):
        name, *arguments = line.split()
        try:
            write_line("ok", *await getattr(commands, name.replace("-", "_"))(*arguments) or ())
        except replog.ReplogError as error:
            commands.error = error
            write_line("error", error.status, error.text)
    await client.close()
    await asyncio.gather(*commands.followers, return_exceptions=True)


if __name__ == "__main__":
    asyncio.run(main())
