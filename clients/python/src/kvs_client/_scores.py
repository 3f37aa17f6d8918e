"""The arguments of a submit."""

from collections.abc import Sequence

Score = int | float | Sequence[int | float]
Data = str | bytes


def encode_data(data: Data | None) -> str | list[int] | None:
    """Returns an entry's data as JSON has it."""
    return list(data) if isinstance(data, bytes) else data
