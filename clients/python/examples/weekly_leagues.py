"""Weekly leagues: players earn XP in cohorts of five, move between tiers, and win coins.

Run `python weekly_leagues.py 127.0.0.1:8343`, with any password in KVS_PASSWORD. Each run plays two weeks.
A week here is a season that the script closes. With `periods=["week"]`, the store closes it every Monday.
"""

import json
import os
import sys
from collections.abc import Iterator
from contextlib import suppress

from kvs_client import ConditionFailedError, Kvs, tx

LEAGUE, CLOSINGS, PAID = "league/xp", "league/closings", "league/paid"
PRIZES = {1: 100, 2: 50, 3: 25}
PLAYERS = ["ann", "bob", "cid", "dee", "eve", "fay", "gus", "hal", "ida", "joe"]


def set_up(kvs: Kvs) -> None:
    """Declares the league. This is safe at every start."""
    kvs.board(LEAGUE).declare(
        columns=[{"name": "xp", "type": "i64"}],
        periods=["season"],
        cohort=5,
        tiers=3,
        promote=2,
        relegate=1,
        closings=CLOSINGS,
    )
    kvs.table(PAID).create()


def play_week(kvs: Kvs) -> str:
    """Submits a lesson for each player, closes the week, and returns its id."""
    league = kvs.board(LEAGUE)
    week = league.top(1)["period"]["id"]
    for n, player in enumerate(PLAYERS):
        # The key makes the lesson count once, even if the player's app reports it twice.
        league.add(player, 100 - 10 * n, idempotency_key=f"lesson/{week}/{player}")
    league.close_season(int(week.removeprefix("season:")))
    return week


def pay_prizes(kvs: Kvs) -> Iterator[str]:
    """Pays each week when it closes, and yields its id. After a crash at any step, just run it again."""
    paid = kvs.table(PAID)
    # The board keeps ten closed weeks.
    for event in kvs.feed(CLOSINGS).changes(last=10):
        if event.type == "add":
            week = json.loads(event.data["value"])["period"]
            if not paid.get(week):
                pay_week(kvs, week)
                paid.put(week, {"closed_ms": event.data["time_ms"]})
            yield week


def pay_week(kvs: Kvs, week: str) -> None:
    """Pays the winners of each cohort."""
    for cohort in kvs.board(LEAGUE).period(week).results():
        for entry in cohort["entries"]:
            if coins := PRIZES.get(entry["rank"]):
                pay_once(kvs, entry["member"], week, coins * cohort["tier"])


def pay_once(kvs: Kvs, player: str, week: str, coins: int) -> None:
    """Adds to the balance and the ledger atomically, unless the ledger already has this week."""
    # The braces are a hash tag, which lets one transaction use both keys.
    ledger = tx.feed(f"league/{{{player}}}/ledger")
    with suppress(ConditionFailedError):
        kvs.transact(
            ledger.check(week, exists=False),
            ledger.put(week, str(coins)),
            tx.counter(f"league/{{{player}}}/coins").add(coins),
        )


def balance(kvs: Kvs, player: str) -> int:
    """Returns a player's coins."""
    return kvs.counter(f"league/{{{player}}}/coins").get()


def main(nodes: list[str]) -> None:
    """Plays two weeks, pays the prizes, and prints each player's tier and coins."""
    with Kvs(nodes, password=os.environ.get("KVS_PASSWORD")) as kvs:
        set_up(kvs)
        play_week(kvs)
        last_week = play_week(kvs)
        # A real game runs this loop forever, in a process of its own.
        for week in pay_prizes(kvs):
            if week == last_week:
                break
        for player in PLAYERS:
            print(f"{player}: tier {kvs.board(LEAGUE).cohort(player)['tier']}, {balance(kvs, player)} coins")


if __name__ == "__main__":
    main(sys.argv[1:] or ["127.0.0.1:8343"])
