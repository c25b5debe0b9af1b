"""The shapes of the command "loop" in Python. Each yields the jobs that a program would meet."""

from collections.abc import Callable, Iterator
from itertools import islice
from typing import Any


def peeked(batch: Any) -> Iterator[Any]:
    assert next(iter(batch)) is batch[0]
    yield from batch


def second(batch: Any) -> Iterator[Any]:
    assert all([job.key for job in batch])
    yield from batch


def first(batch: Any) -> Iterator[Any]:
    try:
        yield from batch
    finally:
        assert all([job.key for job in batch])


SHAPES: dict[str, Callable[[Any], Any]] = {
    "plain": iter, "peeked": peeked, "second": second, "first": first,
    "indexed": lambda batch: (batch[i] for i in range(len(batch))),
    "nested": lambda batch: (job for job in batch if list(batch)),
    "wrapped": lambda batch: (job for _, job in zip(range(999), islice(batch, 999))),
    "sliced": lambda batch: (job for i in range(0, len(batch), 2) for job in batch[i:i + 2]),
}
