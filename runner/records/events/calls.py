"""Events with the answers of both versions to the same read calls."""

from collections.abc import Mapping, Sequence
from typing import Literal, NotRequired, TypedDict

from runner.records.events.base import Since, Stamped

ITEM, ANY_KEY = "[]", "*"
"""In a path: the items of a list, and the members of an object whose keys are data, such as hashes."""
OLD_BLOCKS = "old_blocks"
"""The measure that counts the old heights that a trial compared."""
Subject = Literal["final", "state", "node", "missing", "metrics"]


def path_text(path: Sequence[str]) -> str:
    """Format a path, as in ``block.txs[].hash``."""
    return "".join(part if part == ITEM else f".{part}" for part in path).removeprefix(".")


class Reply(TypedDict):
    """The same reply to the same arguments. ``nodes`` names a node once for each time that it gave it.

    An ``answer`` has the index of its ``document``. An ``error`` is an error code or null, ``closed`` a
    refused or reset connection, and ``silence`` a timeout. ``unusable`` is no evidence about the node.
    """

    arguments: str
    nodes: Sequence[str]
    kind: Literal["answer", "error", "closed", "silence", "unusable"]
    outcome: str
    slowest_s: float
    document: NotRequired[int]
    message: NotRequired[str]


class AnswersEvent(Stamped, Since):
    """The replies of one group to one read call, in the round after ``step``, or before the first step.

    A document has a row for each of its fields: the index of the path in ``paths``, the JSON types, whether
    some of the parent objects lack the field, a salted hash of the values, and one that ignores their order.
    A hash is empty if it is not compared. ``contents`` has the arguments that each block offered, and
    ``examples`` the arguments and both values of fields in which the versions differed.
    """

    event: NotRequired[Literal["answers"]]
    step: str | None
    group: str
    call: str
    about: Subject
    from_preset: bool
    timeout_s: float
    replies: Sequence[Reply]
    paths: Sequence[Sequence[str]]
    documents: Sequence[Sequence[tuple[int, str, bool, str, str]]]
    contents: Mapping[str, Sequence[str]]
    examples: Mapping[str, tuple[str, str, str]]
    problem: NotRequired[str]


class OldBlockChange(TypedDict):
    """The same change at ``count`` heights, ``among`` those that could have shown it.

    ``error`` is an error instead of an answer, and ``dropped`` one below all heights that are still answered.
    ``heights`` has the first few, and ``node`` and ``outcome`` belong to the very first.
    """

    what: str
    path: Sequence[str]
    count: int
    among: int
    heights: Sequence[int]
    last: int
    node: str
    outcome: str


class OldBlocksEvent(Stamped):
    """How a group's answers to one call changed with the upgrade, at ``compared`` random heights.

    The previous version served the heights ``lowest`` to ``highest``. Since then, ``growth`` were added.
    """

    event: NotRequired[Literal["old_blocks"]]
    group: str
    call: str
    about: Subject
    lowest: int
    highest: int
    growth: int
    compared: int
    changes: Sequence[OldBlockChange]
