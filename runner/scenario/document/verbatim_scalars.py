"""Preservation of command arguments that YAML would convert (``1.10``, ``0x1F``, ``true``)."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from runner.scenario.document.parameters import format_scalar, is_version
from runner.scenario.document.parse_context import Context
from runner.scenario.problems import Loc


def restore_source_text(
    raw: Mapping[str, Any], loc: Loc, keys: Sequence[str], context: Context
) -> dict[str, Any]:
    """Copy the mapping, restoring all scalars under ``keys`` to their source text."""
    return {
        key: _source_text(value, (*loc, key), context) if key in keys else value for key, value in raw.items()
    }


def _source_text(value: Any, loc: Loc, context: Context) -> Any:
    """Return the value with each number and boolean in it replaced by its text in the scenario file.

    For example, YAML reads the argument ``1.10`` as the number 1.1, and this restores "1.10".
    """
    if isinstance(value, list):
        return [_source_text(item, (*loc, index), context) for index, item in enumerate(value)]
    if isinstance(value, dict):
        return {key: _source_text(item, (*loc, key), context) for key, item in value.items()}
    if not is_version(loc):  # a name has no spaces, so a comment may follow it
        context.free_text(loc)  # reports unquoted text that YAML cut off at " #", as a comment
    if isinstance(value, bool | int | float):
        return context.scalar_texts.get(loc, format_scalar(value))
    return value
