"""Writes and reads records with headers, times and logs through a client_driver.Driver."""

from collections.abc import Iterable
from typing import NamedTuple

from bulk_calls import use_new_log
from client_driver import TIMEOUT_S, Driver, decode, encode, settings
from harness import check, equal

Header = tuple[bytes, bytes | None]
WAIT_MS = int(1000 * TIMEOUT_S)
HOUR_MS = 3_600_000


class Extras(NamedTuple):
    offset: int | None = None
    headers: tuple[Header, ...] = ()
    time: int | None = None
    ttl: int | None = None


def item(*words: object, headers: Iterable[Header] = (), **options: object) -> str:
    pairs = [f"h={encode((name, '-' if value is None else value))}" for name, value in headers]
    return ",".join([encode(words), *pairs, *settings(options)])


def put(key: bytes = b"k", value: bytes = b"v", headers: Iterable[Header] = (),
        **options: object) -> str:
    return item("put", key, value, headers=headers, **options)


# An append to the log "red" for each feature that raises the level.
FIRST_USES = {"a header": [put(headers=[(b"a", b"b")])], "an event time": [put(time=0)],
              "a TTL": [put(ttl=HOUR_MS)], "a delay": [put(delay=HOUR_MS)],
              "a due time": [put(at=1)], "two logs": [put(), put(log="blue")]}


def extras_of(words: tuple) -> Extras:
    """Decodes the end of a line `record` or `job`."""
    offset, time, ttl = (None if word == "-" else int(word) for word in words[:3])
    headers = tuple((decode(name), None if value == "-" else decode(value))
                    for name, value in (word.split(":") for word in words[3:]))
    return Extras(offset, headers, time, ttl)


def two_logs(client: Driver) -> Driver:
    """Creates the logs "blue" and "red", selects the latter, and turns on `extras`."""
    client.call("create-log", "blue")
    use_new_log(client, "red").call("extras")
    return client


def appended(client: Driver, *items: object) -> int:
    """Returns the first seq of an append that must succeed."""
    client.call("submit", *items)
    (row,) = client.call("results")[0]
    check(row[0] == "appended", f"an append in {client.language}: {row}")
    return int(row[1])


def refused(client: Driver, status: str, what: str, *items: object) -> str:
    """Returns the text of an append that must fail without an effect."""
    client.call("submit", *items)
    (row,) = client.rows("results")
    text = " ".join(map(str, row[3:]))
    equal(row[:2], (status, "not-applied"), f"{what} in {client.language} ({text})")
    return text


def read(client: Driver, **options: object) -> list[tuple]:
    client.call("open", **options)
    return client.rows("next", 100_000)


def offsets(rows: list[tuple]) -> list[tuple[bytes, int]]:
    """Returns the key and the offset of each record."""
    return [(row[2], row[5]) for row in rows]


def numbered(keys: Iterable[bytes]) -> list[tuple[bytes, int]]:
    return [(key, offset) for offset, key in enumerate(keys)]
