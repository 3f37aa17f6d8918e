"""Asks the nodes which keys they own."""

import httpx

from .._retry import Nodes
from .._routing import Hint, Routing
from .._runtime import AsyncWorker

TIMEOUT = 2.0


class AsyncHints:
    """Keeps a client's routing up to date, in the background."""

    def __init__(self, http: httpx.AsyncClient, nodes: Nodes) -> None:
        self._http, self._nodes = http, nodes
        self._worker: AsyncWorker | None = None
        self._is_refreshing = False

    def owner(self, key: str, db: int) -> int | None:
        """Returns the index of the node that has claimed `key`. Starts a refresh if one is due."""
        if not (routing := self._nodes.routing):
            return None
        if routing.count_call() and not self._is_refreshing:
            self._is_refreshing = True
            try:
                self._worker = AsyncWorker(lambda: self._refresh(routing))
            except RuntimeError:
                # The process has reached its limit of threads.
                self._is_refreshing = False
        return routing.owner(key, db, self._nodes.preferred)

    async def aclose(self) -> None:
        """Stops a refresh."""
        if self._worker:
            await self._worker.stop()

    async def _refresh(self, routing: Routing) -> None:
        try:
            for index, node in enumerate(self._nodes.urls):
                if hint := await self._fetch(node):
                    routing.hints[index] = hint
                else:
                    routing.forget(index)
        finally:
            self._is_refreshing = False

    async def _fetch(self, node: str) -> Hint | None:
        try:
            response = await self._http.get(f"{node}/ring/owned", timeout=TIMEOUT)
            return Hint(response.raise_for_status().json())
        # httpx raises `RuntimeError` if another thread has closed the client.
        except (httpx.HTTPError, KeyError, RuntimeError, TypeError, ValueError):
            return None
