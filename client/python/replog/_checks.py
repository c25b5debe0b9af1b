"""Checks the arguments of the program. Each error names the argument, and a wrong type."""

import re
from collections.abc import Callable
from math import inf
from typing import Any, TypeVar

from ._errors import ReplogError

T = TypeVar("T")


def shown(value: object, expected: type | None = None) -> str:
    """Returns a value for an error, with its type unless that is the expected one."""
    kind = type(value)
    return f"{value!r:.200}" + ("" if kind is expected else f" of type {kind.__name__}")


def message(kind: Callable[..., T], **fields: Any) -> T:
    """Returns a message of the protocol. The errors of protobuf would not name the field."""
    try:
        return kind(**fields)
    except (TypeError, ValueError):
        for name, value in fields.items():
            expected = type(getattr(kind(), name))
            try:
                kind(**{name: value})
            except (TypeError, ValueError) as error:
                advice = {bool: "True or False", int: "an int from 0 to 2**64 - 1"}
                raise (TypeError if isinstance(error, TypeError) else ValueError)(
                    f"{name} is {shown(value, expected)}: pass {advice.get(expected, 'a str')}"
                ) from None
        raise


def to_bytes(data: bytes | str, what: str = "a key or value") -> bytes:
    """Encodes text as UTF-8. Raises TypeError for None and numbers."""
    if type(data) is bytes:
        return data
    try:
        return data.encode() if isinstance(data, str) else bytes(memoryview(data))
    except TypeError:
        raise TypeError(f"{what} must be str or bytes, not {type(data).__name__}: "
                        "convert it, for example with json.dumps") from None


def frozen(data: Any) -> Any:
    """Returns the present bytes of a buffer. Leaves any other value to `to_bytes`."""
    if data is None or isinstance(data, (bytes, str)):
        return data
    try:
        return bytes(memoryview(data))
    except TypeError:
        return data


def check_named(log: str, feature: str) -> None:
    """Raises "INVALID_ARGUMENT" for the default log."""
    if not log:
        raise ReplogError("INVALID_ARGUMENT",
                          f"{feature} needs a named log: call it on client.log(name)")


def checked_name(name: str, what: str = "the name of the log") -> str:
    """Returns a valid name, or raises "INVALID_ARGUMENT"."""
    if not (isinstance(name, str) and re.fullmatch(r"(?a)[\w.:/@+=#-]{1,128}", name)):
        raise ReplogError("INVALID_ARGUMENT", f"{what} is {shown(name, str)}: use 1 to 128 "
                                              "letters, digits, and .-_:/@+=#")
    return name


def checked_topic(name: str) -> str:
    """Returns a valid name of a topic, or raises "INVALID_ARGUMENT"."""
    if not (isinstance(name, str) and re.fullmatch(r"(?a)(?!\.\.?$)[\w.-]{1,122}", name)):
        raise ReplogError("INVALID_ARGUMENT", f"the name of the topic is {shown(name, str)}: use 1 "
                                              "to 122 letters, digits, and ._-")
    return name


def checked_number(name: str, number: int, lowest: int = 0, bits: int = 64) -> int:
    if isinstance(number, bool) or not (isinstance(number, int) and lowest <= number < 1 << bits):
        raise ReplogError("INVALID_ARGUMENT", f"{name} is {shown(number, int)}: use an integer "
                                              f"from {lowest} to 2**{bits} - 1")
    return number


def checked_size(name: str, number: int, limit: int) -> int:
    if isinstance(number, bool) or not (isinstance(number, int) and 1 <= number <= limit):
        raise ReplogError("INVALID_ARGUMENT",
                          f"{name} is {shown(number, int)}: use an integer from 1 to {limit}")
    return number


def checked_real(name: str, number: T) -> T:
    if not hasattr(number, "__float__"):
        raise TypeError(f"{name} is {shown(number)}: pass a number")
    return number


def checked_s(timeout: float) -> float:
    if not 0 < checked_real("timeout", timeout) <= 1e6:
        raise ReplogError("INVALID_ARGUMENT",
                          f"timeout is {timeout}: use more than 0, up to a million seconds")
    return timeout


def checked_count(name: str, count: int | None) -> float:
    if count is not None and not (isinstance(count, int) and 0 <= count < 1 << 64):
        raise ReplogError("INVALID_ARGUMENT", f"{name} is {shown(count, int)}: use an integer "
                                              "from 0, or None for no limit")
    return inf if count is None else count
