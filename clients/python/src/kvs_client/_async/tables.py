"""Tables of JSON records."""

import re
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from typing import Any, Generic, Unpack, cast, overload

import httpx

from .. import types
from .._records import R, Row, contradiction
from .._wire import names, segment, to_json
from ..errors import AuthError, InvalidError
from .handle import AsyncHandle
from .transport import AsyncTransport

Value = str | int | float | bool
Key = Value | Sequence[Value]

TABLES_MAX = 1000
"""A client's cache of declarations starts again once it has this many."""


class AsyncTable(AsyncHandle, Generic[R]):
    """Records with secondary indexes. A key of several fields is a tuple."""

    _route = "tables"

    def __init__(
        self, transport: AsyncTransport, name: str, declarations: dict[str, types.TableInfo]
    ) -> None:
        super().__init__(transport, name)
        self._declarations = declarations

    async def create(
        self, *, idempotency_key: str | None = None, **declaration: Unpack[types.TableDeclaration]
    ) -> None:
        """Creates the table, or adds its missing indexes."""
        await self._transport.write(object, "PUT", self._path, idempotency_key, json=declaration)
        self._declarations.pop(self.name, None)

    async def info(self) -> types.TableInfo:
        """Returns the indexes and the record counts."""
        return await self._transport.get(types.TableInfo, self._path)

    @overload
    async def put(
        self: "AsyncTable[dict[str, Any]]",
        key: Key,
        record: Mapping[str, Any],
        *,
        idempotency_key: str | None = None,
    ) -> bool: ...

    @overload
    async def put(self, key: Key, record: R, *, idempotency_key: str | None = None) -> bool: ...

    async def put(self, key: Key, record: Mapping[str, Any], *, idempotency_key: str | None = None) -> bool:
        """Writes a record, and returns whether its key is new. Its key fields must not contradict `key`."""
        record = dict(record)
        await self._check_key(key, record)
        reply = await self._transport.write(
            types.AddedOne, "PUT", self._record(key), idempotency_key, json=record
        )
        return reply["added"]

    async def get(self, key: Key) -> R | None:
        """Returns a record."""
        return cast("R | None", await self._transport.find(object, self._record(key)))

    async def delete(self, key: Key, *, idempotency_key: str | None = None) -> bool:
        """Deletes a record, and returns whether it existed."""
        return await self._transport.delete(self._record(key), idempotency_key)

    def find(
        self,
        by: Iterable[str] = (),
        *,
        equal: Key = (),
        min: Value | None = None,
        max: Value | None = None,
        descending: bool = False,
        page_size: int = 100,
    ) -> AsyncIterator[Row[R]]:
        """Iterates in the order of the index on the fields `by`, or in key order.

        `equal` fixes the first fields. `min` and `max` are inclusive bounds of the next one.
        """
        query = {
            "by": ",".join(names(by)) or None,
            "equal": [_word(value) for value in (equal if isinstance(equal, list | tuple) else [equal])],
            "from": None if min is None else _word(min),
            "to": None if max is None else _word(max),
            "descending": descending,
            "limit": page_size,
        }
        return self._transport.items(f"{self._path}/records", query, "records", "after")

    async def _check_key(self, key: Key, record: Mapping[str, Any]) -> None:
        """Refuses only by the current declaration, because the table may have been created again."""
        cached = self._declarations.get(self.name)
        if cached and not contradiction(cached, key, record):
            return
        try:
            current = await self.info()
        except AuthError as error:
            if error.status != httpx.codes.FORBIDDEN:
                raise
            # A user may have only the right to write.
            current = {"key": [], "indexes": [], "versions": {}}
        if len(self._declarations) >= TABLES_MAX:
            self._declarations.clear()
        self._declarations[self.name] = current
        if field := contradiction(current, key, record):
            raise InvalidError(f"the record's key field {field!r} contradicts its key {key!r}")

    def _record(self, key: Key) -> str:
        return f"{self._path}/records/{segment(_word(key))}"


def _word(value: Key) -> str:
    """Formats a value as JSON, so that the string "7" doesn't become a number."""
    if isinstance(value, str) and re.fullmatch(r"\d{4}-\d\d(-.*\S)?", value):
        # Only without quotes does a month or a day match all the times in it.
        return value
    return to_json(value).decode()
