"""Tables of JSON records."""

import re
from collections.abc import AsyncIterator, Callable, Iterable, Mapping, Sequence
from typing import Any, Generic, Unpack, cast, overload

from .. import tx, types
from .._log import warn_once
from .._records import Key, R, Row, Value
from .._retry import backoff
from .._runtime import AsyncWorker
from .._step import Condition, Versioned
from .._wire import names, segment, to_json
from ..errors import ConditionFailedError, InvalidError, KvsError
from .handle import AsyncHandle
from .keys import AsyncKeyFields
from .transactions import STEPS_MAX, run_step, run_steps
from .transport import AsyncTransport


class AsyncTable(AsyncHandle, Generic[R]):
    """Records with secondary indexes. A key of several fields is a tuple."""

    _route = "tables"

    def __init__(self, transport: AsyncTransport, name: str, key_fields: AsyncKeyFields) -> None:
        super().__init__(transport, name)
        self._key_fields = key_fields

    async def create(
        self, *, idempotency_key: str | None = None, **declaration: Unpack[types.TableDeclaration]
    ) -> None:
        """Creates the table, or adds its missing indexes."""
        await self._transport.write(object, "PUT", self._path, idempotency_key, json=declaration)
        self._key_fields.forget(self.name)

    async def info(self) -> types.TableInfo:
        """Returns the indexes and the record counts."""
        return await self._transport.get(types.TableInfo, self._path)

    @overload
    async def put(
        self: "AsyncTable[dict[str, Any]]",
        key: Key,
        record: Mapping[str, Any],
        *,
        condition: Condition | None = None,
        idempotency_key: str | None = None,
    ) -> bool: ...

    @overload
    async def put(
        self, key: Key, record: R, *, condition: Condition | None = None, idempotency_key: str | None = None
    ) -> bool: ...

    async def put(
        self,
        key: Key,
        record: Mapping[str, Any],
        *,
        condition: Condition | None = None,
        idempotency_key: str | None = None,
    ) -> bool:
        """Writes a record, and returns whether its key is new. Its key fields must not contradict `key`.

        Raises `ConditionFailedError` unless the stored record meets `condition`, such as `{"exists": False}`.
        """
        record = dict(record)
        await self._key_fields.check(self.name, key, record)
        if condition is not None:
            table = tx.table(self.name)
            steps = table.check(key, **condition), table.put(key, record)
            _, is_new = await run_steps(self._transport, steps, idempotency_key)
            return bool(is_new)
        reply = await self._transport.write(
            types.AddedRecord, "PUT", self._record(key), idempotency_key, json=record
        )
        if "warning" in reply:
            warn_once(self.name, reply["warning"])
        return reply["added"]

    async def get(self, key: Key) -> R | None:
        """Returns a record."""
        return cast("R | None", await self._transport.find(object, self._record(key)))

    async def get_versioned(self, key: Key) -> Versioned[R | None]:
        """Returns a record, and its version for a conditional write."""
        return await run_step(self._transport, tx.TableSteps[R](self.name).get(key).versioned())

    async def get_many(self, keys: Iterable[Key]) -> list[R | None]:
        """Returns the records in the order of `keys`. Up to 256 records and 8 MiB are one snapshot.

        With a read token, each record takes a request.
        """
        keys = [keys] if isinstance(keys, str) else list(keys)
        records: list[R | None] = []
        size = 1 if self._transport.has_token else STEPS_MAX
        while batch := keys[len(records) : len(records) + size]:
            try:
                records += await self._get_batch(batch)
            except KvsError as error:
                if error.code != "too_large" or len(batch) == 1:
                    raise
                size = error.step or len(batch) // 2
        return records

    async def update(self, key: Key, change: Callable[[R | None], R], *, attempts: int = 20) -> R:
        """Replaces a record with the result of `change`, and returns that. Raise in `change` to cancel.

        After a concurrent write, `change` runs again, but only one of its results is applied. The last of the
        `attempts` raises `ConditionFailedError`.
        """
        for attempt in range(1, attempts + 1):
            current, version = await self.get_versioned(key)
            record = change(current)
            if not isinstance(record, Mapping):
                raise InvalidError(f"the function must return a record, not {type(record).__name__}")
            try:
                await self.put(key, record, condition={"version": version})
                return record
            except ConditionFailedError:
                # A node stores this refusal, so no delayed copy of the write can be applied.
                if attempt == attempts:
                    raise
            except KvsError as error:
                if error.outcome == "unknown":
                    # Repeating the call could apply `change` twice.
                    error.retryable, error.idempotency_key = False, None
                raise
            await AsyncWorker.sleep(backoff(attempt))
        raise InvalidError(f"attempts={attempts}: must be at least 1")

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

    async def _get_batch(self, keys: Sequence[Key]) -> list[R | None]:
        # Unlike a transaction, `get` accepts a token and a record of any size.
        if len(keys) == 1:
            return [await self.get(keys[0])]
        return await run_steps(self._transport, [tx.TableSteps[R](self.name).get(key) for key in keys])

    def _record(self, key: Key) -> str:
        return f"{self._path}/records/{segment(_word(key))}"


def _word(value: Key) -> str:
    """Formats a value as JSON, so that the string "7" doesn't become a number."""
    if isinstance(value, str) and re.fullmatch(r"\d{4}-\d\d(-.*\S)?", value):
        # Only without quotes does a month or a day match all the times in it.
        return value
    return to_json(value).decode()
