"""The manual's prize worker."""

import threading
from concurrent.futures import ThreadPoolExecutor
from types import ModuleType
from typing import Any
from unittest.mock import patch

import httpx
import pytest

from kvs_client import ConditionFailedError, Kvs, tx, types

from .guides import guide_code
from .nodes import PASSWORD, Node, wait_until

RULES: types.BoardDeclaration = {
    "columns": [{"name": "points", "type": "i64"}],
    "periods": ["season"],
    "closings": "prizes",
    "winners": 3,
    "keep": 1,
}


def run_page(kvs: Kvs) -> ModuleType:
    page = ModuleType("prizes")
    with patch("kvs_client.Kvs", return_value=kvs):
        exec(guide_code("../types/prizes"), vars(page))
    return page


@pytest.fixture(scope="module")
def page(kvs: Kvs) -> ModuleType:
    return run_page(kvs)


def play(kvs: Kvs, board: str, season: int, players: list[str]) -> None:
    """Ranks the players in this order, and closes the season."""
    kvs.board(board).submit_unranked("set", [{"member": it, "score": -n} for n, it in enumerate(players)])
    kvs.board(board).close_season(season)


def wallets(kvs: Kvs, players: list[str]) -> list[int]:
    return [kvs.counter(f"wallet/{player}").get() for player in players]


def test_a_worker_that_was_down_pays_the_winners_of_a_board_that_is_gone(kvs: Kvs, page: ModuleType) -> None:
    players, board = ["cid", "dan", "eve", "fay"], kvs.board("gone")
    board.declare(**RULES)
    head = kvs.feed("prizes").info()["head"]
    for season in (1, 2, 3):
        play(kvs, "gone", season, players)
    wait_until(lambda: kvs.feed("prizes").info()["head"] == head + 3)
    board.correct("set", [{"member": "fay", "score": 99}], periods=["season:3"])
    kvs.transact(tx.delete("gone"))
    page.pay_prizes()
    assert wallets(kvs, players) == [300, 150, 75, 0]


def test_a_worker_can_stop_after_each_request(kvs: Kvs, page: ModuleType) -> None:
    players, send, left = ["gus", "hal"], httpx.Client.send, [0]

    def send_or_exit(*arguments: Any, **options: Any) -> httpx.Response:
        response = send(*arguments, **options)
        left[0] -= response.is_success and threading.current_thread() is threading.main_thread()
        if left[0] == 0:
            response.close()
            raise SystemExit
        return response

    kvs.board("stops").declare(**RULES)
    for stop in (1, 2, 3, 4, 5):
        play(kvs, "stops", stop, players)
        left[0] = stop
        with patch.object(httpx.Client, "send", send_or_exit), pytest.raises(SystemExit):
            page.pay_prizes()
        page.pay_prizes()
        assert wallets(kvs, players) == [100 * stop, 50 * stop]


def test_a_missing_closing_is_not_skipped(kvs: Kvs, page: ModuleType) -> None:
    kvs.board("gap").declare(**RULES)
    for season in (1, 2):
        play(kvs, "gap", season, ["ida"])
    assert kvs.feed("prizes").remove(kvs.counter("prizes/paid").get() + 1)
    with pytest.raises(ConditionFailedError):
        page.pay_prizes()
    kvs.counter("prizes/paid").add(1)
    page.pay_prizes()
    assert wallets(kvs, ["ida"]) == [100]


def test_a_period_that_is_announced_again_is_paid_once(kvs: Kvs, page: ModuleType) -> None:
    feed = kvs.feed("prizes")
    for coins in (100, 200):
        kvs.board("again").declare(**RULES)
        play(kvs, "again", 1, ["joe"])
        (closing,) = feed.entries(start=feed.info()["head"], oldest_first=True)
        feed.add(closing["value"])
        page.pay_prizes()
        assert (wallets(kvs, ["joe"]), kvs.counter("prizes/paid").get()) == ([coins], closing["eid"] + 1)
        kvs.transact(tx.delete("again"))


def test_a_feed_behind_the_counter_stops_the_worker(kvs: Kvs, page: ModuleType) -> None:
    kvs.counter("prizes/paid").add(1)
    with pytest.raises(RuntimeError, match="behind"):
        page.pay_prizes()
    kvs.counter("prizes/paid").add(-1)


def test_a_closing_without_winners_stops_the_worker(kvs: Kvs, page: ModuleType) -> None:
    kvs.board("plain").declare(columns=RULES["columns"], periods=["season"], closings="prizes")
    play(kvs, "plain", 1, ["kim"])
    with pytest.raises(RuntimeError, match="no winners"):
        page.pay_prizes()
    kvs.counter("prizes/paid").add(1)
    page.pay_prizes()


def test_workers_pay_a_league_once_through_a_kill(own_cluster: list[Node]) -> None:
    players = [f"player-{n}" for n in range(200)]
    with Kvs([node.url for node in own_cluster], password=PASSWORD, retry_for=120) as kvs:
        page = run_page(kvs)
        league: types.BoardDeclaration = {**RULES, "cohort": 4}
        kvs.board("league").declare(**league)
        for season in (1, 2, 3):
            play(kvs, "league", season, players)
        # The page's closing, and three parts for each season.
        wait_until(lambda: kvs.feed("prizes").info()["head"] == 10)
        with ThreadPoolExecutor(3) as pool:
            workers = [pool.submit(page.pay_prizes) for _ in range(3)]
            wait_until(lambda: kvs.counter("prizes/paid").get() > 1)
            own_cluster[0].kill()
            for worker in workers:
                worker.result()
        assert wallets(kvs, players) == [300, 150, 75, 0] * 50
