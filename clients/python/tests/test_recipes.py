"""The recipes on transactions. Each call has new idempotency keys, so their window plays no part."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import contextmanager
from itertools import count
from types import ModuleType
from typing import Any
from unittest.mock import patch

import httpx
import pytest

from kvs_client import ConditionFailedError, ConflictError, Kvs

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


def assert_settled(kvs: Kvs, balances: dict[str, int]) -> None:
    assert {player: kvs.counter(f"coins/{{{player}}}").get() for player in balances} == balances
    assert list(kvs.names(prefix="outbox/")) == []


@contextmanager
def exits_after(requests: int) -> Iterator[None]:
    send, successes = httpx.Client.send, count(1)

    def send_or_exit(*arguments: Any, **options: Any) -> httpx.Response:
        response = send(*arguments, **options)
        if response.is_success and next(successes) == requests:
            response.close()
            raise SystemExit
        return response

    with patch.object(httpx.Client, "send", send_or_exit), pytest.raises(SystemExit):
        yield


def test_a_payment_survives_a_stop_after_each_request(kvs: Kvs, page: ModuleType) -> None:
    for stop in (1, 2, 3, 4):
        payer, payee = f"payer-{stop}", f"payee-{stop}"
        page.book(payer, "gift", 100)
        with exits_after(stop):
            page.pay("1", payer, payee, 60)
        with ThreadPoolExecutor(3) as pool:
            list(pool.map(lambda _: page.recover(), range(3)))
        assert_settled(kvs, {payer: 40, payee: 60})
        page.pay("1", payer, payee, 60)
        with pytest.raises(ConditionFailedError):
            page.pay("2", payer, payee, 60)
        assert_settled(kvs, {payer: 40, payee: 60})


def test_invalid_arguments_move_no_coins(kvs: Kvs, page: ModuleType) -> None:
    page.book("eve", "gift", 100)
    for price in (-1, 0.5):
        with pytest.raises(ValueError, match="must"):
            page.buy("eve", "hat", price)
    for amount in (-1, 0.5, True):
        with pytest.raises(ValueError, match="positive integer"):
            page.pay("1", "eve", "fay", amount)
    for payment, payee in (("1", ""), ("1" * 505, "fay")):
        with pytest.raises(ValueError, match="invalid id"):
            page.pay(payment, "eve", payee, 1)
    assert_settled(kvs, {"eve": 100, "fay": 0})


def test_a_stuck_payment_blocks_no_other(kvs: Kvs, page: ModuleType) -> None:
    page.book("gus", "gift", 100)
    for payee in ("hal", "ida"):
        kvs.string(f"ledger/{{{payee}}}").set("not a feed")
        with pytest.raises(ConflictError):
            page.pay(payee, "gus", payee, 10)
    page.pay("1", "gus", "joe", 10)
    for payee in ("hal", "ida"):
        kvs.delete(f"ledger/{{{payee}}}")
        page.recover()
        assert kvs.counter(f"coins/{{{payee}}}").get() == 10
    assert_settled(kvs, {"gus": 70, "joe": 10})


def test_payments_survive_a_kill(own_cluster: list[Node]) -> None:
    urls, payers = [node.url for node in own_cluster], [f"trader-{n}" for n in range(8)]
    with Kvs(urls, password=PASSWORD, retry_for=120) as kvs, ThreadPoolExecutor(8) as pool:
        page = run_page(kvs)
        for payer in payers:
            page.book(payer, "gift", 100)
        payments = [pool.submit(page.pay, id, payer, "bank", 30) for id in "12" for payer in payers]
        next(as_completed(payments))
        own_cluster[0].kill()
        page.recover()
        for payment in payments:
            payment.result()
        assert_settled(kvs, {"bank": 480} | dict.fromkeys(payers, 40))
