"""Files of any size."""

from collections.abc import AsyncGenerator, AsyncIterator
from typing import IO

from .. import types
from .._wire import check_page_size, segment
from .handle import AsyncHandle


class AsyncFiles(AsyncHandle):
    """A directory. Content is bytes, or a seekable binary file, which is streamed from its position."""

    _route = "files"

    async def put(
        self,
        name: str,
        content: bytes | IO[bytes],
        *,
        replace: bool = True,
        idempotency_key: str | None = None,
    ) -> int:
        """Writes a file and returns its size. Without `replace`, an existing file is a `ConflictError`."""
        headers = None if replace else {"If-None-Match": "*"}
        reply = await self._transport.write(
            types.Uploaded, "PUT", self._file(name), idempotency_key, content=content, headers=headers
        )
        return reply["size"]

    async def append(
        self, name: str, content: bytes | IO[bytes], *, idempotency_key: str | None = None
    ) -> int:
        """Appends to a file and returns its size. If the node fails midway, the outcome stays unknown."""
        reply = await self._transport.write(
            types.Uploaded, "POST", self._file(name), idempotency_key, content=content
        )
        return reply["size"]

    async def copy(self, source: str, target: str, *, idempotency_key: str | None = None) -> int:
        """Copies a file within the directory, and returns its size."""
        reply = await self._transport.write(
            types.Uploaded, "PUT", self._file(target), idempotency_key, {"copy": source}
        )
        return reply["size"]

    async def delete(self, name: str, *, idempotency_key: str | None = None) -> bool:
        """Deletes a file, and returns whether it existed."""
        return await self._transport.delete(self._file(name), idempotency_key)

    async def read(self, name: str) -> bytes:
        """Reads a whole file into memory."""
        return b"".join([chunk async for chunk in self.stream(name)])

    def stream(self, name: str) -> AsyncGenerator[bytes, None]:
        """Yields a file in chunks. Raises `ConflictError` instead of mixing two versions."""
        return self._transport.download(self._file(name))

    async def list(self, prefix: str = "", *, page_size: int = 100) -> AsyncIterator[types.FileEntry]:
        """Iterates over the files, sorted by name."""
        check_page_size(page_size)
        query, more = {"prefix": prefix, "limit": page_size}, True
        while more:
            page = await self._transport.get(types.FilePage, self._path, query)
            for file in page["files"]:
                query["after"] = file["name"]
                yield file
            more = page["more"]

    def _file(self, name: str) -> str:
        return f"{self._path}/{segment(name)}"
