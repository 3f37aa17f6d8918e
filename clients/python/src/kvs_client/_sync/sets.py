# Generated from _async/sets.py by `./check generate`. Do not edit.
"""The sets of the Redis port."""

from collections.abc import Iterator

from .. import tx
from .handle import Handle
from .transactions import run_step


class SetKey(Handle):
    """Distinct strings. The first write creates the set."""

    _route = "sets"

    def add(self, member: str, *, idempotency_key: str | None = None) -> bool:
        """Adds a member, and returns whether it is new."""
        return run_step(self._transport, tx.set(self.name).add(member), idempotency_key)

    def remove(self, member: str, *, idempotency_key: str | None = None) -> bool:
        """Removes a member, and returns whether it existed."""
        return run_step(self._transport, tx.set(self.name).remove(member), idempotency_key)

    def has(self, member: str) -> bool:
        """Returns whether the set has a member. With a read token, use `members`."""
        return run_step(self._transport, tx.set(self.name).has(member))

    def members(self, *, page_size: int = 100) -> Iterator[str | None]:
        """Iterates over the members, unordered. A member that is not UTF-8 is `None`."""
        return self._transport.items(self._path, {"limit": page_size}, "members", "from")
