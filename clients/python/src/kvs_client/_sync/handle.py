# Generated from _async/handle.py by `./check generate`. Do not edit.
"""What all handles share."""

from typing import ClassVar

from .._wire import segment
from .transport import Transport


class Handle:
    """A name in the store. Creating a handle sends no request."""

    _route: ClassVar[str]

    def __init__(self, transport: Transport, name: str) -> None:
        self.name = name
        self._transport = transport
        self._path = f"/{self._route}/{segment(name)}"

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.name!r})"
