"""Connects client/python to the conformance tests. README.md describes the protocol."""

import asyncio
import contextlib
import gc
import inspect
import os
import signal
import sys
import time
from collections import deque
from collections.abc import Iterator, Sequence
from concurrent.futures import Future
from datetime import UTC, datetime, timedelta
from typing import Any

import replog

Words = Sequence[object]
Sent = deque[tuple[replog.ReplogError | None, int]]  # the arguments of each callback


def decode(word):
    return bytes.fromhex(word[1:])


def write_line(*words):
    print(*("x" + w.hex() if isinstance(w, bytes) else str(w).replace("\n", " ") for w in words))


def options_of(words):
    return dict(word.split("=", 1) for word in words)


def item_of(item: str) -> tuple[list[str], dict[str, Any]]:
    """Returns the fields of an item, and the keyword arguments for its options."""
    fields, *words = item.split(",")
    options: dict[str, Any] = {}
    for name, text in (word.split("=", 1) for word in words):
        if name == "h":
            key, value = text.split(":")
            options.setdefault("headers", []).append(
                (decode(key).decode(), None if value == "-" else decode(value)))
        elif name == "time":
            options["event_time_ms"] = int(text)
        elif name == "at":
            options[name] = datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=int(text))
        else:
            options[name] = text if name == "log" else int(text) / 1000
    return fields.split(":"), options


def append_of(items):
    """Returns the writes and the options of `submit`."""
    writes, conditions = [], []
    try:
        for (kind, key, *rest), options in (item_of(item) for item in items if ":" in item):
            if kind == "if":
                conditions.append(replog.Condition(decode(key), int(rest[0]), **options))
            elif kind == "put":
                writes.append(replog.put(decode(key), decode(rest[0]), **options))
            else:
                writes.append(replog.delete(decode(key), **options))
    except (TypeError, OverflowError, UnicodeError) as error:  # Python cannot express the item
        raise replog.ReplogError("INVALID_ARGUMENT", str(error)) from error
    options = options_of(i for i in items if ":" not in i)
    options.pop("large_values", None)
    return writes, {"conditions": conditions, **options}


def scan_options(words):
    o = options_of(words)
    return {"limit": int(o.get("limit", 0)) or None, "reverse": o.get("reverse") == "1"}


def read_options(words):
    o = options_of(words)
    start = replog.Position(int(o.get("cluster", 0)), int(o.get("from", 0)))
    return {"start": replog.Position.from_text(o["at"]) if "at" in o else start,
            "consumer": o.get("consumer"), "prefix": decode(o.get("prefix", "x")),
            "since_us": int(o.get("since", 0)), "from_end": o.get("end") == "1",
            "from_offset": int(o["offset"]) if "offset" in o else None,
            "kept": o["kept"] == "1" if "kept" in o else None,
            "count": int(o.get("count", 0)) or None, "follow": o.get("follow") == "1"}


def write_result(future):
    if e := future.exception():
        write_line("failed", e.status, e.outcome, getattr(e, "actual_seq", 0), e.text)
    else:
        write_line("appended", future.result().first_seq, future.result().last_seq)


def extra_words(r: Any, shows_extras: bool) -> Words:
    if not shows_extras:
        return []
    return [*("-" if n is None else n for n in (r.offset, r.event_time_ms, r.ttl_ms)),
            *(f"x{name.encode().hex()}:{'-' if value is None else 'x' + value.hex()}"
              for name, value in r.headers)]


def write_record(r, shows_extras):
    write_line("record", r.seq, r.op.lower(), r.key, r.value, int(r.ends_batch),
               *extra_words(r, shows_extras))


def header_words(record: replog.Record, name: str) -> Words:
    value = record.header(decode(name).decode())
    return ["-" if value is None else value]


def position_words(position, words):
    return [position.to_text()] if "text=1" in words else [position.cluster_id, position.next_seq]


def follow_words(served, errors):
    for e in errors[:1]:
        write_line("failed", e.status, e.cause or "-", e.text)
    return len(served), len(errors)


def check_end(deadline):
    """Distinguishes the two reasons for which `poll` returns no record."""
    if time.monotonic() >= deadline:
        raise replog.ReplogError("DEADLINE_EXCEEDED", "no record has arrived")


def timeout_of(words):
    return int(options_of(words).get("timeout_ms", 0)) / 1000 or None


def write_consumers(consumers):
    for c in consumers:
        write_line("consumer", c.name, c.next_seq, int(c.hold), c.lag)


def log_options(words: Sequence[str]) -> dict[str, Any]:
    return {name: value == "1" if name in ("no_kv", "force")
            else value if name == "compression" else int(value)
            for name, value in options_of(words).items()}


def write_logs(logs: list[replog.LogInfo]) -> None:
    for log in logs:
        write_line("log", log.name, log.id, log.retain_ms, log.retain_bytes, int(log.no_kv),
                   log.first_seq, log.last_seq, log.records, log.lag)


def write_pairs(pairs: replog.Pairs) -> Words:
    for pair in pairs:
        write_line(*("value", pair.value, pair.seq) if pair else ["absent"])
    return [pairs.as_of_seq]


def producer_options(words: Sequence[str]) -> dict[str, Any]:
    options = log_options(words)
    options.pop("large_values", None)
    if "timeout_ms" in options:
        options["timeout"] = options.pop("timeout_ms") / 1000
    return options


def records_of(items: Sequence[str]) -> Iterator[tuple[bytes, bytes | None, dict[str, Any]]]:
    count = options_of(item for item in items if ":" not in item).get("count")
    for (_, word, *rest), options in (item_of(item) for item in items if ":" in item):
        key, value = decode(word), decode(rest[0]) if rest else None
        for suffix in (b"%d" % n for n in range(int(count))) if count else [b""]:
            yield key + suffix, value, options


def write_sent(sent: Sent) -> replog.ReplogError | None:
    """Empties the queue, and returns its last error."""
    last = None
    while sent:
        e, seq = sent.popleft()
        write_line(*("failed", e.status, e.outcome, 0, e.text) if e else ("sent", seq))
        last = e or last
    return last


def queue_options(words: Sequence[str]) -> dict[str, Any]:
    options: dict[str, Any] = {}
    for name, text in options_of(words).items():
        if name == "backoff":
            options[name] = [int(ms) / 1000 for ms in text.split(",") if ms != "-"]
        elif name == "dead_letter":
            options[name] = "" if text == "-" else text
        elif name in ("time_limit_ms", "delay"):
            options[name.removesuffix("_ms")] = int(text) / 1000
        elif name in ("ordered", "retry"):
            options[name] = text == "1"
        elif name != "index":
            options["next_seq" if name == "start" else name] = int(text)
    return options


def open_client(kind, endpoints, *words):
    sys.stdout.reconfigure(line_buffering=True)
    o = options_of(words)
    files = [o.get(name) for name in ("tls_ca", "tls_cert", "tls_key")]
    try:
        return kind(
            endpoints, session_name=o.get("session"), window=int(o.get("window", 256)),
            timeout=timeout_of(words), token=o.get("token"), client_id=o.get("client_id"),
            fixed_endpoints=o.get("fixed") == "1", cluster_id=int(o.get("cluster", 0)),
            tls=replog.Tls(*files) if any(files) else None)
    except replog.ReplogError as error:
        write_line("error", error.status, error.text)
        sys.exit(1)


async def settled(result: Any) -> Any:
    return await result if inspect.isawaitable(result) else result


def completed(result: Any) -> Any:
    """Returns the result of a command of the synchronous client, whose coroutines never wait."""
    try:
        return result.send(None) if inspect.iscoroutine(result) else result
    except StopIteration as end:
        return end.value


class JobCommands:
    """Has the commands for jobs, for both clients."""

    client: Any
    log: Any
    shows_extras: bool
    taker: Any = None
    kept: tuple[object, ...] = ()
    taken: Any = None  # a job or a batch
    held: Sequence[Any] = ()  # its jobs

    def job(self, words: Sequence[str]) -> Any:
        return self.held[int(options_of(words).get("index", 0))]

    async def worker(self, name: str, *words: str) -> None:
        if "keep=1" in words:
            self.kept += (self.taker, self.taken)
        elif self.taker:
            await settled(self.taker.close())
        self.taker = self.log.work(name)

    async def take(self, count: str, ms: str) -> None:
        if count == "one":
            self.taken = await settled(self.taker.poll(int(ms) / 1000))
            self.held = [self.taken] if self.taken else []
        else:
            self.taken = await settled(self.taker.poll_batch(int(count), int(ms) / 1000))
            self.held = list(self.taken or ())
        for job in self.held:
            write_line("job", job.seq, job.key, job.value, job.attempt,
                       *extra_words(job, self.shows_extras))

    async def run(self, name: str, size: str) -> None:
        is_aio = inspect.iscoroutinefunction(self.log.run)
        sleep = asyncio.sleep if is_aio else time.sleep

        async def handle(job: Any) -> None:
            write_line("ran", job.seq)
            if job.value == b"fail":
                raise ValueError("bad job")
            if job.value == b"done":
                await settled(job.done())
            elif job.value == b"term":
                os.kill(os.getpid(), signal.SIGTERM)
                await settled(sleep(0.3))  # the main thread receives it meanwhile
            elif int(job.value):
                await settled(sleep(int(job.value) / 1000))

        handler = handle if is_aio else lambda job: completed(handle(job))
        await settled(self.log.run(name, handler, batch=int(size)))

    async def leave(self, way: str) -> None:
        if way == "block":
            async with contextlib.AsyncExitStack() as block:
                if hasattr(self.taken, "__enter__"):
                    block.enter_context(self.taken)
                else:
                    await block.enter_async_context(self.taken)
        else:
            await settled(self.taken.done())

    async def finish(self, *words: str) -> None:
        try:
            for index in filter(None, options_of(words).get("release", "").split(",")):
                await settled(self.held[int(index)].release())
            only = options_of(words).get("only")
            jobs = self.taken if only is None else [self.held[int(i)] for i in only.split(",")]
            await settled(self.taken.done(jobs))
        finally:
            for seq in await self.lost():
                write_line("lost", seq)

    async def done(self, *items: str) -> Words:
        writes, options = append_of([item for item in items if ":" in item])
        words = [item for item in items if ":" not in item]
        if log := options_of(words).get("log"):
            options["log"] = self.client if log == "-" else self.client.log(log)
        result = await settled(self.job(words).done(*writes, timeout=timeout_of(words), **options))
        return [result.first_seq] if writes else []

    async def release(self, ms: str, *words: str) -> None:
        target = self.held[0] if "one=1" in words else self.taken
        await settled(target.release() if ms == "-" else target.release(int(ms) / 1000))

    async def fail(self, reason: str, *words: str) -> None:
        text = decode(reason).decode(errors="surrogateescape")
        await settled(self.job(words).fail(text, **queue_options(words)))

    async def give_back(self, *words: str) -> None:
        await settled(self.job(words).give_back(**queue_options(words)))

    async def stop(self) -> None:
        self.taker.stop()

    async def lost(self) -> Words:
        return [job.seq for job in self.held if job.lost]

    async def create_queue(self, name: str, *words: str) -> None:
        await settled(self.log.create_consumer(name, shared=True, **queue_options(words)))

    async def set_queue(self, name: str, *words: str) -> None:
        await settled(self.log.set_consumer(name, **queue_options(words)))

    async def pause(self, name: str) -> None:
        await settled(self.log.pause_consumer(name))

    async def resume(self, name: str) -> None:
        await settled(self.log.resume_consumer(name))

    async def queue(self, name: str) -> Words:
        (c,) = [c for c in await settled(self.log.list_consumers()) if c.name == name]
        return (c.jobs.waiting, c.jobs.open, c.jobs.parked, int(c.ordered), c.lease_ms, c.attempts,
                c.time_limit_ms, ",".join(map(str, c.backoff_ms)) or "-", c.dead_letter or "-",
                int(c.paused))

    async def jobs(self, name: str) -> None:
        for j in await settled(self.log.jobs(name)):
            write_line("info", j.seq, j.state, j.attempts, j.time_us, j.worker.encode(),
                       j.reason.encode(), j.due_us, j.leased_us)

    async def retry(self, name: str, *seq: str) -> Words:
        return [await settled(self.log.retry_jobs(name, *map(int, seq)))]

    async def retry_delayed(self, name: str, *seq: str) -> Words:
        return [await settled(self.log.retry_delayed_jobs(name, *map(int, seq)))]

    async def retry_letters(self, name: str, *seqs: str) -> Words:
        ends = dict(zip(("from_seq", "to_seq"), map(int, seqs)))
        n = await settled(self.log.retry_dead_letters(name, **ends))
        consumers = await settled(self.log.list_consumers())
        return [n, *(c.jobs.dead_letters for c in consumers if c.name == name)]

    async def skip(self, name: str, seq: str) -> Words:
        if seq == "parked":
            return [await settled(self.log.skip_parked_jobs(name))]
        await settled(self.log.skip_job(name, int(seq)))
        return []


class Commands(JobCommands):
    """Has a method for each command, which returns the words after `ok`."""

    def __init__(self, client, timeout_s):
        self.client, self.futures, self.reader = client, [], None
        self.error, self.timeout_s, self.follows = None, timeout_s, False
        self.log, self.followers = client, []
        self.sent: Sent = deque()
        self.shows_extras = False

    def submit(self, *items):
        try:
            writes, options = append_of(items)
            future = self.log.submit(*writes, **options)
        except replog.ReplogError as error:
            future = Future()
            future.set_exception(error)
        self.futures.append(future)

    def results(self):
        for future in self.futures:
            write_result(future)
            self.error = future.exception() or self.error
        self.futures.clear()

    def outcome(self):
        return [self.error.outcome]

    def cause(self):
        return [self.error.cause or "-"]

    def session(self):
        session = self.client.session()
        return session.last_sequence, session.last_seq

    def get(self, key):
        if pair := self.log.get(decode(key)):
            return pair.value, pair.seq
        raise replog.ReplogError("NOT_FOUND", "no such key", cause="no-key")

    def expiry(self, word: str) -> Words:
        log, key = self.log, decode(word)
        pairs = [log.get(key), log.get_many(["absent", key])[1], *log.scan(key)]
        return [pair and pair.expires_us or 0 for pair in pairs]

    def get_many(self, *words: str) -> Words:
        keys = [decode(word) for word in words if "=" not in word]
        return write_pairs(self.log.get_many(keys, stale="stale=1" in words))

    def producer(self, *words: str) -> None:
        self.stream = self.log.producer(**producer_options(words))

    def send(self, *items: str) -> None:
        on_done = None if "silent=1" in items else lambda *result: self.sent.append(result)
        for key, value, options in records_of(items):
            self.stream.send(key, value, on_done, **options)

    def flush(self, *words: str) -> None:
        end = self.stream.close if "close=1" in words else self.stream.flush
        try:
            end()
        finally:
            if error := write_sent(self.sent):
                self.error = error

    def extras(self) -> None:
        self.shows_extras = True

    def header(self, name: str) -> Words:
        return header_words(self.record, name)

    def timers(self) -> None:
        for t in self.log.timers():
            write_line("timer", t.seq, t.due_us, t.kind, t.records, t.bytes, t.key)

    def cancel_timer(self, seq: str) -> Words:
        return [int(self.log.cancel_timer(int(seq)))]

    def log_limit(self, name: str) -> Words:
        return [self.client.logs(name)[0].max_value_bytes]

    def log_compression(self, name: str) -> Words:
        return [self.client.logs(name)[0].compression]

    def log_timers(self, name: str) -> Words:
        log, *_ = self.client.logs(name)
        return log.timers, log.timer_bytes, log.timer_late_ms

    def scan(self, prefix, *words):
        with self.log.scan(decode(prefix), **scan_options(words)) as scan:
            for pair in scan:
                write_line("pair", pair.key, pair.value, pair.seq)
            return [scan.as_of_seq]

    def open(self, *words):
        if self.reader:
            self.reader.close()
        self.reader = self.log.read(**read_options(words))
        self.follows = "follow=1" in words

    def next(self, count):
        for _ in range(int(count)):
            deadline = time.monotonic() + self.timeout_s
            record = self.reader.poll(self.timeout_s) if self.follows else next(self.reader, None)
            if not record:
                return check_end(deadline) if self.follows else None
            self.record = record
            write_record(record, self.shows_extras)

    def next_batch(self, count: str) -> None:
        deadline = time.monotonic() + self.timeout_s
        if self.follows:
            records = self.reader.poll_batch(int(count), self.timeout_s)
        else:
            records = next(self.reader.batches(int(count)), [])
        for record in records:
            write_record(record, self.shows_extras)
        if not records:
            check_end(deadline)

    def poll(self, ms):
        if record := self.reader.poll(int(ms) / 1000):
            write_record(record, self.shows_extras)

    def poll_batch(self, count: str, ms: str) -> None:
        for record in self.reader.poll_batch(int(count), int(ms) / 1000):
            write_record(record, self.shows_extras)

    def position(self, *words):
        return position_words(self.reader.position, words)

    def commit(self, *words):
        self.reader.commit()
        if "wait=1" in words:
            self.reader.flush()
        if "keep=1" not in words:
            self.reader.close()

    def close(self):
        with self.client:
            pass

    def follow(self, prefix, count):
        readers, errors = [], []
        for i in range(int(count)):
            try:
                readers.append(self.client.log(f"{prefix}{i}").read(follow=True))
            except replog.ReplogError as error:
                errors.append(error)
        return self.take_one_each(readers, errors)

    def followed(self):
        readers, self.followers = self.followers, []
        return self.take_one_each(readers, [])

    def take_one_each(self, readers, errors):
        served = []
        while readers:
            polled, readers = readers, []
            for reader in polled:
                try:
                    (served if reader.poll(0) else readers).append(reader)
                except replog.ReplogError as error:
                    errors.append(error)
                    reader.close()
            time.sleep(0.02 + len(readers) / 10_000)
        self.followers += served
        return follow_words(served, errors)

    def abandon(self, count):
        for i in range(int(count)):
            reader = self.log.read(follow=True)
            next(reader)
            if i % 4 == 0:
                reader.close()
            elif i % 4 == 1:
                reader.poll(0)  # leaves a wait for the next reply
            elif i % 4 == 2:
                reader.cycle = reader
            del reader
        gc.collect()

    def omitted(self):
        return [self.reader.omitted_before_offset]

    def truncated(self):
        return [self.reader.truncated_before_us]

    def create_consumer(self, name, hold):
        self.log.create_consumer(name, hold=hold == "1")

    def consumers(self):
        write_consumers(self.log.list_consumers())

    def seek(self, name: str, seq: str) -> None:
        self.log.commit_position(name, int(seq), seek=True)

    def delete_consumer(self, name):
        self.log.delete_consumer(name)

    def truncate(self, seq: str) -> Words:
        return [self.log.truncate(int(seq)).first_seq]

    def use(self, name: str) -> None:
        self.log = self.client if name == "-" else self.client.log(name)

    def use_topic(self, name: str) -> None:
        self.log = self.client.topic(name)

    def use_partition(self, index: str) -> Words:
        logs = self.log.partitions()
        self.log = logs[int(index)]
        return [len(logs)]

    def create_topic(self, partitions: str, *words: str) -> Words:
        settings = options_of(words)
        return [int(self.log.create(partitions=int(partitions) or None, settings=settings))]

    def create_log(self, name: str, *words: str) -> Words:
        return [self.client.create_log(name, **log_options(words)).id]

    def set_log(self, name: str, *words: str) -> None:
        self.client.set_log(name, **log_options(words))

    def delete_log(self, name: str, *words: str) -> None:
        self.client.delete_log(name, **log_options(words))

    def logs(self, prefix: str = "") -> None:
        write_logs(self.client.logs(prefix))


def main():
    client = open_client(replog.Client, *sys.argv[1:])
    commands = Commands(client, timeout_of(sys.argv[2:]) or 10)
    for line in sys.stdin:
        name, *arguments = line.split()
        try:
            command = getattr(commands, name.replace("-", "_"))
            write_line("ok", *completed(command(*arguments)) or ())
        except replog.ReplogError as error:
            commands.error = error
            write_line("error", error.status, error.text)
    client.close()


if __name__ == "__main__":
    main()
