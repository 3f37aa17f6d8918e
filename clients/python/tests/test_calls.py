import asyncio
import io
from collections.abc import Callable
from datetime import UTC, datetime
from itertools import chain
from typing import Any

import httpx
import pytest

from kvs_client import (
    AsyncKvs,
    AuthError,
    Board,
    ConflictError,
    InvalidError,
    Kvs,
    KvsError,
    NotFoundError,
    issue_token,
)

from .nodes import PASSWORD, wait_until


def field(items: Any, name: str) -> list[Any]:
    return [item[name] for item in items]


def test_rankings(board: Board) -> None:
    assert (
        field(board.submit_all("set", ({"member": f"m{n}", "score": n} for n in range(5))), "rank") == [1] * 5
    )
    assert field(board.entries(page_size=2), "member") == ["m4", "m3", "m2", "m1", "m0"]
    assert field(board.entries(min=0, max=[2], page_size=2), "member") == ["m2", "m1", "m0"]
    assert field(board.page(2, 1)["entries"], "member") == ["m3"]
    assert (board.len(), board.count(max=0)) == (5, 1)
    assert (board.get("x"), board.rank("x"), board.around("x")) == (None, None, None)
    assert field(board.among(f"m{n}" for n in range(2))["entries"], "member") == ["m1", "m0"]
    assert not board.best("m4", 1)["changed"]
    assert board.submit_unranked("set", [{"member": "m3", "score": 4}])["changed"] == [True]
    assert (board.rank("m3"), board.shared().rank("m3")) == (2, 1)
    assert board.alter(keep=3)
    assert board.info()["rules"]["keep"] == 3
    assert board.clear() == 5


def test_the_handle_of_a_period_removes_nothing_from_other_periods(kvs: Kvs, name: str) -> None:
    board = kvs.board(name)
    board.declare(columns=[{"name": "points", "type": "i64"}], periods=["week", "all"])
    board.set("ann", 1)
    week = board.period("week")
    for call in (week.clear, lambda: week.remove("ann"), lambda: week.erase("ann")):
        with pytest.raises(KvsError, match="other periods"):
            call()
    assert board.period("all").len() == 1


def test_live_scores_are_exact(board: Board) -> None:
    board.set("ann", 2**53 + 1)
    with board.live() as live:
        assert live.entries[0]["score"] == [2**53 + 1]


def test_closed_periods(board: Board) -> None:
    board.submit_all("set", [{"member": "ann", "score": 2}, {"member": "bob", "score": 1}])
    entries = board.entries(page_size=1)
    next(entries)
    board.close_season(1)
    assert field(entries, "member") == ["bob"]
    with pytest.raises(ConflictError):
        board.period("season:1").add("bob", 5)
    board.correct("add", [{"member": "bob", "score": 5}], periods="season:1")
    assert (board.period("season:1").rank("bob"), board.period("all").rank("bob")) == (1, 2)
    assert sorted(board.erase("bob")) == ["all", "season:1"]


def test_many_boards(kvs: Kvs, board: Board, name: str) -> None:
    boards = kvs.boards()
    with pytest.raises(ConflictError, match="1 of 2 boards failed") as caught:
        boards.submit_many("set", ({"board": it, "member": "ann", "score": 1} for it in (board.name, "zz")))
    assert (field(caught.value.boards, "status"), caught.value.outcome) == (["applied", "refused"], "unknown")
    reply = boards.correct_many("add", [{"board": board.name, "member": "ann", "score": 1}], periods="all")
    assert reply["complete"]
    assert field(boards.memberships(name, "ann")["boards"], "board") == [board.name]
    boards.erase_all(name, "ann")
    assert board.len() == 0


def test_feeds_and_timelines(kvs: Kvs, name: str) -> None:
    feed, home = kvs.feed(name), kvs.timeline(f"{name}/home")
    feed.add("a", if_head=0)
    feed.put("k", "b")
    assert feed.add("x", key="k") == {"eid": 2, "exists": True}
    feed.edit(1, "A")
    feed.edit("k", "B")
    assert field([feed.get(1), feed.get("k")], "value") == ["A", "B"]
    assert field(feed.entries(oldest_first=True, page_size=1), "value") == ["A", "B"]
    assert list(feed.entries(until=datetime(2020, 1, 1, tzinfo=UTC))) == []
    assert (home.follow(name), home.following()) == (1, [name])
    entries = list(home.entries(page_size=1))
    assert entries == list(kvs.merge([name], page_size=1))
    assert home.mark(entries[1]["cursor"])
    assert home.unread()["unread"] == 1
    assert home.mark_all()
    assert (home.unfollow(name), home.unfollow(name)) == (True, False)
    assert feed.set_retention(max_entries=1) == 1
    assert (feed.remove("k"), feed.remove(2), feed.get("k")) == (True, False, None)
    kvs.expire(home.name, 3600)
    assert (kvs.delete(home.name), kvs.delete(home.name)) == (True, False)


def test_tables(kvs: Kvs, name: str) -> None:
    table, typed = kvs.table(name), kvs.table(f"{name}/typed")
    table.create(indexes=[["team", "n"]])
    keys: list[Any] = [7, "7", ("a", 1)]
    for n, key in enumerate(keys):
        assert table.put(key, {"team": "1860", "n": n})
    assert field(table.find(["team", "n"], equal="1860", min=1, page_size=1), "key") == ["7", ["a", 1]]
    assert (table.delete(7), table.delete(7), table.get(7)) == (True, False, None)
    typed.create(key=["id"], indexes=[["day"]], columns={"id": "text", "day": "date"})
    typed.put("7", {"id": "7", "day": "2026-05-30"})
    assert field(typed.find("day", equal="2026-05"), "key") == ["7"]
    assert typed.info()["key"] == ["id"]


def test_an_untyped_table_indexes_lists(kvs: Kvs, name: str, caplog: pytest.LogCaptureFixture) -> None:
    table = kvs.table(name)
    table.create(indexes=[["teams.id"]])
    for key in (1, 2):
        assert table.put(key, {"teams": [{"id": 1}]})
    assert [row["key"] for row in table.find(["teams.id"], equal=[1])] == [1, 2]
    assert "inside a list" not in caplog.text


def test_search(kvs: Kvs, name: str) -> None:
    index = kvs.index(name)
    index.create(text=["title"])
    for key in "abcd":
        index.put(key, {"title": "Salzburg"})
    index.delete("d")
    assert field(index.hits("salzburg", fresh=True, page_size=2), "key") == ["a", "b", "c"]
    assert index.search(text="salz", weights={"title": 2})["total"] == index.info()["documents"] == 3


def test_files(kvs: Kvs, name: str) -> None:
    files = kvs.files(name)
    assert (files.put("a/b", b""), files.read("a/b")) == (0, b"")
    assert files.append("a/b", io.BytesIO(b"xy")) == files.copy("a/b", "c") == 2
    assert field(files.list(page_size=1), "name") == ["a/b", "c"]
    assert (files.delete("c"), files.delete("c")) == (True, False)


def test_any_text_is_the_name_of_a_live_feed(kvs: Kvs) -> None:
    for text in (".", "..", "a/../b", " ?#%2F+&", '"é"\r\n\u2028data: ⚽'):
        with kvs.feed(text).live() as live:
            kvs.feed(text).add(text)
            assert next(filter(None, live))[0]["value"] == text


def test_refusals(kvs: Kvs, urls: list[str], board: Board) -> None:
    board.add("ann", 1)
    closed = Kvs(urls)
    closed.close()
    wrong: Any = {1}
    cases: list[tuple[type[KvsError], Callable[[], object]]] = [
        (InvalidError, lambda: Kvs([])),
        (InvalidError, lambda: Kvs("redis://127.0.0.1")),
        (InvalidError, lambda: Kvs("127.0.0.1:port")),
        (InvalidError, lambda: closed.feed("a").info()),
        (InvalidError, lambda: issue_token("short")),
        (InvalidError, lambda: board.around("")),
        (InvalidError, lambda: board.set("ann", 2**63)),
        (InvalidError, lambda: board.set("ann", -(2**63) - 1)),
        (InvalidError, lambda: board.add("ann", wrong)),
        (InvalidError, lambda: board.live().entries),
        (InvalidError, lambda: board.live(0).start()),
        (InvalidError, lambda: list(board.entries(page_size=0))),
        (InvalidError, lambda: kvs.feed("a").add(wrong)),
        (InvalidError, lambda: kvs.files("a").put("a", wrong)),
        (InvalidError, lambda: next(kvs.feed("a").changes(after="nonsense"))),
        (NotFoundError, lambda: kvs.feed("missing").edit(1, "a")),
        (ConflictError, lambda: kvs.feed("missing").edit("k", "a")),
    ]
    for kind, call in cases:
        with pytest.raises(kind) as caught:
            call()
        assert (caught.value.outcome, caught.value.retryable) == ("not_applied", False), caught.value
    assert field(board.entries(), "score") == [[1]]


def test_a_binary_board_name_is_a_string(kvs: Kvs, urls: list[str]) -> None:
    for command in (r'BOARD.DECLARE "raw/\xff" COLUMNS points', r'BOARD.ADD "raw/\xff" a 1'):
        httpx.post(f"{urls[0]}/v1/commands", json={"command": command}, auth=("", PASSWORD), timeout=60)
    assert field(kvs.boards().memberships("raw/", "a")["boards"], "board") == ["raw/\ufffd"]


def test_any_member_can_be_ranked_and_erased(board: Board) -> None:
    for member in ("ë", "", ".", ".."):
        board.submit_all("set", [{"member": member, "score": 1}])
        assert (board.rank(member), board.erase(member), board.get(member)) == (1, ["season:1", "all"], None)


def test_replace(kvs: Kvs, name: str) -> None:
    board, total = kvs.board(name), kvs.board(name).period("all")
    board.declare(
        columns=[{"name": "rank", "type": "i64"}, {"name": "time", "type": "f64"}], periods=["season", "all"]
    )
    board.set("old", [1, 1])
    odd: list[Any] = [{"member": "007", "score": [2**63 - 1, 12.125], "data": [255]}]
    odd += [
        {"member": it, "score": [9999, 1e-7], "data": it or None} for it in (" a\n", "", "NA", "5/30/2026")
    ]
    assert total.replace(chain(odd, ({"member": f"m{n}", "score": [n, 0]} for n in range(2500)))) == 2505
    for key in odd[0]:
        assert field(total.top(5)["entries"], key) == field(odd, key)
    for wrong in (odd * 2, [odd[0] | {"score": [1, 2, 3]}]):
        with pytest.raises(InvalidError, match="nothing changed"):
            total.replace(wrong)
    assert (total.len(), board.len()) == (2505, 1)
    for count in (1, 0):
        assert total.replace(odd[:count]) == total.len() == count


def test_replace_from_an_asynchronous_iterator(urls: list[str], board: Board) -> None:
    async def run() -> None:
        async with AsyncKvs(urls, password=PASSWORD) as kvs:
            own = kvs.board(board.name)
            await own.replace([{"member": "a", "score": 1}])
            await own.replace({"member": it["member"], "score": 2} async for it in own.entries())

    asyncio.run(run())
    assert field(board.entries(), "score") == [[2]]


def test_a_call_on_many_boards_is_split(kvs: Kvs, name: str) -> None:
    ends = [kvs.board(f"{name}/{it}") for it in "az"]
    for board in ends:
        board.declare(columns=[{"name": "points", "type": "i64"}])
    names = ["z", "a", *(f"m{n}" for n in range(10_000)), "z"]
    entries: list[Any] = [
        {"board": f"{name}/{it}", "member": str(n), "score": 1} for n, it in enumerate(names)
    ]
    with pytest.raises(InvalidError, match="nothing changed"):
        kvs.boards().submit_many("add", [*entries, entries[0] | {"member": "m" * 1000}])
    assert [board.len() for board in ends] == [0, 0]
    key = None
    for _ in range(2):
        with pytest.raises(ConflictError, match="may have been applied") as caught:
            kvs.boards().submit_many("add", entries, idempotency_key=key)
        key, boards = caught.value.idempotency_key, caught.value.boards
        assert (len(boards), boards[-1]["changed"]) == (10_002, [True, True])
    assert [board.count(max=1) for board in ends] == [1, 2]

    large = [it | {"data": "\x01" * 4000} for it in entries[2:802]]
    with pytest.raises(ConflictError, match="nothing changed") as caught:
        kvs.boards().correct_many("add", large, periods="all")
    assert len(caught.value.boards) == 800


def test_strings_counters_and_hashes(kvs: Kvs) -> None:
    odd = '\ufeffë "\\x41\n'
    text, counter, fields = kvs.string(f"s{odd}"), kvs.counter(f"c{odd}"), kvs.hash(f"h{odd}")
    assert (fields.put_all({"a": "1", "b": ""}), fields.put("a", "2"), fields.add(odd, 5)) == (2, False, 5)
    assert (fields.get(odd), fields.remove("b"), fields.get("b")) == ("5", True, None)
    assert dict(fields.entries(page_size=1)) == {"a": "2", odd: "5"}
    cases: list[tuple[type[KvsError], Callable[[], object]]] = [
        (InvalidError, lambda: fields.add("a", 2**63 - 1)),
        (InvalidError, lambda: counter.add(2**63)),
        (InvalidError, lambda: fields.put_all({"": "1"})),
        (InvalidError, lambda: fields.add(".")),
    ]
    for kind, call in cases:
        with pytest.raises(kind, match="nothing changed") as caught:
            call()
        assert "nothing was changed" not in str(caught.value)
    text.set("x", ttl=0.001)
    wait_until(lambda: text.get() is None)


def test_a_user_who_may_only_write(kvs: Kvs, urls: list[str], name: str) -> None:
    command = f"ACL SETUSER writer on >a-password-for-the-writer +@all %W~{name}"
    httpx.post(f"{urls[0]}/v1/commands", json={"command": command}, auth=("", PASSWORD), timeout=60)
    kvs.table(name).create(key=["id"])
    with Kvs(urls[0], user="writer", password="a-password-for-the-writer") as writer:
        assert writer.table(name).put(1, {"id": 1})
        with pytest.raises(AuthError):
            writer.counter("other").add()
