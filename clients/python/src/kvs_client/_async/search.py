"""Full-text indexes."""

from collections.abc import AsyncIterator, Mapping
from typing import Any, TypedDict, Unpack

from .. import types
from .._wire import check_page_size, segment
from .handle import AsyncHandle

HITS_MAX = 10_000


class SearchOptions(TypedDict, total=False):
    """The options of a search."""

    text: str
    """Text from a search box, without syntax and with typos. The query then filters the hits."""
    weights: Mapping[str, float]
    """With `text`: the weights of text fields."""
    tie_break: str
    """With `text`: a numeric field that orders equally good hits."""
    fresh: bool
    """Waits until all earlier writes are searchable."""
    sort: str
    descending: bool
    highlight: bool


class AsyncIndex(AsyncHandle):
    """A full-text index of JSON documents, or of a table."""

    _route = "indexes"

    async def create(
        self, *, idempotency_key: str | None = None, **fields: Unpack[types.IndexDeclaration]
    ) -> None:
        """Creates the index, unless it exists."""
        await self._transport.write(object, "PUT", self._path, idempotency_key, json=fields)

    async def info(self) -> types.IndexInfo:
        """Returns the fields and the number of documents."""
        return await self._transport.get(types.IndexInfo, self._path)

    async def put(self, key: str, document: Mapping[str, Any], *, idempotency_key: str | None = None) -> None:
        """Adds or replaces a document."""
        await self._transport.write(
            object, "PUT", f"{self._path}/documents/{segment(key)}", idempotency_key, json=dict(document)
        )

    async def delete(self, key: str, *, idempotency_key: str | None = None) -> None:
        """Deletes a document if it exists."""
        await self._transport.delete(f"{self._path}/documents/{segment(key)}", idempotency_key)

    async def search(
        self, query: str | None = None, *, limit: int = 10, offset: int = 0, **options: Unpack[SearchOptions]
    ) -> types.SearchResults:
        """Returns one page of hits, best first, and their total number."""
        weights = ",".join(f"{field}:{weight}" for field, weight in options.get("weights", {}).items())
        arguments = {**options, "query": query, "limit": limit, "offset": offset, "weights": weights or None}
        return await self._transport.get(types.SearchResults, f"{self._path}/documents", arguments)

    async def hits(
        self, query: str | None = None, *, page_size: int = 100, **options: Unpack[SearchOptions]
    ) -> AsyncIterator[types.SearchHit]:
        """Iterates over the hits, up to the server's limit of 10,000."""
        check_page_size(page_size)
        offset, end = 0, HITS_MAX
        while offset < end:
            page = await self.search(query, limit=min(page_size, end - offset), offset=offset, **options)
            for hit in page["hits"]:
                yield hit
            offset += len(page["hits"])
            end = min(page["total"], HITS_MAX) if page["hits"] else offset
