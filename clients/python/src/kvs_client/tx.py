"""The steps for `transact`: `tx.counter(name).add(1)` is the step for `kvs.counter(name).add(1)`."""

from collections.abc import Mapping
from typing import Any, Generic, Unpack

from . import types
from ._records import Key, R
from ._scores import Data, Score, encode_data
from ._step import Condition, Read, Step, boolean_step, check_step
from ._values import (
    decode_counter,
    decode_feed,
    decode_hash,
    decode_member,
    decode_score,
    decode_set,
    decode_text,
)
from ._wire import portable
from .errors import InvalidError


class _KeySteps:
    def __init__(self, name: str) -> None:
        self._name = portable(name)

    def _target(self, **parts: object) -> dict[str, Any]:
        for role, part in parts.items():
            # Without its part, a step would address the whole key.
            if part is None:
                raise InvalidError(f"the {role} must not be None")
        return {"key": self._name, **parts}


class StringSteps(_KeySteps):
    """The steps on a string key."""

    def check(self, **condition: Unpack[Condition]) -> Step[None]:
        """Requires a condition of the value."""
        return check_step(self._target(), condition)

    def get(self) -> Read[str | None]:
        """Returns the value."""
        return Read(self._target(), decode_text)

    def set(self, value: str, *, ttl: float | None = None) -> Step[None]:
        """Sets the value and the TTL in seconds."""
        ttl_ms = None if ttl is None else round(ttl * 1000)
        return Step("set", self._target() | {"value": value, "ttl_ms": ttl_ms}, lambda _: None)


class CounterSteps(_KeySteps):
    """The steps on a counter."""

    def check(self, **condition: Unpack[Condition]) -> Step[None]:
        """Requires a condition of the value. A missing key equals nothing, not even 0."""
        return check_step(self._target(), condition)

    def get(self) -> Read[int]:
        """Returns the value, which is 0 for a missing key."""
        return Read(self._target(), lambda value: decode_counter(self._name, decode_text(value)))

    def add(self, amount: int = 1) -> Step[int]:
        """Adds an amount, which may be negative, and returns the new value."""
        return _increment(self._target(), amount)


class HashSteps(_KeySteps):
    """The steps on a hash."""

    def check(self, field: str, **condition: Unpack[Condition]) -> Step[None]:
        """Requires a condition of a field."""
        return check_step(self._field(field), condition)

    def get(self, field: str) -> Read[str | None]:
        """Returns a field's value."""
        return Read(self._field(field), decode_text)

    def entries(self) -> Read[list[tuple[str, str]]]:
        """Returns the fields and their values."""
        return Read(self._target(), decode_hash)

    def put(self, field: str, value: str) -> Step[bool]:
        """Sets a field, and returns whether it is new."""
        return boolean_step("set_fields", self.put_all({field: value}).arguments)

    def put_all(self, fields: Mapping[str, str]) -> Step[int]:
        """Sets fields, and returns how many are new."""
        fields = {portable(field): value for field, value in fields.items()}
        return Step("set_fields", self._target(fields=fields), lambda result: result["count"])

    def add(self, field: str, amount: int = 1) -> Step[int]:
        """Adds to a field's 64-bit integer, which starts at 0, and returns the new value."""
        return _increment(self._field(field), amount)

    def remove(self, field: str) -> Step[bool]:
        """Removes a field, and returns whether it existed."""
        return boolean_step("remove", self._field(field))

    def _field(self, field: str) -> dict[str, Any]:
        return self._target(field=portable(field))


class SetSteps(_KeySteps):
    """The steps on a set."""

    def check(self, member: str, **condition: Unpack[Condition]) -> Step[None]:
        """Requires a member to be present, absent or unchanged."""
        return check_step(self._target(member=member), condition)

    def has(self, member: str) -> Read[bool]:
        """Returns whether the set has a member."""
        return Read(self._target(member=member), decode_member)

    def members(self) -> Read[list[str]]:
        """Returns the members."""
        return Read(self._target(), decode_set)

    def add(self, member: str) -> Step[bool]:
        """Adds a member, and returns whether it is new."""
        return boolean_step("add_member", self._target(member=member))

    def remove(self, member: str) -> Step[bool]:
        """Removes a member, and returns whether it existed."""
        return boolean_step("remove", self._target(member=member))


class TableSteps(_KeySteps, Generic[R]):
    """The steps on a table."""

    def check(self, key: Key, **condition: Unpack[Condition]) -> Step[None]:
        """Requires a condition of a record."""
        return check_step(self._target(record=key), condition)

    def check_field(self, key: Key, field: str, **condition: Unpack[Condition]) -> Step[None]:
        """Requires a condition of a record's field."""
        return check_step(self._target(record=key, field=field), condition)

    def get(self, key: Key) -> Read[R | None]:
        """Returns a record."""
        return Read(self._target(record=key), _as_is)

    def get_field(self, key: Key, field: str) -> Read[Any]:
        """Returns a record's field, or `None`."""
        return Read(self._target(record=key, field=field), _as_is)

    def put(self, key: Key, record: R) -> Step[bool]:
        """Writes a record, and returns whether its key is new. Its key fields must not contradict `key`."""
        return boolean_step("put_record", self._target(record=key, value=dict(record)))

    def add_to_field(self, key: Key, field: str, amount: int = 1) -> Step[int]:
        """Adds to a field's 64-bit integer, which starts at 0, and returns the sum. The record must exist."""
        return _increment(self._target(record=key, field=field), amount)

    def delete(self, key: Key) -> Step[bool]:
        """Deletes a record, and returns whether it existed."""
        return boolean_step("remove", self._target(record=key))


class FeedSteps(_KeySteps):
    """The steps on a feed."""

    def check(self, key: str, **condition: Unpack[Condition]) -> Step[None]:
        """Requires a condition of the entry with this key."""
        return check_step(self._target(entry=key), condition)

    def value(self, key: str) -> Read[Any]:
        """Returns the value of the entry with this key, or `None`. A Rust type is JSON, not a string."""
        return Read(self._target(entry=key), _as_is)

    def info(self) -> Read[types.FeedInfo | None]:
        """Returns the length, the head and the retention, if the feed exists."""
        return Read(self._target(), decode_feed)

    def add(self, value: str) -> Step[types.WrittenEntry]:
        """Appends an entry."""
        return Step("put_entry", self._target(value=value), _as_is)

    def put(self, key: str, value: str) -> Step[types.WrittenEntry]:
        """Replaces the entry with this key, or adds it."""
        return Step("put_entry", self._target(entry=key, value=value), _as_is)

    def remove(self, key: str) -> Step[bool]:
        """Removes the entry with this key, and returns whether it existed."""
        return boolean_step("remove", self._target(entry=key))


class ScoreSteps(_KeySteps):
    """The steps on the scores of a board."""

    def __init__(self, name: str, period: str | None = None) -> None:
        super().__init__(name)
        self._period = period

    def check(self, member: str, *, column: str | None = None, **condition: Unpack[Condition]) -> Step[None]:
        """Requires a condition of a member's score. A number is compared with `column`, or else the first."""
        return check_step(self._member(member) | {"column": column}, condition)

    def score(self, member: str) -> Read[list[int | float] | None]:
        """Returns the columns of a member's score."""
        return Read(self._member(member), decode_score)

    def submit(
        self, mode: types.SubmitMode, member: str, score: Score, *, data: Data | None = None
    ) -> Step[types.SubmitResult]:
        """Submits a score to all open periods, and returns the stored score and its rank."""
        submission = {"mode": mode, "score": score, "data": encode_data(data)}
        return Step("submit", self._member(member) | submission, _as_is)

    def set(self, member: str, score: Score, *, data: Data | None = None) -> Step[types.SubmitResult]:
        """Replaces a member's score."""
        return self.submit("set", member, score, data=data)

    def add(self, member: str, score: Score, *, data: Data | None = None) -> Step[types.SubmitResult]:
        """Adds to a member's score."""
        return self.submit("add", member, score, data=data)

    def best(self, member: str, score: Score, *, data: Data | None = None) -> Step[types.SubmitResult]:
        """Keeps the better of the stored score and this one."""
        return self.submit("best", member, score, data=data)

    def _member(self, member: str) -> dict[str, Any]:
        return self._target(member=member) | {"period": self._period}


class BoardSteps(ScoreSteps):
    """The steps on a board."""

    def period(self, period: str) -> ScoreSteps:
        """Selects a period instead of the board's first. For a submit, it must still be open."""
        return ScoreSteps(self._name, period)

    def remove(self, member: str) -> Step[bool]:
        """Removes a member from all open periods, and returns whether it had an entry."""
        return boolean_step("remove_score", self._target(member=member))


string = StringSteps
counter = CounterSteps
hash = HashSteps
set = SetSteps
feed = FeedSteps


def board(name: str) -> BoardSteps:
    """Returns the steps on a board."""
    return BoardSteps(name)


def table(name: str, record: type[R] | None = None) -> TableSteps[R]:
    """Returns the steps on a table. `record` is a `TypedDict` for type checkers."""
    return TableSteps(name)


def check(name: str, **condition: Unpack[Condition]) -> Step[None]:
    """Requires a condition of a whole key. Tables and boards support only `exists`."""
    return check_step({"key": portable(name)}, condition)


def delete(name: str) -> Step[bool]:
    """Deletes a name of any type, and returns whether it existed."""
    return boolean_step("delete", {"key": portable(name)})


def expire(name: str, seconds: float) -> Step[bool]:
    """Sets the TTL of a name, and returns whether it exists."""
    return boolean_step("expire", {"key": portable(name), "ttl_ms": round(seconds * 1000)})


def _increment(target: dict[str, Any], amount: int) -> Step[int]:
    if not (isinstance(amount, int) and -(2**63) <= amount < 2**63):
        raise InvalidError(f"the amount must be a 64-bit integer, not {amount!r}")
    return Step("increment", target | {"by": amount}, lambda result: result["sum"])


def _as_is(value: Any) -> Any:
    return value
