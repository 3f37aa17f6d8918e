# Generated from _async/transport.py by `./check generate`. Do not edit.
"""Sends requests and follows streams, with failover."""

from collections.abc import Callable, Generator, Iterator
from contextlib import closing
from typing import IO, Any, Protocol, TypeVar, cast

import httpx

from .._events import Event, Parser
from .._keys import WriteKey
from .._retry import Nodes, Retry
from .._routing import path_key
from .._runtime import TokenSource, Worker
from .._wire import (
    NoItemError,
    Query,
    check_page_size,
    decode,
    key_header,
    parameters,
    response_error,
    to_json,
)
from ..errors import AuthError, InvalidError, KvsError, UnavailableError
from .hints import Hints
from .streams import Streams

T = TypeVar("T")

NO_QUERY: Query = {}
CHUNK_BYTES = 256 << 10
SILENCE_MAX = 35.0
"""A node sends a keep-alive every 15 s, so a stream that misses two is broken."""


class Closable(Protocol):
    """Something that closes together with its client."""

    def close(self) -> None:
        """Releases the resources."""


class Upload:
    """The rest of a file, which each attempt reads again."""

    def __init__(self, file: IO[bytes]) -> None:
        if not (hasattr(file, "seekable") and file.seekable() and file.read(0) == b""):
            raise InvalidError("the content must be bytes or a seekable binary file, to allow a retry")
        self._file, self._start = file, file.tell()

    def __iter__(self) -> Iterator[bytes]:
        self._file.seek(self._start)
        while chunk := Worker.read_file(self._file, CHUNK_BYTES):
            yield chunk


class Transport:
    """The connections of a client. A `reply` argument is the type of the route's response."""

    def __init__(self, http: httpx.Client, nodes: Nodes, db: int, token: str | TokenSource | None) -> None:
        self._http, self._nodes, self._db, self._token = http, nodes, db, token
        self._hints = Hints(http, nodes)
        self.views: set[Closable] = set()
        self.streams = Streams(self._connection, nodes, (http.timeout.read or 0) + nodes.retry_for)

    @property
    def has_token(self) -> bool:
        """Whether the client uses a read token."""
        return bool(self._token)

    def close(self) -> None:
        """Closes the live views and the connections."""
        self.streams.close_inboxes()
        for view in list(self.views):
            view.close()
        self._hints.close()
        self._http.close()

    def get(
        self,
        reply: type[T],
        path: str,
        query: Query = NO_QUERY,
        *,
        json: object = None,
        name: str | None = None,
    ) -> T:
        """Reads. Arguments that are too long for a URL go into `json`."""
        method, body = ("GET", None) if json is None else ("POST", to_json(json))
        retry = Retry(self._nodes, owner=self._owner(path, name))
        return cast(T, self._call(retry, method, path, query, {}, body, decode))

    def find(self, reply: type[T], path: str, query: Query = NO_QUERY) -> T | None:
        """Reads an item that may be missing."""
        try:
            return self.get(reply, path, query)
        except NoItemError:
            return None

    def find_text(self, path: str) -> str | None:
        """Like `find`, for a response that is text. Bytes that are not UTF-8 become U+FFFD."""
        retry = Retry(self._nodes, owner=self._owner(path))
        try:
            return str(self._call(retry, "GET", path, {}, {}, None, lambda it: it.text))
        except NoItemError:
            return None

    def items(self, path: str, query: Query, field: str, cursor: str) -> Iterator[Any]:
        """Yields the items in `field` of each page, passing a page's `next` as the parameter `cursor`."""
        check_page_size(query["limit"])
        while True:
            page = self.get(dict[str, Any], path, query)
            for item in page[field]:
                yield item
            if page["next"] is None:
                return
            query = {**query, cursor: page["next"]}
            if "period" in page:
                # `week` may be another week by the next page.
                query["period"] = page["period"]["id"]

    def key(self, given: str | None) -> WriteKey:
        """Returns the idempotency key of a call."""
        return WriteKey(self._nodes.clock, given)

    def write(
        self,
        reply: type[T],
        method: str,
        path: str,
        key: str | WriteKey | None,
        query: Query = NO_QUERY,
        *,
        json: object = None,
        content: bytes | IO[bytes] = b"",
        headers: dict[str, str] | None = None,
        parse: Callable[[httpx.Response], Any] = decode,
        extra_time: float = 0,
        name: str | None = None,
    ) -> T:
        """Writes, with the same idempotency key in each attempt. `extra_time` extends the timeout."""
        key = key if isinstance(key, WriteKey) else self.key(key)
        headers = dict(headers or {})
        if json is not None:
            content, headers["Content-Type"] = to_json(json), "application/json"
        body = content if isinstance(content, bytes) else Upload(content)
        repeatable = method != "POST" or path.startswith(("/erase-all", "/files/"))
        retry = Retry(self._nodes, key, repeatable=repeatable, owner=self._owner(path, name))
        return cast(T, self._call(retry, method, path, query, headers, body, parse, extra_time))

    def delete(self, path: str, key: str | None, query: Query = NO_QUERY) -> bool:
        """Deletes an item, and returns whether it existed."""
        try:
            self.write(object, "DELETE", path, key, query)
        except NoItemError:
            return False
        return True

    def download(self, path: str) -> Generator[bytes, None]:
        """Yields a file's bytes, and resumes the same version of the file after a failure."""
        retry, offset, headers = Retry(self._nodes), 0, {"Accept-Encoding": "identity"}
        while True:
            try:
                with closing(self._open(retry.node, "GET", path, {}, headers)) as response:
                    if offset and response.status_code != httpx.codes.PARTIAL_CONTENT:
                        raise KvsError("the download can't resume, because a proxy ignores Range")
                    etag = response.headers.get("ETag", '""')
                    for chunk in response.iter_bytes():
                        offset += len(chunk)
                        headers |= {"Range": f"bytes={offset}-", "If-Match": etag}
                        retry.progressed()
                        yield chunk
                return
            except (KvsError, httpx.RequestError) as error:
                Worker.sleep(retry.failed(error))

    def events(self, query: Query, after: str | None = None) -> Generator[Event, None]:
        """Yields the events of a stream, and resumes after the last complete one at another node."""
        retry = Retry(self._nodes)
        while True:
            try:
                with closing(self._connection(retry.node, query, after, None)) as events:
                    for event in events:
                        retry.progressed()
                        after = event.id or after
                        if event.type:
                            yield event
            except (KvsError, httpx.RequestError) as error:
                Worker.sleep(retry.failed(error))

    def _owner(self, path: str, name: str | None = None) -> int | None:
        """Returns the node that owns the key in `path`, or the key `name` if that is given."""
        name = name or path_key(path)
        return self._hints.owner(name, self._db) if name else None

    def _connection(
        self, node: str, query: Query, after: str | None, views: list[str] | None
    ) -> Generator[Event, None]:
        """Yields the events of `query`, or of multiplexed `views`, and always ends with an error."""
        headers, parser = {"Last-Event-ID": after} if after else {}, Parser()
        method, body = ("GET", None) if views is None else ("POST", to_json({"views": views}))
        response = self._open(node, method, "/events", query, headers, body)
        with closing(response):
            # httpx reads the timeout again for the body, so the head had the usual one.
            response.request.extensions["timeout"]["read"] = SILENCE_MAX
            Worker.reading(response)
            for chunk in response.iter_bytes():
                for event in parser.feed(chunk):
                    # With an id, only one view has failed.
                    if event.type == "failed" and not event.id:
                        raise KvsError(event.data["error"])
                    if event.type != "expired":
                        yield event
                    elif not callable(self._token):
                        raise AuthError("the token has expired; to renew it, pass a function as `token`")
        raise UnavailableError(f"{node} has closed the stream")

    def _call(
        self,
        retry: Retry,
        method: str,
        path: str,
        query: Query,
        headers: dict[str, str],
        body: bytes | Upload | None,
        parse: Callable[[httpx.Response], Any],
        extra_time: float = 0,
    ) -> Any:
        while True:
            if retry.key:
                headers |= key_header(retry.key.text)
            try:
                response = self._open(retry.node, method, path, query, headers, body, extra_time)
                if retry.key:
                    retry.key.is_replaceable = False
                with closing(response):
                    response.read()
                return parse(response)
            except (KvsError, httpx.RequestError) as error:
                Worker.sleep(retry.failed(error))

    def _open(
        self,
        node: str,
        method: str,
        path: str,
        query: Query,
        headers: dict[str, str],
        body: bytes | Upload | None = None,
        extra_time: float = 0,
    ) -> httpx.Response:
        """Makes one attempt, and returns a successful response with an unread body."""
        if self._http.is_closed:
            raise InvalidError("the client is closed")
        if token := self._token() if callable(self._token) else self._token:
            headers = {**headers, "Authorization": f"Bearer {token.strip()}"}
        params = parameters({**query, "db": self._db or None})
        try:
            request = self._http.build_request(
                method, node + path, params=params, headers=headers, content=body
            )
            request.extensions["timeout"]["read"] += extra_time
            response = self._http.send(request, stream=True)
        except (httpx.InvalidURL, UnicodeError) as error:
            raise InvalidError(f"the request can't be sent: {error}") from None
        except httpx.LocalProtocolError:
            raise InvalidError("the token or the event id has a control character") from None
        if response.is_success:
            return response
        with closing(response):
            response.read()
        raise response_error(response)
