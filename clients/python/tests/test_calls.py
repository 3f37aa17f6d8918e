import asyncio
import io
from collections.abc import Callable
from datetime import UTC, datetime
from itertools import chain
from typing import Any
from urllib.parse import quote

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

from .nodes import PASSWORD, TOKEN_KEY, wait_until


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
    for count in (0, 2, 1000):
        assert len(board.among(f"m{n}" for n in range(count))["entries"]) == min(count, 5)
    assert not board.best("m4", 1)["changed"]
    assert board.submit_unranked("set", [{"member": "m3", "score": 4}])["changed"] == [True]
    assert (board.rank("m3"), board.shared().rank("m3")) == (2, 1)
    assert board.set_data("m4", b"\xff")
    assert field(board.top(1)["entries"], "data") == [[255]]
    assert (board.remove("m0"), board.remove("m0")) == (True, False)
    assert board.alter(keep=3)
    assert board.info()["rules"]["keep"] == 3
    assert board.clear() == 4


def test_the_handle_of_a_period_removes_nothing_from_other_periods(kvs: Kvs, name: str) -> None:
    board = kvs.board(name)
    board.declare(columns=[{"name": "points", "type": "i64"}], periods=["week", "all"])
    board.set("ann", 1)
    week = board.period("week")
    for call in (week.clear, lambda: week.remove("ann"), lambda: week.erase("ann")):
        with pytest.raises(KvsError, match="other periods"):
            call()
    assert board.period("all").len() == 1


def test_scores_are_exact(board: Board) -> None:
    for score in (2**53 + 1, 2**63 - 1, -(2**63)):
        assert board.set("ann", score)["score"] == [score]
        assert board.count(min=score, max=score) == 1
        with board.live() as live:
            assert live.entries[0]["score"] == [score]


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
    reply = boards.submit_many(
        "set", ({"board": it, "member": "ann", "score": 1} for it in (board.name, "zz"))
    )
    assert field(reply["boards"], "status") == ["applied", "refused"]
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
    with pytest.raises(ConflictError):
        files.put("c", b"", replace=False)
    assert (files.delete("c"), files.delete("c")) == (True, False)


def test_any_text_is_a_name(kvs: Kvs, board: Board) -> None:
    for text in (".", "..", "a/../b", " ?#%2F+&", '"é"\r\n\u2028data: ⚽'):
        board.add(text, 1, idempotency_key=text)
        assert field([board.get(text)], "member") == [text]
        with kvs.feed(text).live() as live:
            kvs.feed(text).add(text)
            assert next(filter(None, live))[0]["value"] == text


def test_databases(kvs: Kvs, urls: list[str], name: str) -> None:
    with Kvs(urls, password=PASSWORD, db=1) as other:
        other.feed(name).add("a")
    with Kvs(urls, token=issue_token(TOKEN_KEY, name, db=1), db=1) as reader:
        assert (reader.feed(name).info()["len"], kvs.feed(name).get(1)) == (1, None)


def test_refusals(kvs: Kvs, urls: list[str], board: Board) -> None:
    board.add("ann", 1, idempotency_key="k")
    token = issue_token(TOKEN_KEY, member_view={"member": "ann", "boards": [board.name]})
    reader, closed = Kvs(urls, token=token).board(board.name), Kvs(urls)
    closed.close()
    assert reader.among(["ann"])["total"] == 1
    wrong: Any = {1}
    cases: list[tuple[type[KvsError], Callable[[], object]]] = [
        (InvalidError, lambda: Kvs([])),
        (InvalidError, lambda: Kvs("redis://127.0.0.1")),
        (InvalidError, lambda: Kvs("127.0.0.1:port")),
        (InvalidError, lambda: closed.feed("a").info()),
        (InvalidError, lambda: issue_token("short")),
        (InvalidError, lambda: board.around("")),
        (InvalidError, lambda: board.get("\ud800")),
        (InvalidError, lambda: board.get("a" * 100_000)),
        (InvalidError, lambda: board.add("ann", float("nan"))),
        (InvalidError, lambda: board.set("ann", 2**63)),
        (InvalidError, lambda: board.set("ann", -(2**63) - 1)),
        (InvalidError, lambda: board.add("ann", wrong)),
        (InvalidError, lambda: board.add("ann", 1, idempotency_key="")),
        (InvalidError, lambda: board.live().entries),
        (InvalidError, lambda: board.live(0).start()),
        (InvalidError, lambda: list(board.entries(page_size=0))),
        (InvalidError, lambda: kvs.feed("a").add(wrong)),
        (InvalidError, lambda: kvs.feed("a").add("a" * (32 << 20))),
        (InvalidError, lambda: kvs.files("a").put("a", wrong)),
        (InvalidError, lambda: next(kvs.feed("a").changes(after="nonsense"))),
        (AuthError, lambda: Kvs(urls).feed("a").info()),
        (AuthError, lambda: reader.get("bob")),
        (AuthError, lambda: reader.add("ann", 1)),
        (NotFoundError, lambda: kvs.board("missing").get("ann")),
        (NotFoundError, lambda: Kvs(f"{urls[0]}/wrong", password=PASSWORD).board(board.name).remove("ann")),
        (NotFoundError, lambda: kvs.table("missing").get(1)),
        (NotFoundError, lambda: kvs.files("missing").read("a")),
        (NotFoundError, lambda: kvs.feed("missing").edit(1, "a")),
        (ConflictError, lambda: kvs.feed("missing").edit("k", "a")),
        (ConflictError, lambda: kvs.feed(board.name).add("a")),
        (ConflictError, lambda: board.add("ann", 2, idempotency_key="k")),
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


def test_any_text_is_an_idempotency_key(board: Board) -> None:
    for score, key in enumerate(['ë "%\n', "%" * 255], 1):
        assert [board.add("a", 1, idempotency_key=key)["score"] for _ in range(2)] == [[score]] * 2
    for key in ("", "\ud800", "k" * 256, "é" * 43):
        with pytest.raises(InvalidError):
            board.clear(idempotency_key=key)


def test_a_key_with_percent_counts_once_after_the_typescript_client(board: Board, urls: list[str]) -> None:
    url = f"{urls[0]}/v1/boards/{quote(board.name, safe='')}/members/a"
    headers = {"Idempotency-Key": '"50%"', "Idempotency-Alias": '"50%"'}
    first = httpx.post(
        url, json={"mode": "add", "score": 1}, headers=headers, auth=("", PASSWORD), timeout=60
    )
    assert first.json()["score"] == [1]
    assert board.add("a", 1, idempotency_key="50%")["score"] == [1]
    assert board.add("a", 1, idempotency_key="50%25")["score"] == [2]


def test_any_text_is_a_member(board: Board) -> None:
    board.set("best", 9)
    for member in ("ë", "", ".", ".."):
        board.submit_all("set", [{"member": member, "score": 1}])
        assert board.add(member, 1)["score"] == [2]
        assert (field([board.get(member)], "member"), board.rank(member)) == ([member], 2)
        assert (board.erase(member), board.get(member)) == (["season:1", "all"], None)


def test_key_fields_must_agree_with_the_key(kvs: Kvs, urls: list[str], name: str) -> None:
    table = kvs.table(name)
    table.create(key=["id"])
    for value in (8, "8", True, None):
        with pytest.raises(InvalidError, match="key field"):
            table.put(1, {"id": value})
    assert (table.put(7, {"id": 7.0}), table.put(8, {})) == (True, True)
    assert (table.put("9", {"id": 9}), table.put(10, {"id": "10"})) == (True, True)

    with Kvs(urls, password=PASSWORD) as other:
        other.delete(name)
        other.table(name).create(key=["team.id", "day"], columns={"team.id": "string", "day": "date"})
    record = {"id": 0, "team": {"id": 7}, "day": "2026-05-30"}
    assert table.put(("7", "May 30, 2026"), record)
    for key in (("8", "2026-05-30"), ("7", "2026-05-31"), ("7",), "7"):
        with pytest.raises(InvalidError, match="key field"):
            table.put(key, record)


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
    with pytest.raises(InvalidError, match="may have been applied") as caught:
        kvs.boards().submit_many("add", [*entries, entries[0] | {"score": {}}])
    reply = kvs.boards().submit_many("add", entries, idempotency_key=caught.value.idempotency_key)
    assert (reply["complete"], len(reply["boards"])) == (False, 10_002)
    assert reply["boards"][-1]["changed"] == [True, True]
    assert [board.count(max=1) for board in ends] == [1, 2]

    large = [it | {"data": "\x01" * 4000} for it in entries[2:802]]
    assert len(kvs.boards().correct_many("add", large, periods="all")["boards"]) == 800


def test_strings_counters_and_hashes(kvs: Kvs) -> None:
    odd = '\ufeffë "\\x41\n'
    text, counter, fields = kvs.string(f"s{odd}"), kvs.counter(f"c{odd}"), kvs.hash(f"h{odd}")
    assert (text.get(), text.set("", replace=False), text.get()) == (None, True, "")
    assert (text.set("x", replace=False), text.set(odd), text.get()) == (False, True, odd)
    assert (counter.get(), counter.add(-1), counter.add(2**62), counter.get()) == (
        0,
        -1,
        2**62 - 1,
        2**62 - 1,
    )
    assert (fields.put_all({"a": "1", "b": ""}), fields.put("a", "2"), fields.add(odd, 5)) == (2, False, 5)
    assert (fields.get(odd), fields.remove("b"), fields.get("b")) == ("5", True, None)
    assert dict(fields.entries(page_size=1)) == {"a": "2", odd: "5"}
    cases: list[tuple[type[KvsError], Callable[[], object]]] = [
        (InvalidError, kvs.counter(text.name).add),
        (InvalidError, kvs.counter(text.name).get),
        (ConflictError, kvs.counter(fields.name).add),
        (InvalidError, lambda: counter.add(2**63 - 1)),
        (InvalidError, lambda: counter.add(2**63)),
        (InvalidError, lambda: fields.put_all({"": "1"})),
        (InvalidError, lambda: fields.add(".")),
        (InvalidError, lambda: kvs.counter("..")),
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
