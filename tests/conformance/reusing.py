"""Changes the arguments of writes after each call. See test_conformance_copies.py."""

import asyncio
import sys
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any

from replog import Client, Condition, Write, aio, delete, put

LANGUAGE, ENDPOINTS = sys.argv[1:]
data: Any = bytearray(1)
view: Any = memoryview(data)
headers = {"h": view}


def filled(letter: str) -> Any:
    data[0] = ord(letter)
    return data


async def finished(result: Any) -> Any:
    return await result if LANGUAGE == "aio" else result


async def guarded(letter: str, call: Callable[..., Any]) -> None:
    """Calls `append` or `done`, with a condition that fails if it follows its buffer."""
    write, conditions = put(filled(letter), view, headers=headers), [Condition(view, 0)]
    filled("a")
    result = call(write, conditions=conditions)
    conditions.append(Condition("a", 0))
    await finished(result)


async def main() -> None:
    client: Any = (aio.Client if LANGUAGE == "aio" else Client)(ENDPOINTS)
    log, plain = client.log("red"), Write(filled("w"), view)
    writes = [put(filled("a"), view, headers=headers), delete(filled("b"), headers=headers),
              *(put("later", "", at=datetime(2100, 1, day, tzinfo=UTC)) for day in (1, 2))]
    filled("x")
    assert plain == put("w", "w"), plain
    await finished(log.submit(*writes))
    await guarded("c", log.append)

    producer = log.producer()
    sends = [producer.send(filled(letter), view, headers=headers) for letter in "def"]
    filled("x")
    for send in sends:
        await finished(send)
    await finished(producer.close())

    worker = log.work("jobs")
    await guarded("g", (await finished(worker.poll(10))).done)
    await finished(client.close())


asyncio.run(main())
