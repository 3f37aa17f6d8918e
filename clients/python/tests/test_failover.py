import asyncio
import io
import pickle
import random
import socket
import time
from itertools import islice

import httpx
import pytest

from kvs_client import AsyncKvs, Board, ConflictError, Kvs, UnavailableError
from kvs_client._keys import WriteKey
from kvs_client._retry import Nodes, Retry
from kvs_client._wire import response_error

from .nodes import PASSWORD, Node, wait_until
from .proxy import Proxy


def test_both_clients_survive_a_kill(own_cluster: list[Node]) -> None:
    urls, rounds = [node.url for node in own_cluster], 20
    boards = [f"b{n}" for n in range(8)]

    def in_thread(kvs: Kvs) -> None:
        for n in range(rounds):
            kvs.boards().submit_many("add", ({"board": it, "member": "ann", "score": 1} for it in boards))
            kvs.feed("f").add(f"thread/{n}")

    async def in_task(kvs: AsyncKvs, name: str) -> None:
        for n in range(rounds):
            await kvs.board(name).add("ann", 1)
            await kvs.counter(f"{name}/count").add()
            await kvs.feed("f").add(f"{name}/{n}")

    async def run(blocking: Kvs) -> None:
        async with asyncio.timeout(300), AsyncKvs(urls, password=PASSWORD, retry_for=120) as kvs:
            top = await kvs.board("b0").live().start()
            writers = asyncio.gather(
                asyncio.to_thread(in_thread, blocking), *(in_task(kvs, it) for it in boards)
            )
            seen = []
            async for event in kvs.feed("f").changes(last=1000):
                if event.type == "add":
                    seen.append(event.data["eid"])
                if len(seen) == 30:
                    own_cluster[0].kill()
                if len(seen) == 9 * rounds:
                    break
            await writers
            assert seen == list(range(1, 9 * rounds + 1))
            await anext(it async for it in top if it and it[0]["score"] == [2 * rounds])

    with Kvs(urls, password=PASSWORD, retry_for=120) as kvs, kvs.feed("f").live(1000) as live:
        for name in boards:
            kvs.board(name).declare(columns=[{"name": "points", "type": "i64"}])
        asyncio.run(run(kvs))
        assert [kvs.board(name).top()["entries"][0]["score"] for name in boards] == [[2 * rounds]] * 8
        assert [kvs.counter(f"{name}/count").get() for name in boards] == [rounds] * 8
        entries = list(kvs.feed("f").entries())
        assert len(entries) == len({entry["value"] for entry in entries}) == 9 * rounds
        wait_until(lambda: live.entries == entries)


def test_a_client_stays_at_the_node_that_has_responded(urls: list[str], board: Board, proxy: Proxy) -> None:
    proxy.limit = 0
    with Kvs([proxy.url, urls[1]], password=PASSWORD) as kvs:
        assert [kvs.board(board.name).add("ann", 1)["score"] for _ in range(2)] == [[1], [2]]
    assert proxy.cuts == 1


def test_outcomes(board: Board, proxy: Proxy) -> None:
    proxy.limit = 0
    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        down = f"127.0.0.1:{refusing.getsockname()[1]}"
        for nodes, outcome in [([down], "not_applied"), ([proxy.url, down], "unknown")]:
            with Kvs(nodes, password=PASSWORD, retry_for=0) as kvs:
                with pytest.raises(UnavailableError, match="nothing changed"):
                    kvs.board(board.name).live().start()
                with pytest.raises(UnavailableError) as caught:
                    kvs.board(board.name).add("ann", 1)
            assert pickle.loads(pickle.dumps(caught.value)).outcome == outcome
    assert board.add("ann", 1, idempotency_key=caught.value.idempotency_key)["score"] == [1]


def test_the_error_for_a_redirect_says_that_nothing_changed() -> None:
    request = httpx.Request("DELETE", "http://node/v1/names/a")
    message = str(response_error(httpx.Response(308, headers={"Location": "/elsewhere"}, request=request)))
    assert "redirect" in message
    assert "nothing changed" in message


def test_a_silent_node_is_skipped(urls: list[str], board: Board) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        nodes = [f"127.0.0.1:{silent.getsockname()[1]}", *urls]
        with Kvs(nodes, password=PASSWORD, timeout=1) as kvs:
            assert kvs.board(board.name).add("ann", 1)["score"] == [1]


def test_a_retry_waits_for_the_takeover_of_a_claim(monkeypatch: pytest.MonkeyPatch) -> None:
    nodes = Nodes(["a"], retry_for=30)
    retry, claimed = Retry(nodes, WriteKey(nodes.clock, "key"), repeatable=True), UnavailableError()
    claimed.status = 409
    monkeypatch.setattr(time, "monotonic", iter([0, 0, 89, 91]).__next__)
    assert retry.failed(claimed) > 0
    assert retry.failed(claimed) > 0
    with pytest.raises(UnavailableError):
        retry.failed(claimed)
    monkeypatch.undo()


@pytest.mark.parametrize("hours", [-24, 24])
def test_a_client_with_a_wrong_clock_works(
    urls: list[str], board: Board, name: str, hours: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    real = time.time_ns
    monkeypatch.setattr(time, "time_ns", lambda: real() + hours * 3600 * 10**9)
    with Kvs(urls, password=PASSWORD) as one, Kvs(urls, password=PASSWORD) as other:
        one.boards().submit_many("add", [{"board": board.name, "member": "ann", "score": 1}])
        assert one.board(board.name).add("ann", 1)["score"] == [2]
        assert other.files(name).put("large", bytes(4 << 20)) == 4 << 20


def test_a_stream_resumes_after_a_partial_event(kvs: Kvs, name: str, proxy: Proxy) -> None:
    values = [f"{n}" * 300 for n in range(10)]
    start = next(kvs.feed(name).changes()).id
    for value in values:
        kvs.feed(name).add(value)
    proxy.limit = 1200
    with Kvs(proxy.url, password=PASSWORD) as flaky:
        assert [event.data["value"] for event in islice(flaky.feed(name).changes(after=start), 10)] == values
    assert proxy.cuts > 1


def test_transfers_resume(kvs: Kvs, urls: list[str], name: str, proxy: Proxy) -> None:
    content = random.randbytes(1 << 20)
    kvs.files(name).put("a", b"")

    async def append() -> None:
        async with AsyncKvs([proxy.url, urls[1]], password=PASSWORD) as flaky:
            await flaky.files(name).append("a", io.BytesIO(content))
            assert await flaky.files(name).read("a") == content

    proxy.limit = 0
    asyncio.run(append())
    proxy.limit = 300_000
    with Kvs(proxy.url, password=PASSWORD) as flaky:
        assert flaky.files(name).read("a") == content
        chunks = flaky.files(name).stream("a")
        next(chunks)
        kvs.files(name).put("a", content[::-1])
        with pytest.raises(ConflictError):
            list(chunks)
