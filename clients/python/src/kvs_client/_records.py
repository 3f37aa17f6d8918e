"""The records of tables."""

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Generic, TypedDict

if TYPE_CHECKING:
    # `typing` has defaults only from Python 3.13, and every type checker includes this module.
    from typing_extensions import TypeVar

    R = TypeVar("R", bound=Mapping[str, Any], default=dict[str, Any])
else:
    from typing import TypeVar

    R = TypeVar("R")


class Row(TypedDict, Generic[R]):
    """A record and its key."""

    key: Any
    record: R
