"""The failover and retry policy, without any I/O."""

import random
import time
from dataclasses import dataclass

import httpx

from ._wire import network_error
from .errors import ConflictError, KvsError, NotFoundError

PAUSE_MIN = 0.02
PAUSE_MAX = 1.0
TAKEOVER = 60.0
"""The seconds after which a node takes over a repeatable write that a failed node has claimed."""


@dataclass
class Nodes:
    """The nodes of a client. Calls start at the `preferred` one, until it fails."""

    urls: list[str]
    retry_for: float
    preferred: int = 0


class Retry:
    """The attempts of one call. Only a write has a `key`."""

    def __init__(self, nodes: Nodes, key: str | None = None, *, repeatable: bool = False) -> None:
        self._nodes, self._key, self._repeatable = nodes, key, repeatable
        self._index = nodes.preferred
        self._failures = 0
        self._failing_since = self._extension = 0.0
        self._maybe_applied = False

    @property
    def node(self) -> str:
        """The node for the next attempt."""
        return self._nodes.urls[self._index]

    def progressed(self) -> None:
        """Restarts the time limit, after a stream has delivered something."""
        self._failures = 0

    def failed(self, cause: KvsError | httpx.RequestError) -> float:
        """Moves to the next node and returns the seconds to wait, or raises the call's final error."""
        error = cause if isinstance(cause, KvsError) else network_error(self.node, cause)
        if self._key and error.outcome == "unknown":
            self._maybe_applied = True
        elif isinstance(error, ConflictError | NotFoundError):
            # If an earlier attempt had been applied, the node would have repeated its response.
            self._maybe_applied = False
        error.outcome = "unknown" if self._maybe_applied else "not_applied"
        error.idempotency_key = self._key
        if not error.retryable:
            raise error

        count = len(self._nodes.urls)
        self._nodes.preferred = self._index = (self._index + 1) % count
        if self._failures == 0:
            self._failing_since = time.monotonic()
        self._failures += 1
        if self._repeatable and error.status == httpx.codes.CONFLICT:
            self._extension = TAKEOVER
        if self._failures < count:
            return PAUSE_MIN
        left = self._failing_since + self._nodes.retry_for + self._extension - time.monotonic()
        if left <= 0:
            raise error
        backoff = min(PAUSE_MIN * 2.0 ** min(self._failures, 10), PAUSE_MAX)
        return min(backoff * random.uniform(0.5, 1), left)
