# Generated from _async/inbox.py by `./check generate`. Do not edit.
"""The buffer between a shared stream and one of its views."""

import threading
from collections import deque

from .._events import Event
from .._runtime import Signal, Worker
from .._topics import Topic

EVENTS_MAX = 1000
"""A view of feeds that falls further behind reloads its entries instead."""
RELOAD = Event("ready", {}, "")


class Inbox:
    """The events that one view has yet to apply. A stream never waits for a view."""

    def __init__(self, topic: Topic) -> None:
        self.topic = topic
        self.connected = self.closed = False
        self.is_new = True
        """Whether no event has arrived so far."""
        self._events: deque[Event] = deque()
        self._reload_delay = 0.0
        self._error: Exception | None = None
        self._lock, self._changed = threading.Lock(), Signal()

    def push(self, event: Event, reload_delay: float) -> None:
        """Queues an event. A board's state replaces the last one, and a pending reload covers all changes."""
        with self._lock:
            if self.topic.is_board:
                self._events = deque([event])
            elif not self._must_reload():
                self._reload_delay = 0 if self.is_new else reload_delay
                if event.type == "ready" or len(self._events) >= EVENTS_MAX:
                    self._events = deque([RELOAD])
                else:
                    self._events.append(event)
            self.is_new = False
        self._changed.set()

    def close(self, error: Exception | None = None) -> None:
        """Makes `take` raise `error`, or return `None`."""
        self._error, self.closed = error, True
        self._changed.set()

    def take(self) -> Event | None:
        """Waits for the next event."""
        while not (self._events or self.closed):
            self._changed.wait()
            self._changed.clear()
        if self._must_reload():
            Worker.sleep(self._reload_delay)
        if self._error:
            raise self._error
        with self._lock:
            return None if self.closed else self._events.popleft()

    def _must_reload(self) -> bool:
        return bool(self._events) and self._events[0] is RELOAD
