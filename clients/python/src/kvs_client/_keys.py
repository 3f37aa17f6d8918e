"""The idempotency keys of writes."""

import secrets
import time
from dataclasses import dataclass


@dataclass
class Clock:
    """The cluster's time, as far as a client knows it."""

    offset_ms: int = 0

    def now_ms(self) -> int:
        """Returns the time in Unix milliseconds."""
        return time.time_ns() // 1_000_000 + self.offset_ms


class WriteKey:
    """A call's key: the caller's, or one that carries its time, so that a node refuses a late retry."""

    def __init__(self, clock: Clock, given: str | None) -> None:
        self._clock = clock
        self.text = self._generate() if given is None else given
        self.is_replaceable = given is None
        """Whether the key is generated, and no request with it can have been applied."""

    def correct(self, now_ms: int) -> bool:
        """Learns the time of a node that has refused the key. Returns whether the call has a new key."""
        self._clock.offset_ms += now_ms - self._clock.now_ms()
        if not self.is_replaceable:
            return False
        self.text, self.is_replaceable = self._generate(), False
        return True

    def _generate(self) -> str:
        return f"kvs-{max(self._clock.now_ms(), 0)}-{secrets.token_hex(16)}"
