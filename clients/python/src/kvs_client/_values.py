"""Decodes what a step has read. A node returns a whole key of any type, so each decoder checks the type."""

import re
from typing import Any, cast

from ._wire import decode_name
from .errors import ConflictError, InvalidError
from .types import FeedInfo


def decode_text(value: Any) -> str | None:
    """Decodes a string or a field."""
    _expect("string", value is None or _is_text(value))
    return None if value is None else decode_name(value)


def decode_counter(name: str, text: str | None) -> int:
    """Decodes the value of a counter, which is 0 for a missing key."""
    if text is not None and not re.fullmatch(r"0|-?[1-9][0-9]{0,18}", text):
        raise InvalidError(f"{name!r} holds no integer")
    return int(text or 0)


def decode_hash(value: Any) -> list[tuple[str, str]]:
    """Decodes the fields of a hash."""
    _expect("hash", value is None or (isinstance(value, dict) and all(map(_is_text, value.values()))))
    return [(field, decode_name(value[field])) for field in value or {}]


def decode_set(value: Any) -> list[str]:
    """Decodes the members of a set."""
    _expect("set", value is None or (isinstance(value, list) and all(map(_is_text, value))))
    return [decode_name(member) for member in value or []]


def decode_member(value: Any) -> bool:
    """Decodes whether a set has a member."""
    _expect("set", value is None or value is True)
    return value is True


def decode_score(value: Any) -> list[int | float] | None:
    """Decodes the score of a board's member."""
    _expect("board", value is None or isinstance(value, list))
    return cast(list[int | float] | None, value)


def decode_feed(value: Any) -> FeedInfo | None:
    """Decodes the description of a feed."""
    _expect("feed", value is None or (isinstance(value, dict) and isinstance(value.get("head"), int)))
    return cast(FeedInfo | None, value)


def _is_text(value: object) -> bool:
    return isinstance(value, str) or (isinstance(value, list) and all(isinstance(it, int) for it in value))


def _expect(kind: str, matches: bool) -> None:
    if not matches:
        raise ConflictError(f"a step expected a {kind}, but has read another type")
