"""A step of a transaction: its JSON, and how to read its result."""

import json
from collections.abc import Callable, Mapping
from typing import Any, Generic, NamedTuple, TypedDict, TypeVar

from ._wire import to_json

T_co = TypeVar("T_co", covariant=True)


class Condition(TypedDict, total=False):
    """What a `check` requires. Give exactly one field, or both `at_least` and `at_most`."""

    exists: bool
    equals: Any
    at_least: float
    """An absent score fails, and any other absent value counts as 0."""
    at_most: float
    """An absent score fails, and any other absent value counts as 0."""
    version: str
    """The value is unchanged since a read returned this version."""


class Versioned(NamedTuple, Generic[T_co]):
    """A value, and its version for a later `check`. An absent value has one too."""

    value: T_co
    version: str


class Step(Generic[T_co]):
    """A call that `transact` can run. Creating it sends nothing."""

    def __init__(self, operation: str, arguments: Mapping[str, Any], decode: Callable[[Any], T_co]) -> None:
        self.operation = operation
        # The caller may change an argument before the step is sent.
        self.arguments: dict[str, Any] = json.loads(to_json(arguments))
        self.decode = decode

    def __repr__(self) -> str:
        return f"Step({self.operation!r}, {self.arguments!r})"


class Read(Step[T_co]):
    """A step that reads a value. `decode` gets `None` for an absent one."""

    def __init__(self, target: Mapping[str, Any], decode: Callable[[Any], T_co]) -> None:
        super().__init__("get", target, lambda result: decode(result["value"]))

    def versioned(self) -> Step[Versioned[T_co]]:
        """Also returns the version."""
        return Step("get", self.arguments, lambda result: Versioned(self.decode(result), result["version"]))


def check_step(target: Mapping[str, Any], condition: Condition) -> Step[None]:
    """Returns a step that fails its transaction unless the condition holds."""
    return Step("check", {**condition, **target}, lambda _: None)


def boolean_step(operation: str, arguments: Mapping[str, Any]) -> Step[bool]:
    """Returns a step whose result is whether it has counted an item."""
    return Step(operation, arguments, lambda result: result["count"] > 0)
