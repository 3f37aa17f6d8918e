# Generated from _async/increment.py by `./check generate`. Do not edit.
"""Increments have no route, so they run as Redis commands. A node stores the reply with the write."""

import httpx

from .._wire import decode, segment
from ..errors import AuthError, ConflictError, InvalidError, KvsError, UnavailableError
from .transport import Transport

ERRORS: dict[str, type[KvsError]] = {
    **dict.fromkeys(["ERR", "WRONGTYPE"], ConflictError),
    "NOPERM": AuthError,
    **dict.fromkeys(["UNAVAILABLE", "UNKNOWN"], UnavailableError),
}
"""By the prefix of a reply. With valid arguments, `ERR` means an overflow, or a value that is no integer."""


def increment(transport: Transport, verb: str, names: list[str], amount: int, key: str | None) -> int:
    """Adds to a key or a hash's field, and returns the sum."""
    if not (isinstance(amount, int) and -(2**63) <= amount < 2**63):
        raise InvalidError(f"the amount must be a 64-bit integer, not {amount!r}")
    quoted = " ".join(f'"{segment(name)}"' for name in names).replace("%", r"\x")
    body = {"command": f"{verb} {quoted} {amount:d}"}
    return transport.write(int, "POST", "/commands", key, json=body, parse=_integer)


def _integer(response: httpx.Response) -> int:
    body = decode(response)
    reply = body["output"].partition(" ")[2]
    if not body["is_error"]:
        return int(reply)
    prefix = reply.partition(" ")[0]
    error = ERRORS.get(prefix, KvsError)(reply)
    error.outcome = "unknown" if prefix == "UNKNOWN" else "not_applied"
    raise error
