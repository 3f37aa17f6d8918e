"""The hashes of the Redis port."""

from collections.abc import AsyncIterator, Mapping

from .. import tx, types
from .._wire import portable, segment, utf8
from .handle import AsyncHandle
from .transactions import run_step


class AsyncHash(AsyncHandle):
    """Strings by field. The first write creates the hash."""

    _route = "hashes"

    async def get(self, field: str) -> str | None:
        """Returns a field's value."""
        return await self._transport.find_text(self._field(field))

    async def put(self, field: str, value: str, *, idempotency_key: str | None = None) -> bool:
        """Sets a field, and returns whether it is new."""
        reply = await self._transport.write(
            types.AddedOne, "PUT", self._field(field), idempotency_key, content=utf8(value)
        )
        return reply["added"]

    async def put_all(self, fields: Mapping[str, str], *, idempotency_key: str | None = None) -> int:
        """Sets fields atomically, and returns how many are new."""
        body = {portable(field): value for field, value in fields.items()}
        reply = await self._transport.write(types.AddedCount, "POST", self._path, idempotency_key, json=body)
        return reply["added"]

    async def add(self, field: str, amount: int = 1, *, idempotency_key: str | None = None) -> int:
        """Adds to a field's 64-bit integer, which starts at 0, and returns the new value."""
        return await run_step(self._transport, tx.hash(self.name).add(field, amount), idempotency_key)

    async def remove(self, field: str, *, idempotency_key: str | None = None) -> bool:
        """Removes a field, and returns whether it existed."""
        return await self._transport.delete(self._field(field), idempotency_key)

    async def entries(self, *, page_size: int = 100) -> AsyncIterator[tuple[str, str | None]]:
        """Iterates over the fields and their values, unordered. A value that is not UTF-8 is `None`."""
        async for item in self._transport.items(self._path, {"limit": page_size}, "fields", "from"):
            yield item["field"], item["value"]

    def _field(self, field: str) -> str:
        return f"{self._path}/{segment(portable(field))}"
