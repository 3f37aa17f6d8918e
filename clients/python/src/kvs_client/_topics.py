"""What a live view follows, which topics fit one stream, and which events belong to each."""

import re
from dataclasses import dataclass
from typing import Literal
from urllib.parse import urlencode

from ._events import Event
from ._wire import Query, parameters
from .errors import InvalidError

TOPICS_MAX = 100
"""A node's limit for the views of boards in a stream. Feeds count too, which limits their reloads."""
QUERY_BYTES_MAX = 6000
"""Proxies commonly limit a URL to 8 KiB."""
BOARD_KINDS = ("top", "around", "among", "cohort")
"""In the order in which a node assigns the periods."""


@dataclass(frozen=True)
class Topic:
    """A feed, a timeline, or a part of a board."""

    kind: Literal["feed", "timeline", "top", "around", "among", "cohort"]
    name: str
    period: str | None = None
    size: int = 0
    """The number of best entries, or of neighbours."""
    member: str | None = None
    friends: tuple[str, ...] | None = None

    @property
    def is_board(self) -> bool:
        """Whether each event has the whole state."""
        return self.kind in BOARD_KINDS

    def check(self) -> None:
        """Refuses the mistakes that a node wouldn't notice among other topics."""
        if self.is_board and self.kind != "top" and self.member is None:
            raise InvalidError("this live view needs a member")
        if self.kind == "top" and not re.fullmatch(r"[1-9]\d*", str(self.size)):
            raise InvalidError(f"top={self.size}: must be a positive integer")

    def fits(self, others: list["Topic"]) -> bool:
        """Returns whether a stream of `others` can also follow this topic."""
        if len(others) >= TOPICS_MAX or not all(map(self._is_compatible, others)):
            return False
        query = parameters(query_of([*others, self]))
        return len(urlencode(query, doseq=True, errors="replace")) <= QUERY_BYTES_MAX

    def matches(self, event: Event) -> bool:
        """Returns whether an event of a shared stream belongs to this topic."""
        data = event.data
        if not self.is_board:
            return "board" not in data and (self.kind == "timeline" or data.get("feed") in (self.name, None))
        if (event.type, data.get("board")) != (self.kind, self.name):
            return False
        return not _differ(_cycle(self.period), _cycle(data.get("period", {}).get("id")))

    def _is_compatible(self, other: "Topic") -> bool:
        """A stream has either feeds or one timeline, one member, and one list of friends."""
        if not (self.is_board or other.is_board):
            return self == other or self.kind == other.kind == "feed"
        if _differ(self.member, other.member) or _differ(self.friends, other.friends):
            return False
        if (self.kind, self.name) != (other.kind, other.name):
            return True
        # Only the period's id tells such events apart. A shorter top is a part of a longer one.
        if self.period == other.period:
            return self.kind == "top" or self.size == other.size
        return _differ(_cycle(self.period), _cycle(other.period))


def query_of(topics: list[Topic]) -> Query:
    """Returns the query of a stream that follows compatible topics."""
    largest = {(it.kind, it.name, it.period): it for it in sorted(topics, key=lambda it: int(it.size))}

    def of(*kinds: str) -> list[Topic]:
        return [it for kind in kinds for it in largest.values() if it.kind == kind]

    return {
        **{kind: [it.name for it in of(kind)] for kind in ("feed", "timeline", "around", "among", "cohort")},
        "board": [it.name for it in of("top")],
        "top": [it.size for it in of("top")],
        "neighbours": [it.size for it in of("around")],
        "friend": next((it.friends for it in of("among")), None),
        "member": next((it.member for it in of("around", "among", "cohort")), None),
        "period": [it.period or "" for it in of(*BOARD_KINDS)],
    }


def _cycle(period: str | None) -> str | None:
    """Returns the kind of a period, such as `week` for `week:-1`."""
    found = re.match(r"(all|hour|day|week|month|year|season)\b", period or "")
    return found[0] if found else None


def _differ(a: object, b: object) -> bool:
    """Returns whether both values are known, and differ."""
    return a is not None and b is not None and a != b
