# Generated from _async/transactor.py by `./check generate`. Do not edit.
"""A client's `transact`, with the overloads that give each result its type."""

from typing import Any, TypeVar, overload

from .._step import Step
from ..errors import InvalidError
from .keys import KeyFields
from .transactions import run_steps
from .transport import Transport

A = TypeVar("A")
B = TypeVar("B")
C = TypeVar("C")
D = TypeVar("D")
E = TypeVar("E")
F = TypeVar("F")


class Transactor:
    """The part of a client that runs transactions."""

    _transport: Transport
    _key_fields: KeyFields

    @overload
    def transact(self, a: Step[A], /, *, idempotency_key: str | None = None) -> tuple[A]: ...

    @overload
    def transact(self, a: Step[A], b: Step[B], /, *, idempotency_key: str | None = None) -> tuple[A, B]: ...

    @overload
    def transact(
        self, a: Step[A], b: Step[B], c: Step[C], /, *, idempotency_key: str | None = None
    ) -> tuple[A, B, C]: ...

    @overload
    def transact(
        self, a: Step[A], b: Step[B], c: Step[C], d: Step[D], /, *, idempotency_key: str | None = None
    ) -> tuple[A, B, C, D]: ...

    @overload
    def transact(
        self,
        a: Step[A],
        b: Step[B],
        c: Step[C],
        d: Step[D],
        e: Step[E],
        /,
        *,
        idempotency_key: str | None = None,
    ) -> tuple[A, B, C, D, E]: ...

    @overload
    def transact(
        self,
        a: Step[A],
        b: Step[B],
        c: Step[C],
        d: Step[D],
        e: Step[E],
        f: Step[F],
        /,
        *,
        idempotency_key: str | None = None,
    ) -> tuple[A, B, C, D, E, F]: ...

    @overload
    def transact(self, *steps: Step[Any], idempotency_key: str | None = None) -> tuple[Any, ...]: ...

    def transact(self, *steps: Step[Any], idempotency_key: str | None = None) -> tuple[Any, ...]:
        """Runs up to 256 steps from `tx` in order, applies all their writes or none, and returns each result.

        The names may be on different nodes. A failed `check` raises `ConditionFailedError`.
        """
        for step in steps:
            if not isinstance(step, Step):
                raise InvalidError(f"each argument must be a step from `tx`, not {type(step).__name__}")
            if step.operation == "put_record":
                put = step.arguments
                self._key_fields.check(put["key"], put["record"], put["value"])
        return tuple(run_steps(self._transport, steps, idempotency_key))
