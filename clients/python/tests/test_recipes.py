"""The recipes on transactions."""

from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import suppress
from types import ModuleType
from unittest.mock import patch

import pytest

from kvs_client import ConditionFailedError, Kvs, NotFoundError, tx

from .guides import guide_code
from .nodes import PASSWORD, Node


def run_page(kvs: Kvs) -> ModuleType:
    page = ModuleType("recipes")
    with patch("kvs_client.Kvs", return_value=kvs):
        exec(guide_code("transactions"), vars(page))
    return page


@pytest.fixture(scope="module")
def page(kvs: Kvs) -> ModuleType:
    return run_page(kvs)


def balances(kvs: Kvs, *players: str) -> list[int]:
    return [kvs.counter(f"coins/{player}").get() for player in players]


def items(kvs: Kvs, *players: str) -> list[list[str]]:
    return [kvs.transact(tx.set(f"items/{player}").members())[0] for player in players]


def test_a_refused_purchase_or_trade_moves_nothing(kvs: Kvs, page: ModuleType) -> None:
    page.book("eve", "gift", 100)
    kvs.set("items/fay").add("hat")
    for price in (-1, 0.5):
        with pytest.raises(ValueError, match="must"):
            page.buy("eve", "hat", price)
        with pytest.raises(ValueError, match="must"):
            page.trade("invalid", "fay", "eve", "hat", price)
    for buyer, item, price in (("eve", "hat", 101), ("eve", "car", 1), ("fay", "hat", 0)):
        with pytest.raises(ConditionFailedError):
            page.trade(f"{buyer}/{item}", "fay", buyer, item, price)
    assert (balances(kvs, "eve", "fay"), items(kvs, "eve", "fay")) == ([100, 0], [[], ["hat"]])


def test_a_repeated_trade_moves_nothing(kvs: Kvs, page: ModuleType) -> None:
    page.book("lea", "gift", 100)
    kvs.set("items/max").add("cap")
    page.trade("once", "max", "lea", "cap", 10)
    page.trade("back", "lea", "max", "cap", 0)
    with pytest.raises(ConditionFailedError) as refusal:
        page.trade("once", "max", "lea", "cap", 10)
    assert refusal.value.step == 0
    assert (balances(kvs, "lea", "max"), items(kvs, "lea", "max")) == ([90, 10], [[], ["cap"]])


def test_a_match_result_is_applied_entirely_and_once(kvs: Kvs, page: ModuleType) -> None:
    with pytest.raises(NotFoundError):
        page.finish_match("8", "gus", "hal", "br")
    assert (balances(kvs, "gus", "hal"), kvs.board("top/world").get("gus")) == ([0, 0], None)
    kvs.board("top/br").declare(columns=[{"name": "points", "type": "i64"}])
    with ThreadPoolExecutor(3) as pool:
        for _ in range(3):
            pool.submit(page.finish_match, "8", "gus", "hal", "br")
    assert balances(kvs, "gus", "hal") == [30, 10]
    for board in ("top/world", "top/br"):
        entry = kvs.board(board).get("gus")
        assert entry
        assert entry["score"] == [3]


def test_each_item_is_sold_once_despite_a_kill(own_cluster: list[Node]) -> None:
    def bid(page: ModuleType, buyer: str, item: str) -> None:
        with suppress(ConditionFailedError):
            page.trade(f"{buyer}/{item}", "smith", buyer, item, 10)

    urls = [node.url for node in own_cluster]
    buyers, stock = ["ida", "joe", "kim"], [f"sword-{n}" for n in range(8)]
    with Kvs(urls, password=PASSWORD, retry_for=120) as kvs, ThreadPoolExecutor(8) as pool:
        page = run_page(kvs)
        for buyer in buyers:
            page.book(buyer, "gift", 100)
        for item in stock:
            kvs.set("items/smith").add(item)
        trades = [pool.submit(bid, page, buyer, item) for item in stock for buyer in buyers]
        next(as_completed(trades))
        own_cluster[0].kill()
        for trade in trades:
            trade.result()
        owned = items(kvs, *buyers)
        assert (sorted(item for it in owned for item in it), items(kvs, "smith")) == (stock, [[]])
        assert balances(kvs, "smith", *buyers) == [80, *(100 - 10 * len(it) for it in owned)]
