import pytest

from kvs_client import Board, InvalidError, Kvs, tx, types

LEAGUE: types.BoardDeclaration = {
    "columns": [{"name": "xp", "type": "i64"}],
    "periods": ["season"],
    "cohort": 2,
    "tiers": 3,
    "promote": 1,
}


@pytest.fixture
def league(kvs: Kvs, name: str) -> Board:
    kvs.board(name).declare(**LEAGUE)
    return kvs.board(name)


def tiers(league: Board, *members: str) -> list[int]:
    return [league.cohort(member)["tier"] for member in members]


def ranking(*members: str) -> list[types.Submission]:
    return [{"member": member, "score": 9 - at} for at, member in enumerate(members)]


def test_tiers_are_set_atomically_and_once(league: Board) -> None:
    assert [league.set_tier("ann", 3, idempotency_key="placement") for _ in range(2)] == [1, 1]
    assert league.set_tiers({"member": it, "tier": 2} for it in ("ann", "", "..", "")) == [3, 1, 1, 2]
    with pytest.raises(InvalidError, match="no tier 4"):
        league.set_tiers({"member": "ann", "tier": tier} for tier in (1, 4))
    with pytest.raises(InvalidError, match="open period"):
        league.period("season:-1").set_tier("ann", 1)
    assert tiers(league, "ann") == [2]


def test_rules_change_with_the_next_period(kvs: Kvs, name: str) -> None:
    league, minimum = kvs.board(name), 2**53 + 1
    rules: types.BoardDeclaration = {**LEAGUE, "relegate_inactive": True, "promote_min": minimum}
    league.declare(**rules)
    league.set("ann", minimum - 1)
    league.set_tier("bob", 3)
    assert league.alter(tiers=4, relegate_inactive=False, promote_min=None)
    info = league.info()
    assert (info["rules"]["tiers"], info["rules"].get("promote_min")) == (4, None)
    assert (info["open_rules"]["tiers"], info["open_rules"]["promote_min"]) == (3, minimum)
    league.close_season(1)
    assert (tiers(league, "ann", "bob"), league.info().get("open_rules")) == ([1, 2], None)
    league.set("ann", 0)
    league.close_season(2)
    assert tiers(league, "ann", "bob") == [2, 2]


def test_a_replaced_period_keeps_its_moves(league: Board) -> None:
    league.submit_all("set", ranking("ann", "bob"))
    league.close_season(1)
    closed = league.period("season:1")
    assert closed.replace(ranking("bob", "ann")) == 2
    with pytest.raises(InvalidError, match="no seat"):
        closed.replace(ranking("zoe"))
    assert (closed.rank("bob"), closed.top()["period"]["revision"]) == (1, 1)
    assert tiers(league, "ann", "bob") == [2, 1]


def test_best_returns_the_displaced_data(kvs: Kvs, board: Board) -> None:
    assert "displaced" not in board.best("ann", 1, data="first")
    result = board.best("ann", 2, data=b"\xff")
    assert (result["displaced"], result["other_periods"][0]["displaced"]) == ("first", "first")
    assert kvs.transact(tx.board(board.name).best("ann", 3, data="third"))[0]["displaced"] == [255]
