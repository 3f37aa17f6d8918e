"""Checks a record's key fields against its key."""

from collections.abc import Mapping
from typing import Any

import httpx

from .. import types
from .._records import Key, contradiction
from .._wire import segment
from ..errors import AuthError, InvalidError
from .transport import AsyncTransport

TABLES_MAX = 1000
"""The cache starts again once it has this many tables."""


class AsyncKeyFields:
    """The key fields of the tables that a client writes."""

    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport
        self._tables: dict[str, types.TableInfo] = {}

    def forget(self, table: str) -> None:
        """Drops a cached declaration."""
        self._tables.pop(table, None)

    async def check(self, table: str, key: Key, record: Mapping[str, Any]) -> None:
        """Refuses only by the current declaration, because the table may have been created again."""
        cached = self._tables.get(table)
        if cached and not contradiction(cached, key, record):
            return
        try:
            current = await self._transport.get(types.TableInfo, f"/tables/{segment(table)}")
        except AuthError as error:
            if error.status != httpx.codes.FORBIDDEN:
                raise
            # A user may have only the right to write.
            current = {"key": [], "indexes": [], "versions": {}}
        if len(self._tables) >= TABLES_MAX:
            self._tables.clear()
        self._tables[table] = current
        if field := contradiction(current, key, record):
            raise InvalidError(f"the record's key field {field!r} contradicts its key {key!r}")
