"""Live views that share streams."""

import asyncio
import socket
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from kvs_client import (
    AsyncKvs,
    AuthError,
    Board,
    ConflictError,
    Event,
    InvalidError,
    Kvs,
    Live,
    UnavailableError,
    issue_token,
)

from .nodes import PASSWORD, TOKEN_KEY, wait_until
from .proxy import Proxy


@pytest.fixture
def reader(proxy: Proxy, name: str) -> Iterator[Kvs]:
    with Kvs(proxy.url, token=issue_token(TOKEN_KEY, name)) as client:
        yield client
    wait_until(lambda: not proxy.streams)


def shown(*views: Live[Any]) -> list[str]:
    return [",".join(it.get("member") or it["value"] for it in view.entries) for view in views]


def test_views_get_their_own_events(kvs: Kvs, reader: Kvs, board: Board, name: str, proxy: Proxy) -> None:
    board.set("old", 9)
    board.close_season(1)
    season, total = (reader.board(board.name).period(it) for it in ("season", "all"))
    feeds = [reader.feed(f"{name}/{n}").live().start() for n in (1, 1, 2)]
    boards = [
        season.live_among("a", "old"),
        total.live_around("a", 0),
        season.live(),
        total.live(1),
        total.live(),
    ]
    for view in boards:
        view.start()
    board.set("a", 1)
    kvs.feed(f"{name}/1").add("x")
    wait_until(lambda: shown(*boards, *feeds) == ["a", "a", "a", "old", "old,a", "x", "x", ""])
    wait_until(lambda: len(proxy.streams) == 1)
    proxy.streams.pop().shutdown(socket.SHUT_RDWR)
    kvs.feed(f"{name}/2").add("y")
    wait_until(lambda: shown(*feeds) == ["x", "x", "y"])
    kvs.delete(board.name)
    wait_until(lambda: not any(shown(*boards)))


def test_a_view_misses_nothing_while_others_open_and_close(kvs: Kvs, reader: Kvs, name: str) -> None:
    def visit(n: int) -> None:
        with reader.feed(f"{name}/{n}").live() as own:
            kvs.feed(name).add("a")
            kvs.feed(f"{name}/{n}").add("b")
            wait_until(lambda: own.entries)

    with reader.feed(name).live() as live, ThreadPoolExecutor(8) as threads:
        list(threads.map(visit, range(60)))
        wait_until(lambda: live.entries == list(kvs.feed(name).entries()))


def test_views_outlive_a_refused_one(kvs: Kvs, reader: Kvs, board: Board, name: str, proxy: Proxy) -> None:
    first, late = (reader.board(it).live().start() for it in (board.name, name))
    with pytest.raises(AuthError):
        reader.board("secret").live().start()
    for top in (0, 1001):
        with pytest.raises(InvalidError):
            reader.board(board.name).live(top).start()
    with pytest.raises(InvalidError):
        reader.board(board.name).live_around("\ud800").start()
    second = reader.board(board.name).live().start()
    wait_until(lambda: len(proxy.streams) == 1)
    streams = set(proxy.streams)
    kvs.feed(name).add("not a board")
    with pytest.raises(ConflictError):
        list(late)
    board.set("a", 1)
    wait_until(lambda: shown(first, second) == ["a", "a"])
    assert proxy.streams == streams


def test_more_than_100_views_open_a_second_stream(board: Board, proxy: Proxy) -> None:
    board.submit_all("set", ({"member": it, "score": 1} for it in "ab"))

    async def run() -> None:
        async with AsyncKvs(proxy.url, password=PASSWORD) as kvs:
            views = [kvs.board(f"fit/{n}").live() for n in range(120)]
            views += [kvs.board(board.name).live_around(it, 0) for it in "ab"]
            await asyncio.gather(*(view.start() for view in views))
            assert [it["member"] for view in views for it in view.entries] == ["a", "b"]
            await asyncio.to_thread(wait_until, lambda: len(proxy.streams) == 2)
        assert len(asyncio.all_tasks()) == 1

    asyncio.run(run())


def test_views_may_differ_in_every_parameter(
    kvs: Kvs, reader: Kvs, board: Board, name: str, proxy: Proxy
) -> None:
    members, friends = ["a&b", "ë #"], [f"friend-{n}" for n in range(999)]
    board.submit_all("set", ({"member": it, "score": 1} for it in members))
    kvs.timeline(name).follow([f"{name}/1"])
    boards = [reader.board(board.name).live_among(it, friends).start() for it in members]
    home, feed = reader.timeline(name).live().start(), reader.feed(f"{name}/2").live().start()
    for n in "12":
        kvs.feed(f"{name}/{n}").add(n)
    wait_until(lambda: shown(*boards, home, feed) == [*members, "1", "2"] and len(proxy.streams) == 1)


def test_views_do_not_wait_for_an_unavailable_one(reader: Kvs, monkeypatch: pytest.MonkeyPatch) -> None:
    down = {"board=b"}

    def connect(_node: str, _query: object, _after: object, views: list[str]) -> Iterator[Event]:
        while True:
            # A busy loop could starve the other threads of the lock.
            time.sleep(0.01)
            for index, view in enumerate(views):
                if down & set(view.split("&")):
                    yield Event("waiting", {"status": 503, "error": "no quorum"}, f"{index}:")
                else:
                    yield Event("top", {"board": "", "entries": []}, f"{index}:top")

    monkeypatch.setattr(reader._transport.streams, "connect", connect)
    monkeypatch.setattr(reader._transport.streams, "_start_timeout", 0)
    first = reader.board("a").live().start()
    with pytest.raises(UnavailableError, match="no quorum"):
        reader.board("b").live().start()
    down.add("board=a")
    wait_until(lambda: not first.connected)
    assert reader.board("c").live().start().connected
    down.clear()
    wait_until(lambda: first.connected)


def test_views_separate_while_they_are_too_large(kvs: Kvs, reader: Kvs, name: str, proxy: Proxy) -> None:
    proxy.can_multiplex = False
    views = [reader.feed(name).live(last).start() for last in (1, 2)]
    with pytest.raises(AuthError, match="secret"):
        reader.feed("secret").live().start()
    kvs.feed(name).add("a")
    wait_until(lambda: shown(*views) == ["a", "a"] and len(proxy.streams) == 2)
    proxy.can_multiplex = True
    for stream in list(proxy.streams):
        stream.shutdown(socket.SHUT_RDWR)
    kvs.feed(name).add("b")
    wait_until(lambda: shown(*views) == ["b", "b,a"] and len(proxy.streams) == 1)


def test_a_slow_view_reloads(kvs: Kvs, reader: Kvs, name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kvs_client._sync.inbox.EVENTS_MAX", 3)
    fast = reader.feed(name).live().start()
    slow: Any = reader.feed(name).live().start()
    gate, apply = threading.Event(), slow._apply
    monkeypatch.setattr(slow, "_apply", lambda event: gate.wait() and apply(event))
    for n in range(10):
        kvs.feed(name).add(str(n))
    wait_until(lambda: len(fast.entries) == 10)
    assert len(slow._inbox._events) <= 3
    gate.set()
    wait_until(lambda: slow.entries == fast.entries)


def test_a_view_without_a_member_does_not_show_another_one(reader: Kvs, name: str) -> None:
    with reader.board(name).live_around("a"), pytest.raises(InvalidError):
        reader.board(name).live_cohort(None).start()  # type: ignore[arg-type]
