"""Remembers which node owns which keys, without any I/O. A stale or missing hint only costs a hop."""

import re
import threading
import time
from typing import Any
from urllib.parse import unquote

from ._xxh3 import HASHED_BYTES_MAX, xxh3

REFRESH_CALLS = 100
"""A refresh needs this many calls since the last one, so that a quiet client asks rarely."""
REFRESH_INTERVAL = 10.0
OVERDUE_MAX = 50.0
"""Hints expire this long after a refresh became possible, because an address may have been reused."""
KEYED_PATH = re.compile(r"/(?:boards|feeds|hashes|names|registers|sets|tables|timelines)/([^/]+)")


def path_key(path: str) -> str | None:
    """Returns the key whose owner should get a request for `path`."""
    return unquote(match[1]) if (match := KEYED_PATH.match(path)) else None


class Hint:
    """The keys that one node owns. A malformed `reply` raises `KeyError`, `TypeError` or `ValueError`."""

    def __init__(self, reply: Any) -> None:
        self.cluster, self.home = str(reply["cluster"]), int(reply["home"])
        self._bits, self._count = int(reply["hash_length"]), int(reply["buckets"])
        self._has_tags = bool(reply["hash_tags"])
        self.buckets, self.databases = frozenset(reply["owned"]), frozenset(reply["databases"])
        if not 8 <= self._bits <= 64:
            raise ValueError("the node has no ring")

    def bucket(self, key: str) -> int | None:
        """Returns the bucket of a key in database 0, unless its hashed part is too long."""
        tag, closed, _ = key.partition("{")[2].partition("}")
        hashed = (tag if self._has_tags and tag and closed else key).encode(errors="replace")
        if not 0 < len(hashed) <= HASHED_BYTES_MAX:
            return None
        return (xxh3(hashed) >> (64 - self._bits)) * self._count >> self._bits


class Routing:
    """The `hints` of a client's nodes, in the order of their addresses."""

    def __init__(self, nodes: int) -> None:
        self.hints: list[Hint | None] = [None] * nodes
        self._calls, self._next_refresh = 0, 0.0
        self._lock = threading.Lock()

    def count_call(self) -> bool:
        """Drops expired hints, and returns whether the caller should refresh them."""
        with self._lock:
            self._calls += 1
            overdue = time.monotonic() - self._next_refresh
            if overdue >= OVERDUE_MAX:
                self.hints = [None] * len(self.hints)
            is_due = self._calls >= REFRESH_CALLS and overdue >= 0
            if is_due:
                self._calls, self._next_refresh = 0, time.monotonic() + REFRESH_INTERVAL
            return is_due

    def owner(self, key: str, db: int, usual: int) -> int | None:
        """Returns the owner of `key`, for a call that would otherwise go to the node `usual`."""
        if not (ring := self.hints[usual]):
            return None
        db = db or ring.home
        bucket = None if db else ring.bucket(key)
        for index, hint in enumerate(self.hints):
            # The addresses may include a standby or a former primary.
            if hint and hint.cluster == ring.cluster and (bucket in hint.buckets or db in hint.databases):
                return index
        return None

    def forget(self, node: int) -> None:
        """Stops routing to a node until the next refresh."""
        if hint := self.hints[node]:
            hint.buckets = hint.databases = frozenset()
