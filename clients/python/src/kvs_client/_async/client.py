"""The entry point."""

import ssl
from collections.abc import AsyncIterator, Iterable
from typing import Self

import httpx

from .. import types
from .._records import R
from .._retry import Nodes
from .._routing import Routing
from .._runtime import AsyncTokenSource
from .._wire import names, node_url, portable, segment
from ..errors import InvalidError
from .boards import AsyncBoard, AsyncBoards
from .feeds import AsyncFeed, AsyncTimeline
from .files import AsyncFiles
from .hashes import AsyncHash
from .keys import AsyncKeyFields
from .search import AsyncIndex
from .sets import AsyncSetKey
from .strings import AsyncCounter, AsyncStringKey
from .tables import AsyncTable
from .transactor import AsyncTransactor
from .transport import AsyncTransport

CONNECTIONS_MAX = 1000
IDLE_CONNECTIONS_PER_NODE = 32


class AsyncKvs(AsyncTransactor):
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
        token: str | AsyncTokenSource | None = None,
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
        http = httpx.AsyncClient(auth=auth, timeout=timeout, limits=limits, verify=verify or True)
        self._transport = AsyncTransport(http, Nodes(urls, retry_for, routing=owners), db, token)
        self._key_fields = AsyncKeyFields(self._transport)

    def board(self, name: str) -> AsyncBoard:
        """Returns a board. Declare it before its first submit."""
        return AsyncBoard(self._transport, name)

    def boards(self) -> AsyncBoards:
        """Returns the calls on many boards."""
        return AsyncBoards(self._transport)

    def feed(self, name: str) -> AsyncFeed:
        """Returns a feed."""
        return AsyncFeed(self._transport, name)

    def timeline(self, name: str) -> AsyncTimeline:
        """Returns a timeline."""
        return AsyncTimeline(self._transport, name)

    def table(self, name: str, record: type[R] | None = None) -> AsyncTable[R]:
        """Returns a table. Create it before its first write. `record` is a `TypedDict` for type checkers."""
        return AsyncTable(self._transport, name, self._key_fields)

    def index(self, name: str) -> AsyncIndex:
        """Returns a search index. Create it before its first write."""
        return AsyncIndex(self._transport, name)

    def files(self, directory: str) -> AsyncFiles:
        """Returns a directory of files."""
        return AsyncFiles(self._transport, directory)

    def string(self, name: str) -> AsyncStringKey:
        """Returns a string key."""
        return AsyncStringKey(self._transport, portable(name))

    def counter(self, name: str) -> AsyncCounter:
        """Returns a counter, which starts at 0."""
        return AsyncCounter(self._transport, portable(name))

    def hash(self, name: str) -> AsyncHash:
        """Returns a hash."""
        return AsyncHash(self._transport, portable(name))

    def set(self, name: str) -> AsyncSetKey:
        """Returns a set."""
        return AsyncSetKey(self._transport, portable(name))

    def names(
        self, *, prefix: str | None = None, type: str | None = None, page_size: int = 100
    ) -> AsyncIterator[types.Entity]:
        """Iterates over names and their types."""
        return self._transport.items(
            "/names", {"prefix": prefix, "type": type, "limit": page_size}, "names", "after"
        )

    def merge(
        self, feeds: Iterable[str], *, cursor: str | None = None, page_size: int = 100
    ) -> AsyncIterator[types.TimelineEntry]:
        """Iterates over several feeds, newest first, without a stored timeline."""
        query = {"feed": names(feeds), "cursor": cursor, "limit": page_size}
        return self._transport.items("/merge", query, "entries", "cursor")

    async def delete(self, name: str, *, idempotency_key: str | None = None) -> bool:
        """Deletes a name of any type with its contents, and returns whether it existed."""
        return await self._transport.delete(f"/names/{segment(name)}", idempotency_key)

    async def expire(self, name: str, seconds: int, *, idempotency_key: str | None = None) -> None:
        """Sets the TTL of a name."""
        await self._transport.write(
            object, "PUT", f"/names/{segment(name)}/ttl", idempotency_key, {"for": f"{seconds}s"}
        )

    async def aclose(self) -> None:
        """Closes the live views and the connections."""
        await self._transport.aclose()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()
