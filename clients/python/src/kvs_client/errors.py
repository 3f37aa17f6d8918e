"""The errors of the client."""

import re
from collections.abc import Sequence
from typing import Any, Literal

from .types import BoardOutcome, ErrorCode

Outcome = Literal["not_applied", "unknown"]

# A node states the outcome of one attempt. An error states that of the whole call.
_UNCHANGED = re.compile(r"[;:,.] [Nn]othing (?:changed|was changed|was done)(?=$|[;:.])")


class KvsError(Exception):
    """A call has failed, after any retries."""

    outcome: Outcome = "not_applied"
    """`not_applied` if the call changed nothing, and `unknown` if it may have been applied."""
    retryable: bool = False
    """Whether the same call may succeed later."""
    status: int | None = None
    """The HTTP status, if a node has responded."""
    code: ErrorCode | None = None
    """The stable code in a node's response. Later releases may add codes."""
    step: int | None = None
    """The index of the transaction's step that a node has refused, from 0."""
    boards: Sequence[BoardOutcome] = ()
    """What a call on many boards did on each board that has reported, in the order of the names."""
    idempotency_key: str | None = None
    """The key of a write. Pass it when you repeat the call, so that the write counts once."""

    def __str__(self) -> str:
        message = _UNCHANGED.sub("", super().__str__())
        if self.outcome == "not_applied":
            return f"{message} (nothing changed)"
        advice = f"repeat it with idempotency_key={self.idempotency_key!r}"
        advice = advice if self.retryable else "check the data"
        return f"{message} (the write may have been applied; {advice})"


class InvalidError(KvsError, ValueError):
    """An argument is invalid, or exceeds a limit."""


class NotUniqueError(InvalidError):
    """Another record has this value in a unique index."""


class AuthError(KvsError):
    """The password or the token is wrong or has expired, or doesn't allow the call."""


class NotFoundError(KvsError):
    """Something that the call needs doesn't exist, such as a board, a period, a table or a file."""


class ConflictError(KvsError):
    """The stored data rules the call out: a closed period, another type, or a reused idempotency key."""


class ConditionFailedError(ConflictError):
    """A `check` or the condition of a `put` is false, so nothing has changed."""

    step: int
    found: Any = None
    """The stored value; a counter's is a string. It is `None` if absent, or too large to send."""


class UnavailableError(KvsError):
    """No node could serve the call in time."""

    retryable = True
