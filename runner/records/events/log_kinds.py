"""Events with the kinds of error and warning line that the nodes logged."""

from collections.abc import Mapping, Sequence
from typing import Literal, NotRequired, TypedDict

from runner.records.events.base import Since, Stamped


class LineKind(TypedDict):
    """The ``count`` lines with one ``kind``: their message without its variable parts.

    Only a node's first report of a kind has an ``example``.
    """

    level: Literal["error", "warning"]
    kind: str
    count: int
    example: NotRequired[str]


class LogSlice(Since):
    """The ``lines`` that a node logged up to the time ``to``, about a second of its log.

    ``is_partial`` means that the lines were too many or too varied, so that some were not examined.
    ``has_levels`` is false until a line of this node has had a level that Seatrial recognises.
    """

    to: float
    lines: int
    kinds: NotRequired[Sequence[LineKind]]
    is_partial: NotRequired[bool]
    has_levels: NotRequired[bool]


class LogKindsEvent(Stamped):
    """The kinds of error and warning line that the nodes of one host have logged since its last report.

    Only a run with ``measure`` records them, from its start to its end.
    """

    event: NotRequired[Literal["log_kinds"]]
    nodes: Mapping[str, LogSlice]
