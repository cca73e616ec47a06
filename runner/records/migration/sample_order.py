"""Restores the order of samples, which Seatrial 0.5 could swap when it ran on several hosts."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from math import inf
from operator import itemgetter
from typing import Any

MAX_OVERTAKERS = 16
_Record = Mapping[str, Any]


def in_order(events: Iterable[_Record]) -> Iterator[_Record]:
    """Yield the events so that no node's values are followed by older ones."""
    return _without_stale_values(_by_number(events))


def _is_numbered(event: _Record) -> bool:
    return isinstance(event, dict) and event.get("event") == "sample" and isinstance(event.get("n"), int)


def _by_number(events: Iterable[_Record]) -> Iterator[_Record]:
    """Sort samples that were numbered in order, but written out of order."""
    held: list[_Record] = []
    numbers: list[int] = []
    due = 0
    for event in events:
        held.append(event)
        if _is_numbered(event):
            numbers.append(event["n"])
        last = max(numbers, default=due - 1)
        if last < due + len(numbers) or len(numbers) > MAX_OVERTAKERS:
            yield from _sorted(held) if len(numbers) > 1 else held
            held, numbers, due = [], [], last + 1
    yield from _sorted(held)


def _sorted(events: Sequence[_Record]) -> Iterator[_Record]:
    samples = iter(sorted(filter(_is_numbered, events), key=itemgetter("n")))
    return (next(samples) if _is_numbered(event) else event for event in events)


def _without_stale_values(events: Iterable[_Record]) -> Iterator[_Record]:
    """Postpone the entries of a sample that is older than its predecessor. The next one builds on them."""
    latest = -inf
    postponed: _Record = {}
    for event in events:
        changes: _Record = {}
        if _is_numbered(event):
            with suppress(KeyError, TypeError, AttributeError):  # the judge reports a damaged event
                if event["t"] < latest:
                    postponed = _merged(postponed, event.get("nodes", {}))
                    changes = {"t": latest, "key": False, "nodes": {}}
                elif postponed:
                    changes, postponed = {"nodes": _merged(postponed, event.get("nodes", {}))}, {}
                latest = max(latest, event["t"])
        yield {**event, **changes} if changes else event


def _merged(earlier: _Record, later: _Record) -> _Record:
    return {node: _entry(earlier.get(node, {}), later.get(node, {})) for node in {**earlier, **later}}


def _entry(earlier: _Record, later: _Record) -> _Record:
    outdated = ("why", "response", "fact_errors") if "answers" in later else ()
    entry = {**{key: value for key, value in earlier.items() if key not in outdated}, **later}
    for key in earlier.keys() & later.keys():
        old, new = earlier[key], later[key]
        if key in ("facts", "observed", "every_s"):
            entry[key] = {**old, **new}
        elif key in ("points", "confirmed", "denied"):
            entry[key] = {fact: [*old.get(fact, ()), *new.get(fact, ())] for fact in {**old, **new}}
    return entry
