# Generated from _async/client.py by `./check generate`. Do not edit.
"""The entry point."""

import ssl
from collections.abc import Iterable, Iterator
from typing import Self

import httpx

from .. import types
from .._records import R
from .._retry import Nodes
from .._routing import Routing
from .._runtime import TokenSource
from .._wire import names, node_url, portable, segment
from ..errors import InvalidError
from .boards import Board, Boards
from .feeds import Feed, Timeline
from .files import Files
from .hashes import Hash
from .keys import KeyFields
from .search import Index
from .sets import SetKey
from .strings import Counter, StringKey
from .tables import Table
from .transactor import Transactor
from .transport import Transport

CONNECTIONS_MAX = 1000
IDLE_CONNECTIONS_PER_NODE = 32


class Kvs(Transactor):
    """A client of a cluster. Create one and share it: calls may run concurrently.

    Args:
        nodes: The HTTP addresses, as `host:port` or URLs. Calls start at the first, until it fails.
        user: The user that `password` belongs to, if the cluster has users.
        password: The password of the user or of the nodes. The line break at the end of a file is ignored.
        token: A read token in place of a password, or a function that returns one for each request.
        db: The database, from 0 to 15.
        timeout: The seconds that a node may stay silent before the call moves to the next one.
        retry_for: The seconds for which a call retries after its first failure. Each node is tried at
            least once. Keep it well below the nodes' `--id-window`.
        verify: The TLS context for `https` nodes, for example with a private CA.
        routing: Whether a busy client sends each call to the node that owns its key, if that is in `nodes`.
    """

    def __init__(
        self,
        nodes: Iterable[str],
        *,
        user: str = "",
        password: str | None = None,
        token: str | TokenSource | None = None,
        db: int = 0,
        timeout: float = 10,
        retry_for: float = 30,
        verify: ssl.SSLContext | None = None,
        routing: bool = True,
    ) -> None:
        urls = [node_url(node) for node in names(nodes)]
        if not urls:
            raise InvalidError("give at least one node")
        if not (timeout > 0 and retry_for >= 0):
            raise InvalidError("timeout must be positive, and retry_for must not be negative")
        auth = (user, (password or "").rstrip("\r\n")) if user or password else None
        if auth and token:
            raise InvalidError("give either a password or a token")
        owners = Routing(len(urls)) if routing and len(urls) > 1 and not token else None
        idle = IDLE_CONNECTIONS_PER_NODE * (len(urls) if owners else 1)
        limits = httpx.Limits(max_connections=CONNECTIONS_MAX, max_keepalive_connections=idle)
        http = httpx.Client(auth=auth, timeout=timeout, limits=limits, verify=verify or True)
        self._transport = Transport(http, Nodes(urls, retry_for, routing=owners), db, token)
        self._key_fields = KeyFields(self._transport)

    def board(self, name: str) -> Board:
        """Returns a board. Declare it before its first submit."""
        return Board(self._transport, name)

    def boards(self) -> Boards:
        """Returns the calls on many boards."""
        return Boards(self._transport)

    def feed(self, name: str) -> Feed:
        """Returns a feed."""
        return Feed(self._transport, name)

    def timeline(self, name: str) -> Timeline:
        """Returns a timeline."""
        return Timeline(self._transport, name)

    def table(self, name: str, record: type[R] | None = None) -> Table[R]:
        """Returns a table. Create it before its first write. `record` is a `TypedDict` for type checkers."""
        return Table(self._transport, name, self._key_fields)

    def index(self, name: str) -> Index:
        """Returns a search index. Create it before its first write."""
        return Index(self._transport, name)

    def files(self, directory: str) -> Files:
        """Returns a directory of files."""
        return Files(self._transport, directory)

    def string(self, name: str) -> StringKey:
        """Returns a string key."""
        return StringKey(self._transport, portable(name))

    def counter(self, name: str) -> Counter:
        """Returns a counter, which starts at 0."""
        return Counter(self._transport, portable(name))

    def hash(self, name: str) -> Hash:
        """Returns a hash."""
        return Hash(self._transport, portable(name))

    def set(self, name: str) -> SetKey:
        """Returns a set."""
        return SetKey(self._transport, portable(name))

    def names(
        self, *, prefix: str | None = None, type: str | None = None, page_size: int = 100
    ) -> Iterator[types.Entity]:
        """Iterates over names and their types."""
        return self._transport.items(
            "/names", {"prefix": prefix, "type": type, "limit": page_size}, "names", "after"
        )

    def merge(
        self, feeds: Iterable[str], *, cursor: str | None = None, page_size: int = 100
    ) -> Iterator[types.TimelineEntry]:
        """Iterates over several feeds, newest first, without a stored timeline."""
        query = {"feed": names(feeds), "cursor": cursor, "limit": page_size}
        return self._transport.items("/merge", query, "entries", "cursor")

    def delete(self, name: str, *, idempotency_key: str | None = None) -> bool:
        """Deletes a name of any type with its contents, and returns whether it existed."""
        return self._transport.delete(f"/names/{segment(name)}", idempotency_key)

    def expire(self, name: str, seconds: int, *, idempotency_key: str | None = None) -> None:
        """Sets the TTL of a name."""
        self._transport.write(
            object, "PUT", f"/names/{segment(name)}/ttl", idempotency_key, {"for": f"{seconds}s"}
        )

    def close(self) -> None:
        """Closes the live views and the connections."""
        self._transport.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
