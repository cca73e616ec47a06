"""Plain words for the common conditions. Any other condition is shown as the scenario has it."""

from __future__ import annotations

from collections.abc import Iterable

from runner.records.checks import CHECKS, Words

_CONDITIONS = {
    f"{name}: {fact}" if fact else name: own
    for name, row in CHECKS.items()
    for fact, own in row.words.items()
}
SUBJECTS = {name: row.subject or name for name, row in CHECKS.items()}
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
    name, separator, _ = condition.partition(": ")
    return _CONDITIONS.get(condition) or _CONDITIONS.get(f"{name}{separator}*", Words(condition, condition))


def joined(texts: Iterable[str], conjunction: str = "and") -> str:
    """Join distinct texts as in ``a, b and c``."""
    *first, last = dict.fromkeys(texts) or [""]
    return f"{', '.join(first)} {conjunction} {last}" if first else last
