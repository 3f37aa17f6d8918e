"""Server-sent events, and the types of their data, which the OpenAPI document doesn't describe."""

import json
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, NotRequired, TypedDict

from .errors import KvsError
from .types import FeedEntry, ScoreColumn, TextOrBytes

LINE_BYTES_MAX = 128 << 20
"""Enough for a value of 16 MiB in which JSON escapes every byte."""


@dataclass(frozen=True)
class Event:
    """An event of a stream. To resume after it, pass its `id` as `after`."""

    type: str
    """For feeds: `ready`, `add`, `edit`, `remove`, `trim` or `reset`. For timelines also `following`."""
    data: dict[str, Any]
    id: str


class LiveBoardEntry(TypedDict):
    """An entry of a live board."""

    rank: int
    member: Any
    score: list[ScoreColumn]
    data: NotRequired[TextOrBytes]


class LiveTimelineEntry(FeedEntry):
    """An entry of a live timeline."""

    feed: TextOrBytes


class Parser:
    """Parses the stream of one connection. It splits bytes, because text also splits at U+2028."""

    def __init__(self) -> None:
        self._line = bytearray()
        self._fields: dict[bytes, bytes] = {}

    def feed(self, chunk: bytes) -> Iterator[Event]:
        """Yields the events that `chunk` completes. A keep-alive is an event without a type."""
        *ends, rest = chunk.split(b"\n")
        for end in ends:
            line = bytes(self._line + end).removesuffix(b"\r")
            self._line.clear()
            name, _, value = line.partition(b":")
            if not line:
                yield self._finish()
            elif name in (b"event", b"data", b"id"):
                self._fields[name] = value.removeprefix(b" ")
        self._line += rest
        if len(self._line) > LINE_BYTES_MAX:
            raise KvsError(f"an event has more than {LINE_BYTES_MAX} bytes")

    def _finish(self) -> Event:
        take = self._fields.pop
        try:
            data = json.loads(take(b"data", b"{}"))
            return Event(take(b"event", b"").decode(), data, take(b"id", b"").decode())
        except ValueError as error:
            raise KvsError(f"an event is malformed: {error}") from None
