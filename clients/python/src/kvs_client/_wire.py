"""Converts arguments to HTTP, and error responses to exceptions."""

import json
import string
from collections.abc import Iterable, Mapping
from datetime import datetime
from typing import Any
from urllib.parse import quote

import httpx

from .errors import (
    AuthError,
    ConditionFailedError,
    ConflictError,
    InvalidError,
    KvsError,
    NotFoundError,
    NotUniqueError,
    UnavailableError,
)

Query = Mapping[str, Any]

KEY_BYTES_MAX = 255
ERRORS: dict[int, type[KvsError]] = {
    **dict.fromkeys([400, 413, 414, 416, 431], InvalidError),
    **dict.fromkeys([401, 403], AuthError),
    404: NotFoundError,
    **dict.fromkeys([409, 412, 422], ConflictError),
    **dict.fromkeys([408, 429, 502, 503, 504], UnavailableError),
}


class NoItemError(NotFoundError):
    """A member, an entry or a record is missing, as opposed to its board or table."""


class NoRouteError(NotFoundError):
    """The node lacks the route, so it can't know whether another node has applied the call."""


class KeyExpiredError(ConflictError):
    """A generated idempotency key has expired, or the client's clock is wrong."""

    now_ms: int = 0
    """The cluster's time."""


ERRORS_BY_CODE: dict[str, type[KvsError]] = {
    "condition_failed": ConditionFailedError,
    "key_expired": KeyExpiredError,
    "not_unique": NotUniqueError,
}


def node_url(node: str) -> str:
    """Returns the root of the API at `host:port` or at a URL."""
    # The message doesn't quote the address, which may hold a password.
    invalid = InvalidError("a node must be host:port or an http(s) URL, without credentials or a query")
    try:
        url = httpx.URL(node if "://" in node else f"http://{node}")
    except httpx.InvalidURL:
        raise invalid from None
    has_address = url.scheme in ("http", "https") and url.host and 0 <= (url.port or 0) < 2**16
    if not has_address or url.userinfo or url.query or url.fragment:
        raise invalid
    return str(url).rstrip("/").removesuffix("/v1") + "/v1"


def names(given: Iterable[str]) -> list[str]:
    """Lists names. A single string is one name, not a sequence of letters."""
    return [given] if isinstance(given, str) else list(given)


def check_page_size(size: int | None) -> None:
    """Refuses empty pages, over which an iterator would never advance."""
    if size is not None and size < 1:
        raise InvalidError(f"page_size={size}: must be at least 1")


def utf8(text: str) -> bytes:
    """Encodes a string argument."""
    if not isinstance(text, str):
        raise InvalidError(f"expected a string, not {type(text).__name__}")
    try:
        return text.encode()
    except UnicodeError as error:
        raise InvalidError(str(error)) from None


def segment(name: str) -> str:
    """Escapes a name for a path. That includes dots, because `..` would select another route."""
    if name == "":
        raise InvalidError("a name, a member or a key must not be empty")
    return quote(utf8(name), safe="").replace(".", "%2E")


def portable(name: str) -> str:
    """Refuses a name that the TypeScript client couldn't read, because `fetch` drops it from a path."""
    if utf8(name) in (b"", b".", b".."):
        raise InvalidError('a name or a field must not be "", "." or ".."')
    return name


def key_header(key: str) -> dict[str, str]:
    """Escapes an idempotency key, because a header can't hold every character. The node strips the quotes."""
    escaped = quote(utf8(key), safe=string.punctuation.replace("%", " "))
    if len(escaped) > KEY_BYTES_MAX and key.isascii() and key.isprintable():
        # Escaping `%` must not make a valid key too long.
        escaped = key
    return {"Idempotency-Key": f'"{escaped}"'}


def to_json(value: object) -> bytes:
    """Encodes JSON, with exact integers."""
    try:
        return json.dumps(value, allow_nan=False, ensure_ascii=False, separators=(",", ":")).encode()
    except (TypeError, ValueError) as error:
        raise InvalidError(f"an argument can't be sent as JSON: {error}") from None


def parameters(query: Query) -> dict[str, Any]:
    """Leaves out the parameters that are not set, and formats times."""
    return {
        name: value.astimezone().isoformat(timespec="milliseconds") if isinstance(value, datetime) else value
        for name, value in query.items()
        if value is not None and value is not False
    }


def decode(response: httpx.Response) -> Any:
    """Returns the body of a successful response."""
    try:
        return None if response.status_code == httpx.codes.NO_CONTENT else response.json()
    except ValueError:
        raise httpx.DecodingError("the response is not JSON; is this the HTTP port of kvs?") from None


def decode_name(name: str | list[int]) -> str:
    """Decodes a name in a reply. A node sends bytes if it is not UTF-8; the invalid ones become U+FFFD."""
    return name if isinstance(name, str) else bytes(name).decode(errors="replace")


def response_error(response: httpx.Response) -> KvsError:
    """Converts an error response of a node or a proxy."""
    status = response.status_code
    kind = ERRORS.get(status, KvsError)
    body = _node_error(response)
    if body:
        message = body["error"]
    else:
        message = f"status {status} from {response.url.netloc.decode()}"
        if response.is_redirect:
            message += ", a redirect; put the final address in `nodes`"
        body = {"changed": "no"}
    if response.is_server_error and ("error" not in body or status in (502, 504)):
        # A proxy can't know whether the node has applied the request.
        body = {"changed": "unknown", "retry": True}
    if body.get("retry") or (status == 500 and body.get("changed") == "unknown"):
        kind = UnavailableError
    elif kind is NotFoundError and "changed" not in body:
        kind = NoRouteError if message.startswith("no such route") else NoItemError
    error = ERRORS_BY_CODE.get(str(body.get("code")), kind)(message)
    error.status, error.code, error.step = status, body.get("code"), body.get("step")
    if isinstance(error, KeyExpiredError):
        error.now_ms = body.get("now_ms", 0)
    error.boards = body.get("boards", ())
    if isinstance(error, ConditionFailedError):
        error.found = body.get("found")
    error.outcome = "unknown" if body.get("changed") == "unknown" else "not_applied"
    return error


def _node_error(response: httpx.Response) -> Any:
    """Returns the body if it has the form of a node's error. A gateway may send other JSON."""
    try:
        body = response.json()
    except ValueError:
        return None
    return body if isinstance(body, dict) and isinstance(body.get("error"), str) else None


def network_error(node: str, cause: httpx.RequestError) -> KvsError:
    """Converts the failure of a connection."""
    error = UnavailableError(f"{node}: {str(cause) or type(cause).__name__}")
    error.__cause__ = cause
    if not isinstance(cause, httpx.ConnectError | httpx.ConnectTimeout | httpx.PoolTimeout):
        error.outcome = "unknown"
    return error
