"""Preservation of command arguments that YAML would convert (``1.10``, ``0x1F``, ``true``)."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from runner.scenario.parameters import format_scalar
from runner.scenario.parse_context import Context
from runner.scenario.problems import Loc


def restore_source_text(
    raw: Mapping[str, Any], loc: Loc, keys: Sequence[str], context: Context
) -> dict[str, Any]:
    """Copy the mapping, restoring all scalars under ``keys`` to their source text."""
    return {k: _source_text(v, (*loc, k), context) if k in keys else v for k, v in raw.items()}


def _source_text(value: Any, loc: Loc, context: Context) -> Any:
    if isinstance(value, list):
        return [_source_text(v, (*loc, i), context) for i, v in enumerate(value)]
    if isinstance(value, dict):
        return {k: _source_text(v, (*loc, k), context) for k, v in value.items()}
    context.free_text(loc)
    if isinstance(value, bool | int | float):
        return context.words.get(loc, format_scalar(value))
    return value
