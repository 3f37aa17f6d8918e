# Generated from _async/streams.py by `./check generate`. Do not edit.
"""The streams that a client's live views share.

A stream's views are fixed by its request, so it reconnects when a view opens or closes. Each view then
resumes at its own position. If the views are too large for one request, each gets a stream of its own until
that breaks.
"""

import threading
import time
from collections.abc import Callable, Generator
from contextlib import closing

import httpx

from .._events import Event
from .._retry import Nodes, Retry
from .._runtime import Worker
from .._wire import Query, parameters, response_error
from ..errors import InvalidError, KvsError, UnavailableError
from .inbox import Inbox

VIEWS_MAX = 100
"""A node's limit for the views in a stream."""
RETRY_PAUSE = 0.25

Connect = Callable[[str, Query, str | None, list[str] | None], Generator[Event, None]]


class Streams:
    """Assigns views to streams. `lock` guards all streams, and is never held during I/O."""

    def __init__(self, connect: Connect, nodes: Nodes, start_timeout: float) -> None:
        self.connect, self.nodes, self.lock = connect, nodes, threading.Lock()
        self.all: list[Stream] = []
        self._start_timeout = start_timeout

    def add(self, inbox: Inbox) -> None:
        """Fills `inbox` from the first multiplexed stream that isn't full."""
        # A name that can't be encoded must fail here, and not in the request of all views.
        _query_string(inbox)
        inbox.start_deadline = time.monotonic() + self._start_timeout
        with self.lock:
            if inbox.closed:
                return
            fitting = (it for it in self.all if it.is_multiplexed and len(it.inboxes) < VIEWS_MAX)
            stream = next(fitting, None) or Stream(self, is_multiplexed=True)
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

    def __init__(self, streams: Streams, *, is_multiplexed: bool) -> None:
        self.inboxes: list[Inbox] = []
        self.is_multiplexed = is_multiplexed
        self._streams = streams
        self._worker: Worker | None = None
        self._generation = 0
        """Identifies the current worker, because a stopped thread may still hold events."""
        self._starting: set[Inbox] = set()
        """The views whose first event is due within a second. An earlier reconnect could starve them."""
        self._has_changed = False
        streams.all.append(self)

    def assign(self, inboxes: list[Inbox]) -> Worker | None:
        """Changes the views, under the lock. Returns a worker that the caller must stop."""
        self.inboxes, self._has_changed = inboxes, True
        self._starting &= set(inboxes)
        if self._starting:
            return None
        replaced = self._worker
        generation = self._generation = self._generation + 1
        if inboxes:
            self._starting = set(inboxes)
            self._worker = Worker(lambda: self._run(generation))
        else:
            self._streams.all.remove(self)
        return replaced

    def _run(self, generation: int) -> None:
        retry = Retry(self._streams.nodes)
        while inboxes := self._begin(generation):
            has_connected = False
            try:
                with closing(self._connect(retry.node, inboxes)) as events:
                    for event in events:
                        retry.progressed()
                        has_connected = True
                        if not self._deliver(generation, inboxes, event):
                            break
            except Exception as error:
                with self._streams.lock:
                    # A stopped worker has broken the connection itself, so the node is fine.
                    if generation != self._generation:
                        return
                    pause = self._recover(retry, inboxes, error)
                    must_share = has_connected and not self.is_multiplexed
                    if must_share:
                        self.assign([])
                if must_share:
                    return self._streams.add(inboxes[0])
                Worker.sleep(pause)

    def _begin(self, generation: int) -> list[Inbox]:
        """Returns the views of the next connection, or none if the worker must exit."""
        with self._streams.lock:
            if generation != self._generation:
                return []
            inboxes = [it for it in self.inboxes if not it.closed]
            self._has_changed = False
            self._starting = {it for it in inboxes if not it.is_waiting}
            return inboxes

    def _connect(self, node: str, inboxes: list[Inbox]) -> Generator[Event, None]:
        if self.is_multiplexed:
            return self._streams.connect(node, {}, None, [_query_string(it) for it in inboxes])
        return self._streams.connect(node, inboxes[0].topic, inboxes[0].position, None)

    def _deliver(self, generation: int, inboxes: list[Inbox], event: Event) -> bool:
        """Passes an event to its view, and returns whether to keep the connection."""
        if not event.id:
            return True
        # Only a multiplexed stream prefixes its ids with the index of a view.
        index, _, position = event.id.rpartition(":")
        inbox = inboxes[int(index or 0)]
        with self._streams.lock:
            if generation != self._generation:
                return False
            self._starting.discard(inbox)
            if event.type == "waiting":
                inbox.postpone(_view_error(event))
            elif event.type == "failed":
                inbox.close(_view_error(event))
                others = [it for it in self.inboxes if it is not inbox]
                if not others:
                    return False
                # The node has already dropped the view, so the others keep the connection.
                self.inboxes = others
            else:
                inbox.push(Event(event.type, event.data, position))
            return bool(self._starting) or not self._has_changed

    def _recover(self, retry: Retry, inboxes: list[Inbox], error: Exception) -> float:
        """Handles a failed connection, under the lock. Returns the seconds to wait before the next one."""
        for inbox in inboxes:
            inbox.connected = False
        is_too_large = isinstance(error, KvsError) and error.status == httpx.codes.REQUEST_ENTITY_TOO_LARGE
        if self.is_multiplexed and is_too_large:
            for inbox in self.inboxes:
                Stream(self._streams, is_multiplexed=False).assign([inbox])
            self.assign([])
            return 0
        if isinstance(error, KvsError | httpx.RequestError):
            try:
                return retry.failed(error)
            except KvsError as final:
                error = final
        for inbox in inboxes:
            # A view that has never connected may have wrong addresses, so it fails like any call.
            if inbox.position is None or not isinstance(error, UnavailableError):
                inbox.close(error)
        retry.progressed()
        return RETRY_PAUSE


def _query_string(inbox: Inbox) -> str:
    try:
        return str(httpx.QueryParams(parameters({**inbox.topic, "last_event_id": inbox.position})))
    except UnicodeError as error:
        raise InvalidError(f"the request can't be sent: {error}") from None


def _view_error(event: Event) -> KvsError:
    return response_error(httpx.Response(event.data["status"], json=event.data))
