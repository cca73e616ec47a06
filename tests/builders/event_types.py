"""Checking journal events against their declared types."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

import msgspec

from runner.records.events.union import EVENTS as TYPES


def type_errors(events: Iterable[Mapping[str, Any]]) -> set[str]:
    """Return the unknown kinds, and the missing, undeclared and wrongly typed fields of decoded events."""
    errors = set()
    for event in events:
        kind = event["event"]
        try:
            declared = msgspec.convert(event, TYPES[kind])
        except (KeyError, msgspec.ValidationError) as error:
            errors.add(f"{kind}: {error!r}")
        else:
            errors.update(f"{kind}: undeclared field '{name}'" for name in _dropped(event, declared))
    return errors


def _dropped(value: Any, declared: Any) -> Iterator[str]:
    if value == declared:
        return
    if isinstance(value, dict):
        yield from value.keys() - declared.keys()
        for name in declared:
            yield from _dropped(value[name], declared[name])
    elif isinstance(value, list):
        for pair in zip(value, declared, strict=True):
            yield from _dropped(*pair)
