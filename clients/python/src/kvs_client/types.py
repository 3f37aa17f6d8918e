# Generated from /v1/openapi.json by `./check generate`. Do not edit.

from typing import Any, Literal, NotRequired, TypeAlias, TypedDict


class AddedCount(TypedDict):
    """
    The result of adding several items.
    """

    added: int
    """
    The number of new items.
    """


class AddedEntry(TypedDict):
    """
    The entry that was appended, or that already has the key.
    """

    eid: int
    exists: NotRequired[bool]
    """
    Present if an entry already has the key.
    """


class AddedOne(TypedDict):
    """
    The result of adding one item.
    """

    added: bool
    """
    Whether the item is new.
    """


class AddedRecord(TypedDict):
    """
    The result of writing a record.
    """

    added: bool
    """
    Whether the key is new.
    """
    warning: NotRequired[str]
    """
    Present if an index of an untyped table leaves the record out because of a list.
    """


class Altered(TypedDict):
    """
    Whether the rules have changed.
    """

    altered: bool


BoardColumnType: TypeAlias = Literal["i64", "f64"]
"""
The type of a board's column.
"""


BoardCycle: TypeAlias = Literal["all", "day", "week", "month", "season", "hour", "year"]
"""
A kind of period.
"""


BoardMovement: TypeAlias = Literal["stay", "up", "down"]
"""
Where a place in a cohort leads.
"""


BoardOrder: TypeAlias = Literal["high", "low"]
"""
Which end of a column ranks first.
"""


class BoardOutcome(TypedDict):
    """
    What a call did on one board.
    """

    board: str
    changed: NotRequired[list[bool]]
    """
    For each of the board's entries in the request, whether it changed anything.
    """
    error: NotRequired[str]
    status: Literal["applied", "refused", "failed", "unknown"]
    """
    `applied`; `refused`, which needs a change of the request or the board; `failed`, which changed nothing and may be retried; or `unknown`.
    """


class BoardOutcomes(TypedDict):
    """
    The result of a call on many boards.
    """

    boards: list[BoardOutcome]
    """
    In the order of the names.
    """
    complete: bool
    """
    Whether all boards have applied their entries. A call for which that is false fails.
    """


class BoardPeriod(TypedDict):
    """
    A period of a board.
    """

    closed: bool
    ends_ms: int | None
    id: str
    members: int
    revision: NotRequired[int]
    """
    The number of corrections and erasures. All reads have this field.
    """
    starts_ms: int


class BoardRank(TypedDict):
    """
    A member's rank; 1 is the best.
    """

    rank: int


BoardTies: TypeAlias = Literal["first", "last", "name"]
"""
The order of equal scores: by which was reached first or last, or by member name.
"""


class BoardUpdated(TypedDict):
    """
    The result of a submit without ranks, or of a correction.
    """

    changed: list[bool]
    """
    For each entry of the request, whether it changed anything.
    """
    periods: list[BoardPeriod]


class Cleared(TypedDict):
    """
    The result of removing all members.
    """

    removed: int


class Declared(TypedDict):
    """
    The result of a declaration.
    """

    created: bool
    """
    False if the board already has these rules.
    """


class DeclaredColumn(TypedDict):
    """
    A column to declare.
    """

    name: str
    order: NotRequired[BoardOrder | None]
    type: BoardColumnType


class Entity(TypedDict):
    """
    The name and type of an entity.
    """

    name: str
    type: str


class EntityPage(TypedDict):
    """
    A page of names.
    """

    more: bool
    names: list[Entity]
    next: str | None
    """
    The `after` of the next page.
    """


class Erase(TypedDict):
    """
    The member to erase. It is not in the URL, because that is logged.
    """

    member: str


ErrorCode: TypeAlias = Literal[
    "condition_failed",
    "conflict",
    "different_groups",
    "forbidden",
    "in_progress",
    "incomplete",
    "internal",
    "invalid",
    "key_expired",
    "key_reused",
    "no_space",
    "not_an_integer",
    "not_found",
    "not_unique",
    "overflow",
    "period_closed",
    "precondition_failed",
    "standby",
    "timeout",
    "too_large",
    "too_many_requests",
    "unauthorized",
    "unavailable",
    "wrong_type",
]
"""
Why a request has failed. Unlike the message, a code never changes. Later releases may add codes.
"""


class FeedEntry(TypedDict):
    """
    An entry of a feed.
    """

    eid: int
    key: str | None
    readable: NotRequired[str]
    """
    The printable parts of a value that can't be decoded.
    """
    revision: int
    """
    1 for a new entry. Each edit adds 1.
    """
    time_ms: int | None
    """
    When the entry was added, in Unix milliseconds; null if an early release stored no time.
    """
    value: Any
    """
    A string, or the JSON of a Rust type. It is null if it can't be decoded.
    """


class FeedEntryPage(TypedDict):
    """
    A page of a feed's entries.
    """

    entries: list[FeedEntry]
    next: int | None
    """
    The `from` of the next page.
    """


class FeedInfo(TypedDict):
    """
    A feed's length and retention.
    """

    head: int
    """
    The last ID that the feed has assigned.
    """
    len: int
    max_age_ms: int | None
    max_entries: int | None
    position: str
    """
    The position after the feed's latest change.
    """


class FeedRetention(TypedDict):
    """
    How many entries a feed keeps, and for how long. An absent limit keeps all.
    """

    max_age_ms: NotRequired[int | None]
    max_entries: NotRequired[int | None]


class FeedValue(TypedDict):
    """
    An entry of a feed, without its metadata.
    """

    eid: int
    readable: NotRequired[str]
    """
    The printable parts of a value that can't be decoded.
    """
    value: Any
    """
    A string, or the JSON of a Rust type. It is null if it can't be decoded.
    """


class FileEntry(TypedDict):
    """
    A file in a directory.
    """

    created_ms: int
    modified_ms: int
    name: str
    size: int


class FilePage(TypedDict):
    """
    A page of a directory.
    """

    files: list[FileEntry]
    more: bool


class Follow(TypedDict):
    """
    The feeds to follow.
    """

    feeds: list[str]


class Imported(TypedDict):
    """
    The result of an import.
    """

    merged: NotRequired[int]
    """
    The records that were combined with an earlier score, if any.
    """
    notes: list[str]
    """
    Remarks on how the file was read.
    """
    records: int
    """
    The number of records in the file.
    """
    replaced: NotRequired[int]
    """
    The records that replaced an earlier record of the file or stored data, if any.
    """
    skipped: NotRequired[int]
    """
    The records that were left out because their key was taken or they were invalid, if any.
    """
    type: str
    """
    The type of the entity.
    """


class IndexDeclaration(TypedDict):
    """
    The body of a create request: the fields by type, and optionally a table to index.
    """

    integer: NotRequired[list[str]]
    keyword: NotRequired[list[str]]
    number: NotRequired[list[str]]
    table: NotRequired[str | None]
    text: NotRequired[list[str]]


class IndexInfo(TypedDict):
    """
    The document count and the fields of an index.
    """

    documents: int
    fields: dict[str, Any]
    """
    The type of each field: a string such as `text`, or an object with the language of stemmed text.
    """
    skipped: int
    """
    The number of table records or hashes that are left out because they don't fit the fields.
    """


class IndexNames(TypedDict):
    """
    The names of all indexes.
    """

    indexes: list[str]


JsonObject: TypeAlias = dict[str, Any]


JsonScore: TypeAlias = int | float | str | list[int | float | str]


class Mark(TypedDict):
    """
    The entry to move the read marker to.
    """

    cursor: str


class MarkerMoved(TypedDict):
    """
    The result of moving the read marker.
    """

    moved: bool


class MemberCount(TypedDict):
    """
    The number of members in a range of scores.
    """

    count: int


class MemberPeriods(TypedDict):
    """
    The periods in which a member has or had an entry.
    """

    periods: list[str]


class MemberTier(TypedDict):
    """
    A member and its new tier.
    """

    member: str
    tier: int


class Members(TypedDict):
    """
    The body of a request that ranks more members than fit in a URL.
    """

    members: list[str]


class Membership(TypedDict):
    """
    A board or leaderboard, and the periods with a member's entries.
    """

    board: str
    periods: list[str]


class Memberships(TypedDict):
    """
    Where a member was found.
    """

    boards: list[Membership]
    denied: list[str]
    """
    The boards that still have the member after an erasure, because the user may not write them. Such an erasure fails.
    """


class Rebuilt(TypedDict):
    """
    The result of a rebuild.
    """

    rebuilt: bool
    """
    False if the index already has the newest text analysis.
    """


class Rewound(TypedDict):
    """
    The result of a rewind.
    """

    reopened: list[BoardPeriod]
    """
    The periods that are open again. Empty if the board was on time.
    """


ScoreColumn: TypeAlias = int | float


class SearchHit(TypedDict):
    """
    A matching document.
    """

    document: JsonObject
    highlights: dict[str, str]
    """
    HTML snippets, by field.
    """
    key: str
    score: float


class SearchResults(TypedDict):
    """
    A page of search results.
    """

    hits: list[SearchHit]
    total: int
    """
    The number of matching documents.
    """


class SetTier(TypedDict):
    """
    A member's new tier; 1 is the lowest.
    """

    tier: int


class SetTiers(TypedDict):
    """
    The new tiers of several members.
    """

    entries: list[MemberTier]


SubmitMode: TypeAlias = Literal["set", "add", "best"]
"""
Whether a submit replaces the score, adds to it, or keeps the better one.
"""


class TableDeclaration(TypedDict):
    """
    The body of a create request: the key fields, the indexes and the declared column types.
    """

    columns: NotRequired[dict[str, str]]
    indexes: NotRequired[list[list[str]]]
    key: NotRequired[list[str]]
    unique: NotRequired[list[list[str]]]


class TableIndex(TypedDict):
    """
    An index of a table.
    """

    fields: list[str]
    is_ready: bool
    """
    Whether the index is completely built. Until then it can't be queried.
    """
    is_unique: bool


class TableInfo(TypedDict):
    """
    A table's declaration and record counts.
    """

    columns: NotRequired[dict[str, str]]
    """
    The types of the columns, if any has one.
    """
    indexes: list[TableIndex]
    key: list[str]
    """
    The fields that form a record's key, if declared.
    """
    versions: dict[str, int]
    """
    The number of records per schema version.
    """


class TableRecord(TypedDict):
    """
    A record and its key.
    """

    key: Any
    record: JsonObject


TextOrBytes: TypeAlias = str | list[int]
"""
Text, or an array of bytes if it is not UTF-8.
"""


class TierSet(TypedDict):
    """
    The result of setting a member's tier.
    """

    tier_before: int


class TiersSet(TypedDict):
    """
    The previous tiers, in the order of the request.
    """

    tiers_before: list[int]


class TimelineEntry(TypedDict):
    """
    An entry of a feed, with its position in a timeline.
    """

    cursor: str
    eid: int
    feed: TextOrBytes
    key: str | None
    readable: NotRequired[str]
    """
    The printable parts of a value that can't be decoded.
    """
    revision: int
    time_ms: int | None
    value: Any
    """
    A string, or the JSON of a Rust type. It is null if it can't be decoded.
    """


class TimelinePage(TypedDict):
    """
    A page of a timeline.
    """

    entries: list[TimelineEntry]
    next: str | None
    """
    The `cursor` of the next page.
    """


class Trimmed(TypedDict):
    """
    The result of setting a retention.
    """

    trimmed: int
    """
    The number of entries that were removed.
    """


class Unread(TypedDict):
    """
    The unread entries of a timeline.
    """

    capped: bool
    """
    Whether counting stopped at the limit.
    """
    marker: str | None
    """
    The cursor of the read marker.
    """
    unread: int


class Uploaded(TypedDict):
    """
    The result of an upload.
    """

    size: int
    """
    The size of the whole file, in bytes.
    """


class WrittenEntry(TypedDict):
    """
    The entry that was added or replaced.
    """

    eid: int
    revision: int


class Alter(TypedDict):
    """
    The rules to change. Changes to a league start with its next period.
    """

    cohort: NotRequired[int | None]
    keep: NotRequired[int | None]
    """
    `null` keeps all periods.
    """
    limit: NotRequired[int | None]
    """
    `null` removes the limit.
    """
    promote: NotRequired[int | None]
    promote_min: NotRequired[ScoreColumn | None]
    relegate: NotRequired[int | None]
    relegate_inactive: NotRequired[bool | None]
    tiers: NotRequired[int | None]
    """
    A league can only gain tiers.
    """
    winners: NotRequired[int | None]
    """
    How many winners the next closings list. 0 lists none.
    """


class BoardColumn(TypedDict):
    """
    A column of a board.
    """

    name: str
    order: BoardOrder
    type: BoardColumnType


class BoardDeclaration(TypedDict):
    """
    The rules to declare.
    """

    closings: NotRequired[str | None]
    """
    A feed of closings that many boards may share.
    """
    cohort: NotRequired[int | None]
    """
    The seats in a cohort of a league.
    """
    columns: list[DeclaredColumn]
    keep: NotRequired[int | None]
    """
    How many closed periods of each kind stay readable. By default, all do.
    """
    limit: NotRequired[int | None]
    periods: NotRequired[list[BoardCycle] | None]
    promote: NotRequired[int | None]
    promote_min: NotRequired[ScoreColumn | None]
    relegate: NotRequired[int | None]
    relegate_inactive: NotRequired[bool | None]
    """
    Whether a member falls one tier for each period that it doesn't play.
    """
    start: NotRequired[str | None]
    """
    When periods start, such as `04:00`, `fri,18:30` or `aug,1`.
    """
    tiers: NotRequired[int | None]
    ties: NotRequired[BoardTies | None]
    winners: NotRequired[int | None]
    """
    How many of the best members each closing lists, or of each cohort in a league. At most 1,000.
    """
    zone: NotRequired[str | None]


class BoardEntry(TypedDict):
    """
    An entry of a board.
    """

    data: TextOrBytes | None
    list_rank: int
    """
    The rank among the selected members.
    """
    member: Any
    """
    A string, or the JSON of a Rust type.
    """
    rank: int
    score: list[ScoreColumn]
    top_percent: float


class BoardPage(TypedDict):
    """
    A page of a board.
    """

    columns: list[str]
    entries: list[BoardEntry]
    next: int | None
    """
    The `from` of the next page.
    """
    period: BoardPeriod
    total: int


class BoardRules(TypedDict):
    """
    The rules of a board.
    """

    closings: NotRequired[str]
    """
    Absent unless the feed is shared.
    """
    cohort: NotRequired[int]
    """
    The seats in a cohort. Only a league has this field and the next three.
    """
    columns: list[BoardColumn]
    keep: int | None
    """
    Null if the board keeps all periods.
    """
    limit: int | None
    periods: list[BoardCycle]
    promote: NotRequired[int]
    promote_min: NotRequired[ScoreColumn]
    """
    The value of the first column that a promotion needs, if any.
    """
    relegate: NotRequired[int]
    relegate_inactive: NotRequired[bool]
    """
    Present if a member falls one tier for each period that it doesn't play.
    """
    start: NotRequired[str]
    """
    Absent for the default.
    """
    tiers: NotRequired[int]
    ties: BoardTies
    winners: NotRequired[int]
    """
    Absent unless the closings list winners.
    """
    zone: str


class BoardSubmission(TypedDict):
    """
    A submission to one of many boards: `{"board": "league/7", "member": "ann", "score": 4}`.
    """

    board: str
    data: NotRequired[TextOrBytes | None]
    member: str
    score: JsonScore


class CohortEntry(TypedDict):
    """
    An entry of a cohort.
    """

    data: TextOrBytes | None
    global_rank: NotRequired[int]
    """
    The position among all members. Only a page of results has it.
    """
    member: Any
    movement: BoardMovement
    rank: int
    """
    The position in the cohort.
    """
    score: list[ScoreColumn]


class CohortView(TypedDict):
    """
    One member's view of a league. Without a seat, it has no cohort, rank and entries.
    """

    cohort: int | None
    columns: list[str]
    entries: list[CohortEntry]
    movement: BoardMovement
    period: BoardPeriod
    rank: int | None
    tier: int


class CorrectMany(TypedDict):
    """
    A correction of many boards.
    """

    create: NotRequired[bool]
    """
    Whether a member gets an entry where it has none.
    """
    entries: list[BoardSubmission]
    mode: SubmitMode
    periods: list[str]
    """
    Names such as `week:2026-W13` and `all`.
    """


class FeedPage(TypedDict):
    """
    A page of a feed.
    """

    entries: list[FeedValue]
    next: int | None
    """
    The `from` of the next page.
    """


class Following(TypedDict):
    """
    The feeds that a timeline follows.
    """

    feeds: list[TextOrBytes]


class MemberData(TypedDict):
    """
    A member's new data. Empty data removes the stored one.
    """

    data: TextOrBytes


class Submission(TypedDict):
    """
    A submission in JSON: `{"member": "ann", "score": [81, 32], "data": "Ann"}`.
    """

    data: NotRequired[TextOrBytes | None]
    member: str
    score: JsonScore


class Submit(TypedDict):
    """
    The body of a request that submits one score.
    """

    data: NotRequired[TextOrBytes | None]
    mode: SubmitMode
    score: JsonScore


class SubmitAll(TypedDict):
    """
    The body of a request that submits several scores.
    """

    entries: list[Submission]
    mode: SubmitMode


class SubmitMany(TypedDict):
    """
    Scores for many boards.
    """

    entries: list[BoardSubmission]
    mode: SubmitMode


class SubmitResult(TypedDict):
    """
    The result of a submit in one period.
    """

    changed: bool
    displaced: NotRequired[TextOrBytes]
    """
    The data of the previous best score. Present only if `best` has replaced it with other data.
    """
    keep_displaced: NotRequired[bool]
    """
    Present and true if a closed period may still have the `displaced` data.
    """
    other_periods: NotRequired[list["SubmitResult"]]
    """
    The results in the other open periods. Those results don't have this field.
    """
    period: BoardPeriod
    rank: int | None
    rank_before: int | None
    score: list[ScoreColumn] | None


class SubmitResults(TypedDict):
    """
    The results of several submits, in the order of the request.
    """

    results: list[SubmitResult]


class TablePage(TypedDict):
    """
    A page of a table.
    """

    more: bool
    next: str | None
    """
    The `after` of the next page.
    """
    records: list[TableRecord]
    warning: NotRequired[str]
    """
    Present if `from` or `to` looks like a number or a date, but is compared as a string, or if the index skips lists.
    """


class BoardInfo(TypedDict):
    """
    A board's rules and readable periods.
    """

    closings: str
    """
    The name of the feed of closings.
    """
    open_rules: NotRequired[BoardRules]
    """
    The rules of a league's open period. Present only until a change to the league takes effect.
    """
    periods: list[BoardPeriod]
    rules: BoardRules


class Cohort(TypedDict):
    """
    The table of a cohort.
    """

    cohort: int
    entries: list[CohortEntry]
    tier: int


class Correct(TypedDict):
    """
    A correction of one board.
    """

    create: NotRequired[bool]
    """
    Whether a member gets an entry where it has none.
    """
    entries: list[Submission]
    mode: SubmitMode
    periods: list[str]
    """
    Names such as `week:2026-W13` and `all`.
    """


class LeagueResults(TypedDict):
    """
    A page of a period's cohorts.
    """

    cohorts: list[Cohort]
    columns: list[str]
    next: int | None
    """
    The cursor of the next page.
    """
    period: BoardPeriod
