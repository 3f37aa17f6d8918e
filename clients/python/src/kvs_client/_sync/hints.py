# Generated from _async/hints.py by `./check generate`. Do not edit.
"""Asks the nodes which keys they own."""

import httpx

from .._retry import Nodes
from .._routing import Hint, Routing
from .._runtime import Worker

TIMEOUT = 2.0


class Hints:
    """Keeps a client's routing up to date, in the background."""

    def __init__(self, http: httpx.Client, nodes: Nodes) -> None:
        self._http, self._nodes = http, nodes
        self._worker: Worker | None = None
        self._is_refreshing = False

    def owner(self, key: str, db: int) -> int | None:
        """Returns the index of the node that has claimed `key`. Starts a refresh if one is due."""
        if not (routing := self._nodes.routing):
            return None
        if routing.count_call() and not self._is_refreshing:
            self._is_refreshing = True
            try:
                self._worker = Worker(lambda: self._refresh(routing))
            except RuntimeError:
                # The process has reached its limit of threads.
                self._is_refreshing = False
        return routing.owner(key, db, self._nodes.preferred)

    def close(self) -> None:
        """Stops a refresh."""
        if self._worker:
            self._worker.stop()

    def _refresh(self, routing: Routing) -> None:
        try:
            for index, node in enumerate(self._nodes.urls):
                if hint := self._fetch(node):
                    routing.hints[index] = hint
                else:
                    routing.forget(index)
        finally:
            self._is_refreshing = False

    def _fetch(self, node: str) -> Hint | None:
        try:
            response = self._http.get(f"{node}/ring/owned", timeout=TIMEOUT)
            return Hint(response.raise_for_status().json())
        # httpx raises `RuntimeError` if another thread has closed the client.
        except (httpx.HTTPError, KeyError, RuntimeError, TypeError, ValueError):
            return None
