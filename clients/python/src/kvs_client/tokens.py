"""Read tokens, which a backend issues to browsers and apps."""

import base64
import hmac
import math
import time
from collections.abc import Iterable
from typing import NotRequired, TypedDict

from ._wire import names, to_json
from .errors import InvalidError

KEY_BYTES_MIN = 32


class MemberView(TypedDict):
    """One member's part of the boards under some prefixes, with its friends and the `top` best entries."""

    member: str
    boards: list[str]
    friends: NotRequired[list[str]]
    top: NotRequired[int]


def issue_token(
    key: str | bytes,
    prefixes: Iterable[str] = (),
    *,
    ttl: float = 3600,
    db: int = 0,
    member_view: MemberView | None = None,
) -> str:
    """Signs a token that reads the names under `prefixes` for `ttl` seconds, without contacting a node.

    `key` is the content of the nodes' `--token-key-file`. During a rotation, its first line signs.
    """
    secret = (key.encode() if isinstance(key, str) else key).strip().split(b"\n")[0].strip()
    if len(secret) < KEY_BYTES_MIN:
        raise InvalidError(f"a token key needs {KEY_BYTES_MIN} bytes; make one with `openssl rand -hex 32`")
    if not 0 < ttl < math.inf:
        raise InvalidError(f"ttl={ttl}: must be a positive number of seconds")
    claims = {"prefixes": names(prefixes), "db": db, "exp": math.ceil(time.time() + ttl)}
    if member_view:
        claims["member_view"] = member_view
    signed = b".".join(_base64(to_json(part)) for part in ({"alg": "HS256", "typ": "JWT"}, claims))
    return (signed + b"." + _base64(hmac.digest(secret, signed, "sha256"))).decode()


def _base64(data: bytes) -> bytes:
    return base64.urlsafe_b64encode(data).rstrip(b"=")
