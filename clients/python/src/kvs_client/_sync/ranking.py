# Generated from _async/ranking.py by `./check generate`. Do not edit.
"""Writes a ranking as the file that a node imports."""

from base64 import b64encode
from typing import IO

from .._runtime import Items, Worker
from .._wire import to_json
from ..errors import InvalidError
from ..types import Submission

FILE_BYTES_MAX = 16 << 30
"""A node's limit for an import."""


def write_ranking(file: IO[bytes], entries: Items[Submission], fields: list[str]) -> int:
    """Writes JSON Lines in which `fields` hold the columns of the score. Rewinds, and returns the size."""
    size = 0
    for entry in Worker.iterate(entries):
        size += file.write(_line(entry, fields))
        if size > FILE_BYTES_MAX:
            raise InvalidError("the ranking exceeds 16 GiB; use `kvs import --replace`")
    if not size:
        # Only CSV can name its fields without a record.
        size = file.write(f"member,{','.join(fields)}\n".encode())
    file.seek(0)
    return size


def _line(entry: Submission, fields: list[str]) -> bytes:
    member, score, data = entry["member"], entry["score"], entry.get("data")
    values = score if isinstance(score, list | tuple) else [score]
    if len(values) != len(fields):
        raise InvalidError(
            f"the score of {member!r} has {len(values)} columns, but the board has {len(fields)}"
        )
    record = {"member": member, **dict(zip(fields, values, strict=True))}
    if isinstance(data, list | bytes):
        record["data_base64"] = b64encode(bytes(data)).decode()
    elif data is not None:
        record["data"] = data
    return to_json(record) + b"\n"
