"""The string keys of the Redis port."""

import re

import httpx

from .._wire import utf8
from ..errors import ConflictError
from .handle import AsyncHandle
from .increment import increment


class AsyncStringKey(AsyncHandle):
    """A string key."""

    _route = "registers"

    async def get(self) -> str | None:
        """Returns the value."""
        return await self._transport.find_text(self._path)

    async def set(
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
            await self._transport.write(
                object, "PUT", self._path, idempotency_key, query, content=utf8(value), headers=headers
            )
        except ConflictError as error:
            if error.status != httpx.codes.PRECONDITION_FAILED:
                raise
            return False
        return True


class AsyncCounter(AsyncHandle):
    """A string key that holds a 64-bit integer."""

    _route = "registers"

    async def get(self) -> int:
        """Returns the value, which is 0 for a missing key."""
        text = await self._transport.find_text(self._path)
        if text is not None and not re.fullmatch(r"0|-?[1-9][0-9]{0,18}", text):
            raise ConflictError(f"{self.name!r} holds no integer")
        return int(text or 0)

    async def add(self, amount: int = 1, *, idempotency_key: str | None = None) -> int:
        """Adds an amount, which may be negative, and returns the new value."""
        return await increment(self._transport, "INCRBY", [self.name], amount, idempotency_key)
