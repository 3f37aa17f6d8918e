# Generated from _async/streams.py by `./check generate`. Do not edit.
"""The streams that a client's live views share.

A stream's topics are fixed by its URL, so it reconnects when a view opens or closes. It resumes after its
last event, unless a view has joined: that event's id has no position for the new view, so the views of feeds
reload.
"""

import threading
from collections.abc import Callable, Generator
from contextlib import closing

import httpx

from .._events import Event
from .._runtime import Worker
from .._topics import query_of
from .._wire import Query
from ..errors import AuthError, UnavailableError
from .inbox import Inbox

RELOAD_DELAY_PER_VIEW = 0.01
"""A reload waits this long for each view of its stream, which limits a stream to 100 reloads a second."""
RETRY_PAUSE = 0.25

Events = Callable[[Query, str | None, Callable[[bool], None]], Generator[Event, None]]


class Streams:
    """Assigns views to streams. `lock` guards all streams, and is never held during I/O."""

    def __init__(self, events: Events) -> None:
        self.events, self.lock = events, threading.Lock()
        self.all: list[Stream] = []

    def add(self, inbox: Inbox) -> None:
        """Fills `inbox` from the first stream that fits its topic."""
        inbox.topic.check()
        with self.lock:
            if inbox.closed:
                return
            fitting = (it for it in self.all if inbox.topic.fits([other.topic for other in it.inboxes]))
            stream = next(fitting, None) or Stream(self)
            replaced = stream.assign([*stream.inboxes, inbox])
        if replaced:
            replaced.stop()

    def remove(self, inbox: Inbox) -> None:
        """Closes `inbox`, and its stream unless that has other views."""
        with self.lock:
            inbox.close()
            stream = next((it for it in self.all if inbox in it.inboxes), None)
            replaced = stream.assign([it for it in stream.inboxes if it is not inbox]) if stream else None
        if replaced:
            replaced.stop()

    def close_inboxes(self) -> None:
        """Closes all inboxes at once, so that removing one doesn't reconnect for the others."""
        with self.lock:
            for stream in self.all:
                for inbox in stream.inboxes:
                    inbox.close()


class Stream:
    """One connection at a time. It is in `streams` for as long as it has views."""

    def __init__(self, streams: Streams) -> None:
        self.inboxes: list[Inbox] = []
        self._streams = streams
        self._worker: Worker | None = None
        self._generation = 0
        """Identifies the current worker, because a stopped thread may still hold events."""
        self._waiting: set[Inbox] = set()
        """The views that need a first event from a new stream. An earlier reconnect could starve them."""
        self._last_id: str | None = None
        self._has_joined = self._has_changed = False
        streams.all.append(self)

    def assign(self, inboxes: list[Inbox]) -> Worker | None:
        """Changes the views, under the lock. Returns a worker that the caller must stop."""
        self._has_joined |= len(inboxes) > len(self.inboxes)
        self.inboxes, self._has_changed = inboxes, True
        self._waiting &= set(inboxes)
        if self._waiting:
            return None
        replaced = self._worker
        generation = self._generation = self._generation + 1
        if inboxes:
            self._waiting = set(inboxes)
            self._worker = Worker(lambda: self._run(generation))
        else:
            self._streams.all.remove(self)
        return replaced

    def _run(self, generation: int) -> None:
        while inboxes := self._begin(generation):
            try:
                try:
                    self._read(generation, inboxes)
                except Exception as error:
                    self._isolate(generation, inboxes, error)
            except Exception as error:
                for inbox in inboxes:
                    # A view that has never connected may have wrong addresses, so it fails like any call.
                    if inbox.is_new or not isinstance(error, UnavailableError):
                        inbox.close(error)
                Worker.sleep(RETRY_PAUSE)

    def _begin(self, generation: int) -> list[Inbox]:
        """Returns the views of the next connection, or none if the worker must exit."""
        with self._streams.lock:
            if generation != self._generation:
                return []
            inboxes = [it for it in self.inboxes if not it.closed]
            if self._has_joined:
                self._last_id = None
            self._has_joined = self._has_changed = False
            self._waiting = set() if self._last_id else set(inboxes)
            return inboxes

    def _read(self, generation: int, inboxes: list[Inbox]) -> None:
        def report(connected: bool) -> None:
            with self._streams.lock:
                if generation == self._generation:
                    for inbox in inboxes:
                        inbox.connected = connected

        declared = set()
        query = query_of([it.topic for it in inboxes])
        with closing(self._streams.events(query, self._last_id, report)) as events:
            for event in events:
                if "period" in event.data:
                    declared.add(event.data["board"])
                elif event.data.get("board") in declared:
                    # A deleted board's event names no period, so it could overwrite the newer state of
                    # another period's view.
                    return Worker.sleep(RETRY_PAUSE)
                if not self._deliver(generation, inboxes, event):
                    return

    def _deliver(self, generation: int, inboxes: list[Inbox], event: Event) -> bool:
        """Passes an event to its views, and returns whether to keep the connection."""
        with self._streams.lock:
            if generation != self._generation:
                return False
            self._last_id = event.id or self._last_id
            for inbox in inboxes:
                if inbox.topic.matches(event):
                    inbox.push(event, RELOAD_DELAY_PER_VIEW * len(inboxes))
                    self._waiting.discard(inbox)
            return bool(self._waiting) or not self._has_changed

    def _isolate(self, generation: int, inboxes: list[Inbox], error: Exception) -> None:
        """Closes the views that caused `error`. If they fail only together, half move to a new stream."""
        with self._streams.lock:
            if generation != self._generation:
                return
            self._waiting = set(inboxes) & set(self.inboxes)
        self._close_refused(inboxes, error)
        with self._streams.lock:
            if not any(it.closed for it in inboxes):
                _, moved = _halves(inboxes)
                self.assign([it for it in self.inboxes if it not in moved])
                Stream(self._streams).assign(moved)

    def _close_refused(self, inboxes: list[Inbox], error: Exception) -> None:
        """A refusal doesn't name its view, so this bisects, with at most two requests per view."""
        is_logged_out = isinstance(error, AuthError) and error.status != httpx.codes.FORBIDDEN
        if is_logged_out or isinstance(error, UnavailableError):
            raise error
        if len(inboxes) == 1:
            return inboxes[0].close(error)
        for half in _halves(inboxes):
            query = query_of([it.topic for it in half])
            try:
                with closing(self._streams.events(query, None, lambda _: None)) as events:
                    for _ in events:
                        break
            except Exception as refusal:
                self._close_refused(half, refusal)


def _halves(inboxes: list[Inbox]) -> tuple[list[Inbox], list[Inbox]]:
    return inboxes[: len(inboxes) // 2], inboxes[len(inboxes) // 2 :]
