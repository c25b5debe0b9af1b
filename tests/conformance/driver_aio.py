"""Connects replog.aio to the conformance tests. README.md describes the protocol."""

import asyncio
import sys
import time

import driver
import replog
import replog.aio
from driver import Words, decode, write_line


class Commands:
    """Has a method for each command, which returns the words after `ok`."""

    reader: replog.aio.Reader
    error: replog.ReplogError

    def __init__(self, client: replog.aio.Client, timeout_s: float) -> None:
        self.client, self.timeout_s, self.follows = client, timeout_s, False
        self.log: replog.aio.Log = client
        self.futures: list[asyncio.Future[replog.Appended]] = []

    async def submit(self, *items: str) -> None:
        writes, options = driver.append_of(items)
        try:
            future = await self.log.submit(*writes, **options)
        except replog.ReplogError as error:
            future = asyncio.Future()
            future.set_exception(error)
        self.futures.append(future)

    async def results(self) -> None:
        await asyncio.gather(*self.futures, return_exceptions=True)
        for future in self.futures:
            driver.write_result(future)
        self.futures.clear()

    async def outcome(self) -> Words:
        return [self.error.outcome]

    async def session(self) -> Words:
        session = await self.client.session()
        return session.last_sequence, session.last_seq

    async def get(self, key: str) -> Words:
        if pair := await self.log.get(decode(key)):
            return pair.value, pair.seq
        raise replog.ReplogError("NOT_FOUND", "no such key")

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
                return driver.check_end(deadline)
            driver.write_record(record)

    async def position(self) -> Words:
        return self.reader.position.cluster_id, self.reader.position.next_seq

    async def commit(self, *words: str) -> None:
        self.reader.commit()
        if "keep=1" not in words:
            await self.reader.close()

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


if __name__ == "__main__":
    asyncio.run(main())
