# Generated from _async/boards.py by `./check generate`. Do not edit.
"""Leaderboards with declared rules."""

import copy
import tempfile
from collections.abc import Iterable, Iterator
from typing import Any, Self, Unpack

from .. import tx, types
from .._batches import batches
from .._events import LiveBoardEntry
from .._runtime import Items
from .._scores import Data, Score, encode_data
from .._wire import Query, decode_name, names, segment
from ..errors import InvalidError, KvsError
from .handle import Handle
from .live import LiveBoard
from .ranking import write_ranking
from .transactions import run_step
from .transport import Transport

IMPORT_SECONDS_PER_BYTE = 4 / 2**20
"""A node is silent while it imports, so a replacement gets this much more time."""
AMONG_URL_BYTES_MAX = 4000
"""Proxies limit URLs, so a longer list of members goes into a POST. A token can't send that."""


class Board(Handle):
    """A board. A score is a number, or one number for each column. Integers are exact."""

    _route = "boards"
    _period: str | None = None
    _shared = False

    def period(self, period: str) -> Self:
        """Returns a handle that reads and submits in a period, such as `all`, `week:-1` or `season:3`.

        Its `remove`, `clear` and `erase` are refused if they would change other periods too.
        """
        board = copy.copy(self)
        board._period = period
        return board

    def shared(self) -> Self:
        """Returns a handle that gives equal scores the same rank, except in cohorts and live views."""
        board = copy.copy(self)
        board._shared = True
        return board

    def declare(self, *, idempotency_key: str | None = None, **rules: Unpack[types.BoardDeclaration]) -> bool:
        """Declares the rules, and returns whether the board is new. Repeating them does nothing."""
        reply = self._transport.write(types.Declared, "PUT", self._path, idempotency_key, json=rules)
        return reply["created"]

    def alter(self, *, idempotency_key: str | None = None, **rules: Unpack[types.Alter]) -> bool:
        """Changes `keep`, `limit` and `winners` now, and a league's rules from its next period.

        Returns whether any of them differed.
        """
        reply = self._transport.write(
            types.Altered, "POST", f"{self._path}/alter", idempotency_key, json=rules
        )
        return reply["altered"]

    def info(self) -> types.BoardInfo:
        """Returns the rules and the readable periods."""
        info = self._transport.get(types.BoardInfo, self._path)
        return {**info, "closings": decode_name(info["closings"])}

    def submit(
        self,
        mode: types.SubmitMode,
        member: str,
        score: Score,
        *,
        data: Data | None = None,
        idempotency_key: str | None = None,
    ) -> types.SubmitResult:
        """Submits a score to all open periods, and returns the stored score and its rank."""
        if member == "":
            # A path has no empty segments.
            entry: Any = {"member": member, "score": score, "data": encode_data(data)}
            return (self.submit_all(mode, [entry], idempotency_key=idempotency_key))[0]
        body = {"mode": mode, "score": score, "data": encode_data(data)}
        return self._transport.write(
            types.SubmitResult, "POST", self._member(member), idempotency_key, self._ranked(), json=body
        )

    def set(
        self, member: str, score: Score, *, data: Data | None = None, idempotency_key: str | None = None
    ) -> types.SubmitResult:
        """Replaces a member's score."""
        return self.submit("set", member, score, data=data, idempotency_key=idempotency_key)

    def add(
        self, member: str, score: Score, *, data: Data | None = None, idempotency_key: str | None = None
    ) -> types.SubmitResult:
        """Adds to a member's score."""
        return self.submit("add", member, score, data=data, idempotency_key=idempotency_key)

    def best(
        self, member: str, score: Score, *, data: Data | None = None, idempotency_key: str | None = None
    ) -> types.SubmitResult:
        """Keeps the better of the stored score and this one.

        Each period's result has the replaced data as `displaced`. Don't delete what that data points to if
        the result has `keep_displaced`, because a closed period may still have it.
        """
        return self.submit("best", member, score, data=data, idempotency_key=idempotency_key)

    def submit_all(
        self,
        mode: types.SubmitMode,
        entries: Iterable[types.Submission],
        *,
        idempotency_key: str | None = None,
    ) -> list[types.SubmitResult]:
        """Submits up to 1,000 scores atomically."""
        body = {"mode": mode, "entries": list(entries)}
        reply = self._transport.write(
            types.SubmitResults, "POST", f"{self._path}/members", idempotency_key, self._ranked(), json=body
        )
        return reply["results"]

    def submit_unranked(
        self,
        mode: types.SubmitMode,
        entries: Iterable[types.Submission],
        *,
        idempotency_key: str | None = None,
    ) -> types.BoardUpdated:
        """Like `submit_all`, but cheaper, because it computes no ranks."""
        body = {"mode": mode, "entries": list(entries)}
        return self._transport.write(
            types.BoardUpdated, "POST", f"{self._path}/unranked", idempotency_key, self._query(), json=body
        )

    def correct(
        self,
        mode: types.SubmitMode,
        entries: Iterable[types.Submission],
        *,
        periods: Iterable[str],
        create: bool = False,
        idempotency_key: str | None = None,
    ) -> types.BoardUpdated:
        """Changes scores in exactly these periods, open or closed. `create` allows new members."""
        body = {"mode": mode, "entries": list(entries), "periods": names(periods), "create": create}
        return self._transport.write(
            types.BoardUpdated, "POST", f"{self._path}/correct", idempotency_key, json=body
        )

    def replace(
        self,
        entries: Items[types.Submission],
        *,
        force: bool = False,
        idempotency_key: str | None = None,
    ) -> int:
        """Replaces all entries of one period atomically, and returns the number of given entries.

        The client first collects them in a temporary file, up to 16 GiB. A concurrent write fails the call,
        unless `force` discards that write. In a league, the period must be closed. It keeps its seats and
        moves, and takes no new members.
        """
        info = self.info()
        fields = [f"score{at}" for at in range(len(info["rules"]["columns"]))]
        path = f"/import/{segment(self.name)}"
        query = {"as": "board", **self._query(replace=True, force=force, score=",".join(fields))}
        with tempfile.TemporaryFile() as file:
            seconds = write_ranking(file, entries, fields) * IMPORT_SECONDS_PER_BYTE
            reply = self._transport.write(
                types.Imported, "POST", path, idempotency_key, query, content=file, extra_time=seconds
            )
        return reply["records"]

    def set_data(self, member: str, data: Data, *, idempotency_key: str | None = None) -> list[str]:
        """Replaces a member's data in the selected period or in all, and returns those periods."""
        path, body = f"{self._member(member)}/data", {"data": encode_data(data)}
        reply = self._transport.write(
            types.MemberPeriods, "PUT", path, idempotency_key, self._query(), json=body
        )
        return reply["periods"]

    def remove(self, member: str, *, idempotency_key: str | None = None) -> bool:
        """Removes a member from all open periods, and returns whether it had an entry."""
        if member == "" and self._period is None:
            return run_step(self._transport, tx.board(self.name).remove(member), idempotency_key)
        return self._transport.delete(self._member(member), idempotency_key, self._query())

    def clear(self, *, idempotency_key: str | None = None) -> int:
        """Removes all members from all open periods, and returns their number."""
        reply = self._transport.write(
            types.Cleared, "DELETE", f"{self._path}/members", idempotency_key, self._query()
        )
        return reply["removed"]

    def erase(self, member: str, *, idempotency_key: str | None = None) -> list[str]:
        """Erases a member from all periods, closed ones too, and returns those that had it."""
        path, body = f"{self._path}/erase", {"member": member}
        reply = self._transport.write(
            types.MemberPeriods, "POST", path, idempotency_key, self._query(), json=body
        )
        return reply["periods"]

    def close_season(self, season: int, *, idempotency_key: str | None = None) -> types.BoardPeriod:
        """Closes the open season, which must have this number, and opens the next."""
        return self._transport.write(
            types.BoardPeriod, "POST", f"{self._path}/seasons/{season:d}/close", idempotency_key
        )

    def set_tier(self, member: str, tier: int, *, idempotency_key: str | None = None) -> int:
        """Puts a member into a tier of the league now, with its score. Returns the tier that it had."""
        before = self.set_tiers([{"member": member, "tier": tier}], idempotency_key=idempotency_key)
        return before[0]

    def set_tiers(
        self, entries: Iterable[types.MemberTier], *, idempotency_key: str | None = None
    ) -> list[int]:
        """Like `set_tier` for up to 1,000 members, atomically and in order."""
        if self._period is not None:
            raise InvalidError("tiers are always set in the open period; use the board without `period()`")
        reply = self._transport.write(
            types.TiersSet, "POST", f"{self._path}/tiers", idempotency_key, json={"entries": list(entries)}
        )
        return reply["tiers_before"]

    def get(self, member: str) -> types.BoardEntry | None:
        """Returns a member's entry."""
        page = self.among([member]) if member == "" else self.around(member, 0)
        return page["entries"][0] if page and page["entries"] else None

    def rank(self, member: str) -> int | None:
        """Returns a member's rank. The best is 1."""
        if member == "":
            return entry["rank"] if (entry := self.get(member)) else None
        reply = self._transport.find(types.BoardRank, f"{self._member(member)}/rank", self._ranked())
        return reply["rank"] if reply else None

    def top(self, n: int = 10) -> types.BoardPage:
        """Returns the best `n` entries, up to 1,000."""
        return self._transport.get(types.BoardPage, f"{self._path}/top", self._ranked(limit=n))

    def page(self, rank: int, n: int = 100) -> types.BoardPage:
        """Returns up to `n` entries from a position."""
        return self._transport.get(
            types.BoardPage, f"{self._path}/members", {**self._ranked(limit=n), "from": rank}
        )

    def around(self, member: str, n: int = 2, *, fill: bool = False) -> types.BoardPage | None:
        """Returns a member with `n` neighbours on each side. `fill` keeps that size near an end."""
        return self._transport.find(types.BoardPage, self._member(member), self._ranked(around=n, fill=fill))

    def among(self, members: Iterable[str]) -> types.BoardPage:
        """Ranks up to 1,000 members, such as friends."""
        path, members = f"{self._path}/among", names(members)
        url_bytes = sum(len(f"&member={member and segment(member)}") for member in members)
        if url_bytes <= AMONG_URL_BYTES_MAX or self._transport.has_token:
            return self._transport.get(types.BoardPage, path, self._ranked(member=members))
        return self._transport.get(types.BoardPage, path, self._ranked(), json={"members": members})

    def entries(
        self,
        *,
        min: Score | None = None,
        max: Score | None = None,
        percent: float | None = None,
        page_size: int = 100,
    ) -> Iterator[types.BoardEntry]:
        """Iterates over the ranking, an inclusive range of scores, or the best `percent`.

        Each page is a snapshot, so a member that moves between two pages may be repeated or skipped.
        """
        query = self._ranked(min=_bound(min), max=_bound(max), percent=percent, limit=page_size)
        return self._transport.items(f"{self._path}/members", query, "entries", "from")

    def len(self) -> int:
        """Returns the number of members."""
        return (self._transport.get(types.MemberCount, f"{self._path}/len", self._query()))["count"]

    def count(self, *, min: Score | None = None, max: Score | None = None) -> int:
        """Counts the members in an inclusive range of scores."""
        query = self._query(min=_bound(min), max=_bound(max))
        return (self._transport.get(types.MemberCount, f"{self._path}/count", query))["count"]

    def cohort(self, member: str) -> types.CohortView:
        """Returns a member's tier and its cohort's table in a league."""
        return self._transport.get(types.CohortView, f"{self._member(member)}/cohort", self._query())

    def result(self, member: str) -> types.CohortView | None:
        """Returns a member's cohort, by default in the last closed period, if it has played."""
        return self._transport.find(types.CohortView, f"{self._member(member)}/result", self._query())

    def results(self, *, page_size: int | None = None) -> Iterator[types.Cohort]:
        """Iterates over all cohorts, by default of the last closed period."""
        return self._transport.items(
            f"{self._path}/results", self._query(limit=page_size), "cohorts", "cursor"
        )

    def live(self, top: int = 10) -> LiveBoard[LiveBoardEntry]:
        """Follows the best entries."""
        return LiveBoard(self._transport, self._query(board=self.name, top=top))

    def live_around(self, member: str, n: int = 2) -> LiveBoard[LiveBoardEntry]:
        """Follows a member and `n` neighbours on each side."""
        return LiveBoard(self._transport, self._query(around=self.name, member=member, neighbours=n))

    def live_among(self, member: str, friends: Iterable[str]) -> LiveBoard[LiveBoardEntry]:
        """Follows a member and its friends."""
        return LiveBoard(self._transport, self._query(among=self.name, member=member, friend=names(friends)))

    def live_cohort(self, member: str) -> LiveBoard[types.CohortEntry]:
        """Follows a member's cohort."""
        return LiveBoard(self._transport, self._query(cohort=self.name, member=member))

    def _member(self, member: str) -> str:
        return f"{self._path}/members/{segment(member)}"

    def _query(self, **query: object) -> Query:
        return {"period": self._period, **query}

    def _ranked(self, **query: object) -> Query:
        return self._query(shared=self._shared, **query)


class Boards:
    """Calls on many boards. Each board applies its part independently of the others."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    def submit_many(
        self,
        mode: types.SubmitMode,
        entries: Iterable[types.BoardSubmission],
        *,
        period: str | None = None,
        idempotency_key: str | None = None,
    ) -> types.BoardOutcomes:
        """Retries until each board has applied or refused its entries. A refusal raises `ConflictError`."""
        query, body = {"period": period}, {"mode": mode, "entries": list(entries)}
        return self._in_batches("/submit-many", idempotency_key, query, body)

    def correct_many(
        self,
        mode: types.SubmitMode,
        entries: Iterable[types.BoardSubmission],
        *,
        periods: Iterable[str],
        create: bool = False,
        idempotency_key: str | None = None,
    ) -> types.BoardOutcomes:
        """Like `submit_many`, for corrections. Name the periods by their ids."""
        body = {"mode": mode, "entries": list(entries), "periods": names(periods), "create": create}
        return self._in_batches("/correct-many", idempotency_key, {}, body)

    def memberships(self, prefix: str, member: str) -> types.Memberships:
        """Lists the boards under a prefix that have a member."""
        path = f"/memberships/{segment(member)}"
        return _decode_names(self._transport.get(types.Memberships, path, {"prefix": prefix}))

    def erase_all(self, prefix: str, member: str, *, idempotency_key: str | None = None) -> types.Memberships:
        """Erases a member from all boards under a prefix."""
        body = {"prefix": prefix, "member": member}
        return _decode_names(
            self._transport.write(types.Memberships, "POST", "/erase-all", idempotency_key, json=body)
        )

    def _in_batches(
        self, path: str, given_key: str | None, query: Query, body: dict[str, Any]
    ) -> types.BoardOutcomes:
        """Sends one batch at a time. All have the same key, because each board remembers its own keys."""
        parts = [{**body, "entries": batch} for batch in batches(body["entries"])]
        # A node checks the size limits of one request before it applies that.
        for part in parts[1:]:
            self._transport.get(object, path, {**query, "dry_run": True}, json=part)
        boards: list[types.BoardOutcome] = []
        failure: KvsError | None = None
        key = self._transport.key(given_key)
        for part in parts:
            try:
                reply = self._transport.write(types.BoardOutcomes, "POST", path, key, query, json=part)
                boards += reply["boards"]
            except KvsError as error:
                boards += error.boards
                failure = error
                # Boards that refuse their entries don't stop the others.
                if error.retryable or not error.boards:
                    break
        if failure is None:
            return {"complete": True, "boards": boards}
        failure.boards = boards
        if any(it["status"] in ("applied", "unknown") for it in boards):
            failure.outcome = "unknown"
        raise failure


def _decode_names(reply: types.Memberships) -> types.Memberships:
    return {
        "boards": [{**it, "board": decode_name(it["board"])} for it in reply["boards"]],
        "denied": [decode_name(it) for it in reply["denied"]],
    }


def _bound(score: Score | None) -> object:
    return ",".join(map(str, score)) if isinstance(score, list | tuple) else score
