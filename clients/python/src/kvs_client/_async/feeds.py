"""Feeds, and timelines that merge them."""

from collections.abc import AsyncGenerator, AsyncIterator, Iterable
from datetime import datetime
from typing import Unpack

from .. import types
from .._events import Event, LiveTimelineEntry
from .._wire import names, segment, utf8
from .handle import AsyncHandle
from .live import AsyncLive, AsyncLiveWindow


class AsyncFeed(AsyncHandle):
    """Numbered strings. An `entry` argument is an entry's number, or its key if it is a string."""

    _route = "feeds"

    async def add(
        self,
        value: str,
        *,
        key: str | None = None,
        if_head: int | None = None,
        idempotency_key: str | None = None,
    ) -> types.AddedEntry:
        """Adds an entry, unless one has this `key`. `if_head` requires that last assigned number."""
        query = {"key": key, "if_head": if_head}
        return await self._transport.write(
            types.AddedEntry, "POST", self._path, idempotency_key, query, content=utf8(value)
        )

    async def put(self, key: str, value: str, *, idempotency_key: str | None = None) -> types.WrittenEntry:
        """Replaces the entry with this key, or adds it."""
        return await self._transport.write(
            types.WrittenEntry,
            "PUT",
            f"{self._path}/keys/{segment(key)}",
            idempotency_key,
            content=utf8(value),
        )

    async def edit(
        self, entry: int | str, value: str, *, idempotency_key: str | None = None
    ) -> types.WrittenEntry:
        """Replaces an entry. A missing number is a `NotFoundError`, and a missing key a `ConflictError`."""
        path, headers = self._entry(entry), {"If-Match": "*"} if isinstance(entry, str) else None
        return await self._transport.write(
            types.WrittenEntry, "PUT", path, idempotency_key, content=utf8(value), headers=headers
        )

    async def remove(self, entry: int | str, *, idempotency_key: str | None = None) -> bool:
        """Removes an entry, and returns whether it existed."""
        path = f"{self._path}/{entry}" if isinstance(entry, int) else self._entry(entry)
        return await self._transport.delete(path, idempotency_key)

    async def set_retention(
        self, *, idempotency_key: str | None = None, **limits: Unpack[types.FeedRetention]
    ) -> int:
        """Replaces the limits on length and age, and returns the number of trimmed entries."""
        reply = await self._transport.write(
            types.Trimmed, "PUT", f"{self._path}/retention", idempotency_key, json=limits
        )
        return reply["trimmed"]

    async def get(self, entry: int | str) -> types.FeedEntry | None:
        """Returns an entry."""
        return await self._transport.find(types.FeedEntry, self._entry(entry))

    async def info(self) -> types.FeedInfo:
        """Returns the length, the head and the retention."""
        return await self._transport.get(types.FeedInfo, f"{self._path}/info")

    def entries(
        self,
        *,
        start: int | None = None,
        since: datetime | int | str | None = None,
        until: datetime | int | str | None = None,
        oldest_first: bool = False,
        page_size: int = 100,
    ) -> AsyncIterator[types.FeedEntry]:
        """Iterates from the number `start`, newest first. `until` is exclusive; an integer is Unix ms."""
        query = {
            "from": start,
            "since": since,
            "until": until,
            "oldest_first": oldest_first,
            "limit": page_size,
        }
        return self._transport.items(f"{self._path}/entries", query, "entries", "from")

    def changes(self, *, last: int | None = None, after: str | None = None) -> AsyncGenerator[Event, None]:
        """Yields each change once: from now, from the `last` entries, or `after` an event's id."""
        return self._transport.events({"feed": self.name, "last": last}, after)

    def live(self, last: int = 100) -> AsyncLive[types.FeedEntry]:
        """Follows the newest entries, up to 1,000, newest first."""
        return AsyncLiveWindow(self._transport, {"feed": self.name}, f"{self._path}/entries", "from", last)

    def _entry(self, entry: int | str) -> str:
        return self._path + (f"/entries/{entry}" if isinstance(entry, int) else f"/keys/{segment(entry)}")


class AsyncTimeline(AsyncHandle):
    """The feeds that a reader follows, read as one."""

    _route = "timelines"

    async def follow(self, feeds: Iterable[str], *, idempotency_key: str | None = None) -> int:
        """Follows feeds, and returns how many are new."""
        reply = await self._transport.write(
            types.AddedCount, "POST", f"{self._path}/following", idempotency_key, json={"feeds": names(feeds)}
        )
        return reply["added"]

    async def unfollow(self, feed: str, *, idempotency_key: str | None = None) -> bool:
        """Unfollows a feed, and returns whether the timeline followed it."""
        return await self._transport.delete(f"{self._path}/following/{segment(feed)}", idempotency_key)

    async def following(self) -> list[types.TextOrBytes]:
        """Lists the followed feeds."""
        return (await self._transport.get(types.Following, f"{self._path}/following"))["feeds"]

    async def mark(self, cursor: str, *, idempotency_key: str | None = None) -> bool:
        """Marks the entries up to a cursor as read, and returns whether the marker has moved."""
        reply = await self._transport.write(
            types.MarkerMoved, "PUT", f"{self._path}/marker", idempotency_key, json={"cursor": cursor}
        )
        return reply["moved"]

    async def mark_all(self, *, idempotency_key: str | None = None) -> bool:
        """Marks all entries as read, and returns whether the marker has moved."""
        reply = await self._transport.write(
            types.MarkerMoved, "POST", f"{self._path}/mark-all", idempotency_key
        )
        return reply["moved"]

    async def unread(self) -> types.Unread:
        """Counts the unread entries, up to 1,000."""
        return await self._transport.get(types.Unread, f"{self._path}/unread")

    def entries(
        self, *, cursor: str | None = None, page_size: int = 100
    ) -> AsyncIterator[types.TimelineEntry]:
        """Iterates newest first, optionally after an entry's cursor."""
        return self._transport.items(self._path, {"cursor": cursor, "limit": page_size}, "entries", "cursor")

    def changes(self, *, last: int | None = None, after: str | None = None) -> AsyncGenerator[Event, None]:
        """Yields each change once: from now, from the `last` entries, or `after` an event's id."""
        return self._transport.events({"timeline": self.name, "last": last}, after)

    def live(self, last: int = 100) -> AsyncLive[LiveTimelineEntry]:
        """Follows the newest entries, up to 1,000, newest first."""
        return AsyncLiveWindow(self._transport, {"timeline": self.name}, self._path, "cursor", last)
