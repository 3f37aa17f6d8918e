# Generated from _async/strings.py by `./check generate`. Do not edit.
"""The string keys of the Redis port."""

import httpx

from .. import tx
from .._values import decode_counter
from .._wire import utf8
from ..errors import ConflictError
from .handle import Handle
from .transactions import run_step


class StringKey(Handle):
    """A string key."""

    _route = "registers"

    def get(self) -> str | None:
        """Returns the value."""
        return self._transport.find_text(self._path)

    def set(
        self,
        value: str,
        *,
        ttl: float | None = None,
        replace: bool = True,
        idempotency_key: str | None = None,
    ) -> bool:
        """Sets the value and the TTL in seconds. Without `replace`, returns false if the key exists."""
        query = {"for": None if ttl is None else f"{ttl * 1000:.0f}ms"}
        headers = None if replace else {"If-None-Match": "*"}
        try:
            self._transport.write(
                object, "PUT", self._path, idempotency_key, query, content=utf8(value), headers=headers
            )
        except ConflictError as error:
            if error.status != httpx.codes.PRECONDITION_FAILED:
                raise
            return False
        return True


class Counter(Handle):
    """A string key that holds a 64-bit integer."""

    _route = "registers"

    def get(self) -> int:
        """Returns the value, which is 0 for a missing key."""
        return decode_counter(self.name, self._transport.find_text(self._path))

    def add(self, amount: int = 1, *, idempotency_key: str | None = None) -> int:
        """Adds an amount, which may be negative, and returns the new value."""
        return run_step(self._transport, tx.counter(self.name).add(amount), idempotency_key)
