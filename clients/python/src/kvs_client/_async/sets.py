"""The sets of the Redis port."""

from collections.abc import AsyncIterator

from .. import tx
from .handle import AsyncHandle
from .transactions import run_step


class AsyncSetKey(AsyncHandle):
    """Distinct strings. The first write creates the set."""

    _route = "sets"

    async def add(self, member: str, *, idempotency_key: str | None = None) -> bool:
        """Adds a member, and returns whether it is new."""
        return await run_step(self._transport, tx.set(self.name).add(member), idempotency_key)

    async def remove(self, member: str, *, idempotency_key: str | None = None) -> bool:
        """Removes a member, and returns whether it existed."""
        return await run_step(self._transport, tx.set(self.name).remove(member), idempotency_key)

    async def has(self, member: str) -> bool:
        """Returns whether the set has a member. With a read token, use `members`."""
        return await run_step(self._transport, tx.set(self.name).has(member))

    def members(self, *, page_size: int = 100) -> AsyncIterator[str | None]:
        """Iterates over the members, unordered. A member that is not UTF-8 is `None`."""
        return self._transport.items(self._path, {"limit": page_size}, "members", "from")
