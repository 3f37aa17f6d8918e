import asyncio
import pickle
import sys
from typing import Any

import pytest

from kvs_client import (
    AsyncKvs,
    Board,
    Condition,
    ConditionFailedError,
    ConflictError,
    InvalidError,
    Kvs,
    Step,
    Table,
    UnavailableError,
    issue_token,
    tx,
)

from .nodes import PASSWORD, TOKEN_KEY, wait_until
from .proxy import Proxy


@pytest.fixture
def cars(kvs: Kvs, name: str) -> Table:
    table = kvs.table(f"{name}/cars")
    table.create(key=["id"], unique=[["name"]])
    return table


def win(car: dict[str, Any] | None) -> dict[str, Any]:
    return {"wins": (car or {}).get("wins", 0) + 1}


def test_each_step_has_its_result(kvs: Kvs, cars: Table) -> None:
    prefix = cars.name
    text, counter, fields = tx.string(f"{prefix}s"), tx.counter(f"{prefix}c"), tx.hash(f"{prefix}h")
    items, table, feed = tx.set(f"{prefix}m"), tx.table(prefix), tx.feed(f"{prefix}f")
    cases: list[tuple[Step[object], object]] = [
        (text.get(), None),
        (text.set("ë"), None),
        (text.check(equals="ë"), None),
        (text.get(), "ë"),
        (counter.get(), 0),
        (counter.add(2**62), 2**62),
        (counter.check(at_least=2**62), None),
        (counter.get(), 2**62),
        (fields.entries(), []),
        (fields.put_all({"a": "1", "b": ""}), 2),
        (fields.put("a", "2"), False),
        (fields.add("a"), 3),
        (fields.check("a", equals=3), None),
        (fields.get("b"), ""),
        (fields.remove("b"), True),
        (fields.entries(), [("a", "3")]),
        (items.add("a"), True),
        (items.members(), ["a"]),
        (items.remove("a"), True),
        (items.has("a"), False),
        (table.put(7, {"wins": 2}), True),
        (table.check(7, equals={"wins": 2}), None),
        (table.check_field(7, "wins", at_least=2), None),
        (table.get_field(7, "wins"), 2),
        (table.add_to_field(7, "wins", 2**62), 2**62 + 2),
        (table.check_field(7, "wins", at_least=3, at_most=2**62 + 2), None),
        (table.delete(7), True),
        (table.get(7), None),
        (feed.info(), None),
        (feed.add("a"), {"eid": 1, "revision": 1}),
        (feed.put("k", "b"), {"eid": 2, "revision": 1}),
        (feed.check("k", equals="b"), None),
        (feed.value("k"), "b"),
        (feed.remove("k"), True),
        (tx.delete(f"{prefix}h"), True),
        (tx.check(f"{prefix}h", exists=False), None),
        (tx.expire(f"{prefix}c", 0.001), True),
        (text.set("x", ttl=0.001), None),
    ]
    steps, results = zip(*cases, strict=True)
    assert kvs.transact(*steps) == results
    wait_until(lambda: kvs.transact(text.get(), counter.get()) == (None, 0))
    assert kvs.transact(feed.info()) == (kvs.feed(f"{prefix}f").info(),)


def test_submits_need_an_open_period(kvs: Kvs, board: Board) -> None:
    steps = tx.board(board.name)
    results = kvs.transact(steps.set("a", 5), steps.add("a", 1, data=b"\xff"), steps.best("a", 2))
    assert [it["score"] for it in results] == [[5], [6], [6]]
    assert next(board.entries())["data"] == [255]
    board.close_season(1)
    with pytest.raises(ConflictError) as caught:
        kvs.transact(steps.period("season:1").add("a", 1))
    assert caught.value.code == "period_closed"


def test_scores_are_read_and_checked(kvs: Kvs, board: Board) -> None:
    steps = tx.board(board.name)
    board.add("a", 2**62)
    board.close_season(1)
    assert kvs.transact(
        steps.score("a"),
        steps.period("all").score("a"),
        steps.check("a", exists=False),
        steps.period("season:1").check("a", column="points", at_least=2**62),
    ) == (None, [2**62], None, None)
    with pytest.raises(ConditionFailedError) as caught:
        kvs.transact(steps.period("all").check("a", at_most=2**62 - 1))
    assert caught.value.found == [2**62]
    board.add("a", 1)
    with pytest.raises(ConflictError, match="expected a set"):
        kvs.transact(tx.set(board.name).has("a"))


def test_a_refusal_changes_nothing(kvs: Kvs, cars: Table) -> None:
    coins = tx.counter(f"{cars.name}coins")
    [(_, version)] = kvs.transact(coins.get().versioned())
    conditions: list[Condition] = [{"exists": False}, {"equals": 4}, {"at_least": 6}, {"version": version}]
    conditions.append({"at_most": 4})
    for condition in conditions:
        with pytest.raises(ConditionFailedError, match="nothing changed") as caught:
            kvs.transact(coins.add(5), coins.check(**condition))
        error = pickle.loads(pickle.dumps(caught.value))
        assert (error.code, error.status, error.step, error.found) == ("condition_failed", 412, 1, "5")
    cars.put(1, {"name": "Mini"})
    cases: list[tuple[Any, str | None]] = [
        (tx.table(cars.name).put(2, {"name": "Mini"}), "not_unique"),
        (tx.table(cars.name).put(2, {"id": 3}), None),
        (coins, None),
    ]
    for step, code in cases:
        with pytest.raises(InvalidError) as refused:
            kvs.transact(coins.add(), step)
        assert refused.value.code == code
    kvs.transact(coins.check(version=version))


def test_reading_another_type(kvs: Kvs, name: str) -> None:
    with pytest.raises(ConflictError, match="may have been applied"):
        kvs.transact(tx.set(name).add("a"), tx.string(name).get())
    for read in (tx.hash(name).entries(), tx.feed(name).info()):
        with pytest.raises(ConflictError, match="nothing changed"):
            kvs.transact(read)


def test_what_is_written_can_be_read(kvs: Kvs, cars: Table, board: Board) -> None:
    items, feed = kvs.set(f"{cars.name}ë"), kvs.feed(f"{cars.name}f")
    for text in ("ë", "", ".", "..", "2026-05-30"):
        kvs.transact(tx.set(items.name).add(text), tx.table(cars.name).put(text, {}))
        kvs.transact(tx.board(board.name).add(text, 1))
        assert (items.add(text), items.has(text), list(items.members())) == (False, True, [text])
        assert (cars.get(text), board.rank(text)) == ({}, 1)
        assert (items.remove(text), board.remove(text)) == (True, True)
    for key in ("ë", ".", ".."):
        kvs.transact(tx.feed(feed.name).put(key, "a"))
        assert feed.get(key)
    refused: list[Any] = ["", ".", "..", None]
    for name in refused:
        for call in (tx.feed, tx.hash("h").add):
            with pytest.raises(InvalidError):
                call(name)


def test_conditional_puts_and_concurrent_updates(urls: list[str], cars: Table) -> None:
    async def race() -> list[dict[str, Any]]:
        async with AsyncKvs(urls, password=PASSWORD) as kvs:
            return await asyncio.gather(*(kvs.table(cars.name).update(1, win) for _ in range(4)))

    assert cars.put(1, {}, condition={"exists": False})
    assert sorted(car["wins"] for car in asyncio.run(race())) == [1, 2, 3, 4]
    with pytest.raises(ConditionFailedError):
        cars.update(1, lambda _: cars.update(1, win), attempts=2)
    with pytest.raises(InvalidError, match="key field"):
        cars.update(1, lambda _: {"id": 2})
    assert cars.get(1) == {"wins": 6}


def test_an_update_with_a_lost_response(urls: list[str], cars: Table, proxy: Proxy) -> None:
    def update(nodes: list[str], retry_for: float, *, conflict: bool = False) -> None:
        def change(car: dict[str, Any] | None) -> dict[str, Any]:
            if conflict and proxy.limit:
                cars.update(1, win)
            proxy.limit = 0
            return win(car)

        proxy.limit = sys.maxsize
        with Kvs(nodes, password=PASSWORD, timeout=120, retry_for=retry_for) as flaky:
            # This caches the key fields, so the lost response is that of the write.
            flaky.table(cars.name).put(2, {})
            flaky.table(cars.name).update(1, change)

    update([proxy.url, urls[1]], 120)
    update([proxy.url, urls[1]], 120, conflict=True)
    with pytest.raises(UnavailableError, match="check the data"):
        update([proxy.url], 0)
    assert cars.get(1) == {"wins": 4}


def test_a_get_of_many_records_is_split(urls: list[str], cars: Table) -> None:
    large = {"text": "x" * (8 << 20)}
    cars.put(299, {})
    cars.put("large", large)
    assert cars.get_many(range(300)) == [None] * 299 + [{}]
    assert cars.get_many([299, 1, "large", 299]) == [{}, None, large, {}]
    assert cars.get_many([]) == []
    with Kvs(urls, token=issue_token(TOKEN_KEY, cars.name)) as reader:
        assert reader.table(cars.name).get_many([299, 1]) == [{}, None]
