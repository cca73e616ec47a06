"""Journals events, with their fields checked by mypy against their declarations."""

from collections.abc import Callable
from typing import Any, Protocol

from runner.records.events.base import Stamped
from runner.records.events.union import kinds


class Write(Protocol):
    """Appends an event to the journal. Call it through ``emit`` or ``emit_raw``."""

    def __call__(self, kind: str, /, **fields: Any) -> None:
        """Append the event. ``t`` defaults to the present time."""


def emit[**Fields](
    write: Write, event: Callable[Fields, Stamped], /, *_: Fields.args, **fields: Fields.kwargs
) -> None:
    """Journal an event that the runner creates: ``emit(write, HealEvent, why="plan")``."""
    write(kinds(event)[0], **fields)


def emit_raw(write: Write, kind: str, **fields: Any) -> None:
    """Journal an event that an agent sent as JSON. Tests check these fields, because mypy cannot."""
    write(kind, **fields)
