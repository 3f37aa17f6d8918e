"""Splits a call on many boards into requests that a node accepts."""

from itertools import groupby

from ._wire import to_json
from .types import BoardSubmission

BOARDS_MAX = 10_000
BYTES_MAX = 15 << 20
"""A body has up to 16 MiB, and the other fields need a part of that."""


def batches(entries: list[BoardSubmission]) -> list[list[BoardSubmission]]:
    """Returns at least one batch, in the order of the names. A board's entries stay together, and atomic."""
    parts: list[list[BoardSubmission]] = [[]]
    boards = total = 0
    for _, same_board in groupby(sorted(entries, key=_board), _board):
        group = list(same_board)
        size = len(to_json(group))
        if boards == BOARDS_MAX or (total and total + size > BYTES_MAX):
            parts.append([])
            boards = total = 0
        parts[-1] += group
        boards, total = boards + 1, total + size
    return parts if len(parts) > 1 else [entries]


def _board(entry: BoardSubmission) -> str:
    return str(entry.get("board"))
