"""Leaderboards with declared rules."""

import copy
import tempfile
from collections.abc import AsyncIterator, Iterable
from typing import Any, Self, Unpack

from .. import tx, types
from .._batches import batches
from .._events import LiveBoardEntry
from .._runtime import AsyncItems
from .._scores import Data, Score, encode_data
from .._wire import Query, decode_name, names, segment
from ..errors import InvalidError, KvsError
from .handle import AsyncHandle
from .live import AsyncLiveBoard
from .ranking import write_ranking
from .transactions import run_step
from .transport import AsyncTransport

IMPORT_SECONDS_PER_BYTE = 4 / 2**20
"""A node is silent while it imports, so a replacement gets this much more time."""
AMONG_URL_BYTES_MAX = 4000
"""Proxies limit URLs, so a longer list of members goes into a POST. A token can't send that."""


class AsyncBoard(AsyncHandle):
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

    async def declare(
        self, *, idempotency_key: str | None = None, **rules: Unpack[types.BoardDeclaration]
    ) -> bool:
        """Declares the rules, and returns whether the board is new. Repeating them does nothing."""
        reply = await self._transport.write(types.Declared, "PUT", self._path, idempotency_key, json=rules)
        return reply["created"]

    async def alter(self, *, idempotency_key: str | None = None, **rules: Unpack[types.Alter]) -> bool:
        """Changes `keep`, `limit` and `winners` now, and a league's rules from its next period.

        Returns whether any of them differed.
        """
        reply = await self._transport.write(
            types.Altered, "POST", f"{self._path}/alter", idempotency_key, json=rules
        )
        return reply["altered"]

    async def info(self) -> types.BoardInfo:
        """Returns the rules and the readable periods."""
        info = await self._transport.get(types.BoardInfo, self._path)
        return {**info, "closings": decode_name(info["closings"])}

    async def submit(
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
            return (await self.submit_all(mode, [entry], idempotency_key=idempotency_key))[0]
        body = {"mode": mode, "score": score, "data": encode_data(data)}
        return await self._transport.write(
            types.SubmitResult, "POST", self._member(member), idempotency_key, self._ranked(), json=body
        )

    async def set(
        self, member: str, score: Score, *, data: Data | None = None, idempotency_key: str | None = None
    ) -> types.SubmitResult:
        """Replaces a member's score."""
        return await self.submit("set", member, score, data=data, idempotency_key=idempotency_key)

    async def add(
        self, member: str, score: Score, *, data: Data | None = None, idempotency_key: str | None = None
    ) -> types.SubmitResult:
        """Adds to a member's score."""
        return await self.submit("add", member, score, data=data, idempotency_key=idempotency_key)

    async def best(
        self, member: str, score: Score, *, data: Data | None = None, idempotency_key: str | None = None
    ) -> types.SubmitResult:
        """Keeps the better of the stored score and this one.

        Each period's result has the replaced data as `displaced`. Don't delete what that data points to if
        the result has `keep_displaced`, because a closed period may still have it.
        """
        return await self.submit("best", member, score, data=data, idempotency_key=idempotency_key)

    async def submit_all(
        self,
        mode: types.SubmitMode,
        entries: Iterable[types.Submission],
        *,
        idempotency_key: str | None = None,
    ) -> list[types.SubmitResult]:
        """Submits up to 1,000 scores atomically."""
        body = {"mode": mode, "entries": list(entries)}
        reply = await self._transport.write(
            types.SubmitResults, "POST", f"{self._path}/members", idempotency_key, self._ranked(), json=body
        )
        return reply["results"]

    async def submit_unranked(
        self,
        mode: types.SubmitMode,
        entries: Iterable[types.Submission],
        *,
        idempotency_key: str | None = None,
    ) -> types.BoardUpdated:
        """Like `submit_all`, but cheaper, because it computes no ranks."""
        body = {"mode": mode, "entries": list(entries)}
        return await self._transport.write(
            types.BoardUpdated, "POST", f"{self._path}/unranked", idempotency_key, self._query(), json=body
        )

    async def correct(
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
        return await self._transport.write(
            types.BoardUpdated, "POST", f"{self._path}/correct", idempotency_key, json=body
        )

    async def replace(
        self,
        entries: AsyncItems[types.Submission],
        *,
        force: bool = False,
        idempotency_key: str | None = None,
    ) -> int:
        """Replaces all entries of one period atomically, and returns the number of given entries.

        The client first collects them in a temporary file, up to 16 GiB. A concurrent write fails the call,
        unless `force` discards that write. In a league, the period must be closed. It keeps its seats and
        moves, and takes no new members.
        """
        info = await self.info()
        fields = [f"score{at}" for at in range(len(info["rules"]["columns"]))]
        path = f"/import/{segment(self.name)}"
        query = {"as": "board", **self._query(replace=True, force=force, score=",".join(fields))}
        with tempfile.TemporaryFile() as file:
            seconds = await write_ranking(file, entries, fields) * IMPORT_SECONDS_PER_BYTE
            reply = await self._transport.write(
                types.Imported, "POST", path, idempotency_key, query, content=file, extra_time=seconds
            )
        return reply["records"]

    async def set_data(self, member: str, data: Data, *, idempotency_key: str | None = None) -> list[str]:
        """Replaces a member's data in the selected period or in all, and returns those periods."""
        path, body = f"{self._member(member)}/data", {"data": encode_data(data)}
        reply = await self._transport.write(
            types.MemberPeriods, "PUT", path, idempotency_key, self._query(), json=body
        )
        return reply["periods"]

    async def remove(self, member: str, *, idempotency_key: str | None = None) -> bool:
        """Removes a member from all open periods, and returns whether it had an entry."""
        if member == "" and self._period is None:
            return await run_step(self._transport, tx.board(self.name).remove(member), idempotency_key)
        return await self._transport.delete(self._member(member), idempotency_key, self._query())

    async def clear(self, *, idempotency_key: str | None = None) -> int:
        """Removes all members from all open periods, and returns their number."""
        reply = await self._transport.write(
            types.Cleared, "DELETE", f"{self._path}/members", idempotency_key, self._query()
        )
        return reply["removed"]

    async def erase(self, member: str, *, idempotency_key: str | None = None) -> list[str]:
        """Erases a member from all periods, closed ones too, and returns those that had it."""
        path, body = f"{self._path}/erase", {"member": member}
        reply = await self._transport.write(
            types.MemberPeriods, "POST", path, idempotency_key, self._query(), json=body
        )
        return reply["periods"]

    async def close_season(self, season: int, *, idempotency_key: str | None = None) -> types.BoardPeriod:
        """Closes the open season, which must have this number, and opens the next."""
        return await self._transport.write(
            types.BoardPeriod, "POST", f"{self._path}/seasons/{season:d}/close", idempotency_key
        )

    async def set_tier(self, member: str, tier: int, *, idempotency_key: str | None = None) -> int:
        """Puts a member into a tier of the league now, with its score. Returns the tier that it had."""
        before = await self.set_tiers([{"member": member, "tier": tier}], idempotency_key=idempotency_key)
        return before[0]

    async def set_tiers(
        self, entries: Iterable[types.MemberTier], *, idempotency_key: str | None = None
    ) -> list[int]:
        """Like `set_tier` for up to 1,000 members, atomically and in order."""
        if self._period is not None:
            raise InvalidError("tiers are always set in the open period; use the board without `period()`")
        reply = await self._transport.write(
            types.TiersSet, "POST", f"{self._path}/tiers", idempotency_key, json={"entries": list(entries)}
        )
        return reply["tiers_before"]

    async def get(self, member: str) -> types.BoardEntry | None:
        """Returns a member's entry."""
        page = await (self.among([member]) if member == "" else self.around(member, 0))
        return page["entries"][0] if page and page["entries"] else None

    async def rank(self, member: str) -> int | None:
        """Returns a member's rank. The best is 1."""
        if member == "":
            return entry["rank"] if (entry := await self.get(member)) else None
        reply = await self._transport.find(types.BoardRank, f"{self._member(member)}/rank", self._ranked())
        return reply["rank"] if reply else None

    async def top(self, n: int = 10) -> types.BoardPage:
        """Returns the best `n` entries, up to 1,000."""
        return await self._transport.get(types.BoardPage, f"{self._path}/top", self._ranked(limit=n))

    async def page(self, rank: int, n: int = 100) -> types.BoardPage:
        """Returns up to `n` entries from a position."""
        return await self._transport.get(
            types.BoardPage, f"{self._path}/members", {**self._ranked(limit=n), "from": rank}
        )

    async def around(self, member: str, n: int = 2, *, fill: bool = False) -> types.BoardPage | None:
        """Returns a member with `n` neighbours on each side. `fill` keeps that size near an end."""
        return await self._transport.find(
            types.BoardPage, self._member(member), self._ranked(around=n, fill=fill)
        )

    async def among(self, members: Iterable[str]) -> types.BoardPage:
        """Ranks up to 1,000 members, such as friends."""
        path, members = f"{self._path}/among", names(members)
        url_bytes = sum(len(f"&member={member and segment(member)}") for member in members)
        if url_bytes <= AMONG_URL_BYTES_MAX or self._transport.has_token:
            return await self._transport.get(types.BoardPage, path, self._ranked(member=members))
        return await self._transport.get(types.BoardPage, path, self._ranked(), json={"members": members})

    def entries(
        self,
        *,
        min: Score | None = None,
        max: Score | None = None,
        percent: float | None = None,
        page_size: int = 100,
    ) -> AsyncIterator[types.BoardEntry]:
        """Iterates over the ranking, an inclusive range of scores, or the best `percent`.

        Each page is a snapshot, so a member that moves between two pages may be repeated or skipped.
        """
        query = self._ranked(min=_bound(min), max=_bound(max), percent=percent, limit=page_size)
        return self._transport.items(f"{self._path}/members", query, "entries", "from")

    async def len(self) -> int:
        """Returns the number of members."""
        return (await self._transport.get(types.MemberCount, f"{self._path}/len", self._query()))["count"]

    async def count(self, *, min: Score | None = None, max: Score | None = None) -> int:
        """Counts the members in an inclusive range of scores."""
        query = self._query(min=_bound(min), max=_bound(max))
        return (await self._transport.get(types.MemberCount, f"{self._path}/count", query))["count"]

    async def cohort(self, member: str) -> types.CohortView:
        """Returns a member's tier and its cohort's table in a league."""
        return await self._transport.get(types.CohortView, f"{self._member(member)}/cohort", self._query())

    async def result(self, member: str) -> types.CohortView | None:
        """Returns a member's cohort, by default in the last closed period, if it has played."""
        return await self._transport.find(types.CohortView, f"{self._member(member)}/result", self._query())

    def results(self, *, page_size: int | None = None) -> AsyncIterator[types.Cohort]:
        """Iterates over all cohorts, by default of the last closed period."""
        return self._transport.items(
            f"{self._path}/results", self._query(limit=page_size), "cohorts", "cursor"
        )

    def live(self, top: int = 10) -> AsyncLiveBoard[LiveBoardEntry]:
        """Follows the best entries."""
        return AsyncLiveBoard(self._transport, self._query(board=self.name, top=top))

    def live_around(self, member: str, n: int = 2) -> AsyncLiveBoard[LiveBoardEntry]:
        """Follows a member and `n` neighbours on each side."""
        return AsyncLiveBoard(self._transport, self._query(around=self.name, member=member, neighbours=n))

    def live_among(self, member: str, friends: Iterable[str]) -> AsyncLiveBoard[LiveBoardEntry]:
        """Follows a member and its friends."""
        return AsyncLiveBoard(
            self._transport, self._query(among=self.name, member=member, friend=names(friends))
        )

    def live_cohort(self, member: str) -> AsyncLiveBoard[types.CohortEntry]:
        """Follows a member's cohort."""
        return AsyncLiveBoard(self._transport, self._query(cohort=self.name, member=member))

    def _member(self, member: str) -> str:
        return f"{self._path}/members/{segment(member)}"

    def _query(self, **query: object) -> Query:
        return {"period": self._period, **query}

    def _ranked(self, **query: object) -> Query:
        return self._query(shared=self._shared, **query)


class AsyncBoards:
    """Calls on many boards. Each board applies its part independently of the others."""

    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    async def submit_many(
        self,
        mode: types.SubmitMode,
        entries: Iterable[types.BoardSubmission],
        *,
        period: str | None = None,
        idempotency_key: str | None = None,
    ) -> types.BoardOutcomes:
        """Retries until each board has applied or refused its entries. A refusal raises `ConflictError`."""
        query, body = {"period": period}, {"mode": mode, "entries": list(entries)}
        return await self._in_batches("/submit-many", idempotency_key, query, body)

    async def correct_many(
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
        return await self._in_batches("/correct-many", idempotency_key, {}, body)

    async def memberships(self, prefix: str, member: str) -> types.Memberships:
        """Lists the boards under a prefix that have a member."""
        path = f"/memberships/{segment(member)}"
        return _decode_names(await self._transport.get(types.Memberships, path, {"prefix": prefix}))

    async def erase_all(
        self, prefix: str, member: str, *, idempotency_key: str | None = None
    ) -> types.Memberships:
        """Erases a member from all boards under a prefix."""
        body = {"prefix": prefix, "member": member}
        return _decode_names(
            await self._transport.write(types.Memberships, "POST", "/erase-all", idempotency_key, json=body)
        )

    async def _in_batches(
        self, path: str, given_key: str | None, query: Query, body: dict[str, Any]
    ) -> types.BoardOutcomes:
        """Sends one batch at a time. All have the same key, because each board remembers its own keys."""
        parts = [{**body, "entries": batch} for batch in batches(body["entries"])]
        # A node checks the size limits of one request before it applies that.
        for part in parts[1:]:
            await self._transport.get(object, path, {**query, "dry_run": True}, json=part)
        boards: list[types.BoardOutcome] = []
        failure: KvsError | None = None
        key = self._transport.key(given_key)
        for part in parts:
            try:
                reply = await self._transport.write(types.BoardOutcomes, "POST", path, key, query, json=part)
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
