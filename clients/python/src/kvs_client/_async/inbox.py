"""The buffer between a shared stream and one of its views."""

import math
import threading
import time
from collections import deque

from .._events import Event
from .._runtime import AsyncSignal
from .._wire import Query

EVENTS_MAX = 1000
"""A view of feeds that falls further behind reloads its entries instead."""
RELOAD = Event("ready", {}, "")


class AsyncInbox:
    """The events that one view has yet to apply. A stream never waits for a view."""

    def __init__(self, topic: Query) -> None:
        self.topic = topic
        self.connected = self.closed = False
        self.position: str | None = None
        """The id of the last event."""
        self.is_waiting = False
        """Whether a node has reported that it can't serve the view yet."""
        self.start_deadline = math.inf
        """The monotonic time at which a view that has never started stops waiting."""
        self._events: deque[Event] = deque()
        self._error: Exception | None = None
        self._lock, self._changed = threading.Lock(), AsyncSignal()

    def push(self, event: Event) -> None:
        """Queues an event. A board's state replaces the last one, and a pending reload covers all changes."""
        self.position = event.id or self.position
        self.connected, self.is_waiting = True, False
        if event.type in ("", "resumed"):
            return
        with self._lock:
            if "board" in event.data:
                self._events = deque([event])
            elif len(self._events) >= EVENTS_MAX:
                self._events = deque([RELOAD])
            elif not self._must_reload():
                self._events.append(event)
        self._changed.set()

    def reload(self) -> None:
        """Replaces the queued events with a reload."""
        with self._lock:
            self._events = deque([RELOAD])
        self._changed.set()

    def postpone(self, error: Exception) -> None:
        """Records that a node can't serve the view yet. That closes a view that hasn't started in time."""
        self.connected, self.is_waiting = False, True
        if self.position is None and time.monotonic() > self.start_deadline:
            self.close(error)

    def close(self, error: Exception | None = None) -> None:
        """Makes `take` raise `error`, or return `None`."""
        self._error, self.closed = error, True
        self._changed.set()

    async def take(self) -> Event | None:
        """Waits for the next event."""
        while not (self._events or self.closed):
            await self._changed.wait()
            self._changed.clear()
        if self._error:
            raise self._error
        with self._lock:
            return None if self.closed else self._events.popleft()

    def _must_reload(self) -> bool:
        return bool(self._events) and self._events[0] is RELOAD
