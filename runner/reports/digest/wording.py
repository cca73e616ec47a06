"""Plain words for the common conditions. Any other condition is shown as the scenario has it."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple


class Words(NamedTuple):
    """A condition's short name, and what it demands."""

    name: str
    expected: str


_CONDITIONS = {
    "up": Words("nodes up", "every node responds"),
    "connected": Words("connected", "one peer graph"),
    "agree: head": Words("one chain", "the same head"),
    "agree: finalized": Words("one chain", "the same finalized block"),
    "agree: state": Words("one state", "the same state"),
    "agree: height": Words("in sync", "the same height"),
    "progress: height": Words("new blocks", "a rising height at every node"),
    "progress: finalized": Words("finality", "new finalized blocks at every node"),
    "serves": Words("serving", "requests served as before the faults"),
    "available": Words("quorum available", "a healthy quorum keeps working"),
    "available: height": Words("quorum available", "a healthy quorum keeps working"),
    "available: finalized": Words("quorum available", "a healthy quorum keeps working"),
    "no_crash": Words("no crash", "no node exits unexpectedly"),
    "no_conflict: finalized": Words("no conflict", "one finalized block at each height"),
    "never_back: finalized": Words("no rollback", "the finalized height never falls"),
    "never_back: height": Words("no rollback", "the height never falls"),
    "nothing_lost": Words("no lost write", "every acknowledged write at every node"),
    "nothing_twice": Words("no duplicate write", "no write is stored twice"),
    "no_stale_read": Words("no stale read", "reads return every acknowledged write"),
    "linearizable": Words("linearizable", "a linearizable history"),
}
SUBJECTS = {
    "connected": "connections",
    "agree": "agreement",
    "serves": "requests",
    "available": "availability",
    "graceful_stop": "graceful stops",
    "no_conflict": "conflicts",
    "never_back": "rollbacks",
    "nothing_lost": "lost writes",
    "nothing_twice": "duplicates",
    "no_stale_read": "stale reads",
}
"""What each standard check examines."""
NOUNS = {
    "crash": "a node crash",
    "silence": "a silent node",
    "halt": "a halt",
    "refused_writes": "refused writes",
    "stuck_node": "a stuck node",
    "fork": "a fork",
    "conflict": "conflicting finality",
    "rollback": "a rollback",
    "lost_connections": "lost connections",
    "lost_write": "a lost write",
}
"""The defects of the blind-spot analysis."""


def words(condition: str) -> Words:
    """Return the words for a condition that is given in the scenario's syntax."""
    return _CONDITIONS.get(condition, Words(condition, condition))


def joined(texts: Iterable[str], conjunction: str = "and") -> str:
    """Join distinct texts as in ``a, b and c``."""
    *first, last = dict.fromkeys(texts) or [""]
    return f"{', '.join(first)} {conjunction} {last}" if first else last
