"""What mypy must accept, and what it must not: it reports an unused `ignore`. Nothing here runs."""

from typing import Any, TypedDict, assert_type

from kvs_client import AsyncKvs, Kvs, Table, tx, types


class Player(TypedDict):
    name: str


def replies(kvs: Kvs) -> None:
    for outcome in kvs.boards().submit_many("add", [])["boards"]:
        kvs.feed(kvs.board(outcome["board"]).info()["closings"])
        print(outcome["status"] == "aplied")  # type: ignore[comparison-overlap]
    erased = kvs.boards().erase_all("", "ann")
    assert_type([erased["boards"][0]["board"], *erased["denied"]], list[str])
    print(kvs.index("i").search()["hits"][0]["document"]["name"])


async def typed_tables(kvs: Kvs, other: AsyncKvs) -> None:
    table = kvs.table("t", Player)
    assert_type(await other.table("t", Player).get(1), Player | None)
    assert_type(next(table.find())["record"], Player)
    table.put(1, {"name": "Saka"})
    table.put(1, {"name": 7})  # type: ignore[typeddict-item]


def untyped_tables(kvs: Kvs, player: Player) -> list[types.TableRecord]:
    table: Table = kvs.table("t")
    table.put(1, player)
    assert_type(table.get(1), dict[str, Any] | None)
    return list(table.find())


def transactions(kvs: Kvs) -> None:
    players = tx.table("t", Player)
    results = kvs.transact(players.check(1, exists=True), tx.counter("c").add(), players.get(1))
    assert_type(results, tuple[None, int, Player | None])
    assert_type(kvs.transact(players.get(1).versioned())[0].value, Player | None)
    assert_type(kvs.table("t", Player).get_many([1]), list[Player | None])
    players.check(1, exist=True)  # type: ignore[call-arg]
    players.put(1, {"name": 7})  # type: ignore[typeddict-item]
