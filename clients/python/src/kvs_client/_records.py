"""The records of tables."""

import re
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, Generic, TypedDict

from ._wire import to_json
from .types import TableInfo

if TYPE_CHECKING:
    # `typing` has defaults only from Python 3.13, and every type checker includes this module.
    from typing_extensions import TypeVar

    R = TypeVar("R", bound=Mapping[str, Any], default=dict[str, Any])
else:
    from typing import TypeVar

    R = TypeVar("R")

Value = str | int | float | bool
Key = Value | Sequence[Value]

CANONICAL = (r"0|-?[1-9]\d*", r"\d{4}-\d\d-\d\d")
"""Integers and dates, as a node stores them. It converts other spellings in a column with a type."""


class Row(TypedDict, Generic[R]):
    """A record and its key."""

    key: Any
    record: R


def contradiction(table: TableInfo, key: object, record: Mapping[str, Any]) -> str | None:
    """Returns the first key field that the record has with another value. A node doesn't check that."""
    fields = table["key"]
    parts = key if len(fields) > 1 and isinstance(key, list | tuple) else [key]
    for at, field in enumerate(fields):
        value: Any = record
        try:
            for name in [field] if field in record else field.split("."):
                value = value[name]
        except (KeyError, TypeError):
            continue
        if len(parts) != len(fields) or _differ(parts[at], value, table.get("columns", {}).get(field)):
            return field
    return None


def _differ(a: object, b: object, kind: str | None) -> bool:
    """Compares as text, because a key often comes from a URL: `"7"` agrees with `7`."""
    texts = {it if isinstance(it, str) else to_json(it).decode().removesuffix(".0") for it in (a, b)}
    are_canonical = any(all(re.fullmatch(form, it) for it in texts) for form in CANONICAL)
    return len(texts) > 1 and (kind in (None, "string") or are_canonical)
