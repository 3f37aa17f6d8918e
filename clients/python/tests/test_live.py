import asyncio
import sys
import threading
from collections.abc import Callable
from itertools import islice

import pytest

from kvs_client import AsyncKvs, AuthError, Board, Kvs, issue_token

from .nodes import PASSWORD, TOKEN_KEY, wait_until
from .proxy import Proxy


def test_a_feed_matches_the_store_after_each_change(kvs: Kvs, name: str) -> None:
    feed = kvs.feed(name)
    steps: list[Callable[[], object]] = [
        lambda: [feed.add(value) for value in "abcde"],
        lambda: [feed.edit(1, "A"), feed.edit(4, "D")],
        lambda: feed.remove(5),
        lambda: feed.set_retention(max_entries=2),
        lambda: feed.remove(4),
        lambda: [kvs.delete(name), feed.add("new")],
    ]
    with feed.live(3) as live:
        for step in steps:
            step()
            wait_until(lambda: live.entries == list(islice(feed.entries(), 3)))


def test_a_timeline_tracks_its_feeds(kvs: Kvs, name: str) -> None:
    home, a, b = kvs.timeline(name), kvs.feed(f"{name}/a"), kvs.feed(f"{name}/b")
    a.add("a1")
    with home.live() as live:

        def shows(*values: str) -> None:
            wait_until(lambda: sorted(entry["value"] for entry in live.entries) == list(values))

        home.follow([a.name, b.name])
        shows("a1")
        b.add("b1")
        shows("a1", "b1")
        b.remove(1)
        shows("a1")
        home.unfollow(a.name)
        shows()


def test_personal_views(kvs: Kvs, name: str) -> None:
    league = kvs.board(name)
    league.declare(columns=[{"name": "xp", "type": "i64"}], periods=["season"], cohort=3)
    with (
        league.live_around("a", 0) as around,
        league.live_among("a", "d") as among,
        league.live_cohort("a") as cohort,
    ):
        league.submit_all("set", ({"member": member, "score": 1} for member in "abcd"))
        wait_until(lambda: (len(around.entries), len(among.entries), len(cohort.entries)) == (1, 2, 3))
        assert cohort.tier == 1
    league.close_season(1)
    assert [len(cohort["entries"]) for cohort in league.results(page_size=3)] == [3, 1]
    assert league.result("a")
    assert league.result("x") is None


def test_a_view_outlasts_an_outage(board: Board, proxy: Proxy) -> None:
    with Kvs(proxy.url, password=PASSWORD, retry_for=0) as kvs:
        live = kvs.board(board.name).live().start()
        proxy.limit = 0
        board.add("ann", 1)
        wait_until(lambda: proxy.cuts > 1 and not live.connected)
        proxy.limit = sys.maxsize
        wait_until(lambda: live.entries and live.connected)
    assert list(live) == []
    wait_until(lambda: all(thread.name != "kvs-live" for thread in threading.enumerate()))


def test_an_expired_token_is_renewed_or_reported(urls: list[str], board: Board) -> None:
    issued: list[str] = []

    def token() -> str:
        issued.append(issue_token(TOKEN_KEY, board.name, ttl=3600 if issued else 4))
        return issued[-1]

    with Kvs(urls, token=token) as kvs, kvs.board(board.name).live() as live:
        with Kvs(urls, token=issued[0]) as fixed, pytest.raises(AuthError):
            list(fixed.board(board.name).live().start())
        wait_until(lambda: len(issued) > 1)
        board.add("ann", 1)
        wait_until(lambda: live.entries)


def test_closing_a_client_sends_no_request(urls: list[str], name: str) -> None:
    tokens: list[str] = []

    async def token() -> str:
        tokens.append(issue_token(TOKEN_KEY, name))
        return tokens[-1]

    async def run() -> None:
        async with AsyncKvs(urls, token=token) as kvs:
            for n in range(3):
                await kvs.board(f"{name}/{n}").live().start()
            tokens.clear()

    asyncio.run(run())
    assert not tokens
