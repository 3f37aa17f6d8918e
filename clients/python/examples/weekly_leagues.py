"""Weekly leagues: players earn XP in cohorts of five, move between tiers, and win coins.

Run `python weekly_leagues.py 127.0.0.1:8343`, with any password in KVS_PASSWORD. Each run plays two weeks.
A week here is a season that the script closes. With `periods=["week"]`, the store closes it every Monday.
"""

import json
import os
import sys

from kvs_client import Kvs, tx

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
        winners=len(PRIZES),
    )


def play_week(kvs: Kvs) -> None:
    """Submits a lesson for each player, and closes the week."""
    league = kvs.board(LEAGUE)
    week = league.top(1)["period"]["id"]
    for n, player in enumerate(PLAYERS):
        # The key makes the lesson count once, even if the player's app reports it twice.
        league.add(player, 100 - 10 * n, idempotency_key=f"lesson/{week}/{player}")
    league.close_season(int(week.removeprefix("season:")))


def pay_prizes(kvs: Kvs) -> None:
    """Pays the winners of each new closing exactly once. After a crash at any step, just run it again."""
    start = kvs.counter(PAID).get() + 1
    for entry in kvs.feed(CLOSINGS).entries(start=start, oldest_first=True):
        payments = [
            tx.counter(f"league/coins/{winner['member']}").add(PRIZES[winner["rank"]] * winner["tier"])
            for winner in json.loads(entry["value"])["winners"]
        ]
        # The check fails if another worker has paid this closing.
        kvs.transact(tx.counter(PAID).add(1), tx.counter(PAID).check(equals=entry["eid"]), *payments)


def balance(kvs: Kvs, player: str) -> int:
    """Returns a player's coins."""
    return kvs.counter(f"league/coins/{player}").get()


def main(nodes: list[str]) -> None:
    """Plays two weeks, pays the prizes, and prints each player's tier and coins."""
    with Kvs(nodes, password=os.environ.get("KVS_PASSWORD")) as kvs:
        set_up(kvs)
        play_week(kvs)
        play_week(kvs)
        # A real game calls this every few seconds, in a process of its own.
        pay_prizes(kvs)
        for player in PLAYERS:
            print(f"{player}: tier {kvs.board(LEAGUE).cohort(player)['tier']}, {balance(kvs, player)} coins")


if __name__ == "__main__":
    main(sys.argv[1:] or ["127.0.0.1:8343"])
