"""The client for kvs. `Kvs` and `AsyncKvs` have the same calls.

Example:
    with Kvs(["127.0.0.1:8343"]) as kvs:
        board = kvs.board("quiz")
        board.declare(columns=[{"name": "points", "type": "i64"}])
        print(board.add("ann", 25)["rank"])
"""

from . import tx, types
from ._async.boards import AsyncBoard, AsyncBoards
from ._async.client import AsyncKvs
from ._async.feeds import AsyncFeed, AsyncTimeline
from ._async.files import AsyncFiles
from ._async.hashes import AsyncHash
from ._async.live import AsyncLive, AsyncLiveBoard
from ._async.search import AsyncIndex
from ._async.sets import AsyncSetKey
from ._async.strings import AsyncCounter, AsyncStringKey
from ._async.tables import AsyncTable
from ._events import Event, LiveBoardEntry, LiveTimelineEntry
from ._records import Row
from ._step import Condition, Read, Step, Versioned
from ._sync.boards import Board, Boards
from ._sync.client import Kvs
from ._sync.feeds import Feed, Timeline
from ._sync.files import Files
from ._sync.hashes import Hash
from ._sync.live import Live, LiveBoard
from ._sync.search import Index
from ._sync.sets import SetKey
from ._sync.strings import Counter, StringKey
from ._sync.tables import Table
from .errors import (
    AuthError,
    ConditionFailedError,
    ConflictError,
    InvalidError,
    KvsError,
    NotFoundError,
    NotUniqueError,
    Outcome,
    UnavailableError,
)
from .tokens import MemberView, issue_token

__all__ = [
    "AsyncBoard",
    "AsyncBoards",
    "AsyncCounter",
    "AsyncFeed",
    "AsyncFiles",
    "AsyncHash",
    "AsyncIndex",
    "AsyncKvs",
    "AsyncLive",
    "AsyncLiveBoard",
    "AsyncSetKey",
    "AsyncStringKey",
    "AsyncTable",
    "AsyncTimeline",
    "AuthError",
    "Board",
    "Boards",
    "Condition",
    "ConditionFailedError",
    "ConflictError",
    "Counter",
    "Event",
    "Feed",
    "Files",
    "Hash",
    "Index",
    "InvalidError",
    "Kvs",
    "KvsError",
    "Live",
    "LiveBoard",
    "LiveBoardEntry",
    "LiveTimelineEntry",
    "MemberView",
    "NotFoundError",
    "NotUniqueError",
    "Outcome",
    "Read",
    "Row",
    "SetKey",
    "Step",
    "StringKey",
    "Table",
    "Timeline",
    "UnavailableError",
    "Versioned",
    "issue_token",
    "tx",
    "types",
]
