"""The failover and retry policy, without any I/O."""

import random
import time
from dataclasses import dataclass, field

import httpx

from ._keys import Clock, WriteKey
from ._routing import Routing
from ._wire import KeyExpiredError, NoRouteError, network_error
from .errors import ConflictError, InvalidError, KvsError, NotFoundError

PAUSE_MIN = 0.02
PAUSE_MAX = 1.0
TAKEOVER = 60.0
"""The seconds after which a node takes over a repeatable write that a failed node has claimed."""


@dataclass
class Nodes:
    """The nodes of a client. A call without a known owner starts at the `preferred` one, until that fails."""

    urls: list[str]
    retry_for: float
    preferred: int = 0
    routing: Routing | None = None
    clock: Clock = field(default_factory=Clock)


class Retry:
    """The attempts of one call. Only a write has a `key`."""

    def __init__(
        self, nodes: Nodes, key: WriteKey | None = None, *, repeatable: bool = False, owner: int | None = None
    ) -> None:
        self._nodes, self.key, self._repeatable = nodes, key, repeatable
        self._index = nodes.preferred if owner is None else owner
        self._is_routed = self._index != nodes.preferred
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
        if self.key and isinstance(error, KeyExpiredError) and self.key.correct(error.now_ms):
            return 0
        if self.key and error.outcome == "unknown":
            self._maybe_applied, self.key.is_replaceable = True, False
        elif _covers_all_attempts(error):
            self._maybe_applied = False
        error.outcome = "unknown" if self._maybe_applied else "not_applied"
        error.idempotency_key = self.key.text if self.key else None
        if not error.retryable:
            raise error

        if self._nodes.routing:
            self._nodes.routing.forget(self._index)
        if self._is_routed:
            # The preferred node hasn't failed, so the usual round starts there.
            self._index, self._is_routed = self._nodes.preferred, False
            return 0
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
        return min(backoff(self._failures), left)


def _covers_all_attempts(error: KvsError) -> bool:
    """Whether the node would have repeated the response of an applied attempt instead of this error."""
    # A response without a code may come from a proxy.
    if error.code in (None, "standby"):
        return False
    if isinstance(error, InvalidError):
        return error.step is not None
    return isinstance(error, ConflictError | NotFoundError) and not isinstance(error, NoRouteError)


def backoff(failures: int) -> float:
    """Returns an exponential pause with jitter, in seconds."""
    return min(PAUSE_MIN * 2.0 ** min(failures, 10), PAUSE_MAX) * random.uniform(0.5, 1)
