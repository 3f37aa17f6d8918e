"""Views of boards, feeds and timelines that keep themselves current."""

from abc import ABC, abstractmethod
from collections.abc import AsyncIterator
from typing import Any, Generic, Self, TypeVar

from .._events import Event
from .._retry import PAUSE_MAX
from .._runtime import AsyncCondition, AsyncWorker
from .._wire import Query
from ..errors import InvalidError, UnavailableError
from ..types import BoardPeriod
from .inbox import AsyncInbox
from .transport import AsyncTransport

E = TypeVar("E")

WINDOW_MAX = 1000


class AsyncLive(ABC, Generic[E]):
    """Entries that are updated in the background, from `async with` or `start` until the view is closed.

    Iterating yields the current entries, and then the newest ones after each change. A slow reader skips
    states, so nothing queues up. Once started, the view reconnects for as long as it is open.
    """

    def __init__(self, transport: AsyncTransport, topic: Query) -> None:
        self._transport, self._topic, self._inbox = transport, topic, AsyncInbox(topic)
        self._entries: list[E] = []
        self._version = 0
        self._closed = self._is_stale = False
        self._error: Exception | None = None
        self._changed = AsyncCondition()
        self._worker: AsyncWorker | None = None

    @property
    def connected(self) -> bool:
        """False while the view reconnects, and `entries` may be stale."""
        return self._inbox.connected and not (self._closed or self._is_stale)

    @property
    def entries(self) -> list[E]:
        """The current entries. Raises the error that has stopped the view, if any."""
        if self._error:
            raise self._error
        if not self._worker:
            raise InvalidError("the view has not started: use `async with`, or call `start`")
        return list(self._entries)

    async def start(self) -> Self:
        """Connects, and waits for the first entries."""
        if self._worker or self._closed:
            raise InvalidError("a view starts only once; create a new one")
        self._transport.views.add(self)
        self._worker = AsyncWorker(self._run)
        try:
            await self._transport.streams.add(self._inbox)
            await self._wait(0)
        except BaseException:
            await self.aclose()
            raise
        return self

    async def aclose(self) -> None:
        """Stops the updates, and ends all iterations."""
        await self._finish(None)
        if self._worker:
            await self._worker.stop()

    async def __aenter__(self) -> Self:
        return await self.start()

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def __aiter__(self) -> AsyncIterator[list[E]]:
        while self._error or not self._closed:
            seen = self._version
            yield self.entries
            await self._wait(seen)

    @abstractmethod
    async def _apply(self, event: Event) -> list[E] | None:
        """Returns the entries after `event`, or `None` if the event only repeats the state."""

    async def _wait(self, seen: int) -> None:
        async with self._changed:
            await self._changed.wait_for(lambda: self._closed or self._version > seen)
        if self._error:
            raise self._error

    async def _run(self) -> None:
        try:
            while event := await self._inbox.take():
                await self._update(event)
        except Exception as error:
            await self._finish(error)

    async def _update(self, event: Event) -> None:
        try:
            entries = await self._apply(event)
        except UnavailableError:
            if not self._version:
                raise
            self._is_stale = True
            await AsyncWorker.sleep(PAUSE_MAX)
            return self._inbox.reload()
        self._is_stale = False
        if entries is not None:
            async with self._changed:
                self._entries = entries
                self._version += 1
                self._changed.notify_all()

    async def _finish(self, error: Exception | None) -> None:
        self._transport.views.discard(self)
        async with self._changed:
            if not self._closed:
                self._error, self._closed = error, True
            self._changed.notify_all()
        await self._transport.streams.remove(self._inbox)


class AsyncLiveBoard(AsyncLive[E]):
    """A live part of a board, best entry first."""

    period: BoardPeriod | None = None
    """The period of the entries, unless the board doesn't exist yet."""
    tier: int | None = None
    """The member's tier, in a view of a cohort."""

    async def _apply(self, event: Event) -> list[E] | None:
        entries: list[E] = event.data["entries"]
        before = self._entries, self.period, self.tier
        self.period, self.tier = event.data.get("period"), event.data.get("tier")
        return None if self._version and (entries, self.period, self.tier) == before else entries


class AsyncLiveWindow(AsyncLive[Any]):
    """The newest entries of a feed or a timeline.

    It reads a page after subscribing, so an event may be older than the page, but none is missed.
    """

    def __init__(self, transport: AsyncTransport, topic: Query, path: str, cursor: str, size: int) -> None:
        if not 1 <= size <= WINDOW_MAX:
            raise InvalidError(f"last={size}: must be from 1 to {WINDOW_MAX}")
        super().__init__(transport, topic)
        self._path, self._cursor, self._size = path, cursor, size

    async def _apply(self, event: Event) -> list[Any] | None:
        change, entries = dict(event.data), self._entries
        if "feed" in self._topic:
            change.pop("feed", None)
        if event.type in ("add", "edit"):
            by_revision = sorted([*entries, change], key=lambda entry: entry["revision"])
            newest = {_position(entry): entry for entry in by_revision}
            return [newest[position] for position in sorted(newest, reverse=True)[: self._size]]
        if event.type in ("remove", "trim"):
            gone = [change["eid"]] if event.type == "remove" else range(change["through"] + 1)
            kept = [it for it in entries if it.get("feed") != change.get("feed") or it["eid"] not in gone]
            # Older entries move up into a window that was full.
            if not len(kept) < len(entries) == self._size:
                return kept
        loaded = await self._load()
        return None if self._version and loaded == entries else loaded

    async def _load(self) -> list[Any]:
        entries = []
        async for entry in self._transport.items(self._path, {"limit": self._size}, "entries", self._cursor):
            # Events have no cursor, and all entries should look alike.
            entry.pop("cursor", None)
            entries.append(entry)
            if len(entries) == self._size:
                break
        return entries


def _position(entry: dict[str, Any]) -> tuple[int, str, int]:
    if "feed" not in entry:
        return 0, "", entry["eid"]
    return entry["time_ms"] or 0, str(entry["feed"]), entry["eid"]
